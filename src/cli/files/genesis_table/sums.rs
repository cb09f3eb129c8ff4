//! Detects rows with the sum of other rows, which are no accounts.

use crate::types::Amount;

/// Sums of the rows that were read so far.
#[derive(Default)]
pub(super) struct RowSums {
    pub(super) all: Amount,
    rows: u64,
    /// Number of rows with a balance above 0.
    filled: u64,
    /// Sum of the rows that are not subtotals themselves.
    accounts: Amount,
    subtotals: u64,
    /// Sum of the rows after the last subtotal.
    part: Amount,
    part_rows: u64,
}

impl RowSums {
    /// Returns true if a balance may be the sum of two or more rows above it.
    ///
    /// Only the last row of a table is certainly a sum: 100, 100 and 200 may also be three accounts. So may 100, 0 and
    /// 100, if the last one names its home.
    pub(super) fn is_sum(&self, balance: Amount, has_home: bool) -> bool {
        let has_subtotals = self.subtotals > 0 && (self.is_subtotal(balance) || balance == self.accounts);
        let has_parts = self.filled > 1 || self.rows > 1 && !has_home;
        has_parts && balance > Amount::ZERO && (balance == self.all || has_subtotals)
    }

    fn is_subtotal(&self, balance: Amount) -> bool {
        self.part_rows > 1 && balance == self.part && balance > Amount::ZERO
    }

    pub(super) fn add(&mut self, balance: Amount) -> Result<(), String> {
        let is_subtotal = self.is_subtotal(balance);
        let too_much = || format!("the balances add up to more than {}, the most that fits", u64::MAX);
        self.all = self.all.checked_add(balance).ok_or_else(too_much)?;
        self.rows += 1;
        self.filled += u64::from(balance > Amount::ZERO);
        if is_subtotal {
            (self.subtotals, self.part, self.part_rows) = (self.subtotals + 1, Amount::ZERO, 0);
        } else {
            self.accounts = self.accounts.checked_add(balance).ok_or_else(too_much)?;
            (self.part, self.part_rows) = (self.part.checked_add(balance).ok_or_else(too_much)?, self.part_rows + 1);
        }
        Ok(())
    }
}
