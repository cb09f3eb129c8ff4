//! Compares the answers that customers received with the chain, at the end of a run.
//!
//! An incarnation is the identity of a store. The parts of an account are the account itself and its shares at other
//! sites; together they are its purse.

use std::collections::{BTreeMap, BTreeSet};

use paxos_banking::client::Refusal;
use paxos_banking::ledger::{Action, Answer, Approval, Described, Details, Operation};
use paxos_banking::types::{AccountId, Amount, Height, Incarnation, NodeId, Seq, TransferId};

use crate::record::Record;

/// The identity of an order: a home executes each at most once (R10).
pub type RequestIdentity = (AccountId, TransferId);

/// Content of an order, without its identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Content {
    to: AccountId,
    amount: Amount,
    is_hold: bool,
    from_hold: Option<TransferId>,
}

impl Content {
    pub fn of(Described { request, details, .. }: &Described) -> Self {
        let is_release = details.from_hold.is_some() && request.amount == Amount::ZERO;
        let is_hold = details.until_ms.is_some() || is_release;
        Self { to: request.to, amount: request.amount, is_hold, from_hold: details.from_hold }
    }

    pub fn of_entry(operation: &Operation, details: Option<&Details>) -> Self {
        let (_, to, amount) = operation.triplet();
        let is_hold = matches!(operation.action, Action::Hold { .. });
        Self { to, amount, is_hold, from_hold: details.and_then(|details| details.from_hold) }
    }
}

/// An approval, and the store that gave it. If that store is lost, the entry may be missing in the chain.
#[derive(Clone, Copy, Debug)]
pub struct Approved {
    entry: (NodeId, Seq),
    /// `None` if only the outcome of the id was asked for.
    content: Option<Content>,
    store: Incarnation,
}

/// All final answers for one identity.
#[derive(Default)]
struct FinalAnswers {
    approved: Vec<Approved>,
    /// Reason why the order will never be executed.
    refusal: Option<String>,
}

/// An answer, and the store of the node that gave it.
pub struct Received<'a> {
    pub answer: &'a Answer,
    pub store: Incarnation,
    /// Approval that customers had received before they sent the request.
    pub before: Option<Approved>,
}

/// All requests and answers of customers.
#[derive(Default)]
pub struct Receipts {
    answers: BTreeMap<RequestIdentity, FinalAnswers>,
    /// Ids that were cancelled at all sites, with all parts of the account.
    cancelled: Vec<(Vec<AccountId>, TransferId)>,
    /// Wrong answers, each with the store whose loss would excuse it.
    wrong: Vec<(String, Option<Incarnation>)>,
}

/// Number of orders with each result.
#[derive(Clone, Copy, Debug, Default)]
pub struct OrderCounts {
    pub approved: usize,
    pub lost: usize,
    pub refused: usize,
    pub cancelled: usize,
}

impl OrderCounts {
    pub fn add(&mut self, other: Self) {
        self.approved += other.approved;
        self.lost += other.lost;
        self.refused += other.refused;
        self.cancelled += other.cancelled;
    }
}

impl Receipts {
    /// Records an order that is about to be sent. Returns true if it is the first one with this identity.
    pub fn asked(&mut self, identity: RequestIdentity) -> bool {
        let known = self.answers.len();
        self.answers.entry(identity).or_default();
        self.answers.len() > known
    }

    /// Returns the first approval of an identity.
    pub fn approval(&self, identity: RequestIdentity) -> Option<Approved> {
        self.answers.get(&identity)?.approved.first().copied()
    }

    /// Records the answer to an order. `content` is `None` if only the outcome of the id was asked for.
    pub fn record_answer(&mut self, identity: RequestIdentity, content: Option<Content>, received: &Received<'_>) {
        let answers = self.answers.entry(identity).or_default();
        match received.answer {
            Answer::Approved(Approval { origin, seq, .. }) => {
                answers.approved.push(Approved { entry: (*origin, *seq), content, store: received.store });
            }
            // The heir of a removed node answers so until it has the block that gives it the account. Clients retry.
            Answer::Refused(grounds) if matches!(grounds.refusal(), Refusal::NotHome { .. }) => {}
            Answer::Refused(reason) => {
                answers.refusal.get_or_insert_with(|| format!("{reason:?} from the store {}", received.store));
            }
            Answer::Conflict => {
                if let Some(before) = received.before.filter(|before| content.is_some() && before.content == content) {
                    let what = format!("R10: {identity:?} was approved as {before:?}, and is a conflict now");
                    self.wrong.push((what, Some(before.store)));
                }
            }
            Answer::Expired | Answer::Busy | Answer::NotReady | Answer::Pending => {}
        }
    }

    /// Records that a customer was told that no site will execute this id.
    pub fn cancelled(&mut self, parts: Vec<AccountId>, id: TransferId) {
        self.cancelled.push((parts, id));
    }

    /// Records a wrong answer, which the loss of `store` would excuse.
    pub fn record_wrong(&mut self, what: String, store: Option<Incarnation>) {
        self.wrong.push((what, store));
    }

    /// Compares all answers with the chain. `given_up` are the stores whose unsettled approvals may be lost.
    pub fn check_chain(&self, record: &Record, given_up: &BTreeSet<Incarnation>) -> Result<OrderCounts, String> {
        let chain = Executed::of(record);
        if let Some((what, _)) =
            self.wrong.iter().find(|(_, store)| store.is_none_or(|store| !given_up.contains(&store)))
        {
            return Err(what.clone());
        }
        let mut order_counts = OrderCounts { cancelled: self.cancelled.len(), ..OrderCounts::default() };
        for (identity, FinalAnswers { approved, refusal }) in &self.answers {
            let executed = chain.by_identity.get(identity).map_or(&[][..], |executed| &executed[..]);
            if executed.len() > 1 {
                return Err(format!("R10, R16, R18: {identity:?} was executed more than once: {executed:?}"));
            }
            if let (Some(reason), [executed]) = (refusal, executed) {
                return Err(format!(
                    "R10, R16, R18: {identity:?} was refused ({reason}), and is executed: {executed:?}"
                ));
            }
            order_counts.refused += usize::from(refusal.is_some());
            order_counts.approved += usize::from(!approved.is_empty());
            for approved in approved {
                match executed {
                    [(entry, content)]
                        if *entry == approved.entry && approved.content.is_none_or(|asked| asked == *content) => {}
                    _ if given_up.contains(&approved.store) => order_counts.lost += usize::from(executed.is_empty()),
                    _ => return Err(format!("R7, R10: {identity:?} was {approved:?}; the chain has {executed:?}")),
                }
            }
        }
        for (parts, id) in &self.cancelled {
            if let Some(part) = parts.iter().find(|part| chain.by_identity.contains_key(&(**part, *id))) {
                return Err(format!("{id} was cancelled at all sites, and is paid out of {part}"));
            }
        }
        if let Some(hold) = chain.late_hold {
            return Err(format!("L2: {hold:?} was approved after its end time"));
        }
        chain.check_money_stays_with_its_owner(self)?;
        Ok(order_counts)
    }
}

/// An entry by its origin and number, with its content.
type Numbered = ((NodeId, Seq), Content);

/// The entries of a chain.
struct Executed {
    by_identity: BTreeMap<RequestIdentity, Vec<Numbered>>,
    /// All operations in the order of the chain.
    operations: Vec<Operation>,
    genesis_accounts: BTreeSet<AccountId>,
    /// A hold that had expired before it was approved.
    late_hold: Option<Operation>,
}

impl Executed {
    fn of(record: &Record) -> Self {
        let (mut by_identity, mut operations, mut late_hold) = (BTreeMap::<_, Vec<_>>::new(), Vec::new(), None);
        for block in (1..=record.chain.height().0).filter_map(|height| record.chain.block(Height(height))) {
            for (entry, time_ms, details) in block.entries() {
                let operation = entry.operation;
                let until_ms = details.and_then(|details| details.until_ms);
                late_hold = late_hold.or((until_ms.is_some() && until_ms <= time_ms).then_some(operation));
                operations.push(operation);
                // Expired holds are ended by the bank itself, with the id 0.
                if operation.id != 0.into() {
                    let executed = ((entry.origin, entry.seq), Content::of_entry(&operation, details));
                    by_identity.entry((operation.account(), operation.id)).or_default().push(executed);
                }
            }
        }
        let genesis_accounts = record.genesis.opening().keys().copied().collect();
        Self { by_identity, operations, genesis_accounts, late_hold }
    }

    /// Checks that transfers without a customer's order only move money between the parts of one account (S1).
    ///
    /// If an account was opened before the account that its name refers to, it is independent, and not a part.
    fn check_money_stays_with_its_owner(&self, receipts: &Receipts) -> Result<(), String> {
        let mut accounts = self.genesis_accounts.clone();
        let is_alone = |accounts: &BTreeSet<_>, account: AccountId| {
            account.whole() != account && !accounts.contains(&account.whole())
        };
        let mut alone: BTreeSet<_> = accounts.iter().copied().filter(|account| is_alone(&accounts, *account)).collect();
        for operation in &self.operations {
            match operation.action {
                Action::Open { account } => {
                    if is_alone(&accounts, account) {
                        alone.insert(account);
                    }
                    accounts.insert(account);
                }
                Action::Transfer { from, to, .. } if !receipts.answers.contains_key(&(from, operation.id)) => {
                    if from.whole() != to.whole() || alone.contains(&from) || alone.contains(&to) {
                        return Err(format!(
                            "S1: nobody asked for {operation:?}, between accounts of different owners"
                        ));
                    }
                }
                Action::Transfer { .. } | Action::Hold { .. } | Action::Set { .. } => {}
            }
        }
        Ok(())
    }
}
