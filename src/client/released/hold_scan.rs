//! Finds out the state of a hold whose site runs release 0.7.0 or an earlier one, and cannot tell it. To find an end, the
//! client must be allowed to read logs and blocks.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::client::{Client, HoldState};
use crate::ledger::Found;

/// Maximum number of statement pages to search for the charge. A page has up to 1,000 entries.
const PAGES_MAX: usize = 10;

/// Maximum number of blocks to search for the charge.
const BLOCKS_MAX: usize = 100;

impl Client {
    /// Reads the open holds, the log and the chain of a hold's site. Returns `None` if one of them cannot be read.
    pub(in crate::client) async fn scan_for_state(&self, hold: &Found, within: Duration) -> Option<HoldState> {
        let site = self.directory.serving_node(hold.from.home());
        // The payee may read this list as well.
        let mut open = self.holds(hold.from, within).await;
        if open.is_err() {
            open = self.holds(hold.to, within).await;
        }
        let open = open.ok().filter(|open| open.node == site)?;
        if open.iter().any(|open| (open.id, open.from) == (hold.id, hold.from)) {
            return Some(HoldState::Open);
        }
        let id = (hold.from, hold.id);
        let mut log = self.log(site, within);
        while let Some((entries, extras)) = log.next_with_extras().await.ok()? {
            let end =
                entries.iter().find_map(|entry| HoldState::after(id, &entry.operation, extras.details(entry.seq)));
            if end.is_some() {
                return end;
            }
        }
        self.scan_chain(hold, within).await
    }

    /// Searches the blocks in which the payer of a hold has paid its payee since.
    async fn scan_chain(&self, hold: &Found, within: Duration) -> Option<HoldState> {
        let site = self.directory.serving_node(hold.from.home());
        let since_ms = hold.time_ms.unwrap_or_else(|| hold.id.unix_ms());
        let mut pages = self.statement(hold.from, since_ms..u64::MAX, within);
        let mut heights = BTreeSet::new();
        let mut is_complete = false;
        for _ in 0..=PAGES_MAX {
            let Some(page) = pages.next().await.ok()? else {
                is_complete = heights.len() <= BLOCKS_MAX;
                break;
            };
            let page = Some(page).filter(|page| page.node == site)?;
            heights.extend(page.entries.iter().filter(|entry| entry.other == Some(hold.to)).map(|entry| entry.height));
        }

        // Most holds are charged soon.
        for height in heights.into_iter().take(BLOCKS_MAX) {
            for block in self.chain(Some(site), height, Some(height), within).next().await.ok()?? {
                let end = block
                    .entries()
                    .find_map(|(entry, _, details)| HoldState::after((hold.from, hold.id), &entry.operation, details));
                if end.is_some() {
                    return end;
                }
            }
        }
        is_complete.then_some(HoldState::Ended)
    }
}
