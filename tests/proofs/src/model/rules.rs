//! The rules that must hold in every state of a scope, and the situations that a scope must reach.

use std::collections::{BTreeMap, BTreeSet};

use paxos_banking::ledger::Change;
use paxos_banking::paxos::Message;
use paxos_banking::types::{Ballot, Hash, Height, NodeId};
use stateright::Property;

use super::observe::Vote;
use super::{Ask, Before, Model, Rule, Scope, State};

/// Situations that a scope must reach. Otherwise it explores nothing interesting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reached {
    /// A block composed by A is chosen.
    BlockOfA,
    /// A block composed by B is chosen.
    BlockOfB,
    /// A proposer adopts the vote of a lower ballot, so the block has votes under two ballots.
    Adopted,
    /// A node applies a block after a crash.
    AppliedAfterCrash,
    /// All nodes have all blocks up to the scope's last height.
    AllAtLastHeight,
    /// Two blocks are settled under the same ballot.
    BallotKept,
    /// A block composed by A contains an entry that B has offered without a request.
    Offered,
    /// A node sends a PROMISE before it has written the block below the promised height.
    PromiseBeforeBlock,
    /// A node without a vote composes a block that names other voters, and the block is applied.
    VotersChangedBySite,
    /// The shop C refuses a payment, with the log of B.
    RefusedByShop,
}

/// The name of the most important property.
pub const ONE_BLOCK_PER_HEIGHT: &str = "R1, R6: one block per height";

pub(super) fn properties(scope: &Scope) -> Vec<Property<Model>> {
    let mut properties = vec![
        Property::always(ONE_BLOCK_PER_HEIGHT, |_: &Model, state| one_block_per_height(state)),
        Property::always("R6: at most one block is chosen at a height", |_, state| one_chosen(state)),
        Property::always("R6: one block per ballot and height", |_, state| one_block_per_ballot(state)),
        Property::always("R5: what is applied was chosen", |_, state| applied_was_chosen(state)),
        Property::always("R3: what COMMIT tells was chosen", |_, state| committed_was_chosen(state)),
        Property::always("R3: no promise falls below what was said", |_, state| promises_are_kept(state)),
        Property::always("R1: votes are for the next height", |_, state| {
            all_nodes_obey(state, Rule::VotesAtTheNextHeight)
        }),
        Property::always("R3, R7: durable before said", |_, state| all_nodes_obey(state, Rule::DurableBeforeSaid)),
        Property::always("R12: conservation", |_, state| all_nodes_obey(state, Rule::Conservation)),
        Property::always("R12: no overdraft", |_, state| all_nodes_obey(state, Rule::NoOverdraft)),
        Property::always("R9, D1: a refusal counts what was approved before", refusals_count_earlier_credits),
        Property::always("nobody stops", |_, state| all_nodes_obey(state, Rule::NobodyStops)),
    ];
    properties.extend(scope.reaches.iter().map(|reached| match reached {
        Reached::BlockOfA => Property::sometimes("a block of A is chosen", |_, state| chosen_of(state, "A")),
        Reached::BlockOfB => Property::sometimes("a block of B is chosen", |_, state| chosen_of(state, "B")),
        Reached::Adopted => Property::sometimes("a vote of a lower ballot is adopted", |_, state| adopted(state)),
        Reached::AppliedAfterCrash => {
            Property::sometimes("a block is applied after a crash", |_, state| applied_after_crash(state))
        }
        Reached::AllAtLastHeight => Property::sometimes("all nodes have all blocks", |model: &Model, state| {
            state.nodes.iter().all(|local| local.value.height() == model.scope().last_height)
        }),
        Reached::BallotKept => Property::sometimes("one ballot settles two blocks", |_, state| ballot_kept(state)),
        Reached::Offered => Property::sometimes("what was offered is chosen", |_, state| offered(state)),
        Reached::PromiseBeforeBlock => Property::sometimes("a promise overtakes a block", promise_before_block),
        Reached::RefusedByShop => Property::sometimes("a shop refuses after all were heard", |_, state: &State| {
            state.nodes[2].value.refusals.iter().any(|(_, not_heard)| not_heard.is_empty())
        }),
        Reached::VotersChangedBySite => {
            Property::sometimes("a site without a vote changes the voters", |_, state| voters_changed_by_site(state))
        }
    }));
    properties
}

/// Returns true if A has settled an entry of B at height 2. This entry was offered, if the scope has no collections
/// under a kept ballot.
fn offered(state: &State) -> bool {
    let mut blocks = state.nodes.iter().flat_map(|local| &local.value.node.disk.chain);
    let of_b = |name: &str| name.parse().unwrap();
    chosen_of(state, "A") && blocks.any(|block| block.height() == Height(2) && block.run_of(of_b("B")).is_some())
}

fn promise_before_block(model: &Model, state: &State) -> bool {
    state.sent.iter().any(|sent| match sent.value.paxos() {
        Some(Message::Promise(promise)) => {
            promise.height > state.nodes[model.index(sent.value.from)].value.height().next()
        }
        _ => false,
    })
}

/// Returns true if each refusal counts what the nodes that were heard had paid to its node before the search. No scope
/// has a node that both pays and refuses.
fn refusals_count_earlier_credits(model: &Model, state: &State) -> bool {
    state.nodes.iter().map(|local| &local.value).all(|local| {
        local.refusals.iter().all(|(spendable, not_heard)| {
            let is_heard = |payer: &str| !not_heard.contains(&payer.parse().unwrap());
            let credits = model.scope().before.iter().map(|before| match before {
                Before::Ask(payer, Ask::Transfer(to, amount)) if *to == local.me.as_str() && is_heard(payer) => *amount,
                _ => 0,
            });
            spendable.units() >= 100 + credits.sum::<u64>()
        })
    })
}

fn all_nodes_obey(state: &State, rule: Rule) -> bool {
    state.nodes.iter().all(|local| !local.value.broken.contains(&rule))
}

fn one_block_per_height(state: &State) -> bool {
    let chains = || state.nodes.iter().map(|local| &local.value.node.disk.chain);
    let longest = chains().max_by_key(|chain| chain.len()).unwrap();
    chains().all(|chain| chain.iter().zip(longest).all(|(one, other)| one.hash() == other.hash()))
}

fn votes(state: &State) -> impl Iterator<Item = &Vote> {
    state.nodes.iter().flat_map(|local| &local.value.votes)
}

/// Returns the voters that the blocks below this height have named last. `None` if all three nodes vote.
fn named_voters(state: &State, height: Height) -> Option<&BTreeSet<NodeId>> {
    let longest = state.nodes.iter().map(|local| &local.value.node.disk.chain).max_by_key(|chain| chain.len())?;
    longest.iter().rev().filter(|block| block.height() < height).find_map(|block| match block.change() {
        Some(Change::Voters(election)) => Some(&election.voters),
        _ => None,
    })
}

/// Returns the blocks with durable votes of a majority of their voters under the same ballot, at any time.
fn chosen(state: &State) -> BTreeSet<(Height, Hash)> {
    let mut counts: BTreeMap<&Vote, usize> = BTreeMap::new();
    for local in state.nodes.iter().map(|local| &local.value) {
        let has_vote = |vote: &&Vote| named_voters(state, vote.height).is_none_or(|named| named.contains(&local.me));
        for vote in local.votes.iter().filter(has_vote) {
            *counts.entry(vote).or_default() += 1;
        }
    }
    counts.retain(|vote, count| 2 * *count > named_voters(state, vote.height).map_or(3, BTreeSet::len));
    counts.into_keys().map(|vote| (vote.height, vote.hash)).collect()
}

fn voters_changed_by_site(state: &State) -> bool {
    let chosen = chosen(state);
    votes(state).any(|Vote { height, ballot, hash }| {
        let [before, after] = [*height, height.next()].map(|height| named_voters(state, height));
        let is_site = before.is_some_and(|voters| !voters.contains(&ballot.node));
        is_site && before != after && chosen.contains(&(*height, *hash))
    })
}

fn one_chosen(state: &State) -> bool {
    let chosen = chosen(state);
    let heights: BTreeSet<_> = chosen.iter().map(|(height, _)| height).collect();
    heights.len() == chosen.len()
}

fn applied_was_chosen(state: &State) -> bool {
    let chosen = chosen(state);
    let blocks = state.nodes.iter().flat_map(|local| &local.value.node.disk.chain);
    blocks.into_iter().all(|block| chosen.contains(&(block.height(), block.hash())))
}

fn committed_was_chosen(state: &State) -> bool {
    let chosen = chosen(state);
    state.sent.iter().all(|sent| match sent.value.paxos() {
        Some(Message::Commit(commit)) => chosen.contains(&(commit.height, commit.hash)),
        _ => true,
    })
}

fn one_block_per_ballot(state: &State) -> bool {
    let mut proposed: BTreeMap<(Ballot, Height), Hash> = BTreeMap::new();
    let accepts = state.sent.iter().filter_map(|sent| match sent.value.paxos() {
        Some(Message::Accept(accept)) => Some((accept.ballot, accept.block.height(), accept.block.hash())),
        _ => None,
    });
    let voted = votes(state).map(|vote| (vote.ballot, vote.height, vote.hash));
    accepts.chain(voted).all(|(ballot, height, hash)| *proposed.entry((ballot, height)).or_insert(hash) == hash)
}

fn promises_are_kept(state: &State) -> bool {
    state.nodes.iter().all(|local| local.value.node.disk.promise >= local.value.said)
}

/// Returns true if a block composed by this node is chosen. The composer is the proposer of the lowest ballot with a
/// vote for the block.
fn chosen_of(state: &State, name: &str) -> bool {
    let builder = |hash: Hash| votes(state).filter(|vote| vote.hash == hash).map(|vote| vote.ballot).min();
    chosen(state).iter().any(|(_, hash)| builder(*hash).is_some_and(|ballot| ballot.node.as_str() == name))
}

fn adopted(state: &State) -> bool {
    votes(state).any(|vote| votes(state).any(|other| other.hash == vote.hash && other.ballot.node != vote.ballot.node))
}

fn applied_after_crash(state: &State) -> bool {
    state.nodes.iter().any(|local| local.value.crashed_at.is_some_and(|at| at < local.value.height()))
}

fn ballot_kept(state: &State) -> bool {
    let chosen = chosen(state);
    let settled = |vote: &&Vote| chosen.contains(&(vote.height, vote.hash));
    let ballots: BTreeSet<_> = votes(state).filter(settled).map(|vote| (vote.ballot, vote.height)).collect();
    ballots.iter().zip(ballots.iter().skip(1)).any(|((one, _), (other, _))| one == other)
}
