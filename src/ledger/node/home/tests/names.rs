//! Tests of extended names and units in a chain that has no room for them (N2, U8).

use super::start;
use crate::ledger::node::effect::Effect;
use crate::ledger::node::home::{Home, HomeLimits, HomeStart};
use crate::ledger::{
    AccountState, Action, Bank, Block, BlockFault, Change, Deadline, Described, Details, Genesis,
    LEVEL_WITH_EXTENDED_NAMES, LEVEL_WITH_FURTHER_UNITS, Opening, Operation, Order, Past, Request, Run, Supply, Wait,
};
use crate::types::{AccountId, Amount, FurtherUnit, Seq};

fn account(name: &str) -> AccountId {
    name.parse().unwrap()
}

fn genesis(name: &str) -> Genesis {
    Genesis::new(["A".parse().unwrap()], [(account(name), Amount::new(9))]).unwrap()
}

fn change(bank: &Bank, change: Change) -> Block {
    Block::of_change(bank.height().next(), bank.tip(), bank.state(), change).unwrap()
}

fn bank_at(level: u8) -> Bank {
    let mut bank = Bank::new(&genesis("A"));
    bank.advance(bank.check(&change(&bank, Change::Level(level))).unwrap());
    bank
}

#[test]
fn n2_blocks_and_a_genesis_with_an_extended_name_need_the_fifth_level() {
    for name in ["c:1@A".to_owned(), format!("{}@A", "c".repeat(33))] {
        let opening = |bank: &Bank| {
            let operations = vec![Operation { id: 1.into(), action: Action::Open { account: account(&name) } }];
            let run = Run { origin: "A".parse().unwrap(), first: Seq(1), operations };
            bank.check(&Block::new(bank.height().next(), bank.tip(), bank.state(), vec![run]).unwrap()).map(drop)
        };
        assert_eq!(
            opening(&bank_at(LEVEL_WITH_FURTHER_UNITS)),
            Err(BlockFault::Level { found: LEVEL_WITH_EXTENDED_NAMES, level: LEVEL_WITH_FURTHER_UNITS })
        );
        assert_eq!(opening(&bank_at(LEVEL_WITH_EXTENDED_NAMES)), Ok(()));
        let supply = Supply::new(1.into(), account(&name), [9, 10].map(Amount::new));
        assert_eq!(
            change(&bank_at(LEVEL_WITH_FURTHER_UNITS), Change::Supply(supply)).level(),
            LEVEL_WITH_EXTENDED_NAMES
        );
        assert_eq!(genesis(&name).level(), LEVEL_WITH_EXTENDED_NAMES);
    }
}

#[test]
fn u8_blocks_and_a_genesis_with_more_than_two_decimals_need_the_fifth_level() {
    let (bank, unit) = (bank_at(LEVEL_WITH_FURTHER_UNITS), "KWD".parse().unwrap());
    for named in [Change::Unit(unit), Change::FurtherUnit(FurtherUnit::new("kw".parse().unwrap(), unit))] {
        let fault = BlockFault::Level { found: LEVEL_WITH_EXTENDED_NAMES, level: LEVEL_WITH_FURTHER_UNITS };
        assert_eq!(bank.check(&change(&bank, named)), Err(fault));
    }
    assert_eq!(genesis("A").in_unit(unit).level(), LEVEL_WITH_EXTENDED_NAMES);
}

#[test]
fn n2_a_home_approves_nothing_with_an_extended_name_below_the_fifth_level() {
    let (id, account, wait) = (1.into(), account("c:1@A"), Wait::Local);
    let request = Request { id, from: "A".parse().unwrap(), to: account, amount: Amount::new(1), wait };
    let member = |id: u128| Described {
        request: Request { id: id.into(), ..request },
        until: Deadline::NEVER,
        details: Details::default(),
        past: Past::default(),
    };
    for order in [
        Order::open(Opening { id, account, wait }),
        Order::Transfers(vec![request], Deadline::NEVER),
        Order::Legs { legs: vec![member(1).into(), member(2).into()], together: true },
        Order::set(id, account, AccountState::Frozen, wait),
    ] {
        let writes = |level| {
            let (mut home, _) =
                Home::new(account.home(), 1, HomeLimits::default(), HomeStart { bank: bank_at(level), ..start() })
                    .unwrap();
            home.set_ready();
            home.execute(0, &order).iter().any(|effect| matches!(effect, Effect::Persist(_)))
        };
        assert_eq!([LEVEL_WITH_FURTHER_UNITS, LEVEL_WITH_EXTENDED_NAMES].map(writes), [false, true], "{order:?}");
    }
}
