//! Follows the advice of `run` about failed lines, and checks that each line is then paid exactly once.

use super::*;

const NEW_FILE: &str = "copy only those to a new file, and run that without --run-id. Never resume the old run";
const EARLIER_REFUSALS: &str = "These refusals may be the earlier ones";

/// Two wages of which the budget pays only the first.
const WAGES: &str = "budget@A B 3.00\nbudget@A C 3.00\n";

impl Desk {
    async fn fund_budget(&self, flags: &str) {
        assert_eq!(self.run(&format!("transfer A budget@A 5.00 --wait settled{flags}")).await.status, 0);
    }

    /// Asserts that B and C have each got their wage once.
    async fn assert_wages_are_paid(&self) {
        assert_eq!([self.balance("B").await, self.balance("C").await], [10_000_300, 10_000_300]);
    }
}

impl Answer {
    /// Returns the flag `--run-id ID` that follows these words in the messages.
    #[track_caller]
    fn flag_after(&self, words: &str) -> String {
        let (_, rest) = self.said.split_once(&format!("{words} --run-id ")).unwrap_or_else(|| panic!("{self:?}"));
        format!("--run-id {}", &rest[..26])
    }

    /// Asserts that a resume has repeated one refusal, and has given only this advice.
    #[track_caller]
    fn assert_repeats_refusal(&self, advice: &str) {
        assert_eq!((self.status, &self.json["refused"]), (1, &json!(1)), "{self:?}");
        assert!(self.said.contains(EARLIER_REFUSALS) && self.said.contains(advice), "{self:?}");
        assert!(!self.said.contains("with --run-id"), "{self:?}");
    }
}

#[tokio::test]
async fn after_a_top_up_a_new_file_pays_the_refused_lines_without_references() {
    let (_bank, desk) = bank().await;
    desk.fund_budget(" --open").await;
    let first = desk.read("run file", WAGES).await;
    assert!(first.said.contains(NEW_FILE) && !first.said.contains(EARLIER_REFUSALS), "{first:?}");

    desk.fund_budget("").await;
    let resumed = desk.run(&format!("run file {}", first.flag_after("run the file with"))).await;
    resumed.assert_repeats_refusal(NEW_FILE);

    let refused = WAGES.lines().zip(resumed.rows()).filter(|(_, row)| row["outcome"] == "refused");
    let rest: String = refused.map(|(line, _)| format!("{line}\n")).collect();
    std::fs::write(desk.folder.path().join("rest"), rest).unwrap();
    assert_eq!(desk.run("run rest").await.json["approved"], 1);
    desk.assert_wages_are_paid().await;
}

#[tokio::test]
async fn after_a_top_up_a_new_run_pays_the_refused_lines_of_a_file_with_references() {
    let (_bank, desk) = bank().await;
    desk.fund_budget(" --open").await;
    let first = desk.read("run file --reference march", WAGES).await;

    desk.fund_budget("").await;
    let resumed = desk.run(&format!("run file --reference march {}", first.flag_after("pass"))).await;
    resumed.assert_repeats_refusal("run the file without --run-id");

    assert_eq!(desk.run("run file --reference march").await.json["approved"], 2);
    desk.assert_wages_are_paid().await;
}

#[tokio::test]
async fn references_that_a_resume_has_added_do_not_make_a_new_run_safe() {
    let (_bank, desk) = bank().await;
    desk.fund_budget(" --open").await;
    let table = |references: [&str; 2]| {
        format!("from,to,amount,reference\nbudget@A,B,3.00,{}\nbudget@A,C,3.00,{}\n", references[0], references[1])
    };
    let first = desk.read("run file", table(["", "R-2"])).await;

    let resume = format!("run file {}", first.flag_after("run the file with"));
    let resumed = desk.read(&resume, table(["R-1", "R-2"])).await;
    assert!(resumed.said.contains(NEW_FILE), "{resumed:?}");

    desk.fund_budget("").await;
    desk.assert_accepts_text("run file", "from,to,amount,reference\nbudget@A,C,3.00,R-2\n").await;
    desk.assert_wages_are_paid().await;
}

#[tokio::test]
async fn added_references_do_not_make_a_new_run_safe_after_the_ids_are_forgotten() {
    let (bank, desk) = bank().await;
    let table = |references: [&str; 2]| {
        format!("from,to,amount,reference\nC,B,3.00,{}\nA,B,900000.00,{}\n", references[0], references[1])
    };
    let first = desk.read("run file", table(["", "R-2"])).await;

    // A successor does not remember the ids of the node that it replaces.
    succeeds(&bank, "members remove C --heir B --yes --deadline 50s").await;

    let resume = format!("run file {}", first.flag_after("run the file with"));
    let resumed = desk.read(&resume, table(["R-1", "R-2"])).await;
    resumed.assert_repeats_refusal(NEW_FILE);
    assert_eq!(desk.balance("B").await, 10_000_300);
}

#[tokio::test]
async fn a_run_is_resumed_until_it_has_ended_and_only_then_are_its_refused_lines_tried_again() {
    let (mut bank, desk) = bank().await;
    desk.fund_budget(" --open").await;
    let file = "budget@A B 3.00\nbudget@A B 4.00\nC A 1.00\n";
    bank.kill("C").await;
    assert_eq!(desk.read("run file --deadline 3s", file).await.status, 3);

    let resume = format!("run file {}", desk.run("run file").await.flag_after("To resume it, pass"));
    let unfinished = desk.run(&format!("{resume} --deadline 3s")).await;
    assert!(unfinished.said.contains(EARLIER_REFUSALS) && !unfinished.said.contains(NEW_FILE), "{unfinished:?}");

    bank.run("C").await;
    bank.all_ready().await;
    desk.run(&resume).await.assert_repeats_refusal(NEW_FILE);
    assert_eq!([desk.balance("B").await, desk.balance("C").await], [10_000_300, 9_999_900]);
}

#[tokio::test]
async fn a_refused_group_is_paid_by_a_new_run() {
    let (_bank, desk) = bank().await;
    desk.fund_budget(" --open").await;
    let first = desk.read("run file --together", WAGES).await;

    desk.fund_budget("").await;
    let resumed = desk.run(&format!("run file --together {}", first.flag_after("pass"))).await;
    assert!(resumed.json["refused"] == 2 && resumed.said.contains(NEW_FILE), "{resumed:?}");

    assert_eq!(desk.run("run file --together").await.status, 0);
    desk.assert_wages_are_paid().await;
}
