//! The format level of a chain defines what its blocks may contain (R14).
//!
//! A new chain has the lowest level that its genesis needs, which keeps its cluster id and its first blocks the same in
//! every release. The first feature that needs more raises it straight to [`LEVEL_BASELINE`] (L12). A level above that
//! comes only from an operator, once all nodes read it.
//!
//! Code names a level by the feature that it needs, so several names have the same number. Stored chains have every
//! level, and a limited site sells at the level that it has. So these keep their branches for the lower levels:
//!
//! - the hashes of the genesis, of blocks and of states, and `Bank::check`;
//! - the versions of the records in `store/record.rs`, and the formats of exports;
//! - a home's choice of the details that its entries may have.
//!
//! Stored data also needs the stored form of a refusal, the defaults for missing fields of checkpoints and index rows,
//! the records of keys at every level, and the reader of `whole_access` in a shop's files. The flag `--old-ids-to`, the
//! console's `olderOrders` and the former readings of workbooks keep earlier orders from being paid again.

/// The lowest level.
pub const LEVEL_FIRST: u8 = 1;

/// Adds times, references and notes of entries, and changes of the bank's nodes and stores.
pub const LEVEL_WITH_EXTRAS: u8 = 2;

/// Adds a unit, new money, holds, groups, and frozen and closed accounts.
pub const LEVEL_WITH_UNIT: u8 = 3;

/// Adds further units (U1).
pub const LEVEL_WITH_FURTHER_UNITS: u8 = 4;

/// Adds references that other sites have used, which homes must find in the chain (S10).
pub const LEVEL_WITH_REFERENCES_ELSEWHERE: u8 = 4;

/// Adds names of accounts with more than 32 bytes or with a colon (N2).
pub const LEVEL_WITH_EXTENDED_NAMES: u8 = 5;

/// Adds units with more than two decimals (U8).
pub const LEVEL_WITH_EXTENDED_UNITS: u8 = 5;

/// Adds advances (A5), and pay-outs of frozen accounts (L18).
pub const LEVEL_WITH_ADVANCES: u8 = 5;

/// Adds entries of 0, which use a reference or name a payer of a list (L15, L17).
pub const LEVEL_WITH_PAYMENTS_OF_NOTHING: u8 = 5;

/// Adds named voters (V1).
pub const LEVEL_WITH_VOTERS: u8 = 5;

/// Adds the block that restores a bank.
pub const LEVEL_WITH_RESTORES: u8 = 5;

/// Adds logs whose entries need a higher level than the chain has (L12).
pub const LEVEL_WITH_LOGS_AHEAD: u8 = 5;

/// Adds references of holds, releases, openings and changes of state, and the keys of whole orders (K1, K4).
pub const LEVEL_WITH_KEYS: u8 = 6;

/// Adds successors of accounts (C1).
pub const LEVEL_WITH_SUCCESSORS: u8 = 6;

/// Adds refunds at other shops (C6).
pub const LEVEL_WITH_REFUNDS_ELSEWHERE: u8 = 6;

/// Adds room for more sites (V9).
pub const LEVEL_WITH_MANY_SITES: u8 = 6;

/// Adds expiry rules, the ends of accounts, and refills (E1, F1).
pub const LEVEL_WITH_SCHEDULES: u8 = 7;

/// Adds the metadata of payments (R21).
pub const LEVEL_WITH_METADATA: u8 = 8;

/// Adds expiry rules by which a load renews its account, and these renewals (G1, G2).
pub const LEVEL_WITH_RENEWALS: u8 = 9;

/// Adds expiry rules with packs, pack accounts, and the dates of their loads (P1, P2).
pub const LEVEL_WITH_PACKS: u8 = 10;

/// The level that the lowest version of the peer protocol carries, so that every node that can connect reads it.
pub const LEVEL_BASELINE: u8 = 10;

/// The highest level that this program can read.
pub const LEVEL_NEWEST: u8 = LEVELS.len() as u8;

/// The versions that go with a format level.
#[derive(Clone, Copy)]
pub(crate) struct Versions {
    /// The first release that can read the level.
    pub(crate) program: &'static str,
    /// The lowest version of the peer protocol, and of the client protocol, that can carry its logs and blocks.
    pub(crate) protocol: u32,
    /// The format of an export of a chain at the level.
    pub(crate) export: u32,
    /// The format of an export that grows with the chain, if the bank began at the level. Its first line lacks the
    /// number of blocks. Older programs read the file up to the block that raises the level.
    pub(crate) growing_export: u32,
}

/// The versions of each level, from the first on.
pub(crate) const LEVELS: &[Versions] = &[
    Versions { program: "0.1.0", protocol: 2, export: 1, growing_export: 3 },
    Versions { program: "0.2.0", protocol: 4, export: 2, growing_export: 3 },
    Versions { program: "0.3.0", protocol: 5, export: 4, growing_export: 5 },
    Versions { program: "0.4.0", protocol: 6, export: 6, growing_export: 7 },
    Versions { program: "0.5.0", protocol: 7, export: 8, growing_export: 9 },
    Versions { program: "0.6.0", protocol: 8, export: 10, growing_export: 11 },
    Versions { program: "0.7.0", protocol: 9, export: 12, growing_export: 13 },
    Versions { program: "0.10.0", protocol: 12, export: 14, growing_export: 15 },
    Versions { program: "0.12.0", protocol: 13, export: 16, growing_export: 17 },
    Versions { program: "0.15.0", protocol: 14, export: 18, growing_export: 19 },
];

/// Returns the versions of a level, or those of the nearest one that this program knows.
pub(crate) const fn versions_of(level: u8) -> Versions {
    let level = if level > LEVEL_NEWEST { LEVEL_NEWEST } else { level };
    LEVELS[level.saturating_sub(LEVEL_FIRST) as usize]
}

/// Returns the default for serde: a record without a level has the first one.
pub(crate) const fn first() -> u8 {
    LEVEL_FIRST
}

/// Returns true for the default level, which serde need not write.
#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde asks with a reference")]
pub(crate) const fn is_first(level: &u8) -> bool {
    *level == LEVEL_FIRST
}

/// Returns the first release that can read this level.
pub const fn program_for(level: u8) -> &'static str {
    versions_of(level).program
}
