//! Settings that exist only in an invitation, so that somebody must carry each change to the node.
//!
//! The voters could pass them on in the access file, but a node of the last release rejects a file with a new key.

use clap::Args;
use serde_json::{Value, json};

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
}

/// Fails if a node could not read an overdraft or its limit, and would therefore grant none.
fn check_overdraft(text: &str, units: &UnitTable) -> Result<(), String> {
    let overdraft: Overdraft = text.parse()?;
    if let Some(account) = overdraft.example() {
        overdraft.limit(units, account).map_err(|error| error.to_string())?;
    }
    Ok(())
}
