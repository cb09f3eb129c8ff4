//! Compares the bank with a small reference model, one transfer after the other, over links that delay and
//! reorder messages. Every answer, every balance and the number of blocks must be equal.

use std::time::Duration;

use paxos_banking::entropy::Entropy;
use paxos_banking::ledger::{Answer, HomeLimits, Request, Wait};
use paxos_banking::node::Timing;
use paxos_banking::types::{AccountId, Amount};

use crate::network::NetworkQuality;
use crate::seeds::Seeds;
use crate::world::{Setup, World, simulate};

/// A reference bank without a network: the settled balances, the transfers that are not settled yet, and the number of
/// blocks.
struct Reference {
    settled: Vec<u64>,
    unsettled: Vec<(usize, usize, u64)>,
    blocks: u64,
}

impl Reference {
    fn spendable(&self, node: usize) -> u64 {
        let spent: u64 = self.unsettled.iter().filter(|(from, ..)| *from == node).map(|(.., amount)| amount).sum();
        self.settled[node] - spent
    }

    fn transfer(&mut self, from: usize, to: usize, amount: u64) -> bool {
        if self.spendable(from) < amount && !self.unsettled.is_empty() {
            for (from, to, amount) in self.unsettled.drain(..) {
                self.settled[from] -= amount;
                self.settled[to] += amount;
            }
            self.blocks += 1;
        }
        let approved = self.spendable(from) >= amount;
        if approved {
            self.unsettled.push((from, to, amount));
        }
        approved
    }
}

const TIMEOUT: Duration = Duration::from_secs(5);

async fn compare(seed: u64, transfers: usize) -> (u64, u64, u64) {
    let mut timing = Timing { settle_age: None, ..Timing::default() };
    timing.proposer.grace = None;
    let limits = HomeLimits { settle_at_entries: None, ..HomeLimits::default() };
    let opening = 1 + seed % 40;
    let network_quality = NetworkQuality::REORDERING;
    let world =
        World::start(Setup { seed, size: 3, opening, more_accounts: &[], network_quality, timing, limits }).await;
    world.wait_until_ready(Duration::from_secs(30)).await;
    let nodes = world.nodes();
    let mut random = Entropy::from_seed(!seed);
    let mut reference = Reference { settled: vec![opening; 3], unsettled: Vec::new(), blocks: 0 };
    let (mut approved, mut refused) = (0, 0);
    for number in 0..transfers {
        let from = usize::try_from(random.below(3)).unwrap();
        let to = (from + 1 + usize::try_from(random.below(2)).unwrap()) % 3;
        let amount = 1 + random.below(opening + opening / 2);
        let expected = reference.transfer(from, to, amount);
        let request = Request {
            id: (number as u128 + 1).into(),
            from: AccountId::of_node(nodes[from]),
            to: AccountId::of_node(nodes[to]),
            amount: Amount::new(amount),
            wait: Wait::Local,
        };
        let number_asked = world.record.borrow_mut().asked_directly(request);
        let answer = world.node(nodes[from]).unwrap().transfer(request);
        let answer = tokio::time::timeout(Duration::from_secs(60), answer).await;
        let Ok(Ok(answer)) = answer else { world.fail(&format!("transfer {number} got no answer")) };
        world.record.borrow_mut().answered(number_asked, answer.clone());
        match (&answer, expected) {
            (Answer::Approved(_), true) => approved += 1,
            (Answer::Refused(_), false) => refused += 1,
            _ => world.fail(&format!("transfer {number}, {request:?}: {answer:?}, the reference says {expected}")),
        }
        // The home has applied every block that its own transfers needed. Other nodes may lag behind.
        let view = world.node(nodes[from]).unwrap().bank().await.unwrap();
        assert!(view.height.0 <= reference.blocks, "transfer {number}: more blocks than needed");
        let own = AccountId::of_node(nodes[from]);
        if view.height.0 == reference.blocks {
            assert_eq!(view.spendable[&own].units(), reference.spendable(from), "transfer {number}");
            let settled: Vec<_> = view.settled.values().map(|amount| amount.units()).collect();
            assert_eq!(settled, reference.settled, "transfer {number}");
        }
    }
    check_final_state(&world, &reference).await;
    (approved, refused, reference.blocks)
}

/// Waits until all nodes have applied the last block, and compares their state with the reference.
async fn check_final_state(world: &World, reference: &Reference) {
    let nodes = world.nodes();
    let caught_up = async {
        while world.views(TIMEOUT).await.values().any(|view| view.height.0 < reference.blocks) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    if tokio::time::timeout(Duration::from_secs(10), caught_up).await.is_err() {
        world.fail("not all nodes applied the last block");
    }
    world.assert_no_violation();
    assert_eq!(
        world.record.borrow().chain.height().0,
        reference.blocks,
        "as many blocks as the reference, and no more"
    );
    for (index, view) in world.views(TIMEOUT).await.values().enumerate() {
        let settled: Vec<_> = view.settled.values().map(|amount| amount.units()).collect();
        assert_eq!(settled, reference.settled);
        assert_eq!(view.spendable[&AccountId::of_node(nodes[index])].units(), reference.spendable(index));
    }
}

#[test]
fn random_transfers_have_the_same_results_as_in_a_bank_without_a_network() {
    let seeds = Seeds::choose(40);
    let mut runs = Vec::new();
    crate::campaign("exact", seeds, |seed| simulate(compare(seed, 60)), |run| runs.push(run));
    let (approved, refused, blocks) =
        runs.iter().fold((0, 0, 0), |sum, run| (sum.0 + run.0, sum.1 + run.1, sum.2 + run.2));
    println!("{} runs: {approved} approved, {refused} refused, {blocks} blocks", runs.len());
    if seeds.is_default() {
        let least = runs.len() as u64 * 5;
        assert!(approved > least && refused > least && blocks > least, "the runs exercised too little");
    }
}
