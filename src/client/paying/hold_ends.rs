//! Holds whose end has passed by the clock of their site. The site refuses them like requests that missed their
//! deadline, so the client compares the end with that clock.

use std::collections::BTreeMap;

use super::checked_leg::CheckedLeg;
use crate::client::{Client, ClientError, Receipt, Refusal};

impl Client {
    /// Sets [`Receipt::site_clock_ms`] in the receipts of holds that were refused because of their end.
    pub(super) async fn describe_passed_ends(
        &self,
        legs: &[CheckedLeg],
        receipts: &mut [Result<Receipt, ClientError>],
    ) {
        let mut clocks = BTreeMap::new();
        for (leg, receipt) in legs.iter().zip(receipts) {
            let (Some(until_ms), Ok(receipt)) = (leg.details.until_ms, receipt) else { continue };
            if receipt.refusal() != Some(Refusal::TooLate) {
                continue;
            }
            let site = leg.from.home();
            let clock_ms = match clocks.get(&site) {
                Some(clock_ms) => *clock_ms,
                None => self.clock_for_ids(site).await,
            };
            clocks.insert(site, clock_ms);
            receipt.site_clock_ms = clock_ms.filter(|clock_ms| until_ms <= *clock_ms);
        }
    }
}
