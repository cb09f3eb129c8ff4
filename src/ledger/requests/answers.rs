//! A compact list of answers. Thousands of approvals with consecutive entries need as much room as one.
//!
//! A *ticket* identifies a request by its batch and its index in that batch. A *leg* is one payment, hold, charge,
//! release or refund. A *run* is a single answer, or a series of such approvals.

use std::collections::BTreeMap;

use super::request::{Answer, Approval, Ticket};
use super::split::{PaymentPart, Split};
use crate::ledger::ignored_in_eq::IgnoredInEq;
use crate::types::{AccountId, Amount, Seq, TransferId};

/// Answers to the requests of a batch, each with the number of its request, in the order of the decisions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Answers {
    runs: Vec<AnswerRun>,
    len: usize,
    /// Facts about some answers, with the numbers of their requests, in the same order.
    facts: Vec<(u64, Facts)>,
    /// The entries of the payments that were approved before. A repeated answer equals the first one (R10).
    repeated: IgnoredInEq<Vec<(u64, RepeatedEntry)>>,
    /// The numbers of the requests whose ids were known.
    known_ids: IgnoredInEq<Vec<u64>>,
    has_waited_for_funds: IgnoredInEq<bool>,
}

/// The amounts that a home adds to its decision about a leg.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Facts {
    /// The sum of the entries, if that is less than the amount of the request.
    pub(crate) paid: Option<Amount>,
    pub(crate) split: Option<Box<Split>>,
    /// The entries of a payment that was approved before, and may have been refunded since.
    pub(in crate::ledger) repeated: Vec<RepeatedEntry>,
    /// True if an earlier request had the same id.
    pub(in crate::ledger) is_id_known: bool,
}

/// An entry of a payment whose approval is repeated.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct RepeatedEntry {
    pub(crate) id: TransferId,
    pub(crate) part: PaymentPart,
    /// The latest refunds of the entry that this home knows, by refunding account and seq. The index may have some of them.
    pub(crate) recent_refunds: BTreeMap<(AccountId, Seq), Amount>,
}

impl Facts {
    /// Returns these facts, or `None` if they say nothing.
    pub(in crate::ledger) fn new(paid: Option<Amount>, split: Split) -> Option<Self> {
        let split = (split != Split::default()).then(|| split.into());
        (paid.is_some() || split.is_some()).then_some(Self { paid, split, ..Self::default() })
    }

    /// Adds to the facts of an answer whether its id was known.
    #[inline]
    pub(in crate::ledger) fn with_known_id(facts: Option<Self>, is_id_known: bool) -> Option<Self> {
        if is_id_known { Some(Self { is_id_known, ..facts.unwrap_or_default() }) } else { facts }
    }
}

/// A single answer, or the approvals of requests with consecutive numbers and entries.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct AnswerRun {
    /// The number of the first request.
    number: u64,
    count: u64,
    /// The answer to the first request.
    answer: Answer,
    /// The id of the approved payment, if that is an earlier one with the same reference.
    earlier_id: Option<TransferId>,
}

impl AnswerRun {
    fn answer_to(&self, index: u64) -> Answer {
        match &self.answer {
            Answer::Approved(first) => Answer::Approved(Approval { seq: first.seq.plus(index), ..*first }),
            answer => answer.clone(),
        }
    }

    #[inline]
    fn is_continued_by(&self, number: u64, next: Approval) -> bool {
        let Answer::Approved(first) = &self.answer else { return false };
        number == self.number + self.count
            && next == Approval { seq: first.seq.plus(self.count), ..*first }
            && self.earlier_id.is_none()
    }
}

impl Answers {
    /// Adds an answer.
    #[inline]
    #[doc(hidden)]
    pub fn push(&mut self, number: u64, answer: Answer) {
        if let Answer::Approved(approval) = answer {
            return self.push_approved(number, approval);
        }
        self.len += 1;
        self.runs.push(AnswerRun { number, count: 1, answer, earlier_id: None });
    }

    /// Adds an approval.
    #[inline]
    pub(in crate::ledger) fn push_approved(&mut self, number: u64, approval: Approval) {
        self.len += 1;
        match self.runs.last_mut() {
            Some(run) if run.is_continued_by(number, approval) => run.count += 1,
            _ => self.runs.push(AnswerRun { number, count: 1, answer: Answer::Approved(approval), earlier_id: None }),
        }
    }

    /// Adds the approval of an earlier payment.
    pub(crate) fn push_paid_before(&mut self, number: u64, approval: Approval, paid: TransferId) {
        self.len += 1;
        let answer = Answer::Approved(approval);
        self.runs.push(AnswerRun { number, count: 1, answer, earlier_id: Some(paid) });
    }

    /// Adds facts to the last answer, which is for the request with this number.
    pub(in crate::ledger) fn describe(&mut self, number: u64, mut facts: Facts) {
        self.repeated.0.extend(facts.repeated.drain(..).map(|entry| (number, entry)));
        self.known_ids.0.extend(std::mem::take(&mut facts.is_id_known).then_some(number));
        if facts != Facts::default() {
            self.facts.push((number, facts));
        }
    }

    /// Takes the entries of the payments that were approved before, with the numbers of their requests.
    pub(crate) fn take_repeated(&mut self) -> Vec<(u64, RepeatedEntry)> {
        std::mem::take(&mut self.repeated.0)
    }

    /// Returns the numbers of the requests whose ids were known, in the order of the answers.
    pub(crate) fn known_ids(&self) -> &[u64] {
        &self.known_ids.0
    }

    /// Returns true if a request of this batch has had to wait for funds, which may explain a slow order.
    pub(crate) fn has_waited_for_funds(&self) -> bool {
        self.has_waited_for_funds.0
    }

    pub(crate) fn set_waited_for_funds(&mut self) {
        self.has_waited_for_funds.0 = true;
    }

    /// Returns the facts about some answers with the numbers of their requests, in the order of the answers.
    pub(crate) fn facts(&self) -> &[(u64, Facts)] {
        &self.facts
    }

    /// Returns the sum that the request with this number has paid, if that is less than its amount.
    #[doc(hidden)]
    pub fn paid_by(&self, number: u64) -> Option<Amount> {
        self.facts.iter().find(|(other, _)| *other == number)?.1.paid
    }

    /// Returns the parts of the request with this number, the money that was out of its reach, and its payers' balance.
    pub(crate) fn split_of(&self, number: u64) -> Option<&Split> {
        self.facts.iter().find(|(other, _)| *other == number)?.1.split.as_deref()
    }

    /// Like [`Answers::paid_by`], for a batch with one request.
    #[doc(hidden)]
    pub fn paid(&self) -> Option<Amount> {
        self.paid_by(self.runs.first()?.number)
    }

    /// Like [`Answers::split_of`], for a batch with one request.
    #[doc(hidden)]
    pub fn split(&self) -> Option<&Split> {
        self.split_of(self.runs.first()?.number)
    }

    /// Returns true if the last answer is final, and is for the request with this number.
    pub(in crate::ledger) fn ends_with_decision_of(&self, number: u64) -> bool {
        let last = self.runs.last().filter(|run| run.number + run.count == number + 1);
        last.is_some_and(|run| matches!(run.answer, Answer::Approved(_) | Answer::Refused(_) | Answer::Conflict))
    }

    /// Returns the number of answers.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns true if there are no answers.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns all answers with the numbers of their requests.
    pub fn iter(&self) -> impl Iterator<Item = (u64, Answer)> {
        self.runs.iter().flat_map(|run| (0..run.count).map(|index| (run.number + index, run.answer_to(index))))
    }

    /// Like [`Answers::iter`], with the id of the earlier payment if a request has repeated its reference.
    pub(crate) fn with_earlier_ids(&self) -> impl Iterator<Item = (u64, Answer, Option<TransferId>)> {
        self.runs
            .iter()
            .flat_map(|run| (0..run.count).map(|index| (run.number + index, run.answer_to(index), run.earlier_id)))
    }

    /// Adds `offset` to all numbers.
    #[must_use]
    pub(crate) fn numbered_from(mut self, offset: u64) -> Self {
        for run in &mut self.runs {
            run.number += offset;
        }
        for (number, _) in &mut self.facts {
            *number += offset;
        }
        for (number, _) in &mut self.repeated.0 {
            *number += offset;
        }
        for number in &mut self.known_ids.0 {
            *number += offset;
        }
        self
    }

    /// Groups consecutive answers of the same batch. Returns each batch with its answers by the index of their tickets.
    pub(crate) fn by_batch(answers: impl IntoIterator<Item = (Ticket, Answer)>) -> Vec<(u64, Self)> {
        Self::by_batch_with_facts(answers.into_iter().map(|(ticket, answer)| (ticket, answer, None)))
    }

    /// Like [`Answers::by_batch`], with the facts about each answer.
    pub(in crate::ledger) fn by_batch_with_facts(
        answers: impl Iterator<Item = (Ticket, Answer, Option<Facts>)>,
    ) -> Vec<(u64, Self)> {
        let mut batches: Vec<(u64, Self)> = Vec::new();
        for (Ticket { batch, index }, answer, facts) in answers {
            if batches.last().is_none_or(|(last, _)| *last != batch) {
                batches.push((batch, Self::default()));
            }
            if let Some((_, answers)) = batches.last_mut() {
                answers.push(index.into(), answer);
                if let Some(facts) = facts {
                    answers.describe(index.into(), facts);
                }
            }
        }
        batches
    }
}

impl FromIterator<(u64, Answer)> for Answers {
    fn from_iter<I: IntoIterator<Item = (u64, Answer)>>(numbered: I) -> Self {
        let mut answers = Self::default();
        for (number, answer) in numbered {
            answers.push(number, answer);
        }
        answers
    }
}

impl<const N: usize> From<[(u64, Answer); N]> for Answers {
    fn from(numbered: [(u64, Answer); N]) -> Self {
        numbered.into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::Grounds;
    use crate::ledger::refusal::Refusal;
    use crate::types::entropy::Entropy;
    use crate::types::{Height, Seq};

    fn approved(seq: u64, height: Option<u64>) -> Answer {
        Answer::Approved(Approval { origin: "A".parse().unwrap(), seq: Seq(seq), height: height.map(Height) })
    }

    #[test]
    fn each_answer_comes_out_as_it_went_in() {
        let mut entropy = Entropy::from_seed(1);
        for _ in 0..200 {
            let (mut number, mut seq) = (entropy.below(100), 1);
            let some = std::iter::repeat_with(|| {
                number += if entropy.below(10) == 0 { entropy.below(3) } else { 1 };
                seq += if entropy.below(10) == 0 { entropy.below(3) } else { 1 };
                let answer = match entropy.below(12) {
                    0 => Answer::Busy,
                    1 => Answer::Refused(Grounds::new(Refusal::AmountZero, Height(0))),
                    2 => approved(seq, Some(1)),
                    _ => approved(seq, None),
                };
                (number, answer)
            });
            let expected: Vec<_> = some.take(50).collect();
            let answers: Answers = expected.iter().cloned().collect();
            assert_eq!((answers.len(), answers.iter().collect::<Vec<_>>()), (50, expected.clone()));
            let later = expected.iter().map(|(number, answer)| (number + 7, answer.clone()));
            assert_eq!(answers.numbered_from(7), later.collect());
        }
    }

    #[test]
    fn consecutive_approvals_are_stored_as_one_run() {
        let answers: Answers = (0..8_192).map(|index| (index, approved(index + 5, None))).collect();
        assert_eq!((answers.runs.len(), answers.len()), (1, 8_192));
    }

    #[test]
    fn answers_are_grouped_by_batch() {
        let ticket = |batch, index| Ticket { batch, index };
        let answers = [(ticket(1, 0), Answer::Busy), (ticket(1, 2), Answer::Pending), (ticket(2, 2), Answer::Busy)];
        let expected = [(1, [(0, Answer::Busy), (2, Answer::Pending)].into()), (2, [(2, Answer::Busy)].into())];
        assert_eq!(Answers::by_batch(answers), expected);
    }
}
