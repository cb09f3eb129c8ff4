//! The hashes of a restore block, computed from the rules in `docs/internals/wire/chain.md`.

use paxos_banking::ledger::{Bank, Block, Change};
use serde_json::json;

use super::by_hand::Hashed;
use super::values::{genesis, id};

#[test]
fn a_restore_block_and_its_state_have_the_documented_hashes() {
    let (genesis, nodes) = (genesis(), ["A", "B", "C"]);
    let mut bank = Bank::new(&genesis);
    let next = |bank: &Bank, change| Block::of_change(bank.height().next(), bank.tip(), bank.state(), change).unwrap();
    bank.advance(bank.check(&next(&bank, Change::Level(5))).unwrap());
    let change =
        json!({ "earlier": genesis.id(), "fork": 0, "nodes": nodes, "voters": ["B"], "horizon": id('Z'), "random": 7 });
    let block = next(&bank, serde_json::from_value(json!({ "restore": change })).unwrap());
    assert_eq!(Block::from_bytes(block.bytes()).unwrap(), block);

    let (horizon, before) = (id('Z').to_bytes(), *bank.state().as_bytes());
    let mut hashed = Hashed::new("paxos-banking block 2");
    hashed.number(2).hash(bank.tip().as_bytes()).hash(&before).number(0);
    hashed.text("restore").hash(genesis.id().as_bytes()).number(0).number(3).text("A").text("B").text("C");
    hashed.number(1).text("B").bytes(&horizon).number(7);
    assert_eq!(hashed.finish(), *block.hash().as_bytes());

    let mut state = Hashed::new("paxos-banking effects 2");
    state.number(5).hash(&before).number(2).number(0).number(3);
    for node in nodes {
        state.text(node).number(1_000_000_000);
    }
    state.number(0).number(3);
    for (node, since) in nodes.into_iter().zip([0, 2, 0]) {
        state.text(node).number(0).number(since).number(0).number(0).bytes(&horizon).number(0);
    }
    state.text("restored").hash(&hashed.finish()).text("voters").number(1).text("B");
    bank.advance(bank.check(&block).unwrap());
    assert_eq!(state.finish(), *bank.state().as_bytes());
}
