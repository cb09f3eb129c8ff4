//! Balances and holds of accounts.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::parties::PartiesJson;
use super::{AccountScheduleJson, Digits, GapsJson, UnitJson};
use crate::client::{self, FromNode, PastBalance, ReadLevel, WholeBalance};
use crate::ledger::AccountState;
use crate::types::{AccountId, Amount, Height, NodeId, TransferId, UnitTable, sum};

/// Money that is reserved for a payee.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Hold))]
pub(crate) struct HoldJson {
    /// Id of the hold. A payment out of the hold and its release need it.
    id: TransferId,
    /// The account that will pay.
    from: AccountId,
    /// The account that can be paid out of the hold.
    to: AccountId,
    #[serde(flatten)]
    parties: PartiesJson,
    /// The reserved amount.
    amount: Amount,
    /// `amount` as a text.
    amount_text: Digits,
    /// The unit of the amounts. Absent for the bank's own unit.
    #[serde(skip_serializing_if = "Option::is_none")]
    unit: Option<UnitJson>,
    /// Expiry time of the hold, in milliseconds since 1970.
    until_ms: u64,
    /// The purpose of the hold.
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<Box<str>>,
}

impl HoldJson {
    pub(crate) fn new(hold: &client::Hold, units: &UnitTable) -> Self {
        let client::Hold { id, from, to, amount, until_ms, note, .. } = hold.clone();
        let parties = PartiesJson::new(Some(from), Some(to));
        Self {
            id,
            from,
            to,
            parties,
            amount,
            amount_text: Digits(amount),
            unit: UnitJson::further_of(from, units),
            until_ms,
            note,
        }
    }
}

/// The balance of an account, as known by one node.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Balance))]
pub(crate) struct BalanceJson {
    /// The account.
    pub(crate) account: AccountId,
    /// Height of the chain from which the balance was read.
    pub(crate) height: Height,
    /// The node that answered.
    pub(crate) node: NodeId,
    /// All money of the account at all sites, including held money. Absent in a past balance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) total: Option<Amount>,
    /// `total` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) total_text: Option<Digits>,
    /// The amount to show to a customer: `total` less `held` and `owed`; 0 if the account is frozen, closed or expired.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) available: Option<Amount>,
    /// `available` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) available_text: Option<Digits>,
    /// The sum of all holds on the account.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) held: Option<Amount>,
    /// `held` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) held_text: Option<Digits>,
    /// The advances that the account has not repaid yet. `total` and `held` ignore them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) owed: Option<Amount>,
    /// `owed` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) owed_text: Option<Digits>,
    /// The amount that can be spent at the sites that answered, less `owed`; 0 if the account is frozen, closed or
    /// expired.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) can_spend: Option<Amount>,
    /// `can_spend` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) can_spend_text: Option<Digits>,
    /// The site balances, beginning with that of the home site. The amounts add up to `total`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "http", schema(required = false))]
    pub(crate) sites: Vec<SiteJson>,
    /// The funds that are free for payments at the home site, whatever the `state`; `null` if that is unreachable.
    #[cfg_attr(feature = "http", schema(required))]
    pub(crate) spendable: Option<Amount>,
    /// `spendable` as a text.
    #[cfg_attr(feature = "http", schema(required))]
    pub(crate) spendable_text: Option<Digits>,
    /// The balance in the chain at `height`, without the money at other sites. A past balance covers all sites.
    pub(crate) settled: Amount,
    /// `settled` as a text.
    pub(crate) settled_text: Digits,
    /// The unit of the amounts. Absent for the bank's own unit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) unit: Option<UnitJson>,
    /// `frozen` or `closed`. Absent for open accounts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) state: Option<AccountState>,
    #[serde(flatten)]
    pub(crate) schedule: AccountScheduleJson,
    /// The last valid date, as `YYYY-MM-DD` in the time zone of the expiry rule. Absent if the account never expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) valid_through: Option<String>,
    /// The last account that has taken the place of this one, if the caller may read it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) replaced_by: Option<AccountId>,
    /// Nodes that did not respond to a fresh read. Payments that they have approved may be missing in the balance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) not_heard: Option<BTreeSet<NodeId>>,
    /// Present if the balance may lack payments, because a site is unreachable or the node is behind.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) incomplete: Option<GapsJson>,
    /// Amounts of the same account that other sites can spend, by site.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[cfg_attr(feature = "http", schema(required = false))]
    pub(crate) elsewhere: BTreeMap<NodeId, Amount>,
    /// `elsewhere` with its amounts as texts.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[cfg_attr(feature = "http", schema(required = false))]
    pub(crate) elsewhere_text: BTreeMap<NodeId, Digits>,
    /// The requested date or time, if this is a past balance. A date means the end of that day.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) at: Option<String>,
    /// Amount by which the debits until then exceed the credits, or 0. Credits with a later time have covered the
    /// difference.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) uncovered: Option<Amount>,
    /// `uncovered` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) uncovered_text: Option<Digits>,
}

impl BalanceJson {
    pub(crate) fn new(
        account: AccountId,
        spendable: Option<Amount>,
        settled: Amount,
        height: Height,
        node: NodeId,
        units: &UnitTable,
    ) -> Self {
        let spendable_text = spendable.map(Digits);
        let settled_text = Digits(settled);

        Self {
            account,
            height,
            node,
            total: None,
            total_text: None,
            available: None,
            available_text: None,
            valid_through: None,
            replaced_by: None,
            held: None,
            held_text: None,
            owed: None,
            owed_text: None,
            can_spend: None,
            can_spend_text: None,
            sites: Vec::new(),
            spendable,
            spendable_text,
            settled,
            settled_text,
            unit: UnitJson::further_of(account, units),
            state: None,
            schedule: AccountScheduleJson::default(),
            not_heard: None,
            incomplete: None,
            elsewhere: BTreeMap::new(),
            elsewhere_text: BTreeMap::new(),
            at: None,
            uncovered: None,
            uncovered_text: None,
        }
    }

    /// Returns the balance of an account at all sites.
    pub(crate) fn whole(FromNode { node, told }: &FromNode<WholeBalance>, read: ReadLevel, units: &UnitTable) -> Self {
        let own = told.parts.iter().find(|part| part.account == told.account);
        let (spendable, settled) = own.map_or_default(|own| (own.spendable, own.settled));
        let elsewhere = told.elsewhere();
        let shown = told.clone().with_earlier_cards();
        let [total, held, owed, can_spend] = [shown.total, shown.held, shown.owed, told.can_spend()].map(Some);
        Self {
            total,
            total_text: total.map(Digits),
            available: Some(told.available()),
            available_text: Some(Digits(told.available())),
            valid_through: told.valid_through(),
            replaced_by: told.replaced_by,
            held,
            held_text: held.map(Digits),
            owed,
            owed_text: owed.map(Digits),
            can_spend,
            can_spend_text: can_spend.map(Digits),
            sites: SiteJson::all(&shown),
            state: Some(told.state).filter(|state| !state.is_open()),
            schedule: AccountScheduleJson::new(told.expires_ms, told.is_expired, told.refill.as_ref())
                .with_packs(told.packs.as_deref(), told.zone.as_ref()),
            not_heard: (read == ReadLevel::Fresh).then(|| told.not_heard.clone()),
            elsewhere_text: elsewhere.iter().map(|(site, amount)| (*site, Digits(*amount))).collect(),
            elsewhere,
            ..Self::new(told.account, spendable, settled, told.height, *node, units)
        }
    }

    /// Returns the balance and the debts at an earlier time.
    pub(crate) fn past(
        FromNode { node, told }: &FromNode<PastBalance>,
        owed: Amount,
        at: &str,
        units: &UnitTable,
    ) -> Self {
        let PastBalance { account, settled, uncovered, height, .. } = told;
        Self {
            at: Some(at.to_owned()),
            owed: Some(owed),
            owed_text: Some(Digits(owed)),
            uncovered: Some(*uncovered),
            uncovered_text: Some(Digits(*uncovered)),
            ..Self::new(*account, None, *settled, *height, *node, units)
        }
    }
}

/// The money of an account at one site.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = SiteBalance))]
pub(crate) struct SiteJson {
    /// The site.
    pub(crate) site: NodeId,
    /// All money of the account at this site, including held money.
    pub(crate) amount: Amount,
    /// `amount` as a text.
    amount_text: Digits,
    /// The sum of the holds at this site.
    held: Amount,
    /// `held` as a text.
    held_text: Digits,
    /// The amount that the account owes the floats of this site.
    pub(crate) owed: Amount,
    /// `owed` as a text.
    owed_text: Digits,
    /// Present if the amounts may be outdated: they are those after the block with this height.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) as_of: Option<Height>,
}

impl SiteJson {
    fn all(balance: &WholeBalance) -> Vec<Self> {
        let site = |site| {
            // An heir has several parts.
            let parts = || balance.parts.iter().filter(|part| part.site == site);
            let amount = sum(parts().map(|part| part.amount));
            let held = sum(parts().map(|part| part.held));
            let as_of = parts().any(|part| part.spendable.is_none()).then_some(balance.height);
            let owed = sum(parts().map(|part| part.owed));
            let [amount_text, held_text, owed_text] = [amount, held, owed].map(Digits);
            Self { site, amount, amount_text, held, held_text, owed, owed_text, as_of }
        };
        let mut listed = BTreeSet::new();
        balance.parts.iter().map(|part| part.site).filter(|site| listed.insert(*site)).map(site).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::PartBalance;
    use crate::types::Seq;

    #[test]
    fn settled_is_the_balance_of_the_named_part_in_the_chain_whatever_other_sites_hold() {
        let part = |name: &str, settled, held| {
            let account: AccountId = name.parse().unwrap();
            PartBalance::new(account, account.home(), Amount::new(settled), Amount::new(held), Seq(0))
        };
        let parts = [part("alice@A", 50, 10), part("alice..A@B", 38, 4)];
        for (named, settled, elsewhere) in [(parts[0], 50, 34), (parts[1], 38, 40)] {
            let balance = WholeBalance::new(named.account, Height(7), AccountState::Open, parts.to_vec());
            let form = BalanceJson::whole(
                &FromNode { node: named.site, told: balance },
                ReadLevel::Local,
                &UnitTable::default(),
            );
            assert_eq!((form.settled, form.total), (Amount::new(settled), Some(Amount::new(88))));
            assert_eq!(form.elsewhere.into_values().collect::<Vec<_>>(), [Amount::new(elsewhere)]);
        }
    }
}
