//! `paxbank hold`, `release` and `holds`: reserve money for a payee, release it, and list the holds of an account.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::Args;
use serde_json::json;

use super::transfer;
use super::transfer::{AttemptArgs, parse_text};
use crate::cli::commands::shared::listing::Listing;
use crate::cli::commands::shared::metadata::MetadataArgs;
use crate::cli::commands::shared::sending::{Typed, TypedAmount, parse_amount};
use crate::cli::commands::{DeadlineArgs, NodesArgs, WaitArg};
use crate::cli::moment::{Moment, Zone, moment};
use crate::cli::signals::Signals;
use crate::cli::{CommandFailure, Finished, Output, remark};
use crate::client::{Client, FromNode, Hold, LegKind, OneLeg, Order, Refusal};
use crate::ledger::{Details, Manner};
use crate::output::json;
use crate::output::render::account_text;
use crate::types::shell::paxbank;
use crate::types::text::printable;
use crate::types::{AccountId, Amount, NodeId, ShortList, ShortName, TransferId, Unit, UnitTable, nodes_text};
use crate::wire::wall_clock_ms;

const EXAMPLES: &str = "Examples:
  paxbank hold guest@A inn@B 100 --until 2026-12-31
  paxbank hold promo-ann@A,ann@A api@B 100 --at B --alone      holds funds of both accounts; B approves locally
  paxbank hold guest@A inn@B 150 --instead-of ID               replaces an earlier hold";

const NOTES: &str = "\
A hold is an authorization: the funds stay in the account, but nothing else can spend them. It ends when the payee
charges it (paxbank charge), when it is released (paxbank release), or when it expires.

With --instead-of, the old hold ends and the new one begins in one step. If the new hold is refused, the old one
stays. The new hold has a new id, and keeps the old expiry date and note unless you give new ones.

Exit status: 0 held, 1 refused, 2 usage error, 3 no node reachable and nothing sent, 4 outcome unknown or not settled
in time: retry with the printed id in --id.";

const RELEASE_EXAMPLES: &str = "Examples:
  paxbank release ID         ID as printed by paxbank hold or paxbank holds";

const RELEASE_NOTES: &str = "\
The held funds are available again immediately. The command finds the site that has the hold. In a bank with an access
file, only clients that may debit the payee can release a hold.

Exit status: 0 released, 1 the hold does not exist or has ended, 2 usage error, 3 no node reachable and nothing sent,
4 outcome unknown: retry with the printed id in --id.";

const HOLDS_EXAMPLES: &str = "Examples:
  paxbank holds guest@A";

const HOLDS_NOTES: &str = "\
The list contains the open holds of all sites. For an unreachable site, it shows the holds as of the last block.

Exit status: 0 success, 1 unknown account, 2 usage error, 3 no node could answer.";

/// Number of holds that `holds` fetches at a time.
const PAGE: usize = 1_000;

/// Reserves funds for a payee, who can charge them later.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
// A hold has no metadata. The hidden flag lets the error advise sending it with the charge.
#[command(mut_arg("metadata", |flag| flag.hide(true)))]
pub(in crate::cli) struct HoldMoney {
    /// The account whose funds are held. Several accounts, separated by commas, are used in that order.
    pub(in crate::cli::commands) from: ShortList,
    /// The payee, who can charge the hold.
    pub(in crate::cli::commands) to: ShortName,
    /// The amount to hold.
    #[arg(value_parser = parse_amount, allow_negative_numbers = true)]
    amount: TypedAmount,
    /// The expiry date or time of the hold, up to 400 days ahead [default: the end of the seventh day from now].
    #[arg(long, value_name = "DAY", value_parser = moment)]
    until: Option<Moment>,
    #[command(flatten)]
    zone: Zone,
    /// The site that holds the funds, from its site balance [default: the account's home site].
    #[arg(long, value_name = "NODE")]
    at: Option<NodeId>,
    /// Approve locally at the site in --at, and do not wait for unreachable sites.
    #[arg(long, requires = "at")]
    alone: bool,
    /// Hold as much of the amount as the account has.
    #[arg(long)]
    up_to: bool,
    /// The id of the hold, a ULID. To retry an earlier request safely, pass its id [default: a new id].
    #[arg(long, value_name = "ULID")]
    id: Option<TransferId>,
    /// The id of an earlier hold for the same payee, which this hold replaces.
    #[arg(long, value_name = "ULID")]
    instead_of: Option<TransferId>,
    /// An idempotency key of up to 64 bytes, such as an order number. A retry with it returns the first answer.
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    #[arg(allow_hyphen_values = true, value_parser = parse_text)]
    reference: String,
    /// The purpose of the hold, up to 140 bytes.
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    #[arg(allow_hyphen_values = true, value_parser = parse_text)]
    note: String,
    #[command(flatten)]
    metadata: MetadataArgs,
    /// How long to wait. A node that loses its disk loses its unsettled holds [default: settled, but local with --alone
    /// and for a till].
    #[arg(long, value_enum)]
    wait: Option<WaitArg>,
    #[command(flatten)]
    attempt: AttemptArgs,
    #[command(flatten)]
    pub(in crate::cli::commands) nodes: NodesArgs,
}

impl HoldMoney {
    pub(in crate::cli::commands) async fn run(self) -> Result<Finished, CommandFailure> {
        let client = self.nodes.client()?;
        let until_ms = self.until.as_ref().map(|until| self.zone.end(until));
        // A hold with an id or a reference may be a retry. Its home knows the first answer.
        if self.id.is_none()
            && self.reference.is_empty()
            && until_ms.is_some_and(|until_ms| until_ms <= wall_clock_ms())
        {
            return Err(CommandFailure::usage("--until is in the past. Choose a later date."));
        }

        let Self { id, at: site, instead_of, .. } = self;
        let manner = Manner { is_up_to: self.up_to, is_alone: self.alone };
        let details = until_ms.map_or_default(|until_ms| Details::default().held_until(until_ms));
        let hold = OneLeg::new(self.from.0, self.to.0.into(), Amount::new(u64::MAX));
        let mut hold = OneLeg { id, site, manner, details, kind: LegKind::hold(instead_of), ..hold };

        hold.add_texts(Details::new(&self.reference, &self.note, None));
        hold.details.metadata = self.metadata.for_payment()?;
        transfer::send_typed(&client, self.attempt.order(hold), Some(self.amount), self.wait).await
    }
}

/// Releases a hold without charging it.
#[derive(Args)]
#[command(before_long_help = RELEASE_EXAMPLES, after_long_help = RELEASE_NOTES)]
pub(in crate::cli) struct Release {
    /// The id of the hold.
    id: TransferId,
    /// The payer or the payee of the hold. Needed only if several holds have the id.
    account: Option<ShortList>,
    /// The id of the release, a ULID. To retry an earlier request safely, pass its id [default: a new id].
    #[arg(long = "id", value_name = "ULID")]
    release: Option<TransferId>,
    /// An idempotency key of up to 64 bytes. A retry with the same reference returns the first answer.
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    #[arg(allow_hyphen_values = true, value_parser = parse_text)]
    reference: String,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl Release {
    pub(in crate::cli::commands) async fn run(self) -> Result<Finished, CommandFailure> {
        let Self { id, account: accounts, release, ref reference, .. } = self;
        let may_be_retry = release.is_some() || !reference.is_empty();
        let client = self.nodes.client()?;
        let left = self.deadline.start();

        let details = Details::default().out_of(id);
        let mut leg = OneLeg { id: release, details, ..OneLeg::short(None, Some(Amount::ZERO)) };
        leg.add_texts(Details::new(reference, "", None));
        let Some(accounts) = accounts else {
            return transfer::send_typed(&client, Order::of(leg).within(left()), None, None).await;
        };

        let accounts = client.full_names(&accounts, left()).await?;
        let account = accounts.first();
        let mut signals = Signals::new()?;
        let mut parties = None;
        for account in accounts.iter() {
            parties = parties_of(&client, id, account, may_be_retry, &left).await?;
            if parties.is_some() {
                break;
            }
        }
        let not_held = || {
            let message = format!("{account} has no hold {id}. It may have ended: {}", paxbank("holds").arg(account));
            CommandFailure { code: "not_held", status: 1, message }
        };
        let (from, to) = parties.ok_or_else(not_held)?;

        let from = if accounts.others().is_empty() { from.into() } else { accounts };
        let order = Order::of(OneLeg { from, to: to.into(), lookup: None, ..leg }).within(left());
        let ended = transfer::ask(&client, &order.prepare(&client).await, signals.next(), Typed::CommandLine).await?;

        if ended.refusal == Some(Refusal::NotHeld) && release.is_none() { Err(not_held()) } else { Ok(ended.finished) }
    }
}

/// Returns the payer and the payee of a hold, of which `account` is one.
async fn parties_of(
    client: &Client,
    id: TransferId,
    account: AccountId,
    may_be_retry: bool,
    left: impl Fn() -> Duration,
) -> Result<Option<(AccountId, AccountId)>, CommandFailure> {
    Ok(match client.open_hold(id, &[account], left()).await? {
        // The first try may have released another site's hold with this id.
        Some(hold) if may_be_retry && hold.from != account => Some((hold.from.whole(), hold.to)),
        Some(hold) => Some((hold.from, hold.to)),
        // The home of the account does not know unsettled holds of other sites, and a retry finds no open hold.
        None => client.parties_of_hold(id, account, left()).await?,
    })
}

/// Lists the open holds in which an account is the payer or the payee.
#[derive(Args)]
#[command(before_long_help = HOLDS_EXAMPLES, after_long_help = HOLDS_NOTES)]
pub(in crate::cli) struct ShowHolds {
    /// The account.
    pub(in crate::cli::commands) account: ShortName,
    #[command(flatten)]
    zone: Zone,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    pub(in crate::cli::commands) nodes: NodesArgs,
}

/// Formats a hold for people.
pub(in crate::cli::commands) fn line(Hold { id, from, to, amount, until_ms, note, .. }: &Hold, zone: &Zone) -> String {
    let note = note.as_deref().map_or_default(|note| format!(" ({})", printable(note)));
    let until = format!("{} ({})", zone.text(*until_ms), zone.name());
    format!(
        "{} holds {} for {} until {until}{note}  id {id}",
        account_text(*from),
        Unit::of(*from).show(*amount),
        to.whole()
    )
}

impl ShowHolds {
    pub(in crate::cli::commands) async fn run(self, output: Output) -> Result<Finished, CommandFailure> {
        let client = self.nodes.client()?;
        let account = client.full_name(self.account, self.deadline.deadline).await?;
        let page_after = |after| client.hold_page(account, after, PAGE, self.deadline.deadline);
        let FromNode { node, told: mut page } = page_after(None).await?;
        let height = page.height;
        let mut not_heard = BTreeSet::new();
        let head = [("account", json!(account)), ("node", json!(node))];
        let mut listing = Listing::begin(output.into(), &head, "holds");
        loop {
            not_heard.append(&mut page.not_heard);
            for hold in &page.holds {
                listing
                    .item(|| line(hold, &self.zone), || json::value(&json::HoldJson::new(hold, &UnitTable::current())));
            }
            if page.next.is_none() || !listing.is_read() {
                break;
            }
            page = match page_after(page.next).await {
                Ok(next) => next.told,
                Err(error) => return listing.fail(error.into()),
            };
        }
        if output == Output::Human && !not_heard.is_empty() {
            remark(format_args!("holds at {} are as of block {height}", nodes_text(&not_heard)));
        }
        let silent_sites = [("not_heard", json!(not_heard)), ("height", json!(height))];
        let tail = if not_heard.is_empty() { &[][..] } else { &silent_sites };
        Ok(listing.end_with(tail, &format!("Nothing is held (from node {node}).")))
    }
}
