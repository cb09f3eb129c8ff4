//! The statement of an account at all sites (S12): the entries of its parts in the order of the chain, without the
//! transfers between them.
//!
//! A *part* is the account itself or one of its remote parts, and a *position* is the number of a row in the file. The
//! number of an entry is the count of all entries of all parts up to it. Unlike a position, it is the same at every
//! node.

use std::io;

use super::book::ChainIndex;
use super::past::Cursor;
use super::row::Span;
use crate::types::{AccountId, Amount, sum};
use crate::wire::client::{StatementEntry, StatementPage, StatementQuery};

impl ChainIndex {
    /// Adds up to `count` entries to an empty page, after at most `reads` entries. `newest` has a cursor for each part.
    pub(super) fn fill_whole_page(
        &self,
        mut page: StatementPage,
        query: &StatementQuery,
        newest: Vec<Cursor>,
        count: usize,
        mut reads: u64,
    ) -> io::Result<StatementPage> {
        if count == 0 {
            return Ok(page);
        }

        let name = |cursor: &Cursor| self.accounts.nth(cursor.account as usize).map(|(name, _)| name);
        let parts: Vec<_> = newest.iter().filter_map(name).collect();

        // The search skips *spans* (summaries of consecutive entries) outside the period. But skipped entries count for
        // numbers and balances. So a second set of cursors, `counted`, follows it to each entry of the page.
        let mut counted = self.seek_number(newest, query.before.unwrap_or(u64::MAX))?;
        let mut search = counted.clone();
        loop {
            let left = search.iter_mut().zip(&parts).filter(|(cursor, _)| cursor.at.number > 0);
            let Some((Cursor { account, at }, part)) = left.max_by_key(|(cursor, _)| cursor.at.position) else { break };
            let position = at.position;
            if page.entries.len() == count || reads == 0 {
                self.seek_position(&mut counted, position)?;
                page.next = Some(entry_count(&counted) + 1);
                break;
            }
            reads -= 1;

            let found = self.find(*account, *at)?;
            let is_outside = |span: &&Span| span.latest_ms < query.from_ms || span.earliest_ms >= query.to_ms;
            if let Some(span) = found.spans.iter().find(is_outside) {
                *at = at.before(span);
                continue;
            }

            *at = found.previous;
            let site = (*part != query.account).then(|| part.home());
            if (query.from_ms..query.to_ms).contains(&found.time_ms()) && !is_internal(&found.entry, *part, &parts) {
                self.seek_position(&mut counted, position)?;
                let number = entry_count(&counted);
                let balance = self.balance_after(&counted)?;
                page.entries.push(StatementEntry { number, balance, site, ..found.entry });
            }
        }
        Ok(page)
    }

    /// Moves the cursors back to the newest entries with a number below `before`, by a binary search for the position.
    pub(super) fn seek_number(&self, mut cursors: Vec<Cursor>, before: u64) -> io::Result<Vec<Cursor>> {
        if entry_count(&cursors) < before {
            return Ok(cursors);
        }
        // The entries up to `low` are wanted. The cursors stay at `high`, up to which there are too many.
        let mut low = 0;
        let mut high = cursors.iter().map(|cursor| cursor.at.position).max().unwrap_or(0);
        while low + 1 < high {
            let middle = low.midpoint(high);
            let mut moved = cursors.clone();
            self.seek_position(&mut moved, middle)?;
            match entry_count(&moved) < before {
                true => low = middle,
                false => {
                    high = middle;
                    cursors = moved;
                }
            }
        }
        self.seek_position(&mut cursors, low)?;
        Ok(cursors)
    }

    /// Moves each cursor back to the newest entry at this position or before it.
    fn seek_position(&self, cursors: &mut [Cursor], position: u64) -> io::Result<()> {
        for Cursor { account, at } in cursors {
            while at.number > 0 && at.position > position {
                let found = self.find(*account, *at)?;
                let span = found.spans.iter().find(|span| span.before >= position);
                *at = span.map_or(found.previous, |span| at.before(span));
            }
        }
        Ok(())
    }

    /// Returns the balance of all parts after the entries of these cursors.
    fn balance_after(&self, cursors: &[Cursor]) -> io::Result<Amount> {
        let opened = cursors.iter().filter(|cursor| cursor.at.number > 0);
        let balances = opened.map(|cursor| Ok(self.find(cursor.account, cursor.at)?.entry.balance));
        Ok(sum(balances.collect::<io::Result<Vec<_>>>()?))
    }
}

/// Returns the number of entries of all parts up to these cursors.
fn entry_count(cursors: &[Cursor]) -> u64 {
    cursors.iter().map(|cursor| cursor.at.number).sum()
}

/// Returns true if an entry of `part` is a transfer between parts or of 0, or the opening of an empty remote part. The
/// first of `parts` is the account itself.
fn is_internal(entry: &StatementEntry, part: AccountId, parts: &[AccountId]) -> bool {
    match entry.other {
        Some(other) => parts.contains(&other) || super::past::is_payment_of_nothing(entry),
        None => parts.first() != Some(&part) && entry.credit == Amount::ZERO,
    }
}

#[cfg(test)]
mod tests;
