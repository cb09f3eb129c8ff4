//! Writes the history of a chain of shops into the store of its only voter, for `benches/age`.
//!
//! ```text
//! history STORE VOTER SHOPS DAYS [ARCHIVE]
//! ```
//!
//! The voter must have been named, and must be stopped. The history ends now. The ledger checks each block, and the
//! journal of a node writes it. Checkpoints and index are left to the node, so that they are those of its release.
//!
//! Prints a JSON object with facts about the history.

mod chain;
mod shops;

use std::error::Error;

use chain::ChainWriter;
use paxos_banking::store::{Disk, StoreAddress};
use paxos_banking::wire::wall_clock_ms;
use shops::{DAY_MS, Shops};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [store, voter, shops, days, archive @ ..] = &arguments[..] else {
        return Err("usage: history STORE VOTER SHOPS DAYS [ARCHIVE]".into());
    };
    let voter = voter.parse()?;
    let days: u64 = days.parse()?;
    let address = store.parse::<StoreAddress>()?.with_archive(archive.first().map(Into::into))?;
    let start_ms = wall_clock_ms() - days * DAY_MS;
    let chain = ChainWriter::open(address.open(voter, &Disk::default())?, start_ms)?;
    let mut shops = Shops::open(chain, shops.parse()?)?;
    for day in 0..days {
        shops.trade_for_a_day(start_ms + day * DAY_MS)?;
    }
    println!("{}", shops.finish()?);
    Ok(())
}
