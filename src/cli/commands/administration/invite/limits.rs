//! The limits of a shop and the rights of its till, as `paxbank invite` writes them into the access file.

use clap::Args;
use serde_json::json;
use toml::de::DeTable;

use crate::cli::remark;
use crate::input::toml_edit::{NewValue, list_in};
use crate::ledger::SiteLimits;
use crate::types::{AccountPattern, Amount, NodeId, Unit, UnitTable};
use crate::wire::access::identity::Fingerprint;

const PARTS: &str = "card-*@*";
const DAILY: &str = "15000";
const ENTRIES: u64 = 20_000;

#[derive(Args)]
pub(super) struct LimitFlags {
    /// All accounts of other sites that can pay in the shop [default: card-*@*].
    #[arg(long, value_name = "PATTERN", value_delimiter = ',')]
    parts: Vec<AccountPattern>,
    /// More such accounts, in addition to the shop's current ones.
    #[arg(long, value_name = "PATTERN", value_delimiter = ',')]
    add_parts: Vec<AccountPattern>,
    /// Money that the shop can move in a day; repeat the flag for further units [default: 15000 of each unit].
    #[arg(long, value_name = "AMOUNT")]
    daily: Vec<String>,
    /// Entries that the shop can make in a day [default: 20000].
    #[arg(long, value_name = "COUNT", value_parser = entries)]
    entries: Option<u64>,
    /// Give the shop the key of a full node, which controls the whole bank.
    #[arg(long, conflicts_with_all = ["parts", "add_parts", "daily", "entries", "all"])]
    pub(super) unlimited: bool,
}

fn entries(text: &str) -> Result<u64, String> {
    let count = text.parse().ok().filter(|count| *count > 0);
    count.ok_or_else(|| format!("each sale is an entry, so the limit must be above 0, such as {ENTRIES}"))
}

impl LimitFlags {
    pub(super) fn names_a_limit(&self) -> bool {
        !(self.parts.is_empty() && self.add_parts.is_empty() && self.daily.is_empty() && self.entries.is_none())
    }

    /// Returns the patterns of the accounts that can pay in a shop, which has these limits so far.
    pub(super) fn parts(&self, before: Option<&SiteLimits>) -> Vec<String> {
        let parts = match before {
            _ if !self.parts.is_empty() => texts(&self.parts),
            Some(before) => texts(&before.parts),
            None => vec![PARTS.to_owned()],
        };
        with_all(parts, texts(&self.add_parts))
    }

    /// Returns the limits of a new shop, or those that the flags change.
    pub(super) fn site_values(
        &self,
        shop: NodeId,
        before: Option<&SiteLimits>,
        units: &UnitTable,
    ) -> Result<Vec<NewValue>, String> {
        let section = ["site", shop.as_str()];
        let parts = self.parts(before);
        let daily = self.daily(shop, before, units)?;
        let entries = self.entries.or(before.map(|before| before.entries)).unwrap_or(ENTRIES);
        let mut values = Vec::new();
        if before.is_none_or(|before| texts(&before.parts) != parts) {
            values.push(NewValue::new(&section, "parts", json!(parts)));
        }
        if before.is_none_or(|before| texts(&before.daily) != daily) {
            values.push(NewValue::new(&section, "daily", json!(daily)));
        }
        if before.is_none_or(|before| before.entries != entries) {
            values.push(NewValue::new(&section, "entries", entries));
        }
        Ok(values)
    }

    /// Returns the daily limits. Each flag replaces the limit of its unit, and names the unit, because a whole number in
    /// the file counts smallest parts.
    fn daily(&self, shop: NodeId, before: Option<&SiteLimits>, units: &UnitTable) -> Result<Vec<String>, String> {
        let written = |unit: Unit, text: &str| {
            Some(unit.show(unit.read_counting(text, None, self.daily.is_empty()).ok()?).to_string())
        };
        if before.is_none() && self.daily.is_empty() {
            return Ok(units.iter().filter_map(|unit| written(unit, DAILY)).collect());
        }
        let mut daily = before.map_or_default(|before| texts(&before.daily));
        for text in &self.daily {
            let read = units.iter().find_map(|unit| Some((unit, written(unit, text)?)));
            let wrong = || format!("--daily {text} is not an amount in a unit of this bank (paxbank unit)");
            let (unit, limit) = read.ok_or_else(wrong)?;
            if unit.read_counting(text, None, false).is_ok_and(|amount| amount == Amount::ZERO) {
                remark(format_args!("with --daily {text}, {shop} refuses every sale in that unit"));
            }
            daily.retain(|old| *old == limit || SiteLimits::read_daily(old, unit, units).is_none());
            daily = with_all(daily, vec![limit]);
        }
        Ok(daily)
    }
}

fn texts(values: &[impl ToString]) -> Vec<String> {
    values.iter().map(ToString::to_string).collect()
}

/// Appends those further entries to a list that it lacks.
pub(super) fn with_all(mut list: Vec<String>, further: Vec<String>) -> Vec<String> {
    for entry in further {
        if !list.contains(&entry) {
            list.push(entry);
        }
    }
    list
}

/// The section of a shop's till.
pub(super) struct Till {
    pub(super) shop: NodeId,
    /// The name of the client.
    pub(super) name: String,
    /// The patterns of the accounts that can pay in the shop.
    pub(super) cards: Vec<String>,
}

impl Till {
    /// Returns the permissions of a till: to sell, top up, refund, open and freeze cards, and to read its shop's report.
    pub(super) fn new_section(&self, token: Fingerprint) -> Vec<NewValue> {
        let shop = self.shop;
        let grants = [
            ("at", json!(shop)),
            ("till", json!(true)),
            ("tokens", json!([token.to_string()])),
            ("read", json!([format!("*@{shop}")])),
            ("debit", json!(with_all(self.cards.clone(), vec![format!("sales@{shop}"), format!("cash@{shop}")]))),
            ("open", json!(self.granted("open", &self.cards))),
            ("freeze", json!(self.cards)),
            ("may", json!(["advance"])),
        ];
        let written = grants.iter().filter(|(_, value)| !value.is_null());
        written.map(|(key, value)| NewValue::new(&["client", &self.name], key, value)).collect()
    }

    /// Returns the lists of the till that change with the cards of its shop. Keeps what people have added or taken out.
    pub(super) fn changed_lists(&self, file: &DeTable<'_>, before: &SiteLimits) -> Vec<NewValue> {
        let section = ["client", self.name.as_str()];
        let changed = |key| {
            let list = list_in(file, &section, key)?;
            let old = self.granted(key, &texts(&before.parts));
            let new = self.granted(key, &self.cards);
            let kept = list.iter().filter(|entry| new.contains(entry) || !old.contains(entry)).cloned().collect();
            let changed = with_all(kept, new.into_iter().filter(|entry| !old.contains(entry)).collect());
            (changed != list).then(|| NewValue::new(&section, key, json!(changed)))
        };
        ["debit", "open", "freeze"].into_iter().filter_map(changed).collect()
    }

    /// Returns the entries of the list `key` for these cards. A till opens cards only at its own shop.
    fn granted(&self, key: &str, cards: &[String]) -> Vec<String> {
        let at_shop = |cards: &String| Some(format!("{}@{}", cards.strip_suffix("@*")?, self.shop));
        if key == "open" { cards.iter().filter_map(at_shop).collect() } else { cards.to_vec() }
    }
}
