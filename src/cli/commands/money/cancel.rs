//! `paxbank cancel`: cancels a payment for good, or reports that it was approved.

use std::time::Duration;

use clap::Args;

use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::{CommandFailure, Finished, Report};
use crate::client::{ClientError, Payer};
use crate::output::json::{self, OutcomeCode};
use crate::output::render::{account_text, outcome_text, refunded_text, request_text, rest_text};
use crate::types::shell::paxbank;
use crate::types::text::followed_by;
use crate::types::{NodeId, ShortList, TransferId, UnitTable};

const EXAMPLES: &str = "Examples:
  paxbank cancel ID A                  ID as printed by paxbank transfer; A is the paying account
  paxbank cancel ID alice@A --at B     a payment that was sent with --at B: only B is asked";

const NOTES: &str = "\
Use this command when the outcome of a payment is unknown. Afterwards, every site refuses requests of this account
with this id, including those still in transit. A payment that was already approved stays approved, so refund it
instead.

If the payment had a reference, omit --at, because a site other than the one that you named may have approved it.

Exit status: 0 the payment will never be executed, 1 it was already approved, 2 usage error or the id belongs to
another account, 3 no site reachable and nothing cancelled, 4 a site did not respond and may still make the payment:
run the same command again.";

/// Time limit for looking up the request that used the id.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// Cancels a payment, unless it was already approved.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct CancelTransfer {
    /// The payment's id, or its Idempotency-Key if that is a ULID or a UUID of version 7. A reference cannot be cancelled.
    #[arg(value_parser = |text: &str| text.parse().map(|id: TransferId| (id, text.to_owned())))]
    id: (TransferId, String),
    /// The paying account. If there were several payers, give the list or any one of them.
    from: ShortList,
    /// Ask only this site, to which the payment was sent, and treat its answer as final. Omit this flag for a payment
    /// with a reference [default: ask all sites].
    #[arg(long, value_name = "NODE")]
    at: Option<NodeId>,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl CancelTransfer {
    pub(in crate::cli::commands) async fn run(self) -> Result<Finished, CommandFailure> {
        let (id, key) = self.id;
        let client = self.nodes.client()?;
        let within = self.deadline.deadline;
        let accounts = client.full_names(&self.from, within).await?;
        let from = accounts.first();
        let at = self.at;
        let payers = Payer::of_list(&accounts, at).map_err(|error| CommandFailure::usage(error.to_string()))?;

        let cancelled = async {
            for account in accounts.iter() {
                client.check_node(account.home(), within).await?;
            }
            client.cancel_each(id, &payers, within).await
        };
        let receipt = cancelled.await.map_err(|error| {
            if matches!(error, ClientError::UnknownNode(_)) {
                return CommandFailure::from(error);
            }
            let failure = CommandFailure::from(error);
            let site = at.unwrap_or(from.home());
            let advice = format!(
                "Nothing was cancelled, so the payment may still be made. Try again when node {site} responds."
            );
            let message = followed_by(&failure.message, &advice);
            CommandFailure { message, ..failure }
        })?;

        // The key may be a reference that only looks like an id. Cancelling the id has not stopped that payment.
        if !receipt.is_approved()
            && let Some(objection) = client.objection_to_cancelling(&key, &accounts).await
        {
            return Err(CommandFailure::usage(objection));
        }

        let findings = client.search_id(id, Payer::Any, LOOKUP_TIMEOUT).await.ok();
        let outcome = json::OutcomeJson::of_cancelling(&client, id, from, &payers, &receipt, findings.as_ref()).await;
        // The id may belong to a payment out of another account: then the user has named the wrong payer.
        let uses = findings.iter().flat_map(|findings| &findings.found).filter(|found| !found.was_never_seen());
        let (own, others): (Vec<_>, Vec<_>) =
            uses.partition(|found| accounts.iter().any(|account| account.whole() == found.from.whole()));
        let other = others.into_iter().find(|found| !found.only_names_payer());
        if !receipt.is_approved()
            && own.is_empty()
            && let Some(other) = other
        {
            let asked = request_text(&json::OutcomeJson::found(other, &UnitTable::current()));
            let account = other.from.whole();
            let from = account_text(from);
            return Err(CommandFailure::usage(format!(
                "No payment from {from} has the id {id}, and none will. That id belongs to {asked}. To cancel it: {}",
                paxbank("cancel").arg(id).arg(account)
            )));
        }

        let text = outcome_text(&outcome);
        // The exit statuses are listed in `NOTES`.
        let (status, text) = match outcome.outcome {
            OutcomeCode::Refused => (0, text.replacen("refused", "never will be executed", 1)),
            OutcomeCode::Approved => {
                (1, format!("{text}{}{}; it is too late to cancel it", rest_text(&outcome), refunded_text(&outcome)))
            }
            // The sites have answered, and another try would change nothing.
            OutcomeCode::Unknown if !outcome.others.is_empty() => (2, text),
            OutcomeCode::Unknown | OutcomeCode::NotSent => {
                let again = match accounts.others() {
                    [] => paxbank("cancel").arg(id).account(from),
                    _ => paxbank("cancel").arg(id).arg(&accounts),
                };
                (4, format!("{text}\nRun it again: {again}"))
            }
        };

        let human = format!("{}  {text}\nid {id}", request_text(&outcome));
        Ok(Finished { report: Some(Report { human, json: json::value(&outcome) }), status })
    }
}
