//! Lines whose amounts the home chooses: those with a list of payers, and all lines with `--up-to`, `--fill-to` or `--all`.

use clap::Args;

use super::corrected::total_note;
use crate::cli::commands::long_reference::fit_reference;
use crate::cli::commands::sending::{TypedAmount, parse_amount};
use crate::cli::files::table::TableOptions;
use crate::cli::files::triplets::{Line, Triplet};
use crate::client::{BalancingPayment, Choice, Payment};
use crate::ledger::{Details, Manner, Price};
use crate::types::{AccountId, Amount, Unit};

/// The flags that apply to each line.
#[derive(Args, Clone, Debug, Default)]
pub(super) struct LineFlags {
    /// Pay as much of each amount as its payers have.
    #[arg(long, conflicts_with_all = ["together", "history"])]
    up_to: bool,
    /// Pay what each payee lacks of this total. Lines have no amounts then. Without TOTAL, the amounts are the totals.
    #[arg(long, value_name = "TOTAL", value_parser = parse_amount, conflicts_with_all = ["together", "history"])]
    #[expect(clippy::option_option, reason = "clap's form of a flag with an optional value")]
    fill_to: Option<Option<TypedAmount>>,
    /// Pay all that each payer can spend. Lines have no amounts.
    #[arg(long, conflicts_with_all = ["together", "history", "up_to", "fill_to"])]
    all: bool,
    /// Give each line without a reference this text, a blank, and the payee as its reference; beyond 64 bytes, a hash
    /// replaces its end. The file then pays once, however often it is run with this text.
    #[arg(long, value_name = "TEXT", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    reference: Option<String>,
}

impl LineFlags {
    /// Returns the options with which the file is read. Lists of accounts are allowed if lines are sent one by one.
    pub(super) fn table_options(&self, options: TableOptions, allows_lists: bool) -> TableOptions {
        TableOptions { allows_lists, lacks_amounts: self.all || matches!(self.fill_to, Some(Some(_))), ..options }
    }

    /// Returns true if no flag is given.
    pub(super) fn is_empty(&self) -> bool {
        self.price().is_fixed() && !self.up_to && self.reference.is_none()
    }

    pub(super) fn price(&self) -> Price {
        match self.fill_to {
            Some(_) => Price::FillTo,
            None if self.all => Price::All,
            None => Price::Fixed,
        }
    }

    /// Returns true if each line pays exactly its amount.
    pub(super) fn has_exact_amounts(&self) -> bool {
        self.price().is_fixed() && !self.up_to
    }

    fn manner(&self) -> Manner {
        Manner { pays_part: self.up_to, ..Manner::default() }
    }

    /// Adds the amount and the reference of the flags to a line. Returns its further payers, or why it cannot be paid.
    /// Only the first line prints a warning about the amount.
    pub(super) fn complete(&self, line: &mut Line, is_first: bool) -> Result<Vec<AccountId>, String> {
        let Triplet { from, to, amount } = &mut line.triplet;
        match &self.fill_to {
            Some(Some(total)) => {
                let read = if is_first { TypedAmount::in_unit } else { TypedAmount::in_unit_quietly };
                *amount = read(total, Unit::of(*from)).map_err(|failure| failure.message)?;
            }
            _ if self.all => *amount = Amount::new(u64::MAX),
            _ => {}
        }
        if let (Some(text), Ok(details @ Details { reference: None, .. })) = (&self.reference, &mut line.details) {
            let reference = Details::new(&fit_reference(&format!("{text} {to}")), "", None);
            details.reference = reference.map_err(|error| format!("--reference: {error}"))?.reference;
        }
        if let (Some(_), Ok(Details { reference: Some(_), note: note @ None, .. })) = (&self.fill_to, &mut line.details)
        {
            *note = Some(total_note(Unit::of(*from), *amount).into());
        }
        if line.lists.is_none() && self.has_exact_amounts() {
            return Ok(Vec::new());
        }
        let lists = line.lists.take().map_or_else(|| Choice::between((*from).into(), (*to).into()), |lists| *lists);
        let payment = Payment::new(0.into(), *from, *to, *amount).with(line.details.clone().unwrap_or_default());
        let order = Choice { price: self.price(), manner: self.manner(), ..lists }.apply(payment);
        order.map(|order| order.others).map_err(|error| error.to_string())
    }

    /// Returns the payment of a checked line, without its id. `None` for an ordinary line.
    pub(super) fn balancing(
        &self,
        Triplet { from, to, amount }: Triplet,
        details: &Details,
        others: Vec<AccountId>,
    ) -> Option<Box<BalancingPayment>> {
        let is_balancing = !others.is_empty() || !self.has_exact_amounts();
        let payment = || Payment::new(0.into(), from, to, amount).with(details.clone());
        is_balancing
            .then(|| BalancingPayment { payment: payment(), others, price: self.price(), manner: self.manner() }.into())
    }
}
