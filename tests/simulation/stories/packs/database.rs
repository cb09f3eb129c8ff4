//! A single database, which sees each approval at once, tracks each credit, and expires it exactly at its date.
//!
//! A credit is represented by its date. It outlives that date only for a hold that was open then. The cluster lets
//! expired credits be spent until their sweep, and this database would refuse such a payment. So it records a *debt*,
//! which the next valid credits pay.

use std::collections::{BTreeMap, VecDeque};

use paxos_banking::ledger::HoldId;
use paxos_banking::types::{AccountId, TransferId};

/// The id of a payment, and its other account.
pub type Payment = (TransferId, AccountId);

struct Hold {
    since_ms: u64,
    units: u64,
}

/// The credits of one account.
#[derive(Default)]
pub struct Database {
    now_ms: u64,
    /// The earliest first.
    credits: Vec<u64>,
    /// The payment of each unit that is owed. `None` for a void.
    debts: VecDeque<Option<Payment>>,
    spent: BTreeMap<Option<Payment>, Vec<u64>>,
    holds: BTreeMap<HoldId, Hold>,
    pub expired: u64,
}

impl Database {
    /// Lets the time pass. Valid credits pay the debts first.
    pub fn advance_to(&mut self, now_ms: u64) {
        while let Some(payment) = self.debts.front().copied()
            && self.spend_one(payment, self.now_ms)
        {
            self.debts.pop_front();
        }

        self.now_ms = now_ms;
        let mut kept = 0;
        self.credits.retain(|date| {
            if *date > now_ms {
                return true;
            }
            let held: u64 = self.holds.values().filter(|hold| hold.since_ms < *date).map(|hold| hold.units).sum();
            let is_held = kept < held;
            kept += u64::from(is_held);
            self.expired += u64::from(!is_held);
            is_held
        });
    }

    pub fn load(&mut self, date: u64, units: u64) {
        let position = self.credits.partition_point(|other| *other <= date);
        self.credits.splice(position..position, (0..units).map(|_| date));
    }

    pub fn hold(&mut self, id: HoldId, units: u64) {
        self.holds.insert(id, Hold { since_ms: self.now_ms, units });
    }

    /// Ends a hold, and returns the time at which it began.
    pub fn end_hold(&mut self, id: HoldId) -> Option<u64> {
        self.holds.remove(&id).map(|hold| hold.since_ms)
    }

    /// Spends the earliest credits that were valid at `since_ms`.
    pub fn pay(&mut self, payment: Option<Payment>, units: u64, since_ms: u64) {
        for _ in 0..units {
            if !self.spend_one(payment, since_ms) {
                self.debts.push_back(payment);
            }
        }
    }

    fn spend_one(&mut self, payment: Option<Payment>, since_ms: u64) -> bool {
        let Some(position) = self.credits.iter().position(|date| *date > since_ms) else { return false };
        self.spent.entry(payment).or_default().push(self.credits.remove(position));
        true
    }

    /// Gives back the credits that a payment has used, the latest first.
    pub fn refund(&mut self, payment: Payment, units: u64) {
        for _ in 0..units {
            if let Some(debt) = self.debts.iter().position(|debt| *debt == Some(payment)) {
                self.debts.remove(debt);
                continue;
            }

            let spent = self.spent.entry(Some(payment)).or_default();
            spent.sort_unstable();
            let date = spent.pop().unwrap_or_else(|| panic!("R15: the refunds of {payment:?} exceed it"));
            self.load(date, 1);
        }
    }

    /// Takes a load back. A payment that has used its credits gets others, and expired ones cost valid ones.
    pub fn void(&mut self, date: u64, units: u64) {
        for _ in 0..units {
            if let Some(position) = self.credits.iter().position(|other| *other == date) {
                self.credits.remove(position);
                continue;
            }

            let user = self.spent.iter_mut().find_map(|(payment, spent)| {
                spent.remove(spent.iter().position(|other| *other == date)?);
                Some(*payment)
            });
            self.pay(user.flatten(), 1, self.now_ms);
        }
    }

    /// Returns the dates of the credits that are valid now, the earliest first.
    pub fn valid_credits(&self) -> &[u64] {
        &self.credits[self.credits.partition_point(|date| *date <= self.now_ms)..]
    }

    /// Returns all credits that were loaded and not spent, including the expired ones. Advances can make that negative.
    pub fn unspent(&self) -> i128 {
        i128::from(self.credits.len() as u64 + self.expired) - self.debts.len() as i128
    }
}
