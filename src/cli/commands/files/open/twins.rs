//! Stops `paxbank open FILE` from loading a card again under another name.
//!
//! A *twin* of a row is an account outside the table, in the same unit, whose name is equal apart from its home, its
//! letter case, its separators and a prefix. To the ledger it is another account, so the reference of its load does not
//! protect the row. A row without a balance is compared by its refill, which would pay the card again too.
//!
//! This file searches the ledger for the twins of unloaded rows. `names` and `groups` compare the names, and `verdict`
//! decides whether the twins show a repeated import. `columns` does the same for the columns that are not read, and
//! `lookalikes` for names that are too different to be twins.

mod columns;
mod groups;
mod lookalikes;
mod names;
mod verdict;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use futures_util::stream::iter;
use futures_util::{StreamExt as _, TryStreamExt as _};

use self::lookalikes::LookalikeIndex;
use self::names::{CardIndex, Twin};
use self::verdict::{Finding, TableTraits, Verdict, judge};
use super::plan::{Card, cards};
use super::prefixes::TillAccess;
use super::table::{SEARCHES_IN_FLIGHT, TableOpener};
use crate::cli::commands::files::respelling::SpellingGuard;
use crate::cli::{CommandFailure, remark};
use crate::client::{ClientError, ListedAccount, ReadLevel};
use crate::input::account_sheet::AccountSheet;
use crate::types::shell::{option, paxbank};
use crate::types::{AccountId, Amount, NodeId, Unit};

const ADVICE: &str = "If the cards were imported before, give them the names of that import, with the same --home, \
    --prefix and --column. If they are new, --distinct-spellings skips this check.";

/// The search for the twins of one table.
struct TwinSearch<'a> {
    opener: &'a TableOpener,
    guard: SpellingGuard<'a>,
    table: &'a AccountSheet,
    index: CardIndex<'a>,
    /// The names in the columns that are not read.
    other_index: CardIndex<'a>,
    lookalikes: LookalikeIndex,
    /// The reasons to suspect a repeat that do not prove one.
    doubts: RefCell<Vec<String>>,
}

impl TableOpener {
    /// Fails if the table repeats an import under other names. If it only may do so, returns the doubts.
    pub(super) async fn check_twins(
        &self,
        table: &AccountSheet,
        access: &TillAccess,
        file: &str,
    ) -> Result<Vec<String>, CommandFailure> {
        if self.are_spellings_distinct {
            return Ok(Vec::new());
        }
        let amounts: Vec<_> = cards(table).map(|card| (card.account, self.amount_to_compare(&card))).collect();
        let index = CardIndex::new(table, &amounts, &access.patterns);
        if index.is_empty() {
            return Ok(Vec::new());
        }

        let other_names = table.other_names.columns().into_iter().flatten();
        let other_amounts: Vec<_> = other_names.map(|name| (name.account, name.balance)).collect();
        let other_index = CardIndex::new(table, &other_amounts, &access.patterns);

        let guard = SpellingGuard { client: &self.client, within: self.within, file };
        let lookalikes = LookalikeIndex::new(&amounts);
        let search =
            TwinSearch { opener: self, guard, table, index, other_index, lookalikes, doubts: RefCell::default() };
        let found = search.find_accounts(access).await?;
        let twins = search.twins_of_unloaded_rows(&found).await?;

        let is_new =
            |(account, balance): &&(AccountId, Amount)| *balance > Amount::ZERO && !found.contains_key(account);
        let traits = TableTraits {
            new_rows: amounts.iter().filter(is_new).count(),
            is_case_sensitive: search.index.is_case_sensitive(),
        };
        let finding = judge(&twins, traits, |account| !found.contains_key(&account));
        match &finding {
            Some(finding) if finding.verdict == Verdict::Repeat => return Err(search.rejection(finding)),
            Some(finding) => search.doubt(search.twin_doubt(finding)),
            None => {}
        }
        search.check_lookalikes(&found, finding.map_or(0, |finding| finding.rows)).await?;
        search.check_other_columns(&found).await?;

        let mut doubts = search.doubts.take();
        if let Some(last) = doubts.last_mut() {
            *last = format!("{last} {ADVICE}");
        }

        if let Some(pair @ [one, other]) = search.index.rows_with_same_code()
            && self.first_pending(cards(table).filter(|card| pair.contains(&card.account))).await.is_some()
        {
            doubts.push(format!("{file} has both {one} and {other}. If they are the same card, delete one of them."));
        }
        Ok(doubts)
    }

    /// Returns the balance of a row, or else the total of its refill.
    fn amount_to_compare(&self, card: &Card<'_>) -> Amount {
        match self.schedules.get(&card.account).and_then(|schedule| schedule.refill.as_ref()) {
            Some(refill) if card.balance == Amount::ZERO => refill.total,
            _ => card.balance,
        }
    }
}

impl TwinSearch<'_> {
    /// Returns the existing accounts of the rows and their twins, with their money as far as the client can read it.
    async fn find_accounts(&self, access: &TillAccess) -> Result<BTreeMap<AccountId, Amount>, CommandFailure> {
        let is_wanted = |account: AccountId| {
            let is_twin = |index: &CardIndex<'_>| !index.is_empty() && !index.twins(account, Amount::ZERO).is_empty();
            self.table.line_by_account.contains_key(&account)
                || is_twin(&self.index)
                || is_twin(&self.other_index)
                || !self.lookalikes.rows_like(account).is_empty()
        };
        let listed = match self.guard.accounts_with_prefix(String::new(), &is_wanted).await {
            Ok(listed) => listed,
            Err(error @ ClientError::Failed(_)) => {
                remark(self.gap_text(&format!("the accounts cannot be listed ({error})")));
                // Nodes that have no lists may have no searches either.
                return Ok(self.probe(self.all_homes().await?).await.unwrap_or_default());
            }
            Err(error) => return Err(self.guard.unchecked(error.into())),
        };

        // A list silently leaves out the accounts that the client may not read.
        let mut homes = Vec::new();
        if access.is_reading_restricted {
            remark(self.gap_text("you may not read all accounts"));
            homes = self.all_homes().await?;
        }
        let mut found = self.probe(homes).await?;
        found.extend(listed.iter().map(|ListedAccount { account, total, .. }| (*account, *total)));
        Ok(found)
    }

    async fn all_homes(&self) -> Result<Vec<NodeId>, ClientError> {
        Ok(self.opener.client.nodes(self.opener.within).await?.into_keys().collect())
    }

    /// Searches the payments for loads of the likeliest twins, which works even if the client may read only the payer.
    async fn probe(&self, other_homes: Vec<NodeId>) -> Result<BTreeMap<AccountId, Amount>, CommandFailure> {
        let probe = async |account: AccountId| {
            let load = self.guard.find_payment(&self.opener.load_reading(account)).await?;
            Ok::<_, CommandFailure>(load.map(|_| (account, Amount::ZERO)))
        };

        let probes = iter(self.index.likely_twins(&other_homes)).map(probe);
        let found: Vec<_> = probes.buffered(SEARCHES_IN_FLIGHT).try_collect().await?;
        Ok(found.into_iter().flatten().collect())
    }

    fn doubt(&self, doubt: String) {
        self.doubts.borrow_mut().push(doubt);
    }

    fn gap_text(&self, cause: &str) -> String {
        format!("{cause}, so make sure that no card in {} was already imported under another name.", self.guard.file)
    }

    /// Returns the twins of the rows that are not loaded yet, with their loads, in the order of the table.
    async fn twins_of_unloaded_rows(&self, found: &BTreeMap<AccountId, Amount>) -> Result<Vec<Twin>, CommandFailure> {
        let mut by_card: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for twin in found.iter().flat_map(|(account, money)| self.index.twins(*account, *money)) {
            by_card.entry(twin.card).or_default().push(twin);
        }

        let rows = cards(self.table).filter_map(|card| by_card.remove(&card.account).map(|twins| (card, twins)));
        let search = async |card: Card<'_>, twins| match card.balance {
            Amount::ZERO if found.contains_key(&card.account) => Ok(Vec::new()),
            Amount::ZERO => Ok(self.add_refills(twins).await),
            _ => self.add_loads(card, twins).await,
        };
        let searches = iter(rows).map(|(card, twins)| search(card, twins));
        let twins = searches.buffered(SEARCHES_IN_FLIGHT).try_concat().await?;
        self.doubt_unreachable_site();
        Ok(twins)
    }

    /// Adds a doubt if an unreachable site may have loaded an empty twin.
    fn doubt_unreachable_site(&self) {
        // The rows of these sites get their own attempt.
        let unreachable: BTreeSet<_> = self.opener.silent_homes.take();
        if let Some(site) = unreachable.first() {
            self.doubt(self.gap_text(&format!("{site} is unreachable")));
        }
    }

    /// Returns the twins of a row with their loads, or none if the row itself is loaded.
    async fn add_loads(&self, card: Card<'_>, mut twins: Vec<Twin>) -> Result<Vec<Twin>, CommandFailure> {
        if self.opener.is_loaded(&card).await.map_err(|failure| self.guard.unchecked(failure))? {
            return Ok(Vec::new());
        }

        for twin in &mut twins {
            twin.load = self.load_of(twin.account, twin.money, twin.is_close()).await?;
        }
        Ok(twins)
    }

    /// Returns the amount with which an import has loaded an account that has `money` now. An unreachable site that
    /// may know such a load is an error only if the caller `needs_certainty`.
    async fn load_of(
        &self,
        account: AccountId,
        money: Amount,
        needs_certainty: bool,
    ) -> Result<Option<Amount>, CommandFailure> {
        let reading = self.opener.load_reading(account);
        let mut load = self.guard.find_payment(&reading).await?;

        // An empty account may have an unsettled load, which only the home of an earlier payer knows.
        if load.is_none() && money == Amount::ZERO {
            load = match self.opener.find_load(reading.home, account).await {
                Err(failure) if needs_certainty => return Err(self.guard.unchecked(failure)),
                found => found.unwrap_or_default(),
            };
        }
        Ok(load.map(|load| load.amount))
    }

    /// Returns the twins of a row without a balance. Their refills count as their loads, if the client can read them.
    async fn add_refills(&self, mut twins: Vec<Twin>) -> Vec<Twin> {
        for twin in &mut twins {
            twin.load = self.refill_of(twin.account).await;
        }
        twins
    }

    async fn refill_of(&self, account: AccountId) -> Option<Amount> {
        let TableOpener { client, within, .. } = self.opener;
        let balance = client.whole_balance(account, ReadLevel::Settled, *within).await.ok()?;
        balance.told.refill.map(|refill| refill.total)
    }

    fn rejection(&self, finding: &Finding<'_>) -> CommandFailure {
        let Twin { card, account, .. } = finding.first;
        let keep = self.way_to_keep(finding.first);
        CommandFailure::usage(format!(
            "{}: {card} was already loaded as {account}{}. Nothing was sent. To keep that name, {keep}. To move the \
             money instead, run {} and {} --all, and likewise for the other cards. If the two are unrelated, add \
             --distinct-spellings.",
            self.place_of(*card),
            further_rows(finding.rows),
            paxbank("open").arg(card),
            paxbank("transfer").arg(account).arg(card),
        ))
    }

    /// Returns the advice with which a row gets the name of its twin.
    fn way_to_keep(&self, Twin { card, account, prefix, .. }: &Twin) -> String {
        let mut flags = Vec::new();
        if account.home() != card.home() {
            flags.push(option("home", account.home()));
        }
        if !prefix.is_empty() && !card.name().to_ascii_lowercase().starts_with(&prefix.to_ascii_lowercase()) {
            flags.push(option("prefix", prefix));
        }

        // `--home` does not override a home in the file, and `--prefix` also changes the names that the file has.
        let has_home_in_file = account.home() != card.home() && self.opener.home != Some(card.home());
        if prefix.is_empty() && !self.table.prefix.is_empty() {
            "write it in the file, and omit --prefix".to_owned()
        } else if flags.is_empty() || has_home_in_file {
            "write it in the file".to_owned()
        } else {
            format!("pass {}", flags.join(" "))
        }
    }

    fn twin_doubt(&self, finding: &Finding<'_>) -> String {
        let Twin { card, account, money, load, .. } = finding.first;
        let unit = Unit::of(*account);
        let state = match load {
            Some(load) => format!("was loaded with {}", unit.show(*load)),
            None if *money == Amount::ZERO => return self.blank_card_doubt(*card, *account, finding.rows),
            None => format!("has {}", unit.show(*money)),
        };
        self.same_card_doubt(*card, *account, &state, finding.rows)
    }

    fn same_card_doubt(&self, card: AccountId, account: AccountId, state: &str, rows: usize) -> String {
        format!(
            "{}: {card} may be the same card as {account}, which {state}{}. They are treated as different cards. If \
             they are the same, this import pays their balances a second time.",
            self.place_of(card),
            further_rows(rows),
        )
    }

    fn blank_card_doubt(&self, card: AccountId, account: AccountId, rows: usize) -> String {
        format!(
            "{}: {card} may be the same card as {account}, which exists and is empty{}. They are treated as different \
             cards. If they are the same, the money goes to new accounts that the tills do not read.",
            self.place_of(card),
            further_rows(rows),
        )
    }

    fn place_of(&self, card: AccountId) -> String {
        format!("{}, line {}", self.guard.file, self.table.line_by_account[&card])
    }
}

fn further_rows(rows: usize) -> String {
    match rows - 1 {
        0 => String::new(),
        1 => ", and the same applies to 1 more row".to_owned(),
        more => format!(", and the same applies to {more} more rows"),
    }
}
