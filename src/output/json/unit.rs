//! Units. An amount is in the bank's own unit, unless a field `unit` next to it names another one.

use serde::Serialize;

use super::Digits;
use crate::types::{AccountId, Amount, FurtherUnit, Unit, UnitTable};

/// A unit. All amounts are whole numbers of the minor unit, such as cents.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Unit))]
pub(crate) struct UnitJson {
    /// Name of the unit, such as EUR.
    name: String,
    /// Number of decimals in amounts that people read and write.
    decimals: u8,
}

impl UnitJson {
    /// Returns the unit, or `None` if the bank has none.
    pub(crate) fn new(unit: Unit) -> Option<Self> {
        (!unit.is_none()).then(|| Self { name: unit.name().to_owned(), decimals: unit.decimals() })
    }

    /// Returns the unit of an account, or `None` if that is the bank's own.
    pub(crate) fn further_of(account: AccountId, units: &UnitTable) -> Option<Self> {
        units.further_of(account).and_then(Self::new)
    }
}

/// A unit besides the bank's own, such as points.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = FurtherUnit))]
pub(crate) struct FurtherUnitJson {
    /// Name of the unit, such as PTS.
    name: String,
    /// Number of decimals in amounts that people read and write.
    decimals: u8,
    /// The accounts that count in the unit, such as `pts-*`.
    accounts: String,
    /// Sum of all balances in the unit, where the answer has totals.
    #[serde(skip_serializing_if = "Option::is_none")]
    total: Option<Amount>,
    /// `total` as a text.
    #[serde(skip_serializing_if = "Option::is_none")]
    total_text: Option<Digits>,
}

impl FurtherUnitJson {
    pub(crate) fn new(FurtherUnit { word, unit }: FurtherUnit, total: Option<Amount>) -> Self {
        let name = unit.name().to_owned();
        let decimals = unit.decimals();
        let accounts = word.pattern();
        Self { name, decimals, accounts, total, total_text: total.map(Digits) }
    }

    /// Returns the further units of a bank, without their totals.
    pub(crate) fn all(units: &UnitTable) -> Vec<Self> {
        units.further().iter().map(|further| Self::new(*further, None)).collect()
    }
}
