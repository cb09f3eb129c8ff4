//! Requests of people who watch the bank: messages between nodes, and the caller's rights.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::Duration;

use actix_web::{get, web};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::http::callers::clients::HttpCaller;
use crate::http::requests::answer::{NumberParam, Problem, Problems};
use crate::http::requests::waiting::Within;
use crate::output::json::{Digits, FurtherUnitJson, UnitJson};
use crate::types::{Amount, Hash, Height, NodeId, Seq, Unit};
use crate::wire::access::rights::{GrantedAccounts, Grants};
use crate::wire::client::SentMessage;

/// Timeout for reading the units, and whether the caller is a till.
const UNIT_WITHIN: Duration = Duration::from_secs(1);

/// Parameters of a list of messages.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct MessagesParams {
    /// Number of the last message that the client knows. The response has later ones.
    #[serde(default)]
    #[param(value_type = u64, default = 0)]
    after: NumberParam,
    /// Timeout in milliseconds.
    #[serde(default)]
    #[param(value_type = u64, minimum = 500, maximum = 60000, default = 10000)]
    within_ms: Within,
}

/// Summary of a message between two nodes.
#[derive(Serialize, ToSchema)]
#[schema(as = Message)]
pub(in crate::http) struct MessageSummary {
    /// Number of the message. Its sender counts from 1 each time it starts.
    pub(in crate::http) number: u64,
    /// Time by the sender's clock, in milliseconds since 1970.
    at_ms: u64,
    /// The sender.
    from: NodeId,
    /// The receiver.
    to: NodeId,
    /// Name of the message, such as `PREPARE`.
    name: Cow<'static, str>,
    /// Ballot of the message.
    #[serde(skip_serializing_if = "Option::is_none")]
    ballot: Option<String>,
    /// Height of its block, or of the first one.
    #[serde(skip_serializing_if = "Option::is_none")]
    height: Option<Height>,
    /// Height of the last block, if there are several.
    #[serde(skip_serializing_if = "Option::is_none")]
    last: Option<Height>,
    /// Hash of the block that the message contains, names, or reports a vote for.
    #[serde(skip_serializing_if = "Option::is_none")]
    hash: Option<Hash>,
    /// Number of the first log entry in the message.
    #[serde(skip_serializing_if = "Option::is_none")]
    seq: Option<Seq>,
    /// Number of log entries in the message.
    #[serde(skip_serializing_if = "Option::is_none")]
    entries: Option<u64>,
    /// Reason why the receiver gets no promise or no vote.
    #[serde(skip_serializing_if = "Option::is_none")]
    why: Option<Cow<'static, str>>,
    /// Identifies the round of a `PREPARE` or `PROMISE` among those of its proposer. 0 if no `PREPARE` has asked for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    collection: Option<u64>,
    /// The ballot that the sender of a `NACK` has promised.
    #[serde(skip_serializing_if = "Option::is_none")]
    promised: Option<String>,
    /// Why the sender of a `PREPARE` or `ACCEPT` wants a round: `funds` if a payment lacks them, `request` if anything
    /// else needs all logs, and `log` to settle its own log. Absent if the sender acts for other nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    cause: Option<Cow<'static, str>>,
}

impl MessageSummary {
    pub(in crate::http) fn new(from: NodeId, sent: SentMessage) -> Self {
        let SentMessage { number, at_ms, to, name, ballot, height, last, hash, seq, entries, why, cause, .. } = sent;
        let ballot = ballot.map(|ballot| ballot.to_string());
        let promised = sent.promised.map(|ballot| ballot.to_string());
        let collection = sent.collection.map(|collection| collection.0);
        Self {
            number,
            at_ms,
            from,
            to,
            name,
            ballot,
            height,
            last,
            hash,
            seq,
            entries,
            why,
            collection,
            promised,
            cause,
        }
    }
}

/// Messages of one node.
#[derive(Serialize, ToSchema)]
pub(in crate::http) struct Messages {
    /// The messages in their order, at most 256.
    messages: Vec<MessageSummary>,
}

/// Lists the last messages that a node sent to others.
#[utoipa::path(
    tag = "nodes",
    params(("node" = NodeId, Path, description = "The node."), MessagesParams),
    responses((status = 200, description = "The latest messages.", body = Messages), Problems)
)]
#[get("/nodes/{node}/messages")]
pub(in crate::http) async fn get_messages(
    caller: HttpCaller,
    node: web::Path<NodeId>,
    params: web::Query<MessagesParams>,
) -> Result<web::Json<Messages>, Problem> {
    let sent = caller.client().await?.sent_by(*node, params.after.0, params.within_ms.0).await?;
    Ok(web::Json(Messages { messages: sent.into_iter().map(|sent| MessageSummary::new(*node, sent)).collect() }))
}

/// The permissions of a caller.
#[derive(Serialize, ToSchema)]
#[schema(as = Rights)]
pub(in crate::http) struct CallerRights {
    /// Name of the caller in the access file; `null` if the node has no access file and allows everything to everybody
    /// on this machine.
    #[schema(required)]
    client: Option<String>,
    /// Accounts that the caller may read, as `NAME@NODE`. `*` stands for all names or nodes, and `card*` for all names
    /// that begin with `card`.
    read: Vec<String>,
    /// Accounts that the caller may spend from and read.
    debit: Vec<String>,
    /// Accounts that the caller may open.
    open: Vec<String>,
    /// Accounts that are excluded from all of these permissions.
    except: Vec<String>,
    /// Maximum amount of a payment in the bank's own unit; `null` if there is no limit.
    #[schema(required)]
    most: Option<Amount>,
    /// `most` as text.
    #[schema(required)]
    most_text: Option<Digits>,
    /// A site may advance money for the payments of the caller.
    advance: bool,
    /// The caller may start settlements.
    settle: bool,
    /// The caller may change the nodes of the bank, its format level and its unit.
    members: bool,
    /// The caller may create money.
    supply: bool,
    /// The caller may freeze, close and reopen all accounts.
    freeze: bool,
    /// Accounts that the caller may freeze, close and reopen, if `freeze` is false.
    freeze_accounts: Vec<String>,
    /// Accounts whose expiry dates and refills the caller may set.
    schedule: Vec<String>,
    /// Present if the caller is a till.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schema(required = false)]
    till: bool,
    /// For a caller that may read all accounts: the accounts that pay at tills, such as `card-*@*`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    cards: Vec<String>,
    /// The bank's own unit; `null` if it has none.
    #[schema(required)]
    unit: Option<UnitJson>,
    /// The further units of the bank.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    further_units: Vec<FurtherUnitJson>,
    /// Maximum amount of a payment in each additional unit, as text, by its name. Absent if there is no limit.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(required = false)]
    most_in_further_units: BTreeMap<String, Digits>,
}

/// Returns the permissions of the caller.
///
/// The response also has the bank's units, so the request fails if no node can report them.
#[utoipa::path(tag = "nodes", responses((status = 200, description = "The permissions.", body = CallerRights), Problems))]
#[get("/rights")]
pub(in crate::http) async fn get_rights(caller: HttpCaller) -> Result<web::Json<CallerRights>, Problem> {
    let (client, grants) = caller.grants()?.unzip();
    let grants = grants.unwrap_or_else(Grants::all);
    let names = |accounts: &[GrantedAccounts]| accounts.iter().map(ToString::to_string).collect();
    let Grants { read, debit, open, freeze, schedule, settle, members, supply, freeze_all, advance, .. } = &grants;

    // The client caches the units, and the bank may have got another one since.
    let caller = caller.in_time();
    let client_of_bank = caller.client().await?;
    client_of_bank.expect_new_units();
    let units = client_of_bank.units(UNIT_WITHIN).await?;
    let is_till = client_of_bank.till(UNIT_WITHIN).await?.is_some();

    let most = grants.most_in(units.own());
    let limit = |unit: Unit| Some((unit.name().to_owned(), Digits(grants.most_in_further(unit)?)));

    Ok(web::Json(CallerRights {
        client: client.map(|client| client.to_string()),
        read: names(read),
        debit: names(debit),
        open: names(open),
        except: names(grants.except()),
        most,
        most_text: most.map(Digits),
        advance: *advance,
        settle: *settle,
        members: *members,
        supply: *supply,
        freeze: *freeze_all,
        freeze_accounts: names(freeze),
        schedule: names(schedule),
        till: is_till,
        cards: if grants.may_read_all() { caller.card_patterns() } else { Vec::new() },
        unit: UnitJson::new(units.own()),
        further_units: FurtherUnitJson::all(&units),
        most_in_further_units: units.iter().skip(1).filter_map(limit).collect(),
    }))
}
