//! Recognizes an order that was sent before, by its ids (R10) or by its references (R15), and repeats its answer.
//!
//! Entries are ordinary transfers, so logs and blocks have neither the price of a leg nor its list. A leg with several
//! payers, or with a price that the home chooses, is recognized by the entries that it has made (L14, L15).

use super::Waiter;
use crate::ledger::answers::Facts;
use crate::ledger::cause::{Cause, Grounds};
use crate::ledger::home::{ArrivalNumber, Home, Step, TransferAccounts};
use crate::ledger::outcome::{Content, Lookup, Outcome};
use crate::ledger::past::{Described, Used};
use crate::ledger::split::refund_part_id;
use crate::ledger::{Answer, Approval, Details, Leg, PaymentPart, Price, Request, Split, Ticket, Wait};
use crate::types::{AccountId, Amount, Seq, TransferId, sum};

/// The fate of an earlier request with the same id or reference.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::ledger::home) enum Earlier {
    /// The id belongs to the leg at this position of a pending order.
    Pending(ArrivalNumber, usize),
    /// The id was approved as this entry.
    Approved(Seq),
    /// The reference was paid under another id, or under one that is forgotten.
    PaidBefore(Used),
    /// The id was refused.
    Refused(Grounds),
    /// The request is another one, or this home cannot tell.
    Undecided(Answer),
}

/// The fate of a leg, with its entries if the request does not have their amounts.
#[derive(Clone)]
struct Recognized {
    earlier: Earlier,
    entries: Vec<PaymentPart>,
}

impl From<Earlier> for Recognized {
    fn from(earlier: Earlier) -> Self {
        Self { earlier, entries: Vec::new() }
    }
}

impl Home {
    /// Answers an order that was sent before, or adds its clients to the pending one. Returns false if it is new.
    pub(in crate::ledger::home) fn answer_as_before(
        &mut self,
        step: &mut Step,
        legs: &[Leg],
        waiters: &[Waiter],
    ) -> bool {
        // The fast path, which needs no list.
        if let ([leg], [waiter]) = (legs, waiters) {
            return self.recognize(leg).map(|known| self.repeat(step, leg, *waiter, known)).is_some();
        }
        let known: Vec<_> = legs.iter().map(|leg| self.recognize(leg)).collect();
        if known.iter().all(Option::is_none) {
            return false;
        }
        if known.iter().flatten().all(|known| known.earlier.is_cancelled()) && !self.is_paused() {
            self.refuse_new_legs(step, legs, waiters.iter().filter(|waiter| known[waiter.leg].is_none()));
        } else if let Some(answer) = self.disagreement(&known) {
            for waiter in waiters {
                match known[waiter.leg].clone() {
                    // The client looks up forgotten ids in the chain, and would miss a leg that has another id there.
                    Some(paid @ Recognized { earlier: Earlier::PaidBefore(_), .. }) if answer == Answer::Expired => {
                        self.repeat(step, &legs[waiter.leg], *waiter, paid);
                    }
                    _ => step.actions.reply(waiter.ticket, answer.clone()),
                }
            }
            return true;
        }
        for (waiter, known) in waiters.iter().filter_map(|waiter| Some((waiter, known[waiter.leg].clone()?))) {
            self.repeat(step, &legs[waiter.leg], *waiter, known);
        }
        true
    }

    /// Refuses the other legs of a group of which an id was cancelled before it arrived (L7).
    fn refuse_new_legs<'a>(&mut self, step: &mut Step, legs: &[Leg], waiters: impl Iterator<Item = &'a Waiter>) {
        for waiter in waiters {
            let (leg, waiter) = (&legs[waiter.leg], Waiter { leg: 0, ..*waiter });
            let grounds = self.grounds_for(&leg.payment.request, Cause::Together);
            self.refuse_order(step, (std::slice::from_ref(leg), &[waiter]), (0, grounds), &Split::default());
        }
    }

    /// Returns the answer to all legs of a group, unless they are pending as this group, or all decided (L7).
    fn disagreement(&self, known: &[Option<Recognized>]) -> Option<Answer> {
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
    fn repeat(&mut self, step: &mut Step, leg: &Leg, waiter: Waiter, Recognized { earlier, entries }: Recognized) {
        let facts = match earlier {
            Earlier::Pending(number, position) => return self.join(step, (number, position), leg, waiter),
            Earlier::Approved(_) | Earlier::PaidBefore(_) => {
                let is_short = sum(entries.iter().map(|entry| entry.amount)) < leg.payment.request.amount;
                let payers = leg.parts().map(|part| part.request.from).filter(|_| is_short && leg.may_pay_less());
                let payers = payers.filter(|_| leg.price != Price::FillTo);
                let out_of_reach = self.out_of_reach(leg, payers, [Some(self.sites.unlinked()); 2]);
                let not_heard = self.missed_by(leg, Some(self.sites.unlinked()));
                let missed = Split { out_of_reach, not_heard, ..Split::default() };
                let facts = self.facts_of_approval(leg, waiter, &entries, missed);
                // Clients look up a payment under another id by its reference.
                let is_same_id = matches!(earlier, Earlier::Approved(_));
                let repeated = if is_same_id { self.refundable_entries(leg, entries) } else { Vec::new() };
                Some(Facts { repeated, ..facts.unwrap_or_default() })
            }
            Earlier::Refused(ref grounds) => {
                let obstacle = self.obstacle_to(leg, waiter.leg > 0, grounds);
                Facts::new(None, self.with_possible_sellers(grounds, Split { obstacle, ..Split::default() }))
            }
            Earlier::Undecided(_) => None,
        };
        let facts = self.add_site(facts, &earlier);
        self.reply_earlier(step, (waiter.ticket, waiter.wait), earlier, facts);
    }

    /// Adds the part that has used a reference, if that is at another site. The entry has a number of that site.
    pub(in crate::ledger::home) fn add_site(&self, facts: Option<Facts>, earlier: &Earlier) -> Option<Facts> {
        let Earlier::PaidBefore(Used { from, .. }) = earlier else { return facts };
        let (paid, split) = facts.map_or((None, None), |facts| (facts.paid, facts.split));
        let used_by = Some(*from).filter(|part| !self.is_home_of(*part));
        Facts::new(paid, Split { used_by, ..split.map(|split| *split).unwrap_or_default() })
    }

    /// Answers a request that is decided, or that this home cannot decide.
    pub(in crate::ledger::home) fn reply_earlier(
        &mut self,
        step: &mut Step,
        (ticket, wait): (Ticket, Wait),
        earlier: Earlier,
        facts: Option<Facts>,
    ) {
        match earlier {
            Earlier::Approved(seq) => self.reply_approved(step, (ticket, wait), seq, facts),
            Earlier::PaidBefore(Used { id, from, seq, height, .. }) => {
                // A payment without a height is one of this home.
                let (origin, known) = (self.bank.home_of(from), self.approval(seq).height);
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
    fn join(&mut self, step: &mut Step, (number, position): (ArrivalNumber, usize), leg: &Leg, waiter: Waiter) {
        if self.pending.decision_waiters_len() < self.limits.waiting_max {
            self.pending.add_waiter(number, Waiter { leg: position, ..waiter });
        } else {
            step.actions.reply(waiter.ticket, Answer::Busy);
        }
        self.pending.tighten_deadline(number, leg.payment.until);
    }

    /// Returns the fate of a leg, or `None` if it is new for all its payers.
    fn recognize(&mut self, leg: &Leg) -> Option<Recognized> {
        let pending = leg.parts().find_map(|part| self.pending.find(part.request.from, part.request.id));
        if let Some((number, position)) = pending {
            let is_same = self.pending.get(number).is_some_and(|order| is_copy(leg, &order.order.legs[position]));
            let earlier =
                if is_same { Earlier::Pending(number, position) } else { Earlier::Undecided(Answer::Conflict) };
            return Some(earlier.into());
        }
        if leg.is_simple() {
            return self.recognize_request(&leg.payment).map(Recognized::from);
        }
        match if leg.is_split_refund() { self.find_refund_entries(leg) } else { self.find_entries(leg) } {
            Ok(entries) if entries.is_empty() => self.recognize_unpaid(leg).map(Recognized::from),
            Ok(entries) => Some(self.recognize_paid(leg, entries)),
            Err(answer) => Some(Earlier::Undecided(answer).into()),
        }
    }

    /// Returns the fate of a leg that has made these entries. With the amount of the first one, it is recognized like
    /// any other request.
    fn recognize_paid(&mut self, leg: &Leg, entries: Vec<PaymentPart>) -> Recognized {
        let part_for = |entry: &PaymentPart| {
            leg.parts().find(|part| (part.request.from.whole(), part.request.to) == (entry.from.whole(), entry.to))
        };
        let first = part_for(&entries[0]).filter(|_| entries.iter().all(|entry| part_for(entry).is_some()));
        let earlier = first.and_then(|first| self.recognize_request(&as_entry(leg, first, entries[0].amount)));
        Recognized { earlier: earlier.unwrap_or(Earlier::Undecided(Answer::Conflict)), entries }
    }

    /// Returns the fate of a leg without entries. An id that is refused, cancelled or expired for one payer is that for
    /// all. A payer that has forgotten the id comes before all others, because it may have paid.
    fn recognize_unpaid(&mut self, leg: &Leg) -> Option<Earlier> {
        let requests: Vec<_> = leg.payers().map(|part| as_entry(leg, part, self.refused_amount(leg, part))).collect();
        let fates: Vec<_> = requests.iter().filter_map(|request| self.recognize_request(request)).collect();
        fates.into_iter().min_by_key(|fate| *fate != Earlier::Undecided(Answer::Expired))
    }

    /// Returns the amount with which the refusal of a leg is remembered for one payer. A retry must have the same.
    pub(super) fn refused_amount(&self, leg: &Leg, Described { request, .. }: &Described) -> Amount {
        let remembered = || self.memory.find_own(self.bank.balances(), (request.id, request.from));
        let spendable = || self.whole_spendable(request.from, &[].into()).max(Amount::new(1));
        match leg.price {
            Price::Fixed if !leg.is_record => request.amount,
            Price::Fixed | Price::FillTo => request.amount.max(Amount::new(1)),
            Price::All => remembered().map_or_else(spendable, |(content, _)| content.amount()),
        }
    }

    /// Returns the fate of the request for one entry, or `None` if both its id and its reference are new.
    fn recognize_request(&mut self, described: &Described) -> Option<Earlier> {
        let Described { request, details, .. } = described;
        let accounts = self.find_accounts(request.from, request.to);
        let known = self.look_up(request, Some(details), accounts);
        match &known {
            Lookup::Decided(Outcome::Approved(_)) => match self.check_details(described) {
                Ok(()) => {}
                Err(Answer::Conflict) => {
                    return self.recognize_reference(described).or(Some(Earlier::Undecided(Answer::Conflict)));
                }
                Err(answer) => return Some(Earlier::Undecided(answer)),
            },
            // The payee can also pay out of a hold, and must not learn the payer's balance.
            Lookup::Decided(Outcome::Refused(grounds, _)) if details.from_hold.is_some() => {
                return Some(Earlier::Refused(grounds.as_ref().clone().without_balance()));
            }
            // An invoice stays paid after the id of its payment is forgotten.
            Lookup::New | Lookup::Expired => {
                if let Some(earlier) = self.recognize_reference(described) {
                    return Some(earlier);
                }
            }
            Lookup::Conflict | Lookup::Decided(Outcome::Refused(..)) => {}
        }
        self.recognize_id(request.id, self.owner(request.from, accounts), known)
    }

    /// Returns the fate of a request whose reference the payer has used, or may have used.
    fn recognize_reference(&self, described: &Described) -> Option<Earlier> {
        let Described { request, details, .. } = described;
        // A payment out of this hold would have ended it. So the reference was used for another one of the same amount.
        let has_open_hold = || details.from_hold.is_some_and(|id| self.open_hold((request.from, id)).is_some());
        Some(match self.earlier_use(described).transpose()? {
            Ok(used) if used.is_for(request) && !has_open_hold() => Earlier::PaidBefore(used),
            Ok(_) => Earlier::Undecided(Answer::Conflict),
            Err(answer) => Earlier::Undecided(answer),
        })
    }

    /// Returns the fate of an id that is known, expired or too far in the future, or `None` if it is new.
    ///
    /// `owner` is the debit account, or `None` if it does not exist yet.
    pub(in crate::ledger::home) fn recognize_id(
        &mut self,
        id: TransferId,
        owner: Option<AccountId>,
        known: Lookup,
    ) -> Option<Earlier> {
        Some(match known {
            Lookup::New if self.clock.is_too_new(id, owner, &self.memory) => Earlier::Undecided(Answer::NotReady),
            Lookup::New => return None,
            Lookup::Decided(Outcome::Approved(seq)) => Earlier::Approved(seq),
            Lookup::Decided(Outcome::Refused(grounds, _)) => Earlier::Refused(*grounds),
            Lookup::Conflict => Earlier::Undecided(Answer::Conflict),
            Lookup::Expired => {
                self.clock.record_forgotten(id, owner, &self.memory);
                Earlier::Undecided(Answer::Expired)
            }
        })
    }

    /// Looks up the outcome of an earlier request with the same id.
    pub(in crate::ledger::home) fn look_up(
        &self,
        request: &Request,
        details: Option<&Details>,
        accounts: TransferAccounts,
    ) -> Lookup {
        let owner = self.owner(request.from, accounts);
        let (identity, content) = ((request.id, request.from), || Some(Content::of_request(request, details)));
        let known = self.memory.look_up_at(self.bank.balances(), owner, self.shelf(accounts), identity, content);
        self.with_exemption(known, request.from, request.id)
    }

    /// Returns the entries that were made under the id of a leg, or under its reference if the id is unknown, in the
    /// order of their log.
    ///
    /// # Errors
    /// The answer to the client, if these entries are another payment, or if the home may not know all of them.
    fn find_entries(&self, leg: &Leg) -> Result<Vec<PaymentPart>, Answer> {
        let (requests, price) = (|| leg.parts().map(|part| &part.request), leg.payment.request.amount);
        let paid = |entries: &[(Seq, PaymentPart)]| sum(entries.iter().map(|(_, entry)| entry.amount));
        let mut entries: Vec<_> = requests().filter_map(|one| self.approved_entry(one.id, one.from)).collect();
        let is_known = |one: &Request| self.memory.find_own(self.bank.balances(), (one.id, one.from)).is_some();
        let has_forgotten =
            |one: &Request| self.look_up(one, None, self.find_accounts(one.from, one.to)) == Lookup::Expired;
        // Each account forgets its ids at its own pace.
        let is_incomplete = paid(&entries) < price && requests().any(has_forgotten);
        let may_have_more = is_incomplete && !entries.is_empty();
        if is_incomplete || !requests().any(is_known) {
            entries = self.entries_with_reference(leg)?;
        }
        let least = if leg.may_pay_nothing() { Amount::ZERO } else { Amount::new(1) };
        match paid(&entries) {
            _ if entries.is_empty() && may_have_more => return Err(Answer::Expired),
            paid if entries.is_empty() || paid == price || leg.may_pay_less() && (least..price).contains(&paid) => {}
            _ => return Err(Answer::Conflict),
        }
        entries.sort_by_key(|(seq, _)| *seq);
        Ok(entries.into_iter().map(|(_, entry)| entry).collect())
    }

    /// Returns the entries of the first payment for which one of the payers has used the reference.
    fn entries_with_reference(&self, leg: &Leg) -> Result<Vec<(Seq, PaymentPart)>, Answer> {
        let uses = leg.parts().filter_map(|part| self.earlier_use(part).transpose());
        let uses: Vec<_> = uses.collect::<Result<_, _>>()?;
        let of_first = uses.iter().filter(|used| (used.id, used.from.home()) == (uses[0].id, uses[0].from.home()));
        Ok(of_first.map(|used| (used.seq, PaymentPart::new(used.from, used.to, used.amount))).collect())
    }

    /// Returns the entries of the refund to several payers that was made under the id or the reference of this one.
    ///
    /// Of a refund that only the index has, the home knows the first entry. The client looks up the others.
    fn find_refund_entries(&self, leg: &Leg) -> Result<Vec<PaymentPart>, Answer> {
        let Request { id, from, amount, .. } = leg.payment.request;
        let is_known = self.memory.find_own(self.bank.balances(), (id, from)).is_some();
        let used = if is_known { None } else { self.earlier_use(&leg.payment)? };
        let ids = (0..leg.parts().count()).map(|index| refund_part_id(used.map_or(id, |used| used.id), index));
        let entries: Vec<_> = ids.map_while(|id| self.approved_entry(id, from)).map(|(_, entry)| entry).collect();
        let refunded = sum(entries.iter().map(|entry| entry.amount));
        match used {
            Some(used) if entries.is_empty() && used.amount <= amount => {
                Ok(vec![PaymentPart::new(used.from, used.to, used.amount)])
            }
            _ if entries.is_empty() || refunded == amount || refunded < amount && leg.may_pay_less() => Ok(entries),
            _ => Err(Answer::Conflict),
        }
    }

    /// Returns the entry that was approved under this id, if the home remembers one.
    fn approved_entry(&self, id: TransferId, from: AccountId) -> Option<(Seq, PaymentPart)> {
        let (content, outcome) = self.memory.find_own(self.bank.balances(), (id, from))?;
        Some((outcome.seq()?, PaymentPart::new(from, content.to(), content.amount())))
    }
}

impl Earlier {
    fn is_cancelled(&self) -> bool {
        matches!(self, Self::Refused(Grounds { cause: Some(Cause::Cancelled), .. }))
    }

    fn undecided(&self) -> Option<&Answer> {
        if let Self::Undecided(answer) = self { Some(answer) } else { None }
    }

    fn pending_number(&self) -> Option<ArrivalNumber> {
        if let Self::Pending(number, _) = self { Some(*number) } else { None }
    }
}

/// Returns the request for one entry of a leg.
fn as_entry(leg: &Leg, part: &Described, amount: Amount) -> Described {
    let mut entry = Described { request: Request { amount, ..part.request }, ..part.clone() };
    if leg.is_split_refund() {
        // The index was asked about the id of the whole refund, and about each payer on its own.
        (entry.details.refund_of, entry.details.replaces) = (None, None);
    }
    entry
}

/// Returns true if `leg` asks for the same as the `pending` one, which has one of its ids.
///
/// A copy without details also counts: its client only asks for the outcome.
fn is_copy(leg: &Leg, pending: &Leg) -> bool {
    let actions = |leg: &Leg| leg.parts().map(|one| one.request.action(Some(&one.details))).collect::<Vec<_>>();
    let details = &leg.payment.details;
    actions(leg) == actions(pending)
        && leg.price == pending.price
        && (leg.manner.pays_part || !pending.manner.pays_part)
        && (details.is_empty() || details.is_equivalent(&pending.payment.details))
}
