//! `paxbank find`: finds payments by their reference.

use clap::Args;
use serde_json::{Value, json};

use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::moment::Zone;
use crate::cli::{CommandFailure, Finished, Report};
use crate::client::{Findings, PaymentCursor, Referred};
use crate::ledger::ReferenceKind;
use crate::output::json;
use crate::output::render::{details_text, refunds_text, transfer_text};
use crate::types::shell::paxbank;
use crate::types::{Amount, Height, Unit, UnitTable, nodes_text};

const EXAMPLES: &str = "Examples:
  paxbank find --reference R-1042
  paxbank find --reference R-1042 --output json";

const NOTES: &str = "\
The command lists the payments of all accounts, in reverse chain order. It asks all nodes, because an unsettled payment
is known only to the node that approved it. A list of more than about 1,000 is cut short, and ends with the command that
continues it.

The Idempotency-Key of a payment or a batch also finds its payments, and the reference of a hold finds its charge. Holds,
openings and changes of accounts are listed after the payments. They do not count for the exit status.

If two sites paid the same reference for one account, or a lost card and its replacement both paid it, the later
payment is marked as a duplicate and shown with the command that refunds it, unless the earlier one was refunded.

Exit status: 0 found, 1 not found, 2 usage error or no node has an index, 3 no node could answer, 4 not found, but a
node was unreachable.";

/// Finds payments by their reference or key.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct Find {
    /// The reference or the key, as it was given with the request.
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true, value_parser = crate::cli::commands::money::transfer::parse_text)]
    reference: String,
    /// Continue a list that was cut short, at the position that it printed.
    #[arg(long, value_name = "POSITION")]
    before: Option<PaymentCursor>,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl Find {
    pub(in crate::cli::commands) async fn run(self) -> Result<Finished, CommandFailure> {
        let client = self.nodes.client()?;
        let reference = self.reference.trim();
        let within = self.deadline.deadline;
        let findings = client.find_by_name(reference, self.before, within).await?;
        let Findings { heard, not_heard, .. } = &findings;
        let (found, requests): (Vec<_>, Vec<_>) = findings.found.iter().partition(|entry| entry.is_payment());
        let mut human: Vec<_> = found.iter().map(|paid| line(paid) + &duplicate_text(&findings, paid)).collect();
        if found.is_empty() {
            human.push("No payment with this reference was found.".to_owned());
        }
        human.extend(requests.into_iter().map(request_line));
        human.extend(findings.is_cut_short.then(|| cut_short_text(reference, &findings)));
        if !not_heard.is_empty() {
            let nodes = nodes_text(not_heard.keys());
            human.push(format!("Unreachable: {nodes}. Unsettled payments that were approved there may be missing."));
        }
        let mut json = json::value(&json::PaymentsJson::new(&findings, &UnitTable::current()));
        json["node"] = json!(heard.first());
        set_refunds_apart(&mut json);
        let status = match (found.is_empty(), not_heard.is_empty() && !findings.is_cut_short) {
            (false, _) => 0,
            // All nodes have answered, so there is no such payment.
            (true, true) => 1,
            // A node that was not heard may have it.
            (true, false) => 4,
        };
        Ok(Finished { report: Some(Report { human: human.join("\n"), json }), status })
    }
}

/// Moves the refunds of the payments into a list of their own. Scripts compare the payments, which do not change once
/// they are settled.
fn set_refunds_apart(json: &mut Value) {
    let payments = json["payments"].as_array_mut().into_iter().flatten().filter_map(Value::as_object_mut);
    let refunded = payments.filter_map(|payment| {
        let (sum, text) = payment.remove("refunded").zip(payment.remove("refunded_text"))?;
        Some(json!({ "id": payment["id"], "from": payment["from"], "refunded": sum, "refunded_text": text }))
    });
    json["refunds"] = refunded.collect();
}

fn line(referred: &Referred) -> String {
    let Referred { id, from, to, amount, height, time_ms, details, refunded, .. } = referred;
    let what = transfer_text(*from, *to, *amount);
    let settled = match height {
        Height(0) => "not settled yet".to_owned(),
        height => format!("settled in block {height}"),
    };
    let refunds = refunds_text(*refunded, Unit::of(*from));
    format!("{}  {what}{}, {settled}{refunds}  id {id}", Zone::UTC.text(*time_ms), details_text(Some(details)))
}

fn request_line(request: &Referred) -> String {
    let what = match request.kind {
        ReferenceKind::Hold => "a hold on",
        ReferenceKind::Release => "the release of a hold on",
        ReferenceKind::Opening => "the opening of",
        ReferenceKind::Payment | ReferenceKind::State | ReferenceKind::Schedule => "a change of",
    };
    format!("The reference names {what} {}. For details: {}", request.from.whole(), paxbank("outcome").arg(request.id))
}

fn cut_short_text(reference: &str, findings: &Findings<Referred>) -> String {
    let advice = match findings.next {
        Some(next) => format!("To continue: {}", paxbank("find").option("reference", reference).option("before", next)),
        None if findings.may_lack_rest_of_batch(reference) => {
            "Only the first payments of a batch record its key. Search for the others by their references or ids."
                .to_owned()
        }
        None if findings.has_unfollowed_holds() => {
            "Only the charges of the newest holds are listed. Search for the others by the ids of their holds."
                .to_owned()
        }
        None => format!("To list all that are settled: {}", paxbank("payments").option("reference", reference)),
    };
    format!("There may be more. {advice}")
}

/// Returns the line that follows a payment if it has paid an order again. Empty for all other payments.
fn duplicate_text(findings: &Findings<Referred>, paid: &Referred) -> String {
    let Some(first) = findings.duplicate_of(paid) else { return String::new() };
    let unrefunded = Some(paid.kept()).filter(|unrefunded| *unrefunded > Amount::ZERO);
    let advice = unrefunded.map_or_else(
        || "this one is refunded".to_owned(),
        |unrefunded| {
            let typed = Unit::of(paid.from).typed(unrefunded);
            let account = paid.from.whole();
            let refund = paxbank("transfer").arg(paid.to).arg(account).arg(typed).option("for", paid.id);
            format!("to refund this one: {refund}")
        },
    );
    let other = if first.from.home() == paid.from.home() { "card of this customer" } else { "site" };
    format!("\n  Paid twice: another {other} was first, with the id {}; {advice}", first.id)
}
