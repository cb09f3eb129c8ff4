//! Tests the separators and signs that older systems write.

use std::assert_matches;

use super::{OPEN, RUN, bank};

#[tokio::test]
async fn vertical_bars_and_plus_signs_are_read() {
    let (_bank, desk) = bank().await;
    for file in [
        "sep=|\ncard|balance\ngift-1|52,28\n||",
        "gift-1|52,28",
        "| card | balance | note |\n| gift-1 | 52.28 | tea, cake, jam |",
        "Gift cards | 2026\ncard,balance,tags|labels\ngift-1,52.28,a|b",
        "card;balance\ngift-1;+52,28\nTotal;+52,28",
    ] {
        let answer = desk.read(OPEN, file).await;
        assert_matches!(answer.rows(), [row] if row["account"] == "gift-1@A" && row["balance"] == 5_228,
            "{answer:?}");
    }
    desk.assert_refuses_text(OPEN, "card,balance,note\ngift-1,+52,28", "this may be +52 with the note").await;

    let answer = desk.read(RUN, "A|B|1,50\nA | B | 1.50\n(A|B|1,50)\nA B\t1.50\n(A\tB 1.50)").await;
    assert_eq!(answer.rows().iter().filter(|row| row["amount"] == 150).count(), 5, "{answer:?}");
}
