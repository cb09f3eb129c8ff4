//! `paxbank freeze`, `close` and `reopen`: change the state of an account.

use clap::Args;

use super::sending::{Sending, Typed};
use super::transfer::finished;
use super::{DeadlineArgs, NodesArgs, WaitArg};
use crate::cli::signals::Signals;
use crate::cli::{Failure, Finished};
use crate::ledger::{AccountState, Action};
use crate::render::action_text_of;
use crate::types::{AccountId, TransferId};

const EXAMPLES: &str = "Examples:
  paxbank freeze card1042@A       the card is lost: nothing is paid out of it
  paxbank reopen card1042@A
  paxbank close alice@A           she leaves, and has been paid out: nothing is paid into it either";

const NOTES: &str = "\
The account's own node applies the change at once, the other sites as soon as it is settled. Earlier approvals and
holds stay valid. A payment that was on its way still arrives, and stays until the account is opened again.

Exit status: 0 done, 1 refused: there is no such account, or it is to be closed and has money; 2 wrong use, 3 no node
reachable and nothing sent, 4 outcome unknown: run it again with --id.";

/// Freezes an account, closes it, or opens it again.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct SetState {
    /// The account.
    account: AccountId,
    /// The id of the change, a ULID. To repeat an earlier request safely, give its id [default: a new one].
    #[arg(long, value_name = "ULID")]
    id: Option<TransferId>,
    /// The event to wait for.
    #[arg(long, value_enum, default_value_t = WaitArg::Settled)]
    wait: WaitArg,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl SetState {
    pub(super) async fn run(self, state: AccountState) -> Result<Finished, Failure> {
        let (client, account, within) = (self.nodes.client()?, self.account, self.deadline.deadline);
        let mut signals = Signals::new()?;
        let action = Action::Set { account, state };
        let what = action_text_of(&action);
        let wait = self.wait.into();
        let sending = Sending { client: &client, what: &what, action, id: self.id, within, typed: Typed::CommandLine };
        let send = |id, within| client.set_state(id, account, state, wait, within);
        let (id, result) = sending.run(send, signals.next()).await?;
        finished(&what, (id, account, None), wait, result, Typed::CommandLine)
    }
}
