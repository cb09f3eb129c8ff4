//! `paxbank debts`: lists who owes a float what.

use clap::Args;
use serde_json::Value;

use crate::cli::commands::shared::debt_advice::{self, BorrowingOrders};
use crate::cli::commands::shared::listing::Listing;
use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::{CommandFailure, Finished, Output};
use crate::client::{DebtsPage, FromNode};
use crate::output::json::{self, DebtJson, FloatJson};
use crate::types::{ShortName, Unit, UnitTable};
use crate::wire::client::LIST_PAGE_MAX;

const EXAMPLES: &str = "Examples:
  paxbank debts float@C                      the open advances of site C
  paxbank transfer loss@C ann..A@C 5.00      writes off what ann@A owes there";

const NOTES: &str = "\
A site that runs with --advance lends money from its float to customers whose funds are at unreachable sites. It
collects each debt automatically after it reconnects. If the site does not respond, the list is as of the last block.
For a debt that its account cannot cover, the list has the payment that settles it.

Exit status: 0 success, 1 unknown account, 2 usage error, 3 no node could answer.";

/// Lists the unpaid advances of a site's float.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
pub(in crate::cli) struct ShowDebts {
    /// The float, which is the account from which a site makes advances.
    pub(in crate::cli::commands) float: ShortName,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    pub(in crate::cli::commands) nodes: NodesArgs,
}

impl ShowDebts {
    pub(in crate::cli::commands) async fn run(self, output: Output) -> Result<Finished, CommandFailure> {
        let client = self.nodes.client()?;
        let float = client.full_name(self.float, self.deadline.deadline).await?;
        let page_after = |after| client.debts(float, after, LIST_PAGE_MAX, self.deadline.deadline);
        let mut page = page_after(None).await?;

        let unit = Unit::of(float);
        let sums = json::value(&FloatJson::new(&page, &UnitTable::current()));
        let fields = sums.as_object().into_iter().flatten();
        let head: Vec<(&str, Value)> = fields.map(|(name, value)| (name.as_str(), value.clone())).collect();
        let mut listing = Listing::begin(output.into(), &head, "debts");
        if output == Output::Human {
            listing.item(|| summary(&page), Value::default);
        }

        let orders = BorrowingOrders::default();
        loop {
            let advice = debt_advice::for_page(&client, &page.told, &orders, self.deadline.deadline).await;
            for debt in &page.told.debts {
                let mut line = format!("{} owes {}", debt.account.whole(), unit.show(debt.amount));
                let mut row = json::value(&DebtJson::new(debt, &page.told));
                if let Some((amount, advice)) = page.told.uncovered.get(&debt.account).zip(advice.get(&debt.account)) {
                    line += &format!("\n  It cannot cover {}, and no refill will. {advice}", unit.show(*amount));
                    row["advice"] = advice.as_str().into();
                }
                listing.item(|| line, || row);
            }

            if page.told.next.is_none() || !listing.is_read() {
                return Ok(listing.end(""));
            }
            page = match page_after(page.told.next).await {
                Ok(page) => page,
                Err(error) => return listing.fail(error.into()),
            };
        }
    }
}

/// Returns the first line: `float@C  is owed 12.00 EUR by 2 accounts; has 488.00 EUR left; limit 20.00 EUR (from node C)`.
fn summary(FromNode { node, told }: &FromNode<DebtsPage>) -> String {
    let unit = Unit::of(told.float);
    let owed = match told.debtors {
        0 => "nothing".to_owned(),
        1 => format!("{} by 1 account", unit.show(told.owed)),
        debtors => format!("{} by {debtors} accounts", unit.show(told.owed)),
    };
    let limit = told.limit.map_or_default(|limit| format!("; limit {}", unit.show(limit)));
    let as_of = if told.is_current { String::new() } else { format!("; as of block {}", told.height) };
    format!("{}  is owed {owed}; has {} left{limit}{as_of} (from node {node})", told.float, unit.show(told.balance))
}
