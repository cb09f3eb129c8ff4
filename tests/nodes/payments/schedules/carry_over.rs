//! Tests the recipe that carries unused credits over, by moving the clocks through the months of its table.

use super::repair::Clocks;
use super::until;
use crate::common::commands::succeeds;
use crate::manual::markdown::{blocks_of, page};

const PAGE: &str = "docs/reference/credits.md";
const HEADING: &str = "Carry unused credits over";

/// Returns the columns `Available` and `Used` of each month in the recipe.
fn months() -> Vec<(u64, u64)> {
    let (_, section) = page(PAGE).split_once(HEADING).unwrap();
    let rows = section.lines().take_while(|line| !line.starts_with("## "));
    let figures = rows.map(|row| row.split('|').filter_map(|cell| cell.trim().parse().ok()).collect::<Vec<u64>>());
    figures.filter(|figures| figures.len() == 5).map(|figures| (figures[3], figures[4])).collect()
}

#[tokio::test]
async fn unused_credits_carry_over_up_to_the_cap() {
    let Some((bank, clocks)) = Clocks::start().await else { return };
    let (_, recipe) = blocks_of(page(PAGE), HEADING).next().unwrap();
    // Begin in the middle of a month, so that each jump of 30 days passes exactly one first of a month.
    let today = jiff::Timestamp::from_millisecond(bank.client().new_id().unix_ms().try_into().unwrap()).unwrap();
    let days_to_middle = 45 - i64::from(today.to_zoned_datetime(jiff::tz::TimeZone::UTC).day());
    clocks.set(&format!("+{days_to_middle}d"));
    for command in recipe.lines() {
        let output = bank.shell(command).await;
        assert!(output.status.success(), "{command}: {output:?}");
    }

    assert_eq!(months().len(), 4);
    for (month, (available, used)) in (0..).zip(months()) {
        clocks.set(&format!("+{}d", days_to_middle + 30 * month));
        until(&bank, "balance credits-kim@A", |balance| balance["total"] == available).await;
        if used > 0 {
            succeeds(&bank, &format!("transfer credits-kim@A B {used} --wait settled")).await;
        }
    }
}
