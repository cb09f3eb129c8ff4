//! The requests that one site sends to another in a PULL message.
//!
//! For example, Alice has 40 at A, and a payment at B lacks 30, so A sends 30. If no payment waits and B is only
//! running low, A sends half of her 40. The giver must therefore know why it is asked. All kinds of requests share the
//! fields of [`Lack`]:
//!
//! | Request | Encoding |
//! |---|---|
//! | Money for a waiting payment | `lacks` is the missing amount. |
//! | The same, without a reserve (S5, C6, P6) | `has` is also `NEEDS_NO_RESERVE`. |
//! | Money for a payment that starts no collection (S13) | `awaits_move` is also set. |
//! | A reserve ahead of need (S8) | `lacks` is `NOTHING_MISSING`. |
//! | All money, even if it is frozen (L18) | `lacks` is `WHOLE_PART`. |
//! | The opening of a payee's part (A4) | `to` and `from` belong to different accounts. |
//! | The opening of a voter's part, for a drain (V8) | `lacks` is `NOTHING_MISSING`, and `from` does not exist yet. |

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::ledger::node::effect::Effect;
use crate::ledger::node::home::HomeAction;
use crate::types::{AccountId, Amount, NodeId, TransferId};

/// The largest number of accounts in one request for money.
pub const LACKS_MAX: usize = 1_000;

/// The value of [`Lack::lacks`] with which a site empties a frozen account (L18). No other request gets frozen money.
const WHOLE_PART: Amount = Amount::new(u64::MAX);

/// The value of [`Lack::lacks`] in a request that is not for the money of a waiting payment.
const NOTHING_MISSING: Amount = Amount::ZERO;

/// The value of [`Lack::has`] in a request for the missing amount, and for no more (S5, C6).
pub(super) const NEEDS_NO_RESERVE: Amount = Amount::new(u64::MAX);

/// A request for money from another part of the same account. It reveals nothing that must be durable first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Lack {
    /// The account that is short.
    pub to: AccountId,
    /// The part that is asked: an account of the receiver. A voter opens it if it does not exist (V8).
    pub from: AccountId,
    /// The amount that `to` can spend, or the maximum amount if it wants only what is missing.
    pub has: Amount,
    /// The missing amount. If it is 0, no payment waits, and `to` asks ahead of need (S8).
    pub lacks: Amount,
    /// The smallest id of the waiting payments.
    pub id: TransferId,
    /// True if the sender starts no collection, so that the receiver has to settle its move (S13).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_move: bool,
}

/// The kinds of requests are encoded in the values of the same fields.
impl Lack {
    /// Returns a request of `to`, which has little left, for money that no payment needs yet (S8).
    pub(super) fn reserve_request(to: AccountId, from: AccountId, has: Amount, id: TransferId) -> Self {
        Self { to, from, has, lacks: NOTHING_MISSING, id, awaits_move: false }
    }

    /// Returns a request to open the `part` of a payee, for the payment `id` (A4).
    pub(in crate::ledger::node::home) fn open_request(payer: AccountId, part: AccountId, id: TransferId) -> Self {
        Self { to: payer, from: part, has: Amount::ZERO, lacks: NOTHING_MISSING, id, awaits_move: false }
    }

    /// Returns the part of a payee, if this is an [`open_request`](Self::open_request).
    pub(in crate::ledger::node::home) fn part_to_open(&self) -> Option<AccountId> {
        (self.to.whole() != self.from.whole()).then_some(self.from)
    }

    /// Returns a request to a voter to open its `part` of an account, which is to get the money of `own` (V8).
    pub(super) fn drain_request(own: AccountId, part: AccountId, has: Amount, id: TransferId) -> Self {
        Self { to: own, from: part, has, lacks: NOTHING_MISSING, id, awaits_move: false }
    }

    /// Returns the same request for all money of the part, even if that is frozen (L18).
    pub(super) fn for_whole_part(self) -> Self {
        Self { lacks: WHOLE_PART, ..self }
    }

    /// Returns true if the sender is about to ask for the receiver's log, because money is missing now (S5).
    pub(crate) fn precedes_collection(&self) -> bool {
        self.lacks != NOTHING_MISSING && !self.awaits_move
    }

    pub(super) fn is_for_whole_part(&self) -> bool {
        self.lacks == WHOLE_PART
    }
}

/// Requests for money, by the home that gets them.
#[derive(Default)]
pub(in crate::ledger::node::home) struct FundsRequests(BTreeMap<NodeId, BTreeMap<(AccountId, AccountId), Lack>>);

impl FundsRequests {
    /// Adds a request for money. It replaces an earlier one for the same accounts.
    pub(in crate::ledger::node::home) fn insert(&mut self, home: NodeId, lack: Lack) {
        self.0.entry(home).or_default().insert((lack.to, lack.from), lack);
    }

    /// Returns the messages, with the oldest payments first.
    pub(in crate::ledger::node::home) fn into_effects(self) -> impl Iterator<Item = Effect<HomeAction>> {
        self.0.into_iter().flat_map(|(home, lacks)| {
            let mut lacks: Vec<_> = lacks.into_values().collect();
            lacks.sort_by_key(|lack| lack.id);
            let messages: Vec<_> = lacks.chunks(LACKS_MAX).map(<[Lack]>::to_vec).collect();
            messages.into_iter().map(move |lacks| Effect::Act(HomeAction::Pull(home, lacks)))
        })
    }
}
