//! `paxbank members lost`: lists the approvals that were lost with a store.

mod old_store;

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;
use serde_json::json;

use self::old_store::OldStore;
use crate::cli::commands::again::{change_command, charge_command, hold_command};
use crate::cli::commands::forks::lineage_for;
use crate::cli::commands::survivors::StoreOpener;
use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::csv::{Dialect, to_read_back};
use crate::cli::{Failure, Finished, RedisLogin, Report};
use crate::client::json;
use crate::ledger::{Action, Details, Entry, Held, HoldId};
use crate::store::StoreAddress;
use crate::types::shell::paxbank;
use crate::types::{AccountId, Amount, Seq, TransferId, Unit};

const LOST_EXAMPLES: &str = "Examples:
  paxbank members lost --store redb:old > lost.csv
  paxbank run lost.csv";

const LOST_NOTES: &str = "\
Nothing is paid. Look through the file before you run it: a customer may have paid again meanwhile. Each row has a
reference, so that the file can be run again: no row is paid twice. Comments have the commands that open accounts, and
that make, change, charge or release holds. Run each of them once, before the file.

Exit status: 0 answered, 2 wrong use, or the node still uses that store, 3 no node could answer, 5 the store is
damaged.";

/// Lists the lost approvals in the old store of a node that was replaced, removed or restored, as a file that `run` can pay.
#[derive(Args)]
#[command(before_long_help = LOST_EXAMPLES, after_long_help = LOST_NOTES)]
pub(super) struct Lost {
    /// The old store: redb:DIR, redis://HOST:PORT/DATABASE (rediss:// behind TLS) or unix:SOCKET.
    #[arg(long, value_name = "STORE")]
    store: StoreAddress,
    /// The directory with the archive of the node, if blocks were moved out of its Redis.
    #[arg(long, value_name = "DIR")]
    archive: Option<PathBuf>,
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
        for mut store in (StoreOpener { copies_in: None, archives: self.archive.as_slice() }).open(store)? {
            let (node, cluster) = (store.content.log.node, store.content.genesis.cluster());
            let lineage = lineage_for(&client, cluster).await;
            let fork = lineage.fork_of(cluster);
            if fork.is_none() && cluster != lineage.cluster() {
                return Err(Failure::usage(format!("this store of {node} belongs to another bank")));
            }
            let old = OldStore::read(&mut store, fork)?;
            let Some(lost_after) = old.lost_after(&client, self.deadline.deadline).await? else {
                return Err(Failure::usage(format!(
                    "the bank still uses this store of {node}: start the node with it"
                )));
            };
            let mut repetitions = Repetitions::default();
            for (entry, details) in old.entries.iter().filter(|(entry, _)| entry.seq > lost_after) {
                repetitions.add(entry, &details.clone().unwrap_or_default());
                lost.push(json::EntryJson::new(entry, None, details.as_ref()));
            }
            human.extend(repetitions.lines.values().flat_map(|line| ["\n", line.as_str()]));
        }
        Ok(Report { human, json: json!({ "lost": lost }) }.into())
    }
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
            // A refill or a pay-out that had nothing to pay (L17). As a row, it would be refused.
            (Action::Transfer { amount: Amount::ZERO, .. }, None) => return,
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
