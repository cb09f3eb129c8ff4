//! Tests that the encoding of a text file is never guessed, and that garbled accents pay nothing twice.

use super::writer::text;
use super::{Desk, OPEN, RUN, bank, invoice};

#[tokio::test]
async fn a_code_page_is_read_only_if_it_is_named() {
    let (_bank, desk) = bank().await;
    let payments = b"from;to;amount;reference\r\nA;B;12,50;P\xf8\xedsp\xecvek\r\n";
    let cards = b"card;balance;note\r\ngift-1;12,50;P\xf8\xedsp\xecvek\r\n";
    for (command, file, field) in [(RUN, &payments[..], "reference"), (OPEN, &cards[..], "note")] {
        let answer = desk.read(command, file).await;
        let advice = ["line 2", "\"CSV UTF-8\"", "--encoding windows-1252"];
        assert!(answer.status == 2 && advice.iter().all(|part| answer.said.contains(part)), "{answer:?}");

        let answer = desk.read(&format!("{command} --encoding windows-1250"), file).await;
        assert_eq!(answer.rows()[0][field], "Příspěvek", "{answer:?}");
    }

    let with_flag = format!("{RUN} --encoding windows-1250");
    desk.assert_reads(&with_flag, &invoice(text("März")), "reference", ["März"].into(), "").await;
}

#[tokio::test]
async fn undecodable_bytes_are_harmless_where_nothing_is_read() {
    let desk = Desk::without_bank();
    let cards = b"Gutscheine f\xfcr M\xe4rz\ncard,balance,Stra\xdfe,note\ngift-1,25,K\xf6ln,caf\xe9\n# gepr\xfcft\n";
    let answer = desk.read("genesis file --nodes A", cards).await;
    assert!(answer.json["genesis"].as_str().is_some_and(|text| text.contains("\"gift-1@A\" = 25")), "{answer:?}");
}
