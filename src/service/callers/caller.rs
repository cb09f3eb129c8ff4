//! The identity and the rights of a client. Every call is checked against the current access file, so that a change of
//! the file takes effect at once.

use std::sync::Arc;

use crate::ledger::{Details, Found, LEVEL_FIRST, LEVEL_NEWEST, ReceiptAccount, Verdict};
use crate::service::{bad_call, failure};
use crate::types::{AccountId, ClientName, Height, NodeId};
use crate::wire::access::identity::Fingerprint;
use crate::wire::access::rights::{Denial, Grants, PLAIN};
use crate::wire::access::tls::Shown;
use crate::wire::access::{Access, BankFacts, Credentials, Party, Rights};
use crate::wire::client::{
    AccessStatus, CallBody, Failure, FailureCode, Hold, Levels, ReplyBody, Status, client_protocol_for,
};

/// The client of a connection.
#[derive(Clone)]
pub(crate) enum Caller {
    /// A client of a node without an access file. It can do everything.
    Anybody,
    /// The [own client](crate::service::OwnClient) of a node with an access file. It can do everything, and has audit lines.
    Node,
    /// A client with the rights in the access file.
    Known(Access, Authentication),
    /// A client of a simulation, which has no access file.
    Simulated(Arc<Grants>, BankFacts),
}

/// Credentials of a client.
#[derive(Clone, Debug)]
pub(crate) enum Authentication {
    /// No credentials, because the connection has no TLS.
    Plain,
    /// A certificate.
    Shown(Shown),
    /// A token, or `None` if the client has not sent one.
    Token(Option<Fingerprint>),
}

/// Read access of a client, for answers about several accounts.
#[derive(Clone)]
pub(in crate::service) enum Reads {
    /// The client can read everything.
    All,
    /// The client can read the accounts that the access file grants.
    Some(Arc<Credentials>, ClientName, BankFacts),
    /// See [`Caller::Simulated`].
    Simulated(Arc<Grants>, BankFacts),
    /// The client is no longer known, and can read nothing.
    Nothing,
}

impl Reads {
    /// Returns the visible part of a trace, or `None` if the client can read neither account.
    ///
    /// The reason of a refusal reveals the payer's balance, so it needs access to the payer.
    pub(in crate::service) fn visible_part(&self, found: Found) -> Option<Found> {
        let sees_payer = self.may_read(found.from);
        if sees_payer || !matches!(found.verdict, Verdict::Refused(_)) {
            return (sees_payer || self.may_read(found.to)).then_some(found);
        }
        self.may_read(found.to).then(|| found.withheld())
    }

    pub(in crate::service) fn may_read(&self, account: AccountId) -> bool {
        self.is_granted(|grants, facts| grants.may_read_in(facts, account))
    }

    /// Returns true if the client may learn which cards an account has replaced (C15).
    ///
    /// A client that may pay needs this for its retries. Its orders reveal it anyway, because only the successor of a
    /// payee makes a repeated reference a retry instead of a conflict.
    pub(in crate::service) fn may_learn_predecessors(&self, account: AccountId) -> bool {
        self.is_granted(|grants, facts| !grants.debit.is_empty() || grants.may_read_in(facts, account))
    }

    /// Returns the only site that takes the orders of the client.
    pub(in crate::service) fn bound_to(&self) -> Option<NodeId> {
        let Self::Some(credentials, name, _) = self else { return None };
        credentials.rights().ok()?.clients.get(name)?.bound_to
    }

    /// Returns the patterns for the customers of a till, or `None` for any other client.
    pub(in crate::service) fn customers(&self) -> Option<Vec<String>> {
        let Self::Some(credentials, name, _) = self else { return None };
        let rights = credentials.rights().ok()?;
        Some(rights.customers_at(rights.site_of_till(*name)?).iter().map(ToString::to_string).collect())
    }

    pub(in crate::service) fn may_read_hold(&self, hold: &Hold) -> bool {
        self.may_read(hold.from) || self.may_read(hold.to)
    }

    pub(in crate::service) fn is_granted(&self, allows: impl FnOnce(&Grants, &BankFacts) -> bool) -> bool {
        match self {
            Self::All => true,
            Self::Nothing => false,
            Self::Simulated(grants, facts) => allows(grants, facts),
            Self::Some(credentials, name, facts) => {
                let grants = credentials.rights().ok().and_then(|rights| rights.clients.get(name));
                grants.is_some_and(|grants| allows(grants, facts))
            }
        }
    }

    /// Removes the accounts that the client must not see from a receipt.
    pub(in crate::service) fn filter_accounts(&self, accounts: &mut Vec<ReceiptAccount>) {
        accounts.retain(|row| self.may_read(row.account));
        for row in accounts {
            row.replaced_by.take_if(|successor| !self.may_read(*successor));
        }
    }

    /// Removes from an answer what the client must not see, and what its program cannot read.
    pub(in crate::service) fn filter_response(&self, response: &mut ReplyBody, client_version: u32) {
        // A client cannot decode the details that a format level after its own has added.
        let level = level_of_client(client_version);
        let fit_details = |details: Option<&mut Details>| {
            if let Some(details) = details {
                details.leave_out_above(level);
                details.successor.take_if(|successor| !self.may_read(**successor));
            }
        };

        match response {
            ReplyBody::Holds(holds) => holds.retain(|hold| self.may_read_hold(hold)),
            // The right to read a remote part does not cover the other sites.
            ReplyBody::WholeBalance { balance, .. } => {
                let readable = balance.parts.iter().filter(|part| self.may_read(part.account));
                *balance = balance.with_parts(readable.copied().collect());
                let hidden = balance.replaced_by.take_if(|successor| !self.may_read(*successor));
                balance.has_hidden_successor |= hidden.is_some();
                balance.affected_refills.retain_mut(|refill| {
                    refill.account.take_if(|account| !self.may_read(*account));
                    refill.account.is_some() || refill.obstacle.is_some()
                });
                balance.refill_moved_to.take_if(|successor| !self.may_read(*successor));
                if !self.may_read(balance.account.whole()) {
                    balance.packs = None;
                    balance.earlier_parts.clear();
                }
            }
            ReplyBody::ShutOut(left) => {
                left.frozen.retain(|account| self.may_read(*account));
                left.successors.retain(|account, successor| self.may_read(*account) && self.may_read(*successor));
                left.confirmed.retain(|account| left.successors.contains_key(account));
                left.holds.retain(|hold| self.may_read_hold(hold));
                left.debts.retain(|debt| self.may_read(debt.float));
            }
            ReplyBody::Status(Status { levels: Some(levels), access, .. }) => {
                if let Some(access) = access {
                    self.filter_access(access);
                }
                self.filter_levels(levels);
            }
            ReplyBody::Traces { traces, .. } => {
                for found in traces {
                    fit_details(found.details.as_mut());
                    self.hide_successor(found.from, &mut found.to);
                    self.hide_successor(found.to, &mut found.from);
                    if let Verdict::Refused(grounds) = &mut found.verdict {
                        grounds.hide_successor(|successor| self.may_read(successor));
                    }
                }
            }
            ReplyBody::Statement(page) => {
                for entry in &mut page.entries {
                    fit_details(entry.details.as_mut());
                    if let Some(other) = &mut entry.other {
                        self.hide_successor(page.account, other);
                    }
                }
            }
            ReplyBody::Payments(page) => {
                for one in &mut page.payments {
                    fit_details(Some(&mut one.details));
                    self.hide_successor(one.from, &mut one.to);
                    self.hide_successor(one.to, &mut one.from);
                }
            }
            ReplyBody::Referred(found) | ReplyBody::ReferredPage { entries: found, .. } => {
                for one in found {
                    fit_details(Some(&mut one.details));
                    if !one.first_cards.is_empty() && !self.may_learn_predecessors(one.from) {
                        one.first_cards.clear();
                    }
                }
            }
            _ => {}
        }
    }

    /// Replaces the `other` account of a lost card's entry by the card itself, if `other` is a successor that the
    /// client may not read (C15).
    fn hide_successor(&self, card: AccountId, other: &mut AccountId) {
        let (Self::Some(.., facts) | Self::Simulated(_, facts)) = self else { return };
        if facts.may_have_replaced(card, *other) && !self.may_read(*other) {
            *other = card.whole();
        }
    }

    /// Removes the patterns of cards, the allowances and the floats of shops that the client must not see.
    fn filter_access(&self, access: &mut AccessStatus) {
        if !self.is_granted(|grants, _| grants.may_read_all()) {
            access.cards.clear();
            for allowance in access.allowances.values_mut() {
                allowance.daily.clear();
                allowance.unforwarded.clear();
                allowance.low_cash = None;
            }
            for report in access.site_news.values_mut().filter_map(|news| news.report.as_mut()) {
                report.overdrafts = None;
            }
        }

        for report in access.site_news.values_mut().filter_map(|news| news.report.as_mut()) {
            report.floats.retain(|float, _| self.may_read(*float));
        }
    }

    /// Removes the accounts and the totals that the client must not see.
    fn filter_levels(&self, levels: &mut Levels) {
        levels.floats.retain(|float| self.may_read(*float));
        levels.due.retain_names(|account| self.may_read(account));
        levels.unresolved.retain_names(|account| self.may_read(account));
        // A setting may name a single card.
        if !self.is_granted(|grants, _| grants.may_read_all()) {
            levels.overdrafts = None;
        }
        if !self.is_granted(|grants, _| grants.may_read_all() || grants.supply) {
            levels.total = None;
            for (_, total) in &mut levels.further_units {
                *total = None;
            }
        }
    }
}

impl Caller {
    /// Stores the token of the client's `hello`.
    pub(in crate::service) fn set_token(&mut self, token: Option<Fingerprint>) {
        if let Self::Known(_, Authentication::Token(shown)) = self {
            *shown = token.or(*shown);
        }
    }

    pub(in crate::service) fn become_the_node(&mut self) {
        if let Self::Known(..) = self {
            *self = Self::Node;
        }
    }

    pub(in crate::service) fn token(&self) -> Option<Fingerprint> {
        if let Self::Known(_, Authentication::Token(token)) = self { *token } else { None }
    }

    /// Checks that the client may send this call. The check uses names only, and reads no state of the bank.
    pub(in crate::service) fn admit(&self, ask: &CallBody) -> Result<(), Failure> {
        self.admit_if(ask, |grants, facts| grants.allow_in(facts, ask))
    }

    /// Checks that the client may repeat lost approvals with this call (R19). A till needs the right `members`, and any
    /// other client either that or the rights for the call itself.
    pub(in crate::service) fn admit_repeated(&self, ask: &CallBody) -> Result<(), Failure> {
        match self.admit_any_repeated(ask) {
            Err(_) if self.reads().bound_to().is_none() => self.admit(ask),
            admitted => admitted,
        }
    }

    /// Checks that the client may repeat the lost approvals of all accounts.
    pub(in crate::service) fn admit_any_repeated(&self, ask: &CallBody) -> Result<(), Failure> {
        self.admit_if(ask, |grants, _| if grants.members { Ok(()) } else { Err(Denial::Repeat) })
    }

    fn admit_if(
        &self,
        ask: &CallBody,
        allow: impl FnOnce(&Grants, &BankFacts) -> Result<(), Denial>,
    ) -> Result<(), Failure> {
        let (access, authentication) = match self {
            Self::Known(access, authentication) => (access, authentication),
            Self::Simulated(grants, facts) => {
                return allow(grants, facts).map_err(|what| bad_call(what.to_string()));
            }
            Self::Anybody | Self::Node => return Ok(()),
        };
        let credentials = access.now();
        let (rights, name) = identify(&credentials, authentication)?;
        // `identify` has rejected unknown clients.
        let grants = rights.clients.get(&name).ok_or_else(|| unknown_client(name))?;
        grants
            .allow_at(credentials.node(), access.facts(), ask)
            .and_then(|()| allow(grants, access.facts()))
            .map_err(|what| failure(FailureCode::BadCall, format!("Permission denied: {name} {what}")))
    }

    /// Returns the read access of the client.
    pub(in crate::service) fn reads(&self) -> Reads {
        let (access, authentication) = match self {
            Self::Known(access, authentication) => (access, authentication),
            Self::Simulated(grants, facts) => return Reads::Simulated(grants.clone(), facts.clone()),
            Self::Anybody | Self::Node => return Reads::All,
        };
        let credentials = access.now();
        match identify(&credentials, authentication).map(|(_, name)| name) {
            Ok(name) => Reads::Some(credentials, name, access.facts().clone()),
            Err(_) => Reads::Nothing,
        }
    }

    /// Records that the client has asked for all blocks after `height`, if the access file names it.
    pub(in crate::service) fn record_follower(&self, height: Height) {
        if let Self::Known(access, authentication) = self
            && let Ok((_, client)) = identify(&access.now(), authentication)
        {
            access.followers().record(client, height);
        }
    }

    /// Returns the name of the client for the audit log.
    pub(in crate::service) fn name(&self) -> Option<String> {
        let Self::Known(access, authentication) = self else {
            return matches!(self, Self::Node).then(|| "this node".to_owned());
        };
        let credentials = access.now();
        let name = match (authentication, identify(&credentials, authentication)) {
            (_, Ok((_, name))) => name.to_string(),
            (Authentication::Shown(shown), Err(_)) => shown.party.to_string(),
            _ => "an unknown client".to_owned(),
        };
        Some(name)
    }

    /// Returns the fingerprint of the client's certificate or token.
    pub(super) fn fingerprint(&self) -> Option<Fingerprint> {
        match self {
            Self::Known(_, Authentication::Shown(shown)) => Some(shown.fingerprint),
            Self::Known(_, Authentication::Token(token)) => *token,
            _ => None,
        }
    }
}

/// Returns the name of a client, and the rights in the access file.
fn identify<'a>(
    credentials: &'a Credentials,
    authentication: &Authentication,
) -> Result<(&'a Rights, ClientName), Failure> {
    let rights = credentials.rights();
    let rights = rights
        .map_err(|reason| failure(FailureCode::NotReady, format!("this node serves no clients yet: {reason}")))?;

    let rejection = |reason: String| failure(FailureCode::Version, reason);
    match authentication {
        Authentication::Shown(shown) if credentials.withdraws(shown) => {
            Err(rejection("this certificate was revoked. Ask the bank's operator for a new one".to_owned()))
        }
        Authentication::Plain => match PLAIN.parse() {
            Ok(name) if rights.clients.contains_key(&name) => Ok((rights, name)),
            _ => Err(rejection("this node accepts only TLS connections. Pass --identity".to_owned())),
        },
        Authentication::Shown(Shown { party: Party::Client(name), .. })
            if name.as_str() != PLAIN && rights.clients.contains_key(name) =>
        {
            Ok((rights, *name))
        }
        Authentication::Shown(Shown { party: Party::Client(name), .. }) => Err(unknown_client(*name)),
        Authentication::Shown(Shown { party: Party::Node(name), .. }) => {
            Err(rejection(format!("this certificate belongs to node {name}, but a command needs a client certificate")))
        }
        Authentication::Token(Some(token)) => rights
            .of_token(*token)
            .map(|name| (rights, name))
            .ok_or_else(|| rejection(rights.no_owner(*token).to_owned())),
        Authentication::Token(None) => {
            Err(rejection("this node requires a client certificate or a token. Pass --identity".to_owned()))
        }
    }
}

fn unknown_client(name: ClientName) -> Failure {
    failure(FailureCode::Version, format!("the access file of this node has no [client.{name}]"))
}

/// Returns the newest format level that this node and a client can read.
fn level_of_client(client_version: u32) -> u8 {
    let is_readable = |level: &u8| client_protocol_for(*level) <= client_version;
    (LEVEL_FIRST..=LEVEL_NEWEST).rev().find(is_readable).unwrap_or(LEVEL_FIRST)
}

#[cfg(test)]
mod tests;
