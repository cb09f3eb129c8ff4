//! Formats the commands that set the holds and debts of a lost bank again in the restored one. People copy them.

use crate::ledger::Held;
use crate::output::json;
use crate::types::shell::paxbank;
use crate::types::{AccountId, Amount, Unit};

/// Returns the command that holds money again.
pub(in crate::cli::commands) fn hold_command(from: AccountId, Held { to, amount, until_ms, note }: &Held) -> String {
    let hold = paxbank("hold").arg(from).arg(to).arg(Unit::of(from).typed(*amount));
    hold.option("until", json::time(*until_ms)).option_if("note", note.as_deref()).to_string()
}

/// Returns the command that pays a debt.
pub(in crate::cli::commands) fn repay_command(from: AccountId, float: AccountId, amount: Amount) -> String {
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
    }
}
