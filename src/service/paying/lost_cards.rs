//! Lets an order that names a new card find the holds and the payments of the cards that it has replaced (C12, C13).
//!
//! For example, Ann pays order 7, loses her card, and the till repeats the order with her new number. The Ledger looks
//! for the reference under the payer, and would find nothing. So the leg gets a copy with the old card, by which the
//! Ledger answers it as a retry. That copy is never paid.
//!
//! A *leg* is one payment, hold, charge, release or refund, and has a request for each of its payers (`shares`).

use tokio::time::timeout;

use crate::actors::index::Statements;
use crate::actors::message::{ReadPredecessors, Recall};
use crate::ledger::details::composed::run_reference;
use crate::ledger::{Block, Deadline, Described, Details, Found, Leg, Order, Predecessor, Request, Used, Verdict};
use crate::service::callers::caller::Reads;
use crate::service::patience::{SEARCH, timed_out};
use crate::service::reading::questions::Answerer;
use crate::service::{Service, stopped};
use crate::store::index::Question;
use crate::types::{AccountId, Amount, Height, PAYERS_MAX, TransferId};
use crate::wire::client::{AccountsPage, Failure, LIST_PAGE_MAX, ReplyBody};
use crate::wire::lists::{ReplacedCard, RunRow};

impl Service {
    /// Returns true if one of these requests names an account that may have replaced another.
    pub(super) fn names_successor<'a>(&self, requests: impl IntoIterator<Item = &'a Request>) -> bool {
        self.ports.facts().has_successor_among(requests.into_iter().flat_map(|request| [&request.from, &request.to]))
    }

    pub(super) fn has_successor_in(&self, legs: &[Leg]) -> bool {
        self.names_successor(legs.iter().flat_map(Leg::shares).map(|share| &share.request))
    }

    pub(in crate::service) async fn predecessors(&self, account: AccountId) -> Result<Vec<Predecessor>, Failure> {
        if !self.ports.facts().has_successor_among([&account]) {
            return Ok(Vec::new());
        }
        self.ports
            .predecessors
            .send(ReadPredecessors { account, of_last_successor: false })
            .await
            .map_err(|_| stopped())
    }

    /// Like [`Service::predecessors`], but for a replaced account, returns those of its last successor.
    async fn whole_lineage(&self, account: AccountId) -> Result<Vec<Predecessor>, Failure> {
        if !self.ports.facts().may_be_replaced(account) {
            return self.predecessors(account).await;
        }
        self.ports.predecessors.send(ReadPredecessors { account, of_last_successor: true }).await.map_err(|_| stopped())
    }

    /// Returns the approval of an id for a part at this site, if the Ledger remembers one.
    pub(in crate::service) async fn approval_of(
        &self,
        id: TransferId,
        part: AccountId,
    ) -> Result<Option<Found>, Failure> {
        let (_, mut found) = self.ports.recall.send(Recall(vec![(id, part)])).await.map_err(|_| stopped())?;
        Ok(found.pop().flatten().filter(|found| matches!(found.verdict, Verdict::Approved(_))))
    }

    /// Adds a replaced card to the payers of each leg that ends its hold in the name of its successor. A new hold of
    /// the same group gets that payer too, so that it can reserve the released money, which is not forwarded yet.
    pub(super) async fn add_earlier_holders(&self, legs: &mut [Leg], together: bool) -> Result<(), Failure> {
        let mut holders = Vec::new();
        for leg in legs {
            if let Some(hold) = leg.payment.details.from_hold {
                let payers: Vec<_> = leg.payers().map(|share| share.request.from).collect();
                for new in payers {
                    for Predecessor { old, holds, .. } in self.predecessors(new).await? {
                        let Ok(old) = old.at(new.home()) else { continue };
                        // The leg may be a retry, whose hold has ended.
                        if holds.contains(&(old, hold))
                            || self.approval_of(hold, old).await?.is_some_and(|one| one.is_hold)
                        {
                            insert_payer(leg, old, new);
                            holders.push((old, new, leg.payment.request.to));
                        }
                    }
                }
            } else if together && leg.payment.details.begins_hold() {
                let payee = leg.payment.request.to;
                for &(old, new, _) in holders.iter().filter(|(.., to)| *to == payee) {
                    insert_payer(leg, old, new);
                }
            }
        }
        Ok(())
    }

    /// Returns plain transfers as an order, which has legs only if one of them repeats a payment of a replaced card.
    pub(super) async fn with_first_attempts(
        &self,
        index: &Statements,
        requests: Vec<Request>,
        until: Deadline,
    ) -> Result<Order, Failure> {
        for request in requests.iter().filter(|request| self.names_successor([*request])) {
            if self.first_attempt(index, &Leg::plain(*request, until)).await?.is_some() {
                let legs = requests.iter().map(|request| Leg::plain(*request, until)).collect();
                return Ok(Order::Legs { legs, together: false });
            }
        }
        Ok(Order::Transfers(requests, until))
    }

    /// Rewrites each leg that repeats a payment of a replaced card, so that it names the accounts of that payment.
    pub(super) async fn add_first_attempts(&self, index: &Statements, legs: &mut [Leg]) -> Result<(), Failure> {
        for leg in legs.iter_mut().filter(|leg| self.names_successor(leg.shares().map(|share| &share.request))) {
            let Some(first) = self.first_attempt(index, leg).await? else { continue };
            leg.first_attempt = Some(first.into());
        }
        Ok(())
    }

    /// Returns the leg with the replaced cards that have paid or received its id or its reference, if there are any.
    async fn first_attempt(&self, index: &Statements, leg: &Leg) -> Result<Option<Leg>, Failure> {
        let mut first = Leg { first_attempt: None, ..leg.clone() };
        let settled = self.settled_under_id(index, leg).await?;

        let mut has_old_card = false;
        for payer in leg.payers() {
            let Some((paid_by, paid_to)) = self.earlier_accounts(index, leg, payer, &settled).await? else { continue };
            let named = payer.request.from;
            let is_old_payer = paid_by.whole() != named.whole();

            for Described { request, .. } in first.shares_mut() {
                if is_old_payer && request.from == named {
                    request.from = paid_by.whole().at(named.home()).unwrap_or(named);
                    has_old_card = true;
                }
                if self.has_taken_place(index, paid_to, request.to).await? {
                    request.to = paid_to;
                    has_old_card = true;
                }
            }
        }
        if !has_old_card {
            return Ok(None);
        }

        self.look_up_past(index, std::slice::from_mut(&mut first), None).await?;
        for Described { request, past, .. } in first.shares_mut() {
            past.used = past.used.or_else(|| entry_of(&settled, request.from));
        }
        Ok(Some(first))
    }

    /// Returns the settled entries that have the id of a leg without a reference, and its accounts or their
    /// predecessors. No memory may have that id: the old card's site forgets it, and another site has never seen it.
    async fn settled_under_id(&self, index: &Statements, leg: &Leg) -> Result<Vec<Used>, Failure> {
        let Described { request: Request { id, from, to, amount, .. }, ref details, .. } = leg.payment;
        if details.reference.is_some() || index.is_err() {
            return Ok(Vec::new());
        }
        if details.is_hold(amount) && !self.has_id_of_forgotten_hold(leg).await? {
            return Ok(Vec::new());
        }

        let payers = self.with_predecessors(leg.payers().map(|part| part.request.from).collect()).await?;
        let payees = self.with_predecessors(vec![to]).await?;
        let durable = self.account(from).await?.height;
        let height = if details.is_hold(amount) {
            Box::pin(self.height_of_entry(id, &payers, durable)).await?
        } else {
            let question = |reply_to| Question::Payment { id, payers, payees: payees.clone(), reply_to };
            self.ask_for_order(index, question, Some(durable)).await?
        };
        let Some(height) = height else { return Ok(Vec::new()) };

        let mut uses = Vec::new();
        for block in self.blocks(height, height).await? {
            for (entry, _, details) in block.entries().filter(|(entry, ..)| entry.operation.id == id) {
                let used = Used::new(entry.seq, &entry.operation, details.unwrap_or(&Details::default()));
                uses.extend(payees.contains(&used.to.whole()).then_some(Used { height: Some(height), ..used }));
            }
        }
        Ok(uses)
    }

    /// Returns true if a leg has the id of a predecessor's open hold, whose approval the Ledger does not remember. The
    /// index lacks the ids of holds, and a search of the chain would be too slow for each new hold.
    async fn has_id_of_forgotten_hold(&self, leg: &Leg) -> Result<bool, Failure> {
        let id = leg.payment.request.id;
        for payer in leg.payers() {
            for Predecessor { holds, .. } in self.predecessors(payer.request.from).await? {
                for (part, hold) in holds {
                    if hold == id && self.approval_of(id, part).await?.is_none() {
                        return Ok(true);
                    }
                }
            }
        }
        Ok(false)
    }

    /// Searches the chain up to `durable` for a block in which one of the `payers` has used an id.
    async fn height_of_entry(
        &self,
        id: TransferId,
        payers: &[AccountId],
        durable: Height,
    ) -> Result<Option<Height>, Failure> {
        let mut height = None;
        let is_found = |block: &Block| {
            let mut operations = block.entries().map(|(entry, ..)| entry.operation);
            if operations.any(|operation| operation.id == id && payers.contains(&operation.account().whole())) {
                height = Some(block.height());
            }
            height.is_some()
        };

        timeout(SEARCH, self.search_until(id, durable, is_found)).await.map_err(|_| timed_out())??;
        Ok(height)
    }

    /// Returns the accounts that these parts belong to, and their predecessors.
    async fn with_predecessors(&self, parts: Vec<AccountId>) -> Result<Vec<AccountId>, Failure> {
        let mut cards = Vec::new();
        for part in parts {
            cards.push(part.whole());
            cards.extend(self.predecessors(part).await?.iter().map(|one| one.old));
        }
        Ok(cards)
    }

    /// Returns the payer and the payee of the entry for which a payer, or else one of its predecessors, has used the id
    /// or the reference of a leg.
    async fn earlier_accounts(
        &self,
        index: &Statements,
        leg: &Leg,
        Described { request, details, .. }: &Described,
        settled: &[Used],
    ) -> Result<Option<(AccountId, AccountId)>, Failure> {
        let mut payers = vec![request.from];
        payers.extend(
            self.predecessors(request.from).await?.iter().filter_map(|one| one.old.at(request.from.home()).ok()),
        );
        payers.retain(|payer| *payer == request.from || leg.payers().all(|listed| listed.request.from != *payer));

        // A search has no amount, so it would take a charge for a release, whose reference may be only a text (K2).
        let mut key = details.clone();
        if key.reference_kind.is_payment() && request.amount > Amount::ZERO {
            key.from_hold = None;
        }

        for payer in payers {
            let mut accounts = self.approval_of(request.id, payer).await?.map(|found| (found.from, found.to));
            if accounts.is_none() && details.reference.is_some() {
                accounts = self.find_use(index, payer, key.clone(), false).await?.map(|used| (used.from, used.to));
            }
            accounts = accounts.or_else(|| entry_of(settled, payer).map(|used| (used.from, used.to)));

            // A merged card may have used the same reference, and must not hide the lost card.
            if accounts.is_some() && (payer == request.from || self.has_taken_place(index, payer, request.from).await?)
            {
                return Ok(accounts);
            }
        }
        Ok(None)
    }

    /// Returns the entry for which a predecessor whose place `part` has taken has used a key.
    pub(super) async fn find_earlier_use(
        &self,
        index: &Statements,
        part: AccountId,
        key: &Details,
    ) -> Result<Option<Used>, Failure> {
        for Predecessor { old, .. } in self.predecessors(part).await? {
            let Ok(old) = old.at(part.home()) else { continue };
            let used = self.find_use(index, old, key.clone(), false).await?;
            if used.is_some() && self.has_taken_place(index, old, part).await? {
                return Ok(used);
            }
        }
        Ok(None)
    }

    /// Returns true if only blank cards lead from `old` to `card`.
    async fn has_taken_place(&self, index: &Statements, old: AccountId, card: AccountId) -> Result<bool, Failure> {
        if old.whole() == card.whole() {
            return Ok(false);
        }

        let successors = self.blank_successors(index, old, &self.predecessors(card).await?).await?;
        Ok(successors.iter().any(|step| step.new == card.whole()))
    }

    /// Follows the replacements in `lineage` from `card` on, as long as each new card was blank. After a merger, two cards
    /// may be different customers who owe the same fee.
    async fn blank_successors(
        &self,
        index: &Statements,
        card: AccountId,
        lineage: &[Predecessor],
    ) -> Result<Vec<ReplacedCard>, Failure> {
        let mut steps = Vec::new();
        let mut last = card.whole();
        while let Some(&Predecessor { old, new, is_merged_in_log: false, logged_ms, .. }) =
            lineage.iter().find(|one| one.old == last)
        {
            let question = |reply_to| Question::BlankReplacement { old, new, logged_ms, reply_to };
            let height = self.account(new).await?.height;
            let time_ms =
                if index.is_ok() { self.ask_for_order(index, question, Some(height)).await? } else { Some(0) };
            let Some(time_ms) = time_ms else { break };

            steps.push(ReplacedCard { old, new, time_ms });
            last = new;
        }
        Ok(steps)
    }
}

impl Answerer {
    /// Returns the cards whose place these accounts have taken. A replaced account is also listed in its own place, because
    /// its successor is secret (C15).
    pub(in crate::service) async fn replaced_cards(
        &self,
        accounts: &[AccountId],
        reads: &Reads,
    ) -> Result<ReplyBody, Failure> {
        let mut replaced = Vec::new();
        for &card in accounts.iter().take(LIST_PAGE_MAX).filter(|card| reads.may_learn_predecessors(**card)) {
            let lineage = self.service.whole_lineage(card).await?;
            for &Predecessor { old, .. } in &lineage {
                let steps = self.service.blank_successors(&self.statements, old, &lineage).await?;
                if let Some(&first) = steps.first()
                    && (old == card || steps.iter().any(|step| step.new == card))
                {
                    replaced.push(ReplacedCard { new: card, ..first });
                }
            }
        }
        Ok(ReplyBody::Accounts(AccountsPage { replaced, ..AccountsPage::default() }))
    }

    /// Returns the successors of a row's payee to which its run has paid that row. A client that may read the payer has
    /// their numbers in its statement anyway.
    pub(in crate::service) async fn paid_successors(&self, row: &RunRow, reads: &Reads) -> Result<ReplyBody, Failure> {
        let Self { service, statements: index, .. } = self;
        let RunRow { ref name, payer, payee, number } = *row;
        let lineage = if reads.may_read(payer) { service.whole_lineage(payee).await? } else { Vec::new() };

        let mut replaced = Vec::new();
        for step in service.blank_successors(index, payee, &lineage).await? {
            let new = if payee.is_remote_part() { step.new.at(payee.home()).unwrap_or(step.new) } else { step.new };
            let key = Details { reference: Some(run_reference(name, new, number).into()), ..Details::default() };
            let used = match service.find_use(index, payer, key.clone(), false).await? {
                None => service.find_earlier_use(index, payer, &key).await?,
                used => used,
            };
            replaced.extend(used.is_some_and(|used| used.to.whole() == step.new).then_some(step));
        }
        Ok(ReplyBody::Accounts(AccountsPage { replaced, ..AccountsPage::default() }))
    }
}

/// Returns the entry of a payer, at whichever site.
fn entry_of(entries: &[Used], payer: AccountId) -> Option<Used> {
    entries.iter().find(|used| used.from.whole() == payer.whole()).copied()
}

/// Lists `old` just before `new` among the payers of a leg, unless it is listed already.
fn insert_payer(leg: &mut Leg, old: AccountId, new: AccountId) {
    let mut shares: Vec<_> = leg.shares().cloned().collect();
    let Some(position) = shares.iter().position(|share| share.request.from == new) else { return };
    if leg.payment.details.is_refund()
        || shares.len() == PAYERS_MAX
        || shares.iter().any(|share| share.request.from == old)
    {
        return;
    }

    let mut share = shares[position].clone();
    share.request.from = old;
    shares.insert(position, share);
    leg.payment = shares.remove(0);
    leg.others = shares;
}
