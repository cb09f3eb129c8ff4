//! The list of all issued certificates, by which they can be withdrawn even if their files are elsewhere.
//!
//! Each line has the URI of a party, the fingerprint of its certificate, and for people the day on which that ends.

use std::collections::BTreeMap;

use super::Folder;
use crate::cli::remark;
use crate::input::storage::{read, rewrite};
use crate::wire::access::identity::Fingerprint;
use crate::wire::access::{Identity, Party};

pub(super) const ISSUED: &str = "issued.txt";

impl Folder {
    pub(super) fn add_issued(&self, line: &str) -> Result<(), String> {
        let issued = self.read_issued()?;
        rewrite(&self.path.join(ISSUED), &format!("{issued}{line}"), 0o600)
    }

    /// Returns the certificates of all parties with this name. Fails if there is none.
    pub(super) fn issued_to(&self, name: &str) -> Result<Vec<Fingerprint>, String> {
        let issued = self.read_issued()?;
        let found: Vec<_> = certificates_of(&issued, name).map(|(_, fingerprint)| fingerprint).collect();
        if found.is_empty() {
            return Err(format!("{} lists no certificate of {name}", self.path.join(ISSUED).display()));
        }
        Ok(found)
    }

    /// Returns the URI and the fingerprint of the last certificate of each name.
    pub(super) fn last_issued(&self) -> Result<BTreeMap<String, (String, Fingerprint)>, String> {
        let issued = self.read_issued()?;
        Ok(certificates(&issued).map(|(name, uri, print)| (name.to_owned(), (uri.to_owned(), print))).collect())
    }

    /// Returns true if the last certificate of a party was that of a limited site. Its file may have left the folder.
    pub(super) fn was_issued_as_limited(&self, party: Party) -> Result<bool, String> {
        let Party::Node(node) = party else { return Ok(false) };
        let issued = self.read_issued()?;
        Ok(certificates_of(&issued, node.as_str()).last().is_some_and(|(uri, _)| uri == party.uri(true)))
    }

    /// Reads the list. A lost one is begun anew with the identity files in the folder, whose keys would otherwise
    /// outlive a renewal and a withdrawal.
    fn read_issued(&self) -> Result<String, String> {
        let file = self.path.join(ISSUED);
        if let Some(issued) = read(&file)? {
            return Ok(issued);
        }
        let mut issued = String::new();
        if self.is_new {
            return Ok(issued);
        }
        for identity in self.identity_files()?.iter().filter_map(|file| Identity::read(file).ok()) {
            if let Some((party, fingerprint)) = identity.party().zip(identity.fingerprint()) {
                issued += &format!("{} {fingerprint}\n", party.uri(identity.is_limited()));
            }
        }
        rewrite(&file, &issued, 0o600)?;
        remark(format_args!(
            "{} was missing, and was rebuilt from the files in its folder. To revoke other certificates, add its old \
             lines",
            file.display()
        ));
        Ok(issued)
    }
}

/// Returns the URI and the fingerprint of each certificate with this name, the oldest first.
fn certificates_of<'a>(issued: &'a str, name: &'a str) -> impl Iterator<Item = (&'a str, Fingerprint)> {
    certificates(issued)
        .filter_map(move |(its_name, uri, fingerprint)| (its_name == name).then_some((uri, fingerprint)))
}

/// Returns the name, the URI and the fingerprint of each certificate, the oldest first.
fn certificates(issued: &str) -> impl Iterator<Item = (&str, &str, Fingerprint)> {
    issued.lines().filter_map(|line| {
        let mut words = line.split_whitespace();
        let uri = words.next()?;
        let fingerprint = words.next()?.parse().ok()?;
        let (_, name) = uri.split_once('/')?;
        Some((name, uri, fingerprint))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renewal_after_the_loss_of_the_list_keeps_the_old_certificate_in_it() {
        let directory = tempfile::tempdir().unwrap();
        let party = Party::Client("web".parse().unwrap());
        let made = Folder::make(directory.path()).unwrap().issue(party, &[]).unwrap();
        let fingerprint = || Identity::read(&made.file).unwrap().fingerprint().unwrap();
        let old = fingerprint();
        std::fs::remove_file(directory.path().join(ISSUED)).unwrap();
        let mut folder = Folder::open(directory.path()).unwrap();
        folder.issue(party, &[]).unwrap();
        assert_eq!(folder.issued_to("web").unwrap(), [old, fingerprint()]);
    }

    #[test]
    fn a_node_whose_file_has_left_the_folder_keeps_its_last_role() {
        let directory = tempfile::tempdir().unwrap();
        let mut folder = Folder::make(directory.path()).unwrap();
        let party = Party::Node("north".parse().unwrap());
        let hosts = ["localhost".to_owned()];
        for is_limited in [true, false] {
            std::fs::remove_file(folder.issue_as(party, is_limited, &hosts).unwrap().file).unwrap();
            let made = folder.issue(party, &hosts).unwrap();
            assert_eq!(Identity::read(&made.file).unwrap().is_limited(), is_limited);
        }
    }
}
