//! Puts the entries of a payment with several payers together again, for all who read a log or a block (L15, L16).
//!
//! Such a payment is in one group. Its entries have one id and one payee, and a payer that pays nothing has an entry of
//! 0. The entries of a refund to several payers have one payer instead, so all but the first have derived ids, and no
//! reference.
//!
//! [`pays`] tells whether entries are the payment that a request asks for. Sites and clients both go by it.

pub(crate) use super::leg::LeastPaid;
use super::split::{PaymentPart, refund_entry_id};
use crate::ledger::entries::details::Details;
use crate::ledger::entries::entry::{Action, Operation};
use crate::ledger::entries::extras::Extras;
use crate::types::{AccountId, Amount, Seq, TransferId, sum};

/// Returns true if entries pay a request for `amount` that names these pairs of a payer and a payee (R10, R15). Any
/// site of a payer may have paid. Callers compare the details, because an id and a reference have different rules for
/// them.
pub(crate) fn pays(
    entries: &[PaymentPart],
    named: impl IntoIterator<Item = (AccountId, AccountId), IntoIter: Clone>,
    amount: Amount,
    least: LeastPaid,
) -> bool {
    let named = named.into_iter();
    let least = match least {
        LeastPaid::All => amount,
        LeastPaid::Something => amount.min(Amount::new(1)),
        LeastPaid::Nothing => Amount::ZERO,
    };
    (least..=amount).contains(&sum(entries.iter().map(|entry| entry.amount)))
        && entries.iter().all(|entry| named.clone().any(|(from, to)| entry.is_between(from, to)))
}

impl PaymentPart {
    /// Returns true if this entry goes from any site of `from` to the payee `to`.
    pub(crate) fn is_between(&self, from: AccountId, to: AccountId) -> bool {
        self.from.whole() == from.whole() && is_same_payee(from, self.to, to)
    }
}

/// Returns true if two requests of `payer` have the same payee. A till credits the payee at its own site, and other
/// clients at her home, so the site counts only in a move, whose purpose it is.
pub(crate) fn is_same_payee(payer: AccountId, one: AccountId, other: AccountId) -> bool {
    one == other || one.whole() == other.whole() && one.whole() != payer.whole()
}

/// Returns the note by which an entry of 0 keeps the position of its payer in the list of a hold. The log does not show
/// it, because the entries with money come first.
pub(crate) fn position_note(position: usize) -> Box<str> {
    format!("payer {position}").into()
}

/// Reads a [`position_note`].
pub(crate) fn position_in(details: &Details) -> Option<usize> {
    details.note.as_deref()?.strip_prefix("payer ")?.parse().ok()
}

/// Gives each entry of a refund to several payers the id and the reference of that refund.
#[derive(Default)]
pub(crate) struct RefundRelabeler {
    latest: Option<Refund>,
}

/// A refund of which more entries may follow.
struct Refund {
    id: TransferId,
    from: AccountId,
    reference: Option<Box<str>>,
    entries: usize,
}

impl RefundRelabeler {
    /// Takes the next entry of a log or a block. Returns the id and the details to show for it, if it continues a
    /// refund.
    #[inline]
    pub(crate) fn relabel(
        &mut self,
        operation: &Operation,
        details: Option<&Details>,
    ) -> Option<(TransferId, Details)> {
        let details = details.filter(|details| details.is_refund())?;
        let id = operation.id;
        let from = operation.account();
        match &mut self.latest {
            Some(refund) if refund.from == from && id == refund_entry_id(refund.id, refund.entries) => {
                refund.entries += 1;
                Some((refund.id, Details { reference: refund.reference.clone(), ..details.clone() }))
            }
            latest => {
                *latest = Some(Refund { id, from, reference: details.reference.clone(), entries: 1 });
                None
            }
        }
    }
}

/// Returns the parts of the payment to which the entry `seq` belongs, or none if that entry is all of it.
///
/// `operation_at` and `extras` are those of one log, or of one run of a block.
pub(crate) fn entries_around(
    seq: Seq,
    operation_at: impl Fn(Seq) -> Option<Operation>,
    extras: &Extras,
) -> Vec<PaymentPart> {
    let (Some(own), Some(group)) = (operation_at(seq), extras.group_of(seq)) else { return Vec::new() };

    let mut refunds = RefundRelabeler::default();
    let mut entries = Vec::new();
    for (at, operation) in group.filter_map(|at| Some((at, operation_at(at)?))) {
        let (Action::Transfer { from, to, amount } | Action::Hold { from, to, amount }) = operation.action else {
            continue;
        };
        let belongs = match refunds.relabel(&operation, extras.details(at)) {
            Some((refund, _)) => refund == own.id && from == own.account(),
            None => operation.id == own.id && to == own.triplet().1,
        };
        entries.extend(belongs.then(|| PaymentPart::new(from, to, amount)));
    }

    if entries.len() < 2 {
        return Vec::new();
    }
    // The entries that move or hold money come first. A payment of nothing keeps one.
    entries.truncate(entries.iter().filter(|entry| entry.amount > Amount::ZERO).count().max(1));
    entries
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the parts that each entry of a log belongs to, as the amounts.
    fn amounts_around(log: &[(TransferId, &str, &str, u64, Details)]) -> Vec<Vec<u64>> {
        let mut extras = Extras::default();
        for (seq, entry) in (1..).zip(log) {
            extras.put(Seq(seq), entry.4.clone());
        }
        let operation_at = |seq: Seq| {
            let (id, from, to, amount, _) = log.get(usize::try_from(seq.0 - 1).unwrap())?;
            let (from, to, amount) = (from.parse().unwrap(), to.parse().unwrap(), Amount::new(*amount));
            Some(Operation { id: *id, action: Action::Transfer { from, to, amount } })
        };
        let amounts = |seq| entries_around(Seq(seq), operation_at, &extras).into_iter().map(|part| part.amount.units());
        (1..=log.len() as u64).map(|seq| amounts(seq).collect()).collect()
    }

    #[test]
    fn r15_entries_pay_a_request_with_their_accounts_and_a_sum_that_it_allows() {
        use LeastPaid::{All, Nothing, Something};
        /// The payer, the payee and the amount of an entry.
        type Paid = (&'static str, &'static str, u64);
        let account = |name: &str| name.parse::<AccountId>().unwrap();
        let named = ["promo@A", "ann@A"].map(|payer| (account(payer), account("shop@B")));
        let table: [(&[Paid], &[LeastPaid]); 9] = [
            (&[("ann@A", "shop@B", 30)], &[All, Something, Nothing]),
            (&[("promo..A@C", "shop@B", 10), ("ann..A@C", "shop@B", 20)], &[All, Something, Nothing]),
            (&[("ann@A", "shop@B", 29)], &[Something, Nothing]),
            (&[("promo@A", "shop@B", 0)], &[Nothing]),
            (&[("promo@A", "shop@B", 11), ("ann@A", "shop@B", 20)], &[]),
            (&[("promo@A", "shop@B", 10), ("bob@A", "shop@B", 20)], &[]),
            (&[("ann@B", "shop@B", 30)], &[]),
            (&[("ann@A", "shop..B@A", 30)], &[All, Something, Nothing]),
            (&[("ann@A", "shop@A", 30)], &[]),
        ];
        for (entries, expected) in table {
            let entry = |&(from, to, amount)| PaymentPart::new(account(from), account(to), Amount::new(amount));
            let entries: Vec<_> = entries.iter().map(entry).collect();
            for least in [All, Something, Nothing] {
                let is_paid = pays(&entries, named, Amount::new(30), least);
                assert_eq!(is_paid, expected.contains(&least), "{entries:?}, {least:?}");
            }
        }
    }

    #[test]
    fn r15_the_site_of_the_payee_counts_only_in_a_move() {
        for (payer, one, other, is_same) in [
            ("cash@C", "card..A@C", "card@A", true),
            ("cash@C", "card..A@C", "card..A@B", true),
            ("cash@C", "card..A@C", "card@C", false),
            ("card@A", "card..A@C", "card..A@C", true),
            ("card@A", "card..A@C", "card..A@B", false),
            ("card..A@B", "card..A@C", "card@A", false),
        ] {
            let [payer, one, other] = [payer, one, other].map(|name| name.parse().unwrap());
            assert_eq!([is_same_payee(payer, one, other), is_same_payee(payer, other, one)], [is_same; 2]);
        }
    }

    #[test]
    fn l15_l16_only_entries_of_one_group_are_parts_of_one_payment() {
        let [sale, refund, nothing, shared] = [1, 2, 3, 4].map(|ms| TransferId::from_parts(ms * 1_000, 7));
        let (none, back) = (Details::default, || Details { refund_of: Some(sale), ..Details::default() });
        let log = [
            (sale, "promo@A", "shop@A", 10, Details { together: 7, ..none() }),
            (sale, "ann@A", "shop@A", 20, none()),
            (sale, "line@A", "shop@A", 0, none()),
            (refund, "shop@A", "ann@A", 20, back()),
            (refund_entry_id(refund, 1), "shop@A", "promo@A", 5, back()),
            (nothing, "promo@A", "shop@A", 0, none()),
            (nothing, "ann@A", "shop@A", 0, none()),
            (shared, "ann@A", "shop@A", 1, none()),
            (shared, "bob@A", "shop@A", 2, none()),
        ];
        let expected: [&[u64]; 9] = [&[10, 20], &[10, 20], &[10, 20], &[20, 5], &[], &[0], &[0], &[], &[]];
        assert_eq!(amounts_around(&log), expected);
    }
}
