//! `paxbank members`: lists, adds, replaces and removes the nodes of a bank, and names its voters.

mod funding;
mod list;
mod lost;
mod returning;
mod stolen;
mod voters;
mod waiting;

use std::time::Duration;

use clap::{Args, Subcommand};
use serde_json::json;
use tokio::time::{sleep, timeout};

use crate::cli::commands::whole_chain::lost_blocks::LostBlocks;
use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::consent::Consent;
use crate::cli::signals::unless_interrupted;
use crate::cli::{CommandFailure, Finished, Output, Report, remark};
use crate::client::members::Departure;
use crate::client::{Client, FromNode};
use crate::types::shell::{option, paxbank};
use crate::types::text::followed_by;
use crate::types::{AccountId, Height, NodeId};
use crate::wire::client::{MemberStatus, SiteRemains};
use crate::wire::remarks::NO_LIMITS;
use funding::FundingFlags;
use lost::Lost;
pub(in crate::cli) use lost::{MissingLosses, ShopLosses};
use voters::NameVoters;

const EXAMPLES: &str = "Examples:
  paxbank members
  paxbank members replace C          node C has lost its store, and was started with an empty one
  paxbank members add D              node D is running, and waits to be added
  paxbank members voters A B C       these three vote; all other sites may be offline
  paxbank members remove C --heir B  node C leaves permanently, and B takes over its customers";

const NOTES: &str = "Exit status: 0 success, 2 usage error, 3 no node could answer.";

const INTERRUPTED: &str =
    "The change may still happen. Check with paxbank members, or run the command again, which is safe.";

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Time in which a changed access file reaches a shop. The voters and the shop need two seconds each to read it.
const LIMITS_WITHIN: Duration = Duration::from_secs(15);

const REPLACE_EXAMPLES: &str = "Examples:
  paxbank members replace C
  paxbank members replace C --yes --deadline 3m
  paxbank members replace --waiting --deadline 5m      all shops, after a restore";

const REPLACE_NOTES: &str = "\
Use this command only if the node's old store is permanently lost. First start the node with an empty store, so that
it waits to be admitted. The command then makes the other nodes accept the new store, and ends when the node serves
clients.

The node's unsettled approvals are lost. If the old store turns up later, a node that is started with it stops.

After paxbank restore --continue, a site without a vote stops serving by itself. Leave it running: this command gives
it a new store, and the site repeats the approvals from its old one. With --waiting, the deadline applies to each
shop. The command warns if a shop has blocks that the restore lacks.

Exit status: 0 the node is back, 1 it is back but some of those approvals are missing, 2 usage error or the node has
not lost its store, 3 timed out (safe to repeat), 130 interrupted.";

/// Lists the bank's nodes, adds, removes or readmits a node, or chooses the voters.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES, args_conflicts_with_subcommands = true)]
pub(in crate::cli) struct MembersArgs {
    #[command(subcommand)]
    change: Option<MembersCommand>,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

#[derive(Subcommand)]
enum MembersCommand {
    Replace(Replace),
    Add(Box<Add>),
    Remove(Remove),
    Voters(NameVoters),
    Lost(Box<Lost>),
}

const REMOVE_EXAMPLES: &str = "Examples:
  paxbank members remove C --heir B          B serves the customers of C from then on
  paxbank members remove north --heir A --confirm-replacements
  paxbank members remove north --heir A --stolen";

const REMOVE_NOTES: &str = "\
A running node stops approving payments, settles its log, and leaves. You can then stop it. If the node is not ready
yet, the command waits for it. If the node does not respond, its unsettled approvals are lost, but paxbank members
lost can list them from its store. The node's name cannot be reused. Stop a limited site before you remove it.

Money follows the cards that a removed shop has replaced only if the replacement is confirmed. The command prints a
paxbank replace for each one that is not, and --confirm-replacements confirms them all, even after the removal. If a shop
that never was limited leaves with everything settled, its replacements stay confirmed, so use --stolen after a theft.

Exit status: 0 the node has left, 1 it has left but --confirm-replacements did not confirm all, 2 usage error or the
node stopped before it left, 3 timed out (safe to repeat), 130 interrupted.";

/// Removes a node from the bank, and hands its customers to a successor.
#[derive(Args)]
#[command(before_long_help = REMOVE_EXAMPLES, after_long_help = REMOVE_NOTES)]
struct Remove {
    /// The node that leaves.
    node: NodeId,
    /// The successor, which takes over the customers of the removed node.
    #[arg(long, value_name = "NODE")]
    heir: NodeId,
    /// Lock out a site without a vote even though it may be running, and list its freezes, holds and debts.
    #[arg(long)]
    stolen: bool,
    /// Confirm all card replacements of the shop, so that money keeps following them. Never use this after a theft.
    #[arg(long, conflicts_with = "stolen")]
    confirm_replacements: bool,
    /// Do not ask for confirmation. A node that does not respond is treated as lost.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl Remove {
    async fn run(self, output: Output) -> Result<Finished, CommandFailure> {
        let client = self.nodes.client()?;
        let gone = self.node;
        let successor = self.heir;

        let report = client.status().await?;
        let is_running = report.is_running(gone);
        let has_settled = report.last_heard(gone).is_some_and(|last| last.is_closed);
        let consent = Consent::new(self.yes, output);
        // A thief can stop a server cleanly too, so only the operator can tell a theft.
        let expected = if is_running { Departure::InOrder } else { Departure::Lost };
        let confirms = match self.confirm_replacements || report.confirms_replacements(gone, expected) {
            true => {
                " Its card replacements will be confirmed. If its server may have been stolen, use --stolen instead."
            }
            false => "",
        };
        match is_running {
            _ if self.confirm_replacements && report.has_left(gone) => {
                consent.confirm(&format!("{gone} has left.{confirms}"), "Confirm them?")?;
            }
            true => consent.confirm(&format!("{gone} will leave permanently.{confirms}"), "Remove it?")?,
            false => consent.confirm(&(loss_warning(gone) + confirms), "Is it permanently offline?")?,
        }

        let (FromNode { node, told }, departure) =
            unless_interrupted(client.remove_as(gone, successor, is_running, self.deadline.deadline), INTERRUPTED)
                .await?;

        let rest = match departure {
            Departure::Earlier => format!("It had left before. {successor} serves its customers."),
            Departure::InOrder => {
                format!("All that it had approved is settled: stop it. {successor} serves its customers.")
            }
            Departure::Lost if has_settled && report.allowance_of(gone).is_some() => {
                format!("When it was last heard, it stopped with everything settled. {successor} serves its customers.")
            }
            Departure::Lost => format!(
                "{successor} serves its customers. What {gone} had approved and no block holds is lost; from its \
                 store, paxbank members lost --store STORE lists it."
            ),
        };
        let mut lines = vec![format!("{gone} has left (from node {node} at height {told}). {rest}")];

        let mut waiting = Vec::new();
        if report.is_shop(gone) {
            let confirms = self.confirm_replacements || report.confirms_replacements(gone, departure);
            let consequence = "The shop has left. Run the command again to list its unconfirmed card replacements.";
            match unless_interrupted(self.follow_up_replacements(&client, confirms, &mut lines), consequence).await {
                Ok(unconfirmed) => waiting = unconfirmed,
                Err(failure) if self.confirm_replacements => return Err(failure),
                Err(failure) => remark(followed_by(&failure.message, consequence)),
            }
        }

        let status = u8::from(self.confirm_replacements && !waiting.is_empty());
        let json = json!({ "removed": gone, "heir": successor, "height": told, "node": node, "waiting": waiting });
        Ok(Finished { report: Some(Report { human: lines.join("\n"), json }), status })
    }

    /// Lists or `confirms` the card replacements of a shop that has left (T6). Returns those that remain unconfirmed.
    async fn follow_up_replacements(
        &self,
        client: &Client,
        confirms: bool,
        lines: &mut Vec<String>,
    ) -> Result<Vec<(AccountId, AccountId)>, CommandFailure> {
        let remains = client.shut_out(self.node, self.heir, self.deadline.deadline).await?.told;
        let mut waiting = remains.unconfirmed();
        let listed = waiting.len();

        if confirms {
            waiting = client.confirm_replacements(&remains, self.heir, self.deadline.deadline).await;
        }
        if self.confirm_replacements {
            lines.push(format!("Confirmed card replacements: {} of {listed}.", listed - waiting.len()));
        }

        lines.extend(confirmation_lines(self.node, &waiting));
        if !confirms && !waiting.is_empty() {
            let repeat = paxbank("members").arg("remove").arg(self.node).option("heir", self.heir);
            lines.push(format!(
                "If the shop was never stolen, you can confirm them all: {repeat} --confirm-replacements"
            ));
        }
        if listed == SiteRemains::LISTED_MAX {
            lines.push("There may be more. When these are confirmed, run the command again.".to_owned());
        }
        Ok(waiting)
    }
}

/// Returns the commands that confirm these replacements of a removed shop, with their explanation (T6).
fn confirmation_lines(site: NodeId, unconfirmed: &[(AccountId, AccountId)]) -> Vec<String> {
    if unconfirmed.is_empty() {
        return Vec::new();
    }

    let advice = format!(
        "Refunds and top-ups follow the cards that {site} has replaced only after you repeat their replacement. \
         Confirm each one only if the new card is the customer's:"
    );
    let commands = unconfirmed.iter().map(|(old, new)| format!("  {}", paxbank("replace").arg(old).arg(new)));
    [advice].into_iter().chain(commands).collect()
}

fn loss_warning(node: NodeId) -> String {
    format!("Any unsettled approvals of {node} will be lost.")
}

const ADD_EXAMPLES: &str = "Examples:
  paxbank invite keys D=10.0.0.4 --voter      then start D with its file
  paxbank members add D
  paxbank members add north --from hq --cash 5000.00 --float 500.00      a shop, with its three accounts";

const ADD_NOTES: &str = "\
Start the node first, so that it waits to be added. Without an invitation, it needs --peer, --founders, and the same
--opening or --genesis as the others. It has no accounts at first, and you open them as usual (paxbank open alice@D).
If paxbank members voters has chosen the voters, the new node has no vote. Otherwise all nodes vote, except for the
newest one if their number is even.

With --from, the command is still safe to repeat, because an account that has had money is never funded again.

Exit status: 0 the node has joined, 2 usage error, 3 timed out or most voters lack the shop's limits (safe to repeat),
130 interrupted. With --from, also 1 if the funding was refused, and 4 if its outcome is unknown.";

/// Adds a node to the bank.
#[derive(Args)]
#[command(before_long_help = ADD_EXAMPLES, after_long_help = ADD_NOTES)]
struct Add {
    /// The new node. Several are added one after the other.
    #[arg(value_name = "NODE", required = true)]
    new: Vec<NodeId>,
    /// Has no effect, because the command asks nothing.
    #[arg(long = "yes", hide = true)]
    _yes: bool,
    #[command(flatten)]
    funding: FundingFlags,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl Add {
    async fn run(self) -> Result<Finished, CommandFailure> {
        let client = self.nodes.client()?;
        let within = self.deadline.deadline;
        let funding = self.funding.check(&client, &self.new, within).await?;

        let mut lines = Vec::new();
        let mut json = json!({});
        let mut has_voters = false;

        for &new in &self.new {
            // If no node answers, the addition reports that.
            let report = client.direct_status().await.unwrap_or_default();
            let FromNode { node, told } = unless_interrupted(client.add(new, within), INTERRUPTED).await?;
            has_voters = report.voters().is_some();
            let lacks_limits = async { Ok::<_, CommandFailure>(has_voters && !gets_its_limits(&client, new).await) };
            if unless_interrupted(lacks_limits, INTERRUPTED).await? {
                let message = format!(
                    "{new} has joined, but {NO_LIMITS}. Copy the access file to each voter, and repeat this command."
                );
                return Err(CommandFailure { code: "not_ready", status: 3, message });
            }

            let role = if has_voters { " without a vote" } else { "" };
            lines.push(format!("{new} takes part{role}, and serves customers (from node {node} at height {told})."));
            let added = if self.new.len() == 1 { json!(new) } else { json!(self.new) };
            json = json!({ "added": added, "height": told, "node": node });
        }

        let (receivers, settings) = match has_voters {
            true => ("founders", "--no-new-bank".to_owned()),
            false => ("others", settings(&client, within).await?),
        };
        let advice = format!(
            "Add this to the settings of the {receivers}, so that a node that loses its store does not start a new \
             bank:\n{settings}"
        );
        json["settings"] = settings.into();
        let advice = (!has_voters || may_begin_anew(&client).await).then_some(advice);
        let Some(funding) = funding else {
            let human = lines.join("\n") + &advice.map_or_default(|advice| format!(" {advice}"));
            return Ok(Report { human, json }.into());
        };

        let consequence = "Run the command again, which funds no account twice.";
        let funded = unless_interrupted(funding.run(self.nodes, self.deadline), consequence).await?;
        if let Some(accounts) = funded.report {
            lines.push(accounts.human);
            json["funding"] = accounts.json;
        }
        lines.extend(advice);
        Ok(Finished { report: Some(Report { human: lines.join("\n"), json }), status: funded.status })
    }
}

/// Returns true if a founder reports that it lacks `--no-new-bank` (V7).
async fn may_begin_anew(client: &Client) -> bool {
    let report = client.direct_status().await.unwrap_or_default();
    report.believed().flat_map(|status| &status.access).any(|access| access.may_begin_anew)
}

/// Waits until a limited site has the section that `invite` has just written. Returns false if it does not come.
async fn gets_its_limits(client: &Client, site: NodeId) -> bool {
    let arrival = async {
        while client.conditions_of(site).await.is_some_and(|conditions| conditions.lacks_limits) {
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(LIMITS_WITHIN, arrival).await.is_ok()
}

/// Returns flags for the nodes with which the bank began. With them, a node that lost its store does not begin a new
/// bank.
async fn settings(client: &Client, within: Duration) -> Result<String, CommandFailure> {
    let members = client.members(within).await?.told;
    let report = client.status().await?;
    let began = |member: &&MemberStatus| member.joined == Height(0) && !member.outside;
    let founders: Vec<_> = members.iter().filter(began).map(|member| member.node.as_str()).collect();
    let mut settings = option("founders", founders.join(","));
    for member in members.iter().filter(|member| member.joined > Height(0) && member.heir.is_none()) {
        let status = report.nodes.get(&member.node).and_then(Option::as_ref);
        let address = status.and_then(|status| status.access.as_ref()?.peers_at.as_deref()).unwrap_or("HOST:PORT");
        settings += &format!(" {}", option("peer", format!("{}={address}", member.node)));
    }
    Ok(settings)
}

/// Readmits a node that has lost its store and was restarted with an empty one.
#[derive(Args)]
#[command(before_long_help = REPLACE_EXAMPLES, after_long_help = REPLACE_NOTES)]
struct Replace {
    /// The node that has lost its store.
    #[arg(required_unless_present = "waiting")]
    node: Option<NodeId>,
    /// After a restore, list all shops that have asked to return, and admit them after one confirmation.
    #[arg(long, conflicts_with = "node")]
    waiting: bool,
    /// Shops that --waiting must not admit, such as a stolen one.
    #[arg(long, value_name = "NODE", value_delimiter = ',', conflicts_with = "node")]
    except: Vec<NodeId>,
    /// Confirm that the old store is permanently lost, without being asked.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl MembersArgs {
    pub(in crate::cli::commands) fn is_read_only(&self) -> bool {
        matches!(self.change, None | Some(MembersCommand::Lost(_)))
    }

    pub(in crate::cli::commands) async fn run(self, output: Output) -> Result<Finished, CommandFailure> {
        match self.change {
            Some(MembersCommand::Replace(replace)) => replace.run(output).await,
            Some(MembersCommand::Add(add)) => add.run().await,
            Some(MembersCommand::Remove(remove)) if remove.stolen => remove.shut_out(output).await,
            Some(MembersCommand::Remove(remove)) => remove.run(output).await,
            Some(MembersCommand::Voters(voters)) => voters.run().await,
            Some(MembersCommand::Lost(lost)) => lost.run().await,
            None => list::show(&self.nodes.client()?, self.deadline.deadline).await,
        }
    }
}

impl Replace {
    async fn run(self, output: Output) -> Result<Finished, CommandFailure> {
        let client = self.nodes.client()?;
        let lost = match self.node {
            Some(node) if !self.waiting => node,
            _ => return self.bring_back_waiting(&client, output).await,
        };
        if returning::is_returning(&client, lost, self.deadline.deadline).await {
            let status = client.direct_status().await.unwrap_or_default();
            for warning in LostBlocks::of(&status, |shop| shop == lost).warnings_at_readmission() {
                remark(warning);
            }
            return returning::bring_back(&client, lost, self.deadline.deadline).await;
        }

        Consent::new(self.yes, output).confirm(&loss_warning(lost), "Is its old store permanently lost?")?;
        let FromNode { node, told } =
            match unless_interrupted(client.replace(lost, self.deadline.deadline), INTERRUPTED).await {
                Err(failure) if failure.status == 3 => {
                    let Some(advice) = advice_if_alone(&client, lost).await else { return Err(failure) };
                    return Err(CommandFailure { message: followed_by(&failure.message, &advice), ..failure });
                }
                replaced => replaced?,
            };
        let mut human =
            format!("{lost} is back with a new store, and serves its customers (from node {node} at height {told}).");
        let members = client.members(self.deadline.deadline).await?.told;
        let lost_after = members.iter().find(|member| member.node == lost).and_then(|member| member.lost_after);
        if let Some(seq) = lost_after {
            human +=
                &format!(" Of what it had approved before, all up to entry {lost}:{seq} is settled; the rest is lost.");
        }
        let json = json!({ "replaced": lost, "height": told, "lost_after": lost_after, "node": node });
        Ok(Report { human, json }.into())
    }
}

/// Returns the advice for the case that `node` responds, and no other node that could admit it.
async fn advice_if_alone(client: &Client, node: NodeId) -> Option<String> {
    let report = client.direct_status().await.unwrap_or_default();
    let responding = report.nodes.values().flatten().map(|status| status.node);
    if !responding.filter(|other| *other == node || !report.is_shop(*other)).eq([node]) {
        return None;
    }

    let silent: Vec<_> = report.failed.keys().map(String::as_str).collect();
    let asked = match silent.is_empty() {
        true => format!("{node} was the only voter that was asked, because no other has connected to it"),
        false => format!("Only {node} has responded, and these addresses have not: {}", silent.join(", ")),
    };
    Some(format!(
        "{asked}. If the bank has other voters, start them, and list their addresses in --nodes. Use paxbank restore \
         only if {node} was the only voter, or if most voters have lost their stores."
    ))
}
