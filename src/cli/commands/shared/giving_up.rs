//! Tells the user how to give up on an order whose outcome is unknown, and what the result of giving up means (R20).

use std::cell::RefCell;

use crate::cli::commands::money::transfer::OrderReport;
use crate::cli::{CommandFailure, Finished};
use crate::types::TransferId;
use crate::types::shell::quoted;

thread_local! {
    /// The words of the command that a session runs on this thread.
    static SESSION_WORDS: RefCell<Option<Vec<String>>> = const { RefCell::new(None) };
}

/// Records the words after `paxbank` of the command that this thread runs, in place of the arguments of the process.
pub(in crate::cli) fn set_typed_words(words: Vec<String>) {
    SESSION_WORDS.set(Some(words));
}

/// Returns the running command, with the flags that give up on its attempt with this id.
pub(in crate::cli::commands) fn give_up_command(id: TransferId) -> String {
    let of_process = || std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
    with_give_up_flags(SESSION_WORDS.with_borrow(Clone::clone).unwrap_or_else(of_process), id)
}

fn with_give_up_flags(mut words: Vec<String>, id: TransferId) -> String {
    // All words after `--` are arguments.
    let end = words.iter().position(|word| word == "--").unwrap_or(words.len());
    let lacks = |flag: &str| !words[..end].iter().any(|word| word.split('=').next() == Some(flag));

    let mut flags = Vec::new();
    if lacks("--give-up") {
        flags.push("--give-up".to_owned());
    }
    if lacks("--id") {
        flags.extend(["--id".to_owned(), id.to_string()]);
    }

    words.splice(end..end, flags);
    format!("paxbank {}", words.iter().map(quoted).collect::<Vec<_>>().join(" "))
}

/// Adds what a result means for the order that the user gives up on, because the usual texts describe one attempt.
pub(in crate::cli::commands) fn explain_giving_up(
    result: Result<OrderReport, CommandFailure>,
    has_id: bool,
) -> Result<Finished, CommandFailure> {
    let OrderReport { mut finished, refusal } = result.map_err(|failure| {
        let doubt = "The order is still in doubt, because an earlier attempt may have been paid, or may still be.";
        CommandFailure { message: format!("{}\n{doubt}", failure.message), ..failure }
    })?;

    if refusal.is_some()
        && let Some(report) = &mut finished.report
    {
        report.human.push_str("\nThe order is given up. Its site has approved none of its attempts.");
        if !has_id {
            report.human.push_str("\nTo also stop an attempt that has not reached the site yet, add its id in --id.");
        }
    }
    Ok(finished)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_for_giving_up_repeats_all_words_and_has_each_flag_once() {
        const ID: &str = "01ARZ3NDEKTSV4RRFFQ69G5FAV";
        for (typed, expected) in [
            ("refund|R 1|--from|ann@A", "refund 'R 1' --from ann@A --give-up --id ID"),
            ("transfer|--till=B|--|-x@A|B|5", "transfer --till=B --give-up --id ID -- -x@A B 5"),
            ("transfer|A|B|5|--id=ID", "transfer A B 5 --id=ID --give-up"),
            ("charge|ID|5|--give-up", "charge ID 5 --give-up --id ID"),
        ] {
            let words = typed.replace("ID", ID).split('|').map(str::to_owned).collect();
            assert_eq!(
                with_give_up_flags(words, ID.parse().unwrap()),
                format!("paxbank {}", expected.replace("ID", ID))
            );
        }
    }
}
