//! Sends one order three times through a [`Router`], under all conditions of three fake sites.

mod existence;

use std::sync::LazyLock;

use futures_util::FutureExt as _;

use super::*;
use crate::client::sites::deciding::with_mark;
use crate::ledger::{Action, Approval, Found, Grounds, Verdict};
use crate::types::{Amount, Height, Seq};
use crate::wire::client::Condition;

const SITES: [&str; 3] = ["A", "B", "C"];
const HOME: usize = 0;

/// The conditions of a site during one attempt. With `None`, it does not respond.
const CONDITIONS: [Option<Condition>; 6] = [
    Some(Condition::Ready),
    Some(Condition::Drained),
    Some(Condition::Starting),
    Some(Condition::CannotWrite),
    Some(Condition::Stopped),
    None,
];

fn node(site: usize) -> NodeId {
    part(site).home()
}

fn part(site: usize) -> AccountId {
    static PARTS: LazyLock<[AccountId; 3]> =
        LazyLock::new(|| SITES.map(|site| "card@A".parse::<AccountId>().unwrap().at(site.parse().unwrap()).unwrap()));
    PARTS[site]
}

fn payment_from(from: AccountId) -> Action {
    Action::Transfer { from, to: "shop@A".parse().unwrap(), amount: Amount::new(5) }
}

fn approval_in(fate: Fate) -> Receipt {
    let Fate::Made { entries, .. } = fate else { panic!("no search fails here") };
    let Verdict::Approved(approval) = entries[0].verdict else { panic!("a block has only approvals") };
    Outcome::Approved(approval).into()
}

/// Returns refusals that depend on the site and the moment, so that another attempt may have been approved.
fn refusals() -> [Refusal; 7] {
    let account = "shop@A".parse().unwrap();
    [
        Refusal::InsufficientFunds { spendable: Amount::ZERO, not_heard: BTreeSet::new() },
        Refusal::TooLate,
        Refusal::Frozen,
        Refusal::AccountExpired { account: None },
        Refusal::AccountExpired { account: Some(account) },
        Refusal::Closed { account: Some(account) },
        Refusal::Replaced { successor: account },
    ]
}

/// The history of the order at three sites, which all have money of the card.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct FakeSites {
    known: [Known; 3],
    /// The site whose approval is in a block.
    settled: Option<usize>,
}

impl FakeSites {
    fn approvers(self) -> impl Iterator<Item = usize> {
        (0..3).filter(move |site| self.known[*site] == Known::Approved)
    }

    fn with(mut self, site: usize, known: Known) -> Self {
        self.known[site] = known;
        self
    }
}

impl Sites for FakeSites {
    async fn lacks_node(&self, _: NodeId, _: Duration) -> bool {
        false
    }

    async fn find_account(&self, _: NodeId, _: AccountId, _: Instant) -> Result<(), ClientError> {
        Ok(())
    }

    async fn is_namesake(&self, _: AccountId, _: Instant) -> bool {
        false
    }

    async fn list_holds(&self, _: NodeId, _: AccountId, _: Instant) -> Option<Vec<Hold>> {
        Some(Vec::new())
    }

    async fn find_settled(&self, at: Vec<NodeId>, id: TransferId, parts: &[AccountId], _: Instant) -> Fate {
        let Some(site) = self.settled.filter(|site| !at.is_empty() && parts.contains(&part(*site))) else {
            return Fate::Absent(Absence::Never);
        };
        let approval = Approval { origin: node(site), seq: Seq(1), height: Some(Height(1)) };
        let entry = Found::new(id, &payment_from(part(site)), Verdict::Approved(approval));
        Fate::Made { entries: vec![entry], has_heard_payee: true }
    }
}

#[derive(Debug)]
struct Attempt {
    before: FakeSites,
    conditions: [Option<Condition>; 3],
    /// The site that the order names.
    named: usize,
    id: TransferId,
    /// True if the client knows that the id was never sent.
    is_new: bool,
}

impl Attempt {
    fn is_silent(&self, site: usize) -> bool {
        matches!(self.conditions[site], None | Some(Condition::Starting | Condition::Stopped))
    }

    fn survey(&self) -> Survey {
        let mut survey = Survey::default();
        for (site, condition) in self.conditions.iter().enumerate() {
            let Some(condition) = condition else { continue };
            let peers_up = (0..3).filter(|peer| *peer != site && self.conditions[*peer].is_some()).map(node);
            let known = (!self.is_silent(site)).then(|| ((self.id, part(site)), self.before.known[site]));
            survey.add_answer(node(site), *condition, peers_up.collect(), known.into_iter().collect());
        }
        survey.among((0..3).map(node).collect(), [].into())
    }

    /// Checks each answer that the chosen site can give, and returns the new histories.
    fn explore(&self) -> Vec<FakeSites> {
        let survey = self.survey();
        let router = Router::new(&self.before, &survey, Duration::from_secs(1));
        let request = SiteRequest {
            kind: SiteRequestKind::Order,
            sent_id: (!self.is_new).then_some(self.id),
            named: part(self.named),
            action: payment_from(part(HOME)),
        };

        let site = match router.route(request).now_or_never().unwrap() {
            Route::To(chosen) => (0..3).find(|site| part(*site) == chosen).unwrap(),
            Route::Settled(fate) => {
                self.check_is_true(&approval_in(fate));
                return Vec::new();
            }
            Route::Ended(result) => {
                if let Ok(receipt) = &*result {
                    self.check_is_true(receipt);
                }
                return Vec::new();
            }
        };

        // A new id says nothing about earlier attempts with the same reference, which went to the first site that could decide.
        assert!(
            !self.is_new || !(0..site).any(|earlier| self.is_silent(earlier)),
            "{} stands in: {self:?}",
            SITES[site]
        );

        // Even a silent site may be back in time to decide. It repeats an approval that it has made, or that a block has.
        let known = self.before.known[site];
        if known == Known::Approved || known != Known::Refused && self.before.settled.is_some() {
            return Vec::new();
        }

        for refusal in refusals() {
            let answer = Receipt::from(Outcome::Refused(Grounds::new(refusal, Height(1))));
            let receipt = match router.conclude(request, part(site), &Ok(answer.clone())).now_or_never().unwrap() {
                Conclusion::Stands => answer,
                Conclusion::Overruled(fate) => approval_in(fate),
                Conclusion::Unknown(receipt) => *receipt,
            };
            self.check_is_true(&receipt);
            let is_certain = self.is_new || !(0..3).any(|site| self.is_silent(site));
            assert!(!is_certain || receipt.refusal().is_some(), "a refusal is doubted without a reason: {self:?}");
        }
        if known == Known::Refused {
            return Vec::new();
        }

        for first in self.before.approvers() {
            self.check_second_approval(first, site);
        }
        [Known::Refused, Known::Pending, Known::Approved].map(|known| self.before.with(site, known)).into()
    }

    fn check_is_true(&self, receipt: &Receipt) {
        let is_paid = self.before.approvers().next().is_some();
        match receipt.outcome {
            Outcome::Approved(_) => assert!(is_paid, "approved, although no site has paid: {self:?}"),
            Outcome::Refused(_) => assert!(!is_paid, "{:?}, although a site has paid: {self:?}", receipt.refusal()),
            Outcome::Unknown(_) => {}
        }
    }

    /// Checks the one case that S10 allows: the first site is silent, and the order goes to a site at which it is
    /// pending or to the home. A home that has answered gets no generated id that names the silent site.
    fn check_second_approval(&self, first: usize, second: usize) {
        let is_kept_from_home = has_mark(self.id) && self.named == first && !self.is_silent(HOME);
        let may_get_order = self.before.known[second] == Known::Pending || second == HOME && !is_kept_from_home;
        assert!(self.is_silent(first) && may_get_order, "{} pays again: {self:?}", SITES[second]);
    }
}

/// Returns all histories that three attempts can leave. An attempt may also be lost, and a block may follow it.
fn histories_after_three_attempts(id: TransferId, starts_as_new: bool) -> BTreeSet<FakeSites> {
    let mut histories = BTreeSet::from([FakeSites { known: [Known::New; 3], settled: None }]);
    let mut explored = BTreeSet::new();
    for is_new in [starts_as_new, false, false] {
        for before in histories.clone().into_iter().filter(|before| explored.insert((*before, is_new))) {
            let conditions = CONDITIONS.map(|a| CONDITIONS.map(|b| CONDITIONS.map(|c| [a, b, c])));
            for conditions in conditions.into_iter().flatten().flatten() {
                histories.extend((1..3).flat_map(|named| Attempt { before, conditions, named, id, is_new }.explore()));
            }
        }
        for history in histories.clone() {
            histories.extend(history.approvers().map(|site| FakeSites { settled: Some(site), ..history }));
        }
    }
    histories
}

#[test]
fn s10_no_refusal_is_final_after_an_approval_and_only_a_silent_site_allows_a_second_one() {
    for id in [with_mark(7).into(), 7.into()] {
        let histories = histories_after_three_attempts(id, true);
        let approvers: BTreeSet<Vec<_>> = histories.iter().map(|history| history.approvers().collect()).collect();
        assert_eq!(approvers, [vec![], vec![HOME], vec![1], vec![2], vec![HOME, 1], vec![HOME, 2]].into());
    }
}

#[test]
fn s10_the_same_holds_for_an_id_that_the_caller_has_chosen() {
    let histories = histories_after_three_attempts(7.into(), false);
    assert!(histories.iter().any(|history| history.known[1] == Known::Approved), "a site stands in for a drained home");
}

#[test]
fn s10_each_site_that_is_passed_over_because_it_cannot_write_is_asked_for_earlier_attempts() {
    use Condition::{CannotWrite, Drained, Ready};
    const NEW: [Known; 3] = [Known::New; 3];

    for (conditions, known, chosen, asked) in [
        ([Ready, CannotWrite, Ready], NEW, HOME, &[][..]),
        ([CannotWrite, Ready, Ready], NEW, 1, &[HOME]),
        ([CannotWrite, Ready, CannotWrite], NEW, 1, &[HOME]),
        ([CannotWrite, CannotWrite, Ready], NEW, 2, &[HOME, 1]),
        ([Drained, Ready, Ready], NEW, 1, &[]),
        ([Drained, CannotWrite, Ready], NEW, 2, &[1]),
        ([CannotWrite, Ready, Ready], [Known::Pending, Known::New, Known::New], HOME, &[]),
        ([CannotWrite, Ready, Ready], [Known::New, Known::New, Known::Approved], 2, &[]),
    ] {
        let id = 7.into();
        let before = FakeSites { known, settled: None };
        let survey = Attempt { before, conditions: conditions.map(Some), named: 2, id, is_new: false }.survey();
        let router = Router::new(&before, &survey, Duration::from_secs(1));
        let action = payment_from(part(HOME));
        let request = SiteRequest { kind: SiteRequestKind::Order, sent_id: Some(id), named: part(2), action };

        let route = router.route(request).now_or_never().unwrap();
        assert!(matches!(route, Route::To(to) if to == part(chosen)), "{conditions:?}, {known:?}");
        let asked: Vec<_> = asked.iter().copied().map(part).collect();
        let hurried = Router::new(&before, &survey, Duration::ZERO).unwritable_before(request, part(chosen));
        assert_eq!(hurried.is_ok(), asked.is_empty(), "nothing is sent without the answers: {conditions:?}");
        assert_eq!(router.unwritable_before(request, part(chosen)), Ok(asked), "{conditions:?}, {known:?}");
    }
}
