//! The rights of clients at a node, as its access file grants them. A client that the file does not name has none.

#[cfg(feature = "node")]
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use crate::access::identity::Fingerprint;
use crate::access::ordinary::OrdinaryAccounts;
use crate::types::{AccountId, Amount, ClientName, NodeId, Unit};
use crate::wire::calls::Right;
use crate::wire::client::{Ask, Transfer};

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
}

/// The name of all clients without TLS in an access file. No certificate has it.
pub const PLAIN: &str = "plain";

/// The rights of one client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Grants {
    /// The fingerprints of its tokens.
    pub tokens: BTreeSet<Fingerprint>,
    /// The accounts that it may read.
    pub read: Vec<Accounts>,
    /// The accounts that it may spend from and read.
    pub debit: Vec<Accounts>,
    /// The accounts that it may open: see [`may_open`](Self::may_open). The list also carries the patterns of
    /// [`may_freeze`](Self::may_freeze), because released programs name all fields of this struct.
    pub open: Vec<Accounts>,
    /// The largest amount of one transfer. Zero if the limit is written in the unit of the bank: see
    /// [`most_in`](Self::most_in).
    pub most: Option<Amount>,
    /// Allows it to start settlements.
    pub settle: bool,
    /// Allows it to raise the format level, to name the unit, and to add, replace and remove nodes.
    pub members: bool,
    /// Allows it to create money.
    pub supply: bool,
    /// Allows it to freeze, close and reopen all accounts.
    pub freeze: bool,
}

/// A pattern for accounts, `NAME@HOME`. Either side can be `*` for all, and a name can end in `*`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Accounts {
    /// The whole name, or its beginning if `is_prefix` is set.
    name: Box<str>,
    is_prefix: bool,
    home: Option<NodeId>,
    /// Exceptions: accounts that the pattern does not match.
    except: Arc<[Self]>,
    /// The largest transfers from these accounts as people write them, such as `50.00` and `500 PTS`. Their values
    /// depend on the units of the bank, which may be named after the file was read.
    most: Arc<[Box<str>]>,
    /// True if the pattern grants freezing these accounts, and not opening them.
    is_for_freezing: bool,
}

impl FromStr for Accounts {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = |why: String| format!("{text:?} names no accounts: {why}");
        let Some((name, home)) = text.split_once('@') else {
            if text.ends_with('*') {
                return Err(wrong(format!("write {text}@* for all nodes")));
            }
            let account: AccountId = text.parse().map_err(|error| wrong(format!("{error}")))?;
            let (name, home) = (account.name().into(), Some(account.home()));
            return Ok(Self {
                name,
                is_prefix: false,
                home,
                except: Arc::default(),
                most: Arc::default(),
                is_for_freezing: false,
            });
        };
        let home = match home {
            "*" => None,
            home => Some(home.parse().map_err(|error| wrong(format!("{error}")))?),
        };
        let (name, is_prefix) = name.strip_suffix('*').map_or((name, false), |beginning| (beginning, true));
        if !(is_prefix && name.is_empty()) {
            // The home does not matter for the check of the name.
            let any = || "A".parse().expect("a node's name");
            AccountId::new(name, home.unwrap_or_else(any)).map_err(|error| wrong(format!("{error}")))?;
        }
        Ok(Self {
            name: name.into(),
            is_prefix,
            home,
            except: Arc::default(),
            most: Arc::default(),
            is_for_freezing: false,
        })
    }
}

/// Writes the pattern as in an access file, without the exceptions.
impl fmt::Display for Accounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let home = self.home.as_ref().map_or("*", NodeId::as_str);
        match self.is_prefix {
            true => write!(f, "{}*@{home}", self.name),
            false if *self.name == *home => f.write_str(home),
            false => write!(f, "{}@{home}", self.name),
        }
    }
}

impl Accounts {
    /// Sets the exceptions of the pattern.
    #[must_use]
    pub fn except(self, except: Arc<[Self]>) -> Self {
        Self { except, ..self }
    }

    /// Returns the exceptions of the pattern.
    pub fn excepted(&self) -> &[Self] {
        &self.except
    }

    /// Returns true if the pattern covers an account, in grants and in exceptions.
    ///
    /// A share counts as its account, and not as one of its site's own accounts. Its full name means the share alone.
    /// (A share is the part of an account's money that another node, its site, can spend.)
    fn covers(&self, account: AccountId, ordinary: &OrdinaryAccounts) -> bool {
        let is_named = !self.is_prefix && self.home.is_some() && self.matches_name(account);
        (is_named || self.matches_name(ordinary.purse_of(account))) && !any_covers(&self.except, account, ordinary)
    }

    fn matches_name(&self, account: AccountId) -> bool {
        let has_name = match self.is_prefix {
            true => account.name().starts_with(&*self.name),
            false => *account.name() == *self.name,
        };
        has_name && self.home.is_none_or(|home| home == account.home())
    }

    /// Returns whether the name of an account comes before the names that the pattern matches, is one of them, or comes
    /// after them.
    #[cfg(feature = "node")]
    fn compare_name(&self, account: AccountId) -> Ordering {
        let is_in_range = self.is_prefix && account.name().starts_with(&*self.name);
        if is_in_range { Ordering::Equal } else { account.name().cmp(&self.name) }
    }

    fn is_all(&self) -> bool {
        self.home.is_none() && self.is_prefix && self.name.is_empty() && self.except.is_empty()
    }
}

fn any_covers(accounts: &[Accounts], account: AccountId, ordinary: &OrdinaryAccounts) -> bool {
    accounts.iter().any(|accounts| accounts.covers(account, ordinary))
}

impl Grants {
    /// Returns all rights.
    pub fn all() -> Self {
        let all = || vec!["*@*".parse().expect("all accounts")];
        let (tokens, most) = Default::default();
        Self {
            tokens,
            read: all(),
            debit: all(),
            open: all(),
            most,
            settle: true,
            members: true,
            supply: true,
            freeze: true,
        }
    }

    /// Returns the accounts that the client may open.
    pub fn may_open(&self) -> Vec<Accounts> {
        self.open.iter().filter(|accounts| !accounts.is_for_freezing).cloned().collect()
    }

    /// Returns the accounts that the client may freeze, close and reopen even without [`freeze`](Self::freeze).
    pub fn may_freeze(&self) -> Vec<Accounts> {
        self.open.iter().filter(|accounts| accounts.is_for_freezing).cloned().collect()
    }

    /// Allows the client to freeze, close and reopen these accounts.
    pub fn grant_freezing(&mut self, accounts: impl IntoIterator<Item = Accounts>) {
        self.open.extend(accounts.into_iter().map(|accounts| Accounts { is_for_freezing: true, ..accounts }));
    }

    /// Limits transfers to amounts as people write them, such as `50.00`, `50 EUR` or `500 PTS`.
    pub(crate) fn limit_in_units(&mut self, written: &Arc<[Box<str>]>) {
        self.debit.iter_mut().for_each(|accounts| accounts.most = written.clone());
        self.most.get_or_insert(Amount::ZERO);
    }

    /// Returns the limits of one transfer that the access file has in units, and not in smallest parts.
    pub(crate) fn written_most(&self) -> &[Box<str>] {
        self.debit.first().map_or(&[], |accounts| &accounts.most)
    }

    /// Returns the largest amount of one transfer in the bank's own unit. Zero if no limit is an amount in this unit.
    pub fn most_in(&self, unit: Unit) -> Option<Amount> {
        let written = self.written_most().iter().filter_map(|written| unit.read(written).ok());
        written.chain(self.most.filter(|parts| *parts > Amount::ZERO)).min().or(self.most)
    }

    /// Returns the largest amount of one transfer in a further unit. Zero if the client has limits, and none names this
    /// unit (U6).
    pub fn most_in_further(&self, unit: Unit) -> Option<Amount> {
        let naming = self.written_most().iter().filter(|written| {
            written.trim_matches(|c: char| !c.is_ascii_alphabetic()).eq_ignore_ascii_case(unit.name())
        });
        self.most.map(|_| naming.filter_map(|written| unit.read(written).ok()).min().unwrap_or_default())
    }

    /// Returns the accounts that are excepted from all grants.
    pub fn except(&self) -> &[Accounts] {
        [&self.read, &self.debit, &self.open].into_iter().flatten().next().map_or(&[], Accounts::excepted)
    }

    /// Returns true if the client may read this account. Assumes that the bank has no ordinary accounts, which are
    /// named like a share but are none.
    pub fn may_read(&self, account: AccountId) -> bool {
        self.may_read_in(&OrdinaryAccounts::default(), account)
    }

    /// Returns true if the client may read this account, in a bank with these ordinary accounts.
    pub(crate) fn may_read_in(&self, ordinary: &OrdinaryAccounts, account: AccountId) -> bool {
        any_covers(&self.read, account, ordinary) || any_covers(&self.debit, account, ordinary)
    }

    /// Returns true if no pattern for reading begins or ends between two accounts. Then the client may read all accounts
    /// from one to the other, or none, except for shares.
    #[cfg(feature = "node")]
    pub(crate) fn reads_alike(&self, one: AccountId, other: AccountId) -> bool {
        let granted = self.read.iter().chain(&self.debit);
        let mut patterns = granted.flat_map(|accounts| accounts.excepted().iter().chain([accounts]));
        one.home() == other.home() && patterns.all(|pattern| pattern.compare_name(one) == pattern.compare_name(other))
    }

    /// Returns true if the client may read all accounts. Only such a client can read the chain, which cannot be shown
    /// in part.
    pub fn may_read_all(&self) -> bool {
        self.read.iter().any(Accounts::is_all)
    }

    /// Checks that the client may make this call, in a bank where each account with the name of a share is one.
    ///
    /// # Errors
    /// The missing right, in words that follow the name of the client.
    pub fn allow(&self, ask: &Ask) -> Result<(), String> {
        self.allow_in(&OrdinaryAccounts::default(), ask)
    }

    /// Checks that the client may make this call, in a bank with these ordinary accounts. The result does not reveal
    /// which accounts exist.
    ///
    /// Some answers also leave out what the client may not read.
    ///
    /// # Errors
    /// The missing right, in words that follow the name of the client.
    pub(crate) fn allow_in(&self, ordinary: &OrdinaryAccounts, ask: &Ask) -> Result<(), String> {
        let unless = |is_allowed: bool, what: &dyn Fn() -> String| if is_allowed { Ok(()) } else { Err(what()) };
        match ask.row().right {
            Right::Known => Ok(()),
            Right::Debit(transfers, details) => {
                let is_out_of_hold = |index: usize| {
                    let mut of_transfer = details.iter().filter(|(at, _)| usize::try_from(*at) == Ok(index));
                    of_transfer.next_back().is_some_and(|(_, details)| details.from_hold.is_some())
                };
                let allow = |(index, transfer)| self.allow_transfer(ordinary, transfer, is_out_of_hold(index));
                transfers.iter().enumerate().try_for_each(allow)?;
                self.allow_amounts(ordinary, transfers)
            }
            Right::Cancel(account) => {
                // The answer reveals what the account can spend.
                let spends = any_covers(&self.debit, account, ordinary);
                unless(spends, &|| format!("may not cancel what concerns {account}; nothing was changed"))
            }
            Right::Open(account) => unless(any_covers(&self.may_open(), account, ordinary), &|| {
                format!("may not open {account}; nothing was changed")
            }),
            Right::Freeze(account) => {
                let freezes = self.freeze || any_covers(&self.may_freeze(), account, ordinary);
                unless(freezes, &|| format!("may not freeze, close or open {account}; nothing was changed"))
            }
            Right::Read(account) => unless(self.may_read_in(ordinary, account), &|| format!("may not read {account}")),
            Right::ReadAll => unless(self.may_read_all(), &|| {
                "may not read all accounts, which chain, logs and genesis show".to_owned()
            }),
            Right::Settle => unless(self.settle, &|| "may not settle; nothing was changed".to_owned()),
            Right::Members => {
                unless(self.members, &|| "may not change the bank's nodes or format; nothing was changed".to_owned())
            }
            Right::Supply => unless(self.supply, &|| "may not make more money; nothing was changed".to_owned()),
        }
    }

    /// Checks that the client may debit the payer. For a transfer out of a hold, the right to debit the payee is
    /// enough. Releasing a hold (amount zero) always needs that right of the payee.
    fn allow_transfer(
        &self,
        ordinary: &OrdinaryAccounts,
        Transfer(_, from, to, amount): &Transfer,
        is_out_of_hold: bool,
    ) -> Result<(), String> {
        let is_payee = is_out_of_hold && any_covers(&self.debit, *to, ordinary);
        if is_out_of_hold && *amount == Amount::ZERO && !is_payee {
            return Err(format!("may not release what is held for {to}; nothing was changed"));
        }
        if !is_payee && !any_covers(&self.debit, *from, ordinary) {
            return Err(format!("may not debit {from}; nothing was executed"));
        }
        Ok(())
    }

    /// Checks that no transfer is larger than the limit in its unit.
    fn allow_amounts(&self, ordinary: &OrdinaryAccounts, transfers: &[Transfer]) -> Result<(), String> {
        let units = ordinary.units();
        let Some(most_own) = self.most_in(units.own()) else { return Ok(()) };
        let most_of = |from| units.further_of(from).and_then(|unit| self.most_in_further(unit)).unwrap_or(most_own);
        let too_large = transfers.iter().find(|Transfer(_, from, _, amount)| *amount > most_of(*from));
        let Some(Transfer(_, from, _, amount)) = too_large else { return Ok(()) };
        let (unit, most) = (units.of(*from), most_of(*from));
        if most == Amount::ZERO && unit != units.own() {
            let name = unit.name();
            return Err(format!(
                "may transfer no {name}: `most` in the access file has no limit in {name}; nothing was executed"
            ));
        }
        if let Some(written) =
            self.written_most().first().filter(|written| most == Amount::ZERO && unit.read(written).is_err())
        {
            return Err(format!(
                "may transfer nothing: its limit {written:?} in the access file is no amount in the unit of this bank \
                 (paxbank unit); nothing was executed"
            ));
        }
        let [most, amount] = [most, *amount].map(|amount| unit.show(amount));
        Err(format!("may transfer at most {most} at a time, and not {amount}; nothing was executed"))
    }
}

impl Rights {
    /// Returns the client that has this token. If several have it, it counts for none of them.
    pub fn of_token(&self, token: Fingerprint) -> Option<ClientName> {
        let mut owners = self.owners(token);
        owners.next().filter(|_| owners.next().is_none())
    }

    /// Returns why a token counts for no client.
    pub(crate) fn no_owner(&self, token: Fingerprint) -> &'static str {
        match self.owners(token).next() {
            Some(_) => "several clients in the access file of this node have this token, so it counts for none of them",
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
mod tests {
    use super::*;
    use crate::ledger::{Bank, Genesis, Wait};
    use crate::types::{FurtherUnit, Incarnation, UnitTable};

    fn accounts(texts: &[&str]) -> Vec<Accounts> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    fn pay(from: &str, amount: u64) -> Ask {
        let transfer = Transfer(7u128.into(), from.parse().unwrap(), "B".parse().unwrap(), Amount::new(amount));
        Ask::Transfers { wait: Wait::Local, within_ms: 1, transfers: vec![transfer] }
    }

    #[test]
    fn patterns_match_accounts_by_name_or_prefix() {
        let granted = |texts: &[&str], account: &str| {
            any_covers(&accounts(texts), account.parse().unwrap(), &OrdinaryAccounts::default())
        };
        assert!(granted(&["*@*"], "shop@A") && granted(&["shop@*"], "shop@B") && granted(&["*@A"], "A"));
        assert!(granted(&["A"], "A") && !granted(&["A"], "shop@A") && !granted(&["shop@*"], "shop2@A"));
        assert!(granted(&["card*@A"], "card17@A") && granted(&["card*@*"], "card@B"));
        assert!(!granted(&["card*@A"], "card17@B") && !granted(&["card*@A"], "car@A"));
        for text in ["*@*", "card*@A", "card*@*", "*@B", "A", "shop@A"] {
            assert_eq!(text.parse::<Accounts>().unwrap().to_string(), text);
        }
        for wrong in ["*", "card*", "", "@A", "shop@", "*-till@A", "ca*rd@A", "card**@A", "card*@A*", "a b@A"] {
            assert!(wrong.parse::<Accounts>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn s3_a_share_counts_as_its_account_and_an_ordinary_account_as_itself() {
        let genesis = |opening: &[&str]| {
            let opening = opening.iter().map(|name| (name.parse().unwrap(), Amount::new(1)));
            Genesis::new(["A", "B", "C"].map(|node| node.parse().unwrap()), opening).unwrap()
        };
        let ordinary = OrdinaryAccounts::default();
        ordinary.update(&Bank::new(&genesis(&["alice@A", "alice..A@B", "bob..A@B"])), 0);
        let granted = |text: &str, account: &str| {
            let except: Arc<[_]> = accounts(&["alice@A", "bob@A"]).into();
            let all = "*@*".parse::<Accounts>().unwrap().except(except);
            let accounts = if text.is_empty() { vec![all] } else { accounts(&[text]) };
            any_covers(&accounts, account.parse().unwrap(), &ordinary)
        };
        for (text, share, other) in [
            ("alice@A", true, false),
            ("*@A", true, false),
            ("alice..A@B", true, false),
            ("bob@A", false, false),
            ("bob..A@B", false, true),
            ("*@B", false, true),
            ("bob*@B", false, true),
            ("alice..*@B", false, false),
            ("", false, true),
        ] {
            assert_eq!((granted(text, "alice..A@B"), granted(text, "bob..A@B")), (share, other), "{text}");
        }
        ordinary.update(&Bank::new(&genesis(&["alice@A", "alice..A@B", "bob..A@B", "bob@A"])), 3);
        assert!(granted("bob@A", "bob..A@B") && !granted("*@B", "bob..A@B"), "it has become a share");
    }

    #[test]
    fn u6_a_limit_applies_in_its_own_unit_and_allows_no_other() {
        let further = |word: &str, unit: &str| FurtherUnit::new(word.parse().unwrap(), unit.parse().unwrap());
        let further = [further("pts", "PTS:0"), further("usd", "USD")];
        let units = UnitTable::new("EUR".parse().unwrap()).with(further).unwrap();
        let ordinary = OrdinaryAccounts::default();
        ordinary.update(&Bank::new(&Genesis::with_units(["A".parse().unwrap()], [], &units).unwrap()), 0);
        let mut till = Grants { debit: accounts(&["*@*"]), ..Grants::default() };
        let allow = |till: &Grants, from, amount| till.allow_in(&ordinary, &pay(from, amount));
        assert_eq!(allow(&till, "pts-shop@A", 1 << 40), Ok(()));
        till.most = Some(Amount::new(5_000));
        assert!(allow(&till, "pts-shop@A", 1).unwrap_err().starts_with("may transfer no PTS"));
        till.limit_in_units(&["40.00".into(), "500 pts".into()].into());
        assert_eq!((allow(&till, "card@A", 4_000), allow(&till, "pts-shop@A", 500)), (Ok(()), Ok(())));
        assert!(allow(&till, "card@A", 4_001).unwrap_err().contains("at most 40.00 EUR"));
        assert!(allow(&till, "pts-shop@A", 501).unwrap_err().contains("at most 500 PTS at a time, and not 501 PTS"));
        assert!(allow(&till, "usd-shop@A", 1).unwrap_err().starts_with("may transfer no USD"), "40.00 is in EUR");
    }

    #[test]
    fn exceptions_apply_to_all_grants() {
        let except: Arc<[_]> = accounts(&["treasury@A", "vault*@*"]).into();
        let all = || accounts(&["*@*"]).into_iter().map(|all| all.except(except.clone())).collect();
        let clerk = Grants { read: all(), debit: all(), open: all(), ..Grants::default() };
        assert!(clerk.may_read("card1@A".parse().unwrap()) && clerk.allow(&pay("treasury@B", 1)).is_ok());
        for account in ["treasury@A", "vault7@B"] {
            assert!(!clerk.may_read(account.parse().unwrap()) && clerk.allow(&pay(account, 1)).is_err());
        }
        assert!(!clerk.may_read_all(), "the chain shows the treasury as well");
    }

    #[test]
    fn a_token_shared_by_two_clients_is_valid_for_neither() {
        let token = |text: &[u8]| Fingerprint::of(text);
        let having =
            |tokens: &[&[u8]]| Grants { tokens: tokens.iter().map(|text| token(text)).collect(), ..Grants::default() };
        let clients = [("till", having(&[b"1", b"2"])), ("web", having(&[b"2", b"3"]))];
        let clients = clients.into_iter().map(|(name, grants)| (name.parse().unwrap(), grants)).collect();
        let rights = Rights { clients, ..Rights::default() };
        assert_eq!(
            [b"1", b"2", b"3"].map(|text| rights.of_token(token(text)).map(|name| name.to_string())),
            [Some("till".to_owned()), None, Some("web".to_owned())]
        );
        assert_eq!(rights.shared_tokens(), [token(b"2")].into());
    }

    #[test]
    fn a_call_is_allowed_as_a_whole_or_not_at_all() {
        let shop = Grants { debit: accounts(&["sales@*"]), most: Some(Amount::new(100)), ..Grants::default() };
        assert_eq!(shop.allow(&pay("sales@A", 100)), Ok(()));
        assert_eq!(shop.allow(&pay("A", 1)).unwrap_err(), "may not debit A; nothing was executed");
        assert!(shop.allow(&pay("sales@A", 101)).unwrap_err().contains("at most 100"));
        let both = match (pay("sales@A", 1), pay("A", 1)) {
            (Ask::Transfers { mut transfers, wait, within_ms }, Ask::Transfers { transfers: other, .. }) => {
                transfers.extend(other);
                Ask::Transfers { transfers, wait, within_ms }
            }
            _ => unreachable!(),
        };
        assert!(shop.allow(&both).is_err());
        assert!(shop.may_read("sales@B".parse().unwrap()) && !shop.may_read_all());
        for denied in
            [Ask::Settle { within_ms: 1 }, Ask::Genesis { after: None }, Ask::Log { from: crate::types::Seq(1) }]
        {
            assert!(shop.allow(&denied).is_err(), "{denied:?}");
        }
        let (node, heir, store, within_ms) = ("A".parse().unwrap(), "B".parse().unwrap(), Incarnation(7), 1);
        for change in [
            Ask::Add { node, store, within_ms },
            Ask::Replace { node, store, within_ms },
            Ask::Remove { node, heir, within_ms },
            Ask::Upgrade { without: [].into(), within_ms },
            Ask::Unit { unit: "EUR:2".parse().unwrap(), within_ms },
            Ask::FurtherUnit { further: FurtherUnit::new("pts".parse().unwrap(), "PTS:0".parse().unwrap()), within_ms },
            Ask::Drain { within_ms },
        ] {
            assert!(Grants { members: false, ..Grants::all() }.allow(&change).is_err(), "{change:?}");
            assert!(Grants { members: true, ..Grants::default() }.allow(&change).is_ok(), "{change:?}");
        }
        let clerk = Grants { open: accounts(&["*@*"]), ..Grants::default() };
        let cancel = Ask::Cancel { id: 7u128.into(), account: "A".parse().unwrap() };
        assert!(clerk.allow(&cancel).is_err(), "its refusal would tell the balance");
        let nobody = Grants::default();
        assert!(nobody.allow(&pay("sales@A", 1)).is_err() && nobody.allow(&Ask::Status).is_ok());
    }
}
