//! Answers a client's queries for lists of accounts and of payments. The index finds the payments, and the names of the
//! accounts. The Ledger has their balances, states and holds. [`Reads`] says which accounts the client may see.

use tokio::sync::oneshot;

use super::questions::Answerer;
use crate::actors::message::ReadListed;
use crate::service::callers::caller::Reads;
use crate::service::patience::{PATIENCE, SEARCH, await_reply};
use crate::service::{failure, stopped};
use crate::store::index::{Question, ReadAccess, SortedNames};
use crate::types::AccountId;
use crate::wire::client::{
    AccountsPage, AccountsQuery, Failure, FailureCode, Gaps, PaymentsPage, PaymentsQuery, ReplyBody, StatementPage,
};
use crate::wire::lists::QUERY_ACCOUNTS_MAX;

impl Answerer {
    pub(in crate::service) async fn accounts(&self, query: AccountsQuery, reads: Reads) -> Result<ReplyBody, Failure> {
        let (reply_to, names) = oneshot::channel();
        self.ask_index(Question::Accounts(query, Box::new(reads.clone()), reply_to)).await?;
        let SortedNames { accounts, next } = await_reply(names, SEARCH).await??;
        let (reply_to, page) = oneshot::channel();
        let may_read = Box::new(move |remote_part| reads.may_read(remote_part));
        self.service.ports.listed.send(ReadListed { accounts, may_read, reply_to }).await.map_err(|_| stopped())?;
        Ok(ReplyBody::Accounts(AccountsPage { next, ..await_reply(page, PATIENCE).await? }))
    }

    pub(in crate::service) async fn payments(
        &self,
        query: Box<PaymentsQuery>,
        reads: Reads,
    ) -> Result<ReplyBody, Failure> {
        if query.accounts.len() > QUERY_ACCOUNTS_MAX {
            return Err(failure(
                FailureCode::BadCall,
                format!("a list can have at most {QUERY_ACCOUNTS_MAX} accounts"),
            ));
        }
        Ok(ReplyBody::Payments(match query.reads_log() {
            true => self.unsettled_payments(&query, reads).await?,
            false => self.settled_payments(query, reads).await?,
        }))
    }

    pub(super) async fn settled_payments(
        &self,
        query: Box<PaymentsQuery>,
        reads: Reads,
    ) -> Result<PaymentsPage, Failure> {
        let (reply_to, page) = oneshot::channel();
        self.ask_index(Question::Payments(query, Box::new(reads), reply_to)).await?;
        await_reply(page, SEARCH).await?
    }

    /// Adds to a list or a statement why it may lack entries (A7).
    pub(super) async fn add_gaps(&self, response: &mut ReplyBody) {
        if let ReplyBody::Accounts(AccountsPage { gaps, .. })
        | ReplyBody::Payments(PaymentsPage { gaps, .. })
        | ReplyBody::Statement(StatementPage { gaps, .. }) = response
        {
            *gaps = self.service.board_status().await.ok().as_ref().and_then(Gaps::of);
        }
    }
}

impl ReadAccess for Reads {
    fn may_read(&self, account: AccountId) -> bool {
        Self::may_read(self, account)
    }

    fn treats_alike(&self, one: AccountId, other: AccountId) -> bool {
        !self.is_granted(|grants, _| !grants.reads_alike(one, other))
    }
}
