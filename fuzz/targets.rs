//! Readers of untrusted bytes, with one function for each corpus. No input may cause a panic. Accepted input must be
//! the same after it is written and read again, and error messages must not contain anything that a terminal executes.
#![allow(dead_code)]

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io::{Cursor, Read, Write as _};
use std::path::Path;
use std::time::Duration;

use paxos_banking::cli;
use paxos_banking::cli::shell::{self, Grammar};
use paxos_banking::effect::Slot;
use paxos_banking::history::{self, History};
use paxos_banking::input::access_file;
use paxos_banking::input::account_sheet::AccountSheet;
use paxos_banking::input::genesis_file;
use paxos_banking::input::triplets::{self, Triplet};
use paxos_banking::ledger::{Block, Genesis, Metadata};
use paxos_banking::paxos::Message;
use paxos_banking::store::Head;
use paxos_banking::store::record::{self, Horizon, Kind, LogBatch, Peer, RefusedBatch, StoreIdentity};
use paxos_banking::types::codec;
use paxos_banking::types::text::printable;
use paxos_banking::types::text_file::TextReader;
use paxos_banking::types::{AccountId, Amount, Epoch};
use paxos_banking::wire::client::{Call, Reply};
use paxos_banking::wire::frame::{FrameLimits, read_value};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A function that checks a reader with any bytes. It panics if it finds a fault.
type Target = fn(&[u8]);

/// All targets, by the name of their corpus.
pub const ALL: [(&str, Target); 16] = [
    ("calls", calls),
    ("replies", replies),
    ("messages", messages),
    ("frames", frames),
    ("records", records),
    ("triplets", triplets),
    ("access", access),
    ("config", config),
    ("genesis", genesis),
    ("texts", texts),
    ("accounts", accounts),
    ("workbooks", workbooks),
    ("histories", histories),
    ("exports", exports),
    ("commands", commands),
    ("metadata", metadata),
];

/// Checks that a message has no line breaks and no invisible characters.
fn assert_printable(message: &str) {
    assert_eq!(printable(message), message);
}

fn check_round_trip<T: Serialize + DeserializeOwned + PartialEq + Debug>(data: &[u8]) {
    let value = match codec::decode::<T>(data) {
        Ok(value) => value,
        Err(error) => return assert_printable(&error.to_string()),
    };
    let mut bytes = Vec::new();
    codec::encode_into(&mut bytes, &value);
    assert_eq!(codec::decode::<T>(&bytes).ok(), Some(value));
}

/// Reads a call without its length, as a node does at its client port.
pub fn calls(data: &[u8]) {
    check_round_trip::<Call>(data);
    assert_eq!(Call::from_bytes(data).ok(), codec::decode(data).ok(), "with serde and without");
}

/// Reads a reply without its length, as a client does.
pub fn replies(data: &[u8]) {
    check_round_trip::<Reply>(data);
    assert_eq!(Reply::from_bytes(data).ok(), codec::decode(data).ok(), "with serde and without");
}

/// Reads a message without its length, as a node does at its peer port.
pub fn messages(data: &[u8]) {
    check_round_trip::<Message>(data);
}

/// Reads all frames of a client's connection.
pub fn frames(data: &[u8]) {
    let second = Duration::from_secs(1);
    let limits = FrameLimits { bytes_max: 1 << 16, idle: second, finish: second };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().expect("a runtime");
    runtime.block_on(async {
        let mut from = data;
        while read_value::<Call>(&mut from, &limits).await.is_ok() {}
    });
}

/// Reads a stored record, and the payload of a record whose checksum is correct. The first byte selects the kind of the
/// payload.
pub fn records(data: &[u8]) {
    assert!(record::decode::<Head>("head", Kind::Head, data).is_err() || data.len() > 18, "a record has a header");
    let Some((kind, payload)) = data.split_first() else { return };
    match kind % 10 {
        0 => check_round_trip::<Genesis>(payload),
        1 => check_round_trip::<Block>(payload),
        2 => check_round_trip::<LogBatch>(payload),
        3 => check_round_trip::<RefusedBatch>(payload),
        4 => check_round_trip::<Head>(payload),
        5 => check_round_trip::<StoreIdentity>(payload),
        6 => check_round_trip::<Slot>(payload),
        7 => check_round_trip::<Peer>(payload),
        8 => check_round_trip::<Horizon>(payload),
        _ => check_round_trip::<Epoch>(payload),
    }
}

/// Reads lines of `key=value` as stored metadata, as the pairs of a caller, and as the columns of a file.
pub fn metadata(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let mut stored = Vec::new();
    codec::encode_into(&mut stored, &text);
    let lines = |metadata: &Metadata| metadata.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>();
    if let Ok(metadata) = codec::decode::<Metadata>(&stored) {
        assert_eq!(lines(&metadata).join("\n"), text, "stored text is read unchanged");
    }

    let pairs: Vec<_> = text.split('\n').map(|line| line.split_once('=').unwrap_or((line, ""))).collect();
    match Metadata::new(pairs.clone()) {
        Ok(metadata) => {
            assert_eq!(metadata.iter().count(), pairs.len(), "no pair is dropped or added");
            assert_eq!(Metadata::new(metadata.iter()).as_ref(), Ok(&metadata), "a stored value can be searched");
            stored.clear();
            codec::encode_into(&mut stored, &metadata);
            assert_eq!(codec::decode::<Metadata>(&stored).ok(), Some(metadata));
        }
        Err(error) => assert_printable(&error.to_string()),
    }

    let titles: String = pairs.iter().map(|(key, _)| format!(";metadata.{key}")).collect();
    let cells: String = pairs.iter().map(|(_, value)| format!(";{value}")).collect();
    triplets(format!("from;to;amount{titles}\nA;B;1{cells}").as_bytes());
}

/// Reads a file of transfers.
pub fn triplets(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let read = match triplets::parse(&text, |_| true, "") {
        Ok(read) => read,
        Err(error) => return assert_printable(&error.to_string()),
    };
    let written: String =
        read.iter().map(|Triplet { from, to, amount, .. }| format!("({from}, {to}, {amount})\n")).collect();
    assert_eq!(triplets::parse(&written, |_| true, "").as_ref(), Ok(&read));
    let row = |Triplet { from, to, amount, .. }: &Triplet| format!("\"{amount}\";{to};{from};\r");
    let table: String = read.iter().map(row).collect();
    assert_eq!(triplets::parse(&format!("AMOUNT;To;from\r{table}"), |_| true, ""), Ok(read));
}

/// Reads a text. Its lines must not depend on the size of the parts that arrive, nor on the encoding in UTF-8 or
/// UTF-16.
pub fn texts(data: &[u8]) {
    let read = |input: &mut dyn Read| {
        let (mut reader, mut lines) = (TextReader::new(input, 1 << 16), Vec::new());
        loop {
            match reader.next_line() {
                Ok(Some(line)) => lines.push((line.number(), line.text().is_ok(), line.bytes().to_vec())),
                Ok(None) => return lines,
                Err(error) => {
                    assert_printable(&error.to_string());
                    return lines;
                }
            }
        }
    };
    read(&mut &*data);
    let text = format!("\u{feff}{}", String::from_utf8_lossy(data).replace('\0', ""));
    let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<_>>();
    let lines = read(&mut text.as_bytes());
    for encoded in [text.clone().into_bytes(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
        assert_eq!(read(&mut &*encoded), lines);
        assert_eq!(read(&mut ByteByByte(&encoded)), lines);
    }
}

struct ByteByByte<'a>(&'a [u8]);

impl Read for ByteByByte<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        let length = buffer.len().min(1);
        self.0.read(&mut buffer[..length])
    }
}

/// Reads a table of customers. An accepted table must give a valid genesis file, and the same bank if a shop exports it.
pub fn accounts(data: &[u8]) {
    let nodes = ["A", "B", "C"].map(|name| name.parse().expect("a name")).into();
    let table = match AccountSheet::read(data, &nodes, None) {
        Ok(table) => table,
        Err(error) => return assert_printable(&error.to_string()),
    };
    let written = table.toml(&nodes);
    assert_eq!(genesis_file::parse(Path::new("genesis.toml"), &written), Ok(table.genesis(&nodes).expect("a bank")));
    let genesis = table.genesis(&nodes).expect("a bank");
    let row = |(account, amount): (&AccountId, &Amount)| format!("card;'{account};\"two\nlines\";{amount};value\n");
    let rows: String = genesis.opening().iter().map(row).collect();
    let export = format!("Name;Gift card code;Message;Balance (cents);Amount\n{rows}");
    let read = AccountSheet::read(export.as_bytes(), &nodes, None).expect("an export");
    assert_eq!(read.genesis(&nodes), Ok(genesis));
}

/// Reads a workbook of accounts. The first byte selects its format, and the rest is its content without the container,
/// whose checksums would stop nearly every change: the styles and the sheet of an `.xlsx` file with a NUL between them,
/// the content of an `.ods` file, or the records of an `.xls` file. After any other byte, the rest is a whole file.
pub fn workbooks(data: &[u8]) {
    let Some((format, content)) = data.split_first() else { return };
    let file = match format {
        b'x' => xlsx(content),
        b'o' => zipped(&[("mimetype", b"spreadsheet"), ("content.xml", content)]),
        b'b' => {
            let mut file = cfb::CompoundFile::create(Cursor::new(Vec::new())).expect("a file in memory");
            file.create_stream("Workbook").and_then(|mut stream| stream.write_all(content)).expect("a stream");
            file.into_inner().into_inner()
        }
        _ => content.to_vec(),
    };
    let nodes = ["A"].map(|name| name.parse().expect("a name")).into();
    let visible_only = data.len().is_multiple_of(2);
    match AccountSheet::read_workbook(file, &nodes, visible_only) {
        Ok(table) => {
            let read_back = genesis_file::parse(Path::new("genesis.toml"), &table.toml(&nodes));
            assert_eq!(read_back, Ok(table.genesis(&nodes).expect("a bank")));
        }
        Err(message) => assert_printable(&message),
    }
}

fn xlsx(content: &[u8]) -> Vec<u8> {
    let (styles, sheet) = content.split_at(content.iter().position(|byte| *byte == 0).unwrap_or(0));
    let relationship = |kind, target| {
        let kinds = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
        format!(r#"<Relationships><Relationship Id="a" Type="{kinds}/{kind}" Target="{target}"/></Relationships>"#)
    };
    zipped(&[
        ("_rels/.rels", relationship("officeDocument", "xl/workbook.xml").as_bytes()),
        ("xl/_rels/workbook.xml.rels", relationship("worksheet", "sheet.xml").as_bytes()),
        ("xl/workbook.xml", br#"<workbook><sheet name="S" r:id="a"/><calcPr fullCalcOnLoad="1"/></workbook>"#),
        ("xl/styles.xml", styles),
        ("xl/sheet.xml", sheet.get(1..).unwrap_or_default()),
    ])
}

fn zipped(parts: &[(&str, &[u8])]) -> Vec<u8> {
    let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
    let options = zip::write::SimpleFileOptions::default().compression_method(zip::CompressionMethod::Stored);
    for (name, content) in parts {
        zip.start_file(*name, options).expect("a part");
        zip.write_all(content).expect("a file in memory");
    }
    zip.finish().expect("an archive").into_inner()
}

/// Reads a history of requests and responses.
pub fn histories(data: &[u8]) {
    if let Err(error) = history::read(data, &mut History::default()) {
        assert_printable(&error.to_string());
    }
}

/// Reads an exported chain.
pub fn exports(data: &[u8]) {
    if let Err(message) = cli::check_export(data) {
        assert_printable(&message);
    }
}

/// Reads the lines of a script or a prompt.
pub fn commands(data: &[u8]) {
    for command in shell::parse_each(&String::from_utf8_lossy(data), Grammar::Cluster) {
        if let Err(error) = command {
            assert_printable(&error.to_string());
        }
    }
}

/// Reads an access file. A truncated file must not grant more than the whole one.
pub fn access(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let read = |text: &str| access_file::parse(Path::new("access.toml"), text).map_err(|error| error.to_string());
    let whole = match read(&text) {
        Ok(rights) => rights,
        Err(message) => return assert_printable(&message),
    };
    let lines = text.char_indices().filter(|(_, c)| *c == '\n');
    for part in lines.filter_map(|(end, _)| read(&text[..end]).ok()) {
        assert!(part.withdrawn == whole.withdrawn || part.clients.is_empty(), "{text}");
        for (name, grants) in part.clients {
            let full = &whole.clients[&name];
            assert!(grants.debit.iter().all(|accounts| full.debit.contains(accounts)), "{text}");
            assert!(
                grants.debit.is_empty() || (grants.most, &grants.written_most) == (full.most, &full.written_most),
                "{text}"
            );
        }
    }
}

/// Reads the configuration file of a node. It may name other files, but none of them is opened.
pub fn config(data: &[u8]) {
    let read = |text: &str| cli::settings(Path::new("a.toml"), text);
    let settings = match read(&String::from_utf8_lossy(data)) {
        Ok(settings) => settings,
        Err(message) => return assert_printable(&message),
    };
    let written: String =
        settings.iter().map(|(key, values)| format!("{key} = {}\n", format_setting(key, values))).collect();
    assert_eq!(read(&written).as_ref(), Ok(&settings), "{written}");
}

/// Formats the values of a setting for the file: as a list, a boolean, a number or a string.
fn format_setting(key: &str, values: &[String]) -> String {
    let text = |text: &String| toml_text(text);
    match (key, values) {
        ("peer" | "founders" | "advance", values) => {
            format!("[{}]", values.iter().map(text).collect::<Vec<_>>().join(", "))
        }
        ("force-admission" | "no-new-bank" | "wait-for-peers" | "accept-unsafe-store" | "opening", [plain]) => {
            plain.clone()
        }
        (_, [one]) => text(one),
        _ => panic!("{key} has the values {values:?}"),
    }
}

fn toml_text(text: &str) -> String {
    let escaped = |c: char| format!("\\U{:08X}", u32::from(c));
    let plain = |c: char| c.is_ascii_graphic() && !matches!(c, '"' | '\\');
    let inside: String = text.chars().map(|c| if plain(c) { c.to_string() } else { escaped(c) }).collect();
    format!("\"{inside}\"")
}

/// Reads a genesis file.
pub fn genesis(data: &[u8]) {
    let read = |text: &str| genesis_file::parse(Path::new("genesis.toml"), text).map_err(|error| error.to_string());
    let genesis = match read(&String::from_utf8_lossy(data)) {
        Ok(genesis) => genesis,
        Err(message) => return assert_printable(&message),
    };
    let nodes: Vec<_> = genesis.nodes().iter().map(|node| format!("{:?}", node.as_str())).collect();
    let accounts: BTreeMap<_, _> =
        genesis.opening().iter().map(|(account, amount)| (account.to_string(), amount)).collect();
    let accounts: String = accounts.iter().map(|(account, amount)| format!("{account:?} = \"{amount}\"\n")).collect();
    let written = format!("nodes = [{}]\n[accounts]\n{accounts}", nodes.join(", "));
    assert_eq!(read(&written), Ok(genesis), "{written}");
}
