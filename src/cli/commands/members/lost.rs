//! `paxbank members lost`: lists the approvals that were lost with a store.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use serde_json::json;

use crate::cli::check::audits;
use crate::cli::commands::again::{change_command, charge_command, hold_command};
use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::csv::{Dialect, to_read_back};
use crate::cli::{Failure, Finished, RedisLogin, Report};
use crate::client::{Client, ClientError, json};
use crate::ledger::{self, Action, Bank, Details, Entry, Held, HoldId, Run};
use crate::store::StoreAddress;
use crate::types::shell::paxbank;
use crate::types::{AccountId, Amount, Incarnation, NodeId, Seq, TransferId, Unit};

const LOST_EXAMPLES: &str = "Examples:
  paxbank members lost --store redb:old > lost.csv
  paxbank run lost.csv";

const LOST_NOTES: &str = "\
Nothing is paid. Look through the file before you run it: a customer may have paid again meanwhile. Each row has a
reference, so that the file can be run again: no row is paid twice. Comments have the commands that open accounts, and
that make, change, charge or release holds. Run each of them once, before the file.

Exit status: 0 answered, 2 wrong use, or the node still uses that store, 3 no node could answer, 5 the store is
damaged.";

/// Lists the lost approvals in the old store of a node that was replaced or removed, as a file that `run` can pay.
#[derive(Args)]
#[command(before_long_help = LOST_EXAMPLES, after_long_help = LOST_NOTES)]
pub(super) struct Lost {
    /// The old store: redb:DIR, redis://HOST:PORT/DATABASE (rediss:// behind TLS) or unix:SOCKET.
    #[arg(long, value_name = "STORE")]
    store: StoreAddress,
    #[command(flatten)]
    redis: RedisLogin,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl Lost {
    pub(super) async fn run(self) -> Result<Finished, Failure> {
        let client = self.nodes.client()?;
        let store = self.redis.log_in(self.store).map_err(Failure::usage)?;
        client.members(self.deadline.deadline).await?;
        let (mut human, mut lost) =
            (Dialect::Programs.header(["from", "to", "amount", "reference", "note", "for"]), Vec::new());
        for audit in audits(store)? {
            if Some(audit.genesis.id()) != client.cluster() {
                return Err(Failure::usage(format!("this store of {} belongs to another bank", audit.node)));
            }
            let store = (audit.node, audit.incarnation);
            let Some(lost_after) = lost_after(&client, store, &audit.home.bank, self.deadline.deadline).await? else {
                let why = format!("the bank still uses this store of {}: start the node with it", audit.node);
                return Err(Failure::usage(why));
            };
            let mut repetitions = Repetitions::default();
            let first = audit.home.bank.watermark(audit.node).next();
            for (operation, seq) in audit.home.log.iter().zip(first.0..).filter(|(_, seq)| *seq > lost_after.0) {
                // Homes move money between the shares of an account by themselves. Such a loss needs no repetition: the
                // money is still on the account.
                if audit.home.bank.is_within_a_purse(&operation.action) {
                    continue;
                }
                let details = audit.extras.details(Seq(seq));
                let entry = Entry { origin: audit.node, seq: Seq(seq), operation: *operation };
                repetitions.add(&entry, &details.cloned().unwrap_or_default());
                lost.push(json::EntryJson::new(&entry, None, details));
            }
            human.extend(repetitions.lines.values().flat_map(|line| ["\n", line.as_str()]));
        }
        Ok(Report { human, json: json!({ "lost": lost }) }.into())
    }
}

/// Returns the last entry of this node that was settled before another store took the place of this one, or before the
/// node left. Later approvals in the store are lost. `None` if the bank still uses the store, which has the chain of
/// `bank`.
async fn lost_after(
    client: &Client,
    (node, store): (NodeId, Incarnation),
    bank: &Bank,
    page_within: Duration,
) -> Result<Option<Seq>, ClientError> {
    let mut last = bank.watermark(node);
    if bank.members().heirs().contains_key(&node) {
        return Ok(Some(last));
    }
    let mut pages = client.chain(None, bank.height().next(), None, page_within);
    while let Some(blocks) = pages.next().await? {
        for block in blocks {
            let is_over = match block.change() {
                Some(ledger::Change::Replace(change)) => change.node == node && change.incarnation != store,
                Some(ledger::Change::Remove(change)) => change.node == node,
                _ => false,
            };
            if is_over {
                return Ok(Some(last));
            }
            last = block.run_of(node).map_or(last, Run::last);
        }
    }
    Ok(None)
}

/// The lines that repeat lost approvals: rows of a file of payments, and commands as its comments.
///
/// A hold that is made again gets a new id, which no line can name. So each lost hold is followed through its changes
/// to its end, and only the result is listed.
#[derive(Default)]
struct Repetitions {
    /// The lines in the order of the log. A line is removed if a later entry overrides it.
    lines: BTreeMap<Seq, String>,
    open_holds: BTreeMap<HoldId, LostHold>,
    /// Set if the last entry was the release with which a change of a hold begins (L10).
    changed: Option<EndedHold>,
}

/// A hold that is lost, and still open.
struct LostHold {
    seq: Seq,
    /// The settled hold in whose place it stands.
    instead_of: Option<TransferId>,
}

/// A hold that a lost entry has ended.
struct EndedHold {
    seq: Seq,
    parties: [AccountId; 2],
    /// The hold that the bank still has in its place.
    settled: Option<TransferId>,
}

impl Repetitions {
    /// Adds the next entry of the lost log.
    fn add(&mut self, entry: &Entry, details: &Details) {
        let (seq, changed) = (entry.seq, self.changed.take());
        let line = match (entry.operation.action, details.from_hold) {
            // The repeated sale needs no advance, and the new store collects the settled debts by itself (A6).
            _ if details.debt.is_some() => return,
            (Action::Transfer { from, to, amount }, None) => row(entry, (from, to, amount), details),
            (Action::Transfer { from, to, amount }, Some(hold)) => match self.end_hold((from, hold)) {
                // `paxbank run` would pay with other money, and the hold could then be charged a second time.
                Some(settled) if settled == hold => format!("# {}", charge_command((from, to, amount), hold, details)),
                // The settled hold may be smaller than the charge.
                Some(settled) => format!("{}\n{}", release(from, settled), row(entry, (from, to, amount), details)),
                None => row(entry, (from, to, amount), details),
            },
            (Action::Hold { from, to, .. }, Some(hold)) => {
                let settled = self.end_hold((from, hold));
                self.changed = (details.together == 2).then_some(EndedHold { seq, parties: [from, to], settled });
                // The new home ends a hold by itself when its time is over.
                let Some(settled) = settled.filter(|id| *id != hold || !entry.operation.is_hold_expiry()) else {
                    return;
                };
                release(from, settled)
            }
            (Action::Hold { from, to, amount }, None) => {
                let changed = changed.filter(|ended| ended.parties == [from, to]);
                let instead_of = changed.and_then(|ended| self.lines.remove(&ended.seq).and(ended.settled));
                self.open_holds.insert((from, entry.operation.id), LostHold { seq, instead_of });
                let held =
                    Held { to, amount, until_ms: details.until_ms.unwrap_or_default(), note: details.note.clone() };
                match instead_of {
                    Some(old) => format!("# {}", change_command(from, &held, old)),
                    None => format!("# {}", hold_command(from, &held)),
                }
            }
            (Action::Open { account }, _) => format!("# {}", paxbank("open").arg(account)),
            (Action::Set { account, state }, _) => format!("# {account} was {}", state.name()),
        };
        self.lines.insert(seq, line);
    }

    /// Removes the line of a hold that has ended. Returns the hold that the bank still has in its place, if any.
    fn end_hold(&mut self, hold: HoldId) -> Option<TransferId> {
        let Some(LostHold { seq, instead_of }) = self.open_holds.remove(&hold) else { return Some(hold.1) };
        self.lines.remove(&seq);
        instead_of
    }
}

fn release(from: AccountId, hold: TransferId) -> String {
    format!("# {}", paxbank("release").arg(hold).arg(from.purse()))
}

/// Formats a payment as a row. A payment without a reference gets one, so that it is paid once.
fn row(entry: &Entry, (from, to, amount): (AccountId, AccountId, Amount), details: &Details) -> String {
    let Details { reference, note, refund_of, .. } = details.clone();
    let refund_of = refund_of.map(|id| id.to_string()).unwrap_or_default();
    let own = || format!("lost {}:{}", entry.origin, entry.seq).into();
    let texts = [reference.unwrap_or_else(own), note.unwrap_or_default()];
    let [reference, note] = to_read_back(&texts[0], &texts[1]);
    Dialect::Programs.row([
        from.to_string().into(),
        to.to_string().into(),
        Dialect::Programs.sum(Unit::of(from), amount.units().into()),
        reference,
        note,
        refund_of.into(),
    ])
}
