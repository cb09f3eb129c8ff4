//! The balance that a till reads over HTTP: the chain and the log of its own site, and the unsettled entries of the
//! other sites that respond in time (A10, S12).

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use super::all_sites::{REPETITIONS_MAX, only_own_part};
use super::chain_gaps::BalanceWithGaps;
use crate::client::{Client, ClientError, FromNode, Gaps, ReadLevel, WholeBalance, moment_after};
use crate::types::{AccountId, Height, NodeId};
use crate::wire::client::{CallBody, ReplyBody};
use crate::wire::reach::{Awaited, Budget};

/// The result of asking each site of an account once.
struct BalanceRound {
    balance: FromNode<WholeBalance>,
    /// The connected sites without an answer.
    slow: BTreeSet<NodeId>,
    /// The slow sites that were not even asked, because the time had run out.
    unasked: BTreeSet<NodeId>,
    /// The sites whose logs do not continue the chain of the till's site, because a block came between the answers.
    out_of_step: BTreeSet<NodeId>,
    /// The greatest height in any answer.
    longest: Height,
    /// True if the status of the site may show further gaps.
    may_have_gaps: bool,
}

impl Client {
    /// Returns the balance of an account for a till, and why it may lack payments.
    pub(super) async fn till_balance(
        &self,
        budget: &Budget,
        account: AccountId,
        read: ReadLevel,
        within: Duration,
    ) -> Result<BalanceWithGaps, ClientError> {
        let is_catching_up = budget.signal.now().is_catching_up();
        let was_behind = is_catching_up || self.blocks_behind_till(budget) > 0;
        let sites_until = moment_after(Instant::now(), self.sites_within(within));
        let mut round = self.read_balance_once(budget.site, account, read, within, sites_until).await?;

        for _ in 0..REPETITIONS_MAX {
            if round.out_of_step.is_empty() || !budget.allows(Awaited::Block) || Instant::now() >= sites_until {
                break;
            }
            let _ = timeout_at(sites_until, budget.wait_for(Awaited::Height(round.longest))).await;

            // A site whose second answer comes too late may have reported a freeze with its first one.
            let again = self.read_balance_once(budget.site, account, read, within, sites_until).await?;
            if again.slow.is_subset(&round.slow) || round.balance.state.is_open() {
                round = again;
            }
        }

        if self.directory.believes(round.balance.node) {
            self.record_height(round.balance.height);
        }
        let gaps = self.gaps_of_round(budget.site, &round, was_behind).await;
        Ok((round.balance, gaps))
    }

    async fn read_balance_once(
        &self,
        site: NodeId,
        account: AccountId,
        read: ReadLevel,
        within: Duration,
        sites_until: Instant,
    ) -> Result<BalanceRound, ClientError> {
        let question = |read, seen| CallBody::WholeBalance { account, read, seen, within_ms: 0 };
        let FromNode { node, told } =
            self.ask_own_chain(site, Some(account.home()), question(read, Height(0)), within).await?;
        let ReplyBody::WholeBalance { balance: own, peers_up } = told else {
            return Err(self.unexpected_response(node, "a balance"));
        };

        // Only a site itself knows the unsettled payments out of its part.
        let sites = own.parts.iter().map(|part| part.site).chain(self.sites_with_new_parts(node, &peers_up));
        let mut slow: BTreeSet<_> = sites.filter(|other| *other != site && peers_up.contains(other)).collect();
        let unasked = slow.iter().copied().filter(|other| !self.attempt.may_ask(*other)).collect();
        let left = sites_until.saturating_duration_since(Instant::now());
        let answers = self.ask_sites(slow.clone(), left, |_, _| question(ReadLevel::Local, own.height)).await;

        let home = self.directory.serving_node(account.home());
        let mut others = Vec::new();
        for (other, answer) in answers {
            if let ReplyBody::WholeBalance { balance, .. } = answer {
                let is_believed = other == home || self.directory.believes(other);
                others.push(if is_believed { balance } else { only_own_part(&own, other, &balance) });
                slow.remove(&other);
            }
        }

        let balance = own.with_logs_of(&others);
        let reported = others.iter().flat_map(WholeBalance::current_parts);
        let left_out = reported.filter(|part| balance.current_parts().all(|current| current.account != part.account));
        Ok(BalanceRound {
            slow,
            unasked,
            out_of_step: left_out.map(|part| part.site).collect(),
            longest: others.iter().map(|other| other.height).max().unwrap_or_default(),
            may_have_gaps: read == ReadLevel::Settled || self.misses_a_site(node, &peers_up),
            balance: FromNode { node, told: balance },
        })
    }

    /// Describes the gaps of a balance as the till's site sees them, so that they never name that site as unreachable.
    async fn gaps_of_round(&self, site: NodeId, round: &BalanceRound, was_behind: bool) -> Option<FromNode<Gaps>> {
        let of_site = if round.may_have_gaps { self.settled_gaps(site).await } else { None };
        let mut gaps = of_site.map_or_default(|gaps| gaps.told);

        gaps.is_behind |= was_behind || !round.out_of_step.is_empty();
        let missing = &round.slow - &gaps.not_heard;
        gaps.unasked = &missing & &round.unasked;
        gaps.slow = &missing - &round.unasked;
        gaps.not_heard.extend(missing);
        (gaps != Gaps::default()).then_some(FromNode { node: site, told: gaps })
    }
}
