//! A remote part that is in no block has paid nothing, so its site's lost store does not put a refusal in doubt (R19).

use std::cell::RefCell;
use std::collections::VecDeque;

use super::*;
use crate::client::NodeError;

/// A site's answer to the question whether its chain has an account.
type Answer = Result<(), FailureCode>;

const HAS: Answer = Ok(());
const LACKS: Answer = Err(FailureCode::UnknownAccount);
const IS_BEHIND: Answer = Err(FailureCode::NotReady);
const TIMES_OUT: Answer = Err(FailureCode::TimedOut);

/// Sites that give these answers in turn. No block has the order, but a lost store may have had it.
struct ScriptedSites(RefCell<VecDeque<Answer>>);

impl Sites for ScriptedSites {
    async fn lacks_node(&self, _: NodeId, _: Duration) -> bool {
        false
    }

    async fn find_account(&self, site: NodeId, _: AccountId, _: Instant) -> Result<(), ClientError> {
        let answer = self.0.borrow_mut().pop_front().unwrap();
        answer.map_err(|code| ClientError::of(NodeError::undecided(site, code, "")))
    }

    async fn is_namesake(&self, _: AccountId, _: Instant) -> bool {
        false
    }

    async fn list_holds(&self, _: NodeId, _: AccountId, _: Instant) -> Option<Vec<Hold>> {
        None
    }

    async fn find_settled(&self, _: Vec<NodeId>, _: TransferId, _: &[AccountId], _: Instant) -> Fate {
        Fate::Absent(Absence::Lost)
    }
}

/// Returns true if the home's refusal is final, although site B has lost its store.
fn is_refusal_final(answers: &[Answer]) -> bool {
    let id = 7.into();
    let before = FakeSites { known: [Known::New, Known::Forgotten, Known::New], settled: None };
    let survey = Attempt { before, conditions: [Some(Condition::Ready); 3], named: 1, id, is_new: false }.survey();
    let sites = ScriptedSites(RefCell::new(answers.iter().copied().collect()));
    let router = Router::new(&sites, &survey, Duration::from_secs(1));

    let action = payment_from(part(HOME));
    let request = SiteRequest { kind: SiteRequestKind::Order, sent_id: Some(id), named: part(1), action };
    let refusal = Ok(Outcome::Refused(Grounds::new(Refusal::Frozen, Height(1))).into());
    matches!(router.conclude(request, part(HOME), &refusal).now_or_never().unwrap(), Conclusion::Stands)
}

#[test]
fn r19_a_site_that_is_behind_does_not_put_a_refusal_in_doubt() {
    assert!(is_refusal_final(&[LACKS, LACKS, LACKS]));
    assert!(is_refusal_final(&[IS_BEHIND, IS_BEHIND, LACKS, LACKS]));
}

#[test]
fn r19_a_refusal_is_in_doubt_unless_a_current_chain_lacks_the_part() {
    assert!(!is_refusal_final(&[LACKS, HAS]));
    assert!(!is_refusal_final(&[LACKS, TIMES_OUT]));
    assert!(!is_refusal_final(&[IS_BEHIND, IS_BEHIND, IS_BEHIND]));
    assert!(!is_refusal_final(&[LACKS, LACKS, IS_BEHIND, HAS]));
    assert!(!is_refusal_final(&[LACKS, LACKS, IS_BEHIND, IS_BEHIND]));
}
