//! Rejects a file in which an account uses a reference twice. The ledger would take the second row for a retry.

use std::io;

use super::lines::{TransferLine, TransferLines, temp_file_error};
use super::repeats::{Repeats, bits};
use crate::cli::CommandFailure;
use crate::types::text::printable;
use crate::types::{AccountId, Hasher};

/// Two lines in which an account uses the same reference.
struct DuplicateUse {
    payer: AccountId,
    first: TransferLine,
    second: TransferLine,
}

/// Fails if an account uses a reference twice, at any site and in any list. Error messages call the file `shown`.
pub(super) fn check_unique(lines: &mut TransferLines, shown: &str) -> Result<(), CommandFailure> {
    let duplicate = find_duplicate(lines).and_then(|found| lines.rewind().map(|()| found));
    let Some(DuplicateUse { payer, first, second }) = duplicate.map_err(|error| temp_file_error(&error))? else {
        return Ok(());
    };

    let reference = second.details.reference.as_deref().map_or_default(printable);
    let advice = match first.series.zip(second.series) {
        None => "Delete one of the two lines, or give each its own reference.".to_owned(),
        Some((one, other)) => {
            let cause =
                if one.key == other.key { "with --up-to, --all or --fill-to" } else { "if their payers differ" };
            format!(
                "The rows for one payee cannot be numbered {cause}. Combine them, or fill the column reference, but only \
                 in rows that were never sent."
            )
        }
    };
    Err(CommandFailure::usage(format!(
        "{shown}, line {}: {payer} already pays the reference {reference} in line {}, and an account can use a \
         reference only once. {advice}",
        second.number, first.number
    )))
}

fn find_duplicate(lines: &mut TransferLines) -> io::Result<Option<DuplicateUse>> {
    let mut repeats = Repeats::new();
    for line in lines.by_ref() {
        uses(&line?).try_for_each(|(_, hash)| repeats.add(hash))?;
    }
    let mut numbers = repeats.count()?;
    if numbers.greatest < 2 {
        return Ok(None);
    }

    // Read the lines again for the second use, and then for the first, to name both.
    lines.rewind()?;
    while let Some(second) = lines.next().transpose()? {
        for (payer, hash) in uses(&second) {
            if numbers.next(hash)? == 2 {
                let first = first_with_use(lines, hash)?;
                return Ok(first.map(|first| DuplicateUse { payer, first, second: second.clone() }));
            }
        }
    }
    Ok(None)
}

fn first_with_use(lines: &mut TransferLines, hash: u128) -> io::Result<Option<TransferLine>> {
    lines.rewind()?;
    lines.find(|line| line.as_ref().map_or(true, |line| uses(line).any(|(_, used)| used == hash))).transpose()
}

/// Returns each payer of a line that has a reference, with a hash of both.
fn uses(line: &TransferLine) -> impl Iterator<Item = (AccountId, u128)> {
    let reference = line.details.reference_key();
    line.payers().filter_map(move |payer| {
        let mut hasher = Hasher::new("paxos-banking use 1");
        payer.hash_into(&mut hasher);
        Some((payer, bits(hasher.text(reference.as_deref()?).finish())))
    })
}
