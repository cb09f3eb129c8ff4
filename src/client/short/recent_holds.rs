//! The holds that an HTTP server has recently made at its own node, so that their charges and releases need no search
//! (Q4).
//!
//! This is a cache of what the search would find. It only completes the accounts of a leg, and the node decides the leg
//! as it would any other. A hold that is missing here is searched.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::{Arc, Mutex, MutexGuard};

use super::holds::KnownHold;
use crate::client::{CheckedLeg, Client, LegKind, OneLeg, Receipt, locked};
use crate::types::{AccountList, TransferId};
use crate::wire::access::Credentials;
use crate::wire::access::identity::Fingerprint;

/// Maximum number of holds of all callers together. One needs about 350 bytes, or 1,100 with eight payers.
const HOLDS_MAX: usize = 16_384;

/// The recent holds of all callers of one server.
#[derive(Clone, Default)]
pub(crate) struct RecentHolds(Arc<Mutex<HoldTable>>);

#[derive(Default)]
struct HoldTable {
    /// The access file under which the holds were made, or `None` if the node has none.
    credentials: Option<Arc<Credentials>>,
    /// An id begins with its time, so the oldest hold comes first.
    by_id: BTreeMap<TransferId, Box<RecentHold>>,
}

struct RecentHold {
    /// The token of the caller who has made the hold.
    token: Option<Fingerprint>,
    hold: KnownHold,
}

/// The recent holds of one caller. The caller may read them all, because the right to debit includes reading.
pub(crate) struct CallerHolds {
    all: RecentHolds,
    token: Option<Fingerprint>,
    credentials: Option<Arc<Credentials>>,
}

impl RecentHolds {
    /// Returns the view of a caller with this token and this access file, or of any caller of a node without one.
    pub(crate) fn of_caller(&self, login: Option<(&str, &Arc<Credentials>)>) -> CallerHolds {
        CallerHolds {
            all: self.clone(),
            token: login.map(|(token, _)| Fingerprint::of(token.as_bytes())),
            credentials: login.map(|(_, credentials)| credentials.clone()),
        }
    }
}

impl CallerHolds {
    /// Locks the table, and clears it if the access file has changed, because a caller may have lost the right to read.
    fn table(&self) -> MutexGuard<'_, HoldTable> {
        let mut table = locked(&self.all.0);
        if table.credentials.as_ref().map(Arc::as_ptr) != self.credentials.as_ref().map(Arc::as_ptr) {
            *table = HoldTable { credentials: self.credentials.clone(), by_id: BTreeMap::new() };
        }
        table
    }

    fn insert(&self, id: TransferId, hold: KnownHold) {
        let mut table = self.table();
        table.by_id.insert(id, Box::new(RecentHold { token: self.token, hold }));
        if table.by_id.len() > HOLDS_MAX {
            table.by_id.pop_first();
        }
    }

    fn remove(&self, id: TransferId) -> Option<KnownHold> {
        match self.table().by_id.entry(id) {
            Entry::Occupied(entry) if entry.get().token == self.token => Some(entry.remove().hold),
            _ => None,
        }
    }
}

impl Client {
    /// Makes the client remember the holds that the node of this process approves for it.
    pub(crate) fn remembering(self, holds: CallerHolds) -> Self {
        self.directory.recent_holds.get_or_init(|| holds);
        self
    }

    /// Remembers a leg if it is a new hold that the node of this process has just approved.
    pub(in crate::client) fn remember_hold(&self, leg: &CheckedLeg, id: TransferId, receipt: &Receipt) {
        if leg.kind != LegKind::Hold {
            return;
        }
        let Some(holds) = self.directory.recent_holds.get() else { return };

        // Several holds can share an id that a caller has chosen, and only a search finds them all.
        if leg.is_id_given {
            holds.table().by_id.remove(&id);
            return;
        }

        // The hold of a retry may have other payers, or be at another site.
        let is_new = receipt.is_approved() && !receipt.is_repeated && !receipt.was_paid_before();
        let site = leg.from.home();
        let is_here = receipt.payer.into_iter().chain(leg.payers()).all(|payer| payer.home() == site);
        if !is_new || !is_here || !self.is_in_process_of(site) {
            return;
        }

        let payers = AccountList::new(leg.payers().map(|payer| payer.whole()));
        if let (Ok(payers), Some(amount)) = (payers, receipt.amount) {
            holds.insert(id, KnownHold { site, payers, payee: leg.to, amount });
        }
    }

    /// Returns and forgets the hold with this id, if a leg charges or releases it without naming another site. The
    /// retry of that leg searches for it.
    pub(super) fn take_recent_hold(&self, id: TransferId, leg: &OneLeg) -> Option<KnownHold> {
        // A replacement and a step also need the expiry time and the note.
        if leg.kind != LegKind::Transfer {
            return None;
        }
        let hold = self.directory.recent_holds.get()?.remove(id)?;
        leg.site.is_none_or(|site| site == hold.site).then_some(hold)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{AccountId, Amount};

    #[test]
    fn the_oldest_hold_is_forgotten_when_the_table_is_full() {
        let account: AccountId = "A".parse().unwrap();
        let hold =
            || KnownHold { site: account.home(), payers: account.into(), payee: account, amount: Amount::new(1) };
        let id = |number: usize| TransferId::from_parts(number as u64, 7);

        let holds = RecentHolds::default().of_caller(None);
        for number in 0..=HOLDS_MAX {
            holds.insert(id(number), hold());
        }

        assert_eq!(holds.table().by_id.len(), HOLDS_MAX);
        assert_eq!([0, 1, HOLDS_MAX].map(|number| holds.remove(id(number)).is_some()), [false, true, true]);
    }
}
