//! Asks the questions of a refund's plan (Q3). `refund_plan.rs` makes all decisions.

use super::refund_plan::{Answers, Planner, Question, Stop};
use super::sale::Sale;
use super::{Lookup, Till, search_time};
use crate::client::{Client, ClientError, Delivery, Details, OneLeg, OrderError, Payer};
use crate::types::{AccountId, NodeId};
use crate::wire::client::CallBody;

impl Client {
    /// Returns the long form of a refund that names only its payment.
    pub(super) async fn plan_refund(
        &self,
        leg: &OneLeg,
        lookup: &Lookup,
        till: Option<&Till>,
        delivery: Delivery,
    ) -> Result<OneLeg, OrderError> {
        let plan = |answers: &Answers| {
            let serving_node = &|site| self.directory.serving_node(site);
            let believes = &|site| self.directory.believes(site);
            Planner { leg, lookup, till, answers, bound_to: self.directory.bound_to(), serving_node, believes }.plan()
        };
        let mut answers = Answers::default();
        loop {
            match plan(&answers) {
                Ok(planned) => return Ok(planned),
                Err(Stop::Fail(error)) => return Err(error),
                Err(Stop::Ask(question)) => self.find_out(question, leg, lookup, &mut answers, delivery).await?,
            }
        }
    }

    async fn find_out(
        &self,
        question: Question,
        leg: &OneLeg,
        lookup: &Lookup,
        answers: &mut Answers,
        delivery: Delivery,
    ) -> Result<(), OrderError> {
        match question {
            Question::Sales(search @ (site, id)) => {
                let within = search_time(site, delivery);
                let (sales, silent) = if let Some(id) = id {
                    let findings = self.search_id_at(site, id, Payer::Any, within).await?;
                    (Sale::all_with_id(&findings), findings.not_heard)
                } else {
                    let findings = self.find_referred_at(site, lookup.name(), within).await?;
                    (Sale::all_with_reference(&findings.found), findings.not_heard)
                };
                answers.sales.insert(search, (sales, silent.into_keys().collect()));
            }
            Question::Tries { site, is_needed } => {
                let reference = leg.details.reference.as_deref().unwrap_or_default();
                let within = search_time(site.filter(|_| is_needed), delivery);
                let entries = match self.find_referred_at(site, reference, within).await {
                    Ok(findings) => findings.found,
                    Err(error) if is_needed => return Err(error.into()),
                    Err(_) => Vec::new(),
                };
                answers.tries.insert(site, entries);
            }
            Question::MayDebit(account) => {
                answers.may_debit.insert(account, self.may_debit(account, leg.site, delivery).await?);
            }
            Question::HasOpened(sale) => {
                let site = leg.site.unwrap_or(sale.payee.home());
                answers.has_opened.insert((sale.id, sale.payee), self.has_opened_payee(&sale, site, delivery).await?);
            }
        }
        Ok(())
    }

    /// Returns false if a node denies a question that needs the right to debit this account.
    async fn may_debit(
        &self,
        account: AccountId,
        site: Option<NodeId>,
        delivery: Delivery,
    ) -> Result<bool, ClientError> {
        if !self.directory.greeter.has_identity() {
            return Ok(true);
        }
        let ask = move |_| CallBody::Used { account, key: Details::default() };
        match self.ask(site, true, search_time(None, delivery), ask).await {
            Err(ClientError::Failed(_)) => Ok(false),
            result => result.map(|_| true),
        }
    }
}
