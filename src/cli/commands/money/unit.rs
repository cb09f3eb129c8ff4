//! `paxbank unit`: shows the units in which the bank counts, or names one.

use clap::Args;
use serde_json::json;

use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::consent::Consent;
use crate::cli::signals::unless_interrupted;
use crate::cli::{CommandFailure, Finished, Output, Report};
use crate::client::FromNode;
use crate::output::json::FurtherUnitJson;
use crate::types::{Amount, FurtherUnit, Unit, UnitTable, UnitWord};

const EXAMPLES: &str = "Examples:
  paxbank unit                        shows the units
  paxbank unit EUR:2                  sets the bank's own unit, so that amounts look like 12.50
  paxbank unit USD:6                  a call can cost 0.000015 USD
  paxbank unit kWh:0 --yes
  paxbank unit PTS:0 --for 'pts-*'    adds a unit, so that pts-alice@A holds points";

const NOTES: &str = "\
Until a bank has a unit, all amounts are whole numbers, such as cents. With a unit, people read and write 12.50 EUR on
the command line, in files and in the web console. Programs keep using whole numbers over HTTP, in Rust, and with
--output json.

The unit can be set only once. Update your shell scripts first, because an amount such as 50 is then rejected: it
could mean 50.00 or 0.50. With three or more decimals, 1.000 is ambiguous too, so write 1.00 or pass --decimal-mark
point. Each decimal divides the largest possible total by ten.

With --for, accounts whose names start with a word and a hyphen use an additional unit. No such account may exist yet.
Payments cannot cross units, so issue the first amount with paxbank supply.

Exit status: 0 success; 2 usage error, the bank has another unit, the prefix is taken, or a node is too old; 3 timed
out or a node is unreachable; 130 interrupted.";

/// Shows the bank's units (currencies), or sets one permanently.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct NameUnit {
    /// The unit, as a name of up to 8 letters and a number of decimals up to 9, such as EUR:2.
    #[arg(value_name = "NAME:DECIMALS")]
    unit: Option<Unit>,
    /// The accounts that use an additional unit, such as 'pts-*': up to 8 letters and digits, a hyphen and a star.
    #[arg(long = "for", value_name = "WORD-*", requires = "unit", value_parser = UnitWord::from_pattern)]
    accounts: Option<UnitWord>,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl NameUnit {
    pub(in crate::cli::commands) fn is_read_only(&self) -> bool {
        self.unit.is_none()
    }

    pub(in crate::cli::commands) async fn run(self, output: Output) -> Result<Finished, CommandFailure> {
        let client = self.nodes.client()?;
        let within = self.deadline.deadline;
        let known = client.units(within).await?;

        let consequence = "The unit may still be set. Check with paxbank unit.";
        let (what, FromNode { node, told: height }) = match (self.unit, self.accounts) {
            (Some(unit), Some(word)) => {
                let further = FurtherUnit::new(word, unit);
                if !known.further().contains(&further) {
                    // A unit that does not fit the known ones is rejected before the user is asked to confirm it.
                    known.with([further]).map_err(|error| CommandFailure::usage(error.to_string()))?;
                    self.confirm(unit, output)?;
                }
                (further.to_string(), unless_interrupted(client.add_unit(further, within), consequence).await?)
            }
            (Some(unit), None) if unit != known.own() => {
                if known.own().is_none() {
                    self.confirm(unit, output)?;
                }
                (unit.to_string(), unless_interrupted(client.name_unit(unit, within), consequence).await?)
            }
            (Some(_), None) => return Ok(report(&known).into()),
            (None, _) => {
                let gaps = client.chain_gaps(None).await;
                // The node that was asked now may know further units.
                return Ok(report(&client.units(within).await?).with_gaps(gaps).into());
            }
        };

        let unit = self.unit.unwrap_or_default();
        let human = format!("The unit is {what} (from node {node} at height {height}).{}", total_max_text(unit));
        let mut json = json_of(unit);
        json["height"] = json!(height);
        json["node"] = json!(node);
        if let Some(word) = self.accounts {
            json["accounts"] = json!(word.pattern());
        }
        Ok(Report { human, json }.into())
    }

    fn confirm(&self, unit: Unit, output: Output) -> Result<(), CommandFailure> {
        let (accounts, warning) = match self.accounts {
            Some(word) => (format!(" on the accounts {}", word.pattern()), "It can never be changed or removed."),
            None => (String::new(), "No other unit can follow."),
        };
        let standard = unit.other_standard_decimals();
        let standard = standard.map(|decimals| format!(" By ISO 4217, {} has {decimals} decimals.", unit.name()));
        let what = format!(
            "An amount of {EXAMPLE}{accounts} is {} from then on, and shell scripts write it so.{}{}",
            unit.show(EXAMPLE),
            standard.unwrap_or_default(),
            total_max_text(unit)
        );
        Consent::new(self.yes, output).confirm(&what, &format!("{warning} Is it the right one?"))
    }
}

/// The amount with which messages show how a unit is written.
const EXAMPLE: Amount = Amount::new(1_250);

/// The largest sum of all balances in one unit (U3).
const TOTAL_MAX: Amount = Amount::new(u64::MAX);

/// Returns a sentence about the largest total, if the unit has so many decimals that a bank may reach it.
fn total_max_text(unit: Unit) -> String {
    if unit.is_extended() { format!(" The total can be at most {}.", unit.show(TOTAL_MAX)) } else { String::new() }
}

fn report(units: &UnitTable) -> Report {
    let line = |name: String, unit: Unit| {
        format!("{name}: an amount of {EXAMPLE} is {}.{}", unit.show(EXAMPLE), total_max_text(unit))
    };
    let own = match units.own() {
        Unit::NONE if units.further().is_empty() => "This bank has no unit: amounts are whole numbers.".to_owned(),
        Unit::NONE => "This bank has no unit of its own: amounts of other accounts are whole numbers.".to_owned(),
        unit => line(unit.to_string(), unit),
    };
    let further = units.further().iter().map(|further| line(further.to_string(), further.unit));
    let mut json = json_of(units.own());
    if !units.further().is_empty() {
        json["further_units"] = json!(FurtherUnitJson::all(units));
    }
    Report { human: [own].into_iter().chain(further).collect::<Vec<_>>().join("\n"), json }
}

fn json_of(unit: Unit) -> serde_json::Value {
    let mut json = json!({ "unit": (!unit.is_none()).then(|| unit.name()), "decimals": unit.decimals() });
    if unit.is_extended() {
        json["total_max_in_unit"] = json!(unit.digits(TOTAL_MAX).to_string());
    }
    json
}
