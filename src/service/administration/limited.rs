//! The calls that concern limited sites: their allowances, and their removal (T1, T3, T5).

use std::collections::BTreeMap;
use std::time::Duration;

use super::members::{refusal, removal_response};
use crate::actors::board::ReadSiteNews;
use crate::actors::ledger::{ReadAllowances, ReadLeftBehind};
use crate::actors::message::AdminCommand;
use crate::ledger::SiteAllowance;
use crate::service::{Service, failure, stopped};
use crate::types::{NodeId, nodes_text};
use crate::wire::calls::Right;
use crate::wire::client::{CallBody, Failure, FailureCode, ReplyBody, Status};

impl Service {
    /// Rejects a change of the bank at a limited site, which proposes no block.
    pub(in crate::service) fn check_may_change(&self, ask: &CallBody) -> Result<(), Failure> {
        let is_change =
            || matches!(ask.row().right, Right::Members | Right::Supply) && !matches!(ask, CallBody::Drain { .. });
        if !self.ports.is_limited || !is_change() {
            return Ok(());
        }
        let node = self.node;
        let voters = nodes_text(&self.ports.voters);
        let text = match ask {
            CallBody::Remove { node: leaving, .. } if *leaving == node => {
                format!("{node} is a limited site, and is still running. Stop it first, or add --stolen.")
            }
            _ => format!("{node} is a limited site, and cannot change the bank. Ask a voter ({voters})."),
        };
        Err(failure(FailureCode::BadCall, text))
    }

    /// Returns the allowances of the limited sites. A node that has stopped knows none.
    pub(in crate::service) async fn allowances(&self) -> BTreeMap<NodeId, SiteAllowance> {
        self.ports.allowances.send(ReadAllowances).await.unwrap_or_default()
    }

    /// Returns the status. That of a voter has the allowances and the reports of the shops.
    pub(in crate::service) async fn status_with_shops(&self) -> Result<Status, Failure> {
        let mut status = self.status().await?;
        let is_voter = status.named_voters().is_some_and(|voters| voters.contains(&self.node));
        if let Some(access) = status.access.as_mut().filter(|access| is_voter && access.ends_s.is_some()) {
            access.allowances = self.allowances().await;
        }
        if let Some(board) = &self.ports.site_news
            && is_voter
        {
            status.access.get_or_insert_default().site_news = board.send(ReadSiteNews).await.unwrap_or_default();
        }
        Ok(status)
    }

    /// Removes a site without a vote, although it may run.
    pub(in crate::service) async fn shut_out(
        &self,
        node: NodeId,
        heir: NodeId,
        within: Duration,
    ) -> Result<ReplyBody, Failure> {
        self.check_ready().await?;
        let members = self.read_members().await?;
        let status = self.status().await?;
        if !members.heirs().contains_key(&node) {
            let view = self.view(&members, &status).await;
            view.may_shut_out(node, heir).map_err(|objection| refusal(&view, node, objection))?;
            self.change(AdminCommand::Leave { node, heir, known: self.known_stores(&status) }, within).await?;
        }
        removal_response(node, heir, &self.read_members().await?, status.height)?;
        self.ports.left_behind.send(ReadLeftBehind(node)).await.map(ReplyBody::ShutOut).map_err(|_| stopped())
    }
}
