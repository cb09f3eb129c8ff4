//! Sends a payment that opens its payee first, such as the sale of a gift card (Q5).
//!
//! For example, a till at C sells a new card for 50, which takes two requests: the opening and the payment. Its retry
//! finds that the card exists, and so does another order for the same card. The retry must get the first approval,
//! whereas the other order must not load a card that is already sold.
//!
//! So the opening's id and reference are derived from those of the payment, and its answer tells the client whether
//! this is the first try, a retry or a resale. The payment carries that [`SaleKind`], by which its site judges it.

use std::ops::ControlFlow::{self, Break, Continue};

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::iter;

use super::sale::Sale;
use super::{LEGS_AT_ONCE, search_time};
use crate::client::paying::checked_leg::TopUp;
use crate::client::paying::forgotten::has_expired;
use crate::client::paying::keys::reference_for;
use crate::client::paying::receipt::{interrupted, missing_result};
use crate::client::paying::sending::LegResult;
use crate::client::paying::transfers::AccountRequest;
use crate::client::{
    CheckedLeg, Client, ClientError, Delivery, Details, OrderError, Outcome, ReadLevel, Receipt, Refusal,
};
use crate::ledger::card_sale::{CARD_ENTRIES_MAX, CardHistory, SaleKind, mark_for_sale, opening_id, payer_hash};
use crate::ledger::{Grounds, ReceiptAccount, ReferenceKind, Wait};
use crate::types::{AccountId, Height, NodeId, TransferId};
use crate::wire::client::{CallBody, CallLeg, FailureCode, ReplyBody, StatementQuery};

/// Number of digits of the hash that stands for the payer in the reference of an opening.
const PAYER_DIGITS: usize = 16;

/// The way in which a leg pays its payee after the opening, or the result of a leg that must not be sent.
type AfterOpening = ControlFlow<LegResult, Option<TopUp>>;

impl Client {
    /// Opens the payees, and sends the legs. A leg whose payee is not opened has the result of the opening.
    pub(in crate::client) fn open_and_send<'a>(
        &'a self,
        legs: &'a [CheckedLeg],
        delivery: Delivery,
    ) -> BoxFuture<'a, Vec<LegResult>> {
        Box::pin(async move {
            let openings = self.open_payees(legs, delivery).await;
            let failure_of_group = if delivery.together {
                openings.iter().find_map(|opening| opening.clone().break_value())
            } else {
                None
            };

            let mut results = Vec::new();
            if failure_of_group.is_none() {
                let to_send = |(leg, opening): (&CheckedLeg, &AfterOpening)| {
                    Some(CheckedLeg { top_up: opening.clone().continue_value()?, ..leg.clone() })
                };
                let opened: Vec<_> = legs.iter().zip(&openings).filter_map(to_send).collect();
                results = self.send_legs(&opened, delivery).await;
            }

            let mut results = results.into_iter();
            let result_of = |(leg, opening): (&CheckedLeg, AfterOpening)| match (opening, &failure_of_group) {
                (Break(failure), _) => for_leg(leg, failure, false),
                (Continue(_), Some(failure)) => for_leg(leg, failure.clone(), true),
                (Continue(_), None) => results.next().unwrap_or_else(|| Ok(missing_result(leg.id))),
            };
            legs.iter().zip(openings).map(result_of).collect()
        })
    }

    /// Opens the payees of the legs that ask for it.
    async fn open_payees(&self, legs: &[CheckedLeg], delivery: Delivery) -> Vec<AfterOpening> {
        // The first opening of a group has all its legs checked, so the other openings wait for it.
        let lead = if delivery.together { legs.iter().position(CheckedLeg::opens_payee) } else { None };
        let mut of_lead = Continue(None);
        if let Some(lead) = lead {
            of_lead = self.open_payee(&legs[lead], legs, delivery).await;
        }
        if let Break(Err(_)) = of_lead {
            return vec![of_lead; legs.len()];
        }

        let of_lead = &of_lead;
        let open = |index: usize| async move {
            match &legs[index] {
                _ if lead == Some(index) => of_lead.clone(),
                leg => self.open_payee(leg, std::slice::from_ref(leg), delivery).await,
            }
        };
        iter(0..legs.len()).map(open).buffered(LEGS_AT_ONCE).collect().await
    }

    /// Opens the payee of a leg that asks for it, unless the `order` to which the leg belongs would be rejected.
    async fn open_payee(&self, leg: &CheckedLeg, order: &[CheckedLeg], delivery: Delivery) -> AfterOpening {
        if !leg.opens_payee() {
            return Continue(leg.top_up);
        }

        let CheckedLeg { id, from, to, ref details, .. } = *leg;
        let (mut id, reference) = opening_for(id, from, details.reference.as_deref());
        let account = to.whole();

        // Only the card's home can keep two sales apart. An order with only a given id is never resold, and its retry
        // is recognized by the unmarked id of its opening.
        let is_at_home = to == account && account.home() == from.home();
        if is_at_home && (reference.is_some() || !leg.is_id_given) {
            id = mark_for_sale(id);
        }

        // Other sites know an account only with its block (A3).
        let wait = if account.home() == from.home() { Wait::Local } else { Wait::Settled };
        let legs: Vec<_> = order.iter().map(announced).collect();
        let opening =
            AccountRequest { followed_by: Some(&legs), ..AccountRequest::opening(id, account, reference.as_deref()) };
        let until = delivery.until - delivery.left() / 2;
        let kind = match self.send_account_request(opening, Delivery { wait, until, ..delivery }).await {
            Ok(receipt) if receipt.was_paid_before() => SaleKind::Retry,
            // A repeated id gets the same approval as a new one, although the card may have been resold since.
            Ok(receipt) if receipt.is_approved() || has_expired(&receipt) => {
                if is_at_home && leg.is_id_given && reference.is_some() { SaleKind::Retry } else { SaleKind::First }
            }
            Ok(receipt) if matches!(receipt.refusal(), Some(Refusal::AccountExists { .. })) => {
                let has_only_id = leg.is_id_given && reference.is_none();
                if !is_at_home || has_only_id {
                    return self.refuse_unless_paid(leg, receipt, delivery).await;
                }
                SaleKind::Resale
            }
            result => return Break(result),
        };
        Continue(Some(TopUp::Sale(kind)))
    }

    /// Gives a leg the refusal of its opening, unless its payer has used the reference. That happens after a resale, and
    /// below format level 6, where an opening has no reference by which a retry is known (K5).
    async fn refuse_unless_paid(&self, leg: &CheckedLeg, mut refusal: Receipt, delivery: Delivery) -> AfterOpening {
        let CheckedLeg { id, from, ref details, .. } = *leg;
        if details.reference.is_some() {
            let key = Details { reference: details.reference.clone(), ..Details::default() };
            match self.find_use(from, &key, delivery.left()).await {
                Ok(Some(_)) => return Continue(Some(TopUp::ExistingAccount)),
                Ok(None) => {}
                Err(_) => {
                    let not_heard = [self.directory.serving_node(from.home())].into();
                    return Break(Ok(Receipt { not_heard, ..interrupted(id) }));
                }
            }
        }

        if delivery.tells_accounts {
            refusal.accounts = self.read_accounts(leg, delivery).await;
        }
        Break(Ok(refusal))
    }

    /// Returns the accounts for the receipt of a leg that is not sent, as far as its site tells them (Q6).
    async fn read_accounts(&self, leg: &CheckedLeg, delivery: Delivery) -> Vec<ReceiptAccount> {
        let site = leg.from.home();
        let mut accounts = Vec::new();
        let named: Vec<_> = leg.payers().map(|payer| (payer, true)).chain([(leg.to, false)]).collect();
        for (part, is_payer) in named {
            let question =
                CallBody::WholeBalance { account: part.whole(), read: ReadLevel::Local, seen: Height(0), within_ms: 0 };
            if let Ok(ReplyBody::WholeBalance { balance, peers_up }) =
                self.ask_one(site, question, delivery.left() / 2).await
            {
                let is_incomplete = self.misses_a_site(site, &peers_up);
                accounts.push(ReceiptAccount::new(&balance, is_payer, is_incomplete));
            }
        }
        accounts
    }

    /// Returns true if the order of a sale has opened or resold its payee, as far as the client may read that account.
    pub(super) async fn has_opened_payee(
        &self,
        sale: &Sale,
        site: NodeId,
        delivery: Delivery,
    ) -> Result<bool, OrderError> {
        let account = sale.payee.whole();
        let oldest = StatementQuery { before: Some(CARD_ENTRIES_MAX), ..StatementQuery::new(account) };
        let entries = match self.ask_one(site, CallBody::Statement(oldest), search_time(Some(site), delivery)).await {
            Ok(ReplyBody::Statement(page)) => page.entries,
            Ok(_) => Vec::new(),
            // The account is so new that the chain of the site lacks it.
            Err(ClientError::Failed(error)) => return Ok(error.has_code(FailureCode::UnknownAccount)),
            Err(error) => return Err(error.into()),
        };
        let payments = entries.iter().rev().filter(|entry| entry.other.is_none_or(|other| other.whole() != account));
        let before_sale: CardHistory = payments.take_while(|entry| entry.id != Some(sale.id)).collect();
        if before_sale.can_be_resold() {
            return Ok(true);
        }

        let opened_by = entries.last().and_then(|entry| entry.id);
        for payer in &sale.named {
            let (id, reference) = opening_for(sale.id, *payer, sale.reference.as_deref());
            if opened_by == Some(id) {
                return Ok(true);
            }
            // An earlier try of the order, which had another id, may have opened it.
            let Some(reference) = reference else { continue };
            let key =
                Details { reference: Some(reference.into()), ..Details::default() }.naming(ReferenceKind::Opening);
            let reply = self.ask_until_heard(site, CallBody::used(account, key), delivery.left()).await?;
            if matches!(reply, Some(ReplyBody::Used(Some(_)))) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Returns a leg in the form in which an opening has it checked.
fn announced(leg: &CheckedLeg) -> CallLeg {
    let mut call = CallLeg { sale: leg.opens_payee().then_some(SaleKind::First), ..leg.for_call() };
    // A payment is also made if the format level has no room for its key (K5).
    call.details.order_key = None;
    call
}

/// Returns the id and the reference with which a payment opens its payee. Those of the payment belong to its first payer,
/// so with another one, the opening is no retry.
fn opening_for(id: TransferId, payer: AccountId, reference: Option<&str>) -> (TransferId, Option<String>) {
    let reference = reference.map(|reference| reference_for(reference, &payer_hash(payer)[..PAYER_DIGITS]));
    (opening_id(id, payer), reference)
}

/// Turns the result of an opening into that of a leg. With `is_of_other_leg`, the leg is refused only with its group.
fn for_leg(leg: &CheckedLeg, opening: LegResult, is_of_other_leg: bool) -> LegResult {
    let mut receipt = match opening {
        Err(ClientError::Conflict(_)) => Err(ClientError::Conflict(leg.id)),
        result => result,
    }?;
    match &mut receipt.outcome {
        Outcome::Unknown(unknown) => unknown.id = leg.id,
        Outcome::Refused(grounds) if is_of_other_leg => {
            *grounds = Grounds::new(Refusal::Together, grounds.height().unwrap_or_default());
        }
        Outcome::Refused(_) | Outcome::Approved(_) => {}
    }
    Ok(receipt)
}
