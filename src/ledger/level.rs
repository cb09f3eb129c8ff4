//! The format level of a chain defines what its blocks may contain (R14).
//!
//! The level rises only if all nodes can read the next one, so updating some nodes never locks the others out. The
//! first use of a feature that needs a higher level raises it. In a bank that began with an older program, an operator
//! raises it.

// The paths of earlier releases.
#[doc(hidden)]
pub use super::change::{Change, Supply};

/// The lowest level, which release 0.1.0 reads.
pub const LEVEL_FIRST: u8 = 1;

/// Adds times, references and notes of entries, and changes of the bank's nodes and stores.
pub const LEVEL_WITH_EXTRAS: u8 = 2;

/// Adds a unit, new money, holds, groups, and frozen and closed accounts.
pub const LEVEL_WITH_UNIT: u8 = 3;

/// Adds further units (U1), and references that other sites have used, which homes must find in the chain (S10).
pub const LEVEL_FOURTH: u8 = 4;

/// Adds names of accounts with more than 32 bytes or with a colon (N2), units with more than two decimals (U8),
/// advances (A5), and named voters (V1).
pub const LEVEL_FIFTH: u8 = 5;

/// Adds references of holds, releases, openings and changes of state, the keys of whole orders (K1, K4), successors
/// of accounts (C1), and refunds at other shops (C6).
pub const LEVEL_SIXTH: u8 = 6;

/// Adds expiry rules, the ends of accounts, and refills (E1, F1).
pub const LEVEL_SEVENTH: u8 = 7;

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
