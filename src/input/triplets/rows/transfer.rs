//! Converts the cells of a row to a transfer, wherever they were found.

use crate::input::table::{Amounts, Cell, TableOptions, number_spelled_by};
use crate::input::triplets::{Triplet, TripletFault, TripletLine};
use crate::types::{AccountList, Amount, ListError, Unit};

/// The cells that make up a transfer. `from` and `to` may be lists of accounts, with commas between them.
pub(super) struct TransferCells<'a> {
    pub(super) from: &'a str,
    pub(super) to: &'a str,
    pub(super) amount: &'a Cell<'a>,
    /// Empty if the row names no currency.
    pub(super) currency: &'a str,
}

impl TransferCells<'_> {
    /// Returns a line without details. Its triplet has the first account of each list, and 0 for a missing amount.
    pub(super) fn read(
        &self,
        line: u64,
        options: &TableOptions,
        amounts: &mut Amounts,
    ) -> Result<TripletLine, TripletFault> {
        let Self { from, to, amount, currency } = *self;
        let has_lists = options.allows_lists && (from.contains(',') || to.contains(','));
        let [payer, payee] = [from, to].map(|cell| if has_lists { first_of_list(cell) } else { cell });

        let triplet =
            Triplet::read([payer, payee, &amount.text], options, &mut |unit, _| match options.lacks_amounts {
                true => Ok(Amount::ZERO),
                false => read_amount(amounts, line, unit, amount, currency),
            })?;

        let lists = if has_lists { Some([read_list(from, options)?, read_list(to, options)?].into()) } else { None };
        Ok(TripletLine { lists, ..TripletLine::new(line, triplet) })
    }
}

fn first_of_list(cell: &str) -> &str {
    cell.split(',').next().unwrap_or_default().trim()
}

fn read_list(cell: &str, options: &TableOptions) -> Result<AccountList, TripletFault> {
    let cell = cell.trim_start_matches('\'');
    let invalid = |error: ListError| TripletFault::Form(error.to_string());
    let Some(home) = options.payments_home else { return cell.parse().map_err(invalid) };

    // A spreadsheet may have put a comma between the thousands of one account's number.
    if has_thousands_commas(cell) {
        return Err(TripletFault::Form(format!(
            "{cell:?} may be one account or a list. Write one account without commas, or each account of a list as \
             NAME@{home}"
        )));
    }

    let accounts: Result<Vec<_>, _> = cell.split(',').map(|name| options.read_account(name.trim())).collect();
    AccountList::new(accounts?).map_err(invalid)
}

fn has_thousands_commas(cell: &str) -> bool {
    cell.rsplit_once(',').is_some_and(|(_, last)| last.len() == 3) && number_spelled_by(cell).is_some()
}

/// Reads the amount of a row, whose currency may be empty.
pub(super) fn read_amount(
    amounts: &mut Amounts,
    line: u64,
    unit: Unit,
    cell: &Cell<'_>,
    currency: &str,
) -> Result<Amount, TripletFault> {
    if unit.is_none() && !currency.is_empty() {
        let what = "this row has a currency, but the bank has no unit. Set one first with paxbank unit, or leave the \
                    column out with --ignore-column if the amounts are in the smallest unit";
        return Err(TripletFault::Form(what.to_owned()));
    }
    amounts.check_unit(unit, currency).map_err(TripletFault::Form)?;
    Ok(amounts.read(line, unit, cell)?)
}
