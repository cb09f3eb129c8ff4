//! Formats commands that repeat the lost approvals of a node, for people to copy.

use crate::client::json;
use crate::ledger::{Details, Held};
use crate::types::shell::{ShellCommand, paxbank};
use crate::types::{AccountId, Amount, TransferId, Unit};

/// Returns the command that holds money again.
pub(super) fn hold_command(from: AccountId, held: &Held) -> String {
    hold(from, held).to_string()
}

/// Returns the command that changes the hold `old` again. It finds the site of that hold by itself.
pub(super) fn change_command(from: AccountId, held: &Held, old: TransferId) -> String {
    hold(from.purse(), held).option("instead-of", old).to_string()
}

fn hold(from: AccountId, Held { to, amount, until_ms, note }: &Held) -> ShellCommand {
    let hold = paxbank("hold").arg(from).arg(to).arg(Unit::of(from).typed(*amount));
    hold.option("until", json::time(*until_ms)).option_if("note", note.as_deref())
}

/// Returns the command that charges a hold again.
pub(super) fn charge_command(
    (from, to, amount): (AccountId, AccountId, Amount),
    hold: TransferId,
    Details { reference, note, .. }: &Details,
) -> String {
    let charge = paxbank("transfer").arg(from).arg(to).arg(Unit::of(from).typed(amount)).option("from-hold", hold);
    charge.option_if("reference", reference.as_deref()).option_if("note", note.as_deref()).to_string()
}

/// Returns the command that pays a debt.
pub(super) fn repay_command(from: AccountId, float: AccountId, amount: Amount) -> String {
    paxbank("transfer").arg(from).arg(float).arg(Unit::of(from).typed(amount)).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_quoted_for_a_shell() {
        let (from, to) = ("uma@A".parse().unwrap(), "rental@A".parse().unwrap());
        let note = Some("Uma's $(boat); \"Ida\"".into());
        let held = Held { to, amount: Amount::new(50), until_ms: 1_798_675_200_000, note };
        let expected =
            r#"paxbank hold uma@A rental@A 50 --until 2026-12-31T00:00:00Z --note 'Uma'\''s $(boat); "Ida"'"#;
        assert_eq!(hold_command(from, &held), expected);
        let details = Details::new("R-1", "", None).unwrap();
        let charge = charge_command((from, to, Amount::new(3)), 7.into(), &details);
        assert_eq!(charge, "paxbank transfer uma@A rental@A 3 --from-hold 00000000000000000000000007 --reference R-1");
    }
}
