//! A seeded operator takes a retail chain through its second year, with the commands of the manual.
//!
//! The seed orders the chores, chooses the trade between them, and decides what the operator forgets. The operator keeps
//! books of everything that was acknowledged, and the ledger must agree with them after each restore. With an odd seed,
//! the chain has three voters, and other chores.
//!
//! `SECOND_YEAR_SEEDS=20` runs that many seeds, and `SECOND_YEAR_SEED=7` a single one.

mod chores;
mod disasters;
mod nights;
mod restores;
mod trade;
mod voters;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use paxos_banking::entropy::Entropy;
use tokio::sync::Semaphore;
use tokio::task::LocalSet;
use tokio::time::{Instant, sleep};

use self::nights::Closure;
use self::trade::Books;
use super::chain::OFFICE;
use super::guide::GUIDE;
use super::machines::{Machines, steps};
use crate::common::process::PATIENCE;

/// The seeds of a plain run, with three voters and with one. The chores of the second fill part of the minute until head
/// office reports the dead backup.
const PLAIN_SEEDS: [u64; 2] = [3, 8];

/// A year mostly waits, so several run side by side.
const YEARS_AT_ONCE: usize = 4;

const HEALTHY: &str = "problems: 0, warnings: 0";

#[derive(Clone, Copy, Debug)]
enum Chore {
    Renew,
    Rename,
    ReplaceToken,
    CloseShop,
    IssueAndRevoke,
    Restore,
    RestoreWithoutExports,
    RetireVoter,
    LoseDisk,
    CloseForAMonth,
    StayOfflineForADay,
    LoseTwoVoters,
    LoseTwoVotersAndMove,
}

struct Operator {
    seed: u64,
    entropy: Entropy,
    machines: Machines,
    books: Books,
    /// The shops that are open.
    shops: Vec<&'static str>,
    closure: Option<Closure>,
    /// The machine of each voter. The operator works on the machine `hq`, whether or not it runs a voter.
    voters: BTreeMap<&'static str, &'static str>,
    /// The name of head office.
    host: &'static str,
    /// The content of `bank.pem` on the first day.
    authority: String,
    /// The variables of each client that must be rejected. Their files are in the folder `revoked`.
    revoked: Vec<String>,
    /// True if the safe copy lacks a new token of the manager.
    has_forgotten_copy: bool,
    /// True if the backup has been off since head office started.
    is_backup_off: bool,
}

impl Operator {
    /// Sets up head office, two shops and the backup as in the guide.
    async fn after_first_day(seed: u64) -> Option<Self> {
        let mut machines = Machines::install(&["north", "south", "backup"]).await?;
        let shops = vec!["north", "south"];

        let [init] = steps(GUIDE, "Set up head office");
        machines.follow(init).await;
        let [invite, join] = steps(GUIDE, "Add a shop");
        let [online, ..] = steps::<3>(GUIDE, "Sell at the counter");
        for shop in &shops {
            machines.follow(&invite.replace("north", shop)).await;
            machines.carry(&format!("{shop}.toml {shop}.token /etc/paxbank/bank.pem"), shop).await;
            machines.follow(&join.replace("north", shop)).await;
            machines.follow(&online.lines().next().unwrap().replace("north", shop)).await;
        }

        let [expiry, cards, import] = steps(GUIDE, "Import your cards");
        machines.follow(expiry).await;
        std::fs::write(machines.chain.file(OFFICE, "cards.csv"), cards).unwrap();
        machines.follow(import).await;

        let mut voters = BTreeMap::from([("hq", "hq")]);
        if seed % 2 == 1 {
            machines.install_voters().await;
            machines.obeys_scp = true;
            let [invite, admit] = steps(GUIDE, "Add two more voters");
            for block in [invite, &invite.replace("hq2", "hq3"), admit] {
                machines.follow(block).await;
            }
            voters.extend([("hq2", "hq2"), ("hq3", "hq3")]);
        }

        let [backup, _] = steps(GUIDE, "Back up the history");
        machines.carry("/etc/paxbank/backup.pem /etc/paxbank/backup.env", "backup").await;
        machines.follow(backup).await;

        let authority = machines.ok("hq", "mkdir /mnt/safe ../revoked; cat /etc/paxbank/bank.pem").await;
        let mut operator = Self {
            seed,
            entropy: Entropy::from_seed(seed),
            machines,
            books: Books::of_first_day(&shops),
            shops,
            closure: None,
            voters,
            host: "hq.example",
            authority,
            revoked: Vec::new(),
            has_forgotten_copy: false,
            is_backup_off: false,
        };
        operator.update_safe_copy().await;
        Some(operator)
    }

    async fn work_for_a_year(&mut self) {
        use Chore::{CloseShop, Rename, Restore, RestoreWithoutExports};
        let began = Instant::now();
        for chore in self.draw_chores() {
            // Head office reports a dead backup a minute after its start, so other chores go on until it restarts.
            if matches!(chore, Rename | CloseShop | Restore | RestoreWithoutExports) {
                self.revive_backup().await;
            }
            self.trade().await;

            println!("seed {} at {} s: {chore:?}", self.seed, began.elapsed().as_secs());
            self.do_chore(chore).await;
            self.check_credentials().await;
            self.check_day().await;
            self.count_down_closure().await;
        }

        self.reopen_shop().await;
        self.revive_backup().await;
        self.check_books().await;
        self.wait_for_backup().await;
        self.until_doctor_says(HEALTHY).await;
    }

    fn draw_chores(&mut self) -> Vec<Chore> {
        use Chore::{
            CloseForAMonth, CloseShop, IssueAndRevoke, LoseDisk, LoseTwoVoters, LoseTwoVotersAndMove, Rename, Renew,
            ReplaceToken, Restore, RestoreWithoutExports, RetireVoter, StayOfflineForADay,
        };
        let mut chores = if self.voters.len() == 1 {
            vec![Renew, Rename, ReplaceToken, CloseShop, IssueAndRevoke, Restore, RestoreWithoutExports]
        } else {
            let with_keys = self.pick(&[Renew, ReplaceToken, IssueAndRevoke]);
            vec![
                with_keys,
                RetireVoter,
                LoseDisk,
                CloseForAMonth,
                StayOfflineForADay,
                LoseTwoVoters,
                LoseTwoVotersAndMove,
            ]
        };
        chores.sort_by_cached_key(|_| self.entropy.number());
        chores
    }

    async fn do_chore(&mut self, chore: Chore) {
        match chore {
            Chore::Renew => self.renew().await,
            Chore::Rename => self.rename().await,
            Chore::ReplaceToken => self.replace_token().await,
            Chore::CloseShop => self.close_shop().await,
            Chore::IssueAndRevoke => self.issue_and_revoke().await,
            Chore::Restore => self.restore().await,
            Chore::RestoreWithoutExports => self.restore_without_exports().await,
            Chore::RetireVoter => self.retire_voter().await,
            Chore::LoseDisk => self.lose_disk().await,
            Chore::CloseForAMonth => self.close_for_a_month().await,
            Chore::StayOfflineForADay => self.stay_offline_for_a_day().await,
            Chore::LoseTwoVoters => self.lose_two_voters(self.host).await,
            Chore::LoseTwoVotersAndMove => self.lose_two_voters("new.example").await,
        }
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.entropy.below(choices.len() as u64) as usize]
    }

    fn tosses_heads(&mut self) -> bool {
        self.entropy.below(2) == 0
    }

    /// Runs a block of the manual with the present name of head office, and with the shops that are still open.
    async fn follow(&mut self, block: &str) {
        let mut block = block.replace("hq.example", self.host);
        if !self.shops.contains(&"south") {
            block = block.replace(" south.jsonl", "");
        }
        self.machines.follow(&block).await;
    }

    /// Repeats a command at head office until its output is as wanted, and returns that.
    async fn until_output(&mut self, command: &str, is_wanted: impl Fn(&str) -> bool) -> String {
        let began = Instant::now();
        loop {
            self.machines.restart_if_ended("backup").await;
            let (_, output) = self.machines.run("hq", command).await;
            if is_wanted(&output) {
                return output;
            }
            assert!(began.elapsed() < 2 * PATIENCE, "{command}: {output}\n{:?}", self.books);
            sleep(Duration::from_millis(500)).await;
        }
    }

    async fn until_doctor_says(&mut self, text: &str) -> String {
        self.until_output("paxbank doctor", |findings| findings.contains(text)).await
    }
}

#[tokio::test]
async fn a_chain_survives_its_second_year() {
    let variable = |name| std::env::var(name).ok().map(|number| number.parse::<u64>().unwrap());
    let seeds = match (variable("SECOND_YEAR_SEED"), variable("SECOND_YEAR_SEEDS")) {
        (Some(seed), _) => vec![seed],
        (None, Some(count)) => (1..=count).collect(),
        (None, None) => PLAIN_SEEDS.to_vec(),
    };

    let slots = Arc::new(Semaphore::new(YEARS_AT_ONCE));
    let tasks = LocalSet::new();
    let start = |seed| {
        let slots = Arc::clone(&slots);
        let year = tasks.spawn_local(async move {
            let _slot = slots.acquire().await.unwrap();
            let Some(mut operator) = Operator::after_first_day(seed).await else { return };
            operator.work_for_a_year().await;
            println!("seed {seed} has passed");
        });
        (seed, year)
    };
    let years: Vec<_> = seeds.into_iter().map(start).collect();

    let mut failures = Vec::new();
    for (seed, year) in years {
        if tasks.run_until(year).await.is_err() {
            failures.push(format!("SECOND_YEAR_SEED={seed} tests/all.sh nodes second_year"));
        }
    }
    assert!(failures.is_empty(), "repeat with:\n{}", failures.join("\n"));
}
