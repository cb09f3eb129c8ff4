//! The journal format of hledger.

use std::fmt::{self, Write as _};

use super::{EntrySource, JournalAccount, JournalEntry, Posting, Record};
use crate::types::text::printable;

/// Keeps hledger from reading `1.000 KWD` as a thousand, whatever file includes the journal.
pub(super) const DIRECTIVE: &str = "decimal-mark .";

pub(super) fn write_record(out: &mut String, record: &Record) -> fmt::Result {
    match record {
        Record::Entry(entry) => {
            write_title(out, entry)?;
            entry.postings.iter().try_for_each(|posting| write_posting(out, posting, ""))
        }
        Record::Closing(date, balances) => {
            writeln!(out, "\n{date} closing balances")?;
            balances.iter().try_for_each(|balance| write_posting(out, balance, "0 = "))
        }
    }
}

/// Writes the first line of an entry. Reference and note go into the description, because a comment can have tags.
fn write_title(out: &mut String, JournalEntry { date, kind, source, .. }: &JournalEntry) -> fmt::Result {
    let Some(EntrySource { time, movement, metadata }) = source else { return writeln!(out, "\n{date} {kind}") };
    write!(out, "\n{date} ({}) {kind}", movement.id)?;
    if let Some(reference) = &movement.reference {
        // The first bar separates the note.
        write!(out, " {}", escape(reference).replace('|', "\\u{7c}"))?;
    }
    if let Some(note) = &movement.note {
        write!(out, " | {}", escape(note))?;
    }

    write!(out, "  ; time:{:.0}", time.time())?;
    if let Some(id) = movement.refund_of {
        write!(out, ", refund_of:{id}")?;
    }
    for (key, value) in metadata.iter() {
        // A comma would end the value, and let the rest of it pass for another tag.
        write!(out, ", meta_{key}:{}", printable(value).replace(',', "\\u{2c}"))?;
    }
    writeln!(out)
}

/// Escapes invisible characters and the semicolon, which would begin a comment. The format has no escapes of its own.
fn escape(text: &str) -> String {
    printable(text).replace(';', "\\u{3b}")
}

/// Writes a posting, with `before_amount` between its account and its amount.
fn write_posting(out: &mut String, Posting { account, unit, amount }: &Posting, before_amount: &str) -> fmt::Result {
    match account {
        JournalAccount::Bank { site, name } => write!(out, "    liabilities:{site}:{name}")?,
        JournalAccount::NewMoney => out.push_str("    equity:new-money"),
        JournalAccount::OpeningBalances => out.push_str("    equity:opening-balances"),
    }
    let blank = if unit.is_none() { "" } else { " " };
    writeln!(out, "  {before_amount}{}{blank}{}", unit.signed_digits(*amount), unit.name())
}
