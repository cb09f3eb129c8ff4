//! Prepares orders for the Ledger, and completes their outcomes. Start at `orders.rs`.

mod card_sales;
pub(super) mod given_up;
mod hold_payers;
pub(super) mod keys;
mod last_debits;
mod lost_cards;
pub(super) mod orders;
pub(super) mod own_client;
pub(super) mod preparing;
mod refunds;
mod repeating;
pub(super) mod repeats;
mod searches;
pub(super) mod slow_orders;
