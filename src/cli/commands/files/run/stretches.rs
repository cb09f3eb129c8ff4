//! Finds the lines of a file that can be sent together and still get the results of sending them one by one.
//!
//! Such a run of consecutive lines is a *stretch*. It is sent as one call for each site, and costs one disk sync instead
//! of one for each line. A site keeps the order of its own lines, and defers a debit whose money has not arrived (see
//! `rounds.rs`). But the sites work at the same time, so a credit can overtake an earlier debit at another site. A stretch
//! ends before such a credit, unless the account's balance covers the debit without it.
//!
//! The pay-outs of a stretch may be decided in any order, so they share no account except their payees.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::iter;

use super::lines::TransferLine;
use crate::client::{Client, ClientError, ReadLevel};
use crate::input::triplets::Triplet;
use crate::ledger::Price;
use crate::types::{AccountId, Amount, NodeId, sum};

/// Maximum number of lines in a stretch.
pub(super) const STRETCH_MAX: usize = 2_048;
/// Number of lines below which reading balances takes as long as it saves.
const LINES_MIN: usize = 16;
const READS_IN_FLIGHT: usize = 32;
/// Time limit for reading a balance. Without it, the stretch ends.
const READ_WITHIN: Duration = Duration::from_secs(1);

/// Plans one stretch after another. It keeps no balances, because other clients change them.
#[derive(Default)]
pub(super) struct Stretches {
    /// Sites that do not let this client read balances.
    unreadable: BTreeSet<NodeId>,
    last_length: usize,
}

impl Stretches {
    /// Returns the length of the stretch with which these lines begin, at least 1. `None` is a line that is held back.
    pub(super) async fn plan<'a>(
        &mut self,
        client: &Client,
        lines: impl Iterator<Item = Option<&'a TransferLine>>,
    ) -> usize {
        let connected = client.connected_sites();
        let is_connected = |site| connected.contains(&site);
        let can_read = |site| is_connected(site) && !self.unreadable.contains(&site);
        // Reads more balances while stretches are long.
        let draft = DraftStretch::of(lines, is_connected, can_read, LINES_MIN.max(4 * self.last_length));

        let balances = match draft.length >= LINES_MIN {
            true => self.read_balances(client, &draft.to_read).await,
            false => BTreeMap::new(),
        };
        self.last_length = draft.length_with(&balances).min(draft.length_with_payees(client).await);
        self.last_length
    }

    async fn read_balances(&mut self, client: &Client, parts: &BTreeSet<AccountId>) -> BTreeMap<AccountId, Amount> {
        let read = async |part: &AccountId| (*part, client.balance(*part, ReadLevel::Local, READ_WITHIN).await);
        let mut reads = iter(parts).map(read).buffer_unordered(READS_IN_FLIGHT);
        let mut balances = BTreeMap::new();
        while let Some((part, balance)) = reads.next().await {
            match balance {
                Ok(balance) => drop(balances.insert(part, balance.told.spendable.unwrap_or_default())),
                Err(error) if error.is_unknown_account() => {}
                Err(ClientError::Failed(_)) => drop(self.unreadable.insert(part.home())),
                // Each further read could take the whole time limit.
                Err(_) => break,
            }
        }
        balances
    }
}

/// The longest stretch that is possible if all payers are rich enough.
#[derive(Default)]
struct DraftStretch {
    length: usize,
    /// The debits that balances must cover, each with the position of the line that joins only then.
    to_cover: Vec<(usize, Debits)>,
    to_read: BTreeSet<AccountId>,
    uses: UsesByAccount,
    /// The first pay-out to each payee, in the order of the lines.
    payees: Vec<FirstCredit>,
}

struct FirstCredit {
    payee: AccountId,
    position: usize,
    site: NodeId,
}

#[expect(clippy::disallowed_types, reason = "looked up, and never gone through")]
type UsesByAccount = std::collections::HashMap<AccountId, AccountUse, foldhash::fast::RandomState>;

/// The use of an account by the lines of a stretch so far.
#[derive(Default)]
struct AccountUse {
    debits: Option<Debits>,
    is_credited: bool,
}

#[derive(Clone, Copy)]
struct Debits {
    /// The part of the account at the deciding site.
    part: AccountId,
    /// `None` if an amount depends on the balance, so that any credit can change it.
    total: Option<Amount>,
}

impl DraftStretch {
    fn of<'a>(
        lines: impl Iterator<Item = Option<&'a TransferLine>>,
        is_connected: impl Fn(NodeId) -> bool,
        can_read: impl Fn(NodeId) -> bool,
        reads_max: usize,
    ) -> Self {
        let mut draft = Self::default();
        for line in lines {
            let covered = draft.to_cover.len();
            if line.is_some_and(|line| !draft.add(line, &is_connected)) {
                break;
            }

            let parts = draft.to_cover[covered..].iter().map(|(_, debits)| debits.part);
            if draft.to_read.len() >= reads_max || !parts.clone().all(|part| can_read(part.home())) {
                break;
            }
            draft.to_read.extend(parts);
            draft.length += 1;
        }
        draft
    }

    /// Records what a line does to its accounts. Returns false if it cannot join, whatever the balances are.
    fn add(&mut self, line: &TransferLine, is_connected: impl Fn(NodeId) -> bool) -> bool {
        // The first line of a site is sent alone, which shows whether the site is reachable.
        let Some(site) = deciding_site(line).filter(|site| is_connected(*site)) else { return false };

        for Triplet { from, amount, .. } in line.triplets() {
            let part = if from.home() == site { from } else { from.whole() };
            let payer = self.uses.entry(from.whole()).or_default();
            if line.is_pay_out() && payer.debits.is_some() {
                return false;
            }

            let earlier = payer.debits.unwrap_or(Debits { part, total: Some(Amount::ZERO) });
            // Without an earlier credit, the line could pay less.
            if earlier.part != part || payer.is_credited && !line.is_exact() {
                return false;
            }

            let total = if line.is_exact() { earlier.total.map(|total| sum([total, amount])) } else { None };
            payer.debits = Some(Debits { part, total });
        }

        let payee = self.uses.entry(line.triplet.to.whole()).or_default();
        if line.is_pay_out() && !payee.is_credited {
            self.payees.push(FirstCredit { payee: line.triplet.to.whole(), position: self.length, site });
        }
        payee.is_credited = true;

        let overtaken = payee.debits.filter(|debits| debits.part.home() != site || line.is_pay_out());
        self.to_cover.extend(overtaken.map(|debits| (self.length, debits)));
        overtaken.is_none_or(|debits| debits.total.is_some())
    }

    /// Returns the number of lines that can be sent together with these balances.
    fn length_with(&self, balances: &BTreeMap<AccountId, Amount>) -> usize {
        let is_covered = |Debits { part, total }: &Debits| total.is_some() && balances.get(part) >= total.as_ref();
        let first_uncovered = self.to_cover.iter().find(|(_, debits)| !is_covered(debits));
        first_uncovered.map_or(self.length, |(position, _)| *position).max(1)
    }

    /// Returns the number of lines before the first pay-out whose payee may be replaced, and at least 1. Such a line is
    /// sent alone, because its money goes on to the successor (C2), which another line may empty.
    async fn length_with_payees(&self, client: &Client) -> usize {
        if self.length <= 1 {
            return 1;
        }

        let check =
            async |credit: &FirstCredit| (credit.position, client.may_be_replaced(credit.site, credit.payee).await);
        let mut checks = iter(&self.payees).map(check).buffered(READS_IN_FLIGHT);
        while let Some((position, may_be_replaced)) = checks.next().await {
            if may_be_replaced {
                return position.max(1);
            }
        }
        self.length
    }
}

/// Returns the site that decides a line, or `None` if the line is always sent alone, because it depends on more than its
/// payers' balances.
fn deciding_site(TransferLine { triplet, details, balancing, .. }: &TransferLine) -> Option<NodeId> {
    if details.is_refund() || details.ends_hold() {
        return None;
    }

    // The home decides about a reference, whichever site the line names (S10).
    let home = triplet.from.whole().home();
    match balancing {
        Some(leg) if leg.price == Price::FillTo => None,
        Some(leg) if leg.is_order_at_site() => leg.payers().all(|payer| payer.whole().home() == home).then_some(home),
        None if details.is_invoice() => Some(home),
        _ => Some(triplet.from.home()),
    }
}

/// Returns the site that decides a line while all sites are reachable.
pub(super) fn site_of(line: &TransferLine) -> NodeId {
    let is_alone = line.balancing.as_ref().is_some_and(|leg| leg.manner.is_alone);
    let payer = line.triplet.from;
    if line.details.is_invoice() && !is_alone { payer.whole().home() } else { payer.home() }
}

#[cfg(test)]
mod tests {
    use super::super::balancing::LineFlags;
    use super::super::lines::Checked;
    use super::*;
    use crate::input::table::TableOptions;

    /// Returns the lengths of the stretches in a file. The accounts with `rich` in their names always have 10, and the
    /// client has no connection with the site `OFF`.
    fn lengths(file: &str) -> Vec<usize> {
        let options = TableOptions { allows_lists: true, ..TableOptions::default() };
        let checked = Checked::read(file.replace(' ', "\n").as_bytes(), "it", options, LineFlags::default());
        let lines = checked.unwrap().into_lines("it").unwrap();
        let mut lines: Vec<_> = lines.map(Result::unwrap).collect();

        let mut lengths = Vec::new();
        while !lines.is_empty() {
            let draft = DraftStretch::of(lines.iter().map(Some), |site| site.as_str() != "OFF", |_| true, LINES_MIN);
            let rich = draft.to_read.iter().filter(|part| part.name().contains("rich"));
            let length = draft.length_with(&rich.map(|part| (*part, Amount::new(10))).collect());
            lengths.push(lines.drain(..length).count());
        }
        lengths
    }

    #[test]
    fn the_lines_of_one_site_and_debits_after_credits_need_no_balance() {
        assert_eq!(lengths("x@A,y@A,5 y@A,x@A,5 x@A,y@A,5 z..B@A,x@A,5"), [4]);
        assert_eq!(lengths("y@B,x@A,5 x@A,z@A,5"), [2]);
    }

    #[test]
    fn a_credit_from_another_site_joins_only_if_the_earlier_debits_are_covered() {
        assert_eq!(lengths("x@A,y@A,5 z@B,x@A,5"), [1, 1]);
        assert_eq!(lengths("rich@A,y@A,6 z@B,rich@A,5 rich@A,y@A,6 z@B,rich@A,5"), [3, 1]);
    }

    #[test]
    fn two_sites_never_debit_an_account_at_the_same_time() {
        assert_eq!(lengths("rich@A,x@A,1 rich..A@B,x@A,1"), [1, 1]);
    }

    #[test]
    fn a_list_of_payers_shares_no_stretch_with_a_credit_from_another_site() {
        assert_eq!(lengths("from,to,amount z@B,rich@A,1 \"rich@A,x@A\",y@A,1 w@A,y@A,1 z@B,rich@A,1"), [1, 2, 1]);
    }

    #[test]
    fn a_line_of_a_site_without_a_connection_joins_no_stretch() {
        assert_eq!(lengths("x@A,y@A,1 rich@OFF,x@A,6 rich@OFF,x@A,4 x@A,y@A,1 x@A,y@A,1"), [1, 1, 1, 2]);
    }
}
