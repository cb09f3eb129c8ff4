use super::*;
use crate::ledger::effect::{HaltReason, Record};
use crate::ledger::{AccountState, Action, Block, Details, Extras, Operation, Run};
use crate::node::testing::{Recorder, Sent, ballot, chain};
use crate::paxos::roles::RoleMessage::Halt;
use crate::types::{AccountId, Amount, Hash, Height, Seq};

fn outbox(recorder: &Recorder) -> Outbox<u8> {
    Outbox::new(recorder.neighbours(), recorder.recipient())
}

fn promise() -> Record {
    Record::Promise(ballot(1, "B"))
}

fn block() -> (Arc<Block>, Record) {
    let block = chain(1).remove(0);
    (block.clone(), Record::Block(block))
}

#[actix_rt::test]
async fn actions_wait_only_for_earlier_writes() {
    let recorder = Recorder::new(tokio::time::pause);
    let mut outbox = outbox(&recorder);
    assert_eq!(outbox.push([Effect::Act(1)]), [1]);
    let effects = [Effect::Act(2), Effect::Persist(promise()), Effect::Act(3), Effect::Persist(promise())];
    assert_eq!(outbox.push(effects), [2]);
    assert_eq!(outbox.push([Effect::Act(4)]), [0; 0]);
    recorder.expect([1, 2].map(|_| Sent::Persist(vec![promise()]))).await;
    assert_eq!((outbox.on_durable(Durable(1)), outbox.len()), (vec![3], 1));
    assert_eq!((outbox.on_durable(Durable(2)), outbox.is_empty()), (vec![4], true));
}

#[actix_rt::test]
async fn a_block_that_nobody_waits_for_is_put_off_until_something_stands_behind_it() {
    let recorder = Recorder::new(tokio::time::pause);
    let mut outbox = outbox(&recorder);
    let (_, block) = block();
    assert_eq!(outbox.put_off([Effect::Persist(block.clone()), Effect::Act(1)]), [0; 0]);
    recorder.expect([Sent::PersistLater(vec![block])]).await;
    assert_eq!(outbox.push([Effect::Act(2)]), [0; 0]);
    assert_eq!(outbox.push([Effect::Act(3)]), [0; 0]);
    recorder.expect([Sent::Persist(vec![])]).await;
    assert_eq!(outbox.on_durable(Durable(1)), [1, 2, 3]);
    // A repeated confirmation has no effect.
    assert_eq!(outbox.push([Effect::Act(4)]), [4]);
    assert_eq!(outbox.on_durable(Durable(1)), [0; 0]);
}

#[actix_rt::test]
async fn an_urgent_write_includes_deferred_records() {
    let recorder = Recorder::new(tokio::time::pause);
    let mut outbox = outbox(&recorder);
    let (_, block) = block();
    assert_eq!(outbox.put_off([Effect::Persist(block.clone())]), [0; 0]);
    assert_eq!(outbox.push([Effect::Persist(promise()), Effect::Act(1)]), [0; 0]);
    assert_eq!(outbox.push([Effect::Act(2)]), [0; 0]);
    recorder.expect([Sent::PersistLater(vec![block.clone()]), Sent::Persist(vec![promise()])]).await;
    assert_eq!(outbox.on_durable(Durable(2)), [1, 2]);
    // A block that was written in the meantime delays nothing.
    assert_eq!(outbox.put_off([Effect::Persist(block.clone())]), [0; 0]);
    assert_eq!(outbox.on_durable(Durable(3)), [0; 0]);
    assert_eq!(outbox.push([Effect::Act(3)]), [3]);
    recorder.expect([Sent::PersistLater(vec![block])]).await;
}

#[actix_rt::test]
async fn r3_r7_an_action_that_overtakes_a_block_waits_for_other_records() {
    let recorder = Recorder::new(tokio::time::pause);
    let mut outbox = outbox(&recorder);
    let (_, block) = block();
    assert_eq!(outbox.put_off([Effect::Persist(block.clone()), Effect::Act(1)]), [0; 0]);
    assert_eq!(outbox.push_past_blocks(2), Some(2));
    assert_eq!(outbox.push([Effect::Persist(promise())]), [0; 0]);
    assert_eq!(outbox.push_past_blocks(3), None);
    assert_eq!(outbox.put_off([Effect::Persist(block.clone()), Effect::Act(4)]), [0; 0]);
    assert_eq!(outbox.push_past_blocks(5), None);
    recorder
        .expect([
            Sent::PersistLater(vec![block.clone()]),
            Sent::Persist(vec![promise()]),
            Sent::PersistLater(vec![block]),
        ])
        .await;
    assert_eq!((outbox.on_durable(Durable(1)), outbox.len()), (vec![1], 3));
    assert_eq!(outbox.on_durable(Durable(2)), [3, 5]);
    assert_eq!(outbox.push_past_blocks(6), Some(6));
    assert_eq!(outbox.on_durable(Durable(3)), [4]);
}

#[actix_rt::test]
async fn r3_c7_no_action_overtakes_a_block_with_a_claim_or_a_freeze() {
    let account: AccountId = "B".parse().unwrap();
    let seller: AccountId = "A".parse().unwrap();
    let empty_hold = Action::Hold { from: account, to: seller, amount: Amount::ZERO };
    let claim = Details { paid_to: Some(seller.into()), ..Details::default() }.held_until(1);
    let release = Details { from_hold: Some(7.into()), ..Details::default() };
    let set = |state| Action::Set { account, state };
    let recorder = Recorder::new(tokio::time::pause);
    for (action, details, overtakes) in [
        (empty_hold, Some(claim), false),
        (set(AccountState::Frozen), None, false),
        (empty_hold, Some(release), true),
        (set(AccountState::Open), None, true),
    ] {
        let run = Run { origin: account.home(), first: Seq(1), operations: vec![Operation { id: 1.into(), action }] };
        let mut extras = Extras::default();
        extras.push(0, 1, 1);
        if let Some(details) = details {
            extras.put(Seq(1), details);
        }
        let block = Block::with_extras(Height(1), Hash::ZERO, Hash::ZERO, vec![run], vec![extras]).unwrap();
        let mut outbox = outbox(&recorder);
        assert_eq!(outbox.put_off([Effect::Persist(Record::Block(block.into()))]), [0; 0]);
        assert_eq!(outbox.push_past_blocks(1).is_some(), overtakes, "{action:?}");
        assert_eq!(outbox.on_durable(Durable(1)).is_empty(), overtakes, "{action:?}");
    }
}

#[actix_rt::test]
async fn a_record_that_is_put_off_with_a_block_is_not_overtaken_and_waits_no_longer() {
    let recorder = Recorder::new(tokio::time::pause);
    let mut outbox = outbox(&recorder);
    let (_, block) = block();
    let records = [block.clone(), promise()];
    assert_eq!(outbox.put_off(records.clone().map(Effect::Persist)), [0; 0]);
    assert_eq!(outbox.put_off([Effect::Persist(block.clone())]), [0; 0]);
    assert_eq!(outbox.push_past_blocks(1), None);
    recorder
        .expect([Sent::PersistLater(records.to_vec()), Sent::PersistLater(vec![block]), Sent::Persist(vec![])])
        .await;
    assert_eq!(outbox.on_durable(Durable(1)), [1]);
}

#[actix_rt::test]
async fn r13_behind_a_halt_nothing_comes_out() {
    let recorder = Recorder::new(tokio::time::pause);
    let mut outbox = outbox(&recorder);
    assert_eq!(outbox.push([Effect::Persist(promise()), Effect::Act(1)]), [0; 0]);
    assert_eq!(outbox.push_past_blocks(2), None);
    let reason = HaltReason::Store("it is full".to_owned());
    assert_eq!(outbox.push([Effect::Halt(reason.clone()), Effect::Act(3)]), [0; 0]);
    assert_eq!((outbox.push_past_blocks(4), outbox.on_durable(Durable(1))), (None, vec![]));
    recorder.expect([Sent::Persist(vec![promise()]), Halt(reason).into()]).await;
}
