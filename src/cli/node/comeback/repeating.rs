//! Makes the approvals of a shop's old store again, after the bank was restored without them (R19).
//!
//! The shop does that as a client of its own node. So all rules for new sales hold, and the shop needs no right at any
//! other node. The node keeps its tills waiting until the first try is over, or until it turns out that it cannot
//! settle.

use std::sync::Arc;
use std::time::Duration;

use actix::Recipient;
use tokio::sync::oneshot;
use tokio::time::sleep;
use tracing::{info, warn};

use super::watching::LossWatch;
use super::{Comeback, ComebackStage};
use crate::actors::board::Remark;
use crate::cli::CommandFailure;
use crate::cli::certs::token::new_token;
use crate::cli::commands::{ShopLosses, repeat_approvals};
use crate::client::{Client, ClientOptions, State};
use crate::input::approvals::LostApproval;
use crate::node::server::Server;
use crate::service::OwnClient;
use crate::store::StoreAddress;
use crate::types::mask::mask_cards;
use crate::wire::access::Access;

/// Time limit for each request.
const WITHIN: Duration = Duration::from_secs(10);

/// The pauses between tries, which grow by a quarter. A row may need a card, a top-up or a sale of a shop that returns
/// later.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(600);

/// The pause between two looks at the losses of other nodes, each of which reads only the new blocks.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

/// The task that repeats the approvals, and then watches the losses of other nodes.
pub(in crate::cli::node) struct Repeater {
    comeback: Comeback,
    token: String,
    own_client: Arc<OwnClient>,
    /// The approvals, once they were read.
    approvals: Option<Vec<LostApproval>>,
    /// Number of those that were missing after the last try.
    missing: usize,
}

impl Repeater {
    pub(super) fn new(comeback: Comeback) -> Result<Self, CommandFailure> {
        let token = new_token().map_err(CommandFailure::usage)?;
        let own_client = Arc::new(OwnClient::new(&token, comeback.record.stage == ComebackStage::Repeating));
        if let Some(height) = comeback.record.repeated_all_at {
            own_client.set_repeated_all_at(height);
        }
        Ok(Self { comeback, token, own_client, approvals: None, missing: 0 })
    }

    pub(in crate::cli::node) fn own_client(&self) -> Arc<OwnClient> {
        self.own_client.clone()
    }

    /// Works on a thread of its own, because it reads a whole chain. Ends with the runtime of the node.
    pub(in crate::cli::node) fn start(self, server: &Server, access: Option<&Access>) -> Result<(), CommandFailure> {
        let is_done = self.comeback.record.stage == ComebackStage::Done;
        if is_done && self.comeback.record.watched.is_empty() {
            return Ok(());
        }
        if self.comeback.record.stage == ComebackStage::Repeating {
            server.resume_return(self.comeback.lost_bank());
        }

        let identity = access.map(|access| access.now().identity().without_key().with_token(&self.token));
        let client =
            Client::with_optional_identity([server.client_address().to_string()], ClientOptions::default(), identity)?;
        let client = client.confined(&self.token).adopting_bank_unit();

        let status = server.remarks();
        if !is_done {
            status.do_send(Remark::Repeating);
        }
        let watch = LossWatch::new(&self.comeback, server.loss_warnings());

        // The receiver wakes when the node's runtime ends, and drops this task with the sender.
        let (mut node_runs, node_ended) = oneshot::channel::<()>();
        actix_rt::spawn(async move { node_runs.closed().await });

        let work = move || {
            actix_rt::System::new().block_on(async {
                tokio::select! {
                    biased;
                    _ = node_ended => {}
                    () = self.run(&client, &status, watch) => {}
                }
            });
        };
        let thread = std::thread::Builder::new().name("comeback".to_owned()).spawn(work);
        thread.map(drop).map_err(|error| CommandFailure::usage(format!("cannot start a thread: {error}")))
    }

    async fn run(mut self, client: &Client, status: &Recipient<Remark>, mut watch: LossWatch) {
        if self.comeback.record.stage != ComebackStage::Done {
            self.repeat(client, status, &mut watch).await;
        }

        let mut pause = WATCH_INTERVAL;
        while !self.comeback.record.watched.is_empty() {
            sleep(pause).await;
            // A failed check may have read a whole chain in vain.
            let is_complete = watch.check(&mut self.comeback, client).await;
            pause = if is_complete { WATCH_INTERVAL } else { PAUSE_MAX.min(pause + pause / 4) };
        }
    }

    async fn repeat(&mut self, client: &Client, status: &Recipient<Remark>, watch: &mut LossWatch) {
        let old_store = self.comeback.old_store();
        let mut pause = PAUSE_MIN;
        loop {
            // The tills need not wait while the shop is offline, or while the voters hold its entries back.
            if self.cannot_settle(client).await {
                self.own_client.let_others_in();
            }
            // The new store fetches the whole chain first.
            if client.settle(Some(self.comeback.node), WITHIN).await.is_ok() {
                break;
            }
            sleep(PAUSE_MIN).await;
        }

        while old_store.exists() {
            let why = match self.try_all(client, watch).await {
                Ok(0) => {
                    self.comeback.record.repeated_all_at = Some(client.seen());
                    self.own_client.set_repeated_all_at(client.seen());
                    break;
                }
                Ok(missing) => format!("{missing}, which its log lists"),
                Err(failure) => failure.message.replace("; ", ", "),
            };
            self.sell_in(ComebackStage::Retrying);
            watch.check(&mut self.comeback, client).await;
            let advice = format!("It retries until {} is moved away", old_store.display());
            status.do_send(Remark::NotRepeated(format!("{why}. {advice}")));
            sleep(pause).await;
            pause = PAUSE_MAX.min(pause + pause / 4);
        }

        // The tills do not wait for the check. `members replace` does, so that `doctor` then has the warning.
        self.sell_in(ComebackStage::Done);
        watch.check(&mut self.comeback, client).await;
        status.do_send(Remark::Done);
    }

    /// Enters a stage in which the shop serves its tills.
    fn sell_in(&mut self, stage: ComebackStage) {
        self.own_client.let_others_in();
        if let Err(failure) = self.comeback.enter(stage) {
            warn!("{}; the next start checks the old store again", failure.message);
        }
    }

    async fn cannot_settle(&self, client: &Client) -> bool {
        let status =
            client.direct_status().await.ok().and_then(|mut report| report.nodes.remove(&self.comeback.node)?);
        status.is_some_and(|status| status.has_backlog() || status.state == State::Ready && !status.can_settle())
    }

    /// Returns the number of approvals that the bank still lacks.
    async fn try_all(&mut self, client: &Client, watch: &mut LossWatch) -> Result<usize, CommandFailure> {
        let store = StoreAddress::Redb(self.comeback.old_store());
        let approvals = match &mut self.approvals {
            Some(approvals) => approvals,
            unread => {
                let losses = ShopLosses::read(client, store, Some(self.comeback.node), WITHIN).await?;
                watch.insert(self.comeback.lost_bank(), losses.others);
                unread.insert(losses.own)
            }
        };
        let missing = repeat_approvals(client, approvals, WITHIN).await?;
        info!(
            "{} of {} approvals of the lost bank are settled again",
            approvals.len() - missing.len(),
            approvals.len()
        );
        if missing.len() != self.missing {
            for line in &missing {
                warn!("missing since the restore: {}", mask_cards(line));
            }
        }
        self.missing = missing.len();
        Ok(self.missing)
    }
}
