//! The settings in which the invitations of shops and voters differ: where the node listens.

use std::net::SocketAddr;

use serde_json::{Value, json};

use super::Invite;
use super::file::Invitation;
use crate::cli::certs::bare_host;
use crate::cli::servers::{self, CLIENT_PORT, HTTP_PORT, PEER_PORT, on_all_interfaces, reached_at};
use crate::types::NodeId;

const SHOP_CLIENT_LISTEN: &str = "127.0.0.1:8001";

/// The addresses of an invited node. Flags override its earlier invitation, which overrides the defaults.
pub(super) struct Listeners {
    pub(super) settings: Vec<(&'static str, Value)>,
    /// The hosts for the certificate, which browsers and tills check.
    pub(super) hosts: Vec<String>,
}

impl Listeners {
    pub(super) fn of_shop(flags: &Invite, invitation: &Invitation, hosts: &[String]) -> Self {
        let earlier = |key| invitation.value(key);
        let clients = flags.client_listen.as_ref().or(earlier("client-listen")).map_or(SHOP_CLIENT_LISTEN, |at| at);
        let http = flags.http_listen.as_ref().or(earlier("http-listen")).map(String::as_str);

        Self {
            settings: vec![("client-listen", json!(clients)), ("http-listen", json!(http))],
            hosts: certificate_hosts(hosts, http.into_iter().chain([clients])),
        }
    }

    /// Returns the addresses of a voter, which listens like the node from `init`, and is reached at its first host.
    pub(super) fn of_voter(
        flags: &Invite,
        voter: NodeId,
        invitation: &Invitation,
        hosts: &[String],
    ) -> Result<Self, String> {
        // The addresses of a node that dials out are of no use to other machines.
        let earlier = |key| if invitation.listens_for_peers() { invitation.value(key) } else { None };
        let advertised = earlier("client-advertise").or(earlier("client-listen"));
        let host = match (hosts.first(), advertised) {
            (Some(named), _) => servers::host(named).map_err(|why| format!("{voter}={named}: {why}"))?,
            (None, Some(advertised)) => bare_host(advertised).to_owned(),
            (None, None) => return Err(format!("A voter needs a host that all machines reach. Write {voter}=HOST.")),
        };

        let given = |flag: Option<&String>, key| flag.or(earlier(key)).cloned();
        let usual = |port| on_all_interfaces(&host, port);
        let peers = given(flags.peer_listen.as_ref(), "peer-listen").unwrap_or_else(|| usual(PEER_PORT));
        let clients = given(flags.client_listen.as_ref(), "client-listen").unwrap_or_else(|| usual(CLIENT_PORT));
        let usual_http = (cfg!(feature = "http") && advertised.is_none()).then(|| usual(HTTP_PORT));
        let http = given(flags.http_listen.as_ref(), "http-listen").or(usual_http);
        let advertise = match hosts.is_empty() && flags.client_listen.is_none() {
            true => earlier("client-advertise").cloned(),
            false => reached_at(&host, &clients),
        };

        let listens = [host.as_str(), clients.as_str()].into_iter().chain(http.as_deref());
        Ok(Self {
            hosts: certificate_hosts(hosts, listens),
            settings: vec![
                // With an empty store, the node fetches the genesis, and waits to be admitted (D4, V7).
                ("no-new-bank", json!(true)),
                ("peer-listen", json!(peers)),
                ("client-listen", json!(clients)),
                ("client-advertise", json!(advertise)),
                ("http-listen", json!(http)),
            ],
        })
    }
}

fn certificate_hosts<'a>(named: &[String], listens: impl Iterator<Item = &'a str>) -> Vec<String> {
    let names_host = |at: &&str| !at.parse().is_ok_and(|at: SocketAddr| at.ip().is_unspecified());
    let usual = listens.filter(names_host).chain(["localhost", "127.0.0.1"]).map(str::to_owned);
    named.iter().cloned().chain(usual).collect()
}
