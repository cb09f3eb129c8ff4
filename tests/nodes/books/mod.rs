//! Statements, lists, feeds and webhooks.

mod feed;
mod followed_commands;
mod followers;
mod pages;
mod sales;
mod statements;
pub mod webhooks;
