//! Reads the sections of limited sites, and the keys `at`, `till` and `notes` of clients.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::str::FromStr;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::{ACCOUNTS, AccessFileError, check_key_order, list};
use crate::input::toml_file::{TomlText, number};
use crate::ledger::SiteLimits;
use crate::types::{AccountPattern, NodeId, Unit};
use crate::wire::access::rights::Grants;

const LIMITS: &[&str] = &["parts", "daily", "entries"];

/// Returns the limits of each limited site.
pub(super) fn read(file: &TomlText<'_>, table: &DeTable<'_>) -> Result<BTreeMap<NodeId, SiteLimits>, AccessFileError> {
    let sites = sections(file, table, "site")?.into_iter();
    sites.map(|(site, section)| Ok((site, site_limits(file, section)?))).collect()
}

/// Returns grants that allow nothing yet, with the restrictions in the section of a client.
pub(super) fn restrictions(file: &TomlText<'_>, section: &DeTable<'_>) -> Result<Grants, AccessFileError> {
    check_key_order(file, section, "at", &["debit", "open", "freeze", "schedule", "may"])?;
    check_key_order(file, section, "notes", &["debit"])?;

    let mut grants = Grants::default();
    if let Some(value) = section.get("at") {
        let site = value.get_ref().as_str().and_then(|site| site.parse().ok());
        grants.bound_to = Some(site.ok_or_else(|| file.wrong_type("at", value, "the name of a site, in quotes"))?);
    }
    if let Some(value) = section.get("till") {
        let is_till = value.get_ref().as_bool().filter(|is_till| !is_till || section.contains_key("at"));
        let expected = || file.wrong_type("till", value, "true or false, and the site of a till in the key `at`");
        grants.is_till = is_till.ok_or_else(expected)?;
    }
    if let Some(value) = section.get("notes") {
        let expected = || file.wrong_type("notes", value, "true or false, without quotes");
        grants.without_notes = !value.get_ref().as_bool().ok_or_else(expected)?;
    }
    Ok(grants)
}

/// Returns all sections `[kind.NAME]` with their names.
pub(super) fn sections<'a, 'text, Name: FromStr<Err: Display>>(
    file: &TomlText<'_>,
    table: &'a DeTable<'text>,
    kind: &'static str,
) -> Result<Vec<(Name, &'a DeTable<'text>)>, AccessFileError> {
    let as_table = |value: &'a Spanned<DeValue<'text>>| {
        value.get_ref().as_table().ok_or_else(|| file.wrong_type(kind, value, "a section, such as [site.north]"))
    };
    let mut sections = Vec::new();
    for (name, value) in table.get(kind).map(as_table).transpose()?.into_iter().flatten() {
        let wrong = |error| AccessFileError::Value { place: file.place(name.span().start), what: format!("{error}") };
        sections.push((name.get_ref().parse::<Name>().map_err(wrong)?, as_table(value)?));
    }
    Ok(sections)
}

fn site_limits(file: &TomlText<'_>, section: &DeTable<'_>) -> Result<SiteLimits, AccessFileError> {
    const DAILY: &str = "an amount, such as 15000.00, or one for each unit: [15000.00, \"90000 PTS\"]";
    file.check_keys(section, LIMITS)?;
    let mut limits = SiteLimits::default();
    if let Some(value) = section.get("parts") {
        limits.parts = list(file, "parts", value, ACCOUNTS, AccountPattern::from_str)?;
    }
    if let Some(value) = section.get("daily") {
        for value in value.get_ref().as_array().map_or(std::slice::from_ref(value), |list| &list[..]) {
            let written = number(value.get_ref()).filter(|written| Unit::may_read(written));
            limits.daily.push(written.ok_or_else(|| file.wrong_type("daily", value, DAILY))?.into());
        }
    }
    if let Some(value) = section.get("entries") {
        let count = number(value.get_ref()).and_then(|count| count.parse().ok());
        limits.entries = count.ok_or_else(|| file.wrong_type("entries", value, "a number, such as 20000"))?;
    }
    Ok(limits)
}
