//! `paxbank payments`: lists or totals the settled payments that meet some conditions.

use std::cell::OnceCell;
use std::future::pending;

use clap::Args;
use serde_json::Value;

use super::balance::warn_of_unknown;
use super::totals;
use crate::cli::commands::money::transfer::parse_text;
use crate::cli::commands::shared::listing::{
    ClosedArgs, ListLimit, ListPage, PagedList, RowForm, UnsettledArgs, with_status_of_gaps,
};
use crate::cli::commands::shared::metadata::MetadataArgs;
use crate::cli::commands::shared::sending::{TypedAmount, parse_amount};
use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::csv::{CsvArgs, Dialect};
use crate::cli::moment::{PeriodArgs, Zone};
use crate::cli::{CommandFailure, Finished, Output};
use crate::client::{Client, FromNode, ListedPayment, PaymentCursor, PaymentsQuery, PeriodCheck};
use crate::ledger::metadata::MetadataKeys;
use crate::output::json;
use crate::output::render::{details_text, refunds_text, transfer_text};
use crate::types::{AccountId, Amount, Unit, UnitTable};

const EXAMPLES: &str = "Examples:
  paxbank payments --from 2026-11-01 --to 2026-11-30 --payee shop@B
  paxbank payments --account card-1001@A --limit 10
  paxbank payments --note 'room 12' --min-amount 100 --output json
  paxbank payments --metadata model=large --csv --metadata-columns model,team
  paxbank payments --from 2026-11-01 --to 2026-11-30 --payee api@B --group-by model,team
  paxbank payments --from 2026-11-30 --unsettled --csv=excel > today.csv";

const NOTES: &str = "\
The command lists the payments that match all filters and whose payer or payee the client may read. They are in chain
order, the last settled first. A payment's time is when its site approved it, so the times of different sites can be out
of order. Dates are in UTC unless you give --zone. Amounts are in the unit of the account in a filter, or else in the
bank's own unit.

A payment is listed once it is settled. With --unsettled, the list starts with the newer payments that the first node
in --nodes has approved. To find an unsettled payment at any site, use paxbank find with its reference.

With --group-by, the command prints a line of totals for each combination of values. A refund counts under the metadata
and the date of its sale, so a later refund changes the totals of a past period.

If the list may be incomplete, a warning on stderr says why and names the sites (incomplete in JSON). With --group-by,
--closed, --closed-within, or both --csv and --to, the command settles first and exits as paxbank report does.

Exit status: 0 success (even if no payment matches); 2 usage error, no node has an index, or the position is beyond
the chain; 3 no node could answer; 4 the result was printed after settling, but is incomplete.";

/// Lists or totals settled payments by period, account, metadata or other filters.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
#[command(mut_arg("metadata", |flag| flag.help("Only payments with this metadata. If repeated, all pairs must match")))]
pub(in crate::cli) struct ListPayments {
    #[command(flatten)]
    period: PeriodArgs,
    /// Only payments from or to this account.
    #[arg(long, value_name = "ACCOUNT")]
    account: Option<AccountId>,
    /// Only payments from this account, at any site.
    #[arg(long, value_name = "ACCOUNT")]
    payer: Option<AccountId>,
    /// Only payments to this account.
    #[arg(long, value_name = "ACCOUNT")]
    payee: Option<AccountId>,
    /// Only payments with this reference.
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true, value_parser = parse_text)]
    reference: Option<String>,
    /// Only payments whose note contains this text, ignoring case.
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true, value_parser = parse_text)]
    note: Option<String>,
    #[command(flatten)]
    metadata: MetadataArgs,
    /// Only payments of this amount.
    #[arg(long, value_parser = parse_amount, conflicts_with_all = ["min_amount", "max_amount"])]
    amount: Option<TypedAmount>,
    /// Only payments of this amount or more.
    #[arg(long, value_name = "AMOUNT", value_parser = parse_amount)]
    min_amount: Option<TypedAmount>,
    /// Only payments of this amount or less.
    #[arg(long, value_name = "AMOUNT", value_parser = parse_amount)]
    max_amount: Option<TypedAmount>,
    /// Print totals by the values of up to three metadata keys, instead of the payments.
    #[arg(long, value_name = "KEY,...", conflicts_with_all = ["before", "limit", "is_wanted", "metadata_columns"])]
    group_by: Option<MetadataKeys>,
    /// Continue a list that --limit cut short, from the position that it printed.
    #[arg(long, value_name = "POSITION")]
    before: Option<PaymentCursor>,
    #[command(flatten)]
    limit: ListLimit,
    #[command(flatten)]
    unsettled: UnsettledArgs,
    #[command(flatten)]
    closed: ClosedArgs,
    #[command(flatten)]
    csv: CsvArgs,
    /// In CSV, add a column metadata.KEY for each of these keys.
    #[arg(long, value_name = "KEY,...", requires = "csv")]
    metadata_columns: Option<MetadataKeys>,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl ListPayments {
    pub(in crate::cli::commands) async fn run(self, output: Output) -> Result<Finished, CommandFailure> {
        let csv = self.csv.dialect(output)?;
        let client = self.nodes.client()?;
        let conditions = self.query(&client).await?;

        if let Some(group_by) = &self.group_by {
            let totals =
                totals::read(&client, &conditions, group_by, &self.closed.accepted(), self.deadline.deadline).await?;
            if totals.told.lines.is_empty() && totals.told.gaps.is_none() {
                self.warn_of_unknown_accounts(&client).await;
            }
            let gaps = totals.told.gaps.clone();
            return Ok(with_status_of_gaps(totals::show(totals, group_by, output, csv), gaps.as_ref()));
        }

        let within = self.deadline.deadline;
        // The rest of a list is older than its first page, whose exit status has covered it.
        let mut settlement = None;
        let mut check = PeriodCheck::default();
        if self.before.is_none() {
            settlement = self.closed.settle_for_list(&client, &self.period, csv, self.unsettled, within).await?;
            check = client.check_period(conditions.to_ms, conditions.unsettled, within).await?;
        }

        let gaps_of_books = OnceCell::new();
        let fetch = async |next: Option<PaymentCursor>, count| {
            let query = PaymentsQuery { before: next.or(self.before), count, ..conditions.clone() };
            let FromNode { node, told: mut page } = client.list_payments(&query, within).await?;
            if next.is_none() {
                check.correct(&mut page.gaps, page.height);
            }
            if page.payments.is_empty() && next.is_none() && page.gaps.is_none() {
                self.warn_of_unknown_accounts(&client).await;
            }
            if let (Some(settlement), None) = (&settlement, next) {
                settlement.add_gaps(&mut page.gaps, page.height);
                gaps_of_books.get_or_init(|| page.gaps.clone());
            }
            Ok(ListPage { node, height: page.height, rows: page.payments, next: page.next, gaps: page.gaps })
        };
        let list = PagedList {
            items: "payments",
            more_text: "there may be more; to continue: --before",
            empty_text: csv.is_none().then_some("No payment was found."),
            unsettled: Some(self.unsettled),
        };
        let metadata_columns = self.metadata_columns.clone().unwrap_or_default();
        let rows = PaymentRows { csv, zone: &self.period.zone, metadata_columns };
        let finished = list.print(output.into(), self.limit, fetch, rows).await?;
        Ok(with_status_of_gaps(finished, gaps_of_books.get().and_then(Option::as_ref)))
    }

    /// Warns of a mistyped account, which may explain an empty result. If the result has gaps, callers skip this check,
    /// because the homes of the accounts may be offline.
    async fn warn_of_unknown_accounts(&self, client: &Client) {
        warn_of_unknown(client, [self.account, self.payer, self.payee].into_iter().flatten()).await;
    }

    /// Returns the conditions as a query.
    async fn query(&self, client: &Client) -> Result<PaymentsQuery, CommandFailure> {
        let period = self.period.range()?;
        let all = PaymentsQuery::default();
        let account = self.account.or(self.payer).or(self.payee);
        let read = async |bound: &Option<TypedAmount>, default: Amount| match bound.as_ref().or(self.amount.as_ref()) {
            Some(amount) => amount.read(client, account, self.deadline.deadline, pending::<()>()).await,
            None => Ok(default),
        };
        Ok(PaymentsQuery {
            from_ms: period.start,
            to_ms: period.end,
            account: self.account,
            payer: self.payer,
            payee: self.payee,
            reference: self.reference.as_deref().map(Into::into),
            note: self.note.as_deref().map(Into::into),
            metadata: self.metadata.for_filter()?,
            min_amount: read(&self.min_amount, all.min_amount).await?,
            max_amount: read(&self.max_amount, all.max_amount).await?,
            unsettled: self.unsettled.is_wanted,
            ..all
        })
    }
}

struct PaymentRows<'a> {
    csv: Option<Dialect>,
    zone: &'a Zone,
    metadata_columns: MetadataKeys,
}

impl RowForm for PaymentRows<'_> {
    type Row = ListedPayment;

    fn header(&mut self, _: &[ListedPayment], _: bool) -> Option<String> {
        self.csv.map(|dialect| dialect.payments_header(self.zone.rules(), &self.metadata_columns))
    }

    fn line(&self, payment: &ListedPayment) -> String {
        if let Some(dialect) = self.csv {
            return dialect.payment_row(payment, self.zone.rules(), &self.metadata_columns, &UnitTable::current());
        }
        let ListedPayment { id, from, at, to, amount, time_ms, details, refunded, is_unsettled, .. } = payment;
        let time = self.zone.text(*time_ms);
        let what = transfer_text(*from, *to, *amount);
        let site = at.map_or_default(|site| format!(" at {site}"));
        let details = details_text(Some(details));
        let refunds = refunds_text(*refunded, Unit::of(*from));
        format!("{time}  {what}{site}{details}{refunds}  id {id}{}", if *is_unsettled { "  unsettled" } else { "" })
    }

    fn json(payment: &ListedPayment) -> Value {
        json::value(&json::ListedPaymentJson::new(payment, &UnitTable::current()))
    }
}
