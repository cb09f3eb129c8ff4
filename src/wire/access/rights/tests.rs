use std::sync::Arc;

use super::*;
use crate::ledger::{Bank, Genesis, Wait};
use crate::types::{FurtherUnit, Incarnation, UnitTable};

fn accounts(texts: &[&str]) -> Vec<GrantedAccounts> {
    texts.iter().map(|text| text.parse().unwrap()).collect()
}

fn pay(from: &str, amount: u64) -> CallBody {
    let transfer = Transfer(7u128.into(), from.parse().unwrap(), "B".parse().unwrap(), Amount::new(amount));
    CallBody::Transfers { wait: Wait::Local, within_ms: 1, transfers: vec![transfer] }
}

#[test]
fn patterns_match_accounts_by_name_or_prefix() {
    let granted =
        |texts: &[&str], account: &str| any_covers(&accounts(texts), account.parse().unwrap(), &BankFacts::default());
    assert!(granted(&["*@*"], "shop@A") && granted(&["shop@*"], "shop@B") && granted(&["*@A"], "A"));
    assert!(granted(&["A"], "A") && !granted(&["A"], "shop@A") && !granted(&["shop@*"], "shop2@A"));
    assert!(granted(&["card*@A"], "card17@A") && granted(&["card*@*"], "card@B"));
    assert!(!granted(&["card*@A"], "card17@B") && !granted(&["card*@A"], "car@A"));
    for text in ["*@*", "card*@A", "card*@*", "*@B", "A", "shop@A"] {
        assert_eq!(text.parse::<GrantedAccounts>().unwrap().to_string(), text);
    }
    for wrong in ["*", "card*", "", "@A", "shop@", "*-till@A", "ca*rd@A", "card**@A", "card*@A*", "a b@A"] {
        assert!(wrong.parse::<GrantedAccounts>().is_err(), "{wrong}");
    }
}

#[test]
fn s3_a_remote_part_counts_as_its_account_and_an_ordinary_account_as_itself() {
    let genesis = |opening: &[&str]| {
        let opening = opening.iter().map(|name| (name.parse().unwrap(), Amount::new(1)));
        Genesis::new(["A", "B", "C"].map(|node| node.parse().unwrap()), opening).unwrap()
    };
    let facts = BankFacts::default();
    facts.update(&Bank::new(&genesis(&["alice@A", "alice..A@B", "bob..A@B"])), 0);
    let granted = |text: &str, account: &str| {
        let except: Arc<[_]> = accounts(&["alice@A", "bob@A"]).into();
        let all = "*@*".parse::<GrantedAccounts>().unwrap().except(except);
        let accounts = if text.is_empty() { vec![all] } else { accounts(&[text]) };
        any_covers(&accounts, account.parse().unwrap(), &facts)
    };
    for (text, remote_part, other) in [
        ("alice@A", true, false),
        ("*@A", true, false),
        ("alice..A@B", true, false),
        ("bob@A", false, false),
        ("bob..A@B", false, true),
        ("*@B", false, true),
        ("bob*@B", false, true),
        ("alice..*@B", false, false),
        ("", false, true),
    ] {
        assert_eq!((granted(text, "alice..A@B"), granted(text, "bob..A@B")), (remote_part, other), "{text}");
    }
    facts.update(&Bank::new(&genesis(&["alice@A", "alice..A@B", "bob..A@B", "bob@A"])), 3);
    assert!(granted("bob@A", "bob..A@B") && !granted("*@B", "bob..A@B"), "it has become a remote part");
}

#[test]
fn u6_a_limit_applies_in_its_own_unit_and_allows_no_other() {
    let further = |word: &str, unit: &str| FurtherUnit::new(word.parse().unwrap(), unit.parse().unwrap());
    let further = [further("pts", "PTS:0"), further("usd", "USD")];
    let units = UnitTable::new("EUR".parse().unwrap()).with(further).unwrap();
    let facts = BankFacts::default();
    facts.update(&Bank::new(&Genesis::with_units(["A".parse().unwrap()], [], &units).unwrap()), 0);
    let mut till = Grants { debit: accounts(&["*@*"]), ..Grants::default() };
    let allow =
        |till: &Grants, from, amount| till.allow_in(&facts, &pay(from, amount)).map_err(|denial| denial.to_string());
    assert_eq!(allow(&till, "pts-shop@A", 1 << 40), Ok(()));
    till.most = Some(Amount::new(5_000));
    assert!(allow(&till, "pts-shop@A", 1).unwrap_err().starts_with("may not transfer PTS"));
    till.written_most = vec!["40.00".into(), "500 pts".into()];
    assert_eq!((allow(&till, "card@A", 4_000), allow(&till, "pts-shop@A", 500)), (Ok(()), Ok(())));
    assert!(allow(&till, "card@A", 4_001).unwrap_err().contains("at most 40.00 EUR"));
    assert!(
        allow(&till, "pts-shop@A", 501)
            .unwrap_err()
            .contains("at most 500 PTS at a time, but the request is for 501 PTS")
    );
    assert!(allow(&till, "usd-shop@A", 1).unwrap_err().starts_with("may not transfer USD"), "40.00 is in EUR");
    till.most = Some(Amount::ZERO);
    assert!(allow(&till, "card@A", 1).unwrap_err().contains("at most 0.00 EUR"), "the smallest limit counts");
    till.most = None;
    till.written_most = vec!["0.00".into()];
    assert!(allow(&till, "card@A", 1).unwrap_err().contains("at most 0.00 EUR"));
    till.written_most = vec!["500 PTS".into()];
    assert!(allow(&till, "card@A", 1).unwrap_err().starts_with("may not transfer EUR"));
    till.written_most = vec!["500 PTS".into(), "40 CHF".into()];
    assert!(
        allow(&till, "card@A", 1).unwrap_err().contains("its limit \"40 CHF\" in the access file is not an amount")
    );
    let CallBody::Transfers { transfers, .. } = pay("pts-shop@A", 501) else { unreachable!() };
    let legs = vec![crate::wire::client::CallLeg { up_to: true, ..crate::wire::client::CallLeg::new(transfers) }];
    let up_to = CallBody::Order { wait: Wait::Local, within_ms: 1, until_ms: 1, legs, together: false, balance: false };
    assert!(till.allow_in(&facts, &up_to).unwrap_err().to_string().contains("at most 500 PTS"));
}

#[test]
fn exceptions_apply_to_all_grants() {
    let except: Arc<[_]> = accounts(&["treasury@A", "vault*@*"]).into();
    let all = || accounts(&["*@*"]).into_iter().map(|all| all.except(except.clone())).collect();
    let clerk = Grants { read: all(), debit: all(), open: all(), ..Grants::default() };
    assert!(clerk.may_read("card1@A".parse().unwrap()) && clerk.check(&pay("treasury@B", 1)).is_ok());
    for account in ["treasury@A", "vault7@B"] {
        assert!(!clerk.may_read(account.parse().unwrap()) && clerk.check(&pay(account, 1)).is_err());
    }
    assert!(!clerk.may_read_all(), "the chain shows the treasury as well");
}

#[test]
fn a_token_shared_by_two_clients_is_valid_for_neither() {
    let token = |text: &[u8]| Fingerprint::of(text);
    let having =
        |tokens: &[&[u8]]| Grants { tokens: tokens.iter().map(|text| token(text)).collect(), ..Grants::default() };
    let clients = [("till", having(&[b"1", b"2"])), ("web", having(&[b"2", b"3"]))];
    let clients = clients.into_iter().map(|(name, grants)| (name.parse().unwrap(), grants)).collect();
    let rights = Rights { clients, ..Rights::default() };
    assert_eq!(
        [b"1", b"2", b"3"].map(|text| rights.of_token(token(text)).map(|name| name.to_string())),
        [Some("till".to_owned()), None, Some("web".to_owned())]
    );
    assert_eq!(rights.shared_tokens(), [token(b"2")].into());
}

#[test]
fn a_call_is_allowed_as_a_whole_or_not_at_all() {
    let shop = Grants { debit: accounts(&["sales@*"]), most: Some(Amount::new(100)), ..Grants::default() };
    assert_eq!(shop.check(&pay("sales@A", 100)), Ok(()));
    assert_eq!(shop.check(&pay("A", 1)).unwrap_err().to_string(), "may not debit A. Nothing was executed.");
    assert_eq!(shop.check(&pay("A", 1)), Err(Denial::Debit("A".parse().unwrap())));
    assert!(shop.check(&pay("sales@A", 101)).unwrap_err().to_string().contains("at most 100"));
    let both = match (pay("sales@A", 1), pay("A", 1)) {
        (CallBody::Transfers { mut transfers, wait, within_ms }, CallBody::Transfers { transfers: other, .. }) => {
            transfers.extend(other);
            CallBody::Transfers { transfers, wait, within_ms }
        }
        _ => unreachable!(),
    };
    assert!(shop.check(&both).is_err());
    assert!(shop.may_read("sales@B".parse().unwrap()) && !shop.may_read_all());
    for denied in [
        CallBody::Settle { within_ms: 1 },
        CallBody::Genesis { after: None },
        CallBody::Log { from: crate::types::Seq(1) },
    ] {
        assert!(shop.check(&denied).is_err(), "{denied:?}");
    }
    let (node, heir, store, within_ms) = ("A".parse().unwrap(), "B".parse().unwrap(), Incarnation(7), 1);
    for change in [
        CallBody::Add { node, store, within_ms },
        CallBody::Replace { node, store, within_ms },
        CallBody::Remove { node, heir, within_ms },
        CallBody::Upgrade { without: [].into(), within_ms },
        CallBody::Unit { unit: "EUR:2".parse().unwrap(), within_ms },
        CallBody::FurtherUnit {
            further: FurtherUnit::new("pts".parse().unwrap(), "PTS:0".parse().unwrap()),
            within_ms,
        },
        CallBody::Drain { within_ms },
    ] {
        assert!(Grants { members: false, ..Grants::all() }.check(&change).is_err(), "{change:?}");
        assert!(Grants { members: true, ..Grants::default() }.check(&change).is_ok(), "{change:?}");
    }
    let clerk = Grants { open: accounts(&["*@*"]), ..Grants::default() };
    let cancel = CallBody::Cancel { id: 7u128.into(), account: "A".parse().unwrap() };
    assert!(clerk.check(&cancel).is_err(), "its refusal would tell the balance");
    let nobody = Grants::default();
    assert!(nobody.check(&pay("sales@A", 1)).is_err() && nobody.check(&CallBody::Status).is_ok());
}
