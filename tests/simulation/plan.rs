//! Settings of a run, chosen by its seed.
//!
//! Each run has only some of the faults, because one fault can hide another, and a bank that is always in trouble never
//! gets a long history.

use std::time::Duration;

use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::HomeLimits;
use paxos_banking::ledger::entry::OPERATION_BYTES_MAX;
use paxos_banking::node::Timing;

use crate::faults::Fault;

/// Distribution of the amounts of transfers.
#[derive(Clone, Copy, Debug)]
pub enum Amounts {
    /// Any amount up to this percentage of an account's opening balance.
    Uniform(u64),
    /// Mostly tiny amounts, and sometimes nearly the whole balance.
    Skewed,
}

/// Settings of the simulated clients.
#[derive(Clone, Copy, Debug)]
pub struct Workload {
    pub clients: u64,
    /// The longest pause between two actions of a client.
    pub pause_ms_max: u64,
    /// The most transfers in one call.
    pub batch_max: u64,
    pub amounts: Amounts,
    /// Percentage of the transfers that use the same account.
    pub hot_percent: u64,
    pub settled_percent: u64,
    pub repeat_percent: u64,
    pub other_content_percent: u64,
    /// Percentage of the transfers with a debit or credit account that does not exist.
    pub ghost_percent: u64,
    /// Percentage of the transfers that pay out of a share of an account at any site.
    pub share_percent: u64,
    pub opening_percent: u64,
    /// True if the clocks of clients are years off, and jump.
    pub wild_clocks: bool,
}

/// All settings that a seed chooses before the run starts.
#[derive(Debug)]
pub struct Plan {
    pub size: usize,
    pub opening: u64,
    pub more_accounts: &'static [&'static str],
    pub limits: HomeLimits,
    pub timing: Timing,
    pub workload: Workload,
    /// The delay that all messages have in addition. From 10 ms on, the nodes count as far apart.
    pub delay_ms_min: u64,
    /// The longest delay of a message.
    pub delay_ms_max: u64,
    pub chaos: Duration,
    /// The longest pause between two faults.
    pub fault_ms_max: u64,
    /// The faults of this run, all with the same probability.
    pub faults: Vec<Fault>,
    /// True if faults may happen before all nodes have met.
    pub has_early_faults: bool,
    /// True if a majority of the stores is lost at once, while the other nodes are down.
    pub disaster: bool,
    /// Time at which an operator raises the format level.
    pub upgrade: Option<Duration>,
    /// Names of nodes that are added during the run.
    pub late: &'static [&'static str],
    /// True if one of the first nodes leaves the bank.
    pub leaves: bool,
    /// The numbers of voters that an operator may name. Empty if the voters are never named.
    pub voter_counts: &'static [usize],
    /// Names of nodes that only dial out.
    pub dialling_out: &'static [&'static str],
}

impl Plan {
    pub fn of(seed: u64) -> Self {
        // This generator is separate from the run's own, so that a change here does not change all random choices of
        // the run.
        let mut entropy = Entropy::from_seed(seed ^ 0x5eed_0f9a_17c0_de55);
        let mut one_in = |n: u64| entropy.below(n) == 0;
        let size = if one_in(8) {
            1
        } else if one_in(4) {
            5
        } else {
            3
        };
        let tight = one_in(3);
        let disaster = size > 1 && one_in(12);
        let has_early_faults = one_in(6);
        let mut faults: Vec<Fault> = Fault::ALL.iter().copied().filter(|_| !one_in(3)).collect();
        if faults.is_empty() || size == 1 {
            faults = Fault::ALL.to_vec();
        }
        if size == 1 {
            faults.retain(|fault| fault.fits_one_node());
        }
        // With a single account, there would be no transfers.
        let more_accounts: [&[_]; 3] =
            if size == 1 { [&["x"], &["x"], &["x", "y"]] } else { [&[], &["x"], &["x", "y"]] };
        Self {
            size,
            opening: 40 + entropy.below(160),
            more_accounts: more_accounts[usize::try_from(entropy.below(3)).unwrap()],
            limits: limits(tight, &mut entropy),
            timing: timing(&mut entropy),
            workload: workload(tight, &mut entropy),
            delay_ms_min: 0,
            delay_ms_max: [20, 80, 80, 3_000][usize::try_from(entropy.below(4)).unwrap()],
            chaos: Duration::from_secs(20 + entropy.below(20)),
            fault_ms_max: 600 + entropy.below(1_000),
            faults,
            has_early_faults,
            disaster,
            upgrade: (entropy.below(2) == 0).then(|| Duration::from_secs(entropy.below(20))),
            late: &[],
            leaves: false,
            voter_counts: &[],
            dialling_out: &[],
        }
    }
}

impl Plan {
    /// Returns a plan in which stores are lost and replaced all the time.
    pub fn of_replacements(seed: u64) -> Self {
        use Fault::{
            Crash, CrashInAWrite, NetworkQuality, OneWay, Partition, Revive, Rolling, StoreLost, StoreReplaced,
        };
        let mut plan = Self::of(seed);
        let mut entropy = Entropy::from_seed(!seed);
        plan.size = if entropy.below(4) == 0 { 5 } else { 3 };
        (plan.has_early_faults, plan.disaster, plan.upgrade) = (false, false, Some(Duration::ZERO));
        plan.faults = vec![Crash, CrashInAWrite, Partition, OneWay, Revive, Revive, Rolling, NetworkQuality];
        plan.faults.extend([StoreLost, StoreReplaced].into_iter().cycle().take(8));
        plan
    }
}

impl Plan {
    /// Returns a plan in which nodes are added while others lose their stores, or while one leaves.
    pub fn of_additions(seed: u64) -> Self {
        use Fault::{NodeAdded, StoreLost, StoreReplaced};
        let mut plan = Self::of_replacements(seed);
        let mut entropy = Entropy::from_seed(seed ^ 0xadd);
        plan.size = if entropy.below(3) == 0 { 1 } else { 3 };
        plan.late = [&["F"][..], &["F", "G"], &["F", "0", "G"]][usize::try_from(entropy.below(3)).unwrap()];
        let loses_stores = plan.size > 1 && entropy.below(2) == 0;
        plan.faults.retain(|fault| loses_stores || !matches!(fault, StoreLost | StoreReplaced));
        plan.faults.extend([NodeAdded; 5]);
        // A node that leaves is off for good, like one with a lost store. A majority must be left.
        plan.leaves = plan.size > 1 && !loses_stores && entropy.below(2) == 0;
        plan
    }

    /// Returns a plan in which the voters change and sites are added, under all faults of [`Plan::of`].
    pub fn of_voters(seed: u64) -> Self {
        let mut plan = Self::of(seed);
        let mut entropy = Entropy::from_seed(seed ^ 0x707e);
        (plan.size, plan.upgrade) = (if entropy.below(4) == 0 { 5 } else { 3 }, Some(Duration::ZERO));
        (plan.has_early_faults, plan.disaster) = (false, false);
        plan.late = [&["F"][..], &["F", "G"], &["F", "0", "G"]][usize::try_from(entropy.below(3)).unwrap()];
        plan.faults = Fault::ALL.iter().copied().filter(|_| entropy.below(3) > 0).collect();
        plan.faults.extend([Fault::VotersNamed, Fault::NodeAdded, Fault::Revive].into_iter().cycle().take(13));
        let loses_stores = plan.faults.contains(&Fault::StoreLost);
        plan.leaves = !loses_stores && entropy.below(3) == 0;
        // A single voter must never lose its store.
        plan.voter_counts = if loses_stores || plan.leaves { &[3, 3, 5] } else { &[1, 3, 3, 5, 7] };
        // A shop that has missed all its voters needs a node that it knows, and that stays.
        plan.dialling_out = match entropy.below(4) {
            0 => &[],
            _ if loses_stores || plan.leaves => plan.late,
            _ => &["B", "C", "D", "E", "F", "G", "0"],
        };
        plan
    }
}

impl Plan {
    /// Returns one of the other plans for distant nodes, at which most payments are those of visitors.
    pub fn of_distant_sites(seed: u64) -> Self {
        let plans = [Self::of, Self::of_replacements, Self::of_additions, Self::of_voters];
        let mut plan = plans[usize::try_from(seed % 4).unwrap()](seed);
        plan.delay_ms_min = 15 + seed % 30;
        plan.workload.share_percent = 70;

        // A clogged link would deliver the vote of a lost store on the connection of its successor, which TCP cannot.
        if plan.faults.contains(&Fault::StoreLost) {
            plan.faults.retain(|fault| *fault != Fault::Clog);
        }
        plan
    }
}

/// Returns generous limits, or such tight ones that nodes constantly forget ids, reject requests and leave entries out
/// of blocks.
fn limits(tight: bool, entropy: &mut Entropy) -> HomeLimits {
    if tight {
        HomeLimits {
            log_entries_max: 8 + usize::try_from(entropy.below(10)).unwrap(),
            waiting_max: 4,
            settling_max: 3,
            ids_remembered_max: 20 + usize::try_from(entropy.below(40)).unwrap(),
            // The smaller size has room for three entries, so no PROMISE can offer a longer log.
            block_bytes_max: if entropy.below(2) == 0 { 9 * OPERATION_BYTES_MAX } else { 3 * OPERATION_BYTES_MAX },
            // Blocks that others chose during a write are not kept in memory, but fetched later.
            unapplied_max: 1,
            settle_at_entries: Some(6),
            // Checkpoints are written as often as their size allows.
            checkpoint_entries: 1,
            checkpoint_piece_rows: 3,
        }
    } else {
        let settle_at_entries = if entropy.below(4) == 0 { None } else { Some(12) };
        HomeLimits {
            settle_at_entries,
            waiting_max: 50,
            settling_max: 50,
            log_entries_max: 300,
            checkpoint_entries: 40,
            checkpoint_piece_rows: 10,
            ..HomeLimits::default()
        }
    }
}

fn timing(entropy: &mut Entropy) -> Timing {
    let age = [Some(700), Some(1_500), Some(4_000), None][usize::try_from(entropy.below(4)).unwrap()];
    let mut timing = Timing { settle_age: age.map(Duration::from_millis), ..Timing::default() };
    timing.reconcile.give_up = Duration::from_secs(2);
    timing.reconcile.frame_bytes_max = 600;
    timing
}

/// Percentage of requests for missing accounts that causes more refusals than a small memory can hold.
const MANY_GHOSTS: u64 = 60;

fn workload(tight: bool, entropy: &mut Entropy) -> Workload {
    let amounts = match entropy.below(3) {
        // Accounts rarely run out of money.
        0 => Amounts::Uniform(4),
        // Accounts often run out of money.
        1 => Amounts::Uniform(120),
        _ => Amounts::Skewed,
    };
    let mut percent = |of: &[u64]| of[usize::try_from(entropy.below(of.len() as u64)).unwrap()];
    let ghost_percent = percent(if tight { &[0, 8, MANY_GHOSTS] } else { &[0, 8] });
    Workload {
        clients: percent(&[4, 6, 8]),
        pause_ms_max: if ghost_percent == MANY_GHOSTS { 300 } else { 900 },
        batch_max: percent(&[1, 2, 4]),
        amounts,
        hot_percent: percent(&[0, 0, 60]),
        settled_percent: percent(&[0, 10, 50]),
        repeat_percent: percent(&[5, 20]),
        other_content_percent: percent(&[0, 3]),
        ghost_percent,
        opening_percent: percent(&[0, 5]),
        wild_clocks: percent(&[0, 0, 1]) == 1,
        share_percent: percent(&[0, 10, 40]),
    }
}
