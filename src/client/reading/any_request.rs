//! Finds a request by any name that the bank has accepted for it: its reference, the key of its order, or its id.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use super::references::{IsSought, newest_first};
use crate::client::paying::keys::{RECORDING_LEGS, reference_for};
use crate::client::{Client, ClientError, Findings, HoldState, Payer};
use crate::ledger::kind::EntryKind;
use crate::ledger::{Found, ReferenceKind, Verdict};
use crate::types::NodeId;
use crate::wire::client::{PaymentCursor, ReferOptions, Referred};

/// Maximum number of holds whose charges are looked up for one name.
const HOLDS_MAX: usize = 16;

/// Time limit for each further search if a node is unreachable.
const FURTHER_WITHIN: Duration = Duration::from_secs(2);

/// A hold with its state and its charge.
pub(in crate::client) struct FollowedHold {
    pub(in crate::client) hold: Referred,
    /// `None` if no node that responds can prove the state, or if the charge was not found.
    pub(in crate::client) state: Option<HoldState>,
    pub(in crate::client) charge: Option<Findings>,
}

impl Client {
    /// Returns a page of the requests with a name, and the charges of the holds among them.
    pub(crate) async fn find_by_name(
        &self,
        name: &str,
        before: Option<PaymentCursor>,
        within: Duration,
    ) -> Result<Findings<Referred>, ClientError> {
        let mut findings = self.find_requests(None, name, before, &|_| true, within).await?;
        let holds = self.follow_holds(&findings, within).await;
        let charges = holds.iter().flat_map(|hold| &hold.charge).flat_map(|charge| &charge.found);
        let charges = charges.filter_map(entry_of).filter(Referred::is_payment);
        findings.found = newest_first(findings.found.into_iter().chain(charges));
        findings.is_cut_short |= findings.may_lack_rest_of_batch(name) || findings.has_unfollowed_holds();
        Ok(findings)
    }

    /// Returns a page of the requests with a name. If `site` is given, only that site is asked.
    pub(in crate::client) async fn find_requests(
        &self,
        site: Option<NodeId>,
        name: &str,
        before: Option<PaymentCursor>,
        is_sought: IsSought<'_>,
        within: Duration,
    ) -> Result<Findings<Referred>, ClientError> {
        let options = ReferOptions { any_request: true, before, ..ReferOptions::default() };
        let mut findings = self.search_reference_for(site, name, &options, is_sought, within).await?;
        // The search for an id may read the chain, so it is skipped if the name is known as that of a sale.
        let is_sale = |entry: &Referred| entry.is_payment() && !entry.details.is_refund() && !entry.details.ends_hold();
        if let Ok(id) = name.parse()
            && before.is_none()
            && !findings.found.iter().any(is_sale)
        {
            let by_id = self.search_id_at(site, id, Payer::Any, time_after(&findings, within)).await?;
            findings.found = newest_first(findings.found.into_iter().chain(by_id.found.iter().filter_map(entry_of)));
            // The search by id does not wait for all nodes once it has an approval.
            if findings.found.is_empty() {
                findings.not_heard.extend(by_id.not_heard);
            }
        }
        Ok(findings)
    }

    /// Adds the requests that further nodes know under a name, except the `silent` ones. Only a node with a rebuilt index
    /// finds the holds and keys of releases up to 0.8.0.
    ///
    /// The index finds keys by a tag of 16 bits, which the rows of those releases lack. Any node may have rebuilt its
    /// index, so all that have answered the first search are asked.
    pub(in crate::client) async fn add_requests_of_others(
        &self,
        requests: &mut Findings<Referred>,
        silent: &BTreeSet<NodeId>,
        name: &str,
        within: Duration,
    ) -> Result<(), ClientError> {
        let mut others = self.nodes_to_ask(None, within).await?;
        others.retain(|node| !silent.contains(node) && !requests.heard.contains(node));

        // A failure is ignored, so that an offline site can still refund its own sales.
        let options = ReferOptions { any_request: true, ..ReferOptions::default() };
        let until = Instant::now() + within.min(FURTHER_WITHIN);
        if let Ok(more) = self.ask_for_pages(others, name, &options, &|_| false, until).await {
            requests.found = newest_first(std::mem::take(&mut requests.found).into_iter().chain(more.found));
        }
        Ok(())
    }

    /// Looks up the state and the charge of each hold among some requests.
    pub(in crate::client) async fn follow_holds(
        &self,
        requests: &Findings<Referred>,
        within: Duration,
    ) -> Vec<FollowedHold> {
        let mut holds: Vec<_> = requests.found.iter().filter(|one| one.kind == ReferenceKind::Hold).collect();
        holds.dedup_by_key(|hold| (hold.id, hold.from.home()));
        let mut followed = Vec::new();
        for hold in holds.into_iter().take(HOLDS_MAX) {
            let (state, charge) = self.follow_hold(hold, time_after(requests, within)).await.unzip();
            followed.push(FollowedHold { hold: hold.clone(), state, charge: charge.flatten() });
        }
        followed
    }

    async fn follow_hold(&self, hold: &Referred, within: Duration) -> Option<(HoldState, Option<Findings>)> {
        let payer = Payer::Part(hold.from);
        let uses = self.search_hold(None, hold.id, payer, within).await.ok()?;
        let entry = uses.of(hold.from)?;
        let state = self.state_of_whole_hold(&uses, entry, within).await?;
        let HoldState::Charged { payment, .. } = state else { return Some((state, None)) };
        let payers: Vec<_> = uses.entries_with(entry).map(|entry| Payer::Part(entry.from)).collect();
        let charge = self.narrow(&self.search_id(payment, payer, within).await.ok()?, &payers);
        charge.receipt().map(|_| (state, Some(charge)))
    }

    /// Returns the advice for a user who has cancelled an id in the form of a UUID, if one of the payers has paid with that
    /// text as its reference. Cancelling the id has no effect on that payment.
    pub(crate) async fn objection_to_cancelling(
        &self,
        key: &str,
        payers: &crate::types::AccountList,
    ) -> Option<String> {
        if !key.contains('-') {
            return None;
        }
        let options = ReferOptions::of_payers(payers.iter());
        let found = self.search_reference(None, key, &options, FURTHER_WITHIN).await.ok()?.found;
        let id = found.iter().find(|paid| options.payers.contains(&paid.from.whole()))?.id;
        Some(format!(
            "{key} is a reference, which cannot be cancelled. Its payment {id} was approved. To undo the payment, refund it."
        ))
    }
}

impl Findings<Referred> {
    /// Returns true if a batch with this key may have payments that no search by the key can find.
    ///
    /// Only the first [`RECORDING_LEGS`] legs with their own references record the key (K4). Earlier releases had that
    /// limit for all legs. Half as many results already suggest a longer batch, because some legs may have been refused,
    /// and a batch with two keys records each key with every other leg.
    pub(crate) fn may_lack_rest_of_batch(&self, key: &str) -> bool {
        let is_generated =
            |text: &str| text.rsplit_once('#').is_some_and(|(_, number)| text == reference_for(key, number));
        let is_found_by_key =
            |entry: &&Referred| entry.is_in_batch && !entry.details.reference.as_deref().is_some_and(is_generated);
        let by_key = self.found.iter().filter(is_found_by_key);
        let with_references = by_key.clone().filter(|entry| entry.details.reference.is_some()).count();
        with_references >= RECORDING_LEGS / 2 || (RECORDING_LEGS / 2..=RECORDING_LEGS).contains(&by_key.count())
    }

    /// Returns true if there are more holds than those whose charges are looked up.
    pub(crate) fn has_unfollowed_holds(&self) -> bool {
        self.found.iter().filter(|entry| entry.kind == ReferenceKind::Hold).count() > HOLDS_MAX
    }
}

fn time_after(first_search: &Findings<Referred>, within: Duration) -> Duration {
    if first_search.not_heard.is_empty() { within } else { within.min(FURTHER_WITHIN) }
}

/// Returns an approved request in the form of a result of a search by reference.
fn entry_of(found: &Found) -> Option<Referred> {
    let Verdict::Approved(approval) = found.verdict else { return None };
    let details = found.details.clone().unwrap_or_default();
    let kind = match EntryKind::of(&found.action(), Some(&details)) {
        _ if found.only_names_payer() => return None,
        EntryKind::Opening => ReferenceKind::Opening,
        EntryKind::StateChange(_) | EntryKind::Succession { .. } => ReferenceKind::State,
        EntryKind::Claim | EntryKind::Release => ReferenceKind::Release,
        EntryKind::Hold => ReferenceKind::Hold,
        EntryKind::ScheduleChange(_) => ReferenceKind::Schedule,
        EntryKind::Transfer(_) => ReferenceKind::Payment,
    };
    let entry = Referred {
        height: approval.height.unwrap_or_default(),
        time_ms: found.time_ms.unwrap_or(found.id.unix_ms()),
        refunded: found.refunded,
        has_hidden_payers: found.has_hidden_payers,
        ..Referred::new(found.id, found.from, found.to, found.amount, details)
    };
    Some(if kind.is_payment() { entry } else { entry.into_request(kind) })
}
