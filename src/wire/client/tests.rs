use std::assert_matches;
use std::collections::BTreeMap;

use super::*;
use crate::ledger::refusal::Refusal;
use crate::ledger::{Answer, Approval, Grounds};
use crate::types::{Height, NodeId, Seq, codec};
use crate::wire::frame::frame_of;
use crate::wire::version::check_versions;

fn round_trip(reply: &Reply) -> Reply {
    let frame = frame_of(reply);
    #[cfg(feature = "node")]
    assert_eq!(reply.frame(), frame, "without serde and with it");
    assert_eq!(Reply::from_bytes(&frame[4..]).unwrap(), *reply);
    codec::decode(&frame[4..]).unwrap()
}

fn outcomes(answers: Vec<Answer>) -> Reply {
    let outcomes = (0u32..).zip(answers).map(|(index, answer)| TransferOutcome::new(index, answer));
    Reply::new(7, ReplyBody::Outcomes(outcomes.collect()))
}

#[test]
fn every_answer_survives_encoding_and_decoding() {
    let home: NodeId = "A".parse().unwrap();
    let approval = Approval { origin: home, seq: Seq(5), height: Some(Height(2)) };
    let grounds = Grounds::new(
        Refusal::InsufficientFunds { spendable: Amount::new(20), not_heard: ["B".parse().unwrap()].into() },
        Height(3),
    );
    let answers = vec![
        Answer::Approved(approval),
        Answer::Approved(Approval { height: None, ..approval }),
        Answer::Refused(grounds),
        Answer::Refused(Grounds::new(Refusal::UnknownAccount { account: "x@A".parse().unwrap() }, Height(0))),
        Answer::Refused(Grounds::new(Refusal::AccountExists { account: "x@A".parse().unwrap() }, Height(4))),
        Answer::Conflict,
        Answer::Expired,
        Answer::Busy,
        Answer::NotReady,
        Answer::Pending,
    ];
    let ReplyBody::Outcomes(decoded) = round_trip(&outcomes(answers.clone())).told else { panic!("outcomes") };
    let decoded: Vec<_> = decoded.into_iter().map(|outcome| outcome.answer(home).unwrap()).collect();
    assert_eq!(decoded, answers);
    for one in answers.into_iter().map(|answer| outcomes(vec![answer; 300])) {
        assert_eq!(round_trip(&one), one);
    }
}

#[test]
fn n1_a_full_call_of_the_longest_names_fits_its_frame() {
    let [home, site] = ["h", "s"].map(|letter| letter.repeat(16).parse().unwrap());
    let account = AccountId::new(&"a".repeat(46), home).unwrap().at(site).unwrap();
    let transfer = Transfer(u128::MAX.into(), account, account, Amount::new(u64::MAX));
    let transfers = vec![transfer; TRANSFERS_MAX];
    let ask = CallBody::Transfers { wait: Wait::Settled, within_ms: u64::MAX, transfers };
    assert!(frame_of(&Call::new(u64::MAX, ask)).len() - 4 <= CALL_LIMITS.bytes_max);
}

#[test]
fn an_outcome_of_an_unknown_kind_or_with_missing_fields_is_rejected() {
    let encode = |kind: u8| {
        let mut bytes = Vec::new();
        codec::encode_into(&mut bytes, &(0u32, kind, None::<u64>, None::<u64>, None::<u64>));
        codec::decode::<TransferOutcome>(&bytes)
    };
    assert!(encode(8).is_err());
    assert_eq!(encode(0).unwrap().answer("A".parse().unwrap()), None, "approved as which entry?");
    assert_eq!(encode(4).unwrap().answer("A".parse().unwrap()), Some(Answer::Busy));
}

#[test]
fn unknown_values_of_a_later_version_decode() {
    let bytes = |value: &dyn Fn(&mut Vec<u8>)| {
        let mut bytes = Vec::new();
        value(&mut bytes);
        bytes
    };
    let text = |text: &str| bytes(&|bytes| codec::encode_into(bytes, &text));
    assert_eq!(codec::decode::<FailureCode>(&text("over_quota")).unwrap(), FailureCode::BadCall);
    assert_eq!(codec::decode::<State>(&text("leaving")).unwrap(), State::Zombie);
    let later = BTreeMap::from([("refused", BTreeMap::from([("code", "frozen")]))]);
    let verdict = codec::decode::<crate::ledger::Verdict>(&bytes(&|bytes| codec::encode_into(bytes, &later))).unwrap();
    assert_matches!(verdict, crate::ledger::Verdict::Refused(_));
}

#[test]
fn the_fact_of_a_failure_is_read_from_its_field_and_never_from_its_message() {
    let fact_of = |fields: &[(&str, &str)]| {
        let mut bytes = Vec::new();
        codec::encode_into(&mut bytes, &fields.iter().copied().collect::<BTreeMap<_, _>>());
        codec::decode::<Failure>(&bytes).unwrap().fact()
    };
    let code = ("code", "not_ready");

    assert_eq!(fact_of(&[code, ("message", "Wait."), ("fact", "index_behind")]), Some(FailureFact::IndexBehind));
    assert_eq!(fact_of(&[code, ("message", "Wait."), ("fact", "of_a_later_version")]), Some(FailureFact::Unknown));
    assert_eq!(fact_of(&[code, ("message", "The index is being opened.")]), None);
}

#[test]
fn the_side_that_is_too_old_is_the_one_to_upgrade() {
    let check = |version, newest| check_versions("node", "client", version, newest);

    assert_eq!([check(2, 14), check(14, 0), check(14, 15)], [Ok(()), Ok(()), Ok(())]);
    assert!(check(2, 13).unwrap_err().ends_with("Upgrade the client."));
    assert!(check(16, 17).unwrap_err().ends_with("Upgrade the node."));
}
