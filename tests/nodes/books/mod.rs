//! Statements, lists, feeds and webhooks.

mod backups;
mod feed;
mod followed_commands;
mod followers;
mod incomplete;
mod journal;
mod pages;
mod periods;
mod sales;
mod statements;
mod summaries;
pub mod webhooks;
