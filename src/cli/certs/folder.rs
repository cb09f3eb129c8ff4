//! The folder with the identity files of a bank.
//!
//! A *party* is a node or a client. Its identity file has its key, its certificate, and the certificates of the
//! authorities that it trusts. The folder also has the key of the authority, and the access file.

mod issued;
mod missing;
mod same_key;
mod shops;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

pub(in crate::cli) use self::missing::{recover_identity, trace_of_authority};
pub(in crate::cli) use self::shops::INVITATION;
use super::authority::{Authority, Signed, blocks, is_certificate};
use crate::input::access_file;
use crate::input::storage::{read, rewrite, write};
use crate::store::durable::create_parents;
use crate::types::shell::paxbank;
use crate::types::text_file::read_whole;
use crate::types::{ClientName, NodeId};
use crate::wire::access::identity::Fingerprint;
use crate::wire::access::rights::PLAIN;
use crate::wire::access::{Identity, Party};

/// The file with the key of the authority.
pub(in crate::cli) const AUTHORITY: &str = "authority.pem";
/// The file with the authorities' certificates, for clients with a token, browsers and curl.
const TRUSTED: &str = "bank.pem";
/// The certificate of the new authority alone, while one is replaced. Firefox imports only the first one of a file.
const NEW_FOR_BROWSERS: &str = "bank-new.crt";
pub(in crate::cli) const ACCESS: &str = "access.toml";

/// Prefix of the line with the hosts in an identity file. `certs renew` reads it.
const HOSTS: &str = "Hosts: ";

pub(in crate::cli) const ACCESS_FILE_HEADER: &str = "\
# The permissions of clients. Pass this file in --access, and use the same file at all nodes. A client that is not listed
# has no permissions. Accounts are NAME@HOME, where each side may be *, and a name may end in *. Changes apply within
# seconds.
";

/// An open folder.
pub(super) struct Folder {
    path: PathBuf,
    signer: Authority,
    /// Certificates of the present authority, and of a former or a future one.
    trusted: Vec<String>,
    /// The authority that signs after the next step to a new authority.
    next: Option<Authority>,
    /// True if this process has created the authority.
    pub(super) is_new: bool,
}

/// The identity that an invitation needs.
pub(in crate::cli) struct WantedIdentity {
    pub(in crate::cli) node: NodeId,
    pub(in crate::cli) is_limited: bool,
    pub(in crate::cli) hosts: Vec<String>,
}

/// A new identity file.
pub(super) struct Made {
    /// The URI in the certificate.
    pub(super) party: String,
    pub(super) file: PathBuf,
    pub(super) ends: String,
}

impl Folder {
    /// Opens the folder, or creates it with a new authority.
    pub(super) fn make(path: &Path) -> Result<Self, String> {
        let folder = Self::open_or_new(path)?;
        if folder.is_new {
            folder.create_directory()?;
            folder.save()?;
        }
        Ok(folder)
    }

    /// Opens the folder, or returns one with a new authority that is not saved yet. Fails if the folder had an
    /// authority, whose key is elsewhere.
    pub(super) fn open_or_new(path: &Path) -> Result<Self, String> {
        if path.join(AUTHORITY).exists() {
            return Self::open(path);
        }
        if let Some(trace) = trace_of_authority(path) {
            return Err(format!(
                "The CA key {} is missing, and {} shows that this folder already has a CA, so nothing was written. \
                 Copy the key back for this command. For a separate, new cluster, use an empty folder.",
                path.join(AUTHORITY).display(),
                trace.display()
            ));
        }

        let signer = Authority::new()?;
        let trusted = vec![signer.certificate.clone()];
        Ok(Self { path: path.to_owned(), signer, trusted, next: None, is_new: true })
    }

    fn create_directory(&self) -> Result<(), String> {
        create_parents(&self.access()).map_err(|error| format!("{} cannot be created: {error}", self.path.display()))
    }

    pub(super) fn open(path: &Path) -> Result<Self, String> {
        let file = path.join(AUTHORITY);
        let wrong = |why: String| format!("{}: {why}", file.display());
        let text = fs::File::open(&file).and_then(read_whole).map_err(|error| {
            wrong(format!(
                "{error}. Pass the folder that paxbank certs new created, which contains the CA key. If you keep that \
                 key elsewhere, copy it back for this command"
            ))
        })?;
        let keys = blocks(&text, "PRIVATE KEY");
        let trusted = blocks(&text, "CERTIFICATE");
        let mut pairs = keys.iter().zip(&trusted);
        let mut authority = || pairs.next().map(|(key, certificate)| Authority::read(key, certificate)).transpose();
        let signer =
            authority().map_err(wrong)?.ok_or_else(|| wrong("it contains no key and certificate".to_owned()))?;
        let next = authority().map_err(wrong)?;
        if !trusted.iter().all(|pem| is_certificate(pem)) {
            return Err(wrong("a certificate in it cannot be read".to_owned()));
        }

        let folder = Self { path: path.to_owned(), signer, trusted, next, is_new: false };
        folder.check_key_is_current()?;
        Ok(folder)
    }

    /// Creates the identities of new parties with their hosts, after it has checked all of them.
    pub(super) fn add(&mut self, parties: &BTreeMap<Party, Vec<String>>) -> Result<Vec<Made>, String> {
        self.check_new(parties)?;

        // The access file comes first, because a later run takes an authority without one for an incomplete folder.
        self.create_directory()?;
        self.grant(parties.keys())?;
        if self.is_new {
            self.save()?;
        }

        self.report_second_keys(parties.keys())?;
        parties.iter().map(|(party, hosts)| self.issue(*party, hosts)).collect()
    }

    /// Does one of three steps to a new authority. Returns what the user must do next.
    ///
    /// Parties with the files of one step trust parties with the files of the next step.
    pub(super) fn next_authority(&mut self) -> Result<String, String> {
        let trusted_file = self.path.join(TRUSTED);
        let trusted_file = trusted_file.display();
        let browser_file = self.path.join(NEW_FOR_BROWSERS);
        let browser_file = browser_file.display();

        let next_step = match self.next.take() {
            None if self.trusted.len() == 1 => {
                let next = Authority::new()?;
                self.trusted.push(next.certificate.clone());
                self.next = Some(next);
                format!(
                    "Step 1 of 3: these files trust both authorities. Copy each file to its machine.\n\
                     Also copy {trusted_file} to every till, Prometheus and proxy that uses it, and make them reload \
                     it.\nImport {browser_file} into every browser. Whatever misses its file cannot connect after \
                     step 2. Then run this again"
                )
            }
            Some(next) => {
                self.trusted.reverse();
                self.signer = next;
                "Step 2 of 3: the new authority has signed these. Once each file is at its machine, run this again"
                    .to_owned()
            }
            None => {
                self.trusted.truncate(1);
                format!(
                    "Step 3 of 3: the old authority is not trusted any more once each file is at its machine.\n\
                     Also copy {trusted_file} again to everything that uses it, because the earlier copies still trust \
                     the old authority. In browsers, delete the old authority, which is the one with the earlier \
                     start date"
                )
            }
        };

        self.save()?;
        Ok(next_step)
    }

    fn save(&self) -> Result<(), String> {
        let next = self.next.as_ref().map_or_default(Authority::pem);
        // Only keep the certificate of a former authority, and not its key.
        let former = if self.next.is_none() { self.trusted[1..].concat() } else { String::new() };
        let text = format!("{}{next}{former}", self.signer.pem());
        // The key may be a link to a removable disk, and must stay there.
        rewrite(&self.path.join(AUTHORITY), &text, 0o600)?;
        self.save_trusted()
    }

    /// Writes the files with the certificates of the authorities.
    fn save_trusted(&self) -> Result<(), String> {
        write(&self.path.join(TRUSTED), self.trusted.concat(), 0o644)?;

        let file = self.path.join(NEW_FOR_BROWSERS);
        if self.trusted.len() > 1 {
            return write(&file, &self.next.as_ref().unwrap_or(&self.signer).certificate, 0o644);
        }
        if file.exists() {
            fs::remove_file(&file).map_err(|error| format!("{} cannot be removed: {error}", file.display()))?;
        }
        Ok(())
    }

    pub(super) fn access(&self) -> PathBuf {
        self.path.join(ACCESS)
    }

    fn file(&self, name: &str) -> PathBuf {
        self.path.join(format!("{name}.pem"))
    }

    /// Checks that no file would be overwritten, and that the access file can be read.
    fn check_new(&self, parties: &BTreeMap<Party, Vec<String>>) -> Result<(), String> {
        let access = self.access();
        match read(&access)? {
            Some(saved) => drop(access_file::parse(&access, &saved).map_err(|error| error.to_string())?),
            None if self.is_new => {}
            None => {
                let access = access.display();
                return Err(format!(
                    "{access} is missing, but it is needed because it lists the revoked certificates. Copy it back \
                     from a node"
                ));
            }
        }

        let mut names = Vec::new();
        for (party, hosts) in parties {
            let name = name(*party);
            let file = self.file(&name);
            if [AUTHORITY, TRUSTED].contains(&format!("{}.pem", name.to_lowercase()).as_str()) || name == PLAIN {
                return Err(format!("The name {name} is reserved. Choose another."));
            }
            if names.contains(&name.to_lowercase()) {
                return Err(format!("The name {name} is used twice, and both would share one file."));
            }

            if file.exists() {
                let (wanted, which) = match hosts.is_empty() {
                    true => (name, ""),
                    false => (format!("{name}={}", hosts.join(",")), " that also has these hosts"),
                };
                let renew = paxbank("certs renew").arg(self.path.display()).arg(wanted);
                let file = file.display();
                return Err(format!("{file} already exists. To issue a new certificate{which}, run {renew}"));
            }
            names.push(name.to_lowercase());
        }
        Ok(())
    }

    /// Creates the identity file of a party. A limited site stays one.
    pub(super) fn issue(&mut self, party: Party, hosts: &[String]) -> Result<Made, String> {
        let is_limited = self.is_limited(party) || self.was_issued_as_limited(party)?;
        self.issue_as(party, is_limited, hosts)
    }

    fn is_limited(&self, party: Party) -> bool {
        Identity::read(&self.file(&name(party))).is_ok_and(|identity| identity.is_limited())
    }

    fn issue_as(&mut self, party: Party, is_limited: bool, hosts: &[String]) -> Result<Made, String> {
        let hosts = with_hosts(Vec::new(), hosts);
        let signed = self.signer.sign(party, is_limited, &hosts, None)?;
        self.save_identity(party, is_limited, &hosts, signed)
    }

    fn save_identity(&self, party: Party, is_limited: bool, hosts: &[String], signed: Signed) -> Result<Made, String> {
        self.recover_trusted()?;

        let file = self.file(&name(party));
        let party = party.uri(is_limited);
        let hosts = if hosts.is_empty() { String::new() } else { format!("{HOSTS}{}\n", hosts.join(", ")) };
        let text = format!(
            "{party}, until {}. Whoever has this file is that party: keep it to yourself.\n{hosts}{}{}{}",
            signed.ends,
            signed.key,
            signed.certificate,
            self.trusted.concat()
        );
        // Add the certificate to the list first, so that it can be withdrawn even if the next write fails.
        let line = format!("{party} {} {}\n", Fingerprint::of(&signed.der), signed.ends);
        self.add_issued(&line)?;
        write(&file, &text, 0o600)?;
        Ok(Made { party, file, ends: signed.ends })
    }

    /// Returns the text of a node's identity file. Issues it, unless the folder has one that is valid for this role and
    /// these hosts.
    pub(super) fn node_identity(&mut self, wanted: &WantedIdentity) -> Result<String, String> {
        let WantedIdentity { node, is_limited, ref hosts } = *wanted;
        let party = Party::Node(node);
        let file = self.file(node.as_str());
        // The hosts of the existing file, if there is one.
        let known = if file.exists() { self.parties(&[node.to_string()])?.remove(&party) } else { None };
        if known.is_none() {
            self.check_new(&[(party, Vec::new())].into())?;
        }
        let all = with_hosts(known.clone().unwrap_or_default(), hosts);
        self.check_not_withdrawn([party].iter())?;
        let has_role = known.is_some() && self.is_limited(party) == is_limited;
        match known {
            Some(known) if has_role && known == all => {}
            _ if has_role => drop(self.renew_with_same_keys(&[(party, all)].into())?),
            _ => drop(self.issue_as(party, is_limited, &all)?),
        }
        Ok(read(&file)?.unwrap_or_default())
    }

    /// Returns the parties with these names and their hosts, or all parties with a file in the folder.
    pub(super) fn parties(&self, names: &[String]) -> Result<BTreeMap<Party, Vec<String>>, String> {
        let mut parties = BTreeMap::new();
        let wanted: Vec<PathBuf> = match names.is_empty() {
            false => names.iter().map(|name| self.file(party_name(name))).collect(),
            true => self.identity_files()?,
        };
        for file in wanted {
            let identity = Identity::read(&file).map_err(|error| error.to_string())?;
            let party = identity.party().ok_or_else(|| format!("{} is not an identity file", file.display()))?;
            parties.insert(party, hosts_in(&file)?);
        }
        Ok(parties)
    }

    fn identity_files(&self) -> Result<Vec<PathBuf>, String> {
        let entries = fs::read_dir(&self.path).map_err(|error| format!("{}: {error}", self.path.display()))?;
        let files = entries.filter_map(|entry| Some(entry.ok()?.path()));
        let others = [AUTHORITY, TRUSTED].map(|name| self.path.join(name));
        Ok(files.filter(|file| file.extension().is_some_and(|kind| kind == "pem") && !others.contains(file)).collect())
    }

    /// Adds new clients to the access file.
    fn grant<'a>(&self, parties: impl Iterator<Item = &'a Party>) -> Result<(), String> {
        let file = self.access();
        let header = || format!("{ACCESS_FILE_HEADER}\nwithdrawn = []\n");
        let mut text = read(&file)?.unwrap_or_else(header);
        let rights = access_file::parse(&file, &text).map_err(|error| error.to_string())?;
        for party in parties {
            let Party::Client(name) = party else { continue };
            if rights.clients.contains_key(name) {
                continue;
            }
            text.push_str(&match name.as_str() {
                "admin" => format!(
                    "\n[client.{name}]\nread = [\"*@*\"]                # all balances, and the whole chain\nopen = [\"*@*\"]\n\
                     may = [\"settle\", \"members\"]\n"
                ),
                name => format!(
                    "\n[client.{}]\n# most = 5000                # per transfer; 50.00 if the bank has a unit\ndebit = []                     # such as \
                     [\"{name}@*\"]: what it may spend from, and see\n",
                    if name.contains('.') { format!("{name:?}") } else { name.to_owned() }
                ),
            });
        }
        // An inline table of clients can take no further section.
        access_file::parse(&file, &text).map_err(|error| error.to_string())?;
        rewrite(&file, &text, 0o644)
    }

    /// Writes an access file in which one client has all rights. `till` is the site and the token of a till that may
    /// debit all accounts.
    pub(super) fn grant_all(&self, client: ClientName, till: Option<(NodeId, &str)>) -> Result<(), String> {
        let all = "[\"*@*\"]";
        let mut text = format!(
            "[client.{client}]\nread = {all}\ndebit = {all}\nopen = {all}\nmay = [\"settle\", \"members\", \"advance\"]\n"
        );
        if let Some((site, token)) = till {
            let token = Fingerprint::of(token.as_bytes());
            text += &format!("[client.till]\nat = \"{site}\"\ntill = true\ntokens = [\"{token}\"]\ndebit = {all}\n");
        }
        write(&self.access(), &text, 0o644)
    }

    /// Withdraws all certificates with these names in the access file. Returns their number, and the names that also
    /// have tokens.
    pub(super) fn withdraw(&mut self, names: &[String]) -> Result<(usize, Vec<String>), String> {
        let file = self.access();
        let saved = read(&file)?.ok_or_else(|| format!("{} is missing", file.display()))?;
        let rights = access_file::parse(&file, &saved).map_err(|error| error.to_string())?;
        let mut lines = Vec::new();
        for name in names {
            let name = party_name(name);
            let found = self.issued_to(name)?;
            let new = found.into_iter().filter(|fingerprint| !rights.withdrawn.contains(fingerprint));
            lines.extend(new.map(|fingerprint| format!("{name} {fingerprint}")));
        }
        let text = access_file::with_withdrawn(&file, &saved, &lines).map_err(|error| error.to_string())?;
        rewrite(&file, &text, 0o644)?;
        let has_tokens = |name: &&str| {
            let grants = name.parse().ok().and_then(|name: ClientName| rights.clients.get(&name));
            grants.is_some_and(|grants| !grants.tokens.is_empty())
        };
        let with_tokens = names.iter().map(|name| party_name(name)).filter(has_tokens).map(str::to_owned).collect();
        Ok((lines.len(), with_tokens))
    }
}

/// Returns an address without its port. An IPv6 address with a port is in brackets.
pub(in crate::cli) fn bare_host(address: &str) -> &str {
    match (address.strip_prefix('[').and_then(|rest| rest.split_once(']')), address.split_once(':')) {
        (Some((host, _)), _) => host,
        (None, Some((host, port))) if !port.contains(':') => host,
        _ => address,
    }
}

/// Returns the hosts of the certificate in an identity file. A missing file has none.
pub(in crate::cli) fn hosts_in(file: &Path) -> Result<Vec<String>, String> {
    let text = read(file)?.unwrap_or_default();
    let hosts = text.lines().find_map(|line| line.strip_prefix(HOSTS)).unwrap_or_default();
    let hosts: Vec<_> = hosts.split(',').map(str::trim).filter(|host| !host.is_empty()).collect();
    Ok(with_hosts(Vec::new(), &hosts))
}

/// Appends those further hosts to a list that it lacks. Drops their ports, and the final dots of names from a DNS zone,
/// because no client accepts a certificate with either.
pub(super) fn with_hosts(mut hosts: Vec<String>, further: &[impl AsRef<str>]) -> Vec<String> {
    for host in further.iter().map(|host| bare_host(host.as_ref()).trim_end_matches('.')) {
        if !hosts.iter().any(|known| known == host) {
            hosts.push(host.to_owned());
        }
    }
    hosts
}

fn name(party: Party) -> String {
    match party {
        Party::Node(name) => name.to_string(),
        Party::Client(name) => name.to_string(),
    }
}

/// Returns the name of a party. Also accepts the name of its file.
fn party_name(name: &str) -> &str {
    name.strip_suffix(".pem").unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the examples of a section in docs/operations/access.md.
    fn examples(heading: &str) -> Vec<String> {
        let page = include_str!("../../../docs/operations/access.md");
        let section = page.split("\n## ").find(|section| section.starts_with(heading)).unwrap();
        let blocks = section.split("```toml\n").skip(1).map(|rest| rest.split("```").next().unwrap());
        blocks.map(str::to_owned).collect()
    }

    #[test]
    fn a_new_access_file_accepts_the_examples_of_the_manual() {
        let directory = tempfile::tempdir().unwrap();
        let folder = Folder::make(directory.path()).unwrap();
        let clients = ["admin", "web"].map(|name| Party::Client(name.parse().unwrap()));
        folder.grant(clients.iter()).unwrap();
        let file = folder.access();
        let made = read(&file).unwrap().unwrap();
        let [top, end] = examples("Move a running cluster to TLS").try_into().unwrap();
        let rights = access_file::parse(&file, &format!("{top}\n{made}\n{end}")).unwrap();
        assert!(rights.plain_nodes && rights.clients.len() == 3, "{rights:?}");
        let above = made.split("[client").next().unwrap();
        for example in examples("Set up TLS") {
            let rights = access_file::parse(&file, &format!("{above}{example}")).unwrap();
            assert!(rights.clients.keys().map(|name| Party::Client(*name)).eq(clients.iter().copied()), "{rights:?}");
        }
    }

    #[test]
    fn a_certificate_is_valid_for_a_host_without_its_port() {
        for (address, host) in [
            ("10.0.0.1", "10.0.0.1"),
            ("10.0.0.1:7001", "10.0.0.1"),
            ("bank-a.example:7001", "bank-a.example"),
            ("::1", "::1"),
            ("[::1]", "::1"),
            ("[::1]:7001", "::1"),
        ] {
            assert_eq!(bare_host(address), host);
        }
    }
}
