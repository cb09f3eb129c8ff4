//! Sends a request of a command, such as a transfer or an opening, and reads the amounts that users type.
//!
//! The id is printed first, so that users can ask for the outcome after an interruption. If the home rejects an id
//! because of its time, the request gets a new id. This is only done for ids that were generated here and sent once.

use std::pin::pin;
use std::sync::Mutex;
use std::time::Duration;

use super::clocks::cause;
use crate::cli::{CommandFailure, remark};
use crate::client::{AccountChange, Client, ClientError, Order, Outcome, SendEvent, Sent, Unknown, Why, locked};
use crate::types::shell::paxbank;
use crate::types::text::followed_by;
use crate::types::{AccountId, Amount, AmountError, TransferId, Unit};

/// Place where a command is typed. The advice on how to ask again depends on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::cli::commands) enum Typed {
    CommandLine,
    Script,
    /// Interactive prompt, where people see the result of each command.
    Prompt,
}

/// Prints the ids under which a request is sent, and remembers the last one for an interruption.
pub(in crate::cli::commands) struct IdPrinter {
    typed: Typed,
    last_id: Mutex<Option<TransferId>>,
}

impl IdPrinter {
    pub(in crate::cli::commands) fn new(typed: Typed) -> Self {
        Self { typed, last_id: Mutex::default() }
    }

    /// Prints an event of a request of `account`.
    pub(in crate::cli::commands) fn print(&self, event: SendEvent, account: AccountId) {
        match event {
            SendEvent::Sending(id) => {
                *locked(&self.last_id) = Some(id);
                if self.typed != Typed::Prompt {
                    remark(format_args!("sending with the id {id}"));
                }
            }
            SendEvent::IdRejected(id, clocks) => {
                let why = cause(&clocks, account.home());
                remark(format_args!("{why}; nothing is executed under the id {id}, retrying with a new id"));
            }
        }
    }

    /// Returns the unknown result of an interrupted request, which may be in transit or executed. Fails if nothing can
    /// have been sent.
    pub(in crate::cli::commands) fn after_interrupt(&self, client: &Client) -> Result<Sent, CommandFailure> {
        match *locked(&self.last_id) {
            Some(id) if client.cluster().is_some() => Ok((id, Ok(interrupted(id).into()))),
            _ => Err(interrupted_early()),
        }
    }
}

/// Sends the change of an account, and stops waiting after `stop`.
pub(in crate::cli::commands) async fn send_change<T>(
    client: &Client,
    order: &Order<AccountChange>,
    typed: Typed,
    stop: impl Future<Output = T>,
) -> Result<Sent, CommandFailure> {
    let account = order.legs.account;
    let mut stop = pin!(stop);
    let prepared = unless_interrupted(order.prepare(client), &mut stop).await??;

    let printer = IdPrinter::new(typed);
    let print = |event| printer.print(event, account);
    tokio::select! {
        biased;
        sent = prepared.send(&print) => Ok(sent),
        _ = stop => printer.after_interrupt(client),
    }
}

/// Returns the command that shows the outcome of an id, for one payer or for all accounts.
pub(in crate::cli::commands) fn look_up_command(id: TransferId, payer: Option<AccountId>) -> String {
    let command = paxbank("outcome").arg(id);
    if let Some(payer) = payer { command.account(payer).to_string() } else { command.to_string() }
}

/// An amount as the user typed it. The unit of its account determines its value.
#[derive(Clone, Debug)]
pub(in crate::cli::commands) struct TypedAmount(String);

/// Accepts a text that may be an amount in some unit.
pub(in crate::cli::commands) fn parse_amount(text: &str) -> Result<TypedAmount, String> {
    match text.parse::<Amount>() {
        Err(error @ AmountError::NotANumber(_)) if !Unit::may_read(text) => {
            Err(format!("{error}; or write 12.50, if the bank counts in a unit with cents"))
        }
        Err(error @ (AmountError::Negative(_) | AmountError::TooLarge(_))) => Err(error.to_string()),
        _ => Ok(TypedAmount(text.to_owned())),
    }
}

impl TypedAmount {
    /// Converts the text to an amount in the unit of an account, or in the bank's own. Nothing is sent before the unit
    /// is known.
    pub(in crate::cli::commands) async fn read<T>(
        &self,
        client: &Client,
        account: impl Into<Option<AccountId>>,
        within: Duration,
        stop: impl Future<Output = T>,
    ) -> Result<Amount, CommandFailure> {
        self.in_unit(unit_of(client, account.into(), within, stop).await?)
    }

    /// Converts the text to an amount in this unit.
    pub(in crate::cli::commands) fn in_unit(&self, unit: Unit) -> Result<Amount, CommandFailure> {
        let amount = self.in_unit_quietly(unit)?;
        if let Some(warning) = unit.thousands_warning(&self.0, amount) {
            remark(warning);
        }
        Ok(amount)
    }

    /// Like [`Self::in_unit`], without a warning if the text is read as thousands.
    pub(in crate::cli::commands) fn in_unit_quietly(&self, unit: Unit) -> Result<Amount, CommandFailure> {
        unit.read_typed(&self.0).map_err(|error| CommandFailure::usage(error.to_string()))
    }
}

/// Returns the unit of an account, or the bank's own.
pub(in crate::cli::commands) async fn unit_of<T>(
    client: &Client,
    account: Option<AccountId>,
    within: Duration,
    stop: impl Future<Output = T>,
) -> Result<Unit, CommandFailure> {
    let units = unless_interrupted(client.units_for_parsing(within), stop).await?.map_err(nothing_sent)?;
    Ok(account.map_or(units.own(), |account| units.of(account)))
}

/// Runs a step that sends no order, unless `stop` comes first.
pub(in crate::cli::commands) async fn unless_interrupted<T>(
    step: impl Future<Output = T>,
    stop: impl Future,
) -> Result<T, CommandFailure> {
    tokio::select! {
        biased;
        output = step => Ok(output),
        _ = stop => Err(interrupted_early()),
    }
}

/// Converts an error, and adds that nothing was sent if no node was reached.
pub(in crate::cli::commands) fn nothing_sent(error: ClientError) -> CommandFailure {
    let is_certain = matches!(error, ClientError::NoNode(_));
    let failure = CommandFailure::from(error);
    let message = if is_certain { followed_by(&failure.message, "Nothing was sent.") } else { failure.message };
    CommandFailure { message, ..failure }
}

pub(in crate::cli::commands) fn interrupted_early() -> CommandFailure {
    let message = "Interrupted before a node was reached. Nothing was sent.".to_owned();
    CommandFailure { code: "interrupted", status: 3, message }
}

/// Returns the unknown outcome of an interrupted request.
pub(in crate::cli::commands) fn interrupted(id: TransferId) -> Outcome {
    Outcome::Unknown(Unknown { id, why: Why::Interrupted })
}
