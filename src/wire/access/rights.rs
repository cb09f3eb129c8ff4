//! The rights of clients at a node, as its access file grants them. A client that the file does not name has none.

mod accounts;
mod denial;
mod limits;
mod tills;

use std::collections::{BTreeMap, BTreeSet};

pub use self::accounts::GrantedAccounts;
use self::accounts::any_covers;
pub use self::denial::Denial;
use crate::ledger::{Price, SiteLimits};
use crate::types::{AccountId, Amount, ClientName, NodeId};
use crate::wire::access::bank_facts::BankFacts;
use crate::wire::access::identity::Fingerprint;
use crate::wire::access::settings::NodeSettings;
use crate::wire::calls::Right;
use crate::wire::client::{CallBody, CallLeg, Transfer};

/// The content of an access file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rights {
    /// The fingerprint of the file. It shows if nodes have different ones.
    pub file: Option<Fingerprint>,
    /// Allows nodes to speak without TLS, while a bank moves to it.
    pub plain_nodes: bool,
    /// Withdrawn certificates. They do not count, even if they have not expired.
    pub withdrawn: BTreeSet<Fingerprint>,
    /// The rights of each client. Those of [`PLAIN`] are for all clients without TLS.
    pub clients: BTreeMap<ClientName, Grants>,
    /// The limits of each limited site (T3).
    pub sites: BTreeMap<NodeId, SiteLimits>,
    /// The settings that the file has for each node (D5).
    pub settings: BTreeMap<NodeId, NodeSettings>,
}

/// The name of all clients without TLS in an access file. No certificate has it.
pub const PLAIN: &str = "plain";

/// The rights of one client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Grants {
    /// The fingerprints of its tokens.
    pub tokens: BTreeSet<Fingerprint>,
    /// The accounts that it may read.
    pub read: Vec<GrantedAccounts>,
    /// The accounts that it may spend from and read.
    pub debit: Vec<GrantedAccounts>,
    /// The accounts that it may open.
    pub open: Vec<GrantedAccounts>,
    /// The accounts that it may freeze, close and reopen.
    pub freeze: Vec<GrantedAccounts>,
    /// The accounts whose expiry dates and refills it may change.
    pub schedule: Vec<GrantedAccounts>,

    /// The largest amount of one transfer, in the smallest parts of the bank's own unit.
    pub most: Option<Amount>,
    /// Further limits of one transfer as people write them, such as `50.00` and `500 PTS`.
    pub written_most: Vec<Box<str>>,
    /// The only node at which it may do more than read (T4).
    pub bound_to: Option<NodeId>,
    /// True if it is a till of the site that it is bound to (Q1).
    pub is_till: bool,
    /// True if it may write neither notes nor metadata.
    pub without_notes: bool,

    /// Allows it to start settlements.
    pub settle: bool,
    /// Allows it to raise the format level, to name the unit, and to add, replace and remove nodes.
    pub members: bool,
    /// Allows it to create money.
    pub supply: bool,
    /// Allows it to freeze, close and reopen all accounts.
    pub freeze_all: bool,
    /// Allows a site to advance money for its payments (A5).
    pub advance: bool,
}

impl Grants {
    /// Returns all rights.
    pub fn all() -> Self {
        let all = || vec!["*@*".parse().expect("all accounts")];
        Self {
            read: all(),
            debit: all(),
            open: all(),
            schedule: all(),
            settle: true,
            members: true,
            supply: true,
            freeze_all: true,
            advance: true,
            ..Self::default()
        }
    }

    /// Returns the accounts that are excepted from all grants.
    pub fn except(&self) -> &[GrantedAccounts] {
        let lists = [&self.read, &self.debit, &self.open, &self.freeze, &self.schedule];
        lists.into_iter().flatten().next().map_or(&[], GrantedAccounts::excepted)
    }

    /// Returns true if the client may read this account. Assumes that the bank has no ordinary accounts, which are
    /// named like a remote part but are none.
    pub fn may_read(&self, account: AccountId) -> bool {
        self.may_read_in(&BankFacts::default(), account)
    }

    /// Returns true if the client may read this account, in a bank with these ordinary accounts.
    pub(crate) fn may_read_in(&self, facts: &BankFacts, account: AccountId) -> bool {
        any_covers(&self.read, account, facts) || any_covers(&self.debit, account, facts)
    }

    /// Returns true if the client may change the state of this account, in a bank with these ordinary accounts.
    pub(crate) fn may_freeze_in(&self, facts: &BankFacts, account: AccountId) -> bool {
        self.freeze_all || any_covers(&self.freeze, account, facts)
    }

    /// Returns true if the client may charge a hold of `payer` for `payee`, in a bank with these ordinary accounts.
    pub(crate) fn may_charge_in(&self, facts: &BankFacts, payer: AccountId, payee: AccountId) -> bool {
        any_covers(&self.debit, payer, facts) || any_covers(&self.debit, payee, facts)
    }

    /// Returns true if no pattern for reading begins or ends between two accounts. Then the client may read all accounts
    /// from one to the other, or none, except for remote parts.
    pub(crate) fn reads_alike(&self, one: AccountId, other: AccountId) -> bool {
        let granted = self.read.iter().chain(&self.debit);
        let mut patterns = granted.flat_map(|accounts| accounts.excepted().iter().chain([accounts]));
        one.home() == other.home() && patterns.all(|pattern| pattern.compare_name(one) == pattern.compare_name(other))
    }

    /// Returns true if the client may read all accounts. Only such a client can read the chain, which cannot be shown
    /// in part.
    pub fn may_read_all(&self) -> bool {
        self.read.iter().any(GrantedAccounts::is_all)
    }

    /// Checks that the client may make this call, in a bank where each account with the name of a remote part is one.
    ///
    /// # Errors
    /// The missing right.
    pub fn check(&self, ask: &CallBody) -> Result<(), Denial> {
        self.allow_in(&BankFacts::default(), ask)
    }

    /// Checks that the client may make this call, in a bank with these ordinary accounts. The result does not reveal
    /// which accounts exist.
    ///
    /// Some answers also leave out what the client may not read.
    ///
    /// # Errors
    /// The missing permission.
    pub(crate) fn allow_in(&self, facts: &BankFacts, ask: &CallBody) -> Result<(), Denial> {
        let unless = |is_allowed: bool, denial| if is_allowed { Ok(()) } else { Err(denial) };

        match ask.row().right {
            Right::Known => Ok(()),
            Right::Debit(transfers, details) => {
                let is_out_of_hold = |index: usize| {
                    let mut of_transfer = details.iter().filter(|(at, _)| usize::try_from(*at) == Ok(index));
                    of_transfer.next_back().is_some_and(|(_, details)| details.ends_hold())
                };
                let allow = |(index, transfer)| self.allow_transfer(facts, transfer, is_out_of_hold(index));
                transfers.iter().enumerate().try_for_each(allow)?;
                self.allow_amounts(facts, transfers)
            }
            Right::Legs(legs) => legs.iter().try_for_each(|leg| self.allow_leg(facts, leg)),

            // The answer reveals what the account can spend.
            Right::Cancel(account) => unless(any_covers(&self.debit, account, facts), Denial::Cancel(account)),
            Right::Open(account) => unless(any_covers(&self.open, account, facts), Denial::Open(account)),
            Right::Freeze(account) => unless(self.may_freeze_in(facts, account), Denial::Freeze(account)),
            Right::Replace(old, new) => {
                unless(self.may_freeze_in(facts, old), Denial::Freeze(old))?;
                let may_debit = |account| unless(any_covers(&self.debit, account, facts), Denial::Debit(account));
                may_debit(old).and(may_debit(new))
            }
            Right::Schedule { account, opens, source } => {
                unless(any_covers(&self.schedule, account, facts), Denial::Schedule(account))?;
                unless(!opens || any_covers(&self.open, account, facts), Denial::Open(account))?;
                let Some(source) = source else { return Ok(()) };
                unless(any_covers(&self.debit, source, facts), Denial::Debit(source))?;
                // The amounts of the refills reveal the balance.
                unless(self.may_read_in(facts, account), Denial::Read(account))
            }

            Right::Read(account) => unless(self.may_read_in(facts, account), Denial::Read(account)),
            Right::ReadAll => unless(self.may_read_all(), Denial::ReadAll),
            Right::Settle => unless(self.settle, Denial::Settle),
            Right::Members => unless(self.members, Denial::Members),
            Right::Supply => unless(self.supply, Denial::Supply),
        }
    }

    fn allow_leg(&self, facts: &BankFacts, leg: &CallLeg) -> Result<(), Denial> {
        let CallLeg { transfers, details, price, .. } = leg;
        transfers.iter().try_for_each(|transfer| self.allow_transfer(facts, transfer, details.ends_hold()))?;
        for &Transfer(_, _, card, _) in transfers {
            if leg.sale.is_some() && !any_covers(&self.open, card.whole(), facts) {
                return Err(Denial::Open(card.whole()));
            }
        }
        // Only the home can compare an amount that it chooses with the limit.
        match price {
            Price::Fixed => self.allow_amounts(facts, transfers),
            // The amount reveals the balance of the payee.
            Price::FillTo => {
                let mut payees = transfers.iter().map(|Transfer(_, _, to, _)| *to);
                payees.find(|to| !self.may_read_in(facts, *to)).map_or(Ok(()), |to| Err(Denial::Read(to)))
            }
            Price::All => Ok(()),
        }
    }

    /// Checks that the client may debit the payer. For a transfer out of a hold, the right to debit the payee is
    /// enough. Releasing a hold (amount zero) always needs that right of the payee.
    fn allow_transfer(
        &self,
        facts: &BankFacts,
        Transfer(_, from, to, amount): &Transfer,
        is_out_of_hold: bool,
    ) -> Result<(), Denial> {
        let is_payee = is_out_of_hold && any_covers(&self.debit, *to, facts);
        if is_out_of_hold && *amount == Amount::ZERO && !is_payee {
            return Err(Denial::Release(*to));
        }
        if !is_payee && !any_covers(&self.debit, *from, facts) {
            return Err(Denial::Debit(*from));
        }
        Ok(())
    }
}

impl Rights {
    /// Returns the client that has this token. If several have it, it counts for none of them.
    pub fn of_token(&self, token: Fingerprint) -> Option<ClientName> {
        let mut owners = self.owners(token);
        let owner = owners.next()?;
        owners.next().is_none().then_some(owner)
    }

    /// Returns why a token counts for no client.
    pub(crate) fn no_owner(&self, token: Fingerprint) -> &'static str {
        match self.owners(token).next() {
            Some(_) => "this token is rejected, because several clients in the access file of this node have it",
            None => "no client in the access file of this node has this token",
        }
    }

    /// Returns all clients that have this token.
    pub fn owners(&self, token: Fingerprint) -> impl Iterator<Item = ClientName> {
        self.clients.iter().filter(move |(_, grants)| grants.tokens.contains(&token)).map(|(name, _)| *name)
    }

    /// Returns the tokens that count for no client, because several have them.
    pub fn shared_tokens(&self) -> BTreeSet<Fingerprint> {
        let tokens = self.clients.values().flat_map(|grants| &grants.tokens).copied();
        tokens.filter(|token| self.owners(*token).nth(1).is_some()).collect()
    }
}

#[cfg(test)]
mod tests;
