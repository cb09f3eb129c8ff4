//! `paxbank transfer`: moves money, once.

use std::sync::OnceLock;
use std::time::Duration;

use crate::cli::commands::shared::giving_up::{explain_giving_up, give_up_command};
use crate::cli::commands::shared::metadata::MetadataArgs;
use crate::cli::commands::shared::quorum::advice_on_quorum;
use crate::cli::commands::shared::sending::{
    IdPrinter, Typed, TypedAmount, interrupted_early, look_up_command, nothing_sent, parse_amount, unit_of,
    unless_interrupted,
};
use crate::cli::commands::shared::{debt_advice, debt_history, suggestions};
use crate::cli::commands::{DeadlineArgs, NodesArgs, WaitArg};
use crate::cli::signals::Signals;
use crate::cli::{CommandFailure, Finished, Report};
use crate::client::{
    CheckedLeg, Client, ClientError, HoldState, Intent, OneLeg, Order, Outcome, PreparedLeg, Receipt, Refusal, Unknown,
    Why,
};
use crate::ledger::kind::RequestKind;
use crate::ledger::{Action, Details, Manner, Metadata, Price, Wait};
use crate::output::json;
use crate::output::render::{
    details_text, held_text, outcome_text, receipt_lines, refunded_text, request_text_of, rest_text,
};
use crate::types::shell::{option, paxbank};
use crate::types::text::printable;
use crate::types::{AccountId, Amount, NodeId, ShortList, TransferId, UnitTable};
use clap::Args;

const EXAMPLES: &str = "Examples:
  export PAXBANK_NODES=127.0.0.1:8001,127.0.0.1:8002,127.0.0.1:8003
  paxbank transfer A B 250
  paxbank transfer A B 20 --wait settled --deadline 30s
  paxbank transfer A B 20 --reference R-1042       pays invoice R-1042 once, however often it is repeated
  paxbank transfer ann@A api@B 12 --metadata model=large      attaches a pair by which payments filters and totals
  paxbank transfer cash card-7 50 --till B --open --reference N-1      a till of B sells a new card
  paxbank transfer B A 5 --for ID      refunds 5 of the payment with this id
  paxbank transfer card@A shop@B --up-to 50      pays up to 50, and prints the amount still due
  paxbank transfer promo-ann@A,ann@A shop@B 50      uses the promotion first, then ann's own funds
  paxbank transfer shop@B promo-ann@A,ann@A 20 --for ID      refunds them, the last payer first
  paxbank transfer plans@A ann@A --fill-to 100 --reference ann-2027-01      tops ann up to 100, once
  paxbank transfer lost@A new@A --all      moves the whole balance, even if lost@A is frozen
  paxbank transfer alice@A shop@B 5 --at B      site B approves, even if A is unreachable
  paxbank transfer alice@A shop@B 5 --at B --alone --reference R-7      B approves locally, even offline
  paxbank transfer shop@B alice@A 5 --at B --to-at B --alone      a top-up that alice can spend at B right away
  paxbank transfer A B 20 --id ID      retries with the printed id, without paying twice";

const NOTES: &str = "\
Send the same --reference and the same --id until the payment is approved or refused. To try again after a refusal,
keep the reference and take a new id. The id is printed on stderr before anything is sent.

A reference is an idempotency key: each account can use it only once. Repeating it pays nothing and returns the first
outcome, or a conflict if the payee or the amount differs. A refund goes from the payee back to the payer, and all
refunds together never exceed the payment.

With --up-to, an account with less than the amount pays all that it has, and only an empty account is refused. Held
funds are not used. Funds at other sites are used if they arrive within 1.5 seconds. A retry prints the first amount.

A payment can have up to 8 payers, which must share a unit and either a home site or the site in --at. Frozen and
closed payers are skipped. --fill-to and --all may pay 0, which still uses up the reference. They wait up to 5 seconds
for other sites, and report any funds that were unreachable.

With --at, that site pays from its site balance, which is the portion of the account's funds that it may spend. If
that is not enough, it fetches more from the other sites. The same id at another site is a different payment. A
payment with a reference is approved by the account's home site instead, unless the home is unavailable. If the home
has just paid the reference or is offline, it can be paid twice, which paxbank find reports. A retry with --id gets
its answer from the site that knows the id.

With --alone, the site in --at approves the payment locally, even if it has a reference. It waits up to 3 seconds for
funds from other sites, or 8 on a slow connection, and not at all if it knows that it is offline. Retry such a payment
only at the same site. For a top-up or a refund, also pass that site to --to-at.

If the site has not decided by the deadline, it refuses the payment permanently, even while it is offline. The command
waits up to 5 seconds longer for that answer.

Exit status: 0 approved, 1 refused, 2 usage error, 3 no node reachable and nothing sent, 4 outcome unknown (also after
Ctrl-C), or not settled in time with --wait settled. After status 4, retry with the printed id in --id, look it up with
paxbank outcome, or repeat the command with --give-up and that id to prevent the payment.";

/// Pays from one account to another (alias: pay).
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct MakeTransfer {
    /// The account to debit, as NAME@SITE. A is short for A@A, the account of node A itself. Several accounts,
    /// separated by commas, pay in that order.
    pub(in crate::cli::commands) from: ShortList,
    /// The account to credit. For a refund, the payers as the original payment listed them.
    pub(in crate::cli::commands) to: ShortList,
    /// The amount, such as 12.50 if the bank's unit is EUR:2, or a whole number if it has no unit.
    #[arg(value_parser = parse_amount, allow_negative_numbers = true, required_unless_present_any = ["fill_to", "all"])]
    amount: Option<TypedAmount>,
    /// Instead of a fixed amount, top the payee up to this total across all sites.
    #[arg(long, value_name = "TOTAL", value_parser = parse_amount, allow_negative_numbers = true)]
    #[arg(conflicts_with = "amount")]
    fill_to: Option<TypedAmount>,
    /// Instead of a fixed amount, pay everything that the account can spend at all sites. This also empties a frozen
    /// account if the client may freeze it, and refunds of its payments can then go to the payee.
    #[arg(long, conflicts_with_all = ["amount", "fill_to"])]
    all: bool,
    /// Pay as much of the amount as the account has, and print the amount still due. A refund skips closed accounts.
    #[arg(long)]
    up_to: bool,
    /// The site that approves the payment, from its site balance [default: the account's home site].
    #[arg(long, value_name = "NODE")]
    at: Option<NodeId>,
    /// The site where the payee receives the money, and can spend it immediately [default: the payee's home site].
    #[arg(long, value_name = "NODE")]
    to_at: Option<NodeId>,
    /// Approve locally at the site in --at, even with a reference, and do not wait for unreachable sites.
    #[arg(long, requires = "at")]
    alone: bool,
    /// Open the payee first, under the same reference. It must be new, or a card whose sale was refused or voided.
    #[arg(long)]
    open: bool,
    /// The id of the payment, a ULID. To retry an earlier request safely, pass its id [default: a new id].
    #[arg(long, value_name = "ULID")]
    id: Option<TransferId>,
    /// An idempotency key of up to 64 bytes, such as an invoice number. Each account can use it once.
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    #[arg(allow_hyphen_values = true, value_parser = parse_text)]
    reference: String,
    /// A note on the payment, up to 140 bytes.
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    #[arg(allow_hyphen_values = true, value_parser = parse_text)]
    note: String,
    #[command(flatten)]
    metadata: MetadataArgs,
    /// The id of the payment to refund, in full or in part. paxbank refund does this without account names.
    #[arg(long = "for", value_name = "ULID")]
    refund_of: Option<TransferId>,
    /// The id of the hold to pay from, which ends it for all its payers. The payers that you name pay first.
    #[arg(long, value_name = "ULID", conflicts_with = "refund_of")]
    from_hold: Option<TransferId>,
    /// How long to wait. If an approved payment is not settled in time, the exit status is 4.
    #[arg(long, value_enum, default_value_t)]
    wait: WaitArg,
    #[command(flatten)]
    attempt: AttemptArgs,
    #[command(flatten)]
    pub(in crate::cli::commands) nodes: NodesArgs,
}

/// The flags of one attempt at a payment, a hold or a refund.
#[derive(Args)]
pub(in crate::cli::commands) struct AttemptArgs {
    /// Give up on this request, whose outcome is unknown. Also pass the id of the earlier attempt in --id. This never
    /// pays: it prints the approval of an earlier attempt, or else a refusal.
    #[arg(long)]
    give_up: bool,
    #[command(flatten)]
    deadline: DeadlineArgs,
}

impl AttemptArgs {
    pub(in crate::cli::commands) fn order(&self, leg: OneLeg) -> Order {
        let order = Order::of(leg).within(self.deadline.deadline);
        if self.give_up { order.give_up() } else { order }
    }
}

/// Accepts any text but a flag. A flag after `--note` means that the text was forgotten, or that a variable was empty.
pub(in crate::cli::commands) fn parse_text(text: &str) -> Result<String, &'static str> {
    let is_flag = |word: &str| {
        let name = word.split('=').next().unwrap_or_default();
        name.starts_with(|c: char| c.is_ascii_lowercase()) && name.bytes().all(|b| b.is_ascii_lowercase() || b == b'-')
    };
    match text.strip_prefix("--").is_some_and(is_flag) {
        true => Err("the value is missing. If it really starts with two hyphens, put a space in front"),
        false => Ok(text.to_owned()),
    }
}

impl MakeTransfer {
    pub(in crate::cli::commands) async fn run(self) -> Result<Finished, CommandFailure> {
        let client = self.nodes.client()?;
        let Self { id, at: site, to_at: payee_site, refund_of, from_hold, .. } = self;
        let price = match (&self.amount, &self.fill_to) {
            (Some(_), _) => Price::Fixed,
            (None, Some(_)) => Price::FillTo,
            (None, None) => Price::All,
        };
        let manner = Manner { is_up_to: self.up_to && !self.all, is_alone: self.alone };
        let details = Details { refund_of, from_hold, metadata: self.metadata.for_payment()?, ..Details::default() };
        let leg = OneLeg::new(self.from.0, self.to.0, Amount::new(u64::MAX));
        let mut leg = OneLeg { id, site, payee_site, price, manner, details, opens_payee: self.open, ..leg };
        leg.add_texts(Details::new(&self.reference, &self.note, None));
        send_typed(&client, self.attempt.order(leg), self.amount.or(self.fill_to), Some(self.wait)).await
    }
}

/// Returns the reference of an opening or a change of state, unless it is blank.
pub(in crate::cli::commands) fn checked_reference(text: &str) -> Result<Option<Box<str>>, CommandFailure> {
    Details::new(text, "", None).map(|texts| texts.reference).map_err(|error| CommandFailure::usage(error.to_string()))
}

/// Gives a leg its long form and the amount that was typed, and sends it. By default, only a hold waits for its block.
pub(super) async fn send_typed(
    client: &Client,
    mut order: Order,
    amount: Option<TypedAmount>,
    wait: Option<WaitArg>,
) -> Result<Finished, CommandFailure> {
    // The typed amount is read later, in the unit of the payer.
    if let Some(lookup) = &mut order.legs.lookup {
        lookup.lacks_amount &= amount.is_none();
    }
    let mut signals = Signals::new()?;
    let mut prepared = unless_interrupted(order.prepare(client), signals.next()).await?;
    prepared.wait_for(wait.map(Wait::from));
    // Wrong use is reported also if no node can be reached.
    prepared.leg.check(|_| 0.into())?;

    // The unit is needed also without an amount, because the result is printed in it.
    let unit = unit_of(client, Some(prepared.leg.from.first()), prepared.delivery.left(), signals.next()).await?;
    if let Some(typed) = amount {
        prepared.leg.to_mut().amount = typed.in_unit(unit)?;
    }
    if prepared.leg.kind.is_hold() && prepared.leg.amount == Amount::ZERO {
        return Err(CommandFailure::usage(
            "The amount of a hold must be more than 0. To end a hold, use paxbank release.",
        ));
    }

    let result = ask(client, &prepared, signals.next(), Typed::CommandLine).await;
    if order.intent == Intent::GiveUp {
        explain_giving_up(result, order.legs.id.is_some())
    } else {
        Ok(result?.finished)
    }
}

/// The report on an order that was sent, with the reason if it was refused.
pub(in crate::cli::commands) struct OrderReport {
    pub(in crate::cli::commands) finished: Finished,
    pub(in crate::cli::commands) refusal: Option<Refusal>,
}

/// Sends an order with one leg to the site that decides it, and stops waiting after `stop`.
pub(in crate::cli::commands) async fn ask<T>(
    client: &Client,
    prepared: &PreparedLeg<'_>,
    stop: impl Future<Output = T>,
    typed: Typed,
) -> Result<OrderReport, CommandFailure> {
    let asked = &*prepared.leg;
    let given = asked.id;
    let wait = prepared.delivery.wait;

    let printer = IdPrinter::new(typed);
    let under_way = OnceLock::new();
    let print = |leg: &CheckedLeg, event| {
        under_way.get_or_init(|| leg.clone());
        printer.print(event, leg.action().account());
    };
    let (ref order, (id, result)) = tokio::select! {
        biased;
        sent = prepared.send(&print) => sent?,
        _ = stop => (under_way.get().cloned().ok_or_else(interrupted_early)?, printer.after_interrupt(client)?),
    };

    // Any site may make a payment with a reference, so the messages name the account.
    let CheckedLeg { to, amount, ref details, .. } = *order;
    let from = order.action().account();
    // A *routed payment* has a reference and names a site. The account's home decides it, or another site stands in.
    let is_order = order.is_order_at_site();
    let other_site = if is_order { paying_part(&result) } else { None };
    let what = match (other_site, paying_part(&result)) {
        (Some(from), _) => describe(order, Action::Transfer { from, to, amount }),
        (None, Some(from)) if order.kind.replaced_hold().is_some() => {
            describe(order, Action::Hold { from, to, amount })
        }
        _ => describe(order, order.action()),
    };

    // If another site stood in for the home, the advice names it. A retry that names that site is not paid elsewhere,
    // even while the site is silent (S10).
    let stand_in =
        result.as_ref().ok().and_then(|receipt| receipt.payer).filter(|payer| is_order && payer.is_remote_part());
    let refusal = result.as_ref().ok().and_then(Receipt::refusal);
    let mut advice = match (&result, refusal.clone()) {
        (Ok(Receipt { outcome: Outcome::Unknown(unknown), not_heard, .. }), _)
            if unknown.why != Why::Expired && not_heard.is_empty() =>
        {
            advice_on_ending(order, unknown.id, &unknown.why, typed)
        }
        // Users cannot open a remote part: only its site can.
        (Ok(Receipt { obstacle: None, .. }), Some(Refusal::UnknownAccount { account }))
            if !account.is_remote_part() =>
        {
            advice_on_missing(client, account, prepared.delivery.left(), typed).await.unwrap_or_default()
        }
        (Ok(Receipt { paid_before: Some(_), .. }) | Err(_), _) => String::new(),
        (Ok(_), _) => other_site.and_then(|part| stand_in_warning(order, part.home())).unwrap_or_default(),
    };
    if let Ok(Receipt { outcome: Outcome::Approved(approval), .. }) = &result
        && wait == Wait::Settled
        && approval.height.is_none()
    {
        advice.extend(advice_on_quorum(client, approval.origin).await);
    }
    if let Ok(receipt) = &result {
        advice.extend(debt_history::advice_on_refund(client, order, receipt).await);
    }
    if let Ok(receipt) = &result
        && order.price == Price::All
    {
        let payers: Vec<_> = order.payers().map(|payer| payer.whole()).collect();
        debt_advice::print_after_pay_out(client, &payers, receipt, prepared.delivery.left()).await;
    }

    let mut finished = match (result, details.reference.as_deref()) {
        (Err(ClientError::Conflict(_)), Some(reference)) if given.is_none() && asked.kind.is_hold() => {
            let message = format!(
                "Reference {} was already used by {from} for a different hold. Nothing was held.",
                printable(reference)
            );
            return Err(CommandFailure { message, ..ClientError::Conflict(id).into() });
        }
        (Err(ClientError::Conflict(_)), Some(reference)) if given.is_none() => {
            let find = paxbank("find").option("reference", reference);
            let reference = printable(reference);
            let message = format!(
                "Reference {reference} was already used by {from} for a different payment. Nothing was paid. To see \
                 that payment: {find}"
            );
            return Err(CommandFailure { message, ..ClientError::Conflict(id).into() });
        }
        (result, _) => {
            // A payment from a hold is found again without naming its site.
            let uses_hold = details.from_hold.or(order.kind.replaced_hold()).is_some();
            let named_part = (from.is_remote_part() && !uses_hold).then_some(from);
            let remote_part = stand_in.or(named_part);
            let site = if order.manner.is_alone { None } else { remote_part.map(|remote_part| remote_part.home()) };
            finished_for(Some(order), &what, RequestKey { id, from, site }, wait, result, typed)?
        }
    };
    if let Some(report) = &mut finished.report {
        report.human.push_str(&advice);
    }
    Ok(OrderReport { finished, refusal })
}

/// Describes a leg for people.
fn describe(leg: &CheckedLeg, action: Action) -> String {
    let replaced = leg.kind.replaced_hold().map_or_default(|old| format!(" instead of {old}"));
    // A retry keeps the metadata of the first attempt, so this request cannot tell what is stored.
    let details = Details { metadata: Metadata::default(), ..leg.details.clone() };
    request_text_of(leg, &action) + &details_text(Some(&details)) + &replaced
}

/// Returns a line of advice for a request that was interrupted, or whose deadline passed without an answer.
fn advice_on_ending(leg: &CheckedLeg, id: TransferId, why: &Why, typed: Typed) -> String {
    let details = &leg.details;

    // Cancelling covers only one id, and an earlier attempt with the same reference has another.
    let is_release = RequestKind::of(details, leg.amount).is_release();
    let has_flag = typed == Typed::CommandLine && !is_release;
    let remedy = match has_flag && (details.reference.is_some() || *why == Why::Interrupted) {
        true => give_up_command(id),
        false => paxbank("cancel").arg(id).account(leg.action().account()).to_string(),
    };
    format!("\nTo prevent the payment, unless it is already made: {remedy}")
}

/// Returns the remote part that an approved request has used, if a site other than the account's home approved it.
fn paying_part(result: &Result<Receipt, ClientError>) -> Option<AccountId> {
    let approved = result.as_ref().ok().filter(|receipt| matches!(receipt.outcome, Outcome::Approved(_)));
    approved?.payer.filter(|payer| payer.is_remote_part())
}

/// Returns a warning if `site` has paid a reference in place of the first of the payers' homes (S10).
fn stand_in_warning(order: &CheckedLeg, site: NodeId) -> Option<String> {
    let home = order.payers().map(|payer| payer.whole().home()).min()?;
    if site == home {
        return None;
    }
    Some(format!("\n{site} approved this payment in place of {home}. Repeat it only with its id and --at {site}."))
}

/// Returns a line of advice for an account that does not exist.
async fn advice_on_missing(client: &Client, account: AccountId, within: Duration, typed: Typed) -> Option<String> {
    let nodes = client.nodes(within).await.ok()?;
    let names: Vec<_> = nodes.keys().map(NodeId::as_str).collect();
    let has_home = nodes.contains_key(&account.home()) || client.heirs().contains_key(&account.home());
    Some(match (has_home, typed) {
        (false, _) => {
            let question = suggestions::did_you_mean(client, account).await.map(|question| format!(" {question}"));
            let question = question.unwrap_or_default();
            format!("\nNo node has the name {}; this bank has {}.{question}", account.home(), names.join(", "))
        }
        (true, Typed::CommandLine) => format!("\nTo open that account: {}", paxbank("open").arg(account)),
        (true, Typed::Script | Typed::Prompt) => format!("\nTo open that account: open {account}"),
    })
}

/// Returns the report on a request for people and programs, with its exit status.
pub(in crate::cli::commands) fn finished(
    what: &str,
    id: TransferId,
    from: AccountId,
    wait: Wait,
    result: Result<Receipt, ClientError>,
    typed: Typed,
) -> Result<Finished, CommandFailure> {
    finished_for(None, what, RequestKey { id, from, site: None }, wait, result, typed)
}

/// The facts with which a user asks for the outcome of a request again.
#[derive(Clone, Copy)]
struct RequestKey {
    id: TransferId,
    from: AccountId,
    /// The site that a retry must name, if any.
    site: Option<NodeId>,
}

/// Like [`finished`]. The approval of a `leg` has its content, as it has over HTTP.
fn finished_for(
    leg: Option<&CheckedLeg>,
    what: &str,
    request: RequestKey,
    wait: Wait,
    result: Result<Receipt, ClientError>,
    typed: Typed,
) -> Result<Finished, CommandFailure> {
    let RequestKey { id, from, site } = request;
    let receipt = &result.map_err(|error| {
        let is_home = matches!(error, ClientError::NoNode(_));
        let failure = nothing_sent(error);
        let home = if is_home { format!("node {}: ", from.home()) } else { String::new() };
        CommandFailure { message: home + &failure.message, ..failure }
    })?;

    let mut outcome = json::OutcomeJson::of(id, receipt, from, &UnitTable::current());
    outcome.note_wait(wait);
    let mut text = sentence(&outcome);
    if receipt.hold_state != Some(HoldState::Open) {
        text.push_str(&held_text(&outcome));
    }
    if receipt.is_approved()
        && let Some(leg) = leg
    {
        outcome =
            outcome.answering((&leg.action(), Some(&leg.details)), receipt.payer, &UnitTable::current()).of_leg(leg);
    }

    // A void may have been repeated under another id.
    let id = if receipt.is_approved() { id } else { outcome.id };
    // The first of several payers may have paid nothing, so an id is looked up without it.
    let has_one_payer = leg.is_none_or(|leg| leg.payers().count() == 1);
    let look_up = look_up_command(id, has_one_payer.then_some(from));
    let again = match (typed, site) {
        (Typed::CommandLine, Some(site)) => format!(
            "Retry with {} and --id {id}, because another site could pay it a second time. Or look it up with: \
             {look_up}",
            option("at", site)
        ),
        (Typed::CommandLine, None) => {
            format!("Retry the same command with --id {id}, or look it up with: {look_up}")
        }
        (Typed::Script | Typed::Prompt, _) => format!("Look up the outcome with: outcome {id}"),
    };

    let (status, advice) = match &receipt.outcome {
        // The approval is final, but the settlement did not come in time.
        Outcome::Approved(_) if outcome.reason.is_some() => {
            text.push_str(", not yet settled");
            if let Some(message) = outcome.reason.as_mut().and_then(|reason| reason.message.as_mut()) {
                message.push_str(&format!(" {again}"));
            }
            (4, Some(again))
        }
        Outcome::Approved(_) => (0, None),
        Outcome::Refused(_) => (1, None),
        Outcome::Unknown(Unknown { why: Why::Expired, .. }) if typed == Typed::CommandLine => {
            (4, Some(format!("Look it up with: {look_up}")))
        }
        Outcome::Unknown(_) => (4, Some(again)),
    };

    let advice = advice.map_or_default(|advice| format!("\n{advice}"));
    let human = format!("{what}  {text}\nid {}{}{advice}", outcome.id, receipt_lines(&outcome));
    Ok(Finished { report: Some(Report { human, json: json::value(&outcome) }), status })
}

/// Formats the outcome of a request for people.
pub(in crate::cli::commands) fn sentence(outcome: &json::OutcomeJson) -> String {
    let text = outcome_text(outcome);
    let facts = rest_text(outcome) + &refunded_text(outcome);

    // The facts continue the last sentence of a refusal.
    if facts.is_empty() { text } else { format!("{}{facts}", text.trim_end_matches('.')) }
}
