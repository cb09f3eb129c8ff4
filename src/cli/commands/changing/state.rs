//! `paxbank freeze`, `close`, `reopen` and `replace`: change the state of an account.

use clap::Args;
use serde_json::Value;

use crate::cli::commands::money::transfer::{checked_reference, finished, parse_text};
use crate::cli::commands::shared::sending::{Typed, send_change};
use crate::cli::commands::{DeadlineArgs, NodesArgs, WaitArg};
use crate::cli::consent::Consent;
use crate::cli::signals::Signals;
use crate::cli::{CommandFailure, Finished, Output};
use crate::client::{AccountChange, ClientError, Order, Receipt, Refusal};
use crate::ledger::{AccountState, Details};
use crate::output::json::{OutcomeJson, ReachJson};
use crate::output::render::{EXTEND_ADVICE, action_text_of, details_text};
use crate::types::shell::paxbank;
use crate::types::text::printable;
use crate::types::{AccountId, NodeId, ShortName, TransferId, Unit, UnitTable, nodes_text};

pub(in crate::cli::commands) const FREEZE_EXAMPLES: &str = "Examples:
  paxbank freeze card1042@A           blocks a lost card
  paxbank freeze card1042@A --at B    blocks it at site B, while that site is offline";

pub(in crate::cli::commands) const FREEZE_NOTES: &str = "\
Any site can freeze an account, even while its home site is unreachable. The freeze applies there immediately, and at
the other sites once it is settled. The command lists the sites that it could not reach. Payments and holds that were
already approved stay valid. To undo a freeze, use paxbank reopen.

Exit status: 0 frozen, 1 refused, 2 usage error, 3 no node reachable and nothing sent, 4 outcome unknown: retry with
the printed id in --id.";

pub(in crate::cli::commands) const CLOSE_EXAMPLES: &str = "Examples:
  paxbank transfer alice@A A --all && paxbank close alice@A      pays out the balance, and closes the account";

pub(in crate::cli::commands) const CLOSE_NOTES: &str = "\
The account must have no funds, holds or unpaid advances, and its home site must be reachable. A payment that was
already on its way still arrives, and stays in the account until you run paxbank reopen.

Exit status: 0 closed, 1 refused, 2 usage error, 3 no node reachable and nothing sent, 4 outcome unknown: retry with
the printed id in --id.";

pub(in crate::cli::commands) const REOPEN_EXAMPLES: &str = "Examples:
  paxbank reopen card1042@A";

pub(in crate::cli::commands) const REOPEN_NOTES: &str = "\
Only the site that froze an account can lift that freeze, so the command asks all sites, and lists those that it could
not reach. Reopening a replaced card undoes its replacement, so the command asks first, and a script needs --yes. It
is refused while that card, or a card that it has replaced, has debts or holds.

Exit status: 0 reopened, 1 refused, 2 usage error or not confirmed, 3 no node reachable and nothing sent, 4 outcome
unknown, or an unreachable site keeps the account frozen: retry with the printed id in --id.";

const REPLACE_EXAMPLES: &str = "Examples:
  paxbank replace card1042@A card1043@A
  paxbank replace card1042@A card7@B --at B --wait local    at site B, while it is offline";

const REPLACE_NOTES: &str = "\
The old account is frozen. Each site repays the account's advances from its site balance, and moves the rest to the
new account. Offline sites, which the command lists, do so when they reconnect. Until the old account is reopened,
later top-ups, refunds, released holds and debts are forwarded too. Its payments can be refunded to the new account.

An unused new account gets exactly the old one's expiry date, and any other keeps its own if that is later. Packs keep
their dates, and refills into and out of the old account continue with the new one. If the new account does not exist
yet, the command checks the old one, and asks you to open the new one only if nothing else is in the way.

The command is safe to repeat. It requires permission to freeze the old account, and to debit both accounts.

Exit status: 0 success, 1 refused and nothing frozen, or replaced but a refill cannot follow, 2 usage error, 3 no node
reachable and nothing sent, 4 outcome unknown or not settled in time.";

/// Replaces a lost card.
#[derive(Args)]
#[command(before_long_help = REPLACE_EXAMPLES, after_long_help = REPLACE_NOTES)]
pub(in crate::cli) struct ReplaceAccount {
    /// The account of the lost card.
    pub(in crate::cli::commands) old: ShortName,
    /// The account of the new card, which must be open.
    pub(in crate::cli::commands) new: ShortName,
    #[command(flatten)]
    change: StateArgs,
}

/// Opens a frozen or closed account again.
#[derive(Args)]
pub(in crate::cli) struct ReopenAccount {
    #[command(flatten)]
    pub(in crate::cli::commands) state: SetState,
    /// Do not ask before undoing the replacement of a lost card.
    #[arg(long)]
    yes: bool,
}

/// Freezes an account, closes it, or opens it again.
#[derive(Args)]
pub(in crate::cli) struct SetState {
    /// The account.
    pub(in crate::cli::commands) account: ShortName,
    #[command(flatten)]
    change: StateArgs,
}

#[derive(Args)]
struct StateArgs {
    /// Ask only this site [default: chosen automatically].
    #[arg(long, value_name = "NODE")]
    at: Option<NodeId>,
    #[command(flatten)]
    change: ChangeArgs,
}

/// The flags of any change of an account.
#[derive(Args)]
pub(in crate::cli::commands) struct ChangeArgs {
    /// The id of the change, a ULID. To retry an earlier request safely, pass its id [default: a new id].
    #[arg(long, value_name = "ULID")]
    pub(in crate::cli::commands) id: Option<TransferId>,
    /// An idempotency key of up to 64 bytes. A retry with the same reference returns the first answer.
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    #[arg(allow_hyphen_values = true, value_parser = parse_text)]
    pub(in crate::cli::commands) reference: String,
    /// How long to wait.
    #[arg(long, value_enum, default_value_t = WaitArg::Settled)]
    pub(in crate::cli::commands) wait: WaitArg,
    #[command(flatten)]
    pub(in crate::cli::commands) deadline: DeadlineArgs,
    #[command(flatten)]
    pub(in crate::cli::commands) nodes: NodesArgs,
}

impl ChangeArgs {
    /// Gives an order the values of these flags, except for the deadline, which begins with the first look-up.
    pub(in crate::cli::commands) fn apply(&self, mut order: Order<AccountChange>) -> Order<AccountChange> {
        order.legs.id = self.id;
        order.reference(&self.reference).waiting(self.wait.into())
    }
}

impl SetState {
    pub(in crate::cli::commands) fn nodes(&self) -> &NodesArgs {
        &self.change.change.nodes
    }

    pub(in crate::cli::commands) async fn run(self, state: AccountState) -> Result<Finished, CommandFailure> {
        self.change.run(self.account, state, None).await
    }
}

impl ReopenAccount {
    pub(in crate::cli::commands) async fn run(self, output: Output) -> Result<Finished, CommandFailure> {
        if !self.yes {
            self.confirm_if_replaced(output).await?;
        }
        self.state.run(AccountState::Open).await
    }

    /// Asks before a replacement is undone. The reopening has its own deadline, because the answer may take long.
    async fn confirm_if_replaced(&self, output: Output) -> Result<(), CommandFailure> {
        let SetState { account, change: StateArgs { at, change } } = &self.state;
        let client = change.nodes.client()?;
        let left = change.deadline.start();
        let account = client.full_name(*account, left()).await?;
        let Some(balance) = client.balance_if_replaced(account, *at, left()).await? else { return Ok(()) };

        let new = balance.replaced_by.map_or_else(|| "another card".to_owned(), |new| new.to_string());
        let cause = format!(
            "{account} was replaced by {new}. Reopening it undoes the replacement: whoever has the old card can pay \
             with it again, and its later refunds and top-ups no longer reach the new card."
        );
        Consent::Required(output).confirm(&cause, "Reopen it anyway?")
    }
}

impl ReplaceAccount {
    pub(in crate::cli::commands) fn nodes(&self) -> &NodesArgs {
        &self.change.change.nodes
    }

    pub(in crate::cli::commands) async fn run(self) -> Result<Finished, CommandFailure> {
        self.change.run(self.old, AccountState::Frozen, Some(self.new)).await
    }
}

impl StateArgs {
    async fn run(
        self,
        account: ShortName,
        state: AccountState,
        successor: Option<ShortName>,
    ) -> Result<Finished, CommandFailure> {
        let change = &self.change;
        let client = &change.nodes.client()?;
        let left = change.deadline.start();
        let account = client.full_name(account, left()).await?;
        let successor = match successor {
            Some(new) => Some(client.full_name(new, left()).await?),
            None => None,
        };
        let reference = checked_reference(&change.reference)?;
        let order = successor.map_or_else(|| Order::set_state(account, state), |new| Order::replace(account, new));
        let order = change.apply(self.at.into_iter().fold(order, Order::<AccountChange>::at)).within(left());

        let details = Details { successor: successor.map(Box::new), ..Details::default() };
        let what = action_text_of(&order.action()) + &details_text(Some(&details));
        let mut signals = Signals::new()?;
        let (id, result) = send_change(client, &order, Typed::CommandLine, signals.next()).await?;

        let reach = result
            .as_ref()
            .map_or_default(|receipt| OutcomeJson::of(id, receipt, account, &UnitTable::current()).reach);
        if let (Err(error @ ClientError::Conflict(_)), Some(reference), None) = (&result, &reference, change.id) {
            let message = format!(
                "The reference {} was already used by {account} for a different change. Nothing was changed.",
                printable(reference)
            );
            return Err(CommandFailure { message, ..error.clone().into() });
        }
        let present = result.as_ref().ok().and_then(|receipt| receipt.state).filter(|present| *present != state);
        let replacement = successor.zip(result.as_ref().ok());
        let moved = replacement.and_then(|(new, receipt)| successor_text(account, new, self.at, receipt));
        let next_steps = replacement.and_then(|(_, receipt)| steps_for_expired_card(account, self.at, receipt));
        let mut finished = finished(&what, id, account, order.wait, result, Typed::CommandLine)?;

        let unchanged = present.map(|present| format!("Nothing has changed now: the account is {}.", present.name()));
        let reached = reach_text(&reach, account, state);
        let remark = if reach.is_incomplete() { reached.or(unchanged) } else { unchanged.or(reached) };
        if let Some(report) = &mut finished.report {
            if let Some(steps) = next_steps {
                let with_steps = |text: &str| text.replace(EXTEND_ADVICE, &steps);
                report.human = with_steps(&report.human);
                if let Some(Value::String(message)) = report.json.pointer_mut("/reason/message") {
                    *message = with_steps(message);
                }
            }
            for line in moved.into_iter().chain(remark).chain(refill_lines(&reach)) {
                report.human.push_str(&format!("\n{line}"));
            }
        }

        Ok(match finished.status {
            _ if reach.is_incomplete() => Finished { status: 4, ..finished },
            0 if !reach.stranded_refills.is_empty() => Finished { status: 1, ..finished },
            _ => finished,
        })
    }
}

/// Returns the lines about the refills that a replacement affects.
fn refill_lines(reach: &ReachJson) -> impl Iterator<Item = String> {
    let following = reach.now_refills.iter().map(|account| format!("The new card now refills {account}."));
    following.chain(reach.stranded_refills.iter().map(|refill| refill.message.clone()))
}

/// Returns the advice for a lost card that cannot be replaced, because it has expired.
fn steps_for_expired_card(old: AccountId, at: Option<NodeId>, receipt: &Receipt) -> Option<String> {
    if receipt.refusal()? != (Refusal::AccountExpired { account: Some(old.whole()) }) {
        return None;
    }

    let freeze = paxbank("freeze").arg(old).option_if("at", at);
    let extend = paxbank("expire").arg(old).option("on", "DAY").option_if("at", at);
    Some(format!(
        "Nothing was changed. Freeze the lost card before you extend it, so that its finder cannot pay with it: \
         {freeze} && {extend}. Then repeat this command."
    ))
}

/// Returns a line about the new account of a replacement, or the command that helps after its refusal.
fn successor_text(old: AccountId, new: AccountId, at: Option<NodeId>, receipt: &Receipt) -> Option<String> {
    match receipt.refusal() {
        Some(Refusal::UnknownAccount { account }) => {
            let open = paxbank("open").arg(new);
            return (account == new).then(|| format!("Nothing is frozen or moved. To open the new account: {open}"));
        }
        Some(Refusal::ReplacementLimit { .. }) => {
            let freeze = paxbank("freeze").arg(old).option_if("at", at);
            return Some(format!("Nothing is frozen or moved. To stop the lost card: {freeze}"));
        }
        _ => {}
    }

    let has = Unit::of(new).show(receipt.balance?.amount);
    let is_all = receipt.not_heard.is_empty() && receipt.out_of_reach.is_empty() && receipt.left_behind.is_none();
    Some(format!("{new} has {has}.{}", if is_all { "" } else { " Any further money follows by itself." }))
}

/// Returns what people must know about the sites that an approved change has not reached.
fn reach_text(reach: &ReachJson, account: AccountId, state: AccountState) -> Option<String> {
    let sites = nodes_text(&reach.not_heard);
    Some(match (reach.not_heard.first(), reach.still_frozen) {
        (None, false) => return None,
        (None, true) => {
            format!("Another site keeps the account frozen. To ask all sites: {}", paxbank("reopen").arg(account))
        }
        (Some(site), _) if state == AccountState::Frozen => {
            let money = reach
                .can_still_pay
                .map_or_else(|| "an unknown sum".to_owned(), |sum| Unit::of(account).show(sum).to_string());
            format!(
                "Unreachable: {sites}. Until the freeze arrives there, {money} can still be paid, including known \
                 advance limits. To freeze the account at a site that is running but offline: {}",
                paxbank("freeze").arg(account).option("at", site)
            )
        }
        (Some(_), _) if state == AccountState::Closed => {
            format!("Unreachable: {sites}. Funds that were paid in there stay in the account, unless it is replaced.")
        }
        (Some(_), true) => {
            format!(
                "Unreachable: {sites}. The account may still be frozen. Run this command again when all sites respond."
            )
        }
        (Some(_), false) => format!("Unreachable: {sites}. A freeze that was made there still applies."),
    })
}
