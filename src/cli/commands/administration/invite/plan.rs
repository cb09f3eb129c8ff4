//! The changes that `paxbank invite` makes for one shop or voter. A flag that is not given changes nothing.
//!
//! A plan covers the node's *identity* (its key and certificate), its *invitation* (the file with which its node
//! starts), and the *access file* (the limits, rights and settings that it gets from the voters).

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde_json::json;
use toml::de::DeTable;

use super::Invite;
use super::bank::InvitingBank;
use super::file::Invitation;
use super::limits::{Till, with_all};
use super::listeners::Listeners;
use crate::cli::certs::token::new_token;
use crate::cli::certs::{WantedIdentity, bare_host, hosts_in, read_file};
use crate::cli::node::flags::{float, peer};
use crate::cli::node::kept::FROM_VOTERS;
use crate::cli::servers::Servers;
use crate::input::access_file::{AccessFile, SETTINGS};
use crate::input::toml_edit::NewValue;
use crate::ledger::Float;
use crate::types::{AccountId, NodeId, UnitTable};
use crate::wire::access::Identity;
use crate::wire::access::identity::Fingerprint;
use crate::wire::access::settings::{NodeSettings, override_floats};

/// The changes for one node, which are checked, and not written yet.
pub(super) struct NodePlan {
    /// True for a full node that listens for peers, whether or not it has a vote yet.
    pub(super) is_voter: bool,
    pub(super) identity: WantedIdentity,
    /// True if the shop has a valid certificate, whose role and hosts stay as they are.
    pub(super) keeps_certificate: bool,
    pub(super) invitation: Invitation,
    /// The new text of the invitation, without the identity.
    pub(super) text: String,
    pub(super) voters: BTreeMap<NodeId, String>,
    /// The voters that a restore has taken away from the addresses in the earlier invitation.
    pub(super) moved: BTreeSet<NodeId>,
    /// True if a setting changes that only the node's own file can tell it, such as an address at which it listens.
    pub(super) needs_file: bool,
    /// The changes of the access file.
    pub(super) values: Vec<NewValue>,
    pub(super) token: Option<TillToken>,
    /// For a new shop: a site whose name is nearly the same, and may have been meant.
    pub(super) similar: Option<NodeId>,
}

/// The new token of a till.
pub(super) struct TillToken {
    pub(super) secret: String,
    pub(super) file: PathBuf,
    /// True if the file has the token that this one replaces, which is not worth keeping.
    pub(super) overwrites: bool,
}

/// The flags of the command, and the state of the bank and of the access file before it runs.
pub(super) struct Planner<'a> {
    pub(super) flags: &'a Invite,
    pub(super) bank: &'a InvitingBank,
    pub(super) servers: &'a Servers<'a>,
    pub(super) access: &'a AccessFile,
    pub(super) access_table: &'a DeTable<'a>,
}

impl Planner<'_> {
    /// Returns the nodes that `--all` changes: those that have limits, dial out or were invited, unless they are shut out.
    pub(super) fn all_nodes(&self) -> Vec<NodeId> {
        let InvitingBank { members, voters, left, dialling_out, .. } = self.bank;
        let sites = &self.access.rights.sites;
        let is_invited = |node: NodeId| {
            dialling_out.contains(&node) || Invitation::read(&self.flags.folder, node).is_ok_and(|file| file.exists())
        };
        let unlimited = members.iter().filter(|node| !sites.contains_key(node) && is_invited(**node));
        let shops = sites.keys().chain(unlimited).copied();
        let invited = shops.filter(|node| !voters.contains(node) || self.servers.has_invited(*node));
        invited.filter(|node| !left.contains(node) && !self.is_withdrawn(*node)).collect()
    }

    fn is_withdrawn(&self, shop: NodeId) -> bool {
        let fingerprint = self.identity_of(shop).and_then(|identity| identity.fingerprint());
        fingerprint.is_some_and(|own| self.access.rights.withdrawn.contains(&own))
    }

    fn identity_of(&self, shop: NodeId) -> Option<Identity> {
        Identity::read(&self.flags.folder.join(format!("{shop}.pem"))).ok()
    }

    /// Returns the changes for a node. Flags override its earlier invitation, which overrides the defaults.
    pub(super) fn plan(&self, node: NodeId, hosts: &[String]) -> Result<NodePlan, String> {
        let Self { flags, bank, .. } = self;
        let invitation = Invitation::read(&flags.folder, node)?.or_restored_copy(bank.cluster)?;
        let settings = self.access.rights.settings.get(&node).cloned().unwrap_or_default();
        let is_voter = self.is_voter(node, &invitation)?;
        let listeners = match is_voter {
            true => Listeners::of_voter(flags, node, &invitation, hosts)?,
            false => Listeners::of_shop(flags, &invitation, hosts),
        };
        let listens_elsewhere = invitation.exists() && invitation.differs_from(&listeners.settings);

        // `--all` changes how the shops lend, but not the voters. Only the overdrafts must be the same at all nodes.
        let takes_lending = !(flags.all && is_voter);
        let limits: &[String] = if takes_lending { &flags.advance } else { &[] };
        let mut carried = flags.carried.settings(&bank.units)?;
        carried.retain(|(key, _)| takes_lending || *key == "overdraft");

        // For each unit, `--advance` overrides the float of the access file, which overrides that of the invitation.
        let invited_floats = invitation.list("advance", float)?;
        let current_floats = override_floats(&invited_floats, &settings.floats);
        let named_floats = limits.iter().map(|limit| float_with_limit(node, limit, &current_floats, &bank.units));
        let named_floats = named_floats.collect::<Result<Vec<_>, _>>().map_err(|why| format!("--advance: {why}"))?;
        let floats = float_texts(&current_floats, &named_floats);

        // A shop follows its bank through a restore, but a voter must be told the new id (B8).
        let is_of_lost_bank = is_voter && !invitation.is_of(bank.cluster);
        let needs_file = listens_elsewhere || is_of_lost_bank || invitation.differs_from(&carried);

        let moved = self.moved_voters(node, &invitation)?;
        let voters = self.voter_addresses(node, &invitation, &moved)?;
        let mut lines = vec![
            ("id", json!(node)),
            ("bank", json!(bank.cluster.to_string())),
            ("dial-out", json!((!is_voter).then_some(true))),
            ("peer", json!(voters.iter().map(|(voter, at)| format!("{voter}={at}")).collect::<Vec<_>>())),
        ];
        lines.extend(listeners.settings);
        lines.push(("access", json!(self.access_setting(is_voter, &invitation))));
        lines.push(("advance", json!((!floats.is_empty()).then_some(floats))));
        lines.extend(carried);
        if !invitation.exists() {
            lines.extend(flags.carried.inherited_overdrafts(self.servers).map(|overdrafts| ("overdraft", overdrafts)));
        }
        let text = invitation.text_with(&lines)?;

        let exists = flags.all || invitation.exists() || bank.members.contains(&node);
        let is_limited = !is_voter && self.is_limited(node, exists);
        let keeps_hosts = invitation.exists() && hosts.is_empty() && !listens_elsewhere;
        let keeps_role = self.identity_of(node).is_some_and(|own| own.is_limited() == is_limited);
        let keeps_certificate = keeps_hosts && keeps_role && !self.is_withdrawn(node);

        let mut plan = NodePlan {
            is_voter,
            identity: WantedIdentity { node, is_limited, hosts: listeners.hosts },
            keeps_certificate,
            invitation,
            text,
            voters,
            moved,
            needs_file,
            values: self.settings_values(node, exists, &settings, &named_floats),
            token: None,
            similar: if exists || is_voter { None } else { self.similar_site(node) },
        };
        if is_limited {
            self.add_limits(node, &mut plan)?;
        }
        if flags.new_token {
            self.replace_token(node, &mut plan)?;
        }
        Ok(plan)
    }

    /// Returns true if a node gets a voter's invitation. Fails if the flags are those of the other role, because a
    /// shop must not get a voter's key by mistake, and a voter must never dial out or have limits.
    fn is_voter(&self, node: NodeId, invitation: &Invitation) -> Result<bool, String> {
        let Self { flags, bank, .. } = self;
        let votes = bank.voters.contains(&node);
        let is_limited = self.access.rights.sites.contains_key(&node)
            || self.identity_of(node).is_some_and(|identity| identity.is_limited());
        let is_shop = !votes && (is_limited || invitation.dials_out() || bank.dialling_out.contains(&node));

        if votes && !flags.voter && !invitation.exists() {
            return Err(format!("{node} is a voter. Give the shop another name, or pass --voter for that node."));
        }
        if is_shop && flags.voter {
            return Err(format!("{node} was invited as a shop, and cannot vote. Give the voter another name."));
        }

        let is_voter = votes || flags.voter || !is_shop && invitation.listens_for_peers();
        if is_voter && flags.limits.names_a_limit() && !flags.all {
            return Err(format!("{node} is a voter, and only a shop can have limits."));
        }
        if !is_voter && flags.peer_listen.is_some() {
            return Err("A shop accepts no peers. Remove --peer-listen, or add --voter.".to_owned());
        }
        Ok(is_voter)
    }

    /// Returns the source of a node's access file. A voter needs its own copy, because the shops get theirs from it.
    fn access_setting(&self, is_voter: bool, invitation: &Invitation) -> String {
        match invitation.value("access").filter(|source| *source != FROM_VOTERS) {
            Some(file) => file.clone(),
            None if is_voter => self.servers.access_path().display().to_string(),
            None => FROM_VOTERS.to_owned(),
        }
    }

    fn similar_site(&self, shop: NodeId) -> Option<NodeId> {
        let sites = || self.access.rights.sites.keys().chain(&self.bank.members).copied();
        let is_known = sites().any(|site| site == shop);
        sites().find(|site| !is_known && is_near(site.as_str(), shop.as_str()))
    }

    /// Returns false for a shop that gets the key of a full node, or keeps it.
    fn is_limited(&self, shop: NodeId, exists: bool) -> bool {
        let Invite { limits, all, .. } = self.flags;
        let was_unlimited = exists && self.identity_of(shop).is_some_and(|own| !own.is_limited());
        let has_limits = limits.names_a_limit() || self.access.rights.sites.contains_key(&shop);
        // Only a command that names the shop takes a full node's key away. `--all` never does.
        let loses_full_key = has_limits && !all;
        let keeps_full_key = was_unlimited && !loses_full_key;
        !limits.unlimited && !keeps_full_key
    }

    /// Returns the voters that were restored at another address than the one in the invitation of a missing node.
    fn moved_voters(&self, node: NodeId, invitation: &Invitation) -> Result<BTreeSet<NodeId>, String> {
        let Self { flags, bank, .. } = self;
        let mut moved = BTreeSet::new();
        if !bank.missing.contains(&node) || invitation.is_of(bank.cluster) {
            return Ok(moved);
        }

        for (voter, address) in invitation.list("peer", peer)? {
            let is_given = flags.peers.iter().any(|(named, _)| *named == voter);
            let has_other = bank.addresses.get(&voter).is_some_and(|reported| *reported != address);
            // A host that the voter never had is one from `--peer`, such as that of its router, and may still lead to it.
            let hosts = hosts_in(&flags.folder.join(format!("{voter}.pem")))?;
            if !is_given && has_other && hosts.iter().any(|host| host == bare_host(&address)) {
                moved.insert(voter);
            }
        }
        Ok(moved)
    }

    /// Returns the addresses for the invitation: those of the flags, else its own, else those that the voters report.
    fn voter_addresses(
        &self,
        node: NodeId,
        invitation: &Invitation,
        moved: &BTreeSet<NodeId>,
    ) -> Result<BTreeMap<NodeId, String>, String> {
        let mut addresses = self.bank.addresses.clone();
        let invited = invitation.list("peer", peer)?;
        // The only voter keeps its earlier peers, because an invited node does not start without any.
        let is_only_voter = self.bank.voters.iter().eq([&node]);
        let is_current = |voter: &NodeId| is_only_voter || self.bank.voters.contains(voter) && !moved.contains(voter);
        addresses.extend(invited.into_iter().filter(|(voter, _)| is_current(voter)));
        addresses.extend(self.flags.peers.iter().cloned());
        addresses.remove(&node);
        match addresses.is_empty() {
            true => Err("no other voter has reported its address. Start one, or pass --peer".to_owned()),
            false => Ok(addresses),
        }
    }

    /// Returns the changes of the section that the shop gets from the voters (D5).
    fn settings_values(
        &self,
        shop: NodeId,
        exists: bool,
        before: &NodeSettings,
        named_floats: &[Float],
    ) -> Vec<NewValue> {
        let mut values = Vec::new();
        let section = [SETTINGS, shop.as_str()];
        if named_floats.iter().any(|float| !before.floats.contains(float)) {
            values.push(NewValue::new(&section, "advance", json!(float_texts(&before.floats, named_floats))));
        }
        // Earlier addresses stay, because the voter may not have moved yet. An address is added even if the
        // invitation has it, because the shop may run with an older copy of that file.
        let text = |(voter, at): &(NodeId, String)| format!("{voter}={at}");
        let peers = with_all(before.peers.iter().map(text).collect(), self.flags.peers.iter().map(text).collect());
        if exists && peers.len() > before.peers.len() {
            values.push(NewValue::new(&section, "peer", json!(peers)));
        }
        values
    }

    /// Adds the limits of the shop to a plan, and the rights of its till.
    fn add_limits(&self, shop: NodeId, plan: &mut NodePlan) -> Result<(), String> {
        let Invite { limits, all, .. } = self.flags;
        let before = self.access.rights.sites.get(&shop);
        if *all && before.is_none() {
            return Ok(());
        }
        plan.values.splice(..0, limits.site_values(shop, before, &self.bank.units)?);
        let till = |name| Till { shop, name, cards: limits.parts(before) };
        let tills = self.tills_of(shop);
        if tills.is_empty() && !all {
            let token =
                plan.token.insert(TillToken { secret: new_token()?, file: token_file(shop), overwrites: false });
            let fingerprint = Fingerprint::of(token.secret.as_bytes());
            plan.values.extend(till(usual_till_name(shop)).new_section(fingerprint));
        }
        if let Some(before) = before {
            plan.values.extend(tills.into_iter().flat_map(|name| till(name).changed_lists(self.access_table, before)));
        }
        Ok(())
    }

    /// Gives the till of a shop a new token. Fails if that could revoke the wrong one.
    fn replace_token(&self, shop: NodeId, plan: &mut NodePlan) -> Result<(), String> {
        let tills = self.tills_of(shop);
        let sections = self.access.rights.clients.iter().filter(|(name, _)| tills.contains(&name.to_string()));
        let old: Vec<_> = sections.flat_map(|(_, grants)| &grants.tokens).collect();
        let till = match &tills[..] {
            [] => return Err(format!("{shop} has no till in the access file. Check the name of the shop.")),
            [till] if old.len() <= 1 => till,
            _ => {
                return Err(format!(
                    "{shop} has several tills or tokens. Create a token with paxbank certs token, and replace the \
                     right one in the access file."
                ));
            }
        };

        let secret = new_token()?;
        let fingerprint = Fingerprint::of(secret.as_bytes());
        plan.values.push(NewValue::new(&["client", till], "tokens", json!([fingerprint.to_string()])));
        plan.token = Some(TillToken { secret, file: token_file(shop), overwrites: old.contains(&&saved_token(shop)) });
        Ok(())
    }

    /// Returns the name of the till that an earlier invitation has made. If the operator has renamed it, that is the
    /// client with its token. If the token is not here any more, all tills of the shop count.
    fn tills_of(&self, shop: NodeId) -> Vec<String> {
        let rights = &self.access.rights;
        let usual = usual_till_name(shop);
        if rights.clients.keys().any(|client| client.as_str() == usual) {
            return vec![usual];
        }
        let mut tills: Vec<_> = rights.owners(saved_token(shop)).map(|client| client.to_string()).collect();
        if tills.is_empty() && rights.sites.contains_key(&shop) {
            let at_shop = rights.clients.iter().filter(|(_, grants)| grants.till_site() == Some(shop));
            tills.extend(at_shop.map(|(till, _)| till.to_string()));
        }
        tills
    }
}

fn usual_till_name(shop: NodeId) -> String {
    format!("till-{shop}")
}

/// Returns the fingerprint of the token in a shop's file. That of a missing file belongs to no client.
fn saved_token(shop: NodeId) -> Fingerprint {
    let saved = read_file(&token_file(shop)).ok().flatten().unwrap_or_default();
    Fingerprint::of(saved.split_whitespace().next().unwrap_or_default().as_bytes())
}

fn token_file(shop: NodeId) -> PathBuf {
    format!("{shop}.token").into()
}

/// Returns true if two names differ only in case and separators, or by one slip of the finger. Numbered names, such
/// as `shop-1` and `shop-2`, and short ones are meant to be that close.
fn is_near(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(|name| name.to_lowercase().replace(['-', '_', '.'], ""));
    let letters = |name: &str| name.replace(char::is_numeric, "");
    let is_slip = one.len() > 3 && letters(&one) != letters(&other) && strsim::damerau_levenshtein(&one, &other) == 1;
    one == other || is_slip
}

/// Returns a float that lends up to `limit`, an amount that may name its unit.
///
/// The shop keeps its float account in that unit. If it has none, the account is `float@SHOP` for the main unit, and
/// `WORD-float@SHOP` for a further unit.
fn float_with_limit(shop: NodeId, limit: &str, floats: &[Float], units: &UnitTable) -> Result<Float, String> {
    let unit_name = limit.trim_matches(|c: char| !c.is_ascii_alphabetic());
    let further = units.further().iter().find(|further| further.unit.name().eq_ignore_ascii_case(unit_name));
    let usual_name = further.map_or_else(|| "float".to_owned(), |further| format!("{}-float", further.word.as_str()));
    let usual = AccountId::new(&usual_name, shop).map_err(|error| error.to_string())?;
    let account = floats.iter().map(Float::account).find(|own| units.is_one_unit(*own, usual)).unwrap_or(usual);
    let read = |limit: &str| format!("{account}={limit}").parse::<Float>().map_err(|error| error.to_string());
    let amount = read(limit)?.limit(units).map_err(|error| error.to_string())?;
    // In the settings of a node, a comma separates floats. So a limit with a comma is formatted anew.
    if limit.contains(',') { read(&units.of(account).typed(amount)) } else { read(limit) }
}

/// Returns the floats as settings, after each named one has replaced that of its unit.
fn float_texts(floats: &[Float], named: &[Float]) -> Vec<String> {
    let all = named.chunks(1).fold(floats.to_vec(), |all, one| override_floats(&all, one));
    let mut texts: Vec<_> = all.iter().map(ToString::to_string).collect();
    texts.sort();
    texts
}

#[cfg(test)]
mod tests {
    use super::is_near;

    #[test]
    fn slips_are_near_and_numbered_or_other_names_are_not() {
        assert!(["North", "nort", "nroth", "norths", "nor-th"].iter().all(|name| is_near("north", name)));
        for (one, other) in
            [("north", "south"), ("east", "west"), ("shop-1", "shop-2"), ("north", "north2"), ("A", "B")]
        {
            assert!(!is_near(one, other), "{one} {other}");
        }
    }
}
