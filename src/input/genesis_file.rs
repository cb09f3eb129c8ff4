//! Reads genesis files, which list the nodes of a new bank, and its accounts with their balances.
//!
//! ```toml
//! nodes = ["A", "B", "C"]
//!
//! [accounts]
//! A = 0
//! "alice@A" = 250
//! "treasury@A" = 1000000
//! ```
//!
//! With a line `unit = "EUR:2"`, amounts have decimals: `12.50`. A table `[units]` with lines such as
//! `"pts-*" = "PTS:0"` names further units.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::path::{Path, PathBuf};

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::input::toml_file::{FilePosition, TomlFileError, TomlText, number, whole_number};
use crate::ledger::{Genesis, GenesisError};
use crate::types::{
    AccountId, Amount, AmountError, FurtherUnit, NameError, NodeId, SumError, Unit, UnitTable, UnitTableError, UnitWord,
};

mod plain;

// The descriptions of the expected values, for error messages.
const EXPECTED_NODES: &str = "a list of the names of all nodes, such as [\"A\", \"B\", \"C\"]";
const EXPECTED_ACCOUNTS: &str =
    "a table of all accounts with their balances, such as \"alice@A\" = 250 below a line [accounts]";
const EXPECTED_UNIT: &str = "a name with its decimals, such as \"EUR:2\" or \"kWh:0\"";
const EXPECTED_UNITS: &str = "a table of further units, such as \"pts-*\" = \"PTS:0\" below a line [units]";
const EXPECTED_DECIMAL_AMOUNT: &str =
    "a sum in the bank's unit with all its decimals, such as 12.50 for EUR:2: 50 could mean 50.00 or 0.50";
const EXPECTED_WHOLE_AMOUNT: &str = "a whole number of the smallest unit, such as 250 (a name with a dot needs quotes)";

/// Why a genesis file is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GenesisFileError {
    /// The file is unreadable, is not TOML, or has wrong keys or types.
    #[error(transparent)]
    File(#[from] TomlFileError),
    /// A name is invalid.
    #[error("{place}: {key}: {why}")]
    Name {
        /// The file and line.
        place: FilePosition,
        /// The key.
        key: String,
        /// The error of the name.
        why: NameError,
    },
    /// An amount is invalid.
    #[error("{place}: {key}: {why}")]
    Amount {
        /// The file and line.
        place: FilePosition,
        /// The key.
        key: String,
        /// The error of the amount.
        why: AmountError,
    },
    /// The bank cannot have a further unit.
    #[error("{place}: units: {why}")]
    Unit {
        /// The file and line.
        place: FilePosition,
        /// The reason.
        why: UnitTableError,
    },
    /// A node or an account is listed twice.
    #[error("{place}: {key}: {what} is given twice; keep one of the two")]
    Twice {
        /// The file and line of the second.
        place: FilePosition,
        /// The key.
        key: String,
        /// The node or account.
        what: String,
    },
    /// The home of an account is not a node of the bank.
    #[error(
        "{place}: {key}: the account's home {home} is not one of the nodes {nodes}; correct the account or the list of \
         nodes{}",
        .home.advice_if_domain()
    )]
    Stranger {
        /// The file and line.
        place: FilePosition,
        /// The key.
        key: String,
        /// The home that the account names.
        home: NodeId,
        /// The bank's nodes.
        nodes: String,
    },
    /// The file has no accounts.
    #[error("{file}: [accounts] is empty; a bank needs at least one account for its money",
            file = file.display())]
    NoAccount {
        /// The path of the file, as the user wrote it.
        file: PathBuf,
    },
    /// No bank can begin with these nodes and accounts.
    #[error("{file}: {key}: {why}; {remedy}", file = file.display())]
    Bank {
        /// The path of the file, as the user wrote it.
        file: PathBuf,
        /// The key.
        key: &'static str,
        /// The error of the ledger.
        why: GenesisError,
        /// Advice.
        remedy: &'static str,
    },
}

/// Reads a genesis file. The order of its lines does not matter.
///
/// # Errors
/// Returns an error with the file, the line, the key and advice.
pub fn read(path: &Path) -> Result<Genesis, GenesisFileError> {
    genesis(&TomlText::read(path)?)
}

/// Parses the text of a genesis file. `path` is for messages.
///
/// # Errors
/// As [`read`].
pub fn parse(path: &Path, text: &str) -> Result<Genesis, GenesisFileError> {
    genesis(&TomlText::new(path, text))
}

/// Returns the lines of a genesis file before its accounts.
pub(crate) fn beginning(nodes: &BTreeSet<NodeId>, units: &UnitTable) -> String {
    let nodes: Vec<_> = nodes.iter().map(|node| format!("{:?}", node.as_str())).collect();
    let own = if units.own().is_none() { String::new() } else { format!("unit = \"{}\"\n", units.own()) };
    let line = |further: &FurtherUnit| format!("\"{}\" = \"{}\"\n", further.word.pattern(), further.unit);
    let further: String = units.further().iter().map(line).collect();
    let heading = if further.is_empty() { "" } else { "\n[units]\n" };
    format!("nodes = [{}]\n{own}{heading}{further}\n[accounts]\n", nodes.join(", "))
}

/// The content of a genesis file.
struct GenesisSettings {
    nodes: BTreeSet<NodeId>,
    units: UnitTable,
    opening: BTreeMap<AccountId, Amount>,
}

fn genesis(file: &TomlText<'_>) -> Result<Genesis, GenesisFileError> {
    // The fast path for large files. It returns `None` at any mistake, which the full parser then explains.
    plain::genesis(file).map_or_else(|| parse_all(file), Ok)
}

fn settings(file: &TomlText<'_>) -> Result<GenesisSettings, GenesisFileError> {
    let table = file.parse()?;
    file.check_keys(&table, &["nodes", "unit", "units", "accounts"])?;
    let nodes = nodes(file, table.get("nodes").ok_or_else(|| file.missing("nodes", EXPECTED_NODES))?)?;
    let accounts = table.get("accounts").ok_or_else(|| file.missing("accounts", EXPECTED_ACCOUNTS))?;
    let Some(accounts) = accounts.get_ref().as_table() else {
        return Err(file.wrong_type("accounts", accounts, EXPECTED_ACCOUNTS).into());
    };
    let units = units(file, &table)?;
    Ok(GenesisSettings { opening: opening(file, accounts, &nodes, &units)?, nodes, units })
}

/// Reads all lines with the parser of TOML, and finds the first mistake.
fn parse_all(file: &TomlText<'_>) -> Result<Genesis, GenesisFileError> {
    let GenesisSettings { nodes, units, opening } = settings(file)?;
    if opening.is_empty() {
        return Err(GenesisFileError::NoAccount { file: file.path().to_owned() });
    }
    Genesis::with_units(nodes, opening, &units).map_err(|why| {
        let (key, remedy) = match &why {
            GenesisError::EvenNodes(_) => ("nodes", "add or remove a node"),
            GenesisError::TooManyNodes(_) => ("nodes", "take some away"),
            GenesisError::UnknownHome(_) => ("accounts", "correct the account or the list of nodes"),
            GenesisError::TotalTooLarge => ("accounts", "give smaller amounts, in a larger unit if need be"),
        };
        GenesisFileError::Bank { file: file.path().to_owned(), key, why, remedy }
    })
}

fn units(file: &TomlText<'_>, table: &DeTable<'_>) -> Result<UnitTable, GenesisFileError> {
    let unit = |key: &str, value: &Spanned<DeValue<'_>>| {
        let unit = value.get_ref().as_str().and_then(|text| text.parse::<Unit>().ok());
        unit.ok_or_else(|| file.wrong_type(key, value, EXPECTED_UNIT))
    };
    let mut units = UnitTable::new(table.get("unit").map_or(Ok(Unit::NONE), |value| unit("unit", value))?);
    let Some(further) = table.get("units") else { return Ok(units) };
    for (pattern, value) in
        further.get_ref().as_table().ok_or_else(|| file.wrong_type("units", further, EXPECTED_UNITS))?
    {
        let invalid = |why| GenesisFileError::Unit { place: file.place(pattern.span().start), why };
        let word = UnitWord::from_pattern(pattern.get_ref()).map_err(invalid)?;
        units = units.with([FurtherUnit::new(word, unit("each of units", value)?)]).map_err(invalid)?;
    }
    Ok(units)
}

fn nodes(file: &TomlText<'_>, value: &Spanned<DeValue<'_>>) -> Result<BTreeSet<NodeId>, GenesisFileError> {
    let list = value.get_ref().as_array().ok_or_else(|| file.wrong_type("nodes", value, EXPECTED_NODES))?;
    let mut nodes = BTreeSet::new();
    for entry in list.iter() {
        let place = file.place(entry.span().start);
        let key = || "nodes".to_owned();
        let name = entry.get_ref().as_str().ok_or_else(|| file.wrong_type("each of nodes", entry, "a string"))?;
        let node = name.parse().map_err(|why| GenesisFileError::Name { place: place.clone(), key: key(), why })?;
        if !nodes.insert(node) {
            return Err(GenesisFileError::Twice { place, key: key(), what: format!("the node {node}") });
        }
    }
    Ok(nodes)
}

fn opening(
    file: &TomlText<'_>,
    accounts: &DeTable<'_>,
    nodes: &BTreeSet<NodeId>,
    units: &UnitTable,
) -> Result<BTreeMap<AccountId, Amount>, GenesisFileError> {
    // In the order of the file, so that the error names the first mistake, and the second one of two equal accounts.
    let mut entries: Vec<_> = accounts.iter().collect();
    entries.sort_by_key(|(name, _)| name.span().start);

    let mut opening = BTreeMap::new();
    let mut has_warned = false;
    for (name, amount) in entries {
        // Only for messages, because it counts lines from the beginning. For many accounts, that would take minutes.
        let place = || file.place(name.span().start);
        let key = || format!("accounts.{:?}", name.get_ref());
        let account: AccountId = match name.get_ref().parse() {
            Ok(account) => account,
            Err(why) => return Err(GenesisFileError::Name { place: place(), key: key(), why }),
        };

        let unit = units.of(account);
        let (read, expected) = if unit.is_none() {
            (whole_number(amount.get_ref()), EXPECTED_WHOLE_AMOUNT)
        } else {
            (number(amount.get_ref()), EXPECTED_DECIMAL_AMOUNT)
        };
        let digits = read.ok_or_else(|| file.wrong_type(key(), amount, expected))?;
        // In a TOML float, the point is certainly a decimal point. In a quoted text, it may separate thousands.
        let amount = match unit.read_setting(&digits, amount.get_ref().is_float()) {
            Ok(amount) => amount,
            Err(SumError::Amount(why)) => return Err(GenesisFileError::Amount { place: place(), key: key(), why }),
            Err(_) => return Err(file.wrong_type(key(), amount, EXPECTED_DECIMAL_AMOUNT).into()),
        };
        if !has_warned && let Some(warning) = unit.thousands_warning(&digits, amount) {
            has_warned = true;
            // A closed stderr must not stop the node from starting.
            let _ = writeln!(std::io::stderr(), "paxbank: {}: {warning}", place());
        }

        let home = account.home();
        if !nodes.contains(&home) {
            let nodes = nodes.iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ");
            return Err(GenesisFileError::Stranger { place: place(), key: key(), home, nodes });
        }
        if opening.insert(account, amount).is_some() {
            return Err(GenesisFileError::Twice { place: place(), key: key(), what: format!("the account {account}") });
        }
    }
    Ok(opening)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Genesis, GenesisFileError> {
        super::parse(Path::new("genesis.toml"), text)
    }

    #[test]
    fn the_example_of_the_documents_is_a_bank() {
        let example = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/genesis.example.toml"));
        let genesis = read(example).unwrap();
        assert!(genesis.opening().keys().any(|account| account.name() == "treasury"));
        assert_eq!(genesis.nodes().len(), 3);
    }

    #[test]
    fn the_order_and_the_notation_of_lines_do_not_matter() {
        let one =
            parse("nodes = [\"A\", \"B\", \"C\"]\n[accounts]\nA = 0\n\"alice@A\" = 250\n\"t@B\" = 1000\n").unwrap();
        let other = "accounts.\"t@B\" = 1_000 # a comment\naccounts.\"A@A\" = 0\naccounts.\"alice@A\" = \"250\"\n\
                     nodes = [\"C\",\n\"A\", \"B\"]";
        assert_eq!(one.id(), parse(other).unwrap().id());
        assert_eq!(one.total(), Amount::new(1250));
        let richer = one.opening().iter().map(|(account, amount)| (*account, Amount::new(amount.units() + 1)));
        assert_ne!(one.id(), Genesis::new(one.nodes().iter().copied(), richer).unwrap().id());
        let large = parse("nodes = [\"A\"]\naccounts = { A = 18446744073709551615 }").unwrap();
        assert_eq!(large.total(), Amount::new(u64::MAX));
    }

    #[test]
    fn u3_each_balance_is_read_in_the_unit_of_its_account() {
        let units = "nodes = [\"A\"]\nunit = \"EUR:2\"\n\n[units]\n\"pts-*\" = \"PTS:0\"\n\n[accounts]\n";
        let genesis = parse(&format!("{units}\"pts@A\" = 20.00\n\"pts-shop@A\" = 20")).unwrap();
        assert_eq!(genesis.totals().to_string(), "20.00 EUR, 20 PTS");
        assert_eq!(beginning(genesis.nodes(), genesis.units()), units);
        for (wrong, expected) in
            [("pts*", "line 5: units: \"pts*\" does not name"), ("x-*\" = \"EUR\"\n\"pts-*", "has the unit EUR:2")]
        {
            let message = parse(&format!("{}A = 0", units.replace("pts-*", wrong))).unwrap_err().to_string();
            assert!(message.contains(expected), "{message}");
        }
    }

    #[test]
    fn many_accounts_are_read_in_one_pass() {
        let accounts: String = (0..50_000).map(|n| format!("\"account-{n}@A\" = {n}\n")).collect();
        let genesis = parse(&format!("nodes = [\"A\"]\n[accounts]\n{accounts}")).unwrap();
        assert_eq!(genesis.opening().len(), 50_000);
    }

    #[test]
    fn each_mistake_is_named_with_file_line_key_and_what_to_do() {
        let abc = |accounts: &str| format!("nodes = [\"A\", \"B\", \"C\"]\n[accounts]\n{accounts}");
        let wrong = [
            (
                "nodes = [\"A\"]\n[account]\nA = 1".to_owned(),
                "line 2: there is no key \"account\"; did you mean accounts?",
            ),
            ("[accounts]\nA = 1".to_owned(), "the key nodes is missing"),
            ("nodes = [\"A\"]".to_owned(), "the key accounts is missing"),
            ("nodes = [\"A\"]\n[accounts]".to_owned(), "[accounts] is empty"),
            ("nodes = \"A\"".to_owned(), "line 1: nodes must be a list"),
            ("nodes = [1]".to_owned(), "each of nodes must be a string, but is a whole number"),
            ("nodes = [\"A\", \"B\", \"A\"]\n[accounts]\nA = 1".to_owned(), "line 1: nodes: the node A is given twice"),
            ("nodes = [\"A b\"]\n[accounts]".to_owned(), "nodes: the name \"A b\" contains ' '"),
            ("nodes = [\"A\", \"B\"]\n[accounts]\nA = 1".to_owned(), "nodes: a cluster has an odd number of nodes"),
            ("nodes = []\n[accounts]\nA = 1".to_owned(), "home A is not one of the nodes"),
            (
                abc("A = 1\n\"x@D\" = 1"),
                "line 4: accounts.\"x@D\": the account's home D is not one of the nodes A, B, C",
            ),
            (abc("A = 1\n\"A@A\" = 2"), "line 4: accounts.\"A@A\": the account A is given twice"),
            (abc("A = 1\nA = 2"), "line 4: this is not TOML: duplicate key"),
            (abc("alice@A = 1"), "line 3: this is not TOML"),
            (abc("a.b = 1"), "accounts.\"a\" must be a whole number of the smallest unit"),
            (abc("\"x y@A\" = 1"), "line 3: accounts.\"x y@A\": the name \"x y\" contains ' '"),
            (abc("\"@A\" = 1"), "a name is empty"),
            (abc("A = -5"), "line 3: accounts.\"A\": the amount \"-5\" is negative"),
            (abc("A = 1.5"), "line 3: accounts.\"A\" must be a whole number"),
            (abc("A = \"five\""), "\"five\" is not an amount"),
            (abc("A = 18446744073709551616"), "is larger than 18446744073709551615"),
            (abc("A = 18446744073709551615\nB = 1"), "accounts: the opening balances add up to more than"),
        ];
        for (text, expected) in wrong {
            let message = parse(&text).unwrap_err().to_string();
            assert!(
                message.starts_with("genesis.toml") && message.contains(expected),
                "{expected:?} is not in {message:?}"
            );
        }
    }
}
