//! `paxbank refund`, `charge` and `adjust`: orders that take their accounts from a payment or a hold.

use clap::Args;

use super::transfer::{AttemptArgs, parse_text, send_typed};
use crate::cli::commands::shared::metadata::MetadataArgs;
use crate::cli::commands::shared::sending::{TypedAmount, parse_amount};
use crate::cli::commands::{NodesArgs, WaitArg};
use crate::cli::moment::{Moment, Zone, moment};
use crate::cli::{CommandFailure, Finished};
use crate::client::{LegKind, OneLeg};
use crate::ledger::Details;
use crate::types::{NodeId, ShortList, TransferId};

const REFUND_EXAMPLES: &str = "Examples:
  paxbank refund S-2 --from card-7@A --reference S-3    refunds what is left of that card's payment S-2
  paxbank refund ID 4.50 --reference S-4                refunds 4.50 of the payment with this id";

const REFUND_NOTES: &str = "\
The money goes back to the accounts that paid, starting with the last one. A refund needs its own reference as an
idempotency key: a retry with that reference prints the first amount, and pays nothing.

Exit status: 0 refunded, 1 refused or no such payment, 2 usage error or several payments match, 3 no node reachable
and nothing sent, 4 outcome unknown or not settled in time: retry with the same reference, and with the printed id in
--id.";

const CHARGE_EXAMPLES: &str = "Examples:
  paxbank charge ID 80                             charges 80 of the hold with this id, and releases the rest
  paxbank charge ID 30 --keep --reference job-7    charges 30, and prints the id of the hold that keeps the rest";

const ADJUST_EXAMPLES: &str = "Examples:
  paxbank adjust ID 150                   raises the hold with this id to 150
  paxbank adjust ID --until 2027-01-15    extends it";

const HOLD_NOTES: &str = "\
Exit status: 0 approved, 1 refused or no such hold, 2 usage error or several holds have the id, 3 no node reachable
and nothing sent, 4 outcome unknown or not settled in time: retry with the printed id in --id.";

/// The flags of all three commands.
#[derive(Args)]
struct OrderArgs {
    /// Send the request only to this site, which approves it locally.
    #[arg(long, value_name = "NODE")]
    at: Option<NodeId>,
    /// The id of this request, a ULID. To retry an earlier request safely, pass its id [default: a new id].
    #[arg(long, value_name = "ULID")]
    id: Option<TransferId>,
    /// An idempotency key of up to 64 bytes. A retry with the same reference returns the first answer.
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    #[arg(allow_hyphen_values = true, value_parser = parse_text)]
    reference: String,
    /// A note of up to 140 bytes.
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    #[arg(allow_hyphen_values = true, value_parser = parse_text)]
    note: String,
    #[command(flatten)]
    metadata: MetadataArgs,
    /// How long to wait [default: local].
    #[arg(long, value_enum)]
    wait: Option<WaitArg>,
    #[command(flatten)]
    attempt: AttemptArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl OrderArgs {
    async fn send(self, leg: OneLeg, amount: Option<TypedAmount>) -> Result<Finished, CommandFailure> {
        let mut leg = OneLeg { id: self.id, site: self.at, ..leg };
        leg.add_texts(Details::new(&self.reference, &self.note, None));
        leg.details.metadata = self.metadata.for_payment()?;
        send_typed(&self.nodes.client()?, self.attempt.order(leg), amount, self.wait).await
    }
}

/// Refunds a payment, in full or in part.
#[derive(Args)]
#[command(before_long_help = REFUND_EXAMPLES, after_long_help = REFUND_NOTES)]
#[command(mut_arg("reference", |flag| flag.help("Required: the refund's own idempotency key, of up to 64 bytes")))]
pub(in crate::cli) struct Refund {
    /// The reference or the id of the payment.
    payment: String,
    /// The amount to refund [default: everything that is not refunded yet].
    #[arg(value_parser = parse_amount, allow_negative_numbers = true)]
    amount: Option<TypedAmount>,
    /// The account that made the payment, because other payers may have used the same reference. If there were several
    /// payers, give the list or any one of them.
    #[arg(long, value_name = "PAYER")]
    from: Option<ShortList>,
    /// Skip closed accounts, and refund the others.
    #[arg(long)]
    up_to: bool,
    #[command(flatten)]
    order: OrderArgs,
}

impl Refund {
    pub(in crate::cli::commands) async fn run(self) -> Result<Finished, CommandFailure> {
        let mut leg = OneLeg::short(Some(self.payment), None);
        if let Some(payers) = self.from {
            leg.set_refunded_payers(payers.0);
        }
        leg.manner.is_up_to = self.up_to;
        self.order.send(leg, self.amount).await
    }
}

/// Charges a hold, and releases or keeps the rest of it.
#[derive(Args)]
#[command(before_long_help = CHARGE_EXAMPLES, after_long_help = HOLD_NOTES)]
pub(in crate::cli) struct Charge {
    /// The id of the hold.
    hold: TransferId,
    /// The amount to charge, at most the amount that is held. 0 releases the hold.
    #[arg(value_parser = parse_amount, allow_negative_numbers = true)]
    amount: TypedAmount,
    /// Keep the rest held, under a new id. Each such step needs its own --reference.
    #[arg(long)]
    keep: bool,
    #[command(flatten)]
    order: OrderArgs,
}

impl Charge {
    pub(in crate::cli::commands) async fn run(self) -> Result<Finished, CommandFailure> {
        let mut leg = OneLeg { details: Details::default().out_of(self.hold), ..OneLeg::short(None, None) };
        if self.keep {
            leg.keep_rest();
        }
        self.order.send(leg, Some(self.amount)).await
    }
}

/// Extends, raises or lowers a hold, which then gets a new id.
#[derive(Args)]
#[command(before_long_help = ADJUST_EXAMPLES, after_long_help = HOLD_NOTES)]
#[command(mut_arg("wait", |wait| wait.help("How long to wait [default: settled, but local for a till]")))]
// A hold has no metadata. The hidden flag lets the error advise sending it with the charge.
#[command(mut_arg("metadata", |flag| flag.hide(true)))]
pub(in crate::cli) struct Adjust {
    /// The id of the hold.
    hold: TransferId,
    /// The new amount [default: unchanged].
    #[arg(value_parser = parse_amount, allow_negative_numbers = true, required_unless_present = "until")]
    amount: Option<TypedAmount>,
    /// The new expiry date or time, up to 400 days ahead [default: unchanged].
    #[arg(long, value_name = "DAY", value_parser = moment)]
    until: Option<Moment>,
    #[command(flatten)]
    zone: Zone,
    /// Hold as much of the amount as the accounts have.
    #[arg(long)]
    up_to: bool,
    #[command(flatten)]
    order: OrderArgs,
}

impl Adjust {
    pub(in crate::cli::commands) async fn run(self) -> Result<Finished, CommandFailure> {
        let until_ms = self.until.as_ref().map(|until| self.zone.end(until));
        let details = until_ms.into_iter().fold(Details::default(), Details::held_until);
        let mut leg = OneLeg { details, kind: LegKind::ReplaceHold(self.hold), ..OneLeg::short(None, None) };
        leg.manner.is_up_to = self.up_to;
        self.order.send(leg, self.amount).await
    }
}
