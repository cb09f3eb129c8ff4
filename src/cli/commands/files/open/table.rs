//! `paxbank open FILE`: opens the accounts of a table, and loads each with its balance.
//!
//! To *load* an account is to pay it its balance out of `--from`. The command keeps no state, and can be repeated at
//! any time: an account is opened once by its name, and loaded once by a reference that contains its name.
//!
//! Earlier releases allowed no colon in a name, and made another account of such a row: its *former* account.

use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::fmt::Display;
use std::path::Path;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::iter;
use tokio::sync::Semaphore;

use super::earlier_money::{Funding, SharedSettlement, not_loaded};
use super::left_out::LeftOutRows;
use super::outlook::{EarlierMoney, RowEffects};
use super::packs::replace_expiry_hint;
use super::plan::{Card, cards, note_warnings};
use super::prefixes::warn_of_names;
use super::schedules::{ScheduleReader, Schedules};
use super::spelling::{Customer, Spelling};
use super::summary::{Done, RowResult, summary};
use crate::cli::commands::files::genesis::report_reading;
use crate::cli::commands::files::run::DoubtfulPayment;
use crate::cli::commands::files::source::{opened, progress, shown};
use crate::cli::consent::Consent;
use crate::cli::moment::OtherZone;
use crate::cli::{CommandFailure, Finished, remark};
use crate::client::{AccountChange, Client, Details, OneLeg, Order, OrderError, Outcome, Receipt, Refusal, Sent};
use crate::input::account_sheet::{AccountSheet, former_account};
use crate::input::table::{DateOrder, TableOptions};
use crate::ledger::details::composed::fit_reference;
use crate::ledger::{Action, ExpiryRule, Wait, WholeBalance};
use crate::output::json::OutcomeJson;
use crate::output::render::outcome_text;
use crate::types::{AccountId, Amount, NodeId, TransferId, Unit, UnitTable};
use crate::wire::client::Referred;

/// Number of accounts in progress. They share their blocks and syncs.
pub(super) const ACCOUNTS_IN_FLIGHT: usize = 256;

/// Number of batches among which these accounts are divided, so that one is checked while another is settled.
const BATCHES_IN_FLIGHT: usize = 2;

/// Number of searches for earlier payments in progress. A node answers one at a time, so further searches would time
/// out in its queue.
pub(super) const SEARCHES_IN_FLIGHT: usize = 8;

/// Settings for the accounts of a table.
pub(super) struct TableOpener {
    pub(super) client: Client,
    /// The account that pays the balances.
    pub(super) from: Option<AccountId>,
    /// The home of accounts that name none.
    pub(super) home: Option<NodeId>,
    pub(super) wait: Wait,
    /// Time limit for each request.
    pub(super) within: Duration,
    /// True if the user has said that no account belongs to another customer with a similar name.
    pub(super) are_same_customers: bool,
    /// True if the user has said that other spellings of a number are other accounts.
    pub(super) are_spellings_distinct: bool,
    /// True if accounts that exist get the ends and refills of their rows.
    pub(super) updates: bool,
    /// True if accounts that have had money are loaded too.
    pub(super) loads_anyway: bool,
    pub(super) consent: Consent,
    /// True if an account that exists could not be compared with its row.
    pub(super) has_unread_accounts: Cell<bool>,
    /// Homes that did not answer. They get no further requests, each of which would take the whole time limit.
    pub(super) silent_homes: RefCell<BTreeSet<NodeId>>,
    /// Has [`SEARCHES_IN_FLIGHT`] permits.
    pub(super) searches: Semaphore,
    pub(super) zone: OtherZone,
    pub(super) date_order: Option<DateOrder>,
    /// The expiry rules of the bank, once the table is read.
    pub(super) rules: Vec<ExpiryRule>,
    /// The ends and refills of the table, once it is read.
    pub(super) schedules: Schedules,
}

/// A row whose account is open, and checked for what it already has.
struct OpenedRow {
    opened: Done,
    funding: Funding,
}

/// A row between its two steps.
struct RowInProgress {
    result: RowResult,
    /// The account before this run, if it existed and the row has values to compare.
    present: Option<WholeBalance>,
    /// `None` if the row has failed, or needs no second step.
    next: Option<OpenedRow>,
}

impl TableOpener {
    /// Opens and loads the accounts of a table.
    pub(super) async fn run(&self, table: &AccountSheet, left_out: &LeftOutRows<'_>) -> Finished {
        let bar = progress(table.accounts().len() as u64, "accounts");
        let batches = iter(cards(table)).chunks(ACCOUNTS_IN_FLIGHT / BATCHES_IN_FLIGHT);
        let batches = batches.map(|batch| self.run_batch(batch)).buffered(BATCHES_IN_FLIGHT);
        let rows: Vec<RowResult> = batches.flat_map(iter).inspect(|_| bar.inc(1)).collect().await;
        bar.finish_and_clear();
        if self.has_unread_accounts.get() {
            remark(
                "Existing accounts could not be read, and keep their expiry dates unless this run has loaded them. Change \
                 a date with paxbank expire.",
            );
        }

        // The user of `--update` expects such accounts. A plain import may not, so its log shows them too.
        let protected = rows.iter().find(|row| row.effects.earlier_money == Some(EarlierMoney::NotLoaded));
        if !self.updates
            && let Some(RowResult { account, .. }) = protected
        {
            remark(format_args!(
                "earlier money has prevented the load of accounts such as {account}. To pay their balances on top, add \
                 --load-anyway"
            ));
        }
        summary(&rows, table, &self.schedules, left_out, self.from)
    }

    /// Reads and checks a whole table, prints the warnings about it, and asks about any doubts. A preview needs no
    /// payer.
    pub(super) async fn read(
        &mut self,
        file: &Path,
        options: &TableOptions,
        is_preview: bool,
    ) -> Result<AccountSheet, CommandFailure> {
        let (input, options) = opened(file, options)?;
        let shown = shown(file);

        // The units of the bank determine how the balances are read.
        self.client.units_for_parsing(self.within).await?;
        let mut nodes: BTreeSet<_> = self.client.nodes(self.within).await?.into_keys().collect();
        // Accounts keep the name of a home that has left the bank.
        nodes.extend(self.client.heirs().into_keys());
        let mut given = self.home.into_iter().chain(self.from.map(|from| from.home()));
        if let Some(stranger) = given.find(|node| !nodes.contains(node)) {
            return Err(CommandFailure::usage(format!(
                "the bank has no node {stranger}; correct --home, or write --from as NAME@SITE"
            )));
        }

        // New ids have the time of the nodes.
        let now_ms = self.client.new_id().unix_ms();
        let table = AccountSheet::read_with_options(input, &nodes, self.home, &TableOptions { now_ms, ..options });
        let invalid = |error| CommandFailure::usage(format!("{shown}, {error}"));
        let mut table = table.map_err(invalid)?;

        // All later checks need the final names.
        let access = self.till_access(&table).await;
        let mut kept_names = self.name_cards(&mut table, &access, &shown).await?;
        self.check_sums(&table, &shown).await?;

        self.rules = match self.client.expiry_rules(self.within).await {
            // Without such columns, the rules only complete the report.
            Err(_) if table.schedules.is_empty() => Vec::new(),
            rules => rules?,
        };
        let rules = &self.rules;
        let reader = ScheduleReader { rules, zone: &self.zone, date_order: self.date_order, from: self.from, now_ms };
        self.schedules = reader.read(&mut table).map_err(invalid)?;
        replace_expiry_hint(&mut table, rules);
        kept_names.retain(|name| !table.inactive.left_out.contains(&name.former));

        if self.from.is_some() || !is_preview {
            self.check_payer(&table, &shown)?;
        }
        self.check_round_numbers(&table, &shown).await?;
        self.check_respelled(&table, &shown).await?;
        self.check_dotted_numbers(&table, &shown).await?;

        // All doubts make one question, so that a yes covers nothing that the user has not seen.
        let mut doubts = table.doubts.clone();
        doubts.extend(self.check_twins(&table, &access, &shown).await?);
        doubts.extend(self.unusable_cards(&table, &access.patterns).await);
        doubts.extend(self.doubts_of_cells(&table, now_ms).await);

        // An update without a payer is not meant to load anything.
        table.lacks_balances &= !self.updates || self.from.is_some();

        // The user sees how the file was read before being asked to confirm it.
        warn_of_names(&table, &kept_names);
        report_reading(&table, "--output json lists all");
        for warning in note_warnings(&table) {
            remark(warning);
        }
        self.consent.confirm_reading(&doubts)?;
        Ok(table)
    }

    /// Fails if a card was loaded whose number a spreadsheet would round to one of the table.
    async fn check_round_numbers(&self, table: &AccountSheet, file: &str) -> Result<(), CommandFailure> {
        let Some(from) = self.from else { return Ok(()) };
        for (number, card) in &table.doubtful {
            let balance = table.accounts().iter().find(|(account, _)| account == card).map(|(_, balance)| *balance);
            let reference = &|digits: &str| load_reference(format_args!("{}{digits}@{}", table.prefix, card.home()));
            let is_alike = &|paid: &Referred| Some(paid.amount) == balance;
            DoubtfulPayment { number, home: from.home(), reference, is_alike }
                .check(&self.client, self.within, file)
                .await?;
        }
        Ok(())
    }

    /// Checks that `--from` can pay all balances of the table.
    fn check_payer(&self, table: &AccountSheet, file: &str) -> Result<(), CommandFailure> {
        let loaded = table.accounts().iter().filter(|(_, balance)| *balance > Amount::ZERO);
        let lacks_payer = |account: &AccountId| self.from.is_none_or(|from| Unit::of(from) != Unit::of(*account));
        let Some(account) = loaded.map(|(account, _)| *account).find(lacks_payer) else { return Ok(()) };
        Err(CommandFailure::usage(match self.from {
            None => format!("{file} has balances. Pass the account that pays them in --from."),
            Some(from) => format!(
                "{file}: {account} has a different unit than {from}, which therefore cannot load it. Use one file and \
                 one --from for each unit"
            ),
        }))
    }

    /// Opens and checks all accounts of a batch before it loads any. The checks end one by one, so loads that followed
    /// them at once would each need a block of their own.
    async fn run_batch(&self, cards: Vec<Card<'_>>) -> Vec<RowResult> {
        let settlement = SharedSettlement::new();
        let rows = join_all(cards.iter().map(|card| self.begin_row(card, &settlement))).await;
        join_all(cards.iter().zip(rows).map(|(card, row)| self.finish_row(card, row))).await
    }

    async fn begin_row(&self, card: &Card<'_>, settlement: &SharedSettlement) -> RowInProgress {
        let Card { account, balance, .. } = *card;
        let mut row =
            RowResult { account, balance, opened: None, loaded: None, effects: RowEffects::default(), failure: None };
        let mut present = None;

        let steps = async {
            if let Some(paid) = self.find_former_load(card).await? {
                row.account = paid.to;
                row.opened = Some(Done::Before);
                if paid.amount != balance {
                    return Err(other_amount(paid.to, paid.amount));
                }
                row.loaded = Some(Done::Before);
                return Ok(None);
            }

            let opened = self.open(card).await?;
            row.opened = Some(opened);
            row.effects.is_new = opened == Done::Now;
            if opened == Done::Now {
                return Ok(Some(OpenedRow { opened, funding: Funding::None }));
            }

            present = self.read_existing(card).await?;
            if let Some(present) = &present {
                self.update_end(card, present, &mut row.effects).await?;
            }
            let funding = match self.payer_of(card) {
                Some(from) => self.find_funding(from, card, settlement).await?,
                None => self.check_opening(card).await.map(|()| Funding::None)?,
            };
            Ok(Some(OpenedRow { opened, funding }))
        };

        match steps.await {
            Ok(next) => RowInProgress { result: row, present, next },
            Err(failure) => RowInProgress { result: RowResult { failure: Some(failure), ..row }, present, next: None },
        }
    }

    async fn finish_row(&self, card: &Card<'_>, row: RowInProgress) -> RowResult {
        let RowInProgress { result: mut row, present, next } = row;

        let steps = async {
            let Some(OpenedRow { opened, funding }) = next else { return Ok(()) };
            if let Some(from) = self.payer_of(card) {
                if opened == Done::Before && matches!(funding, Funding::None) {
                    self.date_blank_card(card, present.as_ref(), &mut row.effects).await?;
                }
                row.loaded = self.load(from, card, funding, &mut row.effects).await?;
                if let Some(loaded) = row.loaded {
                    self.restore_date(card, loaded, &mut row.effects).await?;
                }
            }

            // The refill comes last, because its first amount depends on what was loaded.
            let loaded = if row.loaded == Some(Done::Now) { card.balance } else { Amount::ZERO };
            self.set_refill(card, present.as_ref(), loaded, &mut row.effects).await?;

            if opened == Done::Before {
                self.check_dead_card(card, &mut row.effects).await?;
            }
            if row.effects.earlier_money == Some(EarlierMoney::NotLoaded) { Err(not_loaded(card)) } else { Ok(()) }
        };

        if let Err(failure) = steps.await {
            row.failure = Some(failure);
        }
        row.effects.update = present.and_then(|present| self.describe_update(&present, row.effects.updated));
        row
    }

    /// Returns the account that pays the balance of a row, if the row has one.
    fn payer_of(&self, card: &Card<'_>) -> Option<AccountId> {
        if card.balance > Amount::ZERO { self.from } else { None }
    }

    async fn open(&self, card: &Card<'_>) -> Result<Done, CommandFailure> {
        let account = card.account;
        let end = self.schedules.get(&account).and_then(|schedule| schedule.end);
        let order = end.into_iter().fold(Order::open(account), Order::expires);
        // Only a settled account can receive money.
        let (id, receipt) = self.send_change(card, order.settled()).await?;
        match receipt.refusal() {
            Some(Refusal::AccountExists { .. }) => Ok(Done::Before),
            _ => check_approved(id, account, &receipt, Wait::Settled).map(|()| Done::Now),
        }
    }

    /// Pays the balance of a row, once. Returns `None` if the account keeps the money that it already has.
    async fn load(
        &self,
        from: AccountId,
        card: &Card<'_>,
        funding: Funding,
        effects: &mut RowEffects,
    ) -> Result<Option<Done>, CommandFailure> {
        let to = card.account;
        let amount = card.balance;
        let reference = load_reference(card.account);

        // A date that is set after the load must come after its renewal in the chain.
        let wait = if self.date_to_restore(to).is_some() { Wait::Settled } else { self.wait };

        if let Funding::Load(paid) = &funding {
            if paid.amount != amount {
                return Err(other_amount(to, paid.amount));
            }
            if paid.height.0 > 0 || wait == Wait::Local {
                return Ok(Some(Done::Before));
            }
            // An unsettled payment of this payer is repeated, to wait for its block.
            if paid.from != from {
                let message = format!("{} has loaded it, and that is not settled yet", paid.from);
                return Err(CommandFailure { code: "not_settled", status: 4, message });
            }
        }

        let has_had_money = matches!(funding, Funding::OtherMoney);
        if has_had_money && !self.loads_anyway {
            effects.earlier_money = Some(EarlierMoney::NotLoaded);
            return Ok(None);
        }

        let details = Details { reference: Some(reference.into()), note: card.note.clone(), ..Details::default() };
        let order = Order::of(OneLeg { details, ..OneLeg::new(from.into(), to.into(), amount) })
            .waiting(wait)
            .within(self.within);
        let send = async |id| {
            let mut prepared = order.prepare(&self.client).await;
            prepared.first_id = Some(id);
            // A later run searches for the load at the card's home, so the defaults of a till do not apply.
            prepared.leg = Cow::Borrowed(&order.legs);
            Ok(prepared.send(&|_, _| {}).await?.1)
        };
        let (id, receipt) = self.send(card, Action::Transfer { from, to, amount }, send).await?;

        let with_payer = |failure: CommandFailure| CommandFailure {
            message: format!("load from {from}: {}", failure.message),
            ..failure
        };
        check_approved(id, from, &receipt, wait).map_err(with_payer)?;
        if receipt.was_paid_before() {
            return Ok(Some(Done::Before));
        }
        effects.earlier_money = has_had_money.then_some(EarlierMoney::LoadedOnTop);
        Ok(Some(Done::Now))
    }

    /// Returns true if a row is loaded, as far as the payer's home knows.
    pub(super) async fn is_loaded(&self, card: &Card<'_>) -> Result<bool, CommandFailure> {
        Ok(self.has_load(card.account).await? || self.find_former_load(card).await?.is_some())
    }

    /// Like [`Self::find_load`], but needs no other site if the payer's home answers.
    pub(super) async fn has_load(&self, to: AccountId) -> Result<bool, CommandFailure> {
        let home = self.from.map(|from| from.home());
        let permit = self.searches.acquire().await;
        let found = self.client.referred_at(home, &load_reference(to), self.within).await?;
        drop(permit);

        if found.told.iter().any(|paid| paid.to == to) {
            return Ok(true);
        }
        let has_home_answered = home.is_none_or(|home| home == found.node || self.client.heirs().contains_key(&home));
        Ok(!has_home_answered && self.find_load(home, to).await?.is_some())
    }

    /// Returns the payment that has loaded a row before names could have a colon.
    async fn find_former_load(&self, card: &Card<'_>) -> Result<Option<Referred>, CommandFailure> {
        if card.balance == Amount::ZERO {
            return Ok(None);
        }
        let (Some(from), Some(former)) = (self.from, former_account(card.account)) else { return Ok(None) };

        let _permit = self.searches.acquire().await;
        let found = self.client.referred_at(Some(from.home()), &load_reference(former), self.within).await?;
        let spelling = Spelling::new(former, card.name);
        Ok(found.told.into_iter().find(|paid| paid.to == former && spelling.customer_of(paid.id) != Customer::Other))
    }

    /// Returns the load of an account if one node knows it. Every node knows all settled payments.
    pub(super) async fn find_known_load(
        &self,
        first: Option<NodeId>,
        to: AccountId,
    ) -> Result<Option<Referred>, CommandFailure> {
        let _permit = self.searches.acquire().await;
        let found = self.client.referred_at(first, &load_reference(to), self.within).await?;
        Ok(found.told.into_iter().find(|paid| paid.to == to))
    }

    /// Returns the payment with which any payer has loaded an account. Fails if a node that may have one is silent.
    pub(super) async fn find_load(
        &self,
        first: Option<NodeId>,
        to: AccountId,
    ) -> Result<Option<Referred>, CommandFailure> {
        if let Some(paid) = self.find_known_load(first, to).await? {
            return Ok(Some(paid));
        }

        let _permit = self.searches.acquire().await;
        if self.silent_homes.borrow().is_empty() {
            let findings = self.client.find_referred(&load_reference(to), self.within).await?;
            self.silent_homes.borrow_mut().extend(findings.not_heard.keys());
            if let Some(paid) = findings.found.into_iter().find(|paid| paid.to == to) {
                return Ok(Some(paid));
            }
        }
        let Some(node) = self.silent_homes.borrow().first().copied() else { return Ok(None) };
        let message = format!("not sent: node {node} does not answer, and may have loaded it in an earlier run");
        Err(CommandFailure { code: "not_sent", status: 3, message })
    }

    pub(super) async fn send_change(
        &self,
        card: &Card<'_>,
        order: Order<AccountChange>,
    ) -> Result<(TransferId, Receipt), CommandFailure> {
        let order = order.within(self.within);
        let send = async |id| {
            let mut prepared = order.prepare(&self.client).await?;
            prepared.first_id = Some(id);
            Ok(prepared.send(&drop).await)
        };
        self.send(card, order.action(), send).await
    }

    /// Sends a request with a new id, unless its home has failed to answer another one.
    async fn send(
        &self,
        card: &Card<'_>,
        action: Action,
        send: impl AsyncFnOnce(TransferId) -> Result<Sent, OrderError>,
    ) -> Result<(TransferId, Receipt), CommandFailure> {
        let home = action.account().home();
        if self.silent_homes.borrow().contains(&home) {
            let message = format!("not sent: node {home} has not finished an earlier request in time");
            return Err(CommandFailure { code: "not_sent", status: 3, message });
        }
        let id = self.client.new_id_with(home, |random| card.spelling.id_bits(random));
        let (id, result) = send(id).await?;
        let result = result.map(|receipt| (id, receipt)).map_err(CommandFailure::from);
        // An opening that is not settled in time counts as no answer, and so does status 3: no node could answer.
        let is_silent = match &result {
            Ok((_, Receipt { outcome: Outcome::Approved(approval), .. })) => {
                approval.height.is_none() && matches!(action, Action::Open { .. })
            }
            Ok((_, receipt)) => matches!(receipt.outcome, Outcome::Unknown(_)),
            Err(failure) => failure.status == 3,
        };
        if is_silent {
            self.silent_homes.borrow_mut().insert(home);
        }
        result
    }
}

pub(super) fn load_reference(account: impl Display) -> String {
    fit_reference(&format!("load {account}"))
}

/// Fails unless a request is approved, and settled if `wait` asks for that.
pub(super) fn check_approved(
    id: TransferId,
    account: AccountId,
    receipt: &Receipt,
    wait: Wait,
) -> Result<(), CommandFailure> {
    let message = || outcome_text(&OutcomeJson::of(id, receipt, account, &UnitTable::current()));
    match &receipt.outcome {
        Outcome::Approved(approval) if approval.height.is_some() || wait == Wait::Local => Ok(()),
        Outcome::Approved(_) => Err(CommandFailure {
            code: "not_settled",
            status: 4,
            message: format!("{}, and not settled in time", message()),
        }),
        Outcome::Refused(_) => Err(CommandFailure { code: "refused", status: 1, message: message() }),
        Outcome::Unknown(_) => Err(CommandFailure { code: "unknown", status: 4, message: message() }),
    }
}

fn other_amount(account: AccountId, loaded: Amount) -> CommandFailure {
    let loaded = Unit::of(account).show(loaded);
    let message = format!("it was loaded before, with {loaded}; to change its balance, use paxbank transfer");
    CommandFailure { code: "conflict", status: 2, message }
}
