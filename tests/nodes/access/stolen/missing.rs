//! The commands that write keys, run by somebody whose folder lacks a file, or has an outdated one.

use super::Office;
use super::setup::{INIT, empty_office};

const NEW: &str = "paxbank certs new keys hq=hq.example --client admin --client backup";

impl Office {
    /// Checks that a script fails for this reason, and leaves the folder as it was.
    async fn changes_nothing(&self, script: &str, why: &str) {
        let before = self.ok("sha256sum keys/*").await;
        self.fails(script, why).await;
        assert_eq!(self.ok("sha256sum keys/*").await, before, "{script}");
    }
}

#[tokio::test]
async fn no_command_creates_a_second_ca_in_a_folder() {
    let office = empty_office();
    office.ok(&format!("{NEW}; rm keys/authority.pem; cp -a keys whole; touch whole/north.invitation")).await;
    for command in ["new keys b=b.example", "new keys hq=new.example", "renew keys --authority", "withdraw keys hq"] {
        office.changes_nothing(&format!("paxbank certs {command}"), "back for this command").await;
    }

    for last in ["bank.pem", "issued.txt", "admin.pem", "north.invitation"] {
        office.ok(&format!("rm keys/*; install -m 644 whole/{last} keys")).await;
        office.changes_nothing("paxbank certs new keys --client web", last).await;
        office.changes_nothing(INIT, last).await;
    }

    // Permissions that were written in advance, and the files of other programs, belong to no CA.
    office.ok(&format!("rm keys/*; cp whole/access.toml keys; echo text > keys/proxy.pem; {NEW}")).await;
}

#[tokio::test]
async fn a_first_run_with_a_mistake_writes_nothing_and_can_be_corrected() {
    let office = empty_office();
    for (mistake, why) in [("--client bank", "reserved"), ("--client HQ", "twice"), ("b=:7001", "NAME=HOST")] {
        office.fails(&format!("{NEW} {mistake}"), why).await;
    }
    office.ok(&format!("test ! -e keys; {NEW}")).await;
}

#[tokio::test]
async fn a_ca_key_from_before_a_replacement_is_rejected_and_browsers_get_the_new_ca_alone() {
    let office = empty_office();
    office.ok(NEW).await;
    for step in 1..=3 {
        let advice = office.ok("cp keys/authority.pem old.key; paxbank certs renew keys --authority").await;
        assert_eq!(advice.contains("keys/bank-new.crt"), step == 1, "{advice}");
        if step == 1 {
            // Like Firefox, `openssl x509` reads only the first certificate.
            office.ok("openssl x509 < keys/bank.pem > old.crt; openssl x509 < keys/bank-new.crt > new.crt").await;
            office.ok("cp old.key first.key").await;
        }
        office.ok(&format!("openssl verify -CAfile {}.crt keys/hq.pem", if step == 1 { "old" } else { "new" })).await;

        office.ok("mv keys/authority.pem current.key; cp first.key keys/authority.pem").await;
        office.changes_nothing("paxbank certs renew keys", "does not match").await;
        office.ok("mv current.key keys/authority.pem").await;
    }

    // The key from before the last step would make everybody trust the retired CA again.
    office.ok("test ! -e keys/bank-new.crt; cp old.key keys/authority.pem").await;
    office.changes_nothing("paxbank certs new keys --client web", "does not match").await;
}

#[tokio::test]
async fn a_renewal_rebuilds_bank_pem_and_names_the_files_that_have_left() {
    let office = empty_office();
    office.ok(&format!("{NEW} --client old; paxbank certs withdraw keys old")).await;
    office.ok("mv keys/bank.pem keys/backup.pem keys/old.pem .").await;

    let said = office.ok("paxbank certs renew keys --same-key; cmp bank.pem keys/bank.pem").await;
    assert!(said.contains("backup was not renewed") && !said.contains("old was not"), "{said}");
    office.ok("paxbank certs new keys --client backup 2>&1 | grep 'earlier certificate stays valid'").await;
}

#[tokio::test]
async fn a_shop_whose_identity_file_is_missing_keeps_its_key_its_role_and_its_revocation() {
    let mut office = Office::with_keys().await;
    office.run_voter("--opening 1000").await;
    office.until("paxbank members voters A").await;
    office.ok("paxbank invite keys north=till.example --unlimited; paxbank invite keys south").await;
    office.ok("paxbank certs withdraw keys south; mkdir left; mv keys/north.pem keys/south.pem *.toml left").await;

    office.ok("paxbank invite keys north; cmp keys/north.pem left/north.pem; test ! -e north.token").await;
    office.fails("paxbank invite keys --all --daily 5", "has no shop").await;
    office.fails("paxbank invite keys south", "is revoked").await;
}
