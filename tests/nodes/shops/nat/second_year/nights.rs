//! Shops that are closed or offline, and the checks at the end of each day.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::Operator;
use super::restores::Recipe;
use crate::common::process::PATIENCE;

/// The state of the south while it is closed for a month.
pub struct Closure {
    chores_left: u32,
    pub has_missed_restore: bool,
}

impl Operator {
    /// Checks that every open shop sells, that the nightly report is right, and that the backup goes on.
    pub async fn check_day(&mut self) {
        for shop in self.shops.clone() {
            self.sell(shop).await;
        }

        match &self.closure {
            // The restored voters do not know how the shop has stopped.
            Some(Closure { has_missed_restore: true, .. }) => drop(self.run_report("--closed south").await),
            Some(_) => self.until_report_is_complete("--closed south").await,
            None => self.until_report_is_complete("").await,
        }

        if !self.is_backup_off {
            self.wait_for_backup().await;
        }
    }

    /// Runs the report for a period that has just ended. It must be right, or else its output is returned as the error.
    async fn run_report(&self, flags: &str) -> Result<(), String> {
        let report = format!("paxbank report --from 2000-01-01 --contains sales {flags} --to");
        let (mut status, mut output) = self.machines.run("hq", &format!("{report} $(date -u +%FT%T.%3N)")).await;
        // A node that restarts offline dates its sales a minute after its stop (D7), which is longer than a night here.
        // The report says so, and the manual then advises a longer period.
        if status == 0 && output.contains("had to guess the time") {
            (status, output) = self.machines.run("hq", &format!("{report} 2099-12-31")).await;
        }
        if matches!(status, 3 | 4) {
            return Err(output);
        }

        let row = |line: &str| {
            let words: Vec<_> = line.split_whitespace().collect();
            let cents: i64 = words.last()?.replace('.', "").parse().ok()?;
            (words[0].starts_with("sales@") && cents != 0).then(|| (words[0].to_owned(), cents))
        };
        let reported: BTreeMap<_, _> = output.lines().filter_map(row).collect();
        assert_eq!((status, reported), (0, self.books.sales()), "{report}: {output}");
        Ok(())
    }

    async fn until_report_is_complete(&self, flags: &str) {
        let began = Instant::now();
        while let Err(output) = self.run_report(flags).await {
            assert!(began.elapsed() < PATIENCE, "the report with {flags:?} stays incomplete: {output}");
            sleep(Duration::from_millis(500)).await;
        }
    }

    /// Closes the south, which stays closed during the next two chores.
    pub async fn close_for_a_month(&mut self) {
        self.wait_for_shops().await;
        self.follow("south# systemctl stop paxbank@south").await;
        self.shops.retain(|shop| *shop != "south");
        self.closure = Some(Closure { chores_left: 3, has_missed_restore: false });
    }

    pub async fn count_down_closure(&mut self) {
        let Some(closure) = &mut self.closure else { return };
        closure.chores_left -= 1;
        if closure.chores_left == 0 {
            self.reopen_shop().await;
        }
    }

    pub async fn reopen_shop(&mut self) {
        let Some(closure) = self.closure.take() else { return };
        self.follow("south# systemctl enable --now paxbank@south").await;
        self.shops.push("south");

        if closure.has_missed_restore {
            self.until_shops_ask(1).await;
            self.readmit(&Recipe::read()).await;
        }
        self.check_day().await;
    }

    /// The north closes for the night, and then sells for a day without a connection. That day's report must not accept
    /// the stop of the evening before.
    pub async fn stay_offline_for_a_day(&mut self) {
        let south = if self.closure.is_some() { "--closed south" } else { "" };
        self.wait_for_shops().await;
        self.follow("north# systemctl stop paxbank@north").await;
        if self.closure.as_ref().is_none_or(|closure| !closure.has_missed_restore) {
            self.until_report_is_complete(&format!("--closed-within 6h {south}")).await;
        }

        self.machines.chain.shops["north"].disconnect();
        self.follow("north# systemctl enable --now paxbank@north").await;
        self.sell("north").await;

        // These seconds stand for the day, which is longer than the span of the nightly job.
        sleep(Duration::from_secs(2)).await;
        let report = self.run_report(&format!("--closed-within 1s {south}")).await;
        assert!(report.as_ref().is_err_and(|output| output.contains("north")), "{report:?}");
        self.machines.chain.shops["north"].connect();
    }
}
