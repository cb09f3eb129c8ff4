//! `paxbank refund`, `charge` and `adjust`: orders that take their accounts from a payment or a hold.

use clap::Args;

use super::hold::EXAMPLES as HOLD_EXAMPLES;
use super::sending::{TypedAmount, parse_amount};
use super::transfer::{parse_text, send_typed};
use super::{DeadlineArgs, NodesArgs, WaitArg};
use crate::cli::moment::{Moment, Zone, moment};
use crate::cli::{CommandFailure, Finished};
use crate::client::OneLeg;
use crate::ledger::Details;
use crate::types::{NodeId, TransferId};

const REFUND_EXAMPLES: &str = "Examples:
  paxbank refund S-2 --reference S-3        gives back what is left of the payment S-2
  paxbank refund ID 4.50 --reference S-4    gives back 4.50 of the payment with this id";

const REFUND_NOTES: &str = "\
The money goes back to the accounts that have paid, the last one first. The refund needs a reference of its own. A retry
with that reference prints the first amount, and pays nothing.

Exit status: as for paxbank transfer; 1 also if there is no such payment, and 2 if several fit.";

const HOLD_NOTES: &str =
    "Exit status: as for paxbank transfer; 1 also if there is no such hold, and 2 if several have the id.";

/// The flags of all three commands.
#[derive(Args)]
struct OrderArgs {
    /// The site that refunds, alone; or the site of the hold, which is then the only one to ask.
    #[arg(long, value_name = "NODE")]
    at: Option<NodeId>,
    /// The id of this request, a ULID. To repeat an earlier request safely, give its id [default: a new one].
    #[arg(long, value_name = "ULID")]
    id: Option<TransferId>,
    /// A name for this request, up to 64 bytes. A retry with the same one gets the first answer.
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    #[arg(allow_hyphen_values = true, value_parser = parse_text)]
    reference: String,
    /// Any other text, up to 140 bytes.
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    #[arg(allow_hyphen_values = true, value_parser = parse_text)]
    note: String,
    /// The event to wait for [default: as for paxbank transfer, or for paxbank hold].
    #[arg(long, value_enum)]
    wait: Option<WaitArg>,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl OrderArgs {
    async fn send(self, leg: OneLeg, amount: Option<TypedAmount>) -> Result<Finished, CommandFailure> {
        let mut leg = OneLeg { id: self.id, site: self.at, ..leg };
        leg.add_texts(Details::new(&self.reference, &self.note, None));
        send_typed(&self.nodes.client()?, leg, amount, self.wait, self.deadline.deadline).await
    }
}

/// Refunds a payment, in full or in part.
#[derive(Args)]
#[command(before_long_help = REFUND_EXAMPLES, after_long_help = REFUND_NOTES)]
pub(in crate::cli) struct Refund {
    /// The reference or the id of the payment.
    payment: String,
    /// The amount [default: all that is not refunded yet].
    #[arg(value_parser = parse_amount, allow_negative_numbers = true)]
    amount: Option<TypedAmount>,
    /// Pass over closed accounts.
    #[arg(long)]
    up_to: bool,
    #[command(flatten)]
    order: OrderArgs,
}

impl Refund {
    pub(super) async fn run(self) -> Result<Finished, CommandFailure> {
        let mut leg = OneLeg::short(Some(self.payment), None);
        leg.manner.pays_part = self.up_to;
        self.order.send(leg, self.amount).await
    }
}

/// Pays out of a hold, and frees the rest.
#[derive(Args)]
#[command(before_long_help = HOLD_EXAMPLES, after_long_help = HOLD_NOTES)]
pub(in crate::cli) struct Charge {
    /// The id of the hold.
    hold: TransferId,
    /// The amount, at most that of the hold.
    #[arg(value_parser = parse_amount, allow_negative_numbers = true)]
    amount: TypedAmount,
    #[command(flatten)]
    order: OrderArgs,
}

impl Charge {
    pub(super) async fn run(self) -> Result<Finished, CommandFailure> {
        let leg = OneLeg { details: Details::default().out_of(self.hold), ..OneLeg::short(None, None) };
        self.order.send(leg, Some(self.amount)).await
    }
}

/// Extends, raises or lowers a hold, which gets a new id.
#[derive(Args)]
#[command(before_long_help = HOLD_EXAMPLES, after_long_help = HOLD_NOTES)]
pub(in crate::cli) struct Adjust {
    /// The id of the hold.
    hold: TransferId,
    /// The new amount [default: the old one].
    #[arg(value_parser = parse_amount, allow_negative_numbers = true, required_unless_present = "until")]
    amount: Option<TypedAmount>,
    /// The last day of the hold, or a time, up to 400 days ahead [default: the old one].
    #[arg(long, value_name = "DAY", value_parser = moment)]
    until: Option<Moment>,
    #[command(flatten)]
    zone: Zone,
    /// Hold as much as the accounts have, up to the amount.
    #[arg(long)]
    up_to: bool,
    #[command(flatten)]
    order: OrderArgs,
}

impl Adjust {
    pub(super) async fn run(self) -> Result<Finished, CommandFailure> {
        let until_ms = self.until.as_ref().map(|until| self.zone.end(until));
        let details = until_ms.into_iter().fold(Details::default(), Details::held_until);
        let mut leg = OneLeg { details, is_hold: true, instead_of: Some(self.hold), ..OneLeg::short(None, None) };
        leg.manner.pays_part = self.up_to;
        self.order.send(leg, self.amount).await
    }
}
