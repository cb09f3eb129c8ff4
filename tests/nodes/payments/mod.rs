//! Payments with all their options, and their retries.

mod causes;
mod credits;
mod deadlines;
mod decimals;
mod file_order;
mod final_answers;
mod front_ends;
mod holds;
mod known_ids;
pub mod metadata;
mod names;
mod orders;
mod references;
mod refusals;
mod retries;
mod schedules;
mod searches;
mod several_payers;
mod shared_holds;
mod tables;
pub mod units;
