//! Requests for lists of accounts and of payments.

use std::time::Duration;

use actix_web::{HttpRequest, get, web};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::metadata::MetadataFilter;
use crate::client::{AccountsQuery, Client, CursorError, FromNode, PaymentCursor, PaymentsQuery, PeriodCheck};
use crate::http::callers::clients::HttpCaller;
use crate::http::requests::answer::{NumberParam, Problem, Problems};
use crate::http::requests::queries::{Queries, QueryParams, TimeParam, query_flag};
use crate::http::requests::waiting::Within;
use crate::ledger::AccountState;
use crate::output::json::{Code, GapsJson, ListedAccountJson, ListedPaymentJson};
use crate::types::{AccountId, Amount, Height, NodeId, ShortName};
use crate::wire::client::LIST_PAGE_MAX;
use crate::wire::lists::QUERY_ACCOUNTS_MAX;

/// Conditions of a list of accounts.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct AccountConditions {
    /// Beginning of the name, which is the part before the `@` [default: all names].
    #[param(required = false, pattern = "^[A-Za-z0-9_.:-]{0,46}$")]
    prefix: Option<String>,
    /// Only accounts whose `NAME@NODE` contains this text. Case does not matter.
    #[param(required = false)]
    contains: Option<String>,
    /// Only accounts in this state.
    #[param(required = false)]
    state: Option<AccountState>,
    /// Only accounts that are still valid, but expire by this time, in milliseconds since 1970.
    #[param(value_type = u64, required = false)]
    expires_before_ms: Option<TimeParam>,
}

impl AccountConditions {
    pub(in crate::http) fn query(self) -> Result<AccountsQuery, Problem> {
        let all = AccountsQuery::with_prefix(&self.prefix.unwrap_or_default());
        let all = all.map_err(|error| Problem::usage(format!("prefix: {error}")))?;
        let expires_before_ms = self.expires_before_ms.map(|time_ms| time_ms.0);
        Ok(AccountsQuery { contains: self.contains.map(Into::into), state: self.state, expires_before_ms, ..all })
    }
}

/// Parameters of a page of accounts.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct AccountPaging {
    /// Account after which the page begins: `next` of the previous page [default: the first page].
    #[param(required = false)]
    after: Option<AccountId>,
    /// `height` of the previous page. The page comes from no shorter chain [default: with `after`, the greatest height
    /// among the nodes that respond].
    #[serde(default)]
    #[param(value_type = u64, required = false)]
    seen: NumberParam,
    /// Maximum number of accounts.
    #[param(value_type = u64, required = false, minimum = 1, maximum = 1000, default = 100)]
    count: Option<u64>,
    /// Timeout in milliseconds.
    #[serde(default)]
    #[param(value_type = u64, minimum = 500, maximum = 60000, default = 10000)]
    within_ms: Within,
}

/// A page of accounts.
#[derive(Serialize, ToSchema)]
#[schema(as = AccountList)]
pub(in crate::http) struct AccountListJson {
    /// Height of the chain that the page covers.
    height: Height,
    /// The node that answered.
    node: NodeId,
    /// Present if entries may be missing, because the node is behind, cannot reach a site, or a site is over its
    /// limits.
    #[serde(skip_serializing_if = "Option::is_none")]
    incomplete: Option<GapsJson>,
    /// The accounts, ordered by home site and name. With filters other than `prefix`, a page may be short or
    /// empty, and still have `next`.
    accounts: Vec<ListedAccountJson>,
    /// The value of `after` for the next page; `null` on the last.
    #[schema(required)]
    next: Option<AccountId>,
}

/// Lists the settled accounts that the caller may read, with their states and balances.
///
/// Paging never skips or repeats an account, even while accounts are opened or if other nodes answer later pages. An
/// offline node can guarantee that only if you pass `seen`.
#[utoipa::path(
    tag = "accounts",
    params(AccountConditions, AccountPaging),
    responses((status = 200, description = "A page of accounts.", body = AccountListJson), Problems)
)]
#[get("/accounts")]
pub(in crate::http) async fn list_accounts(
    caller: HttpCaller,
    params: Queries<AccountConditions, AccountPaging>,
) -> Result<web::Json<AccountListJson>, Problem> {
    let Queries(conditions, AccountPaging { after, seen, count, within_ms }) = params;
    let all = conditions.query()?;
    let query = AccountsQuery { after, seen: Height(seen.0), count: check_count(count.unwrap_or(all.count))?, ..all };
    let client = caller.in_time().client().await?;
    check_in_chain(&client, "seen", query.seen, within_ms.0).await?;
    let FromNode { node, told: page } = client.list_accounts(&query, within_ms.0).await?;
    let units = client.known_units();
    let accounts = page.accounts.iter().map(|account| ListedAccountJson::new(account, &units)).collect();
    let incomplete = GapsJson::of(node, page.gaps.as_ref());
    Ok(web::Json(AccountListJson { height: page.height, node, incomplete, accounts, next: page.next }))
}

/// Conditions of a list of payments.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct PaymentConditions {
    /// Beginning of the period, in milliseconds since 1970.
    #[serde(default)]
    #[param(value_type = u64, default = 0)]
    from_ms: TimeParam,
    /// End of the period, in milliseconds since 1970. Payments of this time are excluded [default: no end].
    #[param(value_type = u64, required = false)]
    to_ms: Option<TimeParam>,
    /// Only payments out of this account or into it.
    #[param(required = false)]
    account: Option<ShortName>,
    /// Only payments out of this account, at any site.
    #[param(required = false)]
    payer: Option<ShortName>,
    /// Only payments into this account.
    #[param(required = false)]
    payee: Option<ShortName>,
    /// Only payments with this reference.
    #[param(required = false)]
    reference: Option<String>,
    /// Only payments whose note contains this text. Case does not matter.
    #[param(required = false)]
    note: Option<String>,
    /// Only payments of this amount, in the minor unit. Amounts are in the unit of `account`, `payer` or
    /// `payee`, and otherwise in the bank's own.
    #[param(value_type = u64, required = false)]
    amount: Option<NumberParam>,
    /// Only payments of this amount or more.
    #[param(value_type = u64, required = false)]
    min_amount: Option<NumberParam>,
    /// Only payments of this amount or less.
    #[param(value_type = u64, required = false)]
    max_amount: Option<NumberParam>,
    /// Starts the list with the unsettled payments of this node.
    #[serde(default, deserialize_with = "query_flag")]
    #[param(default = false)]
    unsettled: bool,
    /// Only payments out of or into one of these accounts: at most 64, with commas between them.
    #[param(required = false)]
    accounts: Option<String>,
}

/// Parameters of a page of payments.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::http) struct PaymentPaging {
    /// Point before which the page begins: `next` of the previous page [default: the start of the list].
    #[param(required = false, pattern = "^[0-9]{1,19}-[0-9]{1,19}(-[A-Za-z0-9_.-]{1,16})?$")]
    before: Option<String>,
    /// Maximum number of payments.
    #[param(value_type = u64, required = false, minimum = 1, maximum = 1000, default = 100)]
    count: Option<u64>,
    /// Timeout in milliseconds.
    #[serde(default)]
    #[param(value_type = u64, minimum = 500, maximum = 60000, default = 10000)]
    within_ms: Within,
}

impl PaymentConditions {
    /// Reads the remaining parameters as the conditions of a list, including its filter by metadata.
    pub(in crate::http) async fn read(
        mut params: QueryParams<'_>,
        caller: &HttpCaller,
    ) -> Result<PaymentsQuery, Problem> {
        let MetadataFilter(metadata) = MetadataFilter::take(&mut params)?;
        let others = params.rest::<Self>()?.query(caller).await?;
        Ok(PaymentsQuery { metadata, ..others })
    }

    async fn query(self, caller: &HttpCaller) -> Result<PaymentsQuery, Problem> {
        let names: Result<Vec<ShortName>, _> =
            self.accounts.iter().flat_map(|all| all.split(',')).map(str::parse).collect();
        let names = names.map_err(|error| Problem::usage(format!("accounts: {error}")))?;
        if names.len() > QUERY_ACCOUNTS_MAX {
            return Err(Problem::usage(format!("accounts: give at most {QUERY_ACCOUNTS_MAX}")));
        }

        let mut accounts = Vec::new();
        for name in names {
            accounts.push(caller.full_name(name).await?);
        }
        let account = caller.full_name_if_given(self.account).await?;
        let payer = caller.full_name_if_given(self.payer).await?;
        let payee = caller.full_name_if_given(self.payee).await?;

        let Self { from_ms, to_ms, reference, note, unsettled, .. } = self;
        let all = PaymentsQuery::default();
        // An exact `amount` is both a lower and an upper bound.
        let amounts =
            |bound: Option<NumberParam>| [bound, self.amount].into_iter().flatten().map(|amount| Amount::new(amount.0));
        Ok(PaymentsQuery {
            accounts,
            from_ms: from_ms.0,
            to_ms: to_ms.map_or(all.to_ms, |to_ms| to_ms.0),
            account,
            payer,
            payee,
            reference: reference.map(Into::into),
            note: note.map(Into::into),
            min_amount: amounts(self.min_amount).fold(all.min_amount, Ord::max),
            max_amount: amounts(self.max_amount).fold(all.max_amount, Ord::min),
            unsettled,
            ..all
        })
    }
}

/// A page of payments.
#[derive(Serialize, ToSchema)]
pub(in crate::http) struct PaymentList {
    /// Height of the node's chain.
    height: Height,
    /// The node that answered.
    node: NodeId,
    /// Present if entries may be missing, because the node is behind, cannot reach a site, or a site is over its
    /// limits.
    #[serde(skip_serializing_if = "Option::is_none")]
    incomplete: Option<GapsJson>,
    /// The payments in chain order, the last settled first. A page may be short or empty, and still have `next`.
    payments: Vec<ListedPaymentJson>,
    /// The value of `before` for the next page; `null` on the last.
    #[schema(required)]
    next: Option<String>,
}

/// Lists the payments that match all filters and that the caller may read.
///
/// The list has the settled payments, and on request the unsettled ones of this node. Request pages until `next` is
/// `null`: a node scans a limited number of payments for each page, so a page may be empty. Paging never skips or
/// repeats a payment, even while payments are made or if other nodes answer later pages.
///
/// The payment that was settled last comes first. The times of payments from different sites can be out of order.
#[utoipa::path(
    tag = "payments",
    params(PaymentConditions, PaymentPaging, MetadataFilter),
    responses((status = 200, description = "A page of payments.", body = PaymentList), Problems)
)]
#[get("/payments")]
pub(in crate::http) async fn list_payments(
    caller: HttpCaller,
    request: HttpRequest,
) -> Result<web::Json<PaymentList>, Problem> {
    let mut params = QueryParams::of(&request);
    let PaymentPaging { before, count, within_ms } = params.take()?;
    let before = before.map(|before| before.parse()).transpose();
    let before = before.map_err(|error: CursorError| Problem::usage(format!("before: {error}")))?;
    let within = within_ms.0;
    let all = PaymentConditions::read(params, &caller).await?;
    let query = PaymentsQuery { before, count: check_count(count.unwrap_or(all.count))?, ..all };
    let client = caller.in_time().client().await?;
    if let Some(PaymentCursor { height, .. }) = query.before {
        check_in_chain(&client, "before", height, within).await?;
    }

    // Tills look up single sales by their times, and must not wait for a settlement.
    let check = match query.before.is_none() && !query.unsettled {
        true => client.check_period(query.to_ms, false, within).await?,
        false => PeriodCheck::default(),
    };
    let FromNode { node, told: mut page } = client.list_payments(&query, within).await?;
    check.correct(&mut page.gaps, page.height);

    let units = client.known_units();
    let payments = page.payments.iter().map(|payment| ListedPaymentJson::new(payment, &units)).collect();
    let next = page.next;
    let incomplete = GapsJson::of(node, page.gaps.as_ref());
    let next = next.map(|next| next.to_string());
    Ok(web::Json(PaymentList { height: page.height, node, incomplete, payments, next }))
}

/// Rejects a parameter that names a block which no node has, such as one from before a restore. A retry would never
/// succeed.
async fn check_in_chain(client: &Client, name: &str, height: Height, within: Duration) -> Result<(), Problem> {
    match client.lacks_block(height, within).await {
        true => Err(Problem::not_found(
            Code::UNKNOWN_BLOCK,
            format!("{name}: there is no block {height}. Start again without this parameter"),
        )),
        false => Ok(()),
    }
}

fn check_count(count: u64) -> Result<u64, Problem> {
    let is_valid = (1..=LIST_PAGE_MAX as u64).contains(&count);
    if is_valid { Ok(count) } else { Err(Problem::usage(format!("count must be between 1 and {LIST_PAGE_MAX}"))) }
}
