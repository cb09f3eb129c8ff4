//! The accounts and sites behind the names of remote parts.
//!
//! A *remote part* is the money of an account at another site than its home: `alice..A@B` is that of `alice@A` at B.

use serde::Serialize;

use crate::types::{AccountId, NodeId};

/// Payer and payee as lists name them. The fields are absent if `from` and `to` are accounts at their homes.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema), schema(as = Parties))]
pub(crate) struct PartiesJson {
    /// If `from` is a site balance, such as `alice..A@B`: its account, `alice@A`.
    #[serde(skip_serializing_if = "Option::is_none")]
    from_account: Option<AccountId>,
    /// If `from` is a site balance: the site that pays, `B`.
    #[serde(skip_serializing_if = "Option::is_none")]
    at: Option<NodeId>,
    /// If `to` is a site balance: its account.
    #[serde(skip_serializing_if = "Option::is_none")]
    to_account: Option<AccountId>,
    /// If `to` is a site balance: the site that receives the money.
    #[serde(skip_serializing_if = "Option::is_none")]
    to_at: Option<NodeId>,
}

impl PartiesJson {
    pub(super) fn new(from: Option<AccountId>, to: Option<AccountId>) -> Self {
        let mut parties = Self::default();
        parties.set(from, to);
        parties
    }

    pub(super) fn set(&mut self, from: Option<AccountId>, to: Option<AccountId>) {
        (self.from_account, self.at) = split_part(from);
        (self.to_account, self.to_at) = split_part(to);
    }
}

/// Returns the account and the site of a remote part, and nothing for any other account.
pub(super) fn split_part(part: Option<AccountId>) -> (Option<AccountId>, Option<NodeId>) {
    part.filter(|part| part.is_remote_part()).map(|remote_part| (remote_part.whole(), remote_part.home())).unzip()
}
