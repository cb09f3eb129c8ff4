//! `paxbank follow --post`: sends each settled payment to a URL, as Standard Webhooks describes.
//!
//! A payment is repeated until the receiver accepts it, and only then the next one is sent. The position is written
//! after that, so a payment arrives at least once.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use serde_json::json;
use tokio::time::sleep;
use url::Url;

use super::endpoint::{Endpoint, ResponseHead, parse_url};
use super::position::{ChainPosition, PositionFile};
use super::secrets::WebhookSecrets;
use crate::cli::{Failure, remark};
use crate::client::json::{self, EntryJson};
use crate::ledger::{Action, Block};
use crate::types::entropy::Entropy;
use crate::types::{AccountId, Hash, Height};
use crate::wire::wall_clock_ms;

/// The pause after a failed request. It doubles with each failure in a row.
const RETRY_MIN: Duration = Duration::from_millis(500);
const RETRY_MAX: Duration = Duration::from_secs(60);
/// The longest pause that a receiver can ask for.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(60 * 60);

/// The flags for webhooks.
#[derive(Args)]
pub(super) struct WebhookArgs {
    /// Print nothing, and send each settled payment to this http or https URL, signed as Standard Webhooks describes.
    #[arg(long, value_name = "URL", value_parser = parse_url, requires_all = ["secret_file", "position"])]
    post: Option<Url>,
    /// A file with the secret that signs the requests, whsec_...; with several lines, each signs.
    #[arg(long, value_name = "FILE", requires = "post")]
    secret_file: Option<PathBuf>,
    /// A file that records how far the payments were delivered. If it exists, the command continues there, whatever
    /// --from says.
    #[arg(long, value_name = "FILE", requires = "post")]
    position: Option<PathBuf>,
    /// Send only payments into or out of this account. May be repeated [default: all accounts].
    #[arg(long = "account", value_name = "ACCOUNT", requires = "post")]
    pub(super) accounts: Vec<AccountId>,
}

/// The sender of webhooks to one receiver.
pub(super) struct Webhook {
    endpoint: Endpoint,
    secrets: WebhookSecrets,
    accounts: Vec<AccountId>,
    file: PositionFile,
    /// The position in the file. `None` in a new file, until [`Webhook::begin`].
    position: Option<ChainPosition>,
    entropy: Entropy,
}

impl WebhookArgs {
    /// Reads the files of the flags. Returns `None` without `--post`.
    pub(super) fn open(&self) -> Result<Option<Webhook>, Failure> {
        let (Some(url), Some(secret_file), Some(path)) = (&self.post, &self.secret_file, &self.position) else {
            return Ok(None);
        };
        let secrets = WebhookSecrets::read(secret_file).map_err(Failure::usage)?;
        let endpoint = Endpoint::new(url.clone()).map_err(Failure::usage)?;
        let (file, position) = PositionFile::open(path)?;
        let accounts = self.accounts.iter().map(|account| account.purse()).collect();
        Ok(Some(Webhook { endpoint, secrets, accounts, file, position, entropy: Entropy::from_os() }))
    }
}

impl Webhook {
    /// Returns the block at which an earlier run has stopped.
    pub(super) fn resumes_at(&self) -> Option<Height> {
        self.position.as_ref().map(|position| position.height)
    }

    /// Checks that an earlier run followed the same bank, or else records the first block.
    pub(super) fn begin(&mut self, bank: Hash, first: Height) -> Result<(), Failure> {
        let position = self.position.get_or_insert(ChainPosition { bank: bank.to_string(), height: first, entry: 0 });
        if position.bank != bank.to_string() {
            return Err(Failure::usage(format!(
                "the file of --position belongs to another bank than these nodes, {}. A bank that was restored counts \
                 its blocks anew: give a new file, and --from 1",
                bank.short()
            )));
        }
        self.file.write(position)?;
        // Without its first position, a restart would begin at the end of the chain, and skip payments.
        self.file.sync()?;
        remark(format_args!("sending the payments from block {first} on to {}", self.endpoint.name()));
        Ok(())
    }

    /// Delivers the payments of the next block that an earlier run has not delivered.
    pub(super) async fn deliver_block(&mut self, block: &Block) -> Result<(), Failure> {
        let (mut position, height) = (self.position.clone().expect("`begin` has set it"), block.height());
        for (index, (entry, time_ms, details)) in block.entries().enumerate().skip(position.entry) {
            let Some((from, to)) = self.parties(&entry.operation.action) else { continue };
            let mut data = json::value(&EntryJson::new(&entry, time_ms, details));
            (data["from"], data["to"], data["height"]) = (json!(from), json!(to), json!(height));
            // Chains of format level 1 have no times.
            let timestamp = json::time(time_ms.unwrap_or_else(|| entry.operation.id.unix_ms()));
            let body = json!({ "type": "payment.settled", "timestamp": timestamp, "data": data }).to_string();
            // Payers choose the ids of payments, so these are not unique.
            self.deliver(&format!("msg_{:.16}_{height}_{index}", position.bank), &body).await?;
            position.entry = index + 1;
            self.file.write(&position)?;
        }
        self.file.write(self.position.insert(ChainPosition { height: height.next(), entry: 0, ..position }))
    }

    /// Returns payer and payee if the receiver gets this action. Money that moves between the sites of one account is
    /// no payment.
    fn parties(&self, action: &Action) -> Option<(AccountId, AccountId)> {
        let Action::Transfer { from, to, .. } = action else { return None };
        let (from, to) = (from.purse(), to.purse());
        let is_wanted = self.accounts.is_empty() || self.accounts.contains(&from) || self.accounts.contains(&to);
        (from != to && is_wanted).then_some((from, to))
    }

    /// Sends one message until the receiver accepts it, or wants no more.
    async fn deliver(&mut self, id: &str, body: &str) -> Result<(), Failure> {
        let (name, mut backoff) = (self.endpoint.name().to_owned(), RETRY_MIN);
        loop {
            // Receivers reject old timestamps, so each attempt is signed again.
            let now = wall_clock_ms() / 1_000;
            let signature = self.secrets.sign(id, now, body);
            let headers = format!("webhook-id: {id}\r\nwebhook-timestamp: {now}\r\nwebhook-signature: {signature}\r\n");
            let (why, retry_after) = match self.endpoint.post(&headers, body).await {
                Ok(ResponseHead { status: 200..300, .. }) => break,
                Ok(ResponseHead { status: 410, .. }) => {
                    let message = format!("{name} answers 410, so it wants no more payments; {id} is the next one");
                    return Err(Failure { code: "gone", status: 1, message });
                }
                Ok(ResponseHead { status: status @ 300..400, .. }) => {
                    (format!("status {status}; redirects are not followed, so correct --post"), None)
                }
                Ok(ResponseHead { status, retry_after, .. }) => (format!("status {status}"), retry_after),
                Err(error) => (error.to_string(), None),
            };
            let pause = self.entropy.upper_half(backoff).max(retry_after.unwrap_or_default().min(RETRY_AFTER_MAX));
            remark(format_args!("{name} has not accepted {id} ({why}); retrying in {:.1} s", pause.as_secs_f64()));
            sleep(pause).await;
            backoff = (backoff * 2).min(RETRY_MAX);
        }
        if backoff > RETRY_MIN {
            remark(format_args!("{name} has accepted {id}"));
        }
        Ok(())
    }
}
