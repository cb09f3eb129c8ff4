//! Floats: the accounts out of which a site advances money (A5), overdrafts (A15), and the list of what
//! is owed to a float.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::whole_balance::is_zero;
use crate::ledger::entries::debts::Debt;
use crate::types::{AccountId, AccountPattern, Amount, AmountError, Height, NameError, SumError, Unit, UnitTable};

/// Stands for the limit of a site whose floats a node has never heard (A9).
pub(crate) const UNKNOWN_LIMIT: Amount = Amount::new(u64::MAX);

/// An account out of which its home advances money, and the most that one customer may owe it.
///
/// It is written `float@C=20.00`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Float {
    account: AccountId,
    limit: Limit,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Limit {
    /// An amount in the smallest parts of the unit, such as cents.
    MinorUnits(Amount),
    /// The value depends on the unit of the float, which a later block may name.
    Written(Box<str>),
}

impl Limit {
    /// Returns `None` if the text is no amount in any unit.
    fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        let is_amount = match text.parse::<Amount>() {
            Ok(_) => true,
            Err(AmountError::NotANumber(_)) => Unit::may_read(text),
            Err(_) => false,
        };
        is_amount.then(|| Self::Written(text.into()))
    }

    fn in_unit_of(&self, account: AccountId, units: &UnitTable) -> Result<Amount, SumError> {
        match self {
            Self::MinorUnits(amount) => Ok(*amount),
            // Settings have a decimal point, whatever the language of the machine.
            Self::Written(text) => units.of(account).read_setting(text, text.contains('.')),
        }
    }
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::MinorUnits(amount) => write!(f, "{amount}"),
            Self::Written(text) => f.write_str(text),
        }
    }
}

/// The reason why a text is no [`Float`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FloatError {
    /// The text has no equals sign.
    #[error("a float is ACCOUNT=LIMIT, such as float@C=20.00")]
    Form,
    /// The name of the account is invalid.
    #[error(transparent)]
    Name(#[from] NameError),
    /// The name is that of a remote part.
    #[error("a site balance of another account cannot be a float. Open an account at this node, such as float@C")]
    Share,
    /// The limit is no amount in any unit.
    #[error("the limit is an amount, such as 20.00")]
    Limit,
}

impl Float {
    /// Creates a float whose limit counts the smallest part of its unit.
    pub fn new(account: AccountId, limit: Amount) -> Self {
        Self { account, limit: Limit::MinorUnits(limit) }
    }

    /// Returns the account that makes the advances.
    pub fn account(&self) -> AccountId {
        self.account
    }

    /// Returns the most that one customer may owe the float, in a bank with these units.
    ///
    /// # Errors
    /// [`SumError`] if the written limit is no amount in the unit of the float, or could mean two.
    pub fn limit(&self, units: &UnitTable) -> Result<Amount, SumError> {
        self.limit.in_unit_of(self.account, units)
    }
}

impl FromStr for Float {
    type Err = FloatError;

    fn from_str(text: &str) -> Result<Self, FloatError> {
        let (account, limit) = text.split_once('=').ok_or(FloatError::Form)?;
        let account: AccountId = account.trim().parse()?;
        if account.is_remote_part() {
            return Err(FloatError::Share);
        }
        Ok(Self { account, limit: Limit::parse(limit).ok_or(FloatError::Limit)? })
    }
}

impl fmt::Display for Float {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.account, self.limit)
    }
}

/// The most that each of some accounts may borrow without having the funds (A15).
///
/// It is written `card-*@*=10.00`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Overdraft {
    accounts: AccountPattern,
    limit: Limit,
}

impl Overdraft {
    /// Returns the overdraft that the first matching setting gives an account, if that is above 0.
    pub(crate) fn of_account(settings: &[Self], units: &UnitTable, account: AccountId) -> Option<Amount> {
        let setting = settings.iter().find(|setting| setting.matches(account))?;
        setting.limit(units, account).ok().filter(|limit| *limit > Amount::ZERO)
    }

    /// Returns true if two lists of settings give each account the same overdraft, however they are spelled.
    pub(crate) fn are_equivalent(one: &[Self], other: &[Self], units: &UnitTable) -> bool {
        // The name from one pattern and the home from another stand for the accounts that both match.
        let examples: Vec<_> = one.iter().chain(other).filter_map(Self::example).collect();
        let homes: BTreeSet<_> = examples.iter().map(|example| example.home()).collect();
        let accounts = examples.iter().flat_map(|named| homes.iter().map(|home| AccountId::new(named.name(), *home)));
        accounts
            .flatten()
            .all(|account| Self::of_account(one, units, account) == Self::of_account(other, units, account))
    }

    /// Returns a list of settings as the flag accepts it, or `none`.
    pub(crate) fn list_text(settings: &[Self]) -> String {
        let texts: Vec<_> = settings.iter().map(Self::to_string).collect();
        if texts.is_empty() { "none".to_owned() } else { texts.join(",") }
    }

    pub(crate) fn matches(&self, account: AccountId) -> bool {
        self.accounts.matches(account)
    }

    /// Returns the overdraft of a matching account, in a bank with these units.
    pub(crate) fn limit(&self, units: &UnitTable, account: AccountId) -> Result<Amount, SumError> {
        self.limit.in_unit_of(account, units)
    }

    /// Returns a name that the pattern matches, and that therefore has the unit of its accounts.
    pub(crate) fn example(&self) -> Option<AccountId> {
        self.accounts.to_string().replace('*', "x").parse().ok()
    }
}

impl FromStr for Overdraft {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = "an overdraft is ACCOUNTS=LIMIT, with a point before the decimals, such as 'card-*@*=10.00'";
        let (accounts, limit) = text.split_once('=').ok_or(wrong)?;
        Ok(Self { accounts: accounts.trim().parse()?, limit: Limit::parse(limit).ok_or(wrong)? })
    }
}

impl fmt::Display for Overdraft {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.accounts, self.limit)
    }
}

/// The orders that get advances besides the sales of ordinary accounts. By default, none do.
///
/// It is written `holds,packs`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct AdvanceAlso {
    /// True if a new hold gets an advance like a sale.
    pub holds: bool,
    /// True if a pack account gets advances against its valid credits.
    pub packs: bool,
}

impl AdvanceAlso {
    pub(crate) const ALL: Self = Self { holds: true, packs: true };

    pub(crate) fn is_empty(self) -> bool {
        self == Self::default()
    }

    /// Returns the orders that are in either set.
    pub(crate) fn union(self, other: Self) -> Self {
        Self { holds: self.holds || other.holds, packs: self.packs || other.packs }
    }
}

impl fmt::Display for AdvanceAlso {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = [self.holds.then_some("holds"), self.packs.then_some("packs")];
        f.write_str(&words.into_iter().flatten().collect::<Vec<_>>().join(","))
    }
}

/// A float, and a page of the debts to it, as one node knows them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DebtsPage {
    /// The account that is owed.
    pub float: AccountId,
    /// Height of the node's chain.
    pub height: Height,
    /// True if the node is the home of the float, and has added its unsettled entries. Otherwise all amounts are those
    /// of the chain.
    pub is_current: bool,
    /// The money that the float has free at its home.
    pub balance: Amount,
    /// The most that one customer may owe, if this node advances out of the float.
    pub limit: Option<Amount>,
    /// The sum of all debts to the float.
    pub owed: Amount,
    /// The portion of that sum that is within overdrafts (A15). Only the first page has it. Among many debts, it may
    /// lag by a few seconds.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub overdrawn: Amount,
    /// The number of all debts to the float.
    pub debtors: u64,
    /// The sum of the advances that this node has made out of the float since its start.
    pub advanced: Amount,
    /// The sum of the repayments that this node has made to the float since its start.
    pub repaid: Amount,
    /// The debts of this page, ordered by the accounts that owe.
    pub debts: Vec<Debt>,
    /// The amounts of these debts that their accounts cannot cover, and that no refill or overdraft will.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub uncovered: BTreeMap<AccountId, Amount>,
    /// The account after which the next page begins; `None` on the last page.
    pub next: Option<AccountId>,
}

impl DebtsPage {
    /// Returns the only page of a float to which nobody owes anything, as a chain has it.
    pub fn new(float: AccountId, height: Height, balance: Amount) -> Self {
        Self {
            float,
            height,
            is_current: false,
            balance,
            limit: None,
            owed: Amount::ZERO,
            overdrawn: Amount::ZERO,
            debtors: 0,
            advanced: Amount::ZERO,
            repaid: Amount::ZERO,
            debts: Vec::new(),
            uncovered: BTreeMap::new(),
            next: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a15_settings_are_equivalent_if_they_give_each_account_the_same_overdraft() {
        let parse = |texts: &str| texts.split(',').flat_map(str::parse).collect::<Vec<Overdraft>>();
        let euros = UnitTable::new("EUR:2".parse().unwrap());
        for (one, other, expected) in [
            ("card-*@*=3.00,plan-*@*=5.00", "plan-*@*=5 EUR,card-*@*=3.00", true),
            ("sales@*=0.00,card-*@*=3.00", "card-*@*=3.00", true),
            ("sales@*=0.00,*@*=3.00", "*@*=3.00,sales@*=0.00", false),
            ("card-7@*=5.00,card-*@A=3.00", "card-*@A=3.00,card-7@*=5.00", false),
            ("card-*@A=3.00", "card-*@*=3.00", false),
            ("card-*@*=3.00", "", false),
        ] {
            assert_eq!(Overdraft::are_equivalent(&parse(one), &parse(other), &euros), expected, "{one} and {other}");
        }
    }

    #[test]
    fn a_limit_is_read_in_the_unit_of_its_float_and_never_guessed() {
        let limit = |text: &str, unit: Unit| text.parse::<Float>().unwrap().limit(&UnitTable::new(unit)).ok();
        let euros = "EUR:2".parse().unwrap();
        assert_eq!(limit(" float@C = 20.00", euros), Some(Amount::new(2_000)));
        assert_eq!(limit("float@C=20 EUR", euros), Some(Amount::new(2_000)));
        assert_eq!(limit("float@C=20", Unit::NONE), Some(Amount::new(20)));
        assert_eq!((limit("float@C=20", euros), limit("float@C=20.00", Unit::NONE)), (None, None));
        for (text, error) in [
            ("float@C", FloatError::Form),
            ("float..A@C=5", FloatError::Share),
            ("float@C=", FloatError::Limit),
            ("float@C=-5", FloatError::Limit),
            ("float@C=much", FloatError::Limit),
        ] {
            assert_eq!(text.parse::<Float>(), Err(error), "{text}");
        }
    }
}
