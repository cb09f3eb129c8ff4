use super::*;

#[test]
fn the_longest_operation_keeps_within_its_bound() {
    let [home, site] = ["n", "s"].map(|letter| letter.repeat(16).parse().unwrap());
    let account = AccountId::new(&"a".repeat(46), home).unwrap().at(site).unwrap();
    let action = Action::Transfer { from: account, to: account, amount: Amount::new(u64::MAX) };
    let operation = Operation { id: u128::MAX.into(), action };
    assert!(rmp_serde::to_vec_named(&operation).unwrap().len() <= OPERATION_BYTES_MAX);
}

#[test]
fn invalid_operations_do_not_decode() {
    let record = |kind, amount| {
        let account: AccountId = "A".parse().unwrap();
        let record = OperationRecord(kind, 1.into(), account, account, Amount::new(amount));
        rmp_serde::from_slice::<Operation>(&rmp_serde::to_vec(&record).unwrap())
    };
    assert!(record(KIND_OPEN, 1).is_err());
    assert!(record(KIND_HOLD, 1).is_err() && record(KIND_SET, 4).is_err() && record(4, 1).is_err());
    assert!(record(KIND_SET, 3).is_ok());
    assert_eq!(
        record(KIND_TRANSFER, 0).unwrap().action.level(),
        crate::ledger::LEVEL_WITH_VOTERS,
        "lower levels reject its block"
    );
    assert!(record(KIND_TRANSFER, 1).is_ok());
}

#[test]
fn operations_of_all_kinds_and_lengths_have_the_same_bytes_with_serde_and_without() {
    let name = |length: usize| "abcdefghijklmnopqrstuvwxyz0123456789-_:ABCDEFG"[..length].to_owned();
    let (site, mut operations) = ("s".repeat(16).parse().unwrap(), Vec::new());
    for (length, home) in (1..=46).flat_map(|length| [1, 7, 16].map(|home| (length, name(home)))) {
        let from = AccountId::new(&name(length), home.parse().unwrap()).unwrap();
        let (to, amount) = (from.at(site).unwrap(), Amount::new(1 << length));
        let actions = [
            Action::Transfer { from, to, amount },
            Action::Hold { from: to, to: from, amount },
            Action::Open { account: to },
            Action::Set { account: from, state: AccountState::Frozen },
        ];
        operations.extend(actions.map(|action| Operation { id: (1 << (2 * length)).into(), action }));
    }
    let mut written = Vec::new();
    Operation::write_all(&[operations[..3].to_vec(), operations[3..].to_vec()], &mut ValueWriter(&mut written));
    assert_eq!(written, rmp_serde::to_vec_named(&operations).unwrap());
    assert_eq!(ValueReader::read(&written, Operation::read_all), Some(operations));
}
