//! The reason why a node wants a round of Paxos, for people who watch. It never affects a decision.

use actix::{Message as ActixMessage, Recipient};

use crate::ledger::{ArrivalNumber, Home};

/// Maximum number of pending requests whose funds are examined.
const EXAMINED_MAX: usize = 20;

/// The reason why the Ledger has asked for a settlement.
#[derive(Clone, Copy)]
pub(crate) enum RoundCause {
    /// A payment lacks funds, which the logs of other nodes may contain.
    Funds,
    /// A client or another request needs the logs of all nodes.
    Request,
    /// The entries in this node's log are due.
    Log,
}

impl RoundCause {
    /// Returns the cause of a settlement that `home` starts now.
    pub(crate) fn of(home: &Home, all_logs_for: Option<ArrivalNumber>) -> Self {
        if all_logs_for.is_none() {
            return Self::Log;
        }

        let mut pending = home.pending_requests().take(EXAMINED_MAX);
        let lacks_funds = pending.any(|request| home.spendable(request.from).unwrap_or_default() < request.amount);
        if lacks_funds { Self::Funds } else { Self::Request }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Funds => "funds",
            Self::Request => "request",
            Self::Log => "log",
        }
    }
}

/// Tells the network that the Ledger has asked for a settlement, or with `None` that the settlement has ended.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct Settling(pub(crate) Option<RoundCause>);

/// Makes the Ledger report its settlements.
#[derive(ActixMessage)]
#[rtype(result = "()")]
pub(crate) struct ReportSettling(pub(crate) Recipient<Settling>);
