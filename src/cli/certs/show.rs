//! `paxbank certs show` and `paxbank certs access`: show the content of identity files and access files.

use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::{Value, json};

use super::AUTHORITY;
use crate::cli::{Report, remark};
use crate::input::access_file;
use crate::ledger::SiteLimits;
use crate::output::render::set_amount;
use crate::wire::access::Identity;
use crate::wire::access::identity::day;
use crate::wire::access::rights::{GrantedAccounts, Grants, PLAIN};

/// Shows the owners of identity files, and when their certificates expire.
#[derive(Args)]
pub(super) struct Show {
    /// Identity files to show.
    #[arg(required = true)]
    files: Vec<PathBuf>,
}

/// Validates an access file, and shows the permissions of each client.
#[derive(Args)]
pub(super) struct CheckAccess {
    /// Access file to check.
    file: PathBuf,
}

impl Show {
    pub(super) fn run(self) -> Result<Report, String> {
        let shown = self.files.iter().map(|file| shown(file)).collect::<Result<Vec<_>, _>>()?;
        let lines: Vec<String> = shown.iter().map(|(line, _)| line.clone()).collect();
        Ok(Report { human: lines.join("\n"), json: shown.into_iter().map(|(_, json)| json).collect() })
    }
}

fn shown(file: &Path) -> Result<(String, Value), String> {
    if file.file_name().is_some_and(|name| name == AUTHORITY) {
        let human = format!("{}: the CA key, which can issue any certificate; keep it off the nodes", file.display());
        return Ok((human, json!({ "file": file, "party": null })));
    }
    let identity = Identity::read(file).map_err(|error| error.to_string())?;
    let (Some(party), Some(fingerprint), Some(ends)) = (identity.party(), identity.fingerprint(), identity.ends_s())
    else {
        let human = format!("{}: CA certificates only, for clients with a token", file.display());
        return Ok((human, json!({ "file": file, "party": null })));
    };
    for reminder in [identity.reminder(), identity.authority_reminder()].into_iter().flatten() {
        remark(reminder);
    }
    let ends = day(ends);
    let party = party.uri(identity.is_limited());
    let json = json!({ "file": file, "party": party, "ends": ends, "fingerprint": fingerprint.to_string() });
    Ok((format!("{}: {party}, until {ends}, {fingerprint}", file.display()), json))
}

impl CheckAccess {
    pub(super) fn run(self) -> Result<Report, String> {
        let rights = access_file::read(&self.file).map_err(|error| error.to_string())?;

        let mut lines = Vec::new();
        if rights.plain_nodes {
            lines.push("nodes may connect without TLS".to_owned());
        }
        for (name, grants) in &rights.clients {
            let who = if name.as_str() == PLAIN { "everybody without TLS".to_owned() } else { name.to_string() };
            let at = grants.bound_to.map(|site| format!("; at other nodes than {site}, only read"));
            let notes = if grants.without_notes { "; write no notes or metadata" } else { "" };
            lines.push(format!("{who} may {}{notes}{}", sentence(grants), at.unwrap_or_default()));
        }

        let mut sites = serde_json::Map::new();
        for (site, SiteLimits { parts, daily, entries }) in &rights.sites {
            let parts: Vec<_> = parts.iter().map(ToString::to_string).collect();
            let money = daily.join(", ");
            let accounts = parts.join(", ");
            lines.push(format!(
                "site {site} may settle {entries} entries and [{money}] a day, with parts of [{accounts}]"
            ));
            sites.insert(site.to_string(), json!({ "parts": parts, "daily": daily, "entries": entries }));
        }

        for (node, settings) in &rights.settings {
            lines.extend(settings.floats.iter().map(|float| format!("{node} advances out of {float}")));
            lines.extend(settings.peers.iter().map(|(peer, at)| format!("{node} also dials {peer} at {at}")));
            lines.extend(settings.certificates.first().map(|_| format!("{node} gets a renewed certificate")));
        }
        if rights.clients.is_empty() {
            lines.push("no client may do anything".to_owned());
        }

        let shared: serde_json::Map<_, _> = rights
            .shared_tokens()
            .into_iter()
            .map(|token| {
                let owners: Vec<_> = rights.owners(token).map(|name| name.to_string()).collect();
                lines.push(format!(
                    "The token {token} counts for nobody: {} have it. Leave it to one of them.",
                    owners.join(" and ")
                ));
                (token.to_string(), json!(owners))
            })
            .collect();

        let json = rights.clients.iter().map(|(name, grants)| (name.to_string(), json_of(grants)));
        let clients: serde_json::Map<_, _> = json.collect();
        let mut json = json!({ "plain_nodes": rights.plain_nodes, "clients": clients, "shared_tokens": shared });
        if !sites.is_empty() {
            json["sites"] = sites.into();
        }
        Ok(Report { human: lines.join("\n"), json })
    }
}

fn texts(accounts: &[GrantedAccounts]) -> Vec<String> {
    accounts.iter().map(ToString::to_string).collect()
}

fn sentence(grants: &Grants) -> String {
    let Grants { read, debit, open, freeze, schedule, most, written_most: written, .. } = grants;

    // A limit is a whole number of smallest parts, or amounts that are written with their units.
    let minor_units = most
        .filter(|minor_units| minor_units.units() > 0 || written.is_empty())
        .map(|minor_units| minor_units.to_string());
    let limits: Vec<&str> = minor_units.as_deref().into_iter().chain(written.iter().map(AsRef::as_ref)).collect();
    let most = if limits.is_empty() { String::new() } else { format!(", at most {} at a time", limits.join(" or ")) };

    let mut phrases = Vec::new();
    let lists = [
        ("read", read, ""),
        ("spend from", debit, most.as_str()),
        ("open", open, ""),
        ("freeze and close", freeze, ""),
        ("set expiry dates and refills of", schedule, ""),
    ];
    for (verb, accounts, more) in lists {
        if !accounts.is_empty() {
            phrases.push(format!("{verb} {}{more}", texts(accounts).join(", ")));
        }
    }

    let powers = [
        (grants.advance, "get advances for these payments"),
        (grants.settle, "settle"),
        (grants.members, "change nodes and format level"),
        (grants.supply, "make more money"),
        (grants.freeze_all, "freeze and close accounts"),
    ];
    for (is_granted, what) in powers {
        if is_granted {
            phrases.push(what.to_owned());
        }
    }

    let except = match grants.except() {
        [] => String::new(),
        except => format!("; nothing of this for {}", texts(except).join(", ")),
    };
    if phrases.is_empty() {
        "see the status of the nodes, and nothing else".to_owned()
    } else {
        phrases.join("; ") + &except
    }
}

fn json_of(grants: &Grants) -> Value {
    let Grants { read, debit, open, freeze, schedule, settle, members, supply, freeze_all, advance, tokens, .. } =
        grants;
    let mut json = json!({
        "read": texts(read), "debit": texts(debit), "open": texts(open), "settle": settle,
        "advance": advance,
        "freeze_accounts": texts(freeze), "schedule": texts(schedule),
        "members": members, "supply": supply, "freeze": freeze_all, "tokens": tokens.len(),
        "except": texts(grants.except()),
    });
    // Programs take a missing `most` for no limit, so it is 0 for a client that has only written limits.
    let written_only = (!grants.written_most.is_empty()).then(Default::default);
    set_amount(&mut json, "most", grants.most.or(written_only));
    match &grants.written_most[..] {
        [] => {}
        [written] => json["most_in_unit"] = json!(written),
        written => json["most_in_units"] = json!(written),
    }

    if let Some(site) = grants.bound_to {
        json["at"] = json!(site);
    }
    if grants.without_notes {
        json["notes"] = json!(false);
    }
    json
}
