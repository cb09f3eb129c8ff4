//! The flags with which a demo lends as a real cluster would.

use clap::Args;

use super::NODES;
use crate::cli::node::flags::{advance_also, union_of};
use crate::ledger::{AdvanceAlso, Float, Overdraft};
use crate::node::demo::Lending;
use crate::types::{AccountId, Amount};

/// The name of the float that each site has from the start.
const FLOAT: &str = "float";

/// The opening balance of that float if the user sets limits. A float keeps five limits for outages, and grants
/// overdrafts only out of the rest (A15).
const AMPLE_OPENING: Amount = Amount::new(1_000_000_000);

#[derive(Args, Default)]
pub(super) struct LendingArgs {
    /// Let each site make advances from its own account NAME, up to this limit per account, such as float=2000. Repeat
    /// the flag for each unit, and open and fund any account other than float.
    #[arg(long = "advance", id = "advance", value_name = "NAME=LIMIT", value_delimiter = ',', value_parser = site_floats)]
    floats: Vec<SiteFloats>,
    /// Let the floats also lend to holds, to pack accounts, or to both, as with paxbank node.
    #[arg(long, value_name = "holds,packs", value_delimiter = ',', value_parser = advance_also)]
    advance_also: Vec<AdvanceAlso>,
    /// Accounts that may pay more than they have, and the most that each may owe, such as 'card-*@*=10', as with paxbank
    /// node.
    #[arg(long = "overdraft", id = "overdraft", value_name = "CARDS=LIMIT", value_delimiter = ',')]
    overdrafts: Vec<Overdraft>,
}

/// The floats of all sites that have the same name and limit.
#[derive(Clone)]
struct SiteFloats(Vec<Float>);

fn site_floats(text: &str) -> Result<SiteFloats, String> {
    let Some((name, limit)) = text.split_once('=').filter(|(name, _)| !name.contains('@')) else {
        return Err("a demo's float is NAME=LIMIT without a site, such as float=2000, because each site has one".into());
    };

    let floats = NODES.iter().map(|site| format!("{}@{site}={limit}", name.trim()).parse::<Float>());
    floats.collect::<Result<_, _>>().map(SiteFloats).map_err(|error| error.to_string())
}

/// Returns the floats that the sites have from the start.
pub(super) fn own_floats() -> impl Iterator<Item = AccountId> {
    NODES.iter().filter_map(|site| AccountId::new(FLOAT, site.parse().ok()?).ok())
}

impl LendingArgs {
    /// Returns the settings of the nodes. The demo's own floats have `usual_limit`, unless a flag names them.
    pub(super) fn settings(&self, usual_limit: Option<Amount>) -> Lending {
        let mut floats: Vec<_> = self.floats.iter().flat_map(|floats| floats.0.clone()).collect();
        if let Some(limit) = usual_limit
            && floats.iter().all(|float| float.account().name() != FLOAT)
        {
            floats.extend(own_floats().map(|account| Float::new(account, limit)));
        }
        Lending { floats, also: union_of(&self.advance_also), overdrafts: self.overdrafts.clone() }
    }

    /// Returns the opening balance of a new demo's floats, and then the other one that kept stores may have.
    pub(super) fn float_openings(&self, usual: Amount) -> [Amount; 2] {
        let has_limits = !self.floats.is_empty() || !self.overdrafts.is_empty();
        if has_limits { [AMPLE_OPENING, usual] } else { [usual, AMPLE_OPENING] }
    }
}
