//! Sends the rows of a step once, to the site that had approved them.

use super::report::RowEnd;
use super::{ReplayRow, TableReplay};
use crate::cli::commands::run::ids::key_in;
use crate::cli::files::approvals::ApprovalKind;
use crate::client::{CheckedLeg, ClientError, Delivery, Outcome, Payment, Receipt, Unknown, Why};
use crate::ledger::split::refund_part_id;
use crate::ledger::{AccountState, Cause, Details, Opening, PaymentPart, Price, Reason, Wait};
use crate::types::{AccountId, Amount, TransferId};

/// Maximum number of ids for a row whose home rejects the time in them. The client knows its clock by then.
const IDS_MAX: usize = 3;

type Answer = Result<Receipt, ClientError>;

impl ReplayRow {
    /// Returns the entries of the row, as its home has made them (L15, L16).
    fn payments(&self, id: TransferId) -> Vec<Payment> {
        let (mut parts, details) = (self.approval.parts.clone(), &self.approval.details);
        let is_refund = details.refund_of.is_some();
        if is_refund {
            parts.reverse();
        }
        let payment = |(index, PaymentPart { from, to, amount }): (usize, PaymentPart)| match is_refund && index > 0 {
            true => Payment::new(refund_part_id(id, index), from, to, amount)
                .with(Details { reference: None, ..details.clone() }),
            false => Payment::new(id, from, to, amount).with(details.clone()),
        };
        parts.into_iter().enumerate().map(payment).collect()
    }

    /// Returns the row as one request, whose amounts the home chooses.
    fn balancing(&self, id: TransferId, price: Price) -> CheckedLeg {
        let approval = &self.approval;
        let (mut from, mut to, mut others) = (approval.from(), approval.to(), Vec::new());
        match self.divided_among.as_ref().map(|payers| (payers.first(), payers.others().to_vec())) {
            Some(payers) if approval.details.refund_of.is_some() => (to, others) = payers,
            Some(payers) => (from, others) = payers,
            None if approval.details.refund_of.is_some() => {
                others.extend(approval.parts.iter().map(|part| part.to).filter(|other| *other != to));
            }
            None => others.extend(approval.parts[1..].iter().map(|part| part.from)),
        }
        let amount = if price == Price::All { Amount::new(u64::MAX) } else { approval.amount() };
        let payment = Payment::new(id, from, to, amount).with(approval.details.clone());
        let mut leg = CheckedLeg { others, price, ..payment.into() };
        // The shop finds the seller's account again by itself (C6).
        leg.manner.is_alone |= leg.payment.details.paid_to.take().is_some();
        leg
    }

    /// Returns the result of the row, for which some refusals mean that all is as it should be.
    fn end(&self, id: TransferId, answer: Answer) -> RowEnd {
        match (self.approval.kind, answer) {
            (ApprovalKind::Open, Ok(Receipt { outcome: Outcome::Refused(Reason::AccountExists { .. }), .. })) => {
                RowEnd::Needless("the account exists")
            }
            (ApprovalKind::Set(AccountState::Open), Ok(Receipt { cause: Some(Cause::NotFrozen), .. })) => {
                RowEnd::Needless("that site has not frozen the account")
            }
            (_, answer) => RowEnd::of(id, answer),
        }
    }
}

impl TableReplay<'_> {
    /// Sends the rows of a step under new ids. `None` stands for a row about a hold that is over.
    pub(super) async fn send(&self, step: &[Option<ReplayRow>]) -> Vec<RowEnd> {
        let rows: Vec<_> = step.iter().flatten().collect();
        let mut ends = Vec::new();
        for _ in 0..IDS_MAX {
            let ids: Vec<_> = rows.iter().map(|row| self.new_id(row.approval.from(), row.key)).collect();
            ends = match rows[..] {
                [] => break,
                [row] => vec![self.send_row(row, ids[0]).await],
                _ => {
                    let payments: Vec<_> = rows.iter().zip(&ids).flat_map(|(row, id)| row.payments(*id)).collect();
                    ids.iter().zip(self.pay(&payments).await).map(|(id, answer)| RowEnd::of(*id, answer)).collect()
                }
            };
            if !ends.iter().any(is_time_rejected) {
                break;
            }
        }
        let mut ends = ends.into_iter();
        step.iter()
            .map(|row| row.as_ref().and_then(|_| ends.next()).unwrap_or(RowEnd::Needless("the hold is over")))
            .collect()
    }

    fn new_id(&self, payer: AccountId, key: u128) -> TransferId {
        self.client.new_id_with(payer.home(), |_| key)
    }

    async fn send_row(&self, row: &ReplayRow, id: TransferId) -> RowEnd {
        let (client, within, account) = (self.client, self.within, row.approval.from());
        let reference = row.approval.details.reference.as_deref();
        let answer = match row.approval.kind {
            ApprovalKind::Open => {
                client.open_account(Opening { id, account, wait: Wait::Local }, reference, within).await
            }
            ApprovalKind::Set(state) => {
                client.set_state_of((id, reference), (account, Some(account)), state, Wait::Local, within).await
            }
            ApprovalKind::Replace => {
                let (old, new) = ((account, Some(account)), row.approval.to());
                client.replace_account((id, reference), old, new, Wait::Settled, within).await
            }
            ApprovalKind::Supply => {
                // Only an account that a block has opened gets new money.
                self.settle_at(account).await;
                let supplied = client.supply(account, row.approval.amount(), within).await;
                return supplied.map_or_else(RowEnd::Failed, |_| RowEnd::Supplied);
            }
            ApprovalKind::PayOut => return self.pay_out(row, id).await,
            // Only a refill can pay nothing, and use its reference for that (L17).
            ApprovalKind::Pay if row.approval.amount() == Amount::ZERO => self.balance(row, id, Price::FillTo).await,
            ApprovalKind::Pay if row.divided_among.is_some() || row.approval.details.paid_to.is_some() => {
                self.balance(row, id, Price::Fixed).await
            }
            ApprovalKind::Pay | ApprovalKind::Hold | ApprovalKind::Release => {
                let mut answers = self.pay(&row.payments(id)).await;
                // The part that has failed tells why.
                let is_cause = |answer: &Answer| !matches!(answer, Ok(Receipt { cause: Some(Cause::Together), .. }));
                answers.swap_remove(answers.iter().position(is_cause).unwrap_or_default())
            }
        };
        row.end(id, answer)
    }

    /// Makes all of these payments or none, and returns an answer for each.
    async fn pay(&self, payments: &[Payment]) -> Vec<Answer> {
        let (legs, together): (Vec<_>, _) =
            (payments.iter().cloned().map(CheckedLeg::from).collect(), payments.len() > 1);
        let named: Vec<_> = legs.iter().cloned().map(CheckedLeg::with_reference_kind).collect();
        let answers = self.client.deliver(&named, self.delivery().together(together)).await;
        match answers.first() {
            // Below format level 6, the reference of a hold is only a text (K2).
            Some(Err(error)) if error.code() == "version" && named != legs => {
                self.client.deliver(&legs, self.delivery().together(together)).await
            }
            _ => answers,
        }
    }

    async fn balance(&self, row: &ReplayRow, id: TransferId, price: Price) -> Answer {
        self.client.deliver(&[row.balancing(id, price)], self.delivery()).await.swap_remove(0)
    }

    fn delivery(&self) -> Delivery {
        Delivery::new(Wait::Local, self.within).without_deadline(false)
    }

    /// Empties a frozen account, which pays in no other way. Then refunds what that has paid beyond the lost amount:
    /// money that the lost site could not reach, or that has arrived since.
    async fn pay_out(&self, row: &ReplayRow, id: TransferId) -> RowEnd {
        let mut receipt = match self.balance(row, id, Price::All).await {
            Ok(receipt) if receipt.id.is_some_and(|id| u128::from(key_in(id)) == row.key) => receipt,
            answer => return RowEnd::of(id, answer),
        };
        let (lost, paid_as) = (&row.approval, receipt.id.unwrap_or(id));
        let mut paid = std::mem::take(&mut receipt.parts);
        if paid.is_empty() {
            paid.push(PaymentPart::new(lost.from(), lost.to(), receipt.paid.unwrap_or_default()));
        }
        for (index, part) in lost.parts.iter().enumerate() {
            let paid = paid.iter().find(|paid| paid.from == part.from).map(|paid| paid.amount);
            let Some(surplus) = paid.and_then(|paid| paid.checked_sub(part.amount)).filter(|by| *by > Amount::ZERO)
            else {
                continue;
            };
            let reference = Some(format!("surplus {} of {paid_as}", index + 1).into());
            let details = Details { reference, refund_of: Some(paid_as), ..Details::default() };
            let refund =
                Payment::new(self.client.new_id_for(part.to), part.to, part.from.whole(), surplus).with(details);
            match self.pay(std::slice::from_ref(&refund)).await.pop() {
                Some(Ok(refunded)) if refunded.is_approved() => {
                    receipt.paid = receipt.paid.and_then(|paid| paid.checked_sub(surplus));
                }
                _ => return RowEnd::Overpaid(paid_as, refund.into()),
            }
        }
        RowEnd::of(id, Ok(Receipt { refunded: None, ..receipt }))
    }
}

/// Returns true if the home has executed nothing, because it does not accept the time in the id.
fn is_time_rejected(end: &RowEnd) -> bool {
    match end {
        RowEnd::Answered(_, receipt) => {
            matches!(receipt.outcome, Outcome::Unknown(Unknown { why: Why::Expired, .. }))
                || receipt.cause == Some(Cause::Expired)
        }
        end => matches!(end, RowEnd::Failed(ClientError::NotReady(_))),
    }
}
