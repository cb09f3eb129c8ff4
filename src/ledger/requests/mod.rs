//! Requests of clients, and the answers that a node gives them.

pub(crate) mod answers;
pub(crate) mod card_sale;
pub(super) mod deadline;
pub(super) mod due_work;
pub(crate) mod exclusions;
pub(super) mod float;
pub(super) mod grounds;
pub(super) mod guesses;
pub(crate) mod hold_end;
pub(super) mod leg;
pub(crate) mod log_search;
pub(super) mod obstacle;
pub(crate) mod order;
pub(crate) mod order_history;
pub(super) mod pack;
pub(super) mod past;
pub(crate) mod payment_parts;
pub(super) mod predecessor;
pub(super) mod receipt;
pub(crate) mod refusal;
pub(crate) mod request;
pub(crate) mod same_request;
pub(super) mod site_limits;
pub(crate) mod split;
pub(super) mod unresolved;
pub(super) mod whole_balance;
