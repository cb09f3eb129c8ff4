//! The decision about an order that lacks money, in each situation. Alice has 40 here and 50 at B, and the site lends
//! up to 20.

use super::*;
use crate::ledger::{Float, LEVEL_WITH_ADVANCES};

/// The result of the collection that has just ended.
#[derive(Clone, Copy, Debug)]
enum Collection {
    NoneYet,
    HeardAll,
    MissedB,
    /// All sites were heard, but B has ignored too many requests for money.
    AskedEnough,
}

fn decision(till: &Till, mut leg: Leg, stage: Stage, collection: Collection) -> String {
    let not_heard = match collection {
        Collection::NoneYet => None,
        Collection::HeardAll | Collection::AskedEnough => Some(BTreeSet::new()),
        Collection::MissedB => Some([node("B")].into()),
    };
    let not_heard = not_heard.as_ref();
    let has_asked_enough = matches!(collection, Collection::AskedEnough);
    let waited = Waited { not_heard, last_not_heard: not_heard, stage, has_asked_enough, ..Waited::default() };

    leg.allowance.may_borrow = true;
    match till.home.judge().attempt(&AdmittedOrder::new(&[leg]), waited) {
        Attempt::Waits(_) => "waits".to_owned(),
        Attempt::Approved(plan) => match plan.advances.first() {
            Some(advance) => format!("borrows {}", advance.amount),
            None => format!("pays {}", plan.legs[0].entries[0].request.amount),
        },
        Attempt::Refused { grounds, .. } => grounds.refusal().code().to_owned(),
        Attempt::Passes(_) | Attempt::NotNow(_) | Attempt::NeedsSearch | Attempt::NeedsLastDebits(_) => {
            panic!("the order lacks no money")
        }
    }
}

#[test]
fn each_situation_has_its_decision() {
    use Collection::{AskedEnough, HeardAll, MissedB, NoneYet};
    use Stage::{Budget, Extension, Over, Patience};

    let mut till = Till::at_level(LEVEL_WITH_ADVANCES);
    till.home.set_floats(vec![Float::new(account("card@A"), Amount::new(20))]);
    let [fixed, up_to, alone] = [fixed, up_to, alone].map(|order| move |price| order(1, "alice@A", price));

    let table = [
        // Expecting
        (fixed(50), Patience, NoneYet, "waits"),
        (up_to(50), Patience, HeardAll, "waits"),
        (alone(50), Patience, HeardAll, "waits"),
        // Impatient
        (fixed(50), Over, NoneYet, "waits"),
        (up_to(50), Over, NoneYet, "pays 40"),
        // Exhausted
        (fixed(91), Patience, HeardAll, "insufficient_funds"),
        (alone(91), Patience, HeardAll, "insufficient_funds"),
        (fixed(50), Patience, MissedB, "insufficient_funds"),
        (up_to(50), Patience, MissedB, "pays 40"),
        // Withheld
        (fixed(50), Patience, AskedEnough, "insufficient_funds"),
        (up_to(50), Patience, AskedEnough, "pays 40"),
        // CutOff
        (alone(50), Patience, MissedB, "borrows 10"),
        (alone(50), Budget, NoneYet, "borrows 10"),
        (alone(50), Patience, AskedEnough, "borrows 10"),
        (alone(70), Over, NoneYet, "cut_off"),
        (alone(70), Patience, AskedEnough, "cut_off"),
        (alone(91), Patience, MissedB, "cut_off"),
        (alone(91), Extension, NoneYet, "cut_off"),
        // CutOff, and holding out
        (alone(70), Patience, MissedB, "waits"),
        (alone(70), Extension, NoneYet, "waits"),
        (alone(91), Budget, NoneYet, "waits"),
    ];
    for (row, (leg, stage, collection, expected)) in table.into_iter().enumerate() {
        assert_eq!(decision(&till, leg, stage, collection), expected, "row {row}: {stage:?}, {collection:?}");
    }
}
