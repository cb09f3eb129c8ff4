//! Settings that exist only in an invitation, so that somebody must carry each change to the node.
//!
//! The voters could pass them on in the access file, but a node of the last release rejects a file with a new key.

use clap::Args;
use serde_json::{Value, json};

use crate::cli::servers::Servers;
use crate::ledger::Overdraft;
use crate::types::UnitTable;

#[derive(Args)]
pub(super) struct CarriedFlags {
    /// Let the floats also lend to holds, to pack accounts, or to both. The word none ends that.
    #[arg(long, value_name = "holds,packs", value_delimiter = ',', value_parser = ["holds", "packs", "none"],
          hide_possible_values = true)]
    advance_also: Vec<String>,
    /// Cards that may pay more than they have, such as 'card-*@*=10.00', as at the voters. The word none ends that.
    #[arg(long, value_name = "CARDS=LIMIT", value_delimiter = ',', hide_short_help = true)]
    overdraft: Vec<String>,
}

impl CarriedFlags {
    /// Returns the settings whose flags are given. Null removes a setting, and all other settings stay as they are.
    pub(super) fn settings(&self, units: &UnitTable) -> Result<Vec<(&'static str, Value)>, String> {
        let mut settings = Vec::new();
        match &self.advance_also[..] {
            [] => {}
            [word] if word == "none" => settings.push(("advance-also", Value::Null)),
            words if words.iter().any(|word| word == "none") => {
                return Err("--advance-also takes either none, or holds and packs.".to_owned());
            }
            words => settings.push(("advance-also", json!(words))),
        }

        match &self.overdraft[..] {
            [] => {}
            [word] if word == "none" => settings.push(("overdraft", Value::Null)),
            texts => {
                for text in texts {
                    check_overdraft(text, units).map_err(|why| format!("--overdraft {text}: {why}"))?;
                }
                settings.push(("overdraft", json!(texts)));
            }
        }
        Ok(settings)
    }

    /// Returns the overdrafts that a new invitation takes from the first node, unless the flag sets others.
    pub(super) fn inherited_overdrafts(&self, servers: &Servers<'_>) -> Option<Value> {
        let overdrafts = first_overdrafts(servers)?;
        (self.overdraft.is_empty() && !overdrafts.is_empty()).then(|| json!(overdrafts))
    }

    /// Returns the edit that gives the first node the overdrafts of the flag, if its settings have others.
    pub(super) fn edit_for_first_node(&self, servers: &Servers<'_>) -> Option<String> {
        if self.overdraft.is_empty() {
            return None;
        }

        // The flag is checked by now, so only the word none is no overdraft.
        let parsed = self.overdraft.iter().filter_map(|text| text.parse::<Overdraft>().ok());
        let wanted: Vec<String> = parsed.map(|overdraft| overdraft.to_string()).collect();
        if first_overdrafts(servers)? == wanted {
            return None;
        }

        Some(if wanted.is_empty() {
            "Remove the line overdraft".to_owned()
        } else {
            format!("Set overdraft = {}", json!(wanted))
        })
    }
}

/// Returns the overdrafts of the first node as settings, or `None` if the folder lacks that node.
fn first_overdrafts(servers: &Servers<'_>) -> Option<Vec<String>> {
    Some(servers.first()?.overdrafts.iter().map(ToString::to_string).collect())
}

/// Fails if a node could not read an overdraft or its limit, and would therefore grant none.
fn check_overdraft(text: &str, units: &UnitTable) -> Result<(), String> {
    let overdraft: Overdraft = text.parse()?;
    if let Some(account) = overdraft.example() {
        overdraft.limit(units, account).map_err(|error| error.to_string())?;
    }
    Ok(())
}
