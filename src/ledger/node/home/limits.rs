//! Limits of a ledger: when it rejects requests, forgets ids, settles, and writes checkpoints.

/// Number of chosen blocks that a node may still have to write when it asks for the next one.
///
/// Running ahead keeps a slow disk from delaying settlements that a majority has on disk. The bound keeps a hung disk
/// from filling the memory with blocks.
pub const BLOCKS_AHEAD_MAX: usize = 1;

/// Limits of a `Home`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct HomeLimits {
    /// Number of unsettled entries. Beyond it, new transfers are answered with `busy`.
    pub log_entries_max: usize,
    /// Number of requests that wait for a settlement to decide them. Beyond it, new ones are answered with `busy`.
    pub waiting_max: usize,
    /// Number of approved requests whose clients wait until they are settled. Beyond it, clients get the approval at
    /// once.
    pub settling_max: usize,
    /// Number of outcomes that are remembered, so that each request is executed once.
    pub ids_remembered_max: usize,
    /// Size of a block, and of the log in one PROMISE, in bytes.
    pub block_bytes_max: usize,
    /// Number of entries in chosen blocks that wait for the store. Beyond it, the node leaves blocks of other proposers
    /// at its peers, and fetches them once the store accepts writes again. Otherwise a disk that hangs would fill the
    /// memory.
    pub unapplied_max: usize,
    /// Number of unsettled entries that starts a settlement. With `None`, only missing money and clients start one.
    pub settle_at_entries: Option<usize>,
    /// Number of entries, of all nodes, that are settled between two checkpoints. Large checkpoints are written less
    /// often: after at least two entries per account and one per four remembered ids.
    pub checkpoint_entries: usize,
    /// Number of accounts, remembered ids and blocks in one piece of a checkpoint. Writes of clients wait for a piece, so
    /// it must be short.
    pub checkpoint_piece_rows: usize,
}

impl Default for HomeLimits {
    fn default() -> Self {
        Self {
            log_entries_max: 100_000,
            waiting_max: 10_000,
            settling_max: 100_000,
            ids_remembered_max: 1_000_000,
            block_bytes_max: 8 << 20,
            unapplied_max: 250_000,
            // A larger block delays all other work of the node, and smaller blocks lower the throughput.
            settle_at_entries: Some(4_000),
            checkpoint_entries: 250_000,
            checkpoint_piece_rows: 4_096,
        }
    }
}
