//! Turnover: the payments that accounts have received, and their refunds. Each node with an index keeps these sums.

use std::time::Duration;

use super::heights::Heights;
use crate::client::{Client, ClientError, FromNode};
use crate::wire::client::{CallBody, ReplyBody, TurnoverPage, TurnoverQuery};

impl Client {
    /// Returns the sums of received payments and of refunds, for consecutive periods. The node at the client's first
    /// address answers if it can.
    ///
    /// # Errors
    /// [`ClientError`]; [`ClientError::Failed`] if the query has a [mistake](TurnoverQuery::mistake), or if the nodes
    /// have no index.
    #[doc(hidden)]
    pub async fn turnover(
        &self,
        query: &TurnoverQuery,
        deadline: Duration,
    ) -> Result<FromNode<TurnoverPage>, ClientError> {
        let answer = self.turnover_once(query, deadline).await?;
        if answer.told.gaps.as_ref().is_none_or(|gaps| gaps.unconfirmed.is_empty()) {
            return Ok(answer);
        }

        // The node has not collected the logs of some connected sites since the end of the period.
        self.status_for_books(answer.node, &Heights::default(), query.period_ms().end, deadline).await?;
        self.turnover_once(query, deadline).await
    }

    async fn turnover_once(
        &self,
        query: &TurnoverQuery,
        deadline: Duration,
    ) -> Result<FromNode<TurnoverPage>, ClientError> {
        let site = Some(self.own_site(deadline).await?);
        let ask = || CallBody::Turnover(query.clone());
        let FromNode { node, told } = match query.unsettled {
            true => self.ask(site, false, deadline, |_| ask()).await.map(|(node, told)| FromNode { node, told })?,
            false => self.ask_reachable_node(site, ask, deadline).await?,
        };
        match told {
            // The periods lie between the edges in the query, and each line has the number of its period.
            ReplyBody::Turnover(told) if told.lines.iter().all(|line| line.period < query.edges_ms.len()) => {
                Ok(FromNode { node, told })
            }
            _ => Err(self.unexpected_response(node, "turnover")),
        }
    }
}
