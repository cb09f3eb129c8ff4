//! The columns that a table of accounts may have, and the titles by which each is found in a header.
//!
//! The titles in `fallback` count only if the header has none of `names`. Even then the user must choose the column, if
//! an unknown title has one of the words in `rivals`.

use crate::input::table::{CellContent, CellRole, Column, ColumnCount, ColumnKind, Fallback, Layout};

/// The kinds of columns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GenesisColumnKind {
    Account,
    Home,
    Balance,
    Currency,
    Note,
    Remark,
    Expires,
    RefillTo,
    RefillEvery,
    RefillFrom,
    RefillStart,
    RefillNext,
}

impl ColumnKind for GenesisColumnKind {
    fn role(self) -> CellRole {
        match self {
            Self::Account | Self::RefillFrom => CellRole::Identifier,
            Self::Home | Self::Currency | Self::RefillEvery => CellRole::Setting,
            Self::Balance | Self::RefillTo => CellRole::Amount,
            Self::Expires | Self::RefillStart | Self::RefillNext => CellRole::Date,
            Self::Note | Self::Remark => CellRole::Note,
        }
    }
}

/// The exports of shop systems have many further columns.
pub(super) static LAYOUT: Layout<GenesisColumnKind> = Layout { columns: COLUMNS.split_at(6).0, allows_others: true };

/// Like [`LAYOUT`], with the columns that a genesis file has no place for.
pub(super) static LAYOUT_WITH_SCHEDULES: Layout<GenesisColumnKind> = Layout { columns: &COLUMNS, allows_others: true };

/// Returns true if a column with this title has expiry dates.
pub(super) fn is_expiry_title(title: &str) -> bool {
    LAYOUT_WITH_SCHEDULES.kind_of(title) == Some(GenesisColumnKind::Expires)
}

const fn optional(kind: GenesisColumnKind, names: &'static [&'static str]) -> Column<GenesisColumnKind> {
    Column { kind, names, fallback: Fallback::NONE, number: ColumnCount::AtMostOne, content: CellContent::Name }
}

static COLUMNS: [Column<GenesisColumnKind>; 12] = [
    Column {
        kind: GenesisColumnKind::Account,
        names: &[
            "account",
            "accountnumber",
            "card",
            "cardnumber",
            "cardno",
            "cardcode",
            "code",
            "giftcard",
            "giftcardcode",
            "giftcardnumber",
            "gan",
            "voucher",
            "vouchercode",
        ],
        fallback: Fallback {
            names: &["name", "accountname", "customer", "customername", "client", "holder", "owner"],
            rivals: &["id", "code", "number", "no", "nr", "serial", "barcode", "characters", "card", "voucher"],
        },
        number: ColumnCount::One,
        // Some customers have a # in their names.
        content: CellContent::Text,
    },
    optional(GenesisColumnKind::Home, &["home", "homenode", "node", "branch"]),
    Column {
        kind: GenesisColumnKind::Balance,
        names: &[
            "balance",
            "currentbalance",
            "currentvalue",
            "remaining",
            "remainingbalance",
            "remainingvalue",
            "remainingamount",
            "availablebalance",
            "cardbalance",
            "giftcardbalance",
        ],
        // Beside a balance, these are the amount with which a card was issued.
        fallback: Fallback {
            names: &[
                "openingbalance",
                "opening",
                "amount",
                "sum",
                "value",
                "cardvalue",
                "giftcardvalue",
                "giftcardamount",
            ],
            rivals: &[
                "balance",
                "remaining",
                "left",
                "rest",
                "redeemed",
                "spent",
                "used",
                "current",
                "available",
                "closing",
                "outstanding",
                "remainder",
                "residual",
                "unredeemed",
                "unspent",
                "unused",
            ],
        },
        number: ColumnCount::One,
        content: CellContent::Amount,
    },
    optional(GenesisColumnKind::Currency, &["currency", "currencycode"]),
    Column {
        kind: GenesisColumnKind::Note,
        names: &["note", "notes"],
        fallback: Fallback::NONE,
        number: ColumnCount::First,
        content: CellContent::Text,
    },
    // Remarks explain a row to people, and are not recorded.
    Column {
        kind: GenesisColumnKind::Remark,
        names: &["comment", "comments", "description", "remark", "remarks", "text"],
        fallback: Fallback::NONE,
        number: ColumnCount::Ignored,
        content: CellContent::Text,
    },
    Column {
        kind: GenesisColumnKind::Expires,
        names: &[
            "expires",
            "expireson",
            "expiresat",
            "expiry",
            "expirydate",
            "expiredate",
            "expiration",
            "expirationdate",
            "dateexpires",
            "validuntil",
            "validto",
            "validthrough",
            "enddate",
        ],
        fallback: Fallback {
            names: &[
                "expiredat",
                "expiredon",
                "expireddate",
                "dateexpired",
                "expireat",
                "expireon",
                "expiresdate",
                "expiryat",
                "expirytime",
                "expirationtime",
                "expirydatetime",
                "expirationdatetime",
                "expdate",
                "dateofexpiry",
                "dateofexpiration",
                "cardexpiry",
                "cardexpirydate",
                "validtill",
                "validthru",
                "goodthrough",
                "goodthru",
                "gooduntil",
                "useby",
                "redeemby",
                "endsat",
                "endson",
            ],
            rivals: &[],
        },
        number: ColumnCount::First,
        content: CellContent::Date,
    },
    optional(GenesisColumnKind::RefillTo, &["refillto"]),
    optional(GenesisColumnKind::RefillEvery, &["refillevery"]),
    optional(GenesisColumnKind::RefillFrom, &["refillfrom"]),
    optional(GenesisColumnKind::RefillStart, &["refillstart"]),
    optional(GenesisColumnKind::RefillNext, &["refillnext", "nextrefill"]),
];
