//! `paxbank members remove --stolen`: shuts a site out, and lists what its thief may have done to customers (T5).

use serde_json::json;

use super::{INTERRUPTED, Remove, confirmation_lines, loss_warning, unless_interrupted};
use crate::cli::consent::Consent;
use crate::cli::{CommandFailure, Finished, Output, Report};
use crate::client::FromNode;
use crate::types::UnitTable;
use crate::wire::client::SiteRemains;

impl Remove {
    pub(super) async fn shut_out(self, output: Output) -> Result<Finished, CommandFailure> {
        let client = self.nodes.client()?;
        let gone = self.node;
        let successor = self.heir;
        let deadline = self.deadline.deadline;
        Consent::new(self.yes, output).confirm(&loss_warning(gone), "Shut it out permanently?")?;

        let units = client.units(deadline).await?;
        let FromNode { node, told } =
            unless_interrupted(client.shut_out(gone, successor, deadline), INTERRUPTED).await?;
        let SiteRemains { height, frozen, successors, holds, debts, .. } = &told;
        let mut lines = vec![
            format!("{gone} is shut out (from node {node} at height {height}). {successor} serves its customers."),
            format!("It leaves {} frozen accounts, {} holds and {} debts.", frozen.len(), holds.len(), debts.len()),
        ];
        lines.extend(list(&told, &units));
        let waiting = told.unconfirmed();
        lines.extend(confirmation_lines(gone, &waiting));
        let json = json!({
            "removed": gone, "heir": successor, "height": height, "node": node, "frozen": frozen, "holds": holds,
            "debts": debts, "successors": successors, "waiting": waiting,
        });
        Ok(Report { human: lines.join("\n"), json }.into())
    }
}

fn list(SiteRemains { frozen, successors, holds, debts, .. }: &SiteRemains, units: &UnitTable) -> Vec<String> {
    let mut lines = Vec::new();
    for part in frozen {
        let successor = successors.get(part).map(|new| format!(": replaced by {new}; reopen it if that was the thief"));
        lines.push(format!("frozen  {}{}", part.whole(), successor.unwrap_or_default()));
    }
    for hold in holds {
        let amount = units.of(hold.from).show(hold.amount);
        lines.push(format!("hold    {}: {amount} of {} for {}", hold.id, hold.from.whole(), hold.to));
    }
    for debt in debts {
        let amount = units.of(debt.float).show(debt.amount);
        lines.push(format!("debt    {} owes {} {amount}", debt.account.whole(), debt.float));
    }
    if [frozen.len(), holds.len(), debts.len()].contains(&SiteRemains::LISTED_MAX) {
        lines.push("There may be more: deal with these, and run the command again.".to_owned());
    }
    lines
}
