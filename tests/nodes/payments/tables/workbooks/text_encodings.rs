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
async fn a_code_page_for_a_file_in_utf8_needs_a_yes() {
    let (_bank, desk) = bank().await;
    for (command, beginning) in [
        ("run file", "from;to;amount;reference\nA;B;1.50;"),
        ("open file --home A --from A", "card;balance;note\ngift-1;1.50;"),
    ] {
        for (code_page, text) in [("windows-1252", "März-18"), ("windows-1252", "Città"), ("windows-1251", "Март")]
        {
            let stopped = desk.read(&format!("{command} --encoding {code_page}"), format!("{beginning}{text}")).await;
            let message = stopped.json["error"]["message"].as_str().unwrap_or_default();
            assert!(stopped.status == 2 && message.contains("leave out --encoding"), "{stopped:?}");
        }
    }
    assert_eq!(desk.balance("A").await, 10_000_000);

    // These are KRÍŽ, and TĚŽ beside a word that is no UTF-8.
    for rows in [&b"A;B;1.50;KR\xcd\x8e"[..], &b"A;B;1.50;T\xcc\x8e\nA;B;2.50;M\xe4rz"[..]] {
        let file = [&b"from;to;amount;reference\n"[..], rows].concat();
        let answer = desk.read("run file --encoding windows-1250", file).await;
        assert_eq!(answer.status, 0, "{answer:?}");
    }
}

#[tokio::test]
async fn undecodable_bytes_are_harmless_where_nothing_is_read() {
    let desk = Desk::without_bank();
    let cards = b"Gutscheine f\xfcr M\xe4rz\ncard,balance,Stra\xdfe,note\ngift-1,25,K\xf6ln,caf\xe9\n# gepr\xfcft\n";
    let answer = desk.read("genesis file --nodes A", cards).await;
    assert!(answer.json["genesis"].as_str().is_some_and(|text| text.contains("\"gift-1@A\" = 25")), "{answer:?}");

    let answer = desk.read("genesis file --nodes A", b"card,balance,statut\ngift-1,25,bloqu\xe9e").await;
    assert!(answer.status == 0 && answer.json["total"] == 0, "{answer:?}");

    let dated = b"card,balance,Ablauf\ngift-1,25,31 M\xe4rz 2020\ngift-2,5,1 Mai 2099";
    let answer = desk.read("genesis file --nodes A", dated).await;
    assert!(answer.status == 2 && answer.said.contains("cannot be decoded"), "{answer:?}");
    assert_eq!(desk.read("genesis file --nodes A --ignore-column Ablauf", dated).await.status, 0);
}

#[tokio::test]
async fn a_byte_that_a_code_page_lacks_shows_that_it_is_the_wrong_one() {
    let desk = Desk::without_bank();
    // DOS has the ü of Müller at a place that Windows-1252 leaves empty.
    for (file, status) in [
        (&b"customer,balance,city\nM\x81ller,25,Bonn"[..], 2),
        (&b"customer,balance,city\nB\x84r,25,M\x81nster"[..], 2),
        (&b"customer,balance,city\nBach,25,M\x81nster"[..], 0),
    ] {
        let answer = desk.read("genesis file --nodes A --encoding windows-1252", file).await;
        assert_eq!((answer.status, answer.said.contains("does not fit")), (status, status == 2), "{answer:?}");
    }
}

#[tokio::test]
async fn garbled_accents_stop_a_file_only_if_the_ledger_or_the_file_has_the_intact_text() {
    let (bank, desk) = bank().await;
    let open = "open file --home A --from A";
    for (command, header, before, after) in
        [("run file", "from;to;amount;reference", "A;B;1.50;", ""), (open, "customer;balance", "", ";1.50")]
    {
        let file = |texts: &[&str]| {
            texts.iter().fold(header.to_owned(), |file, text| format!("{file}\n{before}{text}{after}"))
        };
        desk.assert_refuses_text(command, &file(&["MÃ¤rz", "März"]), "of line 3 with garbled accents").await;

        desk.assert_accepts_text(command, &file(&["März", "KRÍŽ", "ZoÃ«"])).await;
        bank.settled().await;
        desk.assert_refuses_text(command, &file(&["KRÍŽ", "MÃ¤rz"]), "line 3: this row was already paid").await;
    }
    assert_eq!(desk.balance("A").await, 10_000_000 - 900);

    desk.assert_refuses_text("genesis file --nodes A", "Zoë,1\nZoÃ«,1", "garbled accents").await;
}
