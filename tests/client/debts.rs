//! Tests of `paxbank debts` with many debts that nothing covers.

use paxos_banking::client::DebtsPage;
use paxos_banking::ledger::{Action, Block, Debt, DebtMark, Details, Extras, Operation, Run};
use paxos_banking::types::{AccountId, Amount, Hash, Height, Seq, TransferId};
use paxos_banking::wire::client::{Call, CallBody, FailureCode, ReplyBody, StatementEntry, StatementPage};

use crate::commands::json_of;
use crate::node::{Act, Bank, failed, node};

const DEBTORS: u64 = 40;
const OWED: Amount = Amount::new(15);

fn account(name: &str) -> AccountId {
    name.parse().unwrap()
}

fn debtor(number: u64) -> AccountId {
    account(&format!("bonus-{number}@A"))
}

fn advance_id(number: u64) -> TransferId {
    TransferId::from_parts(number + 1, 1)
}

fn advance_mark(together: u32) -> Details {
    let mut details = Details::default();
    details.debt = Some(DebtMark::Advance);
    details.together = together;
    details
}

/// Returns the sales of an outage, which all have the same id. Each debtor with an odd number also lists a plan.
fn outage_block() -> Block {
    let transfer = |id, from, to, amount| Operation { id, action: Action::Transfer { from, to, amount } };
    let mut operations = Vec::new();
    let mut extras = Extras::default();

    for number in 0..DEBTORS {
        let has_plan = number % 2 == 1;
        extras.put(Seq(operations.len() as u64 + 1), advance_mark(2 + u32::from(has_plan)));
        operations.push(transfer(advance_id(number), account("float@A"), debtor(number), OWED));
        operations.push(transfer(7.into(), debtor(number), account("A"), OWED));
        if has_plan {
            operations.push(transfer(7.into(), account(&format!("plan-{number}@A")), account("A"), Amount::ZERO));
        }
    }

    let run = Run { origin: node("A"), first: Seq(1), operations };
    Block::with_extras(Height(1), Hash::ZERO, Hash::ZERO, vec![run], vec![extras]).unwrap()
}

fn after_outage(call: &Call) -> Vec<Act> {
    let reply = match &call.ask {
        CallBody::Debts { float, .. } => {
            let mut page = DebtsPage::new(*float, Height(1), Amount::ZERO);
            page.uncovered = (0..DEBTORS).map(|number| (debtor(number), OWED)).collect();
            page.debts = page.uncovered.keys().map(|debtor| Debt::new(*debtor, *float, OWED)).collect();
            ReplyBody::Debts(page)
        }
        CallBody::Statement(query) => {
            let mut advance = StatementEntry::new(2);
            advance.id = (0..DEBTORS).find(|number| debtor(*number) == query.account).map(advance_id);
            advance.height = Height(1);
            advance.credit = OWED;
            advance.details = Some(advance_mark(0));

            let mut page = StatementPage::new(query.account, Height(1));
            page.entries = vec![advance];
            ReplyBody::Statement(page)
        }
        CallBody::Chain { .. } => ReplyBody::Chain { height: Height(1), blocks: vec![outage_block().into()] },
        _ => return vec![failed(FailureCode::BadCall)],
    };
    vec![Act::Send(reply)]
}

#[tokio::test]
async fn a6_the_advice_for_many_debts_takes_one_read_of_their_block_and_no_search() {
    let mut bank = Bank::new().await;
    let nodes = ["A", "B", "C"].map(|name| bank.start(name, after_outage));

    let (status, answer) = json_of(&["debts", "float@A", "--nodes", &nodes[0].address]).await;
    assert_eq!(status, 0, "{answer}");
    let debts = answer["debts"].as_array().unwrap();
    for number in 0..DEBTORS {
        let debtor = debtor(number).to_string();
        let debt = debts.iter().find(|debt| debt["account"] == debtor).unwrap();
        let payer = if number % 2 == 1 { format!("plan-{number}@A") } else { "PAYER".to_owned() };
        assert!(debt["advice"].as_str().unwrap().contains(&format!("paxbank transfer {payer} {debtor} 15")), "{debt}");

        // The page is not current, so a write-off could give away a debt that is repaid or within an overdraft.
        assert_eq!(debt["advice"].as_str().unwrap().starts_with("Check again"), payer == "PAYER", "{debt}");
    }

    let calls: Vec<_> = nodes.iter().flat_map(|node| node.calls.lock().unwrap().clone()).collect();
    assert_eq!(calls.iter().filter(|call| matches!(call, CallBody::Chain { .. })).count(), 1);
    assert!(!calls.iter().any(|call| matches!(call, CallBody::Trace { .. })));
}
