//! Keeps a client from reading or writing amounts in a unit that it does not know (U5, U7).

use super::failure;
use crate::access::OrdinaryAccounts;
use crate::types::UnitTable;
use crate::wire::client::{Ask, Failure, FailureCode, KNOWS_FURTHER_UNITS, ReplyFrame, Told};
use crate::wire::frame::frame_of;

/// Checks that the client knows the units of all accounts in a call. `units_known` is that of the call's frame.
pub(super) fn check_units_are_known(
    units: &UnitTable,
    ask: &Ask,
    client_version: u32,
    units_known: Option<u8>,
) -> Result<(), Failure> {
    let is_old = client_version < KNOWS_FURTHER_UNITS;
    let known = if is_old { Some(0) } else { units_known.map(usize::from) };
    let Some(known) = known.filter(|known| *known < units.further().len()) else { return Ok(()) };
    let Some(account) = ask.find_account(|account| units.position_of(*account) > known) else { return Ok(()) };
    let unit = units.of(account);
    Err(match is_old {
        true => failure(FailureCode::Version, format!("{account} counts in {unit}; use paxbank 0.4.0 or later for it")),
        false => failure(
            FailureCode::BadCall,
            format!(
                "{account} counts in {unit}, and the amount was read in another unit; nothing was executed, check the \
                 amount and try again"
            ),
        ),
    })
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

    pub(super) fn frame(&mut self, tag: u64, told: Told, client_version: u32) -> Vec<u8> {
        let units = self.ordinary.units();
        let further = units.further();
        let is_news = client_version >= KNOWS_FURTHER_UNITS && further.len() > self.units_told;
        if is_news {
            self.units_told = further.len();
        }
        frame_of(&ReplyFrame::new(tag, told, if is_news { further.to_vec() } else { Vec::new() }))
    }
}
