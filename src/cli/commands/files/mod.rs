//! The commands that bring a CSV file or spreadsheet into the ledger.
//!
//! `run` makes the payments in a file. `open` opens and loads the accounts in a file, or opens a single account.
//! `genesis` turns the same kind of file into the opening balances of a new bank, so it stops after step 2.
//!
//! A file reaches the ledger in five steps, and nothing is sent until every row has passed the first four:
//!
//! 1. **Open.** `source` opens the file, and `input::table` converts a workbook to text.
//! 2. **Read.** `input::triplets` reads payments, and `input::account_sheet` reads accounts. Both know nothing of the
//!    ledger's contents. They reject ambiguous input, and return *doubts* about input that is probably a mistake.
//! 3. **Compare.** The command searches the ledger for rows that it already has in another form, because those would
//!    be paid twice. `respelling` finds other spellings of a number, and `open/twins` other names of a card.
//! 4. **Confirm.** `Consent` asks about the doubts, and stops a script. A dry run prints its preview and ends here.
//! 5. **Send.** `run/sender` and `open/table` send the rows through the client library, and report each outcome.
//!
//! No state is kept outside the ledger. Each payment has a reference that follows from its row, such as `load ACCOUNT`,
//! so a repeated command continues where the earlier one stopped. The only exception is an unnamed run between the
//! sites' own accounts.

pub(super) mod genesis;
pub(super) mod open;
mod respelling;
pub(super) mod run;
pub(super) mod source;
