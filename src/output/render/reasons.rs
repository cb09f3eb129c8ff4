//! Explains to people why a request is refused.
//!
//! An *obstacle* adds a circumstance to the refusal, such as why no advance was made.
//!
//! A message consists of whole sentences. The first says what happened, in words that a cashier can read to a customer.
//! Figures follow, and advice comes last. Block heights and homes are left to the JSON fields.

use std::collections::BTreeSet;

use crate::client::{GIVE_UP_ADVICE, Outcome, Receipt, Refusal};
use crate::ledger::{AccountState, AdvanceAdvice, Grounds, Obstacle, ReceiptAccount};
use crate::types::time::time_text;
use crate::types::{AccountId, Amount, NodeId, Unit, unreachable_text, unresponsive_text};
use crate::wire::remarks::waiting_text;

/// Returns the message of a refusal. `unit` is that of the payer.
pub fn refusal_text(grounds: &Grounds, unit: Unit) -> String {
    explain_refusal(grounds, &Outcome::Refused(grounds.clone()).into(), unit)
}

/// The message for a lost card. It lacks the new number, because a thief may be showing the card (C15).
const REPLACED: &str = "The card was replaced. Use the new card, or reopen the old one first.";

/// The advice for an account that has expired.
pub(crate) const EXTEND_ADVICE: &str = "Extend it with paxbank expire.";

/// Returns the message of a refusal, with all circumstances that its receipt reports. `unit` is that of the payer.
pub(crate) fn explain_refusal(grounds: &Grounds, receipt: &Receipt, unit: Unit) -> String {
    let explanation = Explanation { refusal: grounds.refusal().clone(), spendable: grounds.spendable(), receipt, unit };
    let ids_from = receipt.ids_from_ms.map(new_ids_advice);
    let sentences = [Some(explanation.statement()), explanation.obstacle(), explanation.waiting_sites(), ids_from];
    sentences.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

/// Returns advice for a site that accepts only ids with a time from `ids_from_ms` on.
pub(crate) fn new_ids_advice(ids_from_ms: u64) -> String {
    let from = time_text(ids_from_ms.saturating_add(999));
    format!("The site accepts ids from {from} on. Wait until then, or omit the id.")
}

/// Returns a sentence about a site that cannot settle without these voters.
pub(crate) fn no_quorum_text(missing: &BTreeSet<NodeId>) -> String {
    format!("The site has no quorum to settle payments, because {}.", unreachable_text(missing))
}

/// The facts that the message of a refusal is made from.
struct Explanation<'a> {
    refusal: Refusal,
    /// The amount that the payer could spend at the deciding site.
    spendable: Option<Amount>,
    receipt: &'a Receipt,
    unit: Unit,
}

impl Explanation<'_> {
    fn statement(&self) -> String {
        match &self.refusal {
            // Funds, accounts and sites
            Refusal::InsufficientFunds { spendable, .. } => match self.unreachable() {
                Some(unreachable) if self.receipt.would_suffice == Some(true) => {
                    format!("Only {} is available here, because {unreachable}.", self.unit.show(*spendable))
                }
                Some(unreachable) => format!("{} {unreachable}, and may have more.", self.insufficient(*spendable)),
                None => self.insufficient(*spendable),
            },
            Refusal::UnknownAccount { account } if self.receipt.obstacle == Some(Obstacle::NewPrefix) => {
                format!("{account} cannot be used yet.")
            }
            Refusal::UnknownAccount { account } => format!("Unknown account: {account}."),
            Refusal::AccountExists { account } => format!("The account {account} already exists."),
            Refusal::AmountZero => format!("The amount must be at least {}.", self.unit.show(Amount::new(1))),
            Refusal::SameAccount => "The payer and the payee are the same account.".to_owned(),
            Refusal::NotHome { home } => format!("The request went to the wrong site. Send it to node {home}."),
            Refusal::CutOff { total, .. } => self.offline(*total),
            Refusal::TooLate => self.too_late(),

            // States of accounts
            Refusal::AccountExpired { account } => self.expired(*account),
            Refusal::Frozen if self.only_payer().is_some_and(|payer| payer.replaced_by.is_some()) => REPLACED.into(),
            Refusal::Frozen => {
                let frozen = self.only_payer().filter(|payer| payer.state == AccountState::Frozen);
                let payer = frozen.map_or_else(|| "The account".to_owned(), |payer| payer.account.to_string());
                format!("{payer} is frozen. Use another account, or unfreeze it with paxbank reopen.")
            }
            Refusal::Closed { account: Some(account) } => {
                format!("{account} is closed. Reopen it, or refund only the other accounts with up_to (--up-to).")
            }
            Refusal::Closed { account: None } => {
                "One of the accounts is closed. Use another account, or run paxbank reopen.".into()
            }
            Refusal::Replaced { .. } => REPLACED.into(),
            Refusal::Other { .. } if self.refusal.is_replaced() => REPLACED.into(),
            Refusal::NotOpen { account } => {
                format!("The new card is frozen or closed. Reopen {account}, or choose another account.")
            }
            Refusal::ReplacementLimit { account } => format!(
                "The card cannot be replaced, because the new card would take over too many lost cards, and {account} \
                 still has debts or holds. Freeze the lost card, so that nobody can pay with it. Then top up {account} \
                 to repay its debts, charge or release its holds, and repeat the replacement. If the new card is in \
                 use, you can also try an unused one."
            ),
            Refusal::HasDebtsOrHolds => "The card cannot be reopened, because it or an earlier card of its owner still \
                has debts or holds. Top up the card that replaced it, which repays the debts, and charge or release \
                the holds that are listed for that card."
                .into(),
            Refusal::NotFrozen => "This site has not frozen the account. Reopen it without naming a site.".into(),
            Refusal::NotEmpty => "The account cannot be closed, because it still has funds, holds or unpaid advances. \
                Pay out its balance, charge or release the holds, and repay the advances first."
                .into(),

            // Ids and groups
            Refusal::Cancelled => "The request was cancelled.".into(),
            Refusal::Expired => "The id is too old, and no settled payment has it. Use a new id.".into(),
            Refusal::Together => "Another payment of the same group was refused, so none of them was made.".into(),

            // Refunds
            Refusal::UnknownPayment => format!(
                "The payment to refund was not found. A refund must go from the payee of that payment back to its \
                 payer. {GIVE_UP_ADVICE}"
            ),
            Refusal::RefundTooLarge { left } => match *left {
                Some(Amount::ZERO) => "The payment has already been refunded in full.".into(),
                Some(left) => format!("The refund is too large: only {} is left to refund.", self.unit.show(left)),
                None => "The refund is too large: the payment is already refunded, or less of it is left.".into(),
            },
            Refusal::RefundElsewhere { site } => {
                format!(
                    "Only {site} can refund this payment now. Refund it there, or here once {site} responds. To void \
                     its own sales offline, a site must keep the takings: use its own sales account, or to_at (--to-at)."
                )
            }

            // Holds
            Refusal::NotHeld => {
                "The hold was not found. It has expired, was charged or released, or is for another payee.".into()
            }
            Refusal::MoreThanHeld => {
                "The charge exceeds the amount that is held. Charge less, or raise the hold. To see the held amount, \
                 run paxbank holds."
                    .into()
            }

            // Names and units
            Refusal::NameOfShare { .. } => {
                "The name is reserved for a site balance of another account. Choose a name without two dots.".into()
            }
            Refusal::NameTaken { .. } => {
                "The name conflicts with an existing account of the form NAME..NODE. Choose another name.".into()
            }
            Refusal::OtherUnit => "The accounts use different units. To exchange one unit for another, send two \
                payments as a group."
                .into(),

            // The access file
            Refusal::SiteLimit => {
                "The limits of this site do not allow the request. They are set under [site.NAME] in \
                the access file."
                    .into()
            }
            Refusal::OverLimit => {
                "The amount exceeds this client's limit for one payment, which is `most` in the access file.".into()
            }
            Refusal::Withheld => {
                "The payment was declined. Only clients that may read the payer's account can see the reason.".into()
            }

            // Expiry dates and refills
            Refusal::NoExpiryRule => "No expiry rule covers the account. Add one with paxbank expiry.".into(),
            Refusal::HasPacks => {
                "The account has packs, so it can have neither an expiry date nor a refill. Use a second account for that.".into()
            }
            Refusal::NoRefill => "The account has no refill to stop.".into(),
            Refusal::OtherHome => "A refill must be paid by an account with the same home site, and cannot go to a \
                single site balance."
                .into(),

            Refusal::Other { code } => format!("Refused with the code {code}. Upgrade paxbank for an explanation."),
        }
    }

    fn insufficient(&self, available: Amount) -> String {
        let payer = self.only_payer().map_or_default(|payer| format!("{} has ", payer.account));
        format!("Insufficient funds: {payer}{} available.", self.unit.show(available))
    }

    /// Explains the refusal by a site that could not reach the rest of the payer's `total`.
    fn offline(&self, total: Amount) -> String {
        let unreachable = self.unreachable();
        let payable = self.receipt.payable;
        if self.could_not_pay_anyway() {
            let here = payable.filter(|payable| *payable < total).map(|payable| self.unit.show(payable));
            let here = here.map_or_default(|here| format!(" Only {here} of that can be paid here."));
            let because = unreachable.map_or_default(|sites| format!(", because {sites}"));
            return format!(
                "{}{here} Recent top-ups at other sites may be missing{because}.",
                self.insufficient(total)
            );
        }

        let because = unreachable.unwrap_or_else(|| "the rest could not be fetched from other sites".to_owned());
        let here = self.unit.show(payable.or(self.spendable).unwrap_or_default());
        let total = self.unit.show(total);
        format!("Only {here} is available here, because {because}. The account has about {total} in total.")
    }

    fn too_late(&self) -> String {
        if let Some(clock_ms) = self.receipt.site_clock_ms {
            let now = time_text(clock_ms);
            return format!(
                "Nothing is held, because the hold's expiry date has already passed. The site's clock shows {now}. \
                 Choose a later date, or correct that clock (NTP)."
            );
        }
        let available = self.spendable.map(|amount| format!(" {} was available at the site.", self.unit.show(amount)));
        let available = available.unwrap_or_default();
        let voters = &self.receipt.not_heard;
        let quorum = if voters.is_empty() { String::new() } else { format!(" {}", no_quorum_text(voters)) };
        format!(
            "The request timed out or was given up, and will never be executed.{available}{quorum} \
             To try again, send a new request."
        )
    }

    /// Explains that the `named` account has expired, or else the payer.
    fn expired(&self, named: Option<AccountId>) -> String {
        let payer = self.only_payer().filter(|payer| payer.is_expired && named.is_none());
        let account = named
            .or(payer.map(|payer| payer.account))
            .map_or_else(|| "The account".into(), |account| account.to_string());
        let last_day = payer.and_then(ReceiptAccount::valid_through);
        let last_day = last_day.map_or_default(|day| format!(" It was valid through {day}."));
        match self.receipt.obstacle {
            Some(Obstacle::Replaced) => format!("{account} has expired, and so has the card that replaced it."),
            _ => format!("{account} has expired.{last_day} {EXTEND_ADVICE}"),
        }
    }

    fn obstacle(&self) -> Option<String> {
        let text = match self.receipt.obstacle? {
            to_overdraft @ (Obstacle::NotAPurchase | Obstacle::EmptyAccount | Obstacle::HistoryUnknown) => {
                obstacle_text(to_overdraft).into()
            }
            _ if self.could_not_pay_anyway() => return None,
            Obstacle::MayBeNew if !self.receipt.waiting.is_empty() => "Its opening may not be settled yet.".into(),
            obstacle => self.receipt.advice.map_or_else(|| obstacle_text(obstacle).into(), advice_text),
        };
        let sites = &self.receipt.not_heard - &self.receipt.waiting;
        Some(if sites.is_empty() { text } else { format!("{}. {text}", unreachable_text(&sites)) })
    }

    fn waiting_sites(&self) -> Option<String> {
        let sites = Some(&self.receipt.waiting).filter(|sites| !sites.is_empty())?;
        Some(format!("Settlement is delayed: {}. Raise the limits, or try again later.", waiting_text(sites)))
    }

    /// Returns true if the payer's funds at all sites together would not have been enough.
    fn could_not_pay_anyway(&self) -> bool {
        self.receipt.would_suffice == Some(false) || matches!(self.refusal, Refusal::CutOff { total: Amount::ZERO, .. })
    }

    /// Returns the payer, if the receipt describes exactly one.
    fn only_payer(&self) -> Option<&ReceiptAccount> {
        let mut payers = self.receipt.accounts.iter().filter(|account| account.is_payer);
        let first = payers.next()?;
        payers.next().is_none().then_some(first)
    }

    /// Returns a clause about the sites that did not respond. Sites that wait for their limits are connected.
    fn unreachable(&self) -> Option<String> {
        let (Refusal::InsufficientFunds { not_heard, .. } | Refusal::CutOff { not_heard, .. }) = &self.refusal else {
            return None;
        };
        let sites = not_heard - &self.receipt.waiting;
        if !sites.is_disjoint(&self.receipt.slow) {
            return Some(unresponsive_text(&sites));
        }
        (!sites.is_empty()).then(|| unreachable_text(&sites))
    }
}

/// Returns why no advance was made, with all settings that the order needs for one.
fn advice_text(AdvanceAdvice { also, remaining }: AdvanceAdvice) -> String {
    match remaining.map(obstacle_text) {
        Some(obstacle) if also.is_empty() => obstacle.to_owned(),
        Some(obstacle) => format!("{obstacle} This order also needs --advance-also {also}."),
        None => {
            format!("No advance was made, because this site lends to such an order only with --advance-also {also}.")
        }
    }
}

/// Returns the circumstance of a refusal as text.
pub(crate) fn obstacle_text(obstacle: Obstacle) -> &'static str {
    match obstacle {
        Obstacle::NoFloat => "No advance was made, because this site has no float in this unit (--advance).",
        Obstacle::NotASale => "No advance was made, because orders of this kind, such as groups, get none.",
        Obstacle::AdvanceRight => "No advance was made, because this client lacks the `advance` permission.",
        Obstacle::AdvanceLimit => "No advance was made, because the account would exceed this site's advance limit.",
        Obstacle::FloatEmpty => {
            "No advance was made, because the site's float is too low. Top it up from funds that are within reach."
        }
        Obstacle::FloatUnusable => "No advance was made, because the site's float is unusable. See paxbank status.",
        Obstacle::Packs => "No advance was made, because this site does not lend to accounts with packs.",
        Obstacle::PacksExpired => "No advance was made, because too many of the account's credits have expired.",
        Obstacle::NotAPurchase => {
            "The overdraft is only for purchases, and not for payments to cash or to an account that has an overdraft."
        }
        Obstacle::EmptyAccount => {
            "An empty account can use its overdraft only if its last debit was a purchase. Top it up first."
        }
        Obstacle::HistoryUnknown => {
            "The overdraft was not used, because this site could not read the empty account's last debit. Top it up, \
             or try a new payment later."
        }
        Obstacle::MayBeNew => "The account may be new, and not yet known here. Try again when its site is reachable.",
        Obstacle::MayBeElsewhere => {
            "If the sale was made there and is not settled yet, refund it there. If the card was replaced there, \
             refund to the old card."
        }
        Obstacle::PayeeSite => {
            "The payee has no balance at that site yet, and only that site can open one. Try again later, or omit \
             to_at (--to-at)."
        }
        Obstacle::MayBeInUse => "The card seems unsold, but may have been used there. Sell another card for now.",
        Obstacle::NewPrefix => {
            "It is the first account with its prefix, so the other sites must confirm its opening. Try again when \
             this site has reconnected."
        }
        Obstacle::Replaced => "Extend the card that replaced it with paxbank expire.",
        Obstacle::Other => "Upgrade paxbank for more details.",
    }
}

#[cfg(test)]
mod tests;
