//! `paxbank unit`: shows the unit in which the bank counts, or names it.

use clap::Args;
use serde_json::json;

use super::confirm::confirm;
use super::{DeadlineArgs, NodesArgs};
use crate::cli::{Failure, Finished, Report};
use crate::client::Heard;
use crate::types::{Amount, Unit};

const EXAMPLES: &str = "Examples:
  paxbank unit                 shows the unit
  paxbank unit EUR:2           sets it: from then on 12.50 is typed and shown
  paxbank unit kWh:0 --yes";

const NOTES: &str = "\
A bank counts in whole numbers of its smallest part, such as cents, until it has a unit. Then people read and write
12.50 EUR on the command line, in files and on the page. Programs still use whole numbers: over HTTP, in Rust, and
with --output json.

The unit is set once and cannot be changed. Change shell scripts that pay first: 50 is refused then, because it could
be 50.00 or 0.50.

Exit status: 0 shown or set; 2 wrong use, or the bank has another unit, or a node runs too old a version; 3 not in
time, or a node could not be reached.";

/// Shows the unit of the bank, or sets it permanently.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct NameUnit {
    /// The name of the unit, up to 8 letters, and the number of its decimals, up to 2.
    #[arg(value_name = "NAME:DECIMALS")]
    unit: Option<Unit>,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl NameUnit {
    pub(super) async fn run(self) -> Result<Finished, Failure> {
        let (client, within) = (self.nodes.client()?, self.deadline.deadline);
        let known = client.unit(within).await?;
        let Some(unit) = self.unit.filter(|unit| *unit != known) else {
            let human = match known {
                Unit::NONE => "This bank has no unit: amounts are whole numbers.".to_owned(),
                unit => {
                    format!("{unit}: an amount of {} is {}.", Amount::new(EXAMPLE), unit.show(Amount::new(EXAMPLE)))
                }
            };
            return Ok(Report { human, json: json_of(known) }.into());
        };
        if known.is_none() && !self.yes {
            let sum = unit.show(Amount::new(EXAMPLE));
            let what = format!("An amount of {EXAMPLE} is {sum} from then on, and shell scripts write it so.");
            confirm(&what, "No other unit can follow. Is it the right one?")?;
        }
        let Heard { node, told: height } = client.name_unit(unit, within).await?;
        let human = format!("The unit is {unit} (from node {node} at height {height}).");
        let mut json = json_of(unit);
        (json["height"], json["node"]) = (json!(height), json!(node));
        Ok(Report { human, json }.into())
    }
}

const EXAMPLE: u64 = 1_250;

fn json_of(unit: Unit) -> serde_json::Value {
    json!({ "unit": (!unit.is_none()).then(|| unit.name()), "decimals": unit.decimals() })
}
