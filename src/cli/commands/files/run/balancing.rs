//! The flags of `paxbank run` that apply to each line of the file, and the lists of payers in a line.
//!
//! A line is *ordinary* if one payer pays exactly its amount. Otherwise it is a *balancing* line, whose amounts the
//! site chooses by the balances: it has several payers, or one of `--up-to`, `--fill-to` and `--all`. Lines with
//! `--alone` are sent in the same way.

use std::time::Duration;

use clap::Args;

use super::conflicts::total_note;
use super::naming::parse_name;
use super::series::named_reference;
use crate::cli::commands::shared::sending::{TypedAmount, parse_amount};
use crate::client::{AcceptedClosures, CheckedLeg, OneLeg, Transfer};
use crate::input::table::TableOptions;
use crate::input::triplets::{Triplet, TripletLine};
use crate::ledger::{Details, Manner, Price};
use crate::types::time::parse_duration;
use crate::types::{AccountId, Amount, NodeId, Unit};

/// The flags that apply to each line.
#[derive(Args, Clone, Debug, Default)]
pub(super) struct LineFlags {
    /// Pay as much of each amount as its payers have. With --all, take what is reachable.
    #[arg(long, conflicts_with = "history")]
    up_to: bool,
    /// Top each payee up to TOTAL, for a file without amounts. If TOTAL is omitted, each line's amount is its total.
    #[arg(long, value_name = "TOTAL", value_parser = parse_amount, conflicts_with = "history")]
    #[expect(clippy::option_option, reason = "clap's form of a flag with an optional value")]
    fill_to: Option<Option<TypedAmount>>,
    /// Pay everything that each payer can spend, for a file without amounts.
    #[arg(long, conflicts_with_all = ["history", "fill_to"])]
    all: bool,
    /// With --all, shops that have stayed off since they stopped with everything settled. They hold back no row.
    #[arg(long, value_name = "SITE,...", value_delimiter = ',', requires = "all")]
    closed: Vec<NodeId>,
    /// Like --closed, for each shop that shut down at most this long ago, such as 6h.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, requires = "all")]
    closed_within: Option<Duration>,
    /// The site that approves each line that names no site, as in paxbank transfer [default: the payer's home site].
    #[arg(long, value_name = "NODE", conflicts_with = "history")]
    at: Option<NodeId>,
    /// Approve each line locally at that site, even with a reference, and do not wait for unreachable sites.
    #[arg(long, conflicts_with = "history")]
    alone: bool,
    /// Name the run. Each row without a reference gets "NAME PAYEE", so a retry with the same name pays nothing twice.
    /// Each new set of payments needs a new name.
    #[arg(long, value_name = "NAME", value_parser = parse_name)]
    reference: Option<String>,
    /// Send the rows that have no reference as they are, so that each run pays them again.
    #[arg(long, conflicts_with = "reference")]
    no_reference: bool,
    /// True if the client is a till.
    #[arg(skip)]
    is_till: bool,
}

impl LineFlags {
    /// Returns the options with which the file is read.
    pub(super) fn table_options(&self, options: TableOptions, allows_lists: bool) -> TableOptions {
        let lacks_amounts = self.all || matches!(self.fill_to, Some(Some(_)));
        TableOptions { allows_lists, lacks_amounts, leaves_payers: self.alone, ..options }
    }

    /// Adds the defaults of a till: its site approves locally. A refill needs the other sites.
    pub(super) fn decide_at(&mut self, site: NodeId) {
        self.at.get_or_insert(site);
        self.alone |= self.fill_to.is_none();
        self.is_till = true;
    }

    /// Returns true if no flag is given.
    pub(super) fn is_empty(&self) -> bool {
        self.are_ordinary() && self.at.is_none() && self.reference.is_none()
    }

    /// Returns the name of the run.
    pub(super) fn name(&self) -> Option<&str> {
        self.reference.as_deref()
    }

    /// Returns true if the user has decided what becomes of rows without references.
    pub(super) fn covers_unreferenced(&self) -> bool {
        self.reference.is_some() || self.no_reference
    }

    /// Returns true with `--alone`, and at a till.
    pub(super) fn is_local(&self) -> bool {
        self.alone || self.is_till
    }

    pub(super) fn price(&self) -> Price {
        match self.fill_to {
            Some(_) => Price::FillTo,
            None if self.all => Price::All,
            None => Price::Fixed,
        }
    }

    /// Returns true if each line must pay all that its payers have, and not only what is reachable.
    pub(super) fn must_empty_payers(&self) -> bool {
        self.all && !self.up_to
    }

    pub(super) fn accepted_closures(&self) -> AcceptedClosures {
        AcceptedClosures { shops: self.closed.clone(), within: self.closed_within }
    }

    /// Returns true if each line pays exactly its amount.
    pub(super) fn has_exact_amounts(&self) -> bool {
        self.price().is_fixed() && !self.up_to
    }

    fn manner(&self) -> Manner {
        // To the ledger, every pay-out takes only what is reachable.
        Manner { is_up_to: self.up_to && !self.all, is_alone: self.alone }
    }

    /// Adds the amount and the reference of the flags to a line. Returns its further payers, or why it cannot be paid.
    /// Only the first line prints a warning about the amount.
    pub(super) fn complete(&self, line: &mut TripletLine, is_first: bool) -> Result<Vec<AccountId>, String> {
        let Triplet { from, to, amount } = &mut line.triplet;
        match &self.fill_to {
            Some(Some(total)) => {
                let read = if is_first { TypedAmount::in_unit } else { TypedAmount::in_unit_quietly };
                *amount = read(total, Unit::of(*from)).map_err(|failure| failure.message)?;
            }
            _ if self.all => *amount = Amount::new(u64::MAX),
            _ => {}
        }

        // A line without a reference gets that of the first row of its series. `TransferLines` adds the numbers.
        if let (Some(name), Ok(details @ Details { reference: None, .. })) = (&self.reference, &mut line.details) {
            details.reference = named_reference(name, *to, 1).map_err(|error| format!("--reference: {error}"))?;
        }

        // A refill with a reference records its total, unless the line has a note of its own.
        if let (Some(_), Ok(Details { reference: Some(_), note: note @ None, .. })) = (&self.fill_to, &mut line.details)
        {
            *note = Some(total_note(Unit::of(*from), *amount).into());
        }
        if line.lists.is_none() && self.at.is_none() && self.are_ordinary() {
            return Ok(Vec::new());
        }

        // Checks the line as the client will check its payment. The id does not matter for that.
        let [payers, payees] = line.lists.take().map_or_else(|| [(*from).into(), (*to).into()], |lists| *lists);
        let own_site = line.site.or_else(|| from.is_remote_part().then(|| from.home()));
        let site = match own_site {
            _ if self.alone => Some(own_site.or(self.at).unwrap_or(from.home())),
            // The payers are the parts at the line's own site already.
            Some(_) => None,
            None => self.at,
        };
        let payers = payers.try_map(|payer| Ok(if Some(payer.home()) == site { payer.whole() } else { payer }));
        let payers = payers.map_err(|error| error.to_string())?;

        let details = line.details.clone().unwrap_or_default();
        let leg = OneLeg {
            site,
            price: self.price(),
            manner: self.manner(),
            details,
            ..OneLeg::new(payers, payees, *amount)
        };
        let leg = leg.check(|_| 0.into()).map_err(|error| error.to_string())?;
        *from = leg.from;
        Ok(leg.others)
    }

    /// Returns true if the flags leave each line an ordinary payment.
    fn are_ordinary(&self) -> bool {
        self.price().is_fixed() && self.manner() == Manner::default()
    }

    /// Returns the payment of a checked line, without its id. `None` for an ordinary line.
    pub(super) fn balancing(
        &self,
        Triplet { from, to, amount }: Triplet,
        details: &Details,
        others: Vec<AccountId>,
    ) -> Option<Box<CheckedLeg>> {
        let is_balancing = !others.is_empty() || !self.are_ordinary();
        let leg = || CheckedLeg::new(Transfer(0.into(), from, to, amount), details.clone());
        is_balancing.then(|| CheckedLeg { others, price: self.price(), manner: self.manner(), ..leg() }.into())
    }
}
