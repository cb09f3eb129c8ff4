//! The file format of Beancount.

use std::fmt::{self, Write as _};

use super::{EntrySource, JournalAccount, JournalEntry, Posting, Record};
use crate::types::Unit;

/// Opens each account at its first use, so that the journal need not list all accounts first.
pub(super) const DIRECTIVE: &str = "plugin \"beancount.plugins.auto_accounts\"";

pub(super) fn write_record(out: &mut String, record: &Record) -> fmt::Result {
    match record {
        Record::Entry(entry) => write_entry(out, entry),
        Record::Closing(last_day, balances) => {
            // Beancount checks a balance at the beginning of a day. Without `~ 0`, it would tolerate a wrong cent.
            let date = last_day.tomorrow().unwrap_or(*last_day);
            writeln!(out)?;
            for Posting { account, unit, amount } in balances {
                let amount = unit.signed_digits(*amount);
                writeln!(out, "{date} balance {}  {amount} ~ 0 {}", account_name(account), currency(*unit))?;
            }
            Ok(())
        }
    }
}

fn write_entry(out: &mut String, JournalEntry { date, kind, postings, source }: &JournalEntry) -> fmt::Result {
    writeln!(out, "\n{date} * \"{kind}\"")?;
    if let Some(EntrySource { time, movement, metadata }) = source {
        writeln!(out, "  id: \"{}\"\n  time: \"{:.0}\"", movement.id, time.time())?;
        for (key, text) in [("reference", &movement.reference), ("note", &movement.note)] {
            if let Some(text) = text {
                writeln!(out, "  {key}: {}", quote(text))?;
            }
        }
        if let Some(id) = movement.refund_of {
            writeln!(out, "  refund_of: \"{id}\"")?;
        }
        for (key, value) in metadata.iter() {
            writeln!(out, "  meta_{key}: {}", quote(value))?;
        }
    }
    for Posting { account, unit, amount } in postings {
        writeln!(out, "  {}  {} {}", account_name(account), unit.signed_digits(*amount), currency(*unit))?;
    }
    Ok(())
}

fn quote(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Returns the name of an account. Each component must begin with a capital, but `ann` and `Ann` are different accounts
/// of the bank. So a word comes before each name.
fn account_name(account: &JournalAccount) -> String {
    match account {
        JournalAccount::Bank { site, name } => {
            let (word, name) = name.strip_suffix('*').map_or(("Account", &**name), |prefix| ("All", prefix));
            format!("Liabilities:Site-{}:{word}-{}", escape(site.as_str()), escape(name))
        }
        JournalAccount::NewMoney => "Equity:New-Money".to_owned(),
        JournalAccount::OpeningBalances => "Equity:Opening-Balances".to_owned(),
    }
}

/// Replaces the characters that Beancount rejects by two hyphens and their hexadecimal code: `card--3aann` for
/// `card:ann`. A hyphen before another sign is replaced too, so that different names stay different.
fn escape(name: &str) -> String {
    let mut escaped = String::with_capacity(name.len());
    for (at, byte) in name.bytes().enumerate() {
        let is_lone_hyphen = byte == b'-' && name.as_bytes().get(at + 1).is_none_or(u8::is_ascii_alphanumeric);
        if byte.is_ascii_alphanumeric() || is_lone_hyphen {
            escaped.push(byte.into());
        } else {
            escaped.push_str(&format!("--{byte:02x}"));
        }
    }
    escaped
}

/// Returns the name of a unit as a currency, which needs two capitals or more, and must be no keyword.
fn currency(unit: Unit) -> String {
    let name = unit.name().to_ascii_uppercase();
    match name.as_str() {
        "" => "BANK-UNITS".to_owned(),
        short if short.len() == 1 || ["TRUE", "FALSE", "NULL"].contains(&short) => name + "-UNIT",
        _ => name,
    }
}
