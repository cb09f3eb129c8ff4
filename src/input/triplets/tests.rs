use clap::{Args, FromArgMatches};

use super::*;

fn read(text: &str) -> Result<Vec<(String, String, u64)>, TripletError> {
    let exists = |account: AccountId| ["A", "B", "C"].contains(&account.name());
    let triplets = parse(text, exists, "A, B, C")?;
    Ok(triplets.iter().map(|t| (t.from.to_string(), t.to.to_string(), t.amount.units())).collect())
}

fn transfers(expected: &[(&str, &str, u64)]) -> Vec<(String, String, u64)> {
    expected.iter().map(|(from, to, amount)| ((*from).to_owned(), (*to).to_owned(), *amount)).collect()
}

fn error(text: &str) -> String {
    match read(text) {
        Ok(read) => panic!("{text:?} was read as {read:?}"),
        Err(error) => error.to_string(),
    }
}

#[test]
fn blanks_empty_lines_and_comments_are_allowed() {
    let text = "# opening 10\n(A, B, 4)\n\n  ( B ,A,5 )  # back\r\n(C,A,0)";
    let expected = transfers(&[("A", "B", 4), ("B", "A", 5), ("C", "A", 0)]);
    assert_eq!(read(&format!("\u{feff}{text}")), Ok(expected.clone()));
    assert_eq!(read(text), Ok(expected));
    assert_eq!(read(""), Ok(Vec::new()));
}

#[test]
fn a_carriage_return_alone_ends_a_line_and_its_comment() {
    let expected = transfers(&[("A", "B", 4), ("B", "C", 12), ("C", "A", 30)]);
    for text in [
        "# wages\r(A, B, 4)\r(B, C, 12)\r(C, A, 30)\r",
        "(A, B, 4) # wages\r(B, C, 12)\r\n(C, A, 30)\n",
        "(A, B, 4)\r\r\n(B, C, 12)\r\r\n(C, A, 30)\r\r\n\x1a",
    ] {
        assert_eq!(read(text), Ok(expected.clone()), "{text:?}");
    }
}

#[test]
fn tables_are_read_with_any_separator_header_and_order() {
    let expected = transfers(&[("A", "B", 4), ("B", "C", 12)]);
    for text in [
        "A,B,4\nB,C,12",
        "A;B;4\r\nB;C;12\r\n",
        "A\tB\t4\nB\tC\t12",
        "A B 4\n  B   C 12",
        "from,to,amount\nA,B,4\nB,C,12",
        "\"From\";\"To\";\"Amount\"\nA;B;4\n;;\nB;C;\"12\"",
        "AMOUNT\tTo Account\tfrom_account\n4\tB\tA\n12\tC\tB",
        "Note,From,To,Amount,,\n,A,B,4,,\n\"wages, \"\"May\"\" #2\",B,C,12,,\n,,,,,",
        "from,to,amount,note\nA,B,4\nB,C,12,M\u{fc}ller #3",
        ",A,B,4,\n,B,C,12,",
        "sep=;\nA;B;4\nB;C;12",
        "Transfers\n\"(A, B, 4)\",,\n\"(B, C, 12)\",,",
        "(A, B, 4)\n\n;;\n(B; C; 12);;",
        "(\"A\", \"B\", 4)\n('B', 'C', 12),",
        "\"(A\",\" B\",\" 4)\"\n\"(B\",\" C\",\" 12)\"",
        "(A,\tB,\t4)\nB,\tC,\t12",
        "from,to,amount\nA,B,4\nto,from,amount\nC,B,12",
        "from to amount\nA B 4\nB,C,12",
    ] {
        assert_eq!(read(text), Ok(expected.clone()), "{text:?}");
    }
}

#[test]
fn an_amount_that_could_mean_two_things_is_refused_with_the_remedy() {
    for (text, expected) in [
        ("A,B,1,000", "line 1: \"A,B,1,000\" is not a transfer; is its amount 1000?"),
        ("(A, B, 4)\n(B, C, 1,000)", "line 2: \"(B, C, 1,000)\" is not a transfer; is its amount 1000?"),
        ("A B 1 000 000", "is its amount 1000000?"),
        ("A;B;1,000", "line 1: \"1,000\" is not an amount; give a whole number of the smallest unit"),
        ("A,B,\"1,000\"", "write 1000"),
        ("A\tB\t1.000", "write 1000"),
        ("A;B;1 000", "write 1000"),
        ("from,to,amount,note\nA,B,1,000", "line 2: this may be 1 with the note \"000\", or \"1,000\"; write 1000,"),
        ("from,to,amount\nA,B,1,000", "line 2: \"1,000\" has a comma between its digits; write 1000"),
        ("A,B,4.00", "without a fraction"),
        ("A;B;4,5", "without a fraction"),
        ("A,B,(4)", "is negative"),
        ("A,B,4-", "is negative"),
        ("A,B,-4", "is negative"),
        (
            "from,to,amount,note\nA,B,4,50",
            "line 2: this may be 4 with the note \"50\", or \"4,50\"; write it without a comma",
        ),
        (
            "from,to,amount,note\nA,B,1,000.50 EUR",
            "line 2: this may be 1 with the note \"000.50 EUR\", or \"1,000.50 EUR\";",
        ),
        ("amount,reference,from,to\n1234,5,A,B", "line 2: this may be 1234 with the reference \"5\", or \"1234,5\";"),
        ("from,to,amount\nA,B,4,50", "line 2: \"4,50\" has a comma between its digits; write it without a comma"),
        ("A,B,4,50", "line 1: \"A,B,4,50\" is not a transfer; is its amount \"4,50\"?"),
        ("A,B,\u{20ac}4", "400, if that unit is a cent"),
        ("A,B,4 EUR", "400, if that unit is a cent"),
        ("A;B;\u{2212}250", "is negative"),
        ("A,B,1.5E+05", "all its digits"),
    ] {
        assert!(error(text).contains(expected), "{expected:?} is not in {:?}", error(text));
    }
}

#[test]
fn no_column_and_no_cell_is_ignored_silently() {
    for (text, expected) in [
        ("from,to,amount,currency\nA,B,4,USD", "line 2: this row has a currency, but the bank has no unit"),
        (
            "from,to,amount,date,invoice\nA,B,4,,",
            "line 1: unknown columns \"date\", \"invoice\"; delete them, or leave",
        ),
        ("from,to,amount (EUR)\nA,B,4", "line 2: the amounts are in EUR, but the bank has no unit"),
        ("from,to,amount,note\nA,B,€12,50", "€12,50"),
        ("from,to,amount,note\nA,B,EUR 1,250.00", "EUR 1,250.00"),
        ("from,to,amount,until\nA,B,4,2026-12-31", "each line is paid at once"),
        ("from,amount\nA,4", "line 1: there is no column to"),
        ("from,to,amount,Sum\nA,B,4,4", "line 1: 2 columns are amount"),
        ("from,to,amount\nA,B,4,rent", "line 2: the header names no column for cell 4, \"rent\""),
        ("from,to,amount,reference,reference\nA,B,4,1,2", "line 1: 2 columns are reference"),
        ("A,B,4,rent", "begin the file with a header such as from,to,amount,note"),
        ("from,to,amount\nA,,4", "line 2: \"A,,4\" is not a transfer; its cell to is empty"),
        ("note,from,to,amount\n#17,A,B,4", "line 2: this row begins with #, so it could be a comment or data"),
        ("reference,from,to,amount,note\n#1042,A,B,4", "line 2: this row begins with #"),
        ("reference;from;to;amount\n#1042;;B;4", "line 2: this row begins with #"),
        ("A,B,4,\"rent\nB,C,5\nC,A,6,\"", "line 1: a quoted cell is not closed"),
    ] {
        assert!(error(text).contains(expected), "{expected:?} is not in {:?}", error(text));
    }
}

#[test]
fn references_and_notes_may_contain_a_hash_sign_and_numbers() {
    let said = |text: &str| {
        let said = |line: Result<TripletLine, TripletError>| {
            let details = line.unwrap().details.unwrap();
            [details.reference, details.note].map(|text| text.unwrap_or_default().into_string())
        };
        Reader::new(text.as_bytes()).map(said).collect::<Vec<_>>()
    };
    for (text, expected) in [
        (
            "From,To,Amount,Reference,Note\nA,B,4,INV#1042,Nov\nA,B,4,INV#1043,Dec",
            [["INV#1042", "Nov"], ["INV#1043", "Dec"]],
        ),
        ("From;To;Amount;Reference #;Note\nA;B;4;#1042;2 # 3\nA;B;4;17;5", [["#1042", "2 # 3"], ["17", "5"]]),
        (
            "Reference,From,To,Amount,Note\n# November,,,,\n# wages\n\"#1\",A,B,4,\nR-2,A,B,4 # rent",
            [["#1", ""], ["R-2", ""]],
        ),
        ("from to amount reference\nA B 4 #1042\nA B 4 # rent for May", [["#1042", ""], ["", ""]]),
        ("from,to,amount,reference,note\nA,B,4,1042,\"50\"\nA,B,4,1st,50% off", [["1042", "50"], ["1st", "50% off"]]),
        (
            "from,to,amount,reference,note\n'A,'B,'4,'=5,'24 May\nA,B,4,''24-1,'tis",
            [["=5", "24 May"], ["'24-1", "'tis"]],
        ),
    ] {
        assert_eq!(said(text), expected, "{text}");
    }
}

#[test]
fn a_reference_that_a_spreadsheet_spoilt_is_refused() {
    for reference in ["1.23457E+15", "1,23457E+15", "#N/A", "#REF!"] {
        let message = error(&format!("from;to;amount;reference\nA;B;4;{reference}"));
        assert!(message.starts_with("line 2: a spreadsheet ") && message.contains(reference), "{message}");
    }
}

#[test]
fn metadata_that_a_spreadsheet_destroyed_is_rejected() {
    let file = |value: &str| format!("from;to;amount;reference;metadata.order\nA;B;4;R-1;{value}");
    for value in ["1.23457E+15", "#N/A"] {
        let message = error(&file(value));
        assert!(message.starts_with("line 2: a spreadsheet ") && message.contains(value), "{message}");
    }
    for value in ["'#N/A", "TRUE", "12.5", "2027-03-04"] {
        let text = file(value);
        let details = Reader::new(text.as_bytes()).next().unwrap().unwrap().details.unwrap();
        assert_eq!(details.metadata.get("order"), Some(value.trim_start_matches('\'')));
    }
}

#[test]
fn renaming_a_metadata_column_keeps_one_with_a_similar_key() {
    let text = "from,to,amount,metadata.ab,metadata.a_b,metadata.a-b\nA,B,4,x,y,z";
    let flags = ["run", "--column=metadata.shop=metadata.ab", "--column=metadata.team=metadata.a-b"];
    let matches = TableOptions::augment_args(clap::Command::new("run")).get_matches_from(flags);
    let mut reader = Reader::with_options(text.as_bytes(), TableOptions::from_arg_matches(&matches).unwrap());

    let details = reader.next().unwrap().unwrap().details.unwrap();
    assert_eq!(details.metadata.iter().collect::<Vec<_>>(), [("a_b", "y"), ("shop", "x"), ("team", "z")]);
}

#[test]
fn ignoring_a_metadata_column_keeps_one_with_a_similar_key() {
    let text = "from,to,amount,metadata.ab,metadata.a_b,metadata.team\nA,B,4,x,y,z";
    let ignored = vec!["metadata.ab".into(), "Metadata.Team".into()];
    let mut reader = Reader::with_options(text.as_bytes(), TableOptions { ignored, ..TableOptions::default() });

    let details = reader.next().unwrap().unwrap().details.unwrap();
    assert_eq!(details.metadata.iter().collect::<Vec<_>>(), [("a_b", "y")]);
}

#[test]
fn titles_above_a_header_and_totals_rows_are_skipped() {
    let expected = transfers(&[("A", "B", 4), ("B", "C", 12)]);
    for text in [
        "Payments November;;\nFrom;To;Amount\nA;B;4\nB;C;12\nTotal;;16",
        "Payments from May to June 2026\n# checked\n\nFrom,To,Amount\nA,B,4\nB,C,12\n,Sum,16",
        "Wages\nA,B,4\nFrom,To,Amount\nB,C,12\nTotal,2,16",
        "A,B,4\nB,C,12\nTotal,,16",
    ] {
        assert_eq!(read(text), Ok(expected.clone()), "{text:?}");
    }
    assert!(error("From,To,Amount\nA,B,4\nTotal,,5").contains("the sum of the rows above is 4"));
}

#[test]
fn a_title_and_a_header_in_another_language_are_named() {
    for (text, expected) in [
        ("Zahlungen;;\nVon;An;Betrag\nA;B;4", "if it is a title, and line 2 is the header, name its columns"),
        ("May\nA;B;4\nA;B\nFrom;To;Amount", "line 3: \"A;B\" is not a transfer"),
        (
            "Von;An;Betrag\nA;B;4",
            "line 1: \"Von;An;Betrag\" is not a transfer; if it is the header, name its columns from, to,",
        ),
        ("Konto 1;Konto 2;Betrag\nA;B;4", "name its columns from, to, amount"),
        ("A;B;EUR 4", "line 1: \"EUR 4\" is not an amount"),
        ("De\tÀ\tMontant\tMotif\nA\tB\t4\tx", "name its columns from, to, amount"),
        ("出金,入金,金額\nA,B,4", "name its columns from, to, amount"),
        ("# to, from, amount\nB,A,4", "line 1: this header is a comment; delete the # before it"),
        // The advice is never to delete a row that could be a payment.
        ("A,B,4.50\nfrom,to,amount\nA,B,4", "line 1: \"4.50\" is not an amount"),
    ] {
        assert!(error(text).contains(expected), "{expected:?} is not in {:?}", error(text));
    }
}

#[test]
fn the_first_wrong_line_is_named_with_what_to_do() {
    assert!(error("(A, B, 4)\nA to B 4").starts_with("line 2: \"A to B 4\" is not a transfer; write one per line"));
    assert!(error("(A, B)").contains("is not a transfer"));
    assert!(error("(A, B, 4) (B, C, 5)").contains("is not a transfer"));
    assert!(error("\n\n(A, D, 4)").starts_with("line 3: there is no account D; this bank has A, B, C"));
    for name in ["card-7", "919108f7-52d1-4320-9bac-f847db4148a8"] {
        assert!(error(&format!("A,{name},4")).contains("An account needs its site, so write"), "{name}");
    }
    assert!(error("(A, B, 99999999999999999999)").contains("is larger than"));
    assert!(error("(A, B, 4.5)").contains("give a whole number"));
    assert!(error("(A, , 4)").contains("a name is empty"));
}

#[test]
fn the_columns_reference_note_and_for_say_why_a_transfer_is_made() {
    let id = "01ARZ3NDEKTSV4RRFFQ69G5FAV";
    let text = format!(
        "Reference;From;To;Amount;Notes;For;Memo\n R-1 ;A;B;4;\"rent; May\";;x\n;B;A;1;;{id};\n{:65};A;B;4;;;\n",
        "R"
    )
    .replace("  ", "RR");
    let lines: Vec<_> = Reader::new(text.as_bytes()).map(|line| line.unwrap().details).collect();
    let details =
        |reference, note, refund: Option<&str>| Details::new(reference, note, refund.map(|id| id.parse().unwrap()));
    assert_eq!(lines[..2], [details("R-1", "rent; May", None), details("", "", Some(id))]);
    assert!(lines[2].as_ref().is_err_and(|error| error.to_string().contains("the limit is 64")), "{:?}", lines[2]);
}

#[test]
fn tabs_and_blanks_may_be_mixed_in_a_triplet() {
    let read = |text| parse(text, |_| true, "").unwrap();
    assert_eq!(read("A B\t4\nA\t\tB 4\n(A\tB 4)"), read("A B 4\nA B 4\nA B 4"));
}

#[test]
fn undecodable_bytes_reject_a_file_only_if_a_used_text_is_not_ascii() {
    let read = |bytes: &[u8]| Reader::new(bytes).collect::<Result<Vec<_>, _>>().map_err(|error| error.to_string());
    for (bytes, expected) in [
        (&b"from,to,amount,note\nA,B,4,caf\xe9"[..], "line 2: \"caf\u{fffd}\" has bytes"),
        (b"from,to,amount,R\xe9f\nA,B,4,R-1", "line 1: \"from,to,amount,R\u{fffd}f\" has bytes"),
        (b"from,to,amount,note\nA,B,4,caf\xc3\xa9\n# caf\xe9", "line 2: \"café\" may be misread, because line 3"),
        (b"A,B,4\nM\xfcller,B,4", "line 2: \"M\u{fffd}ller,B,4\" has bytes"),
        (b"A\0 \0B\0 \x004\0", "line 1: "),
    ] {
        let message = read(bytes).unwrap_err();
        assert!(message.starts_with(expected) && message.contains("--encoding windows-1252"), "{message}");
    }
    assert!(read("from,to,amount,note,text\nA,B,4,café,\u{fffd}".as_bytes()).is_ok(), "it is valid UTF-8");
    assert!(!read(b"from,to,amount,text\nA,B,ten,M\xfcller").unwrap_err().contains("encoding"));
    let lines = read(b"from,to,amount,text\nA,B,4,M\xfcller\n\nB,C,12 # M\xfcller\n").unwrap();
    assert_eq!(lines.iter().map(|line| line.number).collect::<Vec<_>>(), [2, 4]);
    assert!(read(b"PK\x03\x04...").unwrap_err().starts_with("line 1: this is a workbook"));
}

#[test]
fn a_file_without_end_is_read_in_bounded_memory_and_ends_at_its_first_error() {
    let rows = std::io::Read::chain(std::io::repeat(b'\n').take(100_000), &b"A B 4\nA B\nA B 5\n"[..]);
    let mut reader = Reader::new(rows);
    assert_eq!(reader.next().unwrap().unwrap().number, 100_001);
    assert_eq!(reader.next().unwrap().unwrap_err().line, 100_002);
    assert!(reader.next().is_none());
    assert!(Reader::new(std::io::repeat(b'A')).next().unwrap().unwrap_err().to_string().contains("longer than 64 KiB"));
}

#[test]
fn the_error_of_a_formula_is_neither_an_empty_cell_nor_a_comment() {
    for (text, expected) in [
        ("from,to,amount\nA,B,#DIV/0!", "line 2: a spreadsheet wrote \"#DIV/0!\" instead of cell 3"),
        ("from;to;amount;note\nA;B;#WERT!;rent", "line 2: a spreadsheet wrote \"#WERT!\" instead of cell 3"),
        ("from,to,amount\n#N/A,B,4", "line 2: a spreadsheet wrote \"#N/A\" instead of cell 1"),
        ("from,to,amount,at,reference\nA,B,4,#N/A,R-1", "line 2: a spreadsheet wrote \"#N/A\" instead of cell 4"),
        ("A;B;4\n#¡REF!;B;4", "line 2: a spreadsheet wrote \"#¡REF!\" instead of cell 1"),
        ("A\tB\t#####", "line 1: a spreadsheet wrote \"#####\" instead of cell 3"),
    ] {
        assert!(error(text).starts_with(expected), "{}", error(text));
    }
    for text in
        ["#TODO!\n#####\n#####,,\nA,B,4 #PAID!", "A B 4 #PAID!", "A,B,4,#Really?", "from,to,amount,note\nA,B,4,#N/A"]
    {
        assert_eq!(read(text), Ok(transfers(&[("A", "B", 4)])), "{text:?}");
    }
}

#[test]
fn an_apostrophe_before_the_words_of_a_note_stays() {
    for (cell, note) in [("'90s night", "'90s night"), ("'t Hoekje", "'t Hoekje"), ("'=1+1", "=1+1"), ("'007", "007")] {
        let file = format!("from,to,amount,note\nA,B,4,{cell}");
        let line = Reader::new(file.as_bytes()).next().unwrap().unwrap();
        assert_eq!(line.details.unwrap().note.as_deref(), Some(note));
    }
}

#[test]
fn below_a_header_a_quoted_note_may_have_line_breaks() {
    let text = "note,from,to,amount\n\"To\nHarbour Road, 18\",A,B,4\n,B,C,5";
    let lines: Vec<_> = Reader::new(text.as_bytes()).map(Result::unwrap).collect();
    assert_eq!((&lines[0].details, lines[1].number), (&Details::new("", "To Harbour Road, 18", None), 4));
    assert!(error("from,to,amount,note\nA,B,4,\"rent\nB,C,5\nC,A,6,7\"").starts_with("line 2: a quoted cell"));
}

#[test]
fn below_a_header_commas_or_spaces_separate_the_payers_in_a_cell() {
    let payers = |cell: &str| {
        let options = TableOptions { allows_lists: true, ..TableOptions::default() };
        let text = format!("from,to,amount\n{cell},B,4");
        let line = Reader::with_options(text.as_bytes(), options).next().unwrap().ok()?;
        Some(line.lists.unwrap()[0].to_string())
    };
    for cell in ["\"promo@A,ann@A\"", "\"promo@A, ann@A\"", "promo@A ann@A", "\"promo@A  ann@A\""] {
        assert_eq!(payers(cell).as_deref(), Some("promo@A,ann@A"), "{cell}");
    }
    assert_eq!(payers("A lee@A"), None);
}

#[test]
fn a_file_without_amounts_may_have_comments() {
    let read = |text: &str| {
        let options = TableOptions { lacks_amounts: true, allows_lists: true, ..TableOptions::default() };
        let pair = |line: TripletLine| format!("{} {}", line.triplet.from, line.triplet.to);
        let pairs = Reader::with_options(text.as_bytes(), options).map(|line| line.map(pair));
        pairs.collect::<Result<Vec<_>, _>>().map_err(|error| error.to_string())
    };
    for text in [
        "# ended in May\nA,B\n  # and this\nB,C,",
        "# from, to\nA B # goes from the card to the shop\n(B, C)",
        "# May\nfrom,to\n# first\nA,B # from, to\nB,C",
    ] {
        assert_eq!(read(text), Ok(vec!["A B".to_owned(), "B C".to_owned()]), "{text:?}");
    }
    assert!(read("# to, from\nA,B").unwrap_err().contains("this header is a comment"));
    assert!(read("A,B\n#N/A,B").unwrap_err().starts_with("line 2: "));
}

#[test]
fn an_index_column_is_left_out_unless_it_may_have_the_references() {
    for text in [",from,to,amount\n0,A,B,4", ",Unnamed: 0,from,to,amount\n0,7,A,B,4"] {
        assert_eq!(read(text), Ok(transfers(&[("A", "B", 4)])), "{text:?}");
    }
    assert!(error(",from,to,amount\n100123,A,B,4").contains("Give that column the title reference"));
}
