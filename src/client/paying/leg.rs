//! A leg of an order as the caller has built it, and the check that turns it into a [`CheckedLeg`].
//!
//! A *site* is a node at which an account can pay, and a *part* is the money of the account at one site.

use std::collections::BTreeSet;

use super::checked_leg::{CheckedLeg, SiteChoice, TopUp};
use super::steps::ChargedHold;
use crate::client::short::Planned;
use crate::client::{ClientError, Lookup};
use crate::ledger::exclusions::LegOptions;
use crate::ledger::extras::TOGETHER_MAX;
use crate::ledger::kind::RequestKind;
use crate::ledger::{Details, DetailsError, Manner, Metadata, MetadataError, Price, ReferenceKind, SiteError};
use crate::types::{AccountId, AccountList, Amount, ListError, NodeId, TransferId, nodes_text};

/// The operation of a leg.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LegKind {
    /// Moves money. With `refund_of` in its details it is a refund, and with `from_hold` a charge or a release.
    Transfer,
    /// Reserves money. The details may still lack the end of the hold.
    Hold,
    /// Releases the hold with this id, and makes a new one in the same step.
    ReplaceHold(TransferId),
    /// Charges the hold in the details, and holds the rest again.
    Step,
    /// Pays 0, and only records its reference.
    Record,
}

impl LegKind {
    pub(crate) fn hold(instead_of: Option<TransferId>) -> Self {
        instead_of.map_or(Self::Hold, Self::ReplaceHold)
    }

    pub(crate) fn is_hold(self) -> bool {
        matches!(self, Self::Hold | Self::ReplaceHold(_))
    }

    pub(crate) fn replaced_hold(self) -> Option<TransferId> {
        if let Self::ReplaceHold(old) = self { Some(old) } else { None }
    }
}

/// A payment, hold, charge, release or refund. [`Order`](crate::client::Order) builds it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OneLeg {
    pub(crate) kind: LegKind,
    /// The id of an earlier try, or `None` for a new id.
    pub(crate) id: Option<TransferId>,
    pub(crate) from: AccountList,
    pub(crate) to: AccountList,
    /// The site that pays. `None` stands for the payer's home, or for the site that keeps the hold.
    pub(crate) site: Option<NodeId>,
    pub(crate) payee_site: Option<NodeId>,
    pub(crate) amount: Amount,
    pub(crate) price: Price,
    pub(crate) manner: Manner,
    pub(crate) details: Details,
    /// The reason why the leg cannot be sent, such as a text that is not in `details`.
    pub(crate) fault: Option<Box<OrderError>>,
    /// The source of the accounts, while the leg lacks them.
    pub(crate) lookup: Option<Box<Lookup>>,
    /// Set for a refund whose accounts the client has looked up.
    pub(crate) planned: Option<Box<Planned>>,
    /// True if the leg has all that the bank knows of the hold which it ends.
    pub(crate) knows_hold: bool,
    /// Set for a step whose hold the client has looked up.
    pub(crate) charged_hold: Option<Box<ChargedHold>>,
    /// True if the payee is opened first.
    pub(crate) opens_payee: bool,
    /// True if the leg is not to be decided alone, even for a till.
    pub(crate) declines_alone: bool,
    /// The position of the leg in its batch, if that position and the batch's key take the place of a reference (K4).
    pub(crate) position: Option<usize>,
}

/// The reason why an order is not sent, or why its only leg got no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum OrderError {
    /// Two options exclude each other.
    #[error("{0}")]
    Excluded(String),
    /// A reference or a note is invalid.
    #[error(transparent)]
    Details(#[from] DetailsError),
    /// The site cannot make the payment.
    #[error(transparent)]
    Site(#[from] SiteError),
    /// A leg is to be approved locally (`alone`), but names no site.
    #[error("`alone` requires `at`, the site that approves the request.")]
    NoSite,
    /// These two payers have different home sites, but one site must approve the order.
    #[error(
        "{0} and {1} have different home sites, but one site must approve the request. Name a site at which both pay."
    )]
    Homes(AccountId, AccountId),
    /// A group is too large.
    #[error("A group of payments can have at most {TOGETHER_MAX} payers.")]
    GroupTooLarge,
    /// No node has decided the order.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// An account name is invalid, or lacks its `@site` although the client is not a till.
    #[error(transparent)]
    Name(#[from] ListError),
    /// A refund that names only its payment has no reference.
    #[error("A refund needs its own reference, so that a retry does not refund twice.")]
    NoReference,
    /// A charge with [`keep`](crate::client::Order::keep) lacks this.
    #[error("A charge that keeps the rest of its hold needs {0}.")]
    InvalidStep(&'static str),
    /// The payment to refund was not found among those that the client may read. These sites were unreachable.
    #[error(
        "No payment with this reference or id was found. If you named a payer, only its payments count. {}{}",
        GIVE_UP_ADVICE,
        not_heard_text(.0)
    )]
    UnknownPayment(BTreeSet<NodeId>),
    /// The reference or id to refund matches several payments, which have these ids.
    #[error("Several payments match. Name the payer, or refund one by its id: {}", ids_text(.0))]
    SeveralPayments(Vec<TransferId>),
    /// The reference to refund is the key of a batch, whose payments have these ids.
    #[error("This is the key of a batch, which cannot be refunded as a whole. Refund each payment by its id: {}.", ids_text(.0))]
    WholeBatch(Vec<TransferId>),
    /// The reference or id to refund belongs to a request that cannot be refunded, such as an open hold.
    #[error("This is {what}, so it cannot be refunded. Its id is {id}.{}", not_heard_text(.not_heard))]
    #[non_exhaustive]
    NotRefundable {
        /// The id of that request.
        id: TransferId,
        /// A description of the request, for people.
        what: &'static str,
        /// The unreachable sites, which may have a matching payment.
        not_heard: BTreeSet<NodeId>,
    },
    /// This site, at which the client may only read, has made the refund under this id.
    #[error("{0} has already made this refund, with the id {1}. Nothing was paid now.")]
    RefundedElsewhere(NodeId, TransferId),
    /// A till cannot refund the sale or the top-up of this card, because this other site has taken the customer's money.
    #[error("{1} was sold or topped up at {0}, so only {0} can give that money back. Nothing was refunded.")]
    SoldElsewhere(NodeId, AccountId),
    /// The order is for a whole payment or hold, and the client may read only some of its payers.
    #[error(
        "This client may read only some of the payers, so nothing was sent. Name the amount of the refund or the \
         accounts of the hold, or use a client that may read the payee."
    )]
    HiddenPayers,
    /// No hold that the client may read has this id.
    #[error("No hold with this id was found.")]
    UnknownHold,
    /// Several holds have the id.
    #[error("Several holds have this id. Name the payers and the payee.")]
    SeveralHolds,
    /// These unreachable sites may have the payment or the hold, or an earlier attempt of the order.
    #[error("The search for earlier requests is incomplete.{} Nothing was sent. Try again.", not_heard_text(.0))]
    NotAllHeard(BTreeSet<NodeId>),
    /// An order that is given up has neither a reference nor an id.
    #[error("To give up on an order, send its reference or its id, which identifies the earlier attempts.")]
    NothingToGiveUp,
    /// The metadata is invalid.
    #[error(transparent)]
    Metadata(#[from] MetadataError),
    /// A lost store may have approved an earlier attempt of the order, or the payment or hold that it names. The result
    /// is unknown, and a retry cannot help until an operator has replayed the lost approvals.
    #[error(
        "The payment or hold was not found, but a lost store may have approved it, and also this request. Nothing was \
         sent now. Check the lost approvals, which may still be replayed."
    )]
    MayBeLost,
}

impl OrderError {
    /// Returns the stable code of the error, as listed in `docs/reference/codes.md`.
    pub fn code(&self) -> &'static str {
        match self {
            Self::Client(error) => error.code(),
            Self::Name(_) | Self::Metadata(_) | Self::NoReference | Self::NothingToGiveUp => "usage",
            Self::InvalidStep(_) => "usage",
            Self::Site(SiteError::SameAccount) => "same_account",
            Self::Site(_) | Self::NoSite => "at",
            Self::Details(_) | Self::Excluded(_) | Self::Homes(..) | Self::GroupTooLarge => "details",
            Self::UnknownPayment(_) | Self::NotRefundable { .. } => "unknown_payment",
            Self::UnknownHold => "not_held",
            Self::SeveralPayments(_) | Self::WholeBatch(_) | Self::SeveralHolds => "several",
            Self::RefundedElsewhere(..) => "conflict",
            Self::SoldElsewhere(..) => "refund_elsewhere",
            Self::HiddenPayers => "hidden_payers",
            Self::NotAllHeard(_) => "not_all_heard",
            Self::MayBeLost => "expired",
        }
    }
}

/// The advice for a refund that has found no sale.
pub(crate) const GIVE_UP_ADVICE: &str =
    "A sale that has not been answered may still be paid. To stop such a sale, give up on it.";

fn not_heard_text(sites: &BTreeSet<NodeId>) -> String {
    if sites.is_empty() { String::new() } else { format!(" There is no answer from {}.", nodes_text(sites)) }
}

fn ids_text(ids: &[TransferId]) -> String {
    ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

impl OneLeg {
    /// Returns a payment without any option.
    pub(crate) fn new(from: AccountList, to: AccountList, amount: Amount) -> Self {
        Self {
            kind: LegKind::Transfer,
            id: None,
            from,
            to,
            site: None,
            payee_site: None,
            amount,
            price: Price::default(),
            manner: Manner::default(),
            details: Details::default(),
            fault: None,
            lookup: None,
            planned: None,
            knows_hold: false,
            charged_hold: None,
            opens_payee: false,
            declines_alone: false,
            position: None,
        }
    }

    /// Keeps the error of a step for the check, unless an earlier step has failed.
    pub(in crate::client) fn record_fault(&mut self, result: Result<(), OrderError>) {
        self.fault = self.fault.take().or(result.err().map(Box::new));
    }

    /// Takes the reference and the note that a person has written.
    pub(crate) fn add_texts(&mut self, texts: Result<Details, DetailsError>) {
        match texts {
            Ok(Details { reference, note, .. }) => {
                self.details.reference = reference.or(self.details.reference.take());
                self.details.note = note.or(self.details.note.take());
            }
            Err(error) => self.record_fault(Err(error.into())),
        }
    }

    /// Adds a pair to the metadata, unless its value is empty.
    pub(super) fn add_metadata(&mut self, key: &str, value: &str) {
        let extended = Metadata::of_payment(self.details.metadata.iter().chain([(key, value)]));
        match extended {
            Ok(metadata) => self.details.metadata = metadata,
            Err(error) => self.record_fault(Err(error.into())),
        }
    }

    /// Checks the options, and chooses the parts of the accounts. `new_id` makes an id for the first payer, if the leg has
    /// none.
    pub(crate) fn check(&self, new_id: impl FnOnce(AccountId) -> TransferId) -> Result<CheckedLeg, OrderError> {
        let Self { from, to, site, amount, price, manner, details, .. } = self;
        if let Some(error) = self.fault.as_deref() {
            return Err(error.clone());
        }
        if self.kind == LegKind::Step {
            self.check_step()?;
        }

        let details = details.clone().for_amount(*amount);
        let as_hold = self.kind.is_hold().then(|| details.clone().held_until(u64::MAX));
        let options = LegOptions {
            details: as_hold.as_ref().unwrap_or(&details),
            amount: *amount,
            price: *price,
            manner: *manner,
            has_several_payers: !from.others().is_empty(),
            has_several_payees: !to.others().is_empty(),
        };
        options.check().map_err(|exclusion| OrderError::Excluded(exclusion.to_string()))?;
        if manner.is_alone && site.is_none() {
            return Err(OrderError::NoSite);
        }

        let payee = |account: AccountId| self.payee_site.map_or(Ok(account), |site| Ok(account.at(site)?));
        let first_payee = payee(to.first())?;
        let payer = |account: AccountId| self.part_of(account, first_payee);
        let first_payer = payer(from.first())?;
        let others = from.others().iter().copied().map(payer).chain(to.others().iter().copied().map(payee));
        let others = others.collect::<Result<_, SiteError>>()?;

        let id = self.id.unwrap_or_else(|| new_id(first_payer));
        let kind = reference_kind(self.kind.is_hold(), &details, *amount);
        let details = details.naming(kind);
        let site_choice = match site {
            _ if self.knows_hold => SiteChoice::Pinned,
            Some(_) => SiteChoice::Named,
            None => SiteChoice::Open,
        };
        let top_up = match self.payee_site {
            _ if self.opens_payee => Some(TopUp::NewAccount),
            Some(_) => Some(TopUp::ExistingAccount),
            None => None,
        };

        Ok(CheckedLeg {
            kind: self.kind,
            id,
            from: first_payer,
            to: first_payee,
            amount: *amount,
            details,
            others,
            price: *price,
            manner: *manner,
            site_choice,
            top_up,
            may_omit_payers: !self.knows_hold,
            is_id_given: self.id.is_some(),
            planned: self.planned.clone(),
            charged_hold: self.charged_hold.clone(),
            key_questions: None,
        })
    }

    /// Returns the part of a payer that the site of the leg spends.
    pub(in crate::client) fn part_of(&self, payer: AccountId, payee: AccountId) -> Result<AccountId, SiteError> {
        let is_refund_alone = self.manner.is_alone && self.details.is_refund() && payer.whole() != payee.whole();
        match self.site {
            None => Ok(payer),
            // The site refuses this with `same_account`.
            Some(site) if self.manner.is_alone && payer.at(site) == Ok(payee) => Ok(payee),
            // Each part refunds only what it was paid itself, so no two sites refund the same money (A1).
            Some(site) if is_refund_alone => Ok(payer.at(site)?),
            Some(site) => self.details.payer_at(payer, payee, site),
        }
    }
}

/// Returns the kind of request that the reference of a leg names (K1).
pub(in crate::client) fn reference_kind(is_hold: bool, details: &Details, amount: Amount) -> ReferenceKind {
    match RequestKind::of(details, amount) {
        _ if is_hold => ReferenceKind::Hold,
        RequestKind::Release(_) => ReferenceKind::Release,
        _ => ReferenceKind::Payment,
    }
}
