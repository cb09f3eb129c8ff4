//! Recognizes an order that was sent before, by its ids (R10) or by its references (R15), and repeats its answer.
//! `same_payment.rs` compares a leg with the payment that was found.
//!
//! For example, a till pays 5 with an order number, loses the answer, and retries under a new id. By its id the retry
//! is new, and would be paid again, so the home also looks for the reference, and returns the first approval. A request
//! for 6 with that reference is a conflict, because an approval would say that 6 were paid.
//!
//! A *leg* is one payment, hold, charge, release or refund, and the *fate* of a request is what became of it. *Facts*
//! are what a client learns besides the outcome, such as the amounts that were paid.

use std::cmp::Ordering;

use super::pending::PendingOrder;
use super::{Waiter, pay_out};
use crate::ledger::node::home::references::PaidElsewhere;
use crate::ledger::node::home::{ArrivalNumber, Home, Step};
use crate::ledger::node::outcome::{Lookup, Outcome};
use crate::ledger::refusal::Refusal;
use crate::ledger::requests::answers::Facts;
use crate::ledger::requests::payment_entries::is_same_payee;
use crate::ledger::{
    Answer, Approval, Described, Details, Grounds, Leg, OrderKey, PaymentPart, Price, Request, Split, Ticket, Used,
    Wait,
};
use crate::types::{AccountId, Amount, Seq, TransferId, sum};

/// The fate of an earlier request with the same id or reference.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "it lives only while one retry is answered")]
pub(in crate::ledger::node::home) enum Earlier {
    /// The id belongs to the leg at this position of a pending order.
    Pending(ArrivalNumber, usize),
    /// The id was approved as this entry.
    Approved(Seq),
    /// The reference was paid under another id, or under one that is forgotten.
    PaidBefore(Used),
    /// The id was refused.
    Refused(Grounds),
    /// The request differs from the earlier one, or this home cannot tell. The client gets this answer.
    Undecided(Answer),
}

/// The fate of a leg. If the home chose the payers or the amounts, `entries` has what was paid.
#[derive(Clone)]
pub(super) struct Recognized {
    pub(super) earlier: Earlier,
    pub(super) entries: Vec<PaymentPart>,
}

impl From<Earlier> for Recognized {
    fn from(earlier: Earlier) -> Self {
        Self { earlier, entries: Vec::new() }
    }
}

impl Home {
    /// Answers an order that was sent before, or adds its clients to the pending one. Returns false if it is new.
    pub(super) fn answer_as_before(&mut self, step: &mut Step, legs: &[Leg], waiters: &[Waiter]) -> bool {
        // The fast path, which needs no list.
        if let ([leg], [waiter]) = (legs, waiters) {
            return self.recognize(leg).map(|known| self.repeat_answer(step, legs, *waiter, known)).is_some();
        }

        let known: Vec<_> = legs.iter().map(|leg| self.recognize(leg)).collect();
        if known.iter().all(Option::is_none) {
            return false;
        }

        // Some legs of the group are known. If these are all cancelled, the new ones are refused with them. If the
        // fates do not fit one group, all legs get a common answer. Otherwise each leg gets its earlier answer.
        if known.iter().flatten().all(|known| known.earlier.is_cancelled()) && !self.is_paused() {
            self.refuse_new_legs(step, legs, waiters.iter().filter(|waiter| known[waiter.leg].is_none()));
        } else if let Some(answer) = self.answer_if_inconsistent(&known) {
            for waiter in waiters {
                match known[waiter.leg].clone() {
                    // The client looks up forgotten ids in the chain, and would miss a leg that has another id there.
                    Some(paid @ Recognized { earlier: Earlier::PaidBefore(_), .. }) if answer == Answer::Expired => {
                        self.repeat_answer(step, legs, *waiter, paid);
                    }
                    _ => step.actions.reply(waiter.ticket, answer.clone()),
                }
            }
            return true;
        }

        for (waiter, known) in waiters.iter().filter_map(|waiter| Some((waiter, known[waiter.leg].clone()?))) {
            self.repeat_answer(step, legs, *waiter, known);
        }
        true
    }

    /// Returns the answer of a home that cannot write, or `None` if all legs are known and so need no new decision.
    ///
    /// Clients conclude from `NotReady` that nothing will be paid, so an order that an earlier attempt may still pay
    /// gets `Busy` instead.
    pub(crate) fn reject_unless_known(&mut self, legs: &[Leg]) -> Option<Answer> {
        let known = legs.iter().filter(|leg| self.recognize(leg).is_some()).count();
        if known == legs.len() {
            return None;
        }

        let is_reserved =
            legs.iter().flat_map(Leg::shares).any(|share| self.pending.reserved().has_reference_of(share));
        Some(if known > 0 || is_reserved { Answer::Busy } else { Answer::NotReady })
    }

    /// Returns true if a pending order of this account has the reference or the call key in `key`.
    pub(crate) fn has_waiting_order(&self, account: AccountId, key: &Details) -> bool {
        let Some(OrderKey(call_key, _)) = key.order_key else {
            return self.pending.reserved().has_reference(account, key);
        };
        let has_key = |Described { request, details, .. }: &Described| {
            request.from.whole() == account.whole() && details.order_key.is_some_and(|own| own.0 == call_key)
        };
        !self.pending.numbers_with(has_key).is_empty()
    }

    /// Ends the pending orders with a reference that another site has paid. Their clients get the answer to a retry.
    pub(in crate::ledger::node::home) fn answer_paid_elsewhere(&mut self, step: &mut Step, paid: &PaidElsewhere) {
        if paid.is_empty() {
            return;
        }

        for number in self.pending.numbers_with(|share| paid.find(&self.local.bank, share).is_some()) {
            let Some(PendingOrder { order, waiters, .. }) = self.pending.remove(number) else { continue };
            let mut legs = order.legs.into_owned();
            for share in legs.iter_mut().flat_map(|leg| leg.shares_mut()) {
                // No earlier block had the reference, or the order would not have been pending.
                share.past.used = paid.find(&self.local.bank, share);
                share.past.reached = self.local.bank.height();
            }

            if !self.answer_as_before(step, &legs, &waiters) {
                step.actions.reply_all(&waiters, &Answer::NotReady);
            }
        }
    }

    /// Refuses the other legs of a group of which an id was cancelled before it arrived (L7).
    fn refuse_new_legs<'a>(&mut self, step: &mut Step, legs: &[Leg], waiters: impl Iterator<Item = &'a Waiter>) {
        for waiter in waiters {
            let leg = &legs[waiter.leg];
            let waiter = Waiter { leg: 0, ..*waiter };
            let grounds = self.local.grounds(leg.payment.request.from, Refusal::Together);
            self.refuse_order(step, std::slice::from_ref(leg), &[waiter], 0, grounds, &Split::default());
        }
    }

    /// Returns the common answer to the legs of a group whose fates do not fit together (L7). Returns `None` if they
    /// are pending as this very group, or all decided.
    fn answer_if_inconsistent(&self, known: &[Option<Recognized>]) -> Option<Answer> {
        let fates = || known.iter().map(|known| known.as_ref().map(|known| &known.earlier));
        let undecided = || fates().flatten().filter_map(Earlier::undecided);

        // If one id is forgotten, the others may be, too.
        if let Some(answer) = undecided().find(|answer| **answer == Answer::Expired).or_else(|| undecided().next()) {
            return Some(answer.clone());
        }

        if let Some(number) = fates().flatten().find_map(Earlier::pending_number) {
            let is_same_group = self.pending.get(number).is_some_and(|pending| pending.order.legs.len() == known.len())
                && fates().enumerate().all(|(position, fate)| fate == Some(&Earlier::Pending(number, position)));
            // Another pending order with one of these ids may still be approved.
            return (!is_same_group).then_some(Answer::Pending);
        }

        let are_known_by_id = fates().all(|fate| matches!(fate, Some(Earlier::Approved(_) | Earlier::Refused(_))));
        let are_paid = fates().all(|fate| matches!(fate, Some(Earlier::Approved(_) | Earlier::PaidBefore(_))));
        (!are_known_by_id && !are_paid).then_some(Answer::Conflict)
    }

    /// Gives a client the answer that its leg got before.
    fn repeat_answer(
        &mut self,
        step: &mut Step,
        legs: &[Leg],
        waiter: Waiter,
        Recognized { earlier, entries }: Recognized,
    ) {
        let leg = &legs[waiter.leg];
        let facts = match earlier {
            Earlier::Pending(number, position) => return self.join_pending(step, number, position, leg, waiter),
            Earlier::Approved(_) | Earlier::PaidBefore(_) => {
                // If less than the price was paid, tell the client of the payers' money at sites that are not heard
                // now.
                let is_short = sum(entries.iter().map(|entry| entry.amount)) < leg.payment.request.amount;
                let mut payers = Vec::new();
                if is_short && leg.may_pay_less() && leg.price != Price::FillTo {
                    payers.extend(leg.shares().map(|share| (share.request.from, Amount::ZERO)));
                }

                let unheard = Some(self.links.unheard());
                let out_of_reach = self.judge().out_of_reach(leg, payers.into_iter(), unheard, unheard);
                let not_heard = pay_out::missed_sites(&self.local, leg, unheard);

                // The client looks for refunds under the accounts that were paid, which may be lost cards (C12).
                let first = leg.as_first_sent();
                let [named, paid] = [leg, first].map(|one| one.payment.request);
                let is_held = self.is_held(first, &earlier);
                let credited = self.known_ids().other_credited_part(first, &entries);
                let credited = credited.or((paid.to != named.to).then_some(paid.to));
                let used_by = (paid.from != named.from).then_some(paid.from);
                let missed = Split { out_of_reach, not_heard, is_held, credited, used_by, ..Split::default() };
                let facts = self.facts_of_approval(leg, waiter, &entries, earlier.own_entry(), missed);

                // Clients look up a payment under another id by its reference.
                let is_same_id = matches!(earlier, Earlier::Approved(_));
                let repeated = if is_same_id {
                    self.references.refundable_entries(&self.local, first, entries, credited)
                } else {
                    Vec::new()
                };
                Some(Facts { repeated, ..facts.unwrap_or_default() })
            }
            Earlier::Refused(ref grounds) => {
                let facts = self.judge().obstacle_to(leg, legs.len() > 1, grounds);
                let came_late = *grounds.refusal() == Refusal::TooLate && self.late_orders.is_marked(legs);
                self.facts_of_refused_leg(legs, waiter, grounds, Split { came_late, ..facts })
            }
            Earlier::Undecided(_) => None,
        };

        let facts = Facts::with_known_id(self.add_paying_site(facts, &earlier), earlier.is_known_by_id());
        self.reply_earlier(step, waiter.ticket, waiter.wait, earlier, facts);
    }

    /// Returns whether a hold that this home has approved is still open, or `None` if the leg is no such hold.
    fn is_held(&self, leg: &Leg, earlier: &Earlier) -> Option<bool> {
        leg.payment.details.until_ms?;
        let id = match earlier {
            Earlier::PaidBefore(used) => self.local.is_home_of(used.from).then_some(used.id)?,
            _ => leg.payment.request.id,
        };
        Some(leg.payers().any(|share| self.local.open_hold((share.request.from, id)).is_some()))
    }

    /// Adds the paying part to the facts if another site has paid the reference, because the seq in the answer then
    /// refers to that site's log.
    pub(in crate::ledger::node::home) fn add_paying_site(
        &self,
        facts: Option<Facts>,
        earlier: &Earlier,
    ) -> Option<Facts> {
        let Earlier::PaidBefore(Used { from, .. }) = earlier else { return facts };
        let (paid, split) = facts.map_or((None, None), |facts| (facts.paid, facts.split));
        let split = split.map_or_default(|split| *split);
        let used_by = Some(*from).filter(|part| !self.local.is_home_of(*part)).or(split.used_by);
        Facts::new(paid, Split { used_by, ..split })
    }

    /// Answers a request that is decided, or that this home cannot decide.
    pub(in crate::ledger::node::home) fn reply_earlier(
        &mut self,
        step: &mut Step,
        ticket: Ticket,
        wait: Wait,
        earlier: Earlier,
        facts: Option<Facts>,
    ) {
        match earlier {
            Earlier::Approved(seq) => self.reply_approved(step, ticket, wait, seq, facts),
            Earlier::PaidBefore(Used { id, from, seq, height, .. }) => {
                // A payment without a height was unsettled when it was found, so this home has approved it.
                let origin = self.local.bank.home_of(from);
                let known = self.approval(seq).height;
                step.settle |= height.is_none();
                step.actions.reply_paid_before(ticket, Approval { origin, seq, height: height.or(known) }, id);
                step.actions.describe(ticket, facts);
            }
            Earlier::Refused(grounds) => {
                step.actions.reply_refused(ticket, grounds);
                step.actions.describe(ticket, facts);
            }
            Earlier::Undecided(answer) => step.actions.reply(ticket, answer),
            Earlier::Pending(..) => step.actions.reply(ticket, Answer::Pending),
        }
    }

    /// Adds a client to the leg of a pending order.
    fn join_pending(&mut self, step: &mut Step, number: ArrivalNumber, position: usize, leg: &Leg, waiter: Waiter) {
        if self.pending.decision_waiters_len() < self.limits.waiting_max {
            self.pending.add_waiter(number, Waiter { leg: position, has_joined: true, ..waiter });
        } else {
            step.actions.reply(waiter.ticket, Answer::Busy);
        }
        self.pending.tighten_deadline(number, leg.payment.until);
    }

    /// Returns the fate of a leg, or `None` if it is new for all its payers.
    fn recognize(&mut self, leg: &Leg) -> Option<Recognized> {
        let leg = leg.as_first_sent();
        let pending = leg.shares().find_map(|share| self.pending.find(share.request.from, share.request.id));
        if let Some((number, position)) = pending
            && let Some(pending) = self.pending.get(number)
        {
            let compared = check_copy(leg, &pending.order.legs[position]);
            return Some(compared.map_or_else(Earlier::Undecided, |()| Earlier::Pending(number, position)).into());
        }

        let by_reference = self.comparison().recognize_reference(leg).map(|known| self.check_void(leg, known));
        let is_known = |Described { request, .. }: &Described| {
            self.memory.find_own(self.local.bank.balances(), (request.id, request.from)).is_some()
        };
        // An invoice stays paid after the id of its payment is forgotten.
        if by_reference.is_some() && !leg.payers().any(is_known) {
            return by_reference;
        }

        match self.recognize_ids(leg) {
            Some(by_id) => Some(self.choose_fate(leg, by_id, by_reference)),
            // The fast path of a new leg, which moves no large value.
            None if by_reference.is_none() => None,
            None => by_reference,
        }
    }

    /// Makes a void a conflict if the refund with its reference has left something of the payment (Q3).
    fn check_void(&self, leg: &Leg, known: Recognized) -> Recognized {
        if !leg.is_void || !matches!(known.earlier, Earlier::PaidBefore(_)) {
            return known;
        }
        match self.refunds().left_for(leg) {
            Some(Amount::ZERO) => known,
            Some(_) => Earlier::Undecided(Answer::Conflict).into(),
            None => Earlier::Undecided(Answer::NotReady).into(),
        }
    }

    /// Chooses between the fate of a leg's id and the fate of its reference. The id wins, unless the client would then
    /// be told something false about the order, such as a refusal although the reference is paid.
    fn choose_fate(&self, leg: &Leg, by_id: Recognized, by_reference: Option<Recognized>) -> Recognized {
        let Described { request, details, .. } = &leg.payment;
        let conflict = Earlier::Undecided(Answer::Conflict);
        let of_reference = by_reference.as_ref().map(|known| &known.earlier);
        // True if the reference was paid under this very id.
        let has_same_id = matches!(of_reference, Some(Earlier::PaidBefore(used)) if used.id == request.id);

        match &by_id.earlier {
            Earlier::Approved(_) => {
                // Holds and releases may have been made without their references (K2, K5).
                let may_lack_use = leg.payment.reference_key().is_none() || !details.reference_kind.is_payment();
                match self.references.check_details(&self.local, leg) {
                    Ok(()) if has_same_id || by_reference.is_none() && may_lack_use => by_id,
                    Ok(()) => by_reference.unwrap_or(conflict.into()),
                    Err(answer) => by_reference.unwrap_or(Earlier::Undecided(answer).into()),
                }
            }
            // Another site has paid this very request.
            Earlier::Refused(_) if has_same_id => by_reference.unwrap_or(by_id),
            // A cancellation keeps an id from being executed. It says nothing about an order that is paid.
            earlier if earlier.is_cancelled() && of_reference != Some(&conflict) => by_reference.unwrap_or(by_id),
            Earlier::Undecided(Answer::Expired) => by_reference.unwrap_or(by_id),
            _ => by_id,
        }
    }

    /// Returns the fate of the id of a leg, or `None` if it is new for all its payers.
    fn recognize_ids(&mut self, leg: &Leg) -> Option<Recognized> {
        if leg.is_simple() {
            return self.recognize_request(&leg.payment).map(Recognized::from);
        }
        match self.known_ids().find_entries(leg) {
            Ok(entries) if entries.is_empty() => self.recognize_unpaid(leg).map(Recognized::from),
            Ok(entries) => {
                // With the amount of the first entry, the leg is recognized like any other request.
                let first = leg.share_for(&entries[0]).map(|share| as_entry(share, entries[0].amount));
                let earlier = first.and_then(|first| self.recognize_request(&first));
                Some(Recognized { earlier: earlier.unwrap_or(Earlier::Undecided(Answer::Conflict)), entries })
            }
            Err(answer) => Some(Earlier::Undecided(answer).into()),
        }
    }

    /// Returns the fate of a leg that has made no entries. If the id is refused, cancelled or expired for one payer,
    /// the same holds for the whole leg. Expiry has priority, because a payer that has forgotten the id may
    /// have paid (L15).
    fn recognize_unpaid(&mut self, leg: &Leg) -> Option<Earlier> {
        let requests: Vec<_> =
            leg.payers().map(|share| as_entry(share, self.known_ids().refused_amount(leg, share))).collect();
        let fates: Vec<_> = requests.iter().filter_map(|request| self.recognize_request(request)).collect();
        fates.into_iter().min_by_key(|fate| *fate != Earlier::Undecided(Answer::Expired))
    }

    /// Returns the fate of the request for one entry, or `None` if its id is new.
    fn recognize_request(&mut self, Described { request, details, .. }: &Described) -> Option<Earlier> {
        let accounts = self.local.find_accounts(request.from, request.to);
        match self.known_ids().look_up(request, Some(details), accounts) {
            // The payee may be the one who charges a hold, and must not learn the payer's balance.
            Lookup::Decided(Outcome::Refused(grounds, _)) if details.ends_hold() => {
                Some(Earlier::Refused(grounds.without_balance()))
            }
            known => self.recognize_id(request.id, self.local.owner(request.from, accounts), known),
        }
    }

    /// Returns the fate of an id that is known, expired or too far in the future, or `None` if it is new.
    ///
    /// `owner` is the debit account, or `None` if it does not exist yet.
    pub(in crate::ledger::node::home) fn recognize_id(
        &mut self,
        id: TransferId,
        owner: Option<AccountId>,
        known: Lookup,
    ) -> Option<Earlier> {
        Some(match known {
            Lookup::New if self.repetitions.is_own(id) => return None,
            Lookup::New if self.clock.is_too_new(id, owner, &self.memory) => Earlier::Undecided(Answer::NotReady),
            Lookup::New => return None,
            Lookup::Decided(Outcome::Approved(seq)) => Earlier::Approved(seq),
            Lookup::Decided(Outcome::Refused(grounds, _)) => Earlier::Refused(grounds),
            Lookup::Conflict => Earlier::Undecided(Answer::Conflict),
            Lookup::Expired => {
                self.clock.record_forgotten(id, owner, &self.memory);
                Earlier::Undecided(Answer::Expired)
            }
        })
    }
}

impl Earlier {
    /// Returns true if the id of the request was decided before.
    pub(in crate::ledger::node::home) fn is_known_by_id(&self) -> bool {
        matches!(self, Self::Approved(_) | Self::Refused(_))
    }

    fn is_cancelled(&self) -> bool {
        matches!(self, Self::Refused(grounds) if *grounds.refusal() == Refusal::Cancelled)
    }

    /// Returns the first entry of a payment that may still be in the log of this home.
    fn own_entry(&self) -> Option<Seq> {
        if let Self::Approved(seq) | Self::PaidBefore(Used { seq, height: None, .. }) = self {
            Some(*seq)
        } else {
            None
        }
    }

    fn undecided(&self) -> Option<&Answer> {
        if let Self::Undecided(answer) = self { Some(answer) } else { None }
    }

    fn pending_number(&self) -> Option<ArrivalNumber> {
        if let Self::Pending(number, _) = self { Some(*number) } else { None }
    }
}

/// Returns the request for one entry of a leg.
fn as_entry(share: &Described, amount: Amount) -> Described {
    Described { request: Request { amount, ..share.request }, ..share.clone() }
}

/// Checks that `leg` asks for the same as the `pending` one, which has one of its ids.
///
/// # Errors
/// The answer to the client. It is a conflict only if it would also be one after the pending leg is approved.
fn check_copy(leg: &Leg, pending: &Leg) -> Result<(), Answer> {
    if !leg.payment.details.repeats(&pending.payment.details) {
        return Err(Answer::Conflict);
    }

    let actions = |leg: &Leg| leg.shares().map(|one| one.request.action(Some(&one.details))).collect::<Vec<_>>();
    let accepts_any_result = leg.price == pending.price && (leg.manner.is_up_to || !pending.manner.is_up_to);
    if accepts_any_result && actions(leg) == actions(pending) {
        return Ok(());
    }

    // A retry with another list or price is compared with the entries (L14, L15), which only the decision determines.
    let is_hold = |share: &Described| share.details.is_hold(share.request.amount);
    let have_same_accounts = |own: &Described, other: &Described| {
        let Request { from, to, .. } = own.request;
        from == other.request.from && is_same_payee(from, to, other.request.to) && is_hold(own) == is_hold(other)
    };
    let shares_accounts = leg.shares().any(|own| pending.shares().any(|other| have_same_accounts(own, other)));
    let may_share_amount = match leg.payment.request.amount.cmp(&pending.payment.request.amount) {
        Ordering::Less => pending.may_pay_less(),
        Ordering::Equal => true,
        Ordering::Greater => leg.may_pay_less(),
    };
    Err(if shares_accounts && may_share_amount { Answer::Pending } else { Answer::Conflict })
}
