use std::io::Write as _;

use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

use super::size::too_many_cells;
use super::*;
use crate::input::account_sheet::AccountSheet;
use crate::types::NodeId;

fn zipped(members: &[(&str, &str)]) -> Vec<u8> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, content) in members {
        zip.start_file(*name, SimpleFileOptions::default().compression_method(CompressionMethod::Stored)).unwrap();
        zip.write_all(content.as_bytes()).unwrap();
    }
    zip.finish().unwrap().into_inner()
}

/// Returns a workbook with these rows in its two sheets. Its style 1 is a date.
fn xlsx(is_1904: bool, first: &str, second: &str) -> Vec<u8> {
    let relation = |id, kind, target| {
        let kinds = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
        format!(r#"<Relationship Id="{id}" Type="{kinds}/{kind}" Target="{target}"/>"#)
    };
    let sheets = relation("a", "worksheet", "worksheets/a.xml") + &relation("b", "worksheet", "worksheets/b.xml");
    let workbook = format!(
        r#"<workbook><workbookPr date1904="{}"/><sheets><sheet name="Cards" r:id="a"/><sheet name="Other" r:id="b"/></sheets></workbook>"#,
        u8::from(is_1904)
    );
    zipped(&[
        (
            "_rels/.rels",
            &format!("<Relationships>{}</Relationships>", relation("w", "officeDocument", "xl/workbook.xml")),
        ),
        ("xl/_rels/workbook.xml.rels", &format!("<Relationships>{sheets}</Relationships>")),
        ("xl/workbook.xml", &workbook),
        ("xl/styles.xml", r#"<styleSheet><cellXfs><xf numFmtId="0"/><xf numFmtId="14"/></cellXfs></styleSheet>"#),
        ("xl/worksheets/a.xml", &format!("<worksheet><sheetData>{first}</sheetData></worksheet>")),
        ("xl/worksheets/b.xml", &format!("<worksheet><sheetData>{second}</sheetData></worksheet>")),
    ])
}

/// Returns a row of an `.xlsx` file. A cell is XML, a number, or a text.
fn row(cells: &[&str]) -> String {
    let cell = |cell: &&str| match cell.parse::<f64>() {
        _ if cell.starts_with('<') => (*cell).to_owned(),
        Ok(_) => format!("<c><v>{cell}</v></c>"),
        Err(_) => format!(r#"<c t="inlineStr"><is><t>{cell}</t></is></c>"#),
    };
    format!("<row>{}</row>", cells.iter().map(cell).collect::<String>())
}

fn ods(rows: &str) -> Vec<u8> {
    let content = format!(
        r#"<office:document-content><table:table table:name="Cards">{rows}</table:table></office:document-content>"#
    );
    let mimetype = "application/vnd.oasis.opendocument.spreadsheet";
    zipped(&[("mimetype", mimetype), ("META-INF/manifest.xml", "<manifest/>"), ("content.xml", &content)])
}

fn record(kind: u16, data: &[u8]) -> Vec<u8> {
    [&kind.to_le_bytes()[..], &u16::try_from(data.len()).unwrap().to_le_bytes(), data].concat()
}

/// Returns an `.xls` file whose first column shows one shared text in so many rows. Each row has this further record.
fn xls(text: &str, rows: u16, second_cell: Option<(u16, &[u8])>) -> Vec<u8> {
    let begin = record(0x809, &[0, 6, 0, 0, 0, 0, 0, 0]);
    let end = record(0x0a, &[]);
    let (head, tail) = text.as_bytes().split_at(text.len() / 2);
    let length = u16::try_from(text.len()).unwrap().to_le_bytes();
    let texts = [
        record(0xfc, &[&[1, 0, 0, 0, 1, 0, 0, 0][..], &length, &[0], head].concat()),
        record(0x3c, &[&[0], tail].concat()),
    ];
    let globals = |sheet_at: u32| {
        let sheet = record(0x85, &[&sheet_at.to_le_bytes()[..], &[0, 0, 1, 0, b'S']].concat());
        [begin.clone(), sheet, texts.concat(), end.clone()].concat()
    };
    let mut stream = [globals(globals(0).len().try_into().unwrap()), begin.clone()].concat();
    for row in (0..rows).map(u16::to_le_bytes) {
        stream.extend(record(0xfd, &[&row[..], &[0; 8]].concat()));
        stream.extend(
            second_cell.iter().flat_map(|(kind, data)| record(*kind, &[&row[..], &[1, 0, 0, 0], data].concat())),
        );
    }
    stream.extend(&end);
    let mut file = cfb::CompoundFile::create(Cursor::new(Vec::new())).unwrap();
    file.create_stream("Workbook").unwrap().write_all(&stream).unwrap();
    file.into_inner().into_inner()
}

fn text(file: Vec<u8>, sheet: Option<&str>) -> Result<String, String> {
    let options = TableOptions { sheet: sheet.map(str::to_owned), ..TableOptions::default() };
    Ok(std::io::read_to_string(as_text(Box::new(Cursor::new(file)), &options)?.0).unwrap())
}

/// Returns the accounts of a workbook, or the error.
fn accounts(file: Vec<u8>) -> Result<String, String> {
    let home: NodeId = "A".parse().unwrap();
    let table = AccountSheet::read_workbook(file, &[home].into(), false)?;
    Ok(table.accounts().iter().map(|(account, balance)| format!("{account}={balance} ")).collect())
}

#[test]
fn a_date_is_taken_from_its_value_in_both_systems() {
    for (is_1904, day) in [(false, 46_477), (true, 45_015)] {
        let cells = ["", ".5", ".99999999"].map(|time| format!(r#"<c s="1"><v>{day}{time}</v></c>"#));
        let file = xlsx(is_1904, &row(&cells.each_ref().map(String::as_str)), "");
        assert_eq!(text(file, None).unwrap(), "2027-03-31 00:00:00;2027-03-31 12:00:00;2027-03-31 23:59:59");
    }
    let cell = r#"<table:table-cell office:value-type="date" office:date-value="2027-03-31"/>"#;
    assert_eq!(text(ods(&format!("<table:table-row>{cell}</table:table-row>")), None).unwrap(), "2027-03-31 00:00:00");
}

#[test]
fn a_number_has_15_digits_and_no_point_that_could_mark_thousands() {
    let file = xlsx(false, &row(&["3.3000000000000003", "1.125", "5.711E3", "123456789012345"]), "");
    assert_eq!(text(file, None).unwrap(), "3.3;1.1250;5711;123456789012345");
    assert_eq!(accounts(xls("card-1", 1, Some((0x203, &25_f64.to_le_bytes())))).unwrap(), "card-1@A=25 ");
}

#[test]
fn a_row_becomes_the_line_of_its_number_and_keeps_its_texts() {
    let rows = row(&["# cards"]) + &row(&["a;b", "say \"x\"", "two\nlines"]).replace("<row>", r#"<row r="4">"#);
    assert_eq!(text(xlsx(false, &rows, ""), None).unwrap(), "# cards\n\n\n\"a;b\";\"say \"\"x\"\"\";two lines");
}

#[test]
fn a_cell_without_a_usable_value_is_named_unless_its_column_is_left_out() {
    let header = row(&["card", "balance", "remarks of the shop"]);
    for (cell, message) in [
        ("1234567890123456", "keeps only 15 digits"),
        (r#"<c t="e"><v>#N/A</v></c>"#, "has the error #N/A"),
        ("<c><f>1+1</f><v/></c>", "has a formula without a value"),
    ] {
        for (rows, place) in [
            (header.clone() + &row(&[cell, "5"]), "line 2: the cell A2 "),
            (header.clone() + &row(&["card-1", cell]), "line 2: the cell B2 "),
            (row(&["card-1", cell]), "line 1: the cell B1 "),
        ] {
            let error = accounts(xlsx(false, &rows, "")).unwrap_err();
            assert!(error.starts_with(place) && error.contains(message), "{error}");
        }
        let left_out = header.clone() + &row(&["card-1", "<c><f>2+3</f><v>5</v></c>", cell]);
        assert_eq!(accounts(xlsx(false, &left_out, "")).unwrap(), "card-1@A=5 ");
    }
    // The formula is the number 1, and its result an empty text.
    let formula = [3, 0, 0, 0, 0, 0, 0xff, 0xff, 0, 0, 0, 0, 0, 0, 3, 0, 0x1e, 1, 0];
    let in_ods = ods(r#"<table:table-row><table:table-cell table:formula="of:=1"/></table:table-row>"#);
    for file in [xls("card-1", 1, Some((6, &formula))), in_ods] {
        assert!(accounts(file).unwrap_err().contains("has a formula without a value"));
    }
}

#[test]
fn several_sheets_with_rows_need_a_name() {
    let file = || xlsx(false, &row(&["first"]), &row(&["second"]));
    assert!(text(file(), None).unwrap_err().contains(r#"name one of "Cards", "Other" with --sheet"#));
    assert_eq!(text(file(), Some("other")).unwrap(), "second");
    assert!(text(file(), Some("Third")).unwrap_err().contains("no sheet \"Third\""));
    assert_eq!(text(xlsx(false, "<row><c/></row>", &row(&["second"])), None).unwrap(), "second");
    assert!(text(b"A,B,4".to_vec(), Some("Cards")).unwrap_err().contains("not a workbook"));
}

#[test]
fn a_small_file_that_would_fill_the_memory_is_refused() {
    let repeated = |rows: u32, columns: u32, cell: &str| {
        let cell = format!(r#"<table:table-cell table:number-columns-repeated="{columns}" {cell}/>"#);
        format!(r#"<table:table-row table:number-rows-repeated="{rows}">{cell}</table:table-row>"#)
    };
    let number = r#"office:value="1""#;
    assert_eq!(text(ods(&repeated(1_000_000, 90, number)), None), Err(too_many_cells()));
    let long_text = format!(r#"office:string-value="{}""#, "x".repeat(1_000));
    assert_eq!(text(ods(&repeated(1_000_000, 1, &long_text)), None), Err(too_large()));
    assert_eq!(text(xls(&"x".repeat(16_000), 9_000, None), None), Err(too_large()));
    // Spreadsheets end a sheet with its empty cells.
    assert_eq!(text(ods(&(repeated(1, 2, number) + &repeated(1_048_575, 16_384, ""))), None).unwrap(), "1;1");
}

#[test]
fn a_file_in_another_format_is_named() {
    let compound_file = |stream: &str| {
        let mut file = cfb::CompoundFile::create(Cursor::new(Vec::new())).unwrap();
        file.create_stream(stream).unwrap().write_all(&record(0x2f, &[1, 0])).unwrap();
        file.into_inner().into_inner()
    };
    let utf_16: Vec<u8> = "\u{feff}<html><body>".encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (file, format) in [
        (b"\n<TABLE border=1><tr><td>Card</td>".to_vec(), "a web page (HTML)"),
        (utf_16, "a web page (HTML)"),
        (b"<?xml version=\"1.0\"?>\n<Workbook><Table>".to_vec(), "an XML file"),
        (b"MIME-Version: 1.0\n".to_vec(), "MHTML"),
        (zipped(&[("cards.csv", "card-1,5")]), "a zip archive"),
        (zipped(&[("_rels/.rels", ""), ("xl/workbook.bin", "")]), ".xlsb"),
        (zipped(&[("content.xml", ""), ("META-INF/manifest.xml", "<manifest:encryption-data/>")]), "password"),
        (compound_file("EncryptedPackage"), "password"),
        (compound_file("Workbook"), "password"),
        (compound_file("WordDocument"), ".doc"),
    ] {
        let error = text(file, None).unwrap_err();
        assert!(error.starts_with("this is ") && error.contains(format), "{error}");
    }
    assert!(text(b"<Cafe Luna>\ncard,balance".to_vec(), None).is_ok());
}

#[test]
fn only_a_sum_of_the_cells_above_marks_a_totals_row() {
    let above = |row| Formula::SumAbove { row };
    for (formula, expected) in [
        ("SUM(B2:B5)", above(4)),
        ("of:=SUM([.B2:.B5])", above(4)),
        ("of:=SUM([$Cards.B2:.B5])", above(4)),
        ("ROUND(sum($B$2:$B$5),2)", above(4)),
        ("SUM(Cards!B2:B5)-D1", above(4)),
        ("SUMIF(A2:A5,A1,B2:B5)", above(4)),
        ("SUM(B2:OFFSET(B6,-1,0))", above(1)),
        ("B2+B3", above(1)),
        ("B5+$B$1", above(0)),
        ("SUBTOTAL(109,Cards[Left])", Formula::NamedSum),
        ("SUM(C6:E6)", Formula::Other),
        ("SUM(OldCards!B2:B5)", Formula::Other),
        ("SUM('Q1 sales'!B2:B5)", Formula::Other),
        ("of:=SUM([$Sales.B2:.B5])", Formula::Other),
        ("SUM(Cards[[#This Row],[May]:[June]])", Formula::Other),
        ("SUM(1,2)", Formula::Other),
        ("B5+5", Formula::Other),
    ] {
        assert_eq!(Formula::parse(formula, Position::parse("B6").unwrap(), "Cards"), expected, "{formula}");
    }
}

#[test]
fn a_damaged_workbook_gets_an_error() {
    // The number of the second row stands where a list of merged cells has its length.
    assert!(text(xls("card-1", 2, Some((0xe5, &[]))), None).unwrap_err().contains("merged cells is truncated"));
    for file in [xlsx(false, &row(&["card-1", "5"]), ""), ods(""), xls("card-1", 1, None)] {
        for length in [4, 100, file.len() / 2] {
            assert!(text(file[..length].to_vec(), None).unwrap_err().contains("no workbook that can be read"));
        }
    }
}
