//! Splits the rows of a table of accounts, and finds the account that a row names.

use std::collections::BTreeSet;

use super::columns::GenesisColumnKind;
use crate::input::table::{
    Cell, CellRole, Header, NULL_MARK, Separator, SheetReader, cells, is_empty, split_number, without_margins,
};
use crate::types::names::error::advice_if_domain;
use crate::types::{AccountId, Amount, NodeId};

/// The cells of a row that define an account.
#[derive(Clone)]
pub(super) struct AccountCells<'a> {
    pub(super) account: Cell<'a>,
    pub(super) home: Option<Cell<'a>>,
    /// `None` if the table has no column of balances. The cell may be empty.
    pub(super) balance: Option<Cell<'a>>,
    pub(super) currency: Option<Cell<'a>>,
    pub(super) note: Option<Cell<'a>>,
    /// The first cell, unless it is the account. A row of sums has its label there.
    pub(super) first: Option<Cell<'a>>,
    /// All cells, below a header.
    pub(super) cells: Vec<Cell<'a>>,
    separator: Separator,
}

impl AccountCells<'_> {
    /// Returns true if the row has nothing but words, as a section title or a footer does.
    pub(super) fn is_caption(&self) -> bool {
        let name = &self.account.text;
        let is_sentence = name.contains(char::is_whitespace) && name.contains(char::is_alphabetic);
        let is_alone = self.cells.iter().filter(|cell| !cell.text.is_empty()).count() == 1;
        is_alone && (is_sentence || !name.contains(|c: char| c.is_ascii_digit()))
    }
}

/// The account of a row, and its balance in the file.
#[derive(Clone, Copy, Debug)]
pub(super) struct RowBalance {
    pub(super) line: u64,
    pub(super) account: AccountId,
    /// 0 if the cell is empty, negative or in another currency.
    pub(super) balance: Amount,
    /// True if the row is dead or left out, so that its balance is not paid.
    pub(super) is_excluded: bool,
}

/// Splits a row into its cells. Returns `None` for an empty row or a comment.
pub(super) fn row<'a>(
    line: u64,
    text: &'a str,
    header: Option<&Header<GenesisColumnKind>>,
    sheet: &mut SheetReader,
) -> Result<Option<AccountCells<'a>>, String> {
    if is_empty(text) {
        return Ok(None);
    }

    let no_row = || {
        let shown: String = text.trim().chars().take(60).collect();
        format!(
            "{shown:?} is not an account with its balance; write alice@A,250, or begin with a header such as \
             account,home,balance"
        )
    };
    let separator = Separator::of(text);

    // Without a header, the number of cells determines their meaning.
    let Some(header) = header else {
        let mut cells = cells(text, separator, |_| false)?;
        let roles: &[_] = match without_margins(&cells).len() {
            2 => &[CellRole::Identifier, CellRole::Amount],
            3 => &[CellRole::Identifier, CellRole::Setting, CellRole::Amount],
            _ => &[],
        };
        sheet.read_in_order(roles, line, &mut cells)?;
        return match without_margins(&cells) {
            [] => Ok(None),
            [account, rest @ .., balance] if rest.len() < 2 && balance.text.contains(|c: char| c.is_ascii_digit()) => {
                let home = rest.first().filter(|home| !home.text.is_empty()).cloned();
                let account = account.clone();
                let balance = Some(balance.clone());
                Ok(Some(AccountCells {
                    account,
                    home,
                    balance,
                    currency: None,
                    note: None,
                    first: None,
                    cells: Vec::new(),
                    separator,
                }))
            }
            _ => Err(no_row()),
        };
    };

    let mut cells = header.cells(text)?;
    if cells.iter().all(|cell| cell.text.is_empty()) {
        return Ok(None);
    }
    sheet.read_below(header, line, &mut cells)?;

    let is_filled = |cell: &&Cell<'_>| !cell.text.is_empty() && cell.text != NULL_MARK;
    let cell = |kind| header.position(kind).and_then(|at| cells.get(at)).filter(is_filled).cloned();
    let has_balances = header.position(GenesisColumnKind::Balance).is_some();
    if !has_balances {
        header.check_no_amount("balance", &cells)?;
    }

    let account = cell(GenesisColumnKind::Account)
        .ok_or("the account is missing; write its name, or delete the row if it has a sum")?;
    let balance = has_balances.then(|| cell(GenesisColumnKind::Balance).unwrap_or_default());
    let [home, currency, note] =
        [GenesisColumnKind::Home, GenesisColumnKind::Currency, GenesisColumnKind::Note].map(cell);

    let first = if header.index_of(&cells).is_some() { header.margin() } else { 0 };
    let is_account_first = header.position(GenesisColumnKind::Account) == Some(first);
    let first = if is_account_first { None } else { cells.get(first).cloned() };
    Ok(Some(AccountCells { account, home, balance, currency, note, first, cells, separator }))
}

/// Returns the text of a cell without the apostrophe that only marks it as text.
pub(super) fn without_apostrophe(text: &str) -> &str {
    text.strip_prefix('\'').unwrap_or(text)
}

/// Returns the account in a row, and the name in the row if that had to be changed.
pub(super) fn account(
    row: &AccountCells<'_>,
    nodes: &BTreeSet<NodeId>,
    home: Option<NodeId>,
) -> Result<(AccountId, Option<String>), String> {
    let node = |text: &str| {
        let found = nodes.iter().find(|node| node.as_str() == text).copied();
        let all = nodes.iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ");
        found.ok_or_else(|| {
            format!("the home {text:?} is not one of the nodes {all}; write one of them{}", advice_if_domain(text))
        })
    };
    let written = without_apostrophe(&row.account.text);

    // In alice@1,1,000 the second cell is not a home, but a part of the balance.
    let split_balance_error =
        row.home.as_ref().and_then(|home| split_number(home, row.balance.as_ref()?, row.separator));
    let split_balance_error = split_balance_error.map(|(balance, instead)| {
        format!("the balance {balance:?} has a comma between its digits; write {instead}, if it means that")
    });
    let has_leading_zero = row.balance.as_ref().is_some_and(|cell| cell.text.len() > 1 && cell.text.starts_with('0'));
    let named = match (row.home.as_ref().map(|home| node(&home.text)), split_balance_error) {
        (Some(Err(_)), Some(split_balance_error)) => return Err(split_balance_error),
        (Some(_), Some(split_balance_error)) if written.contains('@') || has_leading_zero => {
            return Err(split_balance_error);
        }
        (named, _) => named.transpose()?,
    };

    // A home in the name or in its column comes first, then a node of that name, `--home`, and the only node.
    let (name, home) = match written.rsplit_once('@') {
        Some((name, home)) => {
            let home = node(home.trim())?;
            if named.is_some_and(|named| named != home) {
                return Err(format!("{written:?} names another home than the column home; keep one of the two"));
            }
            (name, home)
        }
        None => match named.or_else(|| node(written).ok()).or(home) {
            Some(home) => (written, home),
            None if nodes.len() == 1 => (written, node(nodes.iter().next().map_or("", NodeId::as_str))?),
            None => {
                return Err(format!(
                    "{written:?} has no home; write it as NAME@NODE, add a column home, or give all such accounts one with \
                     --home"
                ));
            }
        },
    };

    // A name that is not valid as it stands is changed into one that is.
    if let Ok(account) = AccountId::new(name, home) {
        return Ok((account, None));
    }
    let plain = plain(name);
    if plain.is_empty() {
        return Err(format!(
            "{written:?} has no character that is allowed in a name. Names consist of ASCII letters and digits"
        ));
    }
    AccountId::new(&plain, home).map(|account| (account, Some(name.to_owned()))).map_err(|error| error.to_string())
}

/// Returns the account that releases before 0.5.0 made of a name with a colon, which names could not have.
pub(crate) fn former_account(account: AccountId) -> Option<AccountId> {
    if !account.name().contains(':') {
        return None;
    }
    AccountId::new(&plain(account.name()), account.home()).ok()
}

/// Returns a name in ASCII letters and digits, with a dash for all other characters between them.
fn plain(name: &str) -> String {
    let ascii = deunicode::deunicode(name);
    let words = ascii.split(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '_' | '.'));
    words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join("-")
}
