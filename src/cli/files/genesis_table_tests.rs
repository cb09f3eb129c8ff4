use std::path::Path;

use super::*;

fn read(table: &str) -> Result<GenesisTable, String> {
    GenesisTable::read(table.as_bytes(), &nodes(), None).map_err(|error| error.to_string())
}

fn nodes() -> BTreeSet<NodeId> {
    ["A", "B", "C"].map(|name| name.parse().unwrap()).into()
}

#[test]
fn customers_and_balances_become_a_genesis_file() {
    let expected = "nodes = [\"A\", \"B\", \"C\"]\n\n[accounts]\n\"B\" = 0\n\"C\" = 0\n\"alice@A\" = 250\n\"A\" = 7\n\
                    \"Muller-Anna@B\" = 30 # Müller, Anna";
    for table in [
        "alice@A,250\nA,7\n\"Müller, Anna@B\",30",
        "Customer name;Home;Opening balance;Notes\r\nalice;A;250;\r\n;;;\r\nA;;7;own\r\nMüller, Anna;B;30;",
        "sep=,\nalice@A,,250,\nA,7\n\"Müller, Anna\",B,30\n",
        "balance\tnode\taccount\n250\tA\talice\n7\tA\tA\n30\tB\tMüller, Anna",
    ] {
        let table = read(table).unwrap_or_else(|error| panic!("{table:?}: {error}"));
        let toml = table.toml(&nodes());
        assert!(toml.starts_with(expected), "{toml}");
        assert_eq!(table.renamed().len(), 1);
        let read_back =
            crate::cli::files::genesis_file::parse(Path::new("genesis.toml"), &table.toml(&nodes())).unwrap();
        assert_eq!(read_back, table.genesis(&nodes()).unwrap());
    }
}

#[test]
fn ambiguous_rows_are_refused() {
    for (table, expected) in [
        ("alice@A,250\nalice@A,30", "line 2: \"alice@A\" is the account alice@A, as line 1 is"),
        ("Müller@A,250\nMuller@A,30", "line 2: \"Muller@A\" is the account Muller@A, as line 1 is"),
        ("alice,250", "line 1: \"alice\" has no home"),
        ("alice@example.com,250", "the home \"example.com\" is none of the nodes A, B, C"),
        ("account,home,balance\nalice@A,B,250", "line 2: \"alice@A\" names another home than the column home"),
        ("alice@A,1,000", "line 1: the balance \"1,000\" has a comma between its digits; write 1000"),
        ("account,balance\nalice@A,1,000", "line 2: \"1,000\" has a comma between its digits; write 1000"),
        ("alice@A;1.000", "write 1000"),
        ("alice@A;250.00", "line 1: alice@A: \"250.00\" is not an amount"),
        ("account,balance\nalice@A,", "line 2: the balance of \"alice@A\" is missing"),
        ("name,email,balance\nalice@A,a@b.c,1", "line 1: unknown column \"email\""),
        ("account,name,balance\n17@A,alice,1", "line 1: 2 columns are account"),
        ("alice@A,2\nbob@A,3\nTotal@A,5", "line 3: is this the sum of the rows above"),
        ("alice@A,2\nbob@B,3\nTotal,5", "line 3: is this the sum of the rows above"),
        ("alice@A,2\nbob@A,3\nGesamt@A,5", "line 3: is this the sum of the rows above"),
        ("customer;home;balance\nalice;A;2\nbob;B;0\n合计;;2", "line 4: is this the sum of the rows above"),
        ("a@A,1\nb@A,2\nNorth@A,3\nc@A,4\nd@A,5\nSouth@A,9\nAll@A,12", "line 7: is this the sum of the rows above"),
        ("alice@A,2\nTotal@A,2\nbob@A,1", "line 2: is this the sum of the rows above"),
        ("Opening 2026@A\naccount,balance\nalice@A,2", "line 1: "),
        (
            "alice@A,2\naccount,balance\nbob@A,3",
            "line 1: this stands above the header in line 2; delete it, or move it",
        ),
        ("Konto;Saldo\nalice@A;2", "if it is the header, name its columns account, balance"),
        ("Our customers\naccount;balance\nalice@A;2", "this stands above the header in line 2; delete it"),
        (
            "account,balance,note\nalice@A,1,000",
            "line 2: this may be 1 with the note \"000\", or \"1,000\"; write 1000",
        ),
        ("account,balance,note\nalice@A,4,50", "line 2: this may be 4 with the note \"50\", or \"4,50\""),
        ("alice@A,4,50", "line 1: the balance \"4,50\" has a comma between its digits"),
        ("customer,home,balance\n#alice,A,250", "line 2: this row begins with #: is it a comment or a row?"),
        ("home,balance\nA,2", "line 1: \"home,balance\" is not an account with its balance"),
        ("???@A,2", "has no letter"),
    ] {
        let message = read(table).err().unwrap_or_else(|| panic!("{table:?} was read"));
        assert!(message.contains(expected), "{expected:?} is not in {message:?}");
    }
}

#[test]
fn a_total_of_one_balance_and_a_zero_is_detected() {
    let table = "customer,balance\nalice,250\nbob,0\nGesamt,250";
    let message = GenesisTable::read(table.as_bytes(), &nodes(), Some("A".parse().unwrap())).unwrap_err().to_string();
    assert!(message.starts_with("line 4: is this the sum of the rows above"), "{message}");
}

#[test]
fn accounts_may_have_equal_balances_and_a_hash_in_their_names() {
    for (table, accounts) in [
        ("a@A,0\nb@A,0\nc@A,0", 3),
        ("a@A,100\nb@A,100\nc@A,200\nd@A,5", 4),
        ("a@A,100\nb@A,100\nc@A,100", 3),
        ("a@A,100\nb@A,0\nc@A,100", 3),
        ("treasury@A,5\na@A,2\nb@A,3", 3),
        ("customer,home,balance\nShop #1,A,5\nShop #2,A,7 # new", 2),
    ] {
        let read = read(table).unwrap_or_else(|error| panic!("{table:?}: {error}"));
        assert_eq!(read.accounts.len(), accounts, "{table}");
    }
}

#[test]
fn a_node_may_have_a_number_for_a_name() {
    let nodes = ["1", "2", "3"].map(|name| name.parse().unwrap()).into();
    let read = |table: &str| GenesisTable::read(table.as_bytes(), &nodes, None).map(|table| table.accounts);
    for table in ["alice,1,250\nbob,2,0", "alice@1;1;250\nbob;2;0", "account,balance,home\nalice,250,1\nbob,0,2"] {
        let expected =
            [("alice@1", 250), ("bob@2", 0)].map(|(name, units)| (name.parse().unwrap(), Amount::new(units)));
        assert_eq!(read(table).unwrap(), expected, "{table}");
    }
    for table in ["alice@1,1,250", "alice@1,1,000", "alice,1,050"] {
        assert!(read(table).unwrap_err().to_string().contains("has a comma between its digits"), "{table}");
    }
}
