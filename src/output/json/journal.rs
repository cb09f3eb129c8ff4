//! Entries of a journal, and lines of a clearing report.

use serde_json::{Value, json};

use super::{MetadataJson, UnitJson, sum};
use crate::client::ClearingLine;
use crate::output::journal::{EntrySource, JournalEntry, Posting};

pub(crate) fn clearing_line(line: &ClearingLine) -> Value {
    let mut json = json!({ "from": line.from, "to": line.to, "unit": UnitJson::new(line.unit) });
    for (name, figure) in line.figures() {
        let [number, text] = sum(figure);
        json[name] = number;
        json[format!("{name}_text")] = text;
    }
    json
}

/// Returns an entry of a journal. Each posting has either `debit` or `credit`.
pub(crate) fn journal_entry(JournalEntry { date, kind, postings, source }: &JournalEntry) -> Value {
    let posting = |Posting { account, unit, amount }: &Posting| {
        let (side, side_text) = if *amount < 0 { ("credit", "credit_text") } else { ("debit", "debit_text") };
        let [number, text] = sum(amount.abs());
        json!({ "account": account.name(), "unit": UnitJson::new(*unit), side: number, side_text: text })
    };
    let postings: Vec<_> = postings.iter().map(posting).collect();
    let mut entry = json!({ "date": date.to_string(), "kind": kind, "postings": postings });
    if let Some(EntrySource { movement, metadata, .. }) = source {
        entry["id"] = json!(movement.id);
        entry["time_ms"] = json!(movement.time_ms);
        entry["reference"] = json!(movement.reference);
        entry["note"] = json!(movement.note);
        entry["refund_of"] = json!(movement.refund_of);
        if let Some(metadata) = MetadataJson::of(metadata) {
            entry["metadata"] = json!(metadata);
        }
    }
    entry
}
