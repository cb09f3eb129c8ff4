//! The columns that a table of transfers may have.

use crate::cli::files::table::{CellContent, Column, ColumnCount};

/// The kinds of columns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TransferColumnKind {
    From,
    To,
    Amount,
    Reference,
    Note,
    Refund,
    At,
    Remark,
}

pub(super) const COLUMNS: [Column<TransferColumnKind>; 8] = [
    Column {
        kind: TransferColumnKind::From,
        names: &["from", "fromaccount", "debit", "debitaccount", "sender", "payer", "source"],
        number: ColumnCount::One,
        content: CellContent::Name,
    },
    Column {
        kind: TransferColumnKind::To,
        names: &["to", "toaccount", "credit", "creditaccount", "receiver", "recipient", "payee", "destination"],
        number: ColumnCount::One,
        content: CellContent::Name,
    },
    Column {
        kind: TransferColumnKind::Amount,
        names: &["amount", "sum"],
        number: ColumnCount::One,
        content: CellContent::Amount,
    },
    Column {
        kind: TransferColumnKind::Reference,
        names: &["reference"],
        number: ColumnCount::AtMostOne,
        content: CellContent::Text,
    },
    Column {
        kind: TransferColumnKind::Note,
        names: &["note", "notes"],
        number: ColumnCount::Any,
        content: CellContent::Text,
    },
    Column {
        kind: TransferColumnKind::Refund,
        names: &["for", "refundof"],
        number: ColumnCount::AtMostOne,
        content: CellContent::Name,
    },
    Column { kind: TransferColumnKind::At, names: &["at"], number: ColumnCount::AtMostOne, content: CellContent::Name },
    // Remarks explain a row to people, and are not recorded.
    Column {
        kind: TransferColumnKind::Remark,
        names: &["comment", "comments", "description", "purpose", "memo", "remark", "remarks", "text"],
        number: ColumnCount::Any,
        content: CellContent::Text,
    },
];
