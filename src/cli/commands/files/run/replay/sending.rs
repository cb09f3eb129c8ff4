//! Sends the rows of a table of lost approvals again, each to the site that had approved it.
//!
//! A *step* is one row, or the rows of a group. A *pay-out* has emptied a frozen account.

use std::time::Duration;

use super::report::RowEnd;
use super::{ReplayRow, TableReplay};
use crate::client::{
    AccountRequest, CheckedLeg, Client, ClientError, Delivery, Outcome, Receipt, Refusal, Transfer, Unknown, Why,
};
use crate::input::approvals::ApprovalKind;
use crate::ledger::split::refund_entry_id;
use crate::ledger::{AccountState, Details, PaymentPart, Price, Refill, Schedule, Wait};
use crate::types::Amount;
use crate::wire::client::{FailureCode, ReadLevel};

type Answer = Result<Receipt, ClientError>;

/// A client whose orders carry the original time of a step, so that the site accepts their old ids (R19).
struct RowSender {
    client: Client,
    within: Duration,
}

impl ReplayRow {
    /// Returns the entries of the row, as its home has made them (L15, L16).
    fn payments(&self) -> Vec<CheckedLeg> {
        let id = self.approval.id;
        let mut parts = self.approval.parts.clone();
        let details = &self.approval.details;
        let is_refund = details.is_refund();
        if is_refund {
            parts.reverse();
        }
        let payment = |(index, PaymentPart { from, to, amount }): (usize, PaymentPart)| match is_refund && index > 0 {
            true => leg_of(
                Transfer(refund_entry_id(id, index), from, to, amount),
                Details { reference: None, ..details.clone() },
            ),
            false => leg_of(Transfer(id, from, to, amount), details.clone()),
        };
        parts.into_iter().enumerate().map(payment).collect()
    }

    /// Returns the row as one request, whose amounts the home chooses.
    fn balancing(&self, price: Price) -> CheckedLeg {
        let approval = &self.approval;
        let mut from = approval.from();
        let mut to = approval.to();
        let mut others = Vec::new();
        match self.divided_among.as_ref().map(|payers| (payers.first(), payers.others().to_vec())) {
            Some(payers) if approval.details.is_refund() => (to, others) = payers,
            Some(payers) => (from, others) = payers,
            None if approval.details.is_refund() => {
                others.extend(approval.parts.iter().map(|part| part.to).filter(|other| *other != to));
            }
            None => others.extend(approval.parts[1..].iter().map(|part| part.from)),
        }
        let amount = if price == Price::All { Amount::new(u64::MAX) } else { approval.amount() };
        CheckedLeg { others, price, ..leg_of(Transfer(approval.id, from, to, amount), approval.details.clone()) }
    }

    /// Returns the result of the row, for which some refusals mean that all is as it should be.
    fn end(&self, answer: Answer) -> RowEnd {
        match (self.approval.kind, answer) {
            (ApprovalKind::Open, Ok(receipt)) if matches!(receipt.refusal(), Some(Refusal::AccountExists { .. })) => {
                RowEnd::Needless("the account exists")
            }
            (ApprovalKind::Set(AccountState::Open), Ok(receipt)) if receipt.refusal() == Some(Refusal::NotFrozen) => {
                RowEnd::Needless("that site has not frozen the account")
            }
            (_, Ok(Receipt { outcome: Outcome::Unknown(Unknown { why: Why::Expired, .. }), .. })) => RowEnd::Expired,
            (_, answer) => RowEnd::of(self.approval.id, answer),
        }
    }
}

/// Returns the leg of a payment. A shop that refunds another one's sale finds the seller's account by itself (C6).
fn leg_of(transfer: Transfer, details: Details) -> CheckedLeg {
    let mut leg = CheckedLeg::new(transfer, details);
    leg.manner.is_alone = leg.details.paid_to.take().is_some();
    leg
}

impl TableReplay<'_> {
    /// Sends the rows of a step. `None` stands for a row about a hold that is over.
    pub(super) async fn send(&self, step: &[Option<ReplayRow>]) -> Vec<RowEnd> {
        let rows: Vec<_> = step.iter().flatten().collect();
        let sender =
            |row: &ReplayRow| RowSender { client: self.client.repeating(row.approval.time_ms), within: self.within };
        let ends = match rows[..] {
            [] => Vec::new(),
            [row] if row.approval.kind == ApprovalKind::Fill => {
                let sender =
                    RowSender { client: self.client.repeating_refill(row.approval.time_ms), within: self.within };
                vec![sender.fill(row, self.earlier.refilled_for(&row.approval)).await]
            }
            [row] => {
                // Only an account that a block has opened gets new money.
                if row.approval.kind == ApprovalKind::Supply {
                    self.settle_at(row.approval.from()).await;
                }
                vec![sender(row).send_row(row).await]
            }
            [first, ..] => {
                let payments: Vec<_> = rows.iter().flat_map(|row| row.payments()).collect();
                let answers = sender(first).pay(&payments).await;
                rows.iter().zip(answers).map(|(row, answer)| row.end(answer)).collect()
            }
        };
        let mut ends = ends.into_iter();
        step.iter()
            .map(|row| row.as_ref().and_then(|_| ends.next()).unwrap_or(RowEnd::Needless("the hold is over")))
            .collect()
    }
}

impl RowSender {
    async fn send_row(&self, row: &ReplayRow) -> RowEnd {
        let Self { ref client, within } = *self;
        let id = row.approval.id;
        let account = row.approval.from();
        let reference = row.approval.details.reference.as_deref();
        let set = |state| AccountRequest {
            opens: false,
            state: Some(state),
            ..AccountRequest::opening(id, account, reference)
        };

        let answer = match row.approval.kind {
            ApprovalKind::Open | ApprovalKind::Expire | ApprovalKind::Refill | ApprovalKind::StopRefill => {
                self.change_account(row).await
            }
            ApprovalKind::Set(state) => client.repeat_change(set(state), self.delivery()).await,
            ApprovalKind::Replace => {
                let request = AccountRequest { successor: Some(row.approval.to()), ..set(AccountState::Frozen) };
                client.repeat_change(request, Delivery::new(Wait::Settled, within)).await
            }
            ApprovalKind::Supply => {
                let supplied = client.supply(account, row.approval.amount(), within).await;
                return supplied.map_or_else(RowEnd::Failed, |_| RowEnd::Supplied);
            }
            ApprovalKind::PayOut => return self.pay_out(row).await,
            // Only a refill can pay nothing, and use its reference for that (L17).
            ApprovalKind::Pay if row.approval.amount() == Amount::ZERO => self.balance(row, Price::FillTo).await,
            ApprovalKind::Pay if row.divided_among.is_some() || row.approval.details.is_for_other_shop() => {
                self.balance(row, Price::Fixed).await
            }
            ApprovalKind::Pay | ApprovalKind::Fill | ApprovalKind::Hold | ApprovalKind::Release => {
                let mut answers = self.pay(&row.payments()).await;
                // The parts that were refused only because another one was have no reason of their own.
                let is_cause =
                    |answer: &Answer| !matches!(answer, Ok(receipt) if receipt.refusal() == Some(Refusal::Together));
                answers.swap_remove(answers.iter().position(is_cause).unwrap_or_default())
            }
        };
        row.end(answer)
    }

    /// Opens an account, or changes its end or its refill.
    async fn change_account(&self, row: &ReplayRow) -> Answer {
        let lost = &row.approval;
        let send = async |schedule: Option<&Schedule>| {
            let request = AccountRequest::opening(lost.id, lost.from(), lost.details.reference.as_deref());
            let request = AccountRequest { opens: lost.kind == ApprovalKind::Open, schedule, ..request };
            self.client.repeat_change(request, self.delivery()).await
        };
        let schedule = lost.details.schedule.as_deref();
        match (send(schedule).await, schedule) {
            // No node takes a next time that a wrong clock has given.
            (Err(error), Some(Schedule::Refill(refill @ Refill { wanted_next_ms: Some(_), .. })))
                if error.has_code(FailureCode::BadCall) =>
            {
                send(Some(&Schedule::Refill(Refill { wanted_next_ms: None, ..refill.clone() }))).await
            }
            (answer, _) => answer,
        }
    }

    /// Makes all of these payments or none, and returns an answer for each.
    async fn pay(&self, legs: &[CheckedLeg]) -> Vec<Answer> {
        let together = legs.len() > 1;
        let named: Vec<_> = legs.iter().cloned().map(CheckedLeg::with_reference_kind).collect();
        let answers = self.client.prepare_rows(&named, self.delivery().together(together)).send().await;
        match answers.first() {
            // Below format level 6, the reference of a hold is only a text (K2).
            Some(Err(error)) if error.has_code(FailureCode::Version) && named != legs => {
                self.client.prepare_rows(legs, self.delivery().together(together)).send().await
            }
            _ => answers,
        }
    }

    async fn balance(&self, row: &ReplayRow, price: Price) -> Answer {
        self.client.prepare_rows(&[row.balancing(price)], self.delivery()).send().await.swap_remove(0)
    }

    fn delivery(&self) -> Delivery {
        Delivery::new(Wait::Local, self.within).without_deadline()
    }

    /// Repeats the payment of a refill, less the sum that the new store has `refilled` in its place, and not beyond the
    /// total.
    async fn fill(&self, row: &ReplayRow, refilled: Amount) -> RowEnd {
        let lost = &row.approval;
        let balance = match self.client.whole_balance(lost.to(), ReadLevel::Fresh, self.within).await {
            Ok(balance) => balance.told,
            Err(error) => return RowEnd::Failed(error),
        };
        let has = balance.total_less_debts();
        let lacks = balance.refill.map_or(lost.amount(), |refill| refill.total.saturating_sub(has));
        let amount = lost.amount().saturating_sub(refilled).min(lacks);
        let mut reduced = row.clone();
        reduced.approval.parts = vec![PaymentPart::new(lost.from(), lost.to(), amount)];
        let answer = match amount {
            // The entry of 0 keeps a later run from paying the row.
            Amount::ZERO => self.balance(&reduced, Price::FillTo).await,
            _ => self.pay(&reduced.payments()).await.swap_remove(0),
        };
        match row.end(answer) {
            end if !end.is_made_now() || amount == lost.amount() => end,
            _ if amount == Amount::ZERO => RowEnd::Needless("the account was refilled since the loss"),
            _ => RowEnd::Reduced(lost.id, amount),
        }
    }

    /// Empties a frozen account, which pays in no other way. Then refunds what that has paid beyond the lost amount:
    /// money that the lost site could not reach, or that has arrived since.
    async fn pay_out(&self, row: &ReplayRow) -> RowEnd {
        let lost = &row.approval;
        let id = row.approval.id;
        let mut receipt = match self.balance(row, Price::All).await {
            Ok(receipt) if receipt.is_approved() && receipt.id == Some(id) => receipt,
            answer => return row.end(answer),
        };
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
            let reference = Some(format!("surplus {} of {id}", index + 1).into());
            let details = Details { reference, refund_of: Some(id), ..Details::default() };
            let refund = leg_of(Transfer(refund_entry_id(id, index + 1), part.to, part.from.whole(), surplus), details);
            match self.pay(std::slice::from_ref(&refund)).await.pop() {
                Some(Ok(refunded)) if refunded.is_approved() => {
                    receipt.paid = receipt.paid.and_then(|paid| paid.checked_sub(surplus));
                }
                _ => return RowEnd::Overpaid(id, refund.into()),
            }
        }
        RowEnd::of(id, Ok(Receipt { refunded: None, ..receipt }))
    }
}
