//! The client library, with which a program pays, reads balances and operates a bank.
//!
//! Create a [`Client`], build an [`Order`], pass it to [`Client::send`], and match on the [`OrderResult`]:
//!
//! ```no_run
//! use std::time::Duration;
//!
//! use paxos_banking::client::{Client, ClientOptions, Order, OrderResult, ReadLevel, Refusal};
//! use paxos_banking::types::{AccountId, Amount};
//!
//! #[tokio::main(flavor = "current_thread")]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let bank = Client::new(["127.0.0.1:8001", "127.0.0.1:8002"], ClientOptions::default())?;
//!     let card: AccountId = "card-7@A".parse()?;
//!     let order = Order::pay(card, "B".parse()?, Amount::new(250)).reference("R-1042");
//!     match bank.send(&order).await?.result() {
//!         OrderResult::Paid { amount } => println!("paid {amount}"),
//!         OrderResult::Refunded { .. } => println!("paid earlier, and refunded since"),
//!         OrderResult::Refused(Refusal::InsufficientFunds { spendable, .. }) => println!("only {spendable} left"),
//!         OrderResult::Refused(refusal) => println!("refused: {}", refusal.code()),
//!         OrderResult::Unknown(unknown) => println!("send it again: {}", unknown.why),
//!     }
//!     let balance = bank.whole_balance(card, ReadLevel::Local, Duration::from_secs(5)).await?.told;
//!     println!("{card} has {}", balance.total);
//!     Ok(())
//! }
//! ```
//!
//! The client needs the addresses of only some nodes, because it learns the others from them. It sends each order to
//! the *home site* of the payer, which is the node after the `@` in the account's name. It keeps one connection to each
//! node that it uses, and runs on any tokio runtime.
//!
//! # Retries
//!
//! After a network error, the client retries with the same id, so an order is executed at most once. If no decision
//! arrives by the deadline, the result is [`OrderResult::Unknown`]. Send the order again with the same
//! [reference](Order::reference) to find out, which also works after your program has restarted. If you no
//! longer want the order, [give it up](Order::give_up) instead.
//!
//! An `Err` from [`Client::send`] means that this call has executed nothing.
//!
//! # Hold money, and charge it later
//!
//! An [authorization hold](Order::hold) reserves money before the price is known, as at a fuel pump. The charge pays
//! the price and releases the rest, whereas [`Order::release_hold`] ends the hold without a payment.
//!
//! ```no_run
//! # use paxos_banking::client::{Client, Order, OrderError, OrderResult};
//! # use paxos_banking::types::{AccountId, Amount};
//! # async fn refuel(bank: &Client, card: AccountId, shop: AccountId) -> Result<(), OrderError> {
//! let hold = Order::hold(card, shop, Amount::new(8_000)).reference("F-311");
//! let receipt = bank.send(&hold).await?;
//! let (OrderResult::Paid { .. }, Some(hold_id)) = (receipt.result(), receipt.id) else {
//!     println!("do not start the pump: {:?}", receipt.result());
//!     return Ok(());
//! };
//!
//! let charge = Order::charge_hold(hold_id, Amount::new(5_230)).reference("F-311");
//! println!("{:?}", bank.send(&charge).await?.result());
//! # Ok(()) }
//! ```
//!
//! # Void a sale
//!
//! A *void* is a [refund](Order::refund_of) without an amount, which returns all that is left of a payment. It needs a
//! reference of its own, so that a retry is safe. Name the payer too, because another customer's payment can have the
//! same reference.
//!
//! ```no_run
//! # use paxos_banking::client::{Client, Order, OrderError, OrderResult};
//! # use paxos_banking::types::AccountId;
//! # async fn void_sale(bank: &Client, card: AccountId) -> Result<(), OrderError> {
//! let void = Order::refund_of("R-1042", None).paid_by(card).reference("V-1042");
//! match bank.send(&void).await?.result() {
//!     OrderResult::Paid { amount } => println!("returned {amount} to {card}"),
//!     OrderResult::Unknown(_) => println!("send the void again"),
//!     other => println!("not voided: {other:?}"),
//! }
//! # Ok(()) }
//! ```
//!
//! # Give up on an order
//!
//! If the result is unknown and the customer cannot wait, [give the order up](Order::give_up). Giving up never pays,
//! and reports whether the earlier attempt has paid. Use the id of that attempt, so that a refusal also covers a
//! request that is still on its way.
//!
//! ```no_run
//! # use paxos_banking::client::{Client, Order, OrderError, OrderResult};
//! # use paxos_banking::types::{AccountId, Amount};
//! # async fn sell(bank: &Client, card: AccountId, shop: AccountId) -> Result<(), OrderError> {
//! let sale = Order::pay(card, shop, Amount::new(250)).reference("R-1043");
//! if let OrderResult::Unknown(attempt) = bank.send(&sale).await?.result() {
//!     let giving_up = sale.id(attempt.id).give_up();
//!     match bank.send(&giving_up).await.map(|receipt| receipt.result()) {
//!         Ok(OrderResult::Paid { .. }) => println!("paid after all: hand over the goods, or void the sale"),
//!         Ok(OrderResult::Refunded { .. }) => println!("paid, and refunded since"),
//!         Ok(OrderResult::Refused(_)) => println!("not paid, and this attempt never will be"),
//!         Ok(OrderResult::Unknown(_)) | Err(_) => println!("still unknown: give up again later"),
//!     }
//! }
//! # Ok(()) }
//! ```

// Rustdoc lists the methods of `Client` in the order of these modules.
mod paying;

mod short;

mod reading;

mod administration;
mod attempt;
mod connections;
mod error;
mod options;
mod sites;

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBuilder};
use tokio::time::Instant;

pub(crate) use administration::faults::Fault;
pub(crate) use administration::members;
pub(crate) use administration::rule_resets::{RuleResets, RuleSetting};
pub(crate) use administration::shops::Concern;
pub(crate) use administration::status::STATUS_WITHIN;
pub use administration::status::{ClockLead, StatusReport};
use attempt::Attempt;
pub(crate) use connections::connection::{OwnNode, locked};
use connections::directory::Directory;
use connections::greeting::Greeter;
pub(crate) use connections::stalled::StalledSites;
pub(crate) use error::RejectionCause;
pub use error::{ClientError, NodeError, Outcome, Unknown, Why};
pub use options::ClientOptions;
pub(crate) use paying::checked_leg::CheckedLeg;
#[doc(hidden)]
pub use paying::decision::{Decision, decision};
pub(crate) use paying::delivery::{Delivery, Intent};
pub(crate) use paying::keys;
pub(crate) use paying::leg::{GIVE_UP_ADVICE, LegKind};
pub use paying::leg::{OneLeg, OrderError};
pub(crate) use paying::order::DEFAULT_DEADLINE;
pub use paying::order::{AccountChange, ManyLegs, Order};
pub use paying::prepared::Legs;
pub(crate) use paying::prepared::PreparedLeg;
pub(crate) use paying::prepared::{BatchObjection, PreparedLegs};
pub use paying::receipt::{OrderResult, Receipt};
pub use paying::schedules::Sweep;
pub(crate) use paying::sending::{SendEvent, Sent};
pub(crate) use paying::steps::rest_id;
pub(crate) use paying::transfers::AccountRequest;
#[cfg(feature = "cli")]
pub(crate) use reading::clearing::{ClearingLine, ClearingQuery};
pub(crate) use reading::closures::AcceptedClosures;
pub use reading::findings::Findings;
#[cfg(feature = "cli")]
pub(crate) use reading::journal::{Coverage, GUESSED_TIME, MovementPages};
pub use reading::pages::{ChainPages, LogPages};
#[cfg(feature = "cli")]
pub(crate) use reading::periods::PeriodCheck;
pub use reading::reads::FromNode;
pub use reading::report::{PeriodReport, ReportLine, ReportQuery};
pub(crate) use reading::settling::PriorSettlement;
pub use reading::statements::{PastBalance, WholeStatement};
pub use reading::totals::{PaymentTotals, TotalsError, TotalsLine};
pub(crate) use short::Lookup;
pub(crate) use short::recent_holds::RecentHolds;
pub(crate) use sites::payer::Payer;
#[doc(hidden)]
pub use sites::payer::parts_at;

pub use crate::ledger::refusal::Refusal;
pub use crate::ledger::{
    CardRefill, Debt, DebtMark, DebtsPage, Details, DetailsError, DueMark, End, ExpiryRule, HoldState, LeftBehind,
    Metadata, MetadataError, Obstacle, Pack, PartBalance, PayerBalance, PaymentPart, Period, ReceiptAccount, Refill,
    RefillObstacle, Term, WholeBalance, ZoneName,
};
pub use crate::wire::client::{
    AccountsPage, AccountsQuery, Balance, CursorError, Gaps, Hold, HoldPage, LastHeard, ListedAccount, ListedPayment,
    MemberStatus, PaymentCursor, PaymentsPage, PaymentsQuery, PeerStatus, PeriodSums, ReadLevel, Referred, State,
    StatementEntry, StatementPage, Status,
};
pub(crate) use crate::wire::client::{Sellers, SiteReport, Turnover};
#[doc(hidden)]
pub use crate::wire::client::{Transfer, TurnoverLine, TurnoverPage, TurnoverQuery};

use crate::types::entropy::Entropy;
use crate::types::{AccountId, Hash, Height, NodeId, TransferId};
use crate::wire::access::Identity;
use crate::wire::client::TRANSFERS_MAX;

/// Maximum number of addresses that a client accepts.
pub(crate) const ADDRESSES_MAX: usize = 64;

/// A client of one bank, which is a cluster of nodes. Clones are cheap, and share the connections.
///
/// Create it with [`Client::new`], and pay with [`Client::send`]. The [module documentation](crate::client) has a
/// complete program. A `deadline` is the time that a call may take, including its retries. Most reads return a
/// [`FromNode`], whose field `told` has the answer.
///
/// | Task | Methods |
/// |---|---|
/// | [Pay](#pay) | [`send`](Self::send) with an [`Order`], [`cancel`](Self::cancel) |
/// | [Act as a till](#act-as-a-till) | [`till_at`](Self::till_at), [`account`](Self::account) |
/// | [Read balances](#read-balances) | [`whole_balance`](Self::whole_balance), [`hold_page`](Self::hold_page), [`debts`](Self::debts) |
/// | [Find a payment](#find-a-payment) | [`find_from`](Self::find_from), [`find_referred`](Self::find_referred) |
/// | [List and report](#list-and-report) | [`list_payments`](Self::list_payments), [`whole_statement`](Self::whole_statement), [`report`](Self::report) |
/// | [Read logs and blocks](#read-logs-and-blocks) | [`chain`](Self::chain), [`log`](Self::log) |
/// | [Operate the bank](#operate-the-bank) | [`status`](Self::status), [`add`](Self::add), [`remove`](Self::remove), [`supply`](Self::supply) |
/// | [Read units](#read-units) | [`units`](Self::units) |
/// | [Connect](#connect) | [`new`](Self::new), [`with_identity`](Self::with_identity) |
#[derive(Clone)]
pub struct Client {
    directory: Arc<Directory>,
    options: Arc<ClientOptions>,
    entropy: Arc<Mutex<Entropy>>,
    /// The greatest height in any answer. Nodes with a lower height answer reads with `not_ready`.
    seen: Arc<AtomicU64>,
    stalled: StalledSites,
    /// The number of further units with which the amounts of the next calls were parsed (U5).
    parsed_with: Arc<Mutex<Option<u8>>>,
    own_node: Option<OwnNode>,
    /// The site whose till this client is, whatever the access file says.
    till_site: Option<NodeId>,
    /// The request for which this handle works.
    attempt: Attempt,
}

// Only the function in `own_node` lacks these traits, and it has no state of its own.
impl UnwindSafe for Client {}
impl RefUnwindSafe for Client {}

/// # Connect
impl Client {
    /// Creates a client from the addresses of some nodes of one bank, each as `HOST:PORT`. Does not connect yet.
    ///
    /// # Errors
    /// [`ClientError::NoAddress`] if `addresses` is empty.
    pub fn new(
        addresses: impl IntoIterator<Item = impl Into<String>>,
        options: ClientOptions,
    ) -> Result<Self, ClientError> {
        Self::with_optional_identity(addresses, options, None)
    }

    /// Creates a client for a bank that authenticates its clients.
    ///
    /// The client presents this identity over TLS, and talks only to nodes that have a certificate of this bank.
    ///
    /// # Errors
    /// [`ClientError::NoAddress`] if `addresses` is empty.
    pub fn with_identity(
        addresses: impl IntoIterator<Item = impl Into<String>>,
        options: ClientOptions,
        identity: Identity,
    ) -> Result<Self, ClientError> {
        Self::with_optional_identity(addresses, options, Some(identity))
    }

    /// Creates a client with or without an identity.
    pub(crate) fn with_optional_identity(
        addresses: impl IntoIterator<Item = impl Into<String>>,
        options: ClientOptions,
        identity: Option<Identity>,
    ) -> Result<Self, ClientError> {
        let addresses: Vec<String> = addresses.into_iter().map(Into::into).take(ADDRESSES_MAX).collect();
        if addresses.is_empty() {
            return Err(ClientError::NoAddress);
        }
        let transfers_per_call = options.transfers_per_call.clamp(1, TRANSFERS_MAX);
        let options = ClientOptions { transfers_per_call, calls_in_flight: options.calls_in_flight.max(1), ..options };
        let greeter = Greeter::new(identity);
        Ok(Self {
            directory: Arc::new(Directory::new(addresses, options.cluster, options.connect_within, greeter)),
            options: Arc::new(options),
            entropy: Arc::new(Mutex::new(Entropy::from_os())),
            seen: Arc::default(),
            stalled: StalledSites::default(),
            parsed_with: Arc::default(),
            own_node: None,
            till_site: None,
            attempt: Attempt::default(),
        })
    }

    /// Replaces the source of ids and pauses, so that a simulation can repeat them.
    #[must_use]
    #[doc(hidden)]
    pub fn with_entropy(self, entropy: Entropy) -> Self {
        Self { entropy: Arc::new(Mutex::new(entropy)), ..self }
    }

    /// Returns a client whose orders repeat approvals that a lost store has made at `time_ms`. They need their first
    /// ids, and the right `members`. Their refusals are not final.
    #[must_use]
    #[doc(hidden)]
    pub fn repeating(&self, time_ms: u64) -> Self {
        self.with_attempt(|attempt| attempt.repeated_ms = Some(time_ms))
    }

    /// Like [`Client::repeating`], for the payment of a refill.
    #[must_use]
    pub(crate) fn repeating_refill(&self, time_ms: u64) -> Self {
        self.repeating(time_ms).with_attempt(|attempt| attempt.repeats_refill = true)
    }

    /// Returns the sites with which the client is connected.
    pub(crate) fn connected_sites(&self) -> BTreeSet<NodeId> {
        let sites = self.directory.homes().into_keys().chain(self.heirs().into_keys());
        sites.filter(|site| self.directory.live(Some(self.directory.serving_node(*site))).is_some()).collect()
    }

    /// Generates an id for [`Order::id`], using the clocks of the nodes if they are known, and otherwise the local
    /// clock.
    pub fn new_id(&self) -> TransferId {
        self.generate_id(None)
    }

    /// Generates an id for an order that debits or opens this account.
    ///
    /// The id uses the clock of the account's home site if it is known, because a site may reject an id from a clock
    /// that differs from its own by more than a minute.
    pub fn new_id_for(&self, account: AccountId) -> TransferId {
        self.generate_id(Some(account.home()))
    }

    fn generate_id(&self, home: Option<NodeId>) -> TransferId {
        let random = locked(&self.entropy).wide();
        self.directory.clocks.generate_id(home, sites::deciding::with_mark(random))
    }

    /// Returns the nodes that answered at the addresses that this client was given.
    pub(crate) fn given_nodes(&self) -> BTreeSet<NodeId> {
        self.directory.given_nodes()
    }

    /// Returns the greatest block height in any answer so far. Later reads never return an earlier state.
    pub fn seen(&self) -> Height {
        // The reads of a till have their own rule, in `reading/in_time.rs`.
        if self.attempt.budget.is_some() { Height(0) } else { Height(self.seen.load(Ordering::Relaxed)) }
    }

    /// Returns the id of the bank, or `None` until a node was reached.
    #[doc(hidden)]
    pub fn cluster(&self) -> Option<Hash> {
        self.directory.cluster()
    }

    /// Returns the id of the bank with those that it had before it was restored, or `None` until a node was reached.
    #[doc(hidden)]
    pub fn lineage(&self) -> Option<crate::ledger::Lineage> {
        self.directory.lineage()
    }

    /// Returns a client with the same settings for the bank `cluster`, of which a node answers at `address`.
    pub(crate) fn for_bank(&self, cluster: Hash, address: &str) -> Result<Self, ClientError> {
        let addresses = [address].into_iter().chain(self.directory.given().iter().map(String::as_str));
        let options = ClientOptions { cluster: Some(cluster), ..ClientOptions::clone(&self.options) };
        Self::with_optional_identity(addresses, options, self.directory.greeter.identity())
    }

    /// Returns all nodes of the bank with their known client addresses. Connects with a node if there is no connection
    /// yet.
    ///
    /// # Errors
    /// [`ClientError::NoNode`] and [`ClientError::WrongPlace`].
    #[doc(hidden)]
    pub async fn nodes(&self, deadline: Duration) -> Result<BTreeMap<NodeId, Option<String>>, ClientError> {
        let until = self.attempt.limit(moment_after(Instant::now(), deadline));
        self.directory.connection(None, until).await.map_err(|missing| ClientError::of(missing.error))?;
        Ok(self.directory.homes())
    }

    /// Returns the nodes that have left the bank, each with its successor. The map is empty until a node was reached.
    #[doc(hidden)]
    pub fn heirs(&self) -> BTreeMap<NodeId, NodeId> {
        self.directory.heirs()
    }

    /// Returns two of these accounts that have different homes. The heir of a node that has left the bank is the home
    /// of that node's accounts, too.
    pub(crate) async fn find_two_homes(&self, accounts: &[AccountId], deadline: Duration) -> Option<[AccountId; 2]> {
        let first = *accounts.first()?;
        let home = |account: AccountId| self.directory.serving_node(account.home());
        let find_other = || accounts.iter().copied().find(|account| home(*account) != home(first));
        let other = find_other()?;
        // This client may not know yet that a node has left. It learns that when it searches for the node.
        let until = moment_after(Instant::now(), deadline.min(self.options.connect_within));
        for account in [first, other] {
            drop(self.directory.connection(Some(account.home()), until).await);
        }
        find_other().map(|other| [first, other])
    }

    /// Keeps the client from connecting with other nodes than the given ones, which would see its token.
    pub(crate) fn confined(self, token: &str) -> Self {
        self.directory.confine(token);
        self
    }

    /// Makes the client reach all nodes through pipes in memory.
    pub(crate) fn connecting_by(self, open_pipe: connections::greeting::OpenPipe) -> Self {
        self.directory.greeter.pipes.get_or_init(|| open_pipe);
        self
    }

    /// Hands orders to this node without a socket.
    pub(crate) fn in_process_of(self, own_node: OwnNode) -> Self {
        Self { own_node: Some(own_node), ..self }
    }

    /// Returns true if the client has found this node in its own process, and is connected with it.
    fn is_in_process_of(&self, node: NodeId) -> bool {
        self.directory.live(Some(node)).is_some_and(|connection| connection.has_shortcut())
    }

    /// Shares the greatest seen height with other clients.
    pub(crate) fn sharing_seen_height(self, seen: Arc<AtomicU64>) -> Self {
        Self { seen, ..self }
    }

    /// Shares with other clients which sites have stopped responding.
    pub(crate) fn sharing_stalled_sites(self, stalled: StalledSites) -> Self {
        Self { stalled, ..self }
    }

    /// Returns true if a node may still be busy with a call that this client has given up. Its other answers may be
    /// late.
    pub(crate) fn is_behind(&self) -> bool {
        self.directory.is_behind()
    }

    fn record_height(&self, height: Height) {
        self.seen.fetch_max(height.0, Ordering::Relaxed);
        if let Some(seen) = &self.attempt.seen_by_till {
            seen.fetch_max(height.0, Ordering::Relaxed);
        }
    }

    /// Returns the pauses between attempts. They grow by up to a factor of two, and are random, so that clients that
    /// were rejected together do not retry together.
    fn delays(&self) -> Box<dyn Iterator<Item = Duration> + Send> {
        let ClientOptions { retry_delay_min, retry_delay_max, .. } = *self.options;
        let seed = locked(&self.entropy).number();
        let builder = ExponentialBuilder::new().with_min_delay(retry_delay_min).with_max_delay(retry_delay_max);
        Box::new(builder.without_max_times().with_jitter().with_jitter_seed(seed).build())
    }
}

/// Returns a duration in milliseconds, the unit of the protocol.
pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Returns the time `wait` after `moment`. Limits the wait to 30 years, which any clock can represent.
pub(crate) fn moment_after(moment: Instant, wait: Duration) -> Instant {
    const NEVER: Duration = Duration::from_hours(30 * 365 * 24);
    moment.checked_add(wait.min(NEVER)).unwrap_or(moment)
}
