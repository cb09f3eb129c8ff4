//! Suggests the account that a user has meant, after a name without its site or in the wrong case.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;

use crate::cli::CommandFailure;
use crate::client::{Client, ClientError, OrderError, ReadLevel};
use crate::output::json::Code;
use crate::types::text::followed_by;
use crate::types::{AccountId, NodeId, ShortName};
use crate::wire::client::FailureCode;
use crate::wire::remarks::names_unknown_account;

/// Advice for a name without `@`, which is read as the account of a site with that name.
const ACCOUNT_FORM: &str = "An account is written NAME@SITE.";

/// Longest time for each look-up, which only improves an error message.
const LOOK_UP_WITHIN: Duration = Duration::from_secs(3);

/// The most sites at which an account is looked up.
const SITES_MAX: usize = 16;

/// Improves the message of a failure that one of the `typed` accounts has caused. Returns other failures unchanged.
pub(in crate::cli::commands) async fn explain(
    client: &Client,
    typed: &[AccountId],
    failure: CommandFailure,
) -> CommandFailure {
    let Some(account) = find_cause(client, typed, &failure).await else { return failure };

    let message = match did_you_mean(client, account).await {
        question if account.is_short() => {
            let advice = question.as_deref().unwrap_or("To list the accounts: paxbank accounts");
            format!("Unknown account: {}.\n{ACCOUNT_FORM} {advice}", account.name())
        }
        Some(question) => followed_by(&failure.message, &question),
        None => return failure,
    };
    CommandFailure { message, ..failure }
}

/// Returns the first of the `typed` accounts that is wrong in the way that a failure reports.
async fn find_cause(client: &Client, typed: &[AccountId], failure: &CommandFailure) -> Option<AccountId> {
    for &account in typed {
        if is_cause(client, account, failure).await {
            return Some(account);
        }
    }
    None
}

async fn is_cause(client: &Client, account: AccountId, failure: &CommandFailure) -> bool {
    let full_name = client.full_name(ShortName(account), LOOK_UP_WITHIN);

    if failure.has_code(Code::USAGE) {
        account.lacks_home() && matches!(full_name.await, Err(OrderError::Name(_)))
    } else if failure.has_code(Code::UNKNOWN_NODE) {
        let Ok(account) = full_name.await else { return false };
        matches!(client.check_node(account.home(), LOOK_UP_WITHIN).await, Err(ClientError::UnknownNode(_)))
    } else {
        failure.has_code(FailureCode::UnknownAccount) && names_unknown_account(&failure.message, account)
    }
}

/// Returns a question that lists the existing accounts with the name of `account`, as typed or in lower case.
pub(in crate::cli::commands) async fn did_you_mean(client: &Client, account: AccountId) -> Option<String> {
    let mut sites: Vec<NodeId> = client.nodes(LOOK_UP_WITHIN).await.ok()?.into_keys().collect();
    sites.sort_by_key(|site| !site.as_str().eq_ignore_ascii_case(account.home().as_str()));
    sites.truncate(SITES_MAX);

    let mut candidates = BTreeSet::new();
    for site in sites {
        // `a` may mean the site A, whose own account has its name.
        let own = Some(site.as_str()).filter(|name| name.eq_ignore_ascii_case(account.name()));
        let lower_case = account.name().to_ascii_lowercase();
        let names = [account.name(), lower_case.as_str()].into_iter().chain(own);
        candidates.extend(names.filter_map(|name| AccountId::new(name, site).ok()));
    }
    candidates.remove(&account);

    let look_up = async |candidate: AccountId| {
        client.whole_balance(candidate, ReadLevel::Settled, LOOK_UP_WITHIN).await.ok().map(|_| candidate.to_string())
    };
    let found: Vec<_> = join_all(candidates.into_iter().map(look_up)).await.into_iter().flatten().collect();
    (!found.is_empty()).then(|| format!("Did you mean {}?", found.join(" or ")))
}
