//! Finds the rows that an earlier try has paid with another card of the same customer (C12).
//!
//! A named run makes its references from the payees: `march card-1@A`. If the file is exported again with the new
//! card, or an outdated file has the old one, that row gets a reference that nobody has used. So the row is sent as it was
//! paid, and counts as a retry.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use super::lines::{TransferLine, TransferLines};
use super::series::named_reference;
use super::slice::Homes;
use crate::input::triplets::Triplet;
use crate::ledger::Details;
use crate::types::{AccountId, NodeId};
use crate::wire::client::LIST_PAGE_MAX;
use crate::wire::lists::RunRow;

/// The cards whose place each card has taken. A replaced card is listed in its own place.
type OldCards = BTreeMap<AccountId, BTreeSet<AccountId>>;

/// The accounts and the reference with which a row was paid.
pub(super) struct PaidRow {
    pub(super) triplet: Triplet,
    pub(super) reference: Option<Box<str>>,
}

impl Homes {
    /// Restores the original accounts and reference of each row that was paid with another card.
    pub(super) async fn recognize_lost_cards(&self, lines: &mut TransferLines) -> io::Result<()> {
        let mut old_cards = self.find_old_cards(lines).await?;
        if old_cards.is_empty() {
            return Ok(());
        }

        // If the file also lists an old card, the payments with that card belong to its own rows.
        let replaced: BTreeSet<_> = old_cards.values().flatten().copied().collect();
        let mut listed = BTreeSet::new();
        let mut concerned = Vec::new();
        for line in lines.by_ref() {
            let line = line?;
            listed.extend(cards_of(&line).filter(|card| replaced.contains(card)));
            if cards_of(&line).any(|card| old_cards.contains_key(&card)) {
                concerned.push(line);
            }
        }
        for cards in old_cards.values_mut() {
            cards.retain(|card| !listed.contains(card));
        }

        for line in concerned {
            let payee = line.triplet.to.whole();
            let has_successor = replaced.contains(&payee) && old_cards.contains_key(&payee);
            let successors = if has_successor { self.find_paid_successors(&line).await } else { Vec::new() };
            let paid = self.find_paid_row(&line, &old_cards, &successors).await;
            lines.paid_rows.extend(paid.map(|row| (line.number, row)));
        }
        lines.rewind()
    }

    /// Asks the site of each row which cards its accounts have replaced.
    async fn find_old_cards(&self, lines: &mut TransferLines) -> io::Result<OldCards> {
        let mut pairs = Vec::new();
        let mut unasked: BTreeMap<NodeId, BTreeSet<AccountId>> = BTreeMap::new();
        for line in lines.by_ref() {
            let line = line?;
            let site = line.triplet.from.home();
            let cards = unasked.entry(site).or_default();
            cards.extend(cards_of(&line));
            if cards.len() >= LIST_PAGE_MAX / 2 {
                pairs.extend(self.search.replaced_cards(site, std::mem::take(cards)).await);
            }
        }
        for (site, cards) in unasked {
            pairs.extend(self.search.replaced_cards(site, cards).await);
        }
        lines.rewind()?;

        let mut old_cards = OldCards::new();
        for &(old, new) in &pairs {
            old_cards.entry(new).or_default().insert(old);
        }

        // If the file lists several cards of a customer, only the latest stands for the others. Otherwise two rows
        // would claim one payment.
        for (old, _) in pairs.iter().filter(|(old, new)| old != new) {
            old_cards.remove(old);
        }
        Ok(old_cards)
    }

    /// Returns the successors of a row's payee to which this run has paid the row. Every payer of a list has its reference.
    async fn find_paid_successors(&self, line: &TransferLine) -> Vec<AccountId> {
        let Some((place, name)) = line.series.zip(self.flags.name()) else { return Vec::new() };
        let Triplet { from: payer, to: payee, .. } = line.triplet;
        self.search.paid_successors(RunRow { name: name.to_owned(), payer, payee, number: place.number }).await
    }

    /// Tries the row as it is, then with each old card as its payer or its payee, and then with the payee's `successors`.
    async fn find_paid_row(
        &self,
        line: &TransferLine,
        old_cards: &OldCards,
        successors: &[AccountId],
    ) -> Option<PaidRow> {
        let Triplet { from, to, .. } = line.triplet;
        let with_old = |card: AccountId| {
            let old = old_cards.get(&card.whole()).into_iter().flatten().copied();
            std::iter::once(card.whole()).chain(old)
        };

        let payees: Vec<_> = with_old(to).chain(successors.iter().copied()).collect();
        for &payee in &payees {
            let payee = if to.is_remote_part() { payee.at(to.home()).ok()? } else { payee };
            let reference = match line.series.zip(self.flags.name()) {
                Some((place, name)) if payee != to => named_reference(name, payee, place.number).ok()?,
                _ => line.details.reference.clone(),
            };
            let key = Details { reference: Some(reference.clone()?), ..Details::default() };

            for payer in line.payers().flat_map(with_old) {
                let part = payer.at(from.home()).ok()?;
                let Some(paid_to) = self.search.payee_if_used(part, &key, payee).await else { continue };
                // The site itself recognizes the old cards in a list of payers.
                let from = if line.payers().nth(1).is_none() { part } else { from };
                let to = if payees[1..].contains(&paid_to.whole()) { paid_to } else { to };
                return Some(PaidRow { triplet: Triplet { from, to, ..line.triplet }, reference });
            }
        }
        None
    }
}

fn cards_of(line: &TransferLine) -> impl Iterator<Item = AccountId> {
    line.payers().chain([line.triplet.to.whole()])
}
