//! Compares the accounts that exist with their rows, and sets the ends and refills of a table.

use std::cell::Cell;

use futures_util::StreamExt as _;
use futures_util::stream::iter;

use super::outlook::{DeadCard, EarlierMoney, RowEffects, Update};
use super::plan::{Card, cards};
use super::schedules::{Differences, RowSchedule};
use super::table::{ACCOUNTS_IN_FLIGHT, TableOpener, check_approved};
use crate::cli::commands::changing::schedule::sweep_text;
use crate::cli::moment::Zone;
use crate::cli::{CommandFailure, remark};
use crate::client::{AccountChange, ClientError, Order, ReadLevel, Receipt};
use crate::input::account_sheet::AccountSheet;
use crate::ledger::details::composed::fit_reference;
use crate::ledger::{End, Refill, Wait, WholeBalance};
use crate::output::json::{self, AccountScheduleJson, Code};
use crate::output::render::refill_text;
use crate::types::{AccountId, Amount, sum};

impl TableOpener {
    /// Returns the effects that each row would have, in their order. Sends nothing.
    pub(super) async fn foresee(&self, table: &AccountSheet) -> Vec<RowEffects> {
        let failure = Cell::new(None);
        let is_readable = Cell::new(true);

        let foresee = async |card: Card<'_>| {
            let schedule = match self.schedules.get(&card.account) {
                Some(schedule) => schedule,
                None if card.balance > Amount::ZERO || card.is_dead => &RowSchedule::default(),
                None => return RowEffects::default(),
            };
            let new = RowEffects {
                is_new: true,
                has_packs: schedule.pack.is_some() && schedule.end.is_none(),
                will_be_loaded: card.balance > Amount::ZERO,
                first_refill: schedule.first_refill(card.balance),
                ..RowEffects::default()
            };

            // After one failure no further account is read, because each read could take the whole deadline.
            if !is_readable.get() {
                return new;
            }
            match self.present(card.account, ReadLevel::Settled).await {
                Ok(mut present) => {
                    let mut effects = self.effects_on(schedule, &present);

                    // A dead card is judged as the update would leave it.
                    if effects.updated.end {
                        present.is_expired = schedule.has_expired;
                    }
                    if effects.updated.refill {
                        present.refill.clone_from(&schedule.refill);
                    }
                    effects.dead_card = self.judge_dead_card(&card, &present).await.unwrap_or(Some(DeadCard::Unread));

                    self.foresee_load(&card, effects).await
                }
                Err(error) if error.is_unknown_account() => new,
                Err(error) => {
                    is_readable.set(false);
                    failure.set(Some(error));
                    new
                }
            }
        };

        let effects = iter(cards(table)).map(foresee).buffered(ACCOUNTS_IN_FLIGHT).collect().await;
        if let Some(error) = failure.take() {
            remark(format_args!("the preview treats accounts as new, because it cannot read them: {error}"));
        }
        effects
    }

    /// Adds what would happen to the balance in the row of an existing account.
    async fn foresee_load(&self, card: &Card<'_>, effects: RowEffects) -> RowEffects {
        if card.balance == Amount::ZERO {
            return effects;
        }

        let first = self.from.map(|from| from.home());
        if let Ok(Some(load)) = self.find_load(first, card.account).await {
            return RowEffects { has_other_load: load.amount != card.balance, ..effects };
        }

        let effect = if self.loads_anyway { EarlierMoney::LoadedOnTop } else { EarlierMoney::NotLoaded };
        let has_had_money = self.find_money(card.account).await.unwrap_or(false);
        // The money may be the load of an import that is running.
        if has_had_money && self.has_load(card.account).await.unwrap_or(false) {
            return effects;
        }

        let earlier_money = has_had_money.then_some(effect);
        // A blank card gets the date of its row with its first load.
        let is_dated = !has_had_money && !effects.has_packs;
        let effects =
            RowEffects { kept: Differences { end: effects.kept.end && !is_dated, ..effects.kept }, ..effects };
        RowEffects { earlier_money, will_be_loaded: earlier_money != Some(EarlierMoney::NotLoaded), ..effects }
    }

    /// Returns the old and the new values of an account that `--update` changes.
    pub(super) fn describe_update(&self, present: &WholeBalance, updated: Differences) -> Option<Box<Update>> {
        if updated == Differences::default() {
            return None;
        }

        let schedule = self.schedules.get(&present.account)?;
        let zone = self.zone.or(&present.zone.clone().unwrap_or_default());
        let expiry = |end_ms: Option<u64>| end_ms.map_or("never".to_owned(), |end_ms| zone.end_text(end_ms));
        let refill =
            |refill: &Option<Refill>| refill.as_ref().map_or("none".to_owned(), |refill| refill_terms(refill, &zone));
        let new_end_ms = schedule.end.and_then(End::ms);
        let texts = [
            updated.end.then(|| format!("expires {} → {}", expiry(present.expires_ms), expiry(new_end_ms))),
            updated.refill.then(|| format!("refill {} → {}", refill(&present.refill), refill(&schedule.refill))),
        ];
        let expires_now = updated.end && schedule.has_expired && !present.is_expired;
        Some(Box::new(Update {
            text: texts.into_iter().flatten().collect::<Vec<_>>().join("; "),
            before: json::value(&AccountScheduleJson::new(
                present.expires_ms,
                present.is_expired,
                present.refill.as_ref(),
            )),
            stops_refill: updated.refill && schedule.refill.is_none(),
            expired_money: if expires_now { present.total } else { Amount::ZERO },
        }))
    }

    fn effects_on(&self, schedule: &RowSchedule, present: &WholeBalance) -> RowEffects {
        let mut differences = schedule.compare(present);
        let mut effects = RowEffects { has_packs: present.packs.is_some(), ..RowEffects::default() };
        // An account without a refill gets that of its row, even without `--update`.
        if present.refill.is_none() {
            differences.refill &= self.updates;
            effects.first_refill = schedule.first_refill(present.total);
        }
        if self.updates {
            RowEffects { updated: differences, update: self.describe_update(present, differences), ..effects }
        } else {
            RowEffects { kept: differences, ..effects }
        }
    }

    pub(super) async fn present(&self, account: AccountId, read: ReadLevel) -> Result<WholeBalance, ClientError> {
        Ok(self.client.whole_balance(account, read, self.within).await?.told)
    }

    /// Reads an account that exists, if its row has values to compare. Only `--update` needs the right for that.
    pub(super) async fn read_existing(&self, card: &Card<'_>) -> Result<Option<WholeBalance>, CommandFailure> {
        if !self.schedules.get(&card.account).is_some_and(RowSchedule::has_values) {
            return Ok(None);
        }
        // The account of another customer must not get these values.
        if self.updates {
            self.check_opening(card).await?;
        }
        match self.present(card.account, ReadLevel::Local).await {
            Err(error) if self.updates => Err(error.into()),
            Err(_) => {
                self.has_unread_accounts.set(true);
                Ok(None)
            }
            present => Ok(present.ok()),
        }
    }

    /// Gives an account that exists the end of its row, or notes that it keeps another. This comes before the load,
    /// which an expired account would refuse.
    pub(super) async fn update_end(
        &self,
        card: &Card<'_>,
        present: &WholeBalance,
        effects: &mut RowEffects,
    ) -> Result<(), CommandFailure> {
        let account = card.account;
        let schedule = self.schedules.get(&account).filter(|schedule| schedule.compare(present).end);
        let Some(end) = schedule.and_then(|schedule| schedule.end) else { return Ok(()) };
        effects.kept.end = true;
        effects.has_packs = present.packs.is_some();
        if self.updates {
            let receipt = self.change(card, &Order::expire(account, end), Wait::Settled).await?;
            for sweep in &receipt.swept {
                remark(format_args!("{account}: {}", sweep_text(account, sweep)));
            }
            effects.kept.end = false;
            effects.updated.end = true;
        }
        Ok(())
    }

    /// Gives a blank card the date of its row, so that its first load does not expire with an earlier term. `present`
    /// is `None` if the account could not be read.
    pub(super) async fn date_blank_card(
        &self,
        card: &Card<'_>,
        present: Option<&WholeBalance>,
        effects: &mut RowEffects,
    ) -> Result<(), CommandFailure> {
        let Some(end) = self.schedules.get(&card.account).and_then(|schedule| schedule.end) else { return Ok(()) };
        if present.is_some() && (!effects.kept.end || effects.has_packs) {
            return Ok(());
        }

        self.change(card, &Order::expire(card.account, end), Wait::Settled).await.map_err(|failure| {
            let message = format!("not loaded, because its expiry date could not be set: {}", failure.message);
            CommandFailure { message, ..failure }
        })?;
        effects.kept.end = false;
        Ok(())
    }

    /// Sets the refill of a row, once. Only `--update` undoes a later change. `loaded` is the sum that this run has paid.
    pub(super) async fn set_refill(
        &self,
        card: &Card<'_>,
        present: Option<&WholeBalance>,
        loaded: Amount,
        effects: &mut RowEffects,
    ) -> Result<(), CommandFailure> {
        let account = card.account;
        let Some(schedule) = self.schedules.get(&account) else { return Ok(()) };
        let Differences { refill: differs, .. } = present.map_or_default(|present| schedule.compare(present));
        let has_refill = present.is_some_and(|present| present.refill.is_some());

        // A table has no column for `up_to`, so the account keeps that setting.
        let up_to = present.and_then(|present| present.refill.as_ref()).is_some_and(|refill| refill.up_to);
        let refill = if has_refill { schedule.refill.clone() } else { schedule.new_refill() };
        let order = match refill {
            Some(refill) => Order::refill(account, Refill { up_to, ..refill }),
            None => Order::stop_refill(account),
        };

        let mut is_set = false;
        if schedule.refill.is_some() && !(has_refill && differs) {
            let once = order.clone().reference(&fit_reference(&format!("refill {account}")));
            is_set = match self.change(card, &once, self.wait).await {
                Ok(receipt) => !receipt.was_paid_before(),
                // An earlier table had another refill.
                Err(failure) if failure.has_code(Code::CONFLICT) && present.is_some() => false,
                Err(failure) => return Err(failure),
            };
        }
        effects.kept.refill = differs && !is_set;
        if effects.kept.refill && self.updates {
            self.change(card, &order, self.wait).await?;
            effects.kept.refill = false;
        }
        effects.updated.refill = differs && self.updates;
        if is_set && !has_refill {
            let had = present.map_or(card.balance.saturating_sub(loaded), |present| present.total);
            effects.first_refill = schedule.first_refill(sum([had, loaded]));
        }
        Ok(())
    }

    pub(super) async fn change(
        &self,
        card: &Card<'_>,
        order: &Order<AccountChange>,
        wait: Wait,
    ) -> Result<Receipt, CommandFailure> {
        let (id, receipt) = self.send_change(card, order.clone().waiting(wait)).await?;
        check_approved(id, card.account, &receipt, wait).map(|()| receipt)
    }
}

/// Returns the terms of a refill, with its next date if that is known, because an update may change only the date.
fn refill_terms(refill: &Refill, zone: &Zone) -> String {
    let next_ms = refill.wanted_next_ms.or(Some(refill.next_ms)).filter(|next_ms| *next_ms > 0);
    let next = next_ms.map_or_default(|next_ms| format!(", next at {}", zone.text(next_ms)));
    refill_text(refill) + &next
}
