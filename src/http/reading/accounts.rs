//! Requests that open and read accounts.

use actix_web::{HttpRequest, HttpResponse, get, post, web};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::client::{AccountChange, Client, ClientError, Order, ReadLevel};
use crate::http::attempts::key::{AnyKey, names_of};
use crate::http::callers::clients::HttpCaller;
use crate::http::callers::till::PathAccount;
use crate::http::orders::changes::change_account;
use crate::http::orders::payments::{outcome_response, too_early};
use crate::http::orders::schedules::end_of;
use crate::http::requests::answer::{NumberParam, Problem, Problems};
use crate::http::requests::body::Body;
use crate::http::requests::queries::{TimeParam, query_flag};
use crate::http::requests::waiting::{SettleParams, Within};
use crate::output::json::{self, BalanceJson, GapsJson, OutcomeCode, OutcomeJson, ReasonJson, StatementEntryJson};
use crate::types::{AccountId, Amount, Height, NodeId, ShortName, TransferId};
use crate::wire::client::{STATEMENT_PAGE_MAX, StatementEntry, StatementQuery};

/// An account to open.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::http) struct NewAccount {
    /// Name of the account, including the node that becomes its home site, such as `alice@A`.
    account: ShortName,
    /// Id of the opening. Retries must repeat it [default: a new id].
    #[serde(default)]
    id: Option<TransferId>,
    /// An idempotency key of up to 64 bytes. A retry with the same reference returns the first answer.
    #[serde(default)]
    #[schema(max_length = 64)]
    reference: Option<String>,
    /// Expiry time of the account, in milliseconds since 1970 [default: set by the expiry rule].
    expires_ms: Option<u64>,
    /// Gives the account no expiry date, regardless of the expiry rule.
    #[serde(default)]
    never_expires: bool,
}

/// Opens an account with the balance 0.
///
/// By default the request waits until a block has settled the opening, because all nodes know the account then. With
/// `wait=local`, it needs only the account's home site, which can use the account at once.
#[utoipa::path(
    tag = "accounts",
    params(SettleParams, AnyKey),
    request_body = NewAccount,
    responses(
        (status = 200, description = "The account is open.", body = OutcomeJson),
        (status = 202, description = "The account will be open once a block has settled the opening.", body = OutcomeJson),
        (status = 409, description = "The opening is refused; the account may already exist.", body = OutcomeJson),
        (status = 504, description = "The outcome is unknown after the timeout. Retry with the same `id`.", body = OutcomeJson),
        Problems,
    )
)]
#[post("/accounts")]
pub(in crate::http) async fn open_account(
    caller: HttpCaller,
    settling: web::Query<SettleParams>,
    request: HttpRequest,
    account: Body<NewAccount>,
) -> Result<HttpResponse, Problem> {
    let NewAccount { account, id, reference, expires_ms, never_expires } = account.0;
    let (id, reference) = names_of(&request, id, reference.as_deref())?;
    let account = caller.full_name(account).await?;
    let mut order = Order::open(account);
    if let Some(end) = end_of(expires_ms, never_expires)? {
        order = order.expires(end);
    }
    let order = settling.apply(order, id, reference.as_deref());

    let open = async move |client: &Client, order: &Order<AccountChange>| {
        let (id, result) = order.prepare(client).await?.send(&drop).await;
        let outcome = match result {
            Ok(receipt) => OutcomeJson::of(id, &receipt, account, &client.known_units()),
            Err(error @ ClientError::Conflict(_)) => {
                OutcomeJson::without_entry(id, OutcomeCode::Refused, ReasonJson::new(&error, Some(error.to_string())))
            }
            Err(error) => too_early(id, error)?,
        };
        Ok(Box::new(OutcomeJson { open: Some(account), ..outcome }))
    };
    let mut outcome = change_account(caller, &request, &settling, order, open).await?;

    if let (OutcomeCode::Approved, Some(unsettled)) = (outcome.outcome, &mut outcome.reason) {
        unsettled.message = Some("The account is opened. Other nodes can use it once the opening is settled.".into());
    }
    Ok(outcome_response(&outcome))
}

/// How current a balance must be.
#[derive(Clone, Copy, Debug, Default, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum Read {
    /// The amount that can be spent now. Credits from other homes are included after the next settlement.
    #[default]
    Local,
    /// The balance in the chain. Nodes also answer while they are catching up.
    Settled,
    /// Like `local`, after asking all nodes for unsettled payments.
    Fresh,
}

/// Parameters of a balance request.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct BalanceParams {
    /// The consistency level: `local` is the amount that can be spent now, and `settled` the balance in the chain.
    /// `fresh` is like `local`, but first collects the unsettled payments of all nodes.
    #[serde(default)]
    #[param(inline, default = "local")]
    read: Read,
    /// Timeout in milliseconds.
    #[serde(default)]
    #[param(value_type = u64, minimum = 500, maximum = 60000, default = 10000)]
    within_ms: Within,
}

/// Returns the balance of an account across all sites.
///
/// Any node can answer. The funds at an unreachable site are as of the last block, and are marked with `as_of`.
#[utoipa::path(
    tag = "accounts",
    params(("account" = AccountId, Path, description = "The account."), BalanceParams),
    responses((status = 200, description = "The balance.", body = BalanceJson), Problems)
)]
#[get("/accounts/{account}")]
pub(in crate::http) async fn get_balance(
    caller: HttpCaller,
    account: PathAccount,
    params: web::Query<BalanceParams>,
) -> Result<web::Json<BalanceJson>, Problem> {
    let read = match params.read {
        Read::Local => ReadLevel::Local,
        Read::Settled => ReadLevel::Settled,
        Read::Fresh => ReadLevel::Fresh,
    };
    let caller = if read == ReadLevel::Fresh { caller } else { caller.in_time() };
    let client = caller.client().await?;

    let (heard, gaps) = client.balance_with_gaps(*account, read, params.within_ms.0).await?;
    let incomplete = gaps.and_then(|gaps| GapsJson::of(gaps.node, Some(&gaps.told)));
    Ok(web::Json(BalanceJson { incomplete, ..BalanceJson::whole(&heard, read, &client.known_units()) }))
}

/// Parameters of a statement.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct Period {
    /// Beginning of the period, in milliseconds since 1970.
    #[serde(default)]
    #[param(value_type = u64, default = 0)]
    from_ms: TimeParam,
    /// End of the period, in milliseconds since 1970. Entries of this time are excluded [default: no end].
    #[param(value_type = u64, required = false)]
    to_ms: Option<TimeParam>,
    /// Number before which the page begins: `next` of the previous page [default: the newest entry].
    #[param(value_type = u64, required = false)]
    before: Option<NumberParam>,
    /// Maximum number of entries.
    #[serde(default = "a_page")]
    #[param(minimum = 1, maximum = 1000, default = 100)]
    count: u64,
    /// Answer from this node, and add its unsettled entries to the first page.
    #[serde(default, deserialize_with = "query_flag")]
    #[param(default = false)]
    unsettled: bool,
    /// Timeout in milliseconds.
    #[serde(default)]
    #[param(value_type = u64, minimum = 500, maximum = 60000, default = 10000)]
    within_ms: Within,
}

fn a_page() -> u64 {
    100
}

/// Settled entries of an account.
#[derive(Serialize, ToSchema)]
#[schema(as = Statement)]
pub(in crate::http) struct AccountStatement {
    /// The account.
    account: AccountId,
    /// Height of the chain that the page covers.
    height: Height,
    /// The node that answered.
    node: NodeId,
    /// Present if entries may be missing, because the node is behind, cannot reach a site, or a site is over its
    /// limits.
    #[serde(skip_serializing_if = "Option::is_none")]
    incomplete: Option<GapsJson>,
    /// Settled balance at the end of the period. Only the first page has it.
    #[schema(required)]
    settled: Option<Amount>,
    /// `settled` as text.
    #[schema(required)]
    settled_text: Option<json::Digits>,
    /// The unit of the amounts. Absent for the bank's own unit.
    #[serde(skip_serializing_if = "Option::is_none")]
    unit: Option<json::UnitJson>,
    /// The entries, the last settled first.
    entries: Vec<StatementEntryJson>,
    /// With `unsettled`, on the first page: the newest 1,000 unsettled entries of the node. They follow on `settled`.
    #[serde(skip_serializing_if = "Option::is_none")]
    unsettled: Option<Vec<StatementEntryJson>>,
    /// The number of all its unsettled entries in the period. A list of payments has more than 1,000 of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    unsettled_count: Option<usize>,
    /// The value of `before` for the next page; `null` on the last.
    #[schema(required)]
    next: Option<u64>,
}

/// Lists the settled entries of an account at all sites, the last settled first.
///
/// Transfers between the sites of the account are left out. Any node answers, also while sites are down.
#[utoipa::path(
    tag = "accounts",
    params(("account" = AccountId, Path, description = "The account."), Period),
    responses((status = 200, description = "A page of the statement.", body = AccountStatement), Problems)
)]
#[get("/accounts/{account}/statement")]
pub(in crate::http) async fn get_whole_statement(
    caller: HttpCaller,
    account: PathAccount,
    period: web::Query<Period>,
) -> Result<web::Json<AccountStatement>, Problem> {
    let client = caller.in_time().client().await?;
    let query = StatementQuery::whole(*account);
    statement_page(&client, query, period.into_inner()).await
}

/// Lists the settled entries of an account at its home site, the last settled first.
///
/// These are the entries of its events. They include transfers to and from other sites, and no payments at those.
/// Most callers want `GetWholeStatement` (`/v1/accounts/{account}/statement`), which has the payments at all sites.
#[utoipa::path(
    tag = "accounts",
    params(("account" = AccountId, Path, description = "The account."), Period),
    responses((status = 200, description = "A page of the statement.", body = AccountStatement), Problems)
)]
#[get("/accounts/{account}/entries")]
pub(in crate::http) async fn get_statement(
    caller: HttpCaller,
    account: PathAccount,
    period: web::Query<Period>,
) -> Result<web::Json<AccountStatement>, Problem> {
    let client = caller.in_time().client().await?;
    statement_page(&client, StatementQuery::new(*account), period.into_inner()).await
}

async fn statement_page(
    client: &Client,
    mut query: StatementQuery,
    Period { from_ms, to_ms, before, count, unsettled, within_ms }: Period,
) -> Result<web::Json<AccountStatement>, Problem> {
    if !(1..=STATEMENT_PAGE_MAX as u64).contains(&count) {
        return Err(Problem::usage(format!("count must be between 1 and {STATEMENT_PAGE_MAX}")));
    }
    query.from_ms = from_ms.0;
    query.before = before.map(|before| before.0);
    query.count = count;
    query.to_ms = to_ms.map_or(u64::MAX, |to_ms| to_ms.0);
    let (heard, unsettled) = match (unsettled, query.before) {
        (true, None) => {
            let statement = client.begin_site_statement(&query, within_ms.0).await?;
            (statement.settled, Some(statement.unsettled))
        }
        (true, Some(_)) => (client.own_statement_page(&query, within_ms.0).await?, None),
        (false, None) => {
            let check = client.check_period(query.to_ms, false, within_ms.0).await?;
            let mut first = client.statement_page(&query, within_ms.0).await?;
            check.correct(&mut first.told.gaps, first.told.height);
            (first, None)
        }
        (false, Some(_)) => {
            // Another node may have answered the previous page. One that is behind would skip entries.
            client.learn_heights(within_ms.0).await;
            (client.statement_page(&query, within_ms.0).await?, None)
        }
    };
    let node = heard.node;
    let page = heard.told;
    let units = client.known_units();
    let forms = |entries: &[StatementEntry]| -> Vec<_> {
        entries
            .iter()
            .take(STATEMENT_PAGE_MAX)
            .map(|entry| StatementEntryJson::new(page.account, entry, &units))
            .collect()
    };
    Ok(web::Json(AccountStatement {
        account: page.account,
        height: page.height,
        node,
        incomplete: GapsJson::of(node, page.gaps.as_ref()),
        settled: page.settled,
        settled_text: page.settled.map(json::Digits),
        unit: json::UnitJson::further_of(page.account, &units),
        entries: forms(&page.entries),
        unsettled: unsettled.as_deref().map(forms),
        unsettled_count: unsettled.as_ref().map(Vec::len),
        next: page.next,
    }))
}
