//! Statements, lists, feeds and webhooks.

mod feed;
mod followed_commands;
mod followers;
mod pages;
#[cfg(feature = "http")]
mod sales;
mod statements;
pub mod webhooks;
