//! Keeps a client from reading or writing amounts in a unit that it does not know (U5, U7).

use super::failure;
use crate::types::{AccountId, UnitTable};
use crate::wire::access::OrdinaryAccounts;
use crate::wire::client::{CallBody, Failure, FailureCode, KNOWS_FURTHER_UNITS, ReplyBody, ReplyFrame};
use crate::wire::frame::frame_of;

/// The further units that a client knew when it made a call.
#[derive(Clone, Copy)]
pub(super) enum KnownUnits {
    /// The client's program is older than further units.
    Unsupported,
    /// A person's amounts were parsed when the bank had this number of further units.
    First(usize),
    /// The call has no amounts that a person has typed.
    All,
}

impl KnownUnits {
    /// Returns the units that a call knows. `units_known` is the field of its frame.
    pub(super) fn of_call(client_version: u32, units_known: Option<u8>) -> Self {
        match units_known {
            _ if client_version < KNOWS_FURTHER_UNITS => Self::Unsupported,
            Some(count) => Self::First(count.into()),
            None => Self::All,
        }
    }

    fn count(self) -> usize {
        match self {
            Self::Unsupported => 0,
            Self::First(count) => count,
            Self::All => usize::MAX,
        }
    }

    /// Checks that the client knows the units of all accounts in a call.
    pub(super) fn check_call(self, units: &UnitTable, ask: &CallBody) -> Result<(), Failure> {
        // The fast path, which reads no account.
        if self.count() >= units.further().len() {
            return Ok(());
        }
        let unknown = ask.find_account(|account| units.position_of(*account) > self.count());
        unknown.map_or(Ok(()), |account| self.check(units, account))
    }

    /// Checks that the client knows the unit of an account. The result is final only if the account exists (U1).
    pub(super) fn check(self, units: &UnitTable, account: AccountId) -> Result<(), Failure> {
        if units.position_of(account) <= self.count() {
            return Ok(());
        }
        let unit = units.of(account);
        Err(match self {
            Self::Unsupported => {
                failure(FailureCode::Version, format!("{account} counts in {unit}; use paxbank 0.4.0 or later for it"))
            }
            Self::First(_) | Self::All => failure(
                FailureCode::BadCall,
                format!(
                    "{account} counts in {unit}, and the amount was read in another unit; nothing was executed, check \
                     the amount and try again"
                ),
            ),
        })
    }
}

/// Encodes the replies of one sender, and adds the further units to the first reply after each new one.
pub(super) struct ReplyEncoder {
    ordinary: OrdinaryAccounts,
    units_told: usize,
}

impl ReplyEncoder {
    pub(super) fn new(ordinary: OrdinaryAccounts) -> Self {
        Self { ordinary, units_told: 0 }
    }

    pub(super) fn frame(&mut self, tag: u64, told: ReplyBody, client_version: u32) -> Vec<u8> {
        let units = self.ordinary.units();
        let further = units.further();
        let is_news = client_version >= KNOWS_FURTHER_UNITS && further.len() > self.units_told;
        if is_news {
            self.units_told = further.len();
        }
        frame_of(&ReplyFrame::new(tag, told, if is_news { further.to_vec() } else { Vec::new() }))
    }
}
