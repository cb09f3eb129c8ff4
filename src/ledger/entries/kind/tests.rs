use super::*;
use crate::ledger::End;

fn account(name: &str) -> AccountId {
    name.parse().unwrap()
}

/// Returns details with every combination of marks, including those that no honest node writes.
fn all_details() -> Vec<Details> {
    fn vary<T: Clone>(all: Vec<Details>, values: &[T], field: fn(&mut Details) -> &mut Option<T>) -> Vec<Details> {
        let mut varied = all.clone();
        for value in values {
            for mut details in all.iter().cloned() {
                *field(&mut details) = Some(value.clone());
                varied.push(details);
            }
        }
        varied
    }

    let other = [Box::new(account("other@A"))];
    let schedules = [
        Schedule::End(End::Never),
        Schedule::StopRefill,
        Schedule::NextRefill(1),
        Schedule::Renewal(1),
        Schedule::Load(End::Never),
    ];
    let mut all = vec![Details::default()];
    all = vary(all, &[1], |details| &mut details.until_ms);
    all = vary(all, &[2.into()], |details| &mut details.from_hold);
    all = vary(all, &[3.into()], |details| &mut details.refund_of);
    all = vary(all, &other, |details| &mut details.replaces);
    all = vary(all, &other, |details| &mut details.successor);
    all = vary(all, &other, |details| &mut details.paid_to);
    all = vary(all, &[DebtMark::Advance, DebtMark::Repayment], |details| &mut details.debt);
    all = vary(all, &[DueMark::Expired, DueMark::Refill], |details| &mut details.due);
    vary(all, &schedules.map(Box::new), |details| &mut details.schedule)
}

fn all_actions() -> Vec<Action> {
    let from = account("card@A");
    let to = account("shop@A");
    let mut actions = vec![Action::Open { account: from }];
    for state in [AccountState::Open, AccountState::Frozen, AccountState::Closed] {
        actions.push(Action::Set { account: from, state });
    }
    for amount in [Amount::ZERO, Amount::new(5)] {
        actions.extend([Action::Hold { from, to, amount }, Action::Transfer { from, to, amount }]);
    }
    actions
}

/// Returns the rows of the table with `width` columns in the header of `kind.rs`, without their backticks.
fn documented_rows(width: usize) -> Vec<Vec<String>> {
    let lines = include_str!("../kind.rs").lines().filter_map(|line| line.strip_prefix("//! |")?.strip_suffix('|'));
    let rows = lines.map(|line| line.split('|').map(|cell| cell.trim().replace('`', "")).collect::<Vec<_>>());
    rows.filter(|row| row.len() == width).skip(2).collect()
}

fn has_marks(cell: &str, details: &Details, amount: Amount) -> bool {
    match cell {
        "" => true,
        "until_ms" => details.until_ms.is_some(),
        "from_hold" => details.from_hold.is_some(),
        "from_hold, with the amount 0" => details.from_hold.is_some() && amount == Amount::ZERO,
        "refund_of" => details.refund_of.is_some(),
        "replaces" => details.replaces.is_some(),
        "successor" => details.successor.is_some(),
        "paid_to" => details.paid_to.is_some(),
        "debt is advance" => details.debt == Some(DebtMark::Advance),
        "debt is repayment" => details.debt == Some(DebtMark::Repayment),
        "due is refill" => details.due == Some(DueMark::Refill),
        "due is expired" => details.due == Some(DueMark::Expired),
        "due is expired, and refund_of" => details.due == Some(DueMark::Expired) && details.refund_of.is_some(),
        "a schedule that is no renewal or mark of a pack, and no due" => {
            !matches!(details.schedule.as_deref(), None | Some(Schedule::Renewal(_) | Schedule::Load(_)))
                && details.due.is_none()
        }
        _ => panic!("the table has a condition that this test does not know: {cell}"),
    }
}

fn is_action(cell: &str, action: &Action) -> bool {
    match action {
        Action::Open { .. } => cell == "Open",
        Action::Set { .. } => cell == "Set",
        Action::Hold { amount, .. } => cell == "Hold" || cell == "Hold of 0" && *amount == Amount::ZERO,
        Action::Transfer { .. } => cell == "Transfer",
    }
}

fn variant_name(value: impl std::fmt::Debug) -> String {
    format!("{value:?}").chars().take_while(char::is_ascii_alphabetic).collect()
}

#[test]
fn every_entry_has_the_kind_of_the_first_row_that_fits() {
    let rows = documented_rows(4);
    let mut is_used = vec![false; rows.len()];
    let all_details = all_details();

    for action in all_actions() {
        assert_eq!(EntryKind::of(&action, None), EntryKind::of(&action, Some(&Details::default())));
        for details in &all_details {
            let fits =
                |row: &Vec<String>| is_action(&row[0], &action) && has_marks(&row[1], details, action.triplet().2);
            let index = rows.iter().position(fits).unwrap();
            is_used[index] = true;

            let kind = EntryKind::of(&action, Some(details));
            let of_transfer = if let EntryKind::Transfer(kind) = kind { variant_name(kind) } else { String::new() };
            assert_eq!(rows[index][2..], [variant_name(kind), of_transfer], "{action:?} with {details:?}");
        }
    }
    assert!(!is_used.contains(&false), "an earlier row hides another: {is_used:?}");
}

#[test]
fn every_request_has_the_kind_and_the_action_of_the_first_row_that_fits() {
    let rows = documented_rows(3);
    for details in all_details() {
        for amount in [Amount::ZERO, Amount::new(5)] {
            let row = rows.iter().find(|row| has_marks(&row[0], &details, amount)).unwrap();
            assert_eq!(variant_name(RequestKind::of(&details, amount)), row[1], "{amount:?} with {details:?}");
            assert_eq!(details.is_hold(amount), row[2] != "Transfer", "{amount:?} with {details:?}");
        }
    }
}

#[test]
fn a_mark_of_another_kind_hides_no_property() {
    for details in all_details() {
        assert_eq!(TransferKind::of(Some(&details)).changes_debt(), details.debt.is_some());
        assert_eq!(details.replaces_payer(), details.replaces.is_some() && details.refund_of.is_none());
    }
}
