//! The audit log: one line for each answered call of a known client.
//!
//! A line lists payments only by their ids. The chain has the accounts and amounts of those that are settled. Card
//! numbers in the other fields are masked.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::rc::Rc;

use tracing::info;

use super::caller::Caller;
use crate::ledger::Answer;
use crate::types::TransferId;
use crate::types::mask::mask_cards;
use crate::types::text::printable;
use crate::wire::calls::{AuditLine, CallRow};
use crate::wire::client::{CallBody, Failure};

/// Log target of the audit lines. A node writes them at every log level.
pub(crate) const TARGET: &str = "audit";

/// Identity of a client after its `hello`, which is the same in all lines of a connection.
pub(in crate::service) struct IntroducedClient {
    client: String,
    /// Fingerprint of the client's certificate or token.
    shown: Option<String>,
    /// Network address of the client.
    from: Option<String>,
}

impl IntroducedClient {
    /// Returns the identity of a caller, or `None` if the node has no access file.
    pub(in crate::service) fn of(caller: &Caller, from: Option<SocketAddr>) -> Option<Rc<Self>> {
        let client = caller.name()?;
        let shown = caller.fingerprint().map(|shown| shown.to_string());
        Some(Rc::new(Self { client, shown, from: from.map(|from| from.to_string()) }))
    }
}

/// Content of the audit line of one call.
pub(in crate::service) struct CallAudit {
    identity: Rc<IntroducedClient>,
    call: &'static str,
    /// Subject of the call, such as an account, unless the call makes payments.
    about: Option<String>,
    /// Ids of the undecided requests by their index; `None` for those that are decided.
    open: Vec<Option<TransferId>>,
    /// Ids of the approved requests, separated by spaces like the two lists below.
    approved: String,
    refused: String,
    /// Ids of requests whose reference an earlier payment has used. Nothing was paid for these.
    paid_before: String,
}

impl CallAudit {
    /// Returns the audit record of a call, or `None` for a call that gets no line.
    pub(in crate::service) fn of(identity: Rc<IntroducedClient>, ask: &CallBody) -> Option<Self> {
        let CallRow { name: call, audit, route, .. } = ask.row();
        let about = match audit {
            AuditLine::Never => return None,
            AuditLine::Name => None,
            AuditLine::About(subject) => Some(printable(&mask_cards(&subject.to_string()))),
            AuditLine::AboutNode(node) => Some(node.to_string()),
        };
        let open = route.ids().map(Some).collect();
        Some(Self {
            identity,
            call,
            about,
            open,
            approved: String::new(),
            refused: String::new(),
            paid_before: String::new(),
        })
    }

    /// Records the outcome of the request with this index.
    pub(in crate::service) fn record(&mut self, index: u32, answer: &Answer, was_paid_before: bool) {
        let list = match answer {
            Answer::Approved(_) if was_paid_before => &mut self.paid_before,
            Answer::Approved(_) => &mut self.approved,
            Answer::Refused(_) | Answer::Conflict | Answer::Expired => &mut self.refused,
            // The request may still be approved later.
            Answer::Busy | Answer::NotReady | Answer::Pending => return,
        };
        let open_id = usize::try_from(index).ok().and_then(|index| self.open.get_mut(index));
        if let Some(id) = open_id.and_then(Option::take) {
            let space = if list.is_empty() { "" } else { " " };
            // Writing to a `String` cannot fail.
            let _ = write!(list, "{space}{id}");
        }
    }

    /// Writes the line.
    pub(in crate::service) fn write_line(self, failure: Option<&Failure>) {
        let Self { identity, call, about, open, approved, refused, paid_before } = self;
        let undecided: Vec<String> = open.into_iter().flatten().map(|id| id.to_string()).collect();
        let lists = [approved, refused, paid_before, undecided.join(" ")];
        let [approved, refused, paid_before, undecided] = lists.map(|ids| (!ids.is_empty()).then_some(ids));
        let IntroducedClient { client, shown, from } = &*identity;
        let failed = failure.map(|failure| mask_cards(&failure.message));
        info!(
            target: TARGET,
            client, shown, from, call, about, approved, refused, paid_before, undecided, failed, "call"
        );
    }
}
