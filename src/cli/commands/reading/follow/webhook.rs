//! `paxbank follow --post`: sends each settled payment to a URL, as Standard Webhooks describes.
//!
//! A payment is repeated until the receiver accepts it or an operator skips it, and only then the next one is sent. The
//! position is written after that, so a payment arrives at least once.

use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args};
use hyper::header::HeaderMap;
use serde_json::json;
use tokio::time::{Instant, sleep_until};
use url::Url;

use super::endpoint::{Endpoint, ResponseHead, parse_url};
use super::headers::read_headers;
use super::position::{ChainPosition, PositionFile, request_skip};
use super::secrets::WebhookSecrets;
use crate::cli::{CommandFailure, Report, count, remark};
use crate::client::Client;
use crate::ledger::Block;
use crate::output::json::event::{PaymentEvent, PaymentFeed};
use crate::output::render::{action_text, details_text};
use crate::types::entropy::Entropy;
use crate::types::mask::mask_cards;
use crate::types::{AccountId, Hash, Height, UnitTable};
use crate::wire::client::Status;
use crate::wire::clock::system_clock_ms;

/// The pause after a failed request. It doubles with each failure in a row.
const RETRY_MIN: Duration = Duration::from_millis(500);
const RETRY_MAX: Duration = Duration::from_secs(60);
/// The longest pause that a receiver can ask for.
const RETRY_AFTER_MAX: Duration = Duration::from_hours(1);
/// Interval at which a pausing sender looks for a request to skip its payment.
const SKIP_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The flags for webhooks.
#[derive(Args)]
#[command(group(ArgGroup::new("sender").args(["post", "skip", "payments"])))]
#[command(group(ArgGroup::new("receiver").args(["post", "payments"])))]
pub(super) struct WebhookArgs {
    /// Instead of printing, send each settled payment to this HTTP or HTTPS URL, signed as in Standard Webhooks.
    #[arg(long, value_name = "URL", value_parser = parse_url, requires_all = ["secret_file", "position"])]
    post: Option<Url>,
    /// A file with the signing secret (whsec_...). If it has several lines, requests are signed with each.
    #[arg(long, value_name = "FILE", requires = "post")]
    secret_file: Option<PathBuf>,
    /// A file with extra request headers, one per line, such as Authorization: Bearer TOKEN.
    #[arg(long, value_name = "FILE", requires = "post")]
    header_file: Option<PathBuf>,
    /// A file that records the last payment delivered or printed. If it exists, the command resumes there, and ignores
    /// --from.
    #[arg(long, value_name = "FILE", requires = "sender")]
    pub(super) position: Option<PathBuf>,
    /// Only payments into or out of this account. May be repeated [default: all accounts].
    #[arg(long = "account", value_name = "ACCOUNT", requires = "receiver")]
    pub(super) accounts: Vec<AccountId>,
    /// Add the balances of the payer and the payee after each payment: always both, even with --account. Each start
    /// then reads the whole chain.
    #[arg(long, requires = "receiver")]
    pub(super) balances: bool,
    /// Keep the webhook ids of paxbank 0.4.0 for payments up to this block [default: as in the position file].
    #[arg(long, value_name = "HEIGHT", value_parser = count::<u64>, requires = "post")]
    old_ids_to: Option<u64>,
    /// Tell the sender that uses this --position to skip the payment that its receiver rejects, and exit.
    #[arg(long, value_name = "WEBHOOK-ID", requires = "position")]
    skip: Option<String>,
}

/// The opened files and the receiver of a [`Webhook`], before any node was asked.
pub(super) struct WebhookSetup {
    endpoint: Endpoint,
    secrets: WebhookSecrets,
    file: PositionFile,
    /// The position of an earlier run.
    stored: Option<ChainPosition>,
    old_ids_to: Option<Height>,
}

/// The sender of webhooks to one receiver.
pub(super) struct Webhook {
    endpoint: Endpoint,
    secrets: WebhookSecrets,
    payments: PaymentFeed,
    file: PositionFile,
    pub(super) position: ChainPosition,
    entropy: Entropy,
}

/// The request for one payment.
struct WebhookRequest {
    id: String,
    body: String,
    /// The payment as text for the operator.
    payment: String,
}

impl WebhookArgs {
    /// Returns true if the payments go to a URL, and not to stdout.
    pub(super) fn has_url(&self) -> bool {
        self.post.is_some()
    }

    /// Carries out `--skip`. Returns `None` without that flag.
    pub(super) fn skip(&self) -> Result<Option<Report>, CommandFailure> {
        let (Some(id), Some(path)) = (&self.skip, &self.position) else { return Ok(None) };
        request_skip(path, id)?;
        let human = format!("The sender skips {id}: at once if it runs, or else at its next start.");
        Ok(Some(Report { human, json: json!({ "skipped": id }) }))
    }

    /// Reads the files of the flags. Returns `None` without `--post`.
    pub(super) fn open(&self) -> Result<Option<WebhookSetup>, CommandFailure> {
        let (Some(url), Some(secret_file), Some(path)) = (&self.post, &self.secret_file, &self.position) else {
            return Ok(None);
        };
        let secrets = WebhookSecrets::read(secret_file).map_err(CommandFailure::usage)?;
        let headers = self.header_file.as_deref().map(read_headers).transpose().map_err(CommandFailure::usage)?;
        let endpoint = Endpoint::new(url.clone(), headers.unwrap_or_default()).map_err(CommandFailure::usage)?;
        let (file, stored) = PositionFile::open(path)?;
        Ok(Some(WebhookSetup { endpoint, secrets, file, stored, old_ids_to: self.old_ids_to.map(Height) }))
    }
}

impl WebhookSetup {
    /// Returns the block at which an earlier run has stopped.
    pub(super) fn resumes_at(&self) -> Option<Height> {
        self.stored.as_ref().map(|position| position.height)
    }

    /// Begins at the position of an earlier run, which must be of the same bank. Otherwise begins at the block `first`,
    /// whose parent may be known. Syncs that position to the file.
    pub(super) async fn begin(
        self,
        client: &Client,
        first: Height,
        parent: Option<Hash>,
        payments: PaymentFeed,
    ) -> Result<Webhook, CommandFailure> {
        let Self { endpoint, secrets, mut file, stored, old_ids_to } = self;
        if stored.is_none() {
            file.forget_skip();
        }
        let mut position = ChainPosition::resume(stored, client, first, parent).await?;
        position.old_ids_to = match old_ids_to.or(position.old_ids_to) {
            Some(last) => Some(last),
            None => Some(last_block_of_old_sender(client, &position).await?),
        };
        file.write(&position)?;
        // Without its first position, a restart would begin at the end of the chain, and skip payments.
        file.sync()?;
        remark(format_args!("sending the payments from block {first} on to {}", endpoint.name()));
        Ok(Webhook { endpoint, secrets, payments, file, position, entropy: Entropy::from_os() })
    }
}

/// Returns the last block whose payments release 0.4.0 may have sent. That can be any block of the chain, because a
/// power failure may have left an older `position` in the file.
async fn last_block_of_old_sender(client: &Client, position: &ChainPosition) -> Result<Height, CommandFailure> {
    // A node that does not answer may have had the block of the position.
    let height_of = |status: &Option<Status>| status.as_ref().map_or(position.height, |status| status.height);
    let last = client.status().await?.nodes.values().map(height_of).fold(position.passed_height(), Height::max);
    remark(format_args!(
        "payments up to block {last} keep the ids that paxbank 0.4.0 gave them. To resend them with a new position \
         file, pass --old-ids-to {last}"
    ));
    Ok(last)
}

impl Webhook {
    pub(super) fn keep_position(&mut self) -> Result<(), CommandFailure> {
        self.file.keep_in_place(&self.position)
    }

    /// Fails if the position comes from a block after `end`, the last block that any node has.
    pub(super) fn check_end(&self, end: Height) -> Result<(), CommandFailure> {
        self.position.check_end(end)
    }

    /// Delivers the payments of the next block that an earlier run has not delivered. Earlier blocks only count for
    /// the balances, and the hash of the last one is checked.
    pub(super) async fn deliver_block(&mut self, block: &Block) -> Result<(), CommandFailure> {
        let events = self.payments.read(block, self.position.first_entry_in(block));
        if block.height() < self.position.passed_height() {
            return Ok(());
        }
        if !self.position.check_block(block)? {
            return self.file.write(&self.position);
        }

        for event in events {
            let PaymentEvent { index, entry, .. } = event;
            let details = event.details.as_deref();
            let message = WebhookRequest {
                id: self.position.webhook_id(block, index),
                body: event.to_json(&UnitTable::current()).to_string(),
                payment: format!("{}{}, id {}", action_text(&entry), details_text(details), entry.operation.id),
            };
            self.position.move_to(block, index);
            self.deliver(&message).await?;
            self.position.move_to(block, index + 1);
            self.file.write(&self.position)?;
        }
        self.position.move_past(block);
        self.file.write(&self.position)
    }

    /// Sends one message until the receiver accepts it or wants no more, or the operator skips it.
    async fn deliver(&mut self, message: &WebhookRequest) -> Result<(), CommandFailure> {
        let WebhookRequest { id, payment, .. } = message;
        let payment = mask_cards(payment);
        let name = self.endpoint.name().to_owned();
        let mut backoff = RETRY_MIN;
        while !self.file.is_skipped(id) {
            let response = self.post(message).await;
            if matches!(response, Ok(ResponseHead { status: 200..300, .. })) {
                if backoff > RETRY_MIN {
                    remark(format_args!("{name} has accepted {id}"));
                }
                return Ok(());
            }

            // The operator can only skip the payment that the position file names as rejected.
            self.position.rejected = Some(id.clone());
            self.file.write(&self.position)?;

            let (why, retry_after) = match response {
                Ok(ResponseHead { status: 410, .. }) => {
                    let message =
                        format!("{name} answered 410 Gone, so no more payments are sent. The next payment is {id}.");
                    return Err(CommandFailure { code: "gone", status: 1, message });
                }
                Ok(ResponseHead { status, retry_after }) => (status_text(status), retry_after),
                Err(why) => (why, None),
            };

            let jittered = self.entropy.upper_half(backoff);
            let requested = retry_after.unwrap_or_default().min(RETRY_AFTER_MAX);
            let pause = jittered.max(requested);
            remark(format_args!("{name} has not accepted {id} ({why}); retrying in {:.1} s", pause.as_secs_f64()));
            // The advice comes after the first failure, and again with each of the longest pauses, so that the end of
            // the log has it however long the payment has waited.
            if backoff == RETRY_MIN || backoff == RETRY_MAX {
                let skip = self.file.skip_command(id);
                remark(format_args!(
                    "later payments wait for {payment}. If it will never be accepted, skip it: {skip}"
                ));
            }

            // The pause is taken in short steps, so that a skip takes effect soon.
            let until = Instant::now() + pause;
            while Instant::now() < until && !self.file.is_skipped(id) {
                sleep_until(until.min(Instant::now() + SKIP_POLL_INTERVAL)).await;
            }
            backoff = (backoff * 2).min(RETRY_MAX);
        }

        remark(format_args!("skipped {id}: {name} will not receive {payment}"));
        self.file.forget_skip();
        Ok(())
    }

    /// Signs and sends a message. Receivers reject old timestamps, so each attempt has a new signature.
    async fn post(&mut self, WebhookRequest { id, body, .. }: &WebhookRequest) -> Result<ResponseHead, String> {
        let now = system_clock_ms() / 1_000;
        let mut headers = HeaderMap::new();
        headers.insert("webhook-id", id.parse().expect("an id is ASCII"));
        headers.insert("webhook-timestamp", now.into());
        headers.insert("webhook-signature", self.secrets.sign(id, now, body).parse().expect("base64 is ASCII"));
        self.endpoint.post(headers, body).await
    }
}

/// Returns the status of a response that accepts nothing, with advice if all payments would get it.
fn status_text(status: u16) -> String {
    match status {
        300..=399 => format!("status {status}; redirects are not followed, so correct --post"),
        401 | 403 => format!("status {status}; check --secret-file, and --header-file if it needs a header"),
        _ => format!("status {status}"),
    }
}
