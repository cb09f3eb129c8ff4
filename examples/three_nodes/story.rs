//! The worked example: decisions of single nodes, rounds of Paxos, and a crash during a round.

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use anyhow::Result;
use paxos_banking::actors::narration::{message_text, round_text, start_text};
use paxos_banking::ledger::Genesis;
use paxos_banking::render::balances_text;
use paxos_banking::store::StoreAddress;
use paxos_banking::types::{AccountId, Amount, Height, NodeId, UnitTable};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::bank::{Bank, Trap};
use crate::report::{Decided, Report, settled_lines};
use crate::text::list;
use crate::{Transfer, pay};

/// Prints the story, or nothing if the output is for programs.
struct Story {
    bank: Bank,
    report: Report,
}

/// Plays the worked example.
pub async fn play(genesis: Genesis, store: StoreAddress, report: Report) -> Result<()> {
    let place = store.to_string();
    let bank = Bank::start(genesis, store).await?;
    let mut story = Story { bank, report };
    let before = story.bank.view("A".parse()?).await?;
    story.say(&format!(
        "Three nodes are running in this process, with their stores in {place}. Settled balances: {}.",
        balances_text(&before.settled)
    ));
    if before.height > Height(0) || !before.log.is_empty() {
        story.say("These stores contain earlier payments, so the figures differ from those of a first run.");
    }

    story.say("\nEach node approves payments locally while its balance covers them, without sending a message:");
    for (from, to, amount) in [("A", "C", 20), ("A", "B", 60), ("B", "A", 70), ("C", "A", 50)] {
        story.transfer(from, to, amount).await?;
    }
    story.say("\nB and C have paid A, but A cannot spend that money until a round of Paxos has settled it:");
    story.transfer("A", "B", 30).await?;
    story.say("\nB and C have enough funds for the next two payments, so they approve them locally:");
    story.transfer("B", "C", 50).await?;
    story.transfer("C", "B", 60).await?;
    story.say("\nB now has insufficient funds, so it starts the next round:");
    story.transfer("B", "A", 60).await?;
    story.status().await?;

    story.say("\nC is killed in the middle of the next round, before the ACCEPT reaches it:");
    story.transfer_while_dying("A", "B", 150, "C").await?;
    story.say("\nA and B still form a quorum, so they keep settling without C:");
    story.transfer("B", "A", 200).await?;

    let c: NodeId = "C".parse()?;
    story.say(&format!("\n{}", start_text(c, true)));
    let began = Instant::now();
    story.bank.revive(c).await?;
    story.bank.cluster.wait_until_connected().await?;
    let height = story.bank.level().await?;
    story.messages();
    story.say(&format!("  C is ready at height {height} after {}.", ms(began.elapsed())));
    story.report.finish(&story.bank.cluster).await
}

impl Story {
    fn say(&self, text: &str) {
        self.report.say(text);
    }

    async fn transfer(&mut self, from: &str, to: &str, amount: u64) -> Result<()> {
        let transfer = Transfer { from: from.parse()?, to: to.parse()?, amount: Amount::new(amount) };
        let before = self.announce(transfer).await?;
        let began = Instant::now();
        let receipt = pay(&self.bank.client, transfer).await?;
        let decided = Decided::read(&self.bank.cluster, transfer, receipt).await?;
        self.conclude(before, began.elapsed(), decided).await
    }

    /// Runs a transfer, and kills `victim` as soon as an ACCEPT for it passes. That ACCEPT is lost.
    async fn transfer_while_dying(&mut self, from: &str, to: &str, amount: u64, victim: &str) -> Result<()> {
        let transfer = Transfer { from: from.parse()?, to: to.parse()?, amount: Amount::new(amount) };
        let victim: NodeId = victim.parse()?;
        let before = self.announce(transfer).await?;
        let sprung = Rc::new(Notify::new());
        self.bank.set_trap(Trap { to: victim, message: "ACCEPT", sprung: sprung.clone() });
        let began = Instant::now();
        let client = self.bank.client.clone();
        let mut payment = pin!(pay(&client, transfer));
        let early = tokio::select! {
            biased;
            receipt = &mut payment => Some(receipt?),
            () = sprung.notified() => None,
        };
        self.bank.cluster.kill(victim).await;
        let receipt = match early {
            Some(receipt) => receipt,
            None => payment.await?,
        };
        let decided = Decided::read(&self.bank.cluster, transfer, receipt).await?;
        self.conclude(before, began.elapsed(), decided).await
    }

    /// Announces a round of Paxos if the home needs one. Returns the height of the home.
    async fn announce(&self, Transfer { from, to, amount }: Transfer) -> Result<Height> {
        let home = from.home();
        let view = self.bank.view(home).await?;
        let spendable = view.spendable.get(&from).copied().unwrap_or_default();
        if spendable < amount {
            self.say(&format!(
                "  {}",
                round_text(from, to, amount, spendable, view.height.next(), &UnitTable::default())
            ));
        }
        Ok(view.height)
    }

    async fn conclude(&mut self, before: Height, took: Duration, decided: Decided) -> Result<()> {
        self.bank.level().await?;
        self.messages();
        let home = decided.transfer.from.home();
        let view = self.bank.view(home).await?;
        let mut lines = settled_lines(&self.bank, home, before, &view).await?;
        if let Some(balances) = lines.last_mut() {
            balances.push_str(&format!(" The round took {}.", ms(took)));
        }
        for line in &lines {
            self.say(&format!("  {line}"));
        }
        self.say(&format!("  {}", decided.sentence()));
        self.report.record(decided);
        Ok(())
    }

    async fn status(&self) -> Result<()> {
        self.bank.level().await?;
        for node in self.bank.cluster.nodes() {
            let view = self.bank.view(node).await?;
            let (settled, log) = (view.settled.get(&AccountId::of_node(node)).copied().unwrap_or_default(), &view.log);
            self.say(&format!("  Settled {node}: {settled}. In {node}'s local log: {}.", list(log.iter())));
        }
        Ok(())
    }

    /// Prints the messages between the nodes since the last call.
    fn messages(&self) {
        for message in self.bank.take_messages() {
            self.say(&format!("    {}", message_text(&message)));
        }
    }
}

fn ms(duration: Duration) -> String {
    format!("{:.1} ms", duration.as_secs_f64() * 1_000.0)
}
