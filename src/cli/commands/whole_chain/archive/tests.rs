use super::*;
use crate::ledger::{Action, LEVEL_FIRST, Operation, Run};
use crate::output::json::export::{block_line, genesis_line};
use crate::types::{Amount, Height, NodeId, Seq};

/// Returns the lines of a file with two blocks, the first of which opens an account.
fn file() -> Vec<String> {
    let nodes: Vec<NodeId> = ["A", "B", "C"].map(|name| name.parse().unwrap()).into();
    let genesis = Genesis::with_equal_openings(nodes.clone(), Amount::new(100)).unwrap();
    let mut replay = VerifiedBank::new(&genesis);
    let mut lines = vec![genesis_line(&genesis, Height(2), LEVEL_FIRST)];
    let account = "alice@A".parse().unwrap();
    let pay = |from: &str, to: &str, amount| Action::Transfer {
        from: from.parse().unwrap(),
        to: to.parse().unwrap(),
        amount: Amount::new(amount),
    };
    let run = |origin: usize, first, actions: &[Action]| Run {
        origin: nodes[origin],
        first: Seq(first),
        operations: actions.iter().map(|action| Operation { id: 7.into(), action: *action }).collect(),
    };
    let blocks = [
        vec![run(0, 1, &[Action::Open { account }, pay("A", "alice@A", 40)]), run(1, 1, &[pay("B", "C", 5)])],
        vec![run(0, 3, &[pay("alice@A", "B", 15)])],
    ];
    for runs in blocks {
        let bank = replay.bank();
        let block = Block::new(bank.height().next(), bank.tip(), bank.state(), runs).unwrap();
        replay.advance(&block).unwrap();
        lines.push(block_line(&block));
    }
    lines
}

fn read(lines: &[String]) -> Result<VerifiedArchive, CommandFailure> {
    VerifiedArchive::read("bank", lines.join("\n").as_bytes())
}

fn fault(lines: &[String]) -> (u8, String) {
    let failure = read(lines).err().expect("it is damaged");
    (failure.status, failure.message)
}

#[test]
fn a_file_reads_back_what_was_written() {
    let archive = read(&file()).unwrap();
    assert_eq!((archive.replay.height(), archive.entries), (Height(2), 4));
    let balances: Vec<_> = archive.replay.bank().balances().iter().map(|(name, sum)| format!("{name} {sum}")).collect();
    assert_eq!(balances, ["A 60", "alice@A 25", "B 110", "C 105"]);
    for (keeps_hashes, expected) in [(false, 1), (true, 3)] {
        let text = file().join("\n");
        let reader = ArchiveReader::new("bank", text.as_bytes()).unwrap();
        let (_, hashes) = VerifiedArchive::with_hashes(reader, keeps_hashes).unwrap();
        assert_eq!((hashes.len(), hashes.last() == Some(&archive.replay.tip())), (expected, keeps_hashes));
    }
}

#[test]
fn every_flipped_character_is_named_by_its_line_or_changes_nothing() {
    let lines = file();
    let whole = read(&lines).unwrap();
    for (number, line) in lines.iter().enumerate() {
        for (at, byte) in line.bytes().enumerate().filter(|(_, byte)| byte.is_ascii_graphic()) {
            let mut flipped = line.clone().into_bytes();
            flipped[at] = if byte == b'1' { b'2' } else { b'1' };
            let mut damaged = lines.clone();
            damaged[number] = String::from_utf8(flipped).unwrap();
            // Some accounts and ids can be written in several ways, which have the same hashes.
            match read(&damaged) {
                Ok(archive) => assert_eq!(archive.replay.tip(), whole.replay.tip()),
                Err(failure) => {
                    // A wrong height in the first line only shows at the end of the file.
                    let expected = format!("bank, line {}: ", number + 1);
                    let height = number == 0 && failure.message.contains("the first line says");
                    let cut = number == 0 && failure.message.contains("is truncated");
                    let newer = number == 0 && failure.message.contains("has format");
                    let strange = number == 0 && failure.message.contains("is not an exported chain");
                    assert!(
                        failure.message.starts_with(&expected) || height || cut || newer || strange,
                        "{}",
                        failure.message
                    );
                }
            }
        }
    }
}

#[test]
fn lines_that_are_missing_doubled_or_exchanged_are_found() {
    let lines = file();
    let (cut, named) = (fault(&lines[..2]), "bank, line 3: the file is truncated after block 1 of 2");
    assert!(cut.0 == 5 && cut.1.starts_with(named), "{cut:?}");
    assert_eq!(fault(&[]), (2, "bank is empty. Pass a file that paxbank export wrote.".to_owned()));
    let gone = fault(&[lines[0].clone(), lines[2].clone()]);
    assert!(gone.1.starts_with("bank, line 2: block 2: its height is 2, but the next is 1"), "{gone:?}");
    let twice = fault(&[lines.clone(), vec![lines[2].clone()]].concat());
    assert!(twice.1.starts_with("bank, line 4: the first line says that block 2 is the last"), "{twice:?}");
    let empty = fault(&[lines[0].clone(), String::new(), lines[1].clone()]);
    assert!(empty.1.starts_with("bank, line 2: this is not a block: "), "{empty:?}");
    let half = fault(&[lines[0].clone(), lines[1][..40].to_owned()]);
    assert!(half.0 == 5 && half.1.starts_with("bank, line 2: the file is truncated after block 0 of 2"), "{half:?}");
    let strange = fault(&["(A, B, 4)".to_owned()]);
    assert!(strange.0 == 2 && strange.1.starts_with("bank is not an exported chain"), "{strange:?}");
}

#[test]
fn a_file_that_is_truncated_anywhere_gives_its_complete_blocks_only_on_request() {
    let lines = file();
    let whole = lines.join("\n");
    let first_block_ends = lines[0].len() + 1 + lines[1].len();
    for length in lines[0].len()..whole.len() {
        let text = &whole.as_bytes()[..length];
        let refused = VerifiedArchive::read("bank", text).map(drop).unwrap_err();
        assert!(refused.status == 5 && refused.message.ends_with("--allow-truncated"), "{length}: {refused:?}");
        let reader = ArchiveReader::new("bank", text).unwrap().allowing_truncation(true);
        let archive = VerifiedArchive::read_each(reader, |_, _| Ok(())).unwrap();
        assert_eq!(archive.replay.height(), Height(u64::from(length >= first_block_ends)), "{length}");
    }
    let without_genesis = VerifiedArchive::read("bank", &whole.as_bytes()[..40]).map(drop).unwrap_err();
    assert_eq!(without_genesis.message, "bank, line 1: the file is truncated inside this line");
}

#[test]
fn a_byte_order_mark_and_other_line_endings_are_accepted() {
    let text = format!("\u{feff}{}\n\n  \n", file().join("\n"));
    for saved in [text.clone(), text.replace('\n', "\r\n"), text.replace('\n', "\r")] {
        let archive = VerifiedArchive::read("bank", saved.as_bytes()).map_err(|failure| failure.message).unwrap();
        assert_eq!(archive.replay.height(), Height(2));
    }
    let packed = VerifiedArchive::read("bank", &b"\x1f\x8b\x08\0"[..]).map(drop).unwrap_err();
    assert!(packed.status == 2 && packed.message.contains("gunzip"), "{}", packed.message);
}

#[test]
fn a_changed_opening_balance_or_amount_fails_the_hash_check() {
    let mut lines = file();
    let newer = lines[0].replace("\"format\":1", "\"format\":99,\"blocks\":2");
    assert_eq!(fault(&[newer]).0, 2, "not damaged, but of a newer program");
    lines[0] = lines[0].replace("\"A\":100", "\"A\":101");
    assert!(fault(&lines).1.starts_with("bank, line 1: it names the bank "));
    let mut lines = file();
    lines[1] = lines[1].replace("\"amount\":40", "\"amount\":41");
    assert!(fault(&lines).1.starts_with("bank, line 2: block 1 carries the hash "));
}

#[test]
fn control_characters_are_escaped_in_error_messages() {
    let mut lines = file();
    lines[1] = lines[1].replace("\"height\"", "\"\\u001b[2J\\n\"");
    let (status, message) = fault(&lines);
    assert!(status == 5 && message.contains("unknown field `\\u{1b}[2J\\n`"), "{message}");
    assert_eq!(crate::types::text::printable(&message), message);
}
