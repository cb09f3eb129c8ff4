//! The options of a leg that exclude each other. A *leg* is one payment, hold, charge, release or refund.
//!
//! Clients check these rules before they send, and nodes when they receive. The table in `docs/reference/payments.md` is
//! generated from them.

use super::leg::Manner;
use super::split::Price;
use crate::ledger::entries::details::Details;
use crate::ledger::entries::kind::RequestKind;
use crate::types::Amount;

/// The options of one leg.
#[derive(Clone, Copy)]
pub(crate) struct LegOptions<'a> {
    pub(crate) details: &'a Details,
    pub(crate) amount: Amount,
    pub(crate) price: Price,
    pub(crate) manner: Manner,
    pub(crate) has_several_payers: bool,
    pub(crate) has_several_payees: bool,
}

/// Options that no leg has together.
#[derive(Debug, thiserror::Error)]
#[error("{subject} cannot have {excluded}: {reason}")]
pub(crate) struct Exclusion {
    subject: &'static str,
    excluded: &'static str,
    reason: &'static str,
    applies_to: fn(&LegOptions<'_>) -> bool,
}

/// Only clients check this exclusion, because a node gets the release and the new hold as two legs (L10).
pub(crate) const REPLACED_HOLD_AMONG_LEGS: Exclusion = Exclusion {
    subject: "a batch or a group",
    excluded: "`instead_of`",
    reason: "a hold that replaces another one is a group of its own",
    applies_to: |_| false,
};

/// A node gets the charge and the hold of its rest as two legs, too (L19).
pub(crate) const STEP_AMONG_LEGS: Exclusion = Exclusion {
    subject: "a batch or a group",
    excluded: "`keep`",
    reason: "a charge that keeps the rest of its hold is a group of its own",
    applies_to: |_| false,
};

const EXCLUSIONS: &[Exclusion] = &[
    Exclusion {
        subject: "a refund",
        excluded: "`fill_to` or `all`",
        reason: "it gives back a fixed amount",
        applies_to: |leg| leg.details.is_refund() && !leg.price.is_fixed(),
    },
    Exclusion {
        subject: "a refund",
        excluded: "several payers",
        reason: "it comes out of the account that was paid",
        applies_to: |leg| leg.details.is_refund() && leg.has_several_payers,
    },
    Exclusion {
        subject: "a charge of a hold",
        excluded: "`up_to`, `fill_to` or `all`",
        reason: "it takes a fixed amount of the money that is held",
        applies_to: |leg| leg.details.ends_hold() && (leg.manner.is_up_to || !leg.price.is_fixed()),
    },
    Exclusion {
        subject: "a hold",
        excluded: "`from_hold`",
        reason: "the money would be reserved twice; replace the hold with `instead_of`",
        applies_to: |leg| leg.details.begins_hold() && leg.details.ends_hold(),
    },
    Exclusion {
        subject: "a hold",
        excluded: "`metadata`",
        reason: "lists and totals omit holds; send the metadata with a charge",
        // This includes a release, whose metadata clients drop before the check.
        applies_to: |leg| !leg.details.metadata.is_empty() && leg.details.is_hold(leg.amount),
    },
    Exclusion {
        subject: "a payment or a hold",
        excluded: "several payees",
        reason: "only a refund goes to a list, which has the payers of its payment",
        applies_to: |leg| leg.has_several_payees && RequestKind::of(leg.details, leg.amount) != RequestKind::Refund,
    },
    Exclusion {
        subject: "`fill_to`",
        excluded: "`alone`",
        reason: "only the other sites know what the payee has there",
        applies_to: |leg| leg.price == Price::FillTo && leg.manner.is_alone,
    },
    REPLACED_HOLD_AMONG_LEGS,
    STEP_AMONG_LEGS,
];

impl LegOptions<'_> {
    /// Checks that no option excludes another.
    pub(crate) fn check(&self) -> Result<(), &'static Exclusion> {
        EXCLUSIONS.iter().find(|exclusion| (exclusion.applies_to)(self)).map_or(Ok(()), Err)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_has_the_table_of_exclusions() {
        let row = |Exclusion { subject, excluded, reason, .. }: &_| format!("| {subject} | {excluded} | {reason} |\n");
        let rows: String = EXCLUSIONS.iter().map(row).collect();
        let table = format!("| Option | Excluded option | Reason |\n|---|---|---|\n{rows}\n");

        // The table may be the end of the page.
        let page = std::fs::read_to_string("docs/reference/payments.md").unwrap() + "\n";
        assert!(page.contains(&table), "docs/reference/payments.md must have this table:\n\n{table}");
    }
}
