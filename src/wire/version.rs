//! Versions of the client protocol.

use serde::Deserialize;

use crate::ledger::level::versions_of;
use crate::types::codec;

/// Lowest version of the client protocol that this program speaks.
pub const CLIENT_PROTOCOL_VERSION: u32 = 2;

/// Newest version of the client protocol that this program speaks.
///
/// Each side sends the lowest and the newest version that it speaks. The connection uses the highest version that both
/// speak, and neither side sends anything that is new in a later one.
///
/// The versions add these features. A format level defines what logs and blocks may contain.
///
/// - 3: deadlines that the node enforces, cancelling, statements, and causes of refusals.
/// - 4: references, notes and refunds; logs and blocks of format level 2.
/// - 5: logs and blocks of format level 3; moving shared money away from a node that will be stopped; unsettled
///   payments in a search by reference; the wall clock as `clock_ms` of a status, except on connections that make
///   payments.
/// - 6: chains of format level 4; the calls of release 0.4.0, which `calls.rs` lists; any site freezes an account;
///   balances, holds and statements of an account at all sites; further units.
/// - 7: chains of format level 5; names of accounts with more than 32 bytes or with a colon; units with more than
///   two decimals; advances; the calls `debts` and `recall`; named voters, and banks of more than 15 nodes.
/// - 8: chains of format level 6; the calls `order`, `account`, `used`, `report` and `turnover`.
/// - 9: the calls of release 0.7.0.
/// - 10: the accounts of a receipt, the state of a hold, and the other optional fields of release 0.8.0.
/// - 11: the call `journal`.
/// - 12: chains of format level 8, with metadata; `sale` in a leg; the deadline "at once"; the call `unrefunded`.
/// - 13: chains of format level 9; `renew` in an expiry rule.
/// - 14: chains of format level 10; `packs` in an expiry rule, a balance and a list of accounts.
pub const CLIENT_PROTOCOL_NEWEST: u32 = 14;

/// Lowest version with which a node refuses payments after their deadline.
pub const KEEPS_DEADLINES: u32 = 3;

/// Lowest version with which a search by reference also finds unsettled payments.
pub const REFERS_TO_LOGS: u32 = 5;

/// Lowest version with which a status reports the wall clock, except on connections that make payments.
pub const TELLS_WALL_CLOCK: u32 = 5;

/// Lowest version with which a site stands in for the home of an account: it freezes the account, and decides
/// about its references.
pub(crate) const STANDS_IN: u32 = 6;

/// Lowest version with which one node returns the balance, the holds and the statement of an account at all sites.
pub const KNOWS_ALL_SITES: u32 = 6;

/// Lowest version with which a client knows further units.
pub(crate) const KNOWS_FURTHER_UNITS: u32 = 6;

/// Lowest version with which a client reads extended names (N3), and units with more than two decimals (U8).
pub(crate) const READS_EXTENDED: u32 = 7;

/// Lowest version with which a node reports its condition, and its memory of ids.
pub(crate) const RECALLS: u32 = 7;

/// Lowest version with which a site decides a payment alone.
pub(crate) const DECIDES_ALONE: u32 = 7;

/// Lowest version with which a node lists its unsettled entries, and names the gaps of its answers.
pub(crate) const LISTS_UNSETTLED: u32 = 7;

/// Lowest version with which a client names voters, and accepts a bank of more than 15 nodes (V9).
pub(crate) const KNOWS_VOTERS: u32 = 7;

/// Lowest version with which a home chooses the payers and the price of a payment, and reports money out of reach.
pub(crate) const BALANCES: u32 = 7;

/// Lowest version with which one call has legs with any options, and every request can have a reference.
pub(crate) const ORDERS: u32 = 8;

/// Lowest version with which a node sums up reports and turnover, and lists the payments of several accounts.
pub(crate) const SUMS_UP: u32 = 8;

/// Lowest version with which accounts expire and are refilled.
pub(crate) const SCHEDULES: u32 = 9;

/// Lowest version with which a request can name the next time of a refill.
pub(crate) const SETS_NEXT_REFILL: u32 = 10;

/// Lowest version with which a node finds a hold by its id without a search of its accounts.
pub(crate) const TRACES_HOLDS: u32 = 9;

/// Lowest version with which the status of a voter has the reports of the shops.
pub(crate) const SEES_SHOPS: u32 = 9;

/// Lowest version with which a site adds the accounts to a receipt, and a node tells how a hold has ended.
pub(crate) const RECEIPTS: u32 = 10;

/// Lowest version with which a site decides the payments of a call at once and in order, or not at all.
pub(crate) const DECIDES_AT_ONCE: u32 = 12;

/// Lowest version with which a node checks many payments for refunds in one call.
pub(crate) const FINDS_UNREFUNDED: u32 = 12;

/// Lowest version with which a node lists the movements of a period for a journal.
pub(crate) const JOURNALS: u32 = 11;

/// Lowest version with which a home checks that nobody owns the card that a payment sells.
pub(crate) const CARD_SALES: u32 = 12;

/// Lowest version with which a node stores metadata, and filters a list by it.
pub(crate) const KEEPS_METADATA: u32 = 12;

/// Returns the lowest version with which a client can read the logs and blocks of a chain at this format level.
pub const fn client_protocol_for(level: u8) -> u32 {
    versions_of(level).protocol
}

/// Returns the highest version that this program and the other side speak, or `None`. The other side speaks all
/// versions from `version` to `newest`.
pub fn common_version(version: u32, newest: u32) -> Option<u32> {
    let common = newest.max(version).min(CLIENT_PROTOCOL_NEWEST);
    (common >= version.max(CLIENT_PROTOCOL_VERSION)).then_some(common)
}

/// Returns the newest version that a client speaks, from the frame of its `hello`. Clients that speak only version 2 do
/// not send it.
pub fn newest_in(hello: &[u8]) -> Option<u32> {
    options_in(hello)?.newest
}

/// Returns the token in the frame of a client's `hello`.
pub fn token_in(hello: &[u8]) -> Option<String> {
    options_in(hello)?.token
}

/// Optional fields of a client's `hello`.
#[derive(Deserialize)]
struct HelloOptions {
    newest: Option<u32>,
    token: Option<String>,
}

fn options_in(hello: &[u8]) -> Option<HelloOptions> {
    #[derive(Deserialize)]
    struct FirstCall {
        ask: FirstCallBody,
    }
    #[derive(Deserialize)]
    struct FirstCallBody {
        hello: HelloOptions,
    }
    codec::decode::<FirstCall>(hello).ok().map(|first| first.ask.hello)
}
