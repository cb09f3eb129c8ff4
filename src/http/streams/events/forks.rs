//! Continues the stream of a lost bank in the restored one, if the client has nothing above the fork (B6).
//!
//! The *fork* is the last block that both banks have. A *position* is the number of an event together with the *mark*
//! of its bank (`place.rs`).

use actix_web::http::StatusCode;

use super::{EventSource, StreamSubject, of_another_bank};
use crate::http::requests::answer::Problem;
use crate::http::streams::feed::READ_TIMEOUT;
use crate::http::streams::place::BankMark;
use crate::output::json::Code;
use crate::types::{AccountId, Height};
use crate::wire::client::StatementQuery;

impl EventSource {
    /// Returns the number of the event at a position, if this bank has the same events up to it.
    pub(super) async fn number_at(&self, position: u64, of: StreamSubject) -> Result<u64, Problem> {
        let streams = &self.server_state.streams;
        if let Some(number) = streams.mark.number(position) {
            return Ok(number);
        }
        let monitor = (streams.monitor)();
        let earlier = monitor.earlier().ok_or_else(catching_up)?;
        let found = earlier.iter().find_map(|fork| Some((fork.height, BankMark::of(fork.cluster).number(position)?)));
        let (fork, number) = found.ok_or_else(|| of_another_bank(position))?;
        let is_kept = match of {
            StreamSubject::Blocks => number <= fork.0,
            StreamSubject::Account(account) => self.is_settled_by(account, number, fork).await?,
        };
        if is_kept {
            return Ok(number);
        }
        let message = format!(
            "The bank was restored, and its history forks at block {fork}. Event {number} belongs to the lost \
             history. Discard the events of higher blocks, and pass the number of the last remaining one in ?after="
        );
        Err(Problem::new(StatusCode::GONE, Code::OTHER_BANK, message))
    }

    /// Returns true if an account has at least `number` entries in the blocks up to `fork`.
    async fn is_settled_by(&self, account: AccountId, number: u64, fork: Height) -> Result<bool, Problem> {
        let query = StatementQuery { before: Some(number + 1), count: 1, ..StatementQuery::new(account) };
        let page = self.caller.client().await?.statement_page(&query, READ_TIMEOUT).await?.told;
        if page.height < fork {
            return Err(catching_up());
        }
        Ok(number == 0 || page.entries.first().is_some_and(|entry| entry.number == number && entry.height <= fork))
    }
}

fn catching_up() -> Problem {
    Problem::busy("this node is catching up with a restored bank".to_owned())
}
