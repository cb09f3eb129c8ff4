//! The facts about each leg, read from the entries of the chain. This shares no code with the answers of the bank.

use std::collections::BTreeMap;

use paxos_banking::history::Chain;
use paxos_banking::ledger::{Action, Entry};
use paxos_banking::types::{AccountId, Height, NodeId, Seq, TransferId};

use super::draw::Leg;

/// Money that one account has paid to another one, or holds for it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Row {
    pub id: TransferId,
    pub from: AccountId,
    pub to: AccountId,
    pub amount: u64,
    pub reference: Option<String>,
}

/// The entries that one site has made for a leg.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Execution {
    pub id: TransferId,
    pub site: NodeId,
    pub first: Seq,
    /// The entries that are not 0.
    pub rows: Vec<Row>,
}

impl Execution {
    pub fn amount(&self) -> u64 {
        self.rows.iter().map(|row| row.amount).sum()
    }
}

#[derive(Default, PartialEq, Eq)]
pub struct Facts {
    by_leg: BTreeMap<String, Vec<Execution>>,
    /// The sum of the refunds, by the id of the payment.
    refunds: BTreeMap<TransferId, u64>,
}

impl Facts {
    pub fn read(chain: &Chain, legs: &[&Leg]) -> Self {
        let (mut facts, mut previous) = (Self::default(), None);
        let blocks = (1..=chain.height().0).filter_map(|height| chain.block(Height(height)));
        for (Entry { origin, seq, operation }, _, details) in blocks.flat_map(|block| block.entries()) {
            let (Action::Transfer { from, to, amount } | Action::Hold { from, to, amount }) = operation.action else {
                continue;
            };
            let (details, id) = (details.cloned().unwrap_or_default(), operation.id);
            let leg = legs.iter().find(|leg| leg.id == Some(id) || details.note.as_deref() == Some(&leg.name));
            let Some(leg) = leg else { continue };
            let (from, to, amount) = (from.whole(), to.whole(), amount.units());
            // An advance may have the id of its sale, but has no metadata.
            if amount > 0 && from != to {
                let expected = (leg.has_metadata() && details.debt.is_none()).then_some(leg.name.as_str());
                assert_eq!(details.metadata.get("leg"), expected, "the metadata of {origin}:{seq}");
            }

            let executions = facts.by_leg.entry(leg.name.clone()).or_default();
            let follows = previous.replace((&leg.name, origin, seq.next())) == Some((&leg.name, origin, seq));
            // The entries of a refund have an id each, and only the first has the reference.
            let continues_refund = details.refund_of.is_some() && details.reference.is_none();
            if !follows || executions.last().is_some_and(|last| last.id != id && !continues_refund) {
                executions.push(Execution { id, site: origin, first: seq, rows: Vec::new() });
            }
            let Execution { id, rows, .. } = executions.last_mut().unwrap();
            rows.extend((amount > 0).then(|| Row { id: *id, from, to, amount, reference: leg.reference.clone() }));
            if let Some(payment) = details.refund_of {
                *facts.refunds.entry(payment).or_default() += amount;
            }
        }
        facts
    }

    pub fn of(&self, leg: &Leg) -> &[Execution] {
        self.by_leg.get(&leg.name).map_or(&[], Vec::as_slice)
    }

    pub fn refunded(&self, id: TransferId) -> u64 {
        self.refunds.get(&id).copied().unwrap_or_default()
    }
}
