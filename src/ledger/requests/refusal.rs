//! The reasons for which a bank refuses a request. `grounds/codec.rs` has their sent and stored form.

use std::collections::BTreeSet;

use crate::types::{AccountId, Amount, NodeId};

/// Defines [`Refusal`] and its codes from one list.
macro_rules! refusals {
    (
        $($(#[$doc:meta])* $name:ident { $($field:ident: $type:ty),* } = $code:literal,)*
        ;
        $($(#[$plain_doc:meta])* $plain:ident = $plain_code:literal,)*
    ) => {
        /// The reason why a request was refused. Nothing was paid, and a retry with the same id gets the same answer.
        ///
        /// Later releases may add variants, so treat one that you do not know as a general refusal. [`Refusal::code`]
        /// returns the name under which `docs/reference/codes.md` lists the next step.
        #[derive(Clone, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        #[allow(missing_docs, reason = "each variant describes its fields")]
        pub enum Refusal {
            $($(#[$doc])* $name { $($field: $type),* },)*
            $($(#[$plain_doc])* $plain,)*
            /// The node runs a later release, and has sent a `code` that this release does not know.
            Other { code: Box<str> },
        }

        impl Refusal {
            pub(crate) const CODES: &[&str] = &[$($code,)* $($plain_code),*];

            /// Returns the stable code of the refusal, which is the same over HTTP and on the command line.
            pub fn code(&self) -> &str {
                match self {
                    $(Self::$name { .. } => $code,)*
                    $(Self::$plain => $plain_code,)*
                    Self::Other { code } => code,
                }
            }

            /// Returns the refusal without fields that has this code, or else [`Self::Other`].
            pub(crate) fn from_code(code: &str) -> Self {
                match code {
                    $($plain_code => Self::$plain,)*
                    _ => Self::Other { code: code.into() },
                }
            }
        }
    };
}

refusals! {
    /// The payer can spend only `spendable`. The unreachable sites in `not_heard` may have more of its funds.
    InsufficientFunds { spendable: Amount, not_heard: BTreeSet<NodeId> } = "insufficient_funds",
    /// The site has only `spendable`, and could not reach the sites in `not_heard` to get more. As far as the site
    /// knows, the payer has `total` at all sites together.
    CutOff { spendable: Amount, total: Amount, not_heard: BTreeSet<NodeId> } = "cut_off",
    /// The payer or the payee is closed. A refund to several accounts names the closed `account`.
    Closed { account: Option<AccountId> } = "closed",
    /// The `account` has expired. If it is `None`, the payer has expired.
    AccountExpired { account: Option<AccountId> } = "account_expired",
    /// The `account` does not exist.
    UnknownAccount { account: AccountId } = "unknown_account",
    /// The `account` that was to be opened exists already.
    AccountExists { account: AccountId } = "account_exists",
    /// The name of the new account is reserved for a site balance of `account`.
    NameOfShare { account: AccountId } = "name_of_share",
    /// The `account` cannot be opened, because another account has the name of one of its site balances.
    NameTaken { account: AccountId } = "name_taken",
    /// The account that was to be replaced, or to pay a refund, has been replaced by `successor`. A client that may not
    /// read the successor gets `Other` with the same code.
    Replaced { successor: AccountId } = "replaced",
    /// The `account` that was to replace another one is frozen or closed.
    NotOpen { account: AccountId } = "not_open",
    /// The new card cannot take over any more lost cards, because the debts or holds of `account` would stop counting.
    ReplacementLimit { account: AccountId } = "replacement_limit",
    /// Only `site`, which is unreachable, can refund the payment now.
    RefundElsewhere { site: NodeId } = "refund_elsewhere",
    /// The refunds would exceed the payment. `left` is the amount that can still be refunded, if it is known.
    RefundTooLarge { left: Option<Amount> } = "refund_too_large",
    /// Only the node `home` can decide this request.
    NotHome { home: NodeId } = "not_home",
    ;
    /// The payer is frozen.
    Frozen = "frozen",
    /// The request was not decided by its deadline, or the expiry date of the new hold has passed.
    TooLate = "too_late",
    /// A client has cancelled the id.
    Cancelled = "cancelled",
    /// The id is so old that the site no longer accepts it, and no block contains it.
    Expired = "expired",
    /// The site knows no such payment to refund.
    UnknownPayment = "unknown_payment",
    /// The hold has ended, or is for another payee.
    NotHeld = "not_held",
    /// The charge exceeds the amount that is held.
    MoreThanHeld = "more_than_held",
    /// The site that was asked to reopen the account has not frozen it.
    NotFrozen = "not_frozen",
    /// The account cannot be closed, because it has money, holds or debts.
    NotEmpty = "not_empty",
    /// The replaced card cannot be reopened, because it, or a card that it has replaced, has debts or holds.
    HasDebtsOrHolds = "has_debts_or_holds",
    /// No expiry rule covers the account that was to get an expiry date.
    NoExpiryRule = "no_expiry_rule",
    /// The account has packs, so it can get neither an expiry date of its own nor a refill.
    HasPacks = "has_packs",
    /// The account has no refill to stop.
    NoRefill = "no_refill",
    /// The payer of a refill has another home site than the account.
    OtherHome = "other_home",
    /// The accounts have different units, such as euros and loyalty points.
    OtherUnit = "other_unit",
    /// The amount that the site has calculated, as for `Order::all`, exceeds this client's limit for one payment.
    OverLimit = "over_limit",
    /// The deciding site is a shop that may not use this account, or the amount exceeds its daily limit.
    SiteLimit = "site_limit",
    /// Another payment of the same group was refused.
    Together = "together",
    /// The reason is withheld, because the client may not read the payer's account.
    Withheld = "withheld",
    /// The amount is 0.
    AmountZero = "amount_zero",
    /// The payer and the payee are the same account.
    SameAccount = "same_account",
}

impl Refusal {
    /// Returns the account that the refusal names.
    pub(crate) fn account(&self) -> Option<AccountId> {
        match *self {
            Self::Closed { account } | Self::AccountExpired { account } => account,
            Self::UnknownAccount { account }
            | Self::AccountExists { account }
            | Self::NameOfShare { account }
            | Self::NameTaken { account }
            | Self::Replaced { successor: account }
            | Self::NotOpen { account }
            | Self::ReplacementLimit { account } => Some(account),
            _ => None,
        }
    }

    /// Returns true for the code `replaced`. It is [`Self::Other`] for a client that may not read the successor.
    pub(crate) fn is_replaced(&self) -> bool {
        self.code() == "replaced"
    }

    /// Returns true if the request is invalid at its site, whatever the balances are.
    pub(crate) fn is_malformed(&self) -> bool {
        matches!(self, Self::AmountZero | Self::SameAccount | Self::NotHome { .. })
    }
}
