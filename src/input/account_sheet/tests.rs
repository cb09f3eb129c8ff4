use std::path::Path;

use super::*;

fn read(table: &str) -> Result<AccountSheet, String> {
    AccountSheet::read(table.as_bytes(), &nodes(), None).map_err(|error| error.to_string())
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
        let read_back = crate::input::genesis_file::parse(Path::new("genesis.toml"), &table.toml(&nodes())).unwrap();
        assert_eq!(read_back, table.genesis(&nodes()).unwrap());
    }
}

#[test]
fn ambiguous_rows_are_refused() {
    for (table, expected) in [
        ("alice@A,250\nalice@A,30", "line 2: \"alice@A\" is the account alice@A, as line 1 is"),
        ("Müller@A,250\nMuller@A,30", "line 2: \"Muller@A\" is the account Muller@A, as line 1 is"),
        ("alice,250", "line 1: \"alice\" has no home"),
        ("alice@example.com,250", "the home \"example.com\" is not one of the nodes A, B, C"),
        ("account,home,balance\nalice@A,B,250", "line 2: \"alice@A\" names another home than the column home"),
        ("alice@A,1,000", "line 1: the balance \"1,000\" has a comma between its digits; write 1000"),
        ("account,balance\nalice@A,1,000", "line 2: \"1,000\" has a comma between its digits; write 1000"),
        ("alice@A;1.000", "write 1000"),
        ("alice@A;250.00", "line 1: alice@A: \"250.00\" is not an amount"),
        ("account,balance\nalice@A,", "line 2: the balance of \"alice@A\" is missing"),
        ("account,card,balance\n17@A,alice,1", "line 1: 2 columns are account"),
        ("alice@A,2\nbob@A,3\nTotal@A,5", "line 3: is this the sum of the rows above"),
        (
            "alice@A,2\nbob@B,3\nTotal,6",
            "line 3: \"Total,6\" looks like a totals row, but the sum of the rows above is 5",
        ),
        ("alice@A,2\nbob@A,3\nGesamt@A,5", "line 3: is this the sum of the rows above"),
        ("a@A,1\nb@A,2\nNorth@A,3\nc@A,4\nd@A,5\nSouth@A,9\nAll@A,12", "line 7: is this the sum of the rows above"),
        ("alice@A,2\nTotal@A,2\nbob@A,1", "line 2: is this the sum of the rows above"),
        ("Opening@A 2026\naccount,balance\nalice@A,2", "line 1: this row is above the header"),
        (
            "alice@A,2\naccount,balance\nbob@A,3",
            "line 1: this row is above the header in line 2. Delete it, or move it",
        ),
        ("Konto;Saldo\nalice@A;2", "if it is the header, name its columns account, balance"),
        ("Our customers\nStore;12\naccount;balance\nalice@A;2", "line 2: this row is above the header in line 3"),
        ("Vouchers 2026\ngift-1@A,2", "line 1: \"Vouchers 2026\" may be a title"),
        ("Vouchers,2026\ngift-1@A,2", "line 1: \"Vouchers,2026\" may be a title"),
        (
            "account,balance,note\nalice@A,1,000",
            "line 2: this may be 1 with the note \"000\", or \"1,000\"; write 1000",
        ),
        ("account,balance,note\nalice@A,4,50", "line 2: this may be 4 with the note \"50\", or \"4,50\""),
        ("alice@A,4,50", "line 1: the balance \"4,50\" has a comma between its digits"),
        ("customer,home,balance\n#alice,A,250", "line 2: this row begins with #, so it could be a comment or data"),
        ("home,balance\nA,2", "line 1: \"home,balance\" is not an account with its balance"),
        ("???@A,2", "has no character"),
    ] {
        let message = read(table).err().unwrap_or_else(|| panic!("{table:?} was read"));
        assert!(message.contains(expected), "{expected:?} is not in {message:?}");
    }
}

#[test]
fn titles_and_totals_are_skipped_and_listed() {
    let titles = "Gift card balance|A list|Vouchers 2026|Year:,2026|Period,December 2026|Printed by anna@example.com||";
    for (table, skipped) in [
        (format!("{titles}card,balance|a-1,25|a-2,30"), 6),
        ("Page 1|".repeat(500) + "card,balance|a-1,25|a-2,30", 500),
        ("a-1,25|a-2,30|Gesamt,55".to_owned(), 1),
        ("card,balance|a-1,25|Subtotal,25|a-2,30|Subtotal,30|Grand Total:,55".to_owned(), 3),
        ("customer,card,balance|Anna,a-1,25|Ben,a-2,30|Total,2,55".to_owned(), 1),
        (",card,balance|,a-1,25|,a-2,30|合计,,55".to_owned(), 1),
    ] {
        assert_eq!(rows_at_a(&table), Ok("a-1,25|a-2,30".to_owned()), "{table}");
        let read = AccountSheet::read(table.replace('|', "\n").as_bytes(), &nodes(), nodes().first().copied()).unwrap();
        assert_eq!(read.skipped.json().as_array().unwrap().len(), skipped, "{table}");
        assert!(read.warnings().next().unwrap().contains("is skipped as a t"));
    }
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
    let read = |table: &str| AccountSheet::read(table.as_bytes(), &nodes, None).map(|table| table.accounts);
    for table in ["alice,1,250\nbob,2,0", "alice@1;1;250\nbob;2;0", "account,balance,home\nalice,250,1\nbob,0,2"] {
        let expected =
            [("alice@1", 250), ("bob@2", 0)].map(|(name, units)| (name.parse().unwrap(), Amount::new(units)));
        assert_eq!(read(table).unwrap(), expected, "{table}");
    }
    for table in ["alice@1,1,250", "alice@1,1,000", "alice,1,050"] {
        assert!(read(table).unwrap_err().to_string().contains("has a comma between its digits"), "{table}");
    }
}

/// Reads a table whose accounts are at A, and whose lines are separated by `|`. Returns its rows in the same form.
fn rows_at_a(table: &str) -> Result<String, String> {
    let read = AccountSheet::read(table.replace('|', "\n").as_bytes(), &nodes(), Some("A".parse().unwrap()));
    let accounts = read.map_err(|error| error.to_string())?.accounts;
    Ok(accounts.iter().map(|(account, amount)| format!("{},{amount}", account.name())).collect::<Vec<_>>().join("|"))
}

#[test]
fn rows_of_sums_are_rejected_wherever_they_stand_and_all_are_named() {
    for (rows, first, others) in [
        ("a-1,25|a-2,30|Total Fitness,55", 4, ""),
        ("a-1,25|a-2,30|2,55", 4, ""),
        ("b-1,25|b-2,30|Berlin Total,55|b-3,40|Paris Total,40", 4, "6"),
        ("TOTAL,95|d-1,25|d-2,70", 2, ""),
        ("Summe Berlin,60|d-1,25|d-2,30|d-3,40", 2, ""),
        ("Anna,25|Ben,30|Total Berlin,55|Carl,5", 4, ""),
        ("Anna,25|Ben,30|Carl,5|Berlin Total,55|Dora,5", 5, ""),
        ("Anna,25|Berlin Ergebnis,1|Ben,30|Paris Ergebnis,2", 3, "5"),
        ("Ana,25|Rui,30|Soma,55|Eva,5", 4, ""),
        ("e-1,25|e-2,30|Berlin,55|e-3,1|e-4,2|Paris,3", 7, ""),
        ("Amani,17|Baraka,43|Imani,12|Zuri,8|Jumla,80", 6, ""),
    ] {
        let message = rows_at_a(&format!("card,amount|{rows}")).expect_err(rows);
        assert!(message.starts_with(&format!("line {first}: is this the sum of the rows")), "{rows}: {message}");
        assert_eq!(message.split_once("further such lines: ").map_or("", |(_, lines)| lines), others, "{rows}");
    }
}

#[test]
fn a_bare_label_with_another_amount_is_rejected() {
    for label in ["Total:", "Sous-total", "Total général", "Totale complessivo", "Общий итог", "Gesamtergebnis", "Sum"]
    {
        let message = rows_at_a(&format!("card,amount|c-1,25|c-2,30|c-3,40|{label},55")).unwrap_err();
        assert!(message.starts_with("line 5: ") && message.contains("the sum of the rows above is 95"), "{message}");
    }
}

#[test]
fn a_row_of_sums_may_have_its_label_in_the_first_column_and_a_count_below_the_cards() {
    let table = |last: &str| rows_at_a(&format!("customer,card,balance|Anna,1001,25|Ben,1002,30|{last}"));
    for last in ["Total,1003,55", "Subtotal,1,30", "Berlin Total,2,55"] {
        assert!(table(last).unwrap_err().starts_with("line 4: is this the sum of the rows above"), "{last}");
    }
    for last in ["Berlin Total,1003,40", "Total,'1003,55", "Carl,1003,55"] {
        assert!(table(last).is_ok(), "{last}");
    }
}

#[test]
fn an_amount_or_a_word_alone_makes_no_account_a_sum() {
    for rows in [
        "xmas-1,25|xmas-2,25|xmas-3,50",
        "KX7F3HJQ,10|AB2C4DEF,15|ZZ9Y8XWV,25|QQ1R2STU,50|MNPLKJHG,100",
        "gift-anna,25|gift-ben,25|gift-carl,50",
        "Anna,25|Ben,25|Carl,50",
        "card-1,25|card-2,25|shop,50|card-3,10",
        "total-1,25|total-2,25|total-3,50",
        "Anna,25|Total Fitness,25|Soma,100|Sum Ting,30|Summer,7|TotalEnergies,9|Gesamt Bau GmbH,8",
        "card-1,25|card-2,30|Total Fitness,10|lump-sum,90",
    ] {
        assert_eq!(rows_at_a(&format!("card,amount|{rows}")), Ok(rows.replace(' ', "-")));
    }
    assert_eq!(rows_at_a("a-1,25|a-2,30|'Total,55").unwrap(), "a-1,25|a-2,30|Total,55");
}

#[test]
fn card_numbers_that_were_rounded_to_the_same_number_are_no_duplicates_to_delete() {
    let message = rows_at_a("card,amount|6035710000000000,5|6035710000000000,5").unwrap_err();
    assert!(
        message.starts_with("line 3: line 2 has the same number, so a spreadsheet kept only 15 digits"),
        "{message}"
    );
}

#[test]
fn an_export_is_read_by_its_code_and_its_current_balance() {
    for table in [
        "Gift card code,Test mode card,Special terms,Currency,Current value,Created in order|X1,No,,EUR,25,Q7ZT3",
        "ID;Code;Customer name;Amount;Balance;Redeemed by|7;X1;Anna;50;25;#N/A",
        "#,GAN,Value,Uses|1,X1,25,3",
        "Code,Opening balance,Current balance|X1,50,25",
        "Name,Phone number,Balance|X1,+49 30 1,25",
        "code,type,kind,value|X1,card,amount,25",
        "Code,Balance,Message|X1,25,\"Dear Anna,||all the best\"",
        "Code,Balance,Message,Uses|X1,25,\"Dear Anna|all the best\",3",
    ] {
        assert_eq!(rows_at_a(table), Ok("X1,25".to_owned()), "{table}");
    }
    for (table, expected) in [
        (
            "Id,Last Characters,Customer Name,Balance|1,a1b2,Anna,25",
            "the account may be in any of \"Customer Name\", \"Id\",",
        ),
        (
            "Code,Amount,Amount left|X1,50,25",
            "line 1: the balance may be in any of \"Amount\", \"Amount left\"; name the",
        ),
        ("Code,Opening balance,Closing balance|X1,50,25", "the balance may be in any of \"Opening balance\","),
        ("Code,Value,Used|X1,50,25", "the balance may be in any of \"Value\", \"Used\""),
        ("Code,Initial value|X1,50", "or give --column account=TITLE --column balance=TITLE"),
        ("Code,Balance,Currency|X1,5,EUR|X2,5,USD", "line 3: X2@A: the currency is \"USD\", not \"EUR\""),
        ("Code,Balance,Expires|X1,4,50,", "line 2: \"4,50\" has a comma between its digits"),
        ("Code,Balance,Message|X1,25,\"5 inch|X2,30,x\"", "line 2: a quoted cell is not closed"),
    ] {
        let message = rows_at_a(table).expect_err(table);
        assert!(message.contains(expected), "{expected:?} is not in {message:?}");
    }
}

#[test]
fn an_issued_amount_is_not_loaded_beside_what_is_used_or_left() {
    for title in ["amountUsed", "balanceAmount", "Outstanding", "AMOUNTUSED", "Restwert", "Solde", "Spent to date"] {
        let message = rows_at_a(&format!("code,amount,{title}|X1,50,20|X2,10,|X3,30,30")).expect_err(title);
        let expected = format!("line 1: the balance may be in any of \"amount\", \"{title}\"; name the right one");
        assert!(message.starts_with(&expected), "{message}");
    }
    assert!(rows_at_a("code,amount,Debits|X1,50,-20|code,balance|X2,5").unwrap_err().starts_with("line 1: "));
    for table in [
        "code,amount,lastUsedAt,redeemedBy|X1,25,2026-01-31,Anna",
        "code,amount,Restaurant,Active,storeId,Price|X1,25,Luigi,1,3,20",
        "code,amount,Ticket,Betrag|X1,25,4711,25",
        "code,balance,Debits|X1,25,20",
    ] {
        assert_eq!(rows_at_a(table), Ok("X1,25".to_owned()), "{table}");
    }
}

#[test]
fn a_quoted_text_may_have_lines_with_numbers() {
    for note in ["Sent by post|Harbour Road, 18|Seaton", "To|Seaton, 18, left|UK", "To|Flat B,18|", "To|Seaton, 18"] {
        let table = format!("code,balance,note|card-1,25,\"{note}\"|card-2,3,");
        assert_eq!(rows_at_a(&table), Ok("card-1,25|card-2,3".to_owned()), "{table}");
    }
    let table = read("account,balance,note\nAnna Li@A,25,\"To\nHarbour Road, 18\nSeaton\"").unwrap();
    assert_eq!(table.warnings().collect::<Vec<_>>(), ["line 3 is read as a part of the text in quotes above it"]);
    for rows in ["Anna Li,25,\"5 inch|Ben Wu,30|Cy,4,7\"", "X1, 25, \"5 inch|X2, 30, 7\""] {
        assert!(rows_at_a(&format!("name,balance,note|{rows}")).unwrap_err().starts_with("line 2: a quoted cell"));
    }
}

#[test]
fn a_header_may_have_an_index_column_and_line_breaks() {
    for table in [
        ",card,amount|0,a-1,25|5,a-2,30",
        "Unnamed: 0,card,amount|2,a-1,25|3,a-2,30",
        "Report|\"Card|number\",\"Current|balance\"|a-1,25|a-2,30",
        "5\" cards|card,balance,\"Sold|by\"|a-1,25,Anna|a-2,30,Ben",
    ] {
        assert_eq!(rows_at_a(table), Ok("a-1,25|a-2,30".to_owned()), "{table}");
    }
    for table in [",name,balance|600012345678,Anna,25", "card,balance,\"note|a-1,25,x|a-2,30,5\"|a-3,1,"] {
        assert!(rows_at_a(table).is_err(), "{table}");
    }
}

#[test]
fn a_last_row_with_the_sum_is_rejected_if_its_name_has_another_form() {
    let table =
        |names: &str, last: &str| rows_at_a(&format!("card,amount|{},25|{last},50", names.replace('|', ",25|")));
    for names in ["6004711|6004712", "gift-1|gift-2", "Card 1|Card 2", "KX7F3HJQ|AB2C4DEF", "Anna Li|Ben", "ann|ben"] {
        for label in
            ["2 cards", "Balance at 31.12.2026", "Year-end balance", "May 2026", "Q4-2026", "FY26", "2026", "2枚"]
        {
            let message = table(names, label).expect_err(&format!("{names}: {label}"));
            assert!(message.starts_with("line 4: is this the sum"), "{names}: {label}: {message}");
            assert!(table(names, &format!("'{label}")).is_ok(), "{names}: {label}");
        }
    }

    for (names, last) in [
        ("998|999", "1000"),
        ("'0571|'0572", "1573"),
        ("Card 9|Card 10", "Card 11"),
        ("xmas-1|xmas-2", "easter-1"),
        ("user:ann|user:ben", "user:carl-2"),
        ("6004 7110 0001|6004 7110 0002", "6004 7110 0003"),
        ("9f1c-4e2a-77b0|03aa-41d9-c2fe", "5512-4096-beef"),
        ("Anna|Ben", "Anna-Lena van Dijk"),
        ("card-1@A|card-2@A", "treasury@A"),
    ] {
        assert!(table(names, last).is_ok(), "{names}: {last}");
    }

    let with_subtotals = rows_at_a("card,amount|a-1,1|a-2,2|2 cards,3|a-3,4|a-4,5|a-5,7|3 cards,16|5 cards,19");
    assert!(with_subtotals.unwrap_err().contains("is this the sum"));
}

#[test]
fn a_column_of_numbers_with_thousands_points_needs_an_apostrophe() {
    let message = rows_at_a("card;amount|6.004.711;12|16.004.712.000;20|Summe;32").unwrap_err();
    assert!(message.starts_with("line 2: ") && message.contains("Write 6004711 in"), "{message}");

    for rows in ["'6.004.711,12|'6.004.712,20", "100.001,12|100.002,20", "1.200.300,12|1.20.3,20"] {
        assert_eq!(rows_at_a(&format!("card,amount|{rows}")), Ok(rows.replace('\'', "")));
    }
}

#[test]
fn a_mask_of_hashes_is_neither_a_name_nor_a_comment() {
    for table in ["amount,card|5,####1234", "card,amount|6004####12,5", "a-1,5|####1234,6", "#### #### 12;6|a-1;5"] {
        assert!(rows_at_a(table).expect_err(table).contains("is a masked number"), "{table}");
    }
    for table in
        ["amount,card|5,#1234", "card,amount|'####1234,5", "\"'####1234\",5", "#####|#### North, 2026|#### 2026|1234,5"]
    {
        assert_eq!(rows_at_a(table), Ok("1234,5".to_owned()), "{table}");
    }
}

#[test]
fn a_weak_match_is_decided_by_the_names() {
    let ids = "V1StGXR8xZ5jdHi6BqmyT,25|ku-3Lq9ZtWc0aPe7RbN2s,25";
    assert!(rows_at_a(&format!("card,amount|{ids}|p8H_d4YvK1mQ7xTe0LzGa,50")).is_ok());
    assert!(rows_at_a(&format!("card,amount|{ids}|Year-end-balance-2026,50")).is_err());
    assert!(rows_at_a("card,amount|1001,25|1002,25|Outstanding,50|Number of cards,2").is_err());

    let cards: Vec<_> = (1..=20).map(|number| format!("gift-{number},25")).collect();
    assert!(rows_at_a(&format!("card,amount|gift-0,500|{}", cards.join("|"))).is_ok());
    assert!(rows_at_a(&format!("card,amount|Outstanding,500|{}", cards.join("|"))).is_err());
}

#[test]
fn an_amount_near_the_sum_of_many_rows_is_rejected_unless_it_is_round() {
    let cards: Vec<_> = (1..=20).map(|number| format!("gift-{number},{}", 490 + number)).collect();
    let with_last = |amount: u64| rows_at_a(&format!("card,amount|{}|gift-21,{amount}", cards.join("|")));
    assert!(with_last(10_013).unwrap_err().contains("20023 with \"gift-21\", and 10010 without it"));
    assert!(with_last(10_000).is_ok());
}

#[test]
fn the_output_of_psql_and_sqlcmd_is_read_without_its_rule_and_its_count() {
    for table in [
        "  card   | balance\n---------+---------\n ann@A   |      25\n bob@A   |       7\n(2 rows)\n\n",
        "card,balance\n----,-------\nann@A,25\nbob@A,7\n\n(2 rows affected)\n",
        "ann@A,25\nbob@A,7\n\n(2 Zeilen betroffen)\n",
        "Changed database context to 'shop'.\n\
         card   Sold by    balance\n\
         ------ ---------- -------\n\
         ann@A  Zoë Berg        25\n\
         bob@A                   7\n\n(2 rows affected)\n",
    ] {
        let table = read(table).unwrap_or_else(|error| panic!("{table:?}: {error}"));
        let rows: Vec<_> = table.accounts().iter().map(|(account, balance)| format!("{account}={balance}")).collect();
        assert_eq!(rows, ["ann@A=25", "bob@A=7"]);
    }
}

#[test]
fn a_row_gets_money_only_if_its_state_is_good_whatever_other_columns_say() {
    const GOOD: [&str; 4] = ["Active", "unused", "gültig", "oui"];
    const OTHERS: [&str; 8] = ["Blocked", "Frozen", "redeemed", "no", "pending", "", "not active", "Active (held)"];

    for seed in 0..200 {
        let mut entropy = crate::types::entropy::Entropy::from_seed(seed);
        let mut any = |words: &[&'static str]| words[usize::try_from(entropy.below(words.len() as u64)).unwrap()];
        let titles =
            [any(&["Design", "Reason", "Email status"]), any(&["Status", "Card state", "is_active", "Statut"])];

        let mut file = format!("card;{};amount;{}\n", titles[0], titles[1]);
        let mut expected = Vec::new();
        for number in 0..8 {
            let choices = [any(&GOOD), any(&OTHERS)];
            let state = any(&choices);
            file += &format!("card-{number}@A;{};5;{state}\n", any(&OTHERS));
            expected.push(if GOOD.contains(&state) { 5 } else { 0 });
        }

        let mut table = read(&file).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        assert_eq!(table.columns.title_of("state"), Some(titles[1]));

        table.withhold_inactive(|_| false).unwrap();
        let balances: Vec<_> = table.accounts().iter().map(|(_, balance)| balance.units()).collect();
        assert_eq!(balances, expected, "seed {seed}:\n{file}");
        assert_eq!(table.inactive.accounts().count(), expected.iter().filter(|balance| **balance == 0).count());
    }
}

#[test]
fn the_totals_beside_a_possible_sum_count_the_dead_cards() {
    let mut table = read("card,amount,status\n7001@A,10,active\n7002@A,20,blocked\n7003@A,30,blocked\n").unwrap();
    table.withhold_inactive(|_| false).unwrap();

    let warnings: Vec<_> = table.warnings().collect();
    assert!(
        warnings.iter().any(|text| text.contains("The total is 60 with") && text.contains("30 without it")),
        "{warnings:?}"
    );
}
