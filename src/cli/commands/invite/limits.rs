//! The sections that `paxbank invite` adds to the access file: the limits of the shop, and the rights of its till.

use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::json;

use crate::cli::certs::token::new_token;
use crate::cli::certs::{read_file, rewrite_file, write_file};
use crate::cli::files::access_file;
use crate::types::text_file::SavedText;
use crate::types::{AccountPattern, ClientName, NodeId, Unit, UnitTable};
use crate::wire::access::identity::Fingerprint;

const PARTS: &str = "card-*@*";
const DAILY: &str = "15000";
const ENTRIES: u64 = 20_000;

#[derive(Args)]
pub(super) struct LimitFlags {
    /// Accounts of other sites that can pay in the shop [default: card-*@*].
    #[arg(long, value_name = "PATTERN", value_delimiter = ',')]
    parts: Vec<AccountPattern>,
    /// Money that the shop can move in a day; repeat the flag for further units [default: 15000 of each unit].
    #[arg(long, value_name = "AMOUNT")]
    daily: Vec<String>,
    /// Entries that the shop can make in a day [default: 20000].
    #[arg(long, value_name = "COUNT")]
    entries: Option<u64>,
    /// Give the shop the key of a full node, which controls the whole bank.
    #[arg(long, conflicts_with_all = ["parts", "daily", "entries"])]
    pub(super) unlimited: bool,
}

/// A change of the access file that is checked, and not written yet.
pub(super) struct NewSections {
    file: PathBuf,
    saved: SavedText,
    text: String,
    /// The token of a new till, and its file.
    token: Option<(String, PathBuf)>,
}

impl LimitFlags {
    /// Returns the access file with the sections of a shop that it lacks.
    pub(super) fn sections(&self, file: &Path, shop: NodeId, units: &UnitTable) -> Result<NewSections, String> {
        let before = access_file::read_even_if_empty(file).map_err(|error| error.to_string())?;
        let saved = read_file(file)?.unwrap_or_default();
        let mut text = saved.text.clone();
        let mut token = None;
        let known = before.restrictions.sites.get(&shop);
        let mut parts: Vec<_> = known.map_or(&self.parts, |site| &site.parts).iter().map(ToString::to_string).collect();
        if known.is_none() {
            parts.extend(parts.is_empty().then(|| PARTS.to_owned()));
            let daily = json!(self.daily_in(units)?);
            let entries = self.entries.unwrap_or(ENTRIES);
            let name = key(shop.as_str());
            let parts = json!(parts);
            text += &format!("\n[site.{name}]\nparts = {parts}\ndaily = {daily}\nentries = {entries}\n");
        } else if !self.parts.is_empty() || !self.daily.is_empty() || self.entries.is_some() {
            return Err(format!("{} has the limits of {shop} already; change them there", file.display()));
        }
        let till: ClientName = format!("till-{shop}").parse().map_err(|error| format!("{error}"))?;
        if !before.rights.clients.contains_key(&till) {
            let (secret, _) = token.insert((new_token()?, PathBuf::from(format!("{shop}.token"))));
            text += &till_section(till, shop, &parts, Fingerprint::of(secret.as_bytes()));
        }
        access_file::parse(file, &text).map_err(|error| error.to_string())?;
        Ok(NewSections { file: file.to_owned(), saved, text, token })
    }

    /// Returns the limits with the names of their units, because a whole number in the file counts smallest parts.
    fn daily_in(&self, units: &UnitTable) -> Result<Vec<String>, String> {
        let written = |unit: Unit, text: &str| {
            Some(unit.show(unit.read_counting(text, None, self.daily.is_empty()).ok()?).to_string())
        };
        if self.daily.is_empty() {
            return Ok(units.iter().filter_map(|unit| written(unit, DAILY)).collect());
        }
        let wrong = |text| format!("--daily {text} is no amount in a unit of this bank (paxbank unit)");
        self.daily
            .iter()
            .map(|text| units.iter().find_map(|unit| written(unit, text)).ok_or_else(|| wrong(text)))
            .collect()
    }
}

impl NewSections {
    /// Writes the files. Returns that of the token, if the till is new.
    pub(super) fn write(self) -> Result<Option<PathBuf>, String> {
        // The token comes first, because its section could not bring it back.
        self.token.iter().try_for_each(|(token, file)| write_file(file, format!("{token}\n"), 0o600))?;
        rewrite_file(&self.file, &self.saved, &self.text, 0o644)?;
        Ok(self.token.map(|(_, file)| file))
    }
}

/// Returns the rights with which a till sells, tops up, refunds, opens and freezes cards, and reads its shop's report.
fn till_section(till: ClientName, shop: NodeId, cards: &[String], token: Fingerprint) -> String {
    let debit: Vec<_> = cards.iter().cloned().chain(["sales", "cash"].map(|name| format!("{name}@{shop}"))).collect();
    let open: Vec<_> = cards.iter().filter_map(|cards| Some(format!("{}@{shop}", cards.strip_suffix("@*")?))).collect();
    let grants = [
        ("at", json!(shop)),
        ("tokens", json!([token.to_string()])),
        ("read", json!([format!("*@{shop}")])),
        ("debit", json!(debit)),
        ("open", json!(open)),
        ("freeze", json!(cards)),
        ("may", json!(["advance"])),
    ];
    let lines: String = grants.iter().map(|(key, value)| format!("{key} = {value}\n")).collect();
    format!("\n[client.{}]\n{lines}", key(till.as_str()))
}

/// Returns a name as a key of TOML.
fn key(name: &str) -> String {
    if name.contains('.') { format!("{name:?}") } else { name.to_owned() }
}
