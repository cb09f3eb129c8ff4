//! Tests `run --home`, which reads payments between accounts that are written without their site.

use super::*;

const ADVICE: &str = "or pass --home SITE";

fn accounts(answer: &Answer) -> Vec<String> {
    let name = |account: &Value| account.as_str().unwrap().to_owned();
    answer.rows().iter().map(|row| format!("{} {}", name(&row["from"]), name(&row["to"]))).collect()
}

#[tokio::test]
async fn each_form_of_a_file_gets_the_home_except_for_sites_and_accounts_that_have_one() {
    let (_bank, desk) = bank().await;
    let command = format!("{RUN} --home B");
    let expected = ["A 531@B", "531@B 60064912345678901234@B", "ann@C C"];
    for file in [
        "from,to,amount\nA,531,1.00\n'531,60064912345678901234,2.00\nann@C,C,3.00\nTotal,,6.00\n",
        "A;531;1,00\n531;60064912345678901234;2,00\nann@C;C;3,00\n",
        "(A, 531, 1.00)\n531 60064912345678901234 2,00\n\"(ann@C, C, 3.00)\"\n",
    ] {
        let answer = desk.read(&command, file).await;
        assert_eq!(accounts(&answer), expected, "{file}{answer:?}");
    }

    let answer = desk.read(&format!("{command} --all"), "from,to\n531,A\n").await;
    assert_eq!(accounts(&answer), ["531@B A"], "{answer:?}");

    desk.assert_refuses_text(&command, "from,to,amount\n\"1,234\",A,1.00\n", "may be one account or a list").await;
    desk.assert_refuses_text(&format!("{RUN} --home Z"), "A B 1.00", "the bank has no node Z; correct --home").await;
}

#[tokio::test]
async fn the_error_about_a_bare_account_suggests_the_flag() {
    let (_bank, desk) = bank().await;
    desk.assert_accepts_text("open file --from A --home B", "card,balance\n531,1.00\n9532,9.00\n").await;

    let file = "from,to,amount\n\"531,9532\",C,5.00\nA,531,2.00\n";
    desk.assert_refuses_text("run file", file, "there is no account 531").await;
    desk.assert_refuses_text("run file", file, ADVICE).await;
    desk.assert_refuses_text("run file", "A 60064912345678901234 1.00", ADVICE).await;
    assert!(!desk.read("run file", "A ann@Z 1.00").await.said.contains(ADVICE));

    desk.assert_accepts_text("run file --home B --reference may", file).await;
    assert_eq!([desk.balance("531@B").await, desk.balance("9532@B").await], [200, 500]);
}

#[tokio::test]
async fn a_workbook_with_padded_account_numbers_can_be_repeated() {
    let (_bank, desk) = bank().await;
    desk.assert_accepts_text("open 000571@B", "").await;
    let row = vec![text("A"), formatted(571.0, "000000", "000571"), number(12.5)];
    let workbook = Sheet::new([texts(&["From", "To", "Amount"]), row]).write(Format::Xlsx);

    for _ in 0..2 {
        let answer = desk.read("run file --home B --reference may", &workbook).await;
        assert_eq!(answer.json["approved"], 1, "{answer:?}");
    }
    assert_eq!(desk.balance("000571@B").await, 1_250);
}
