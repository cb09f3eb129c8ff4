//! Invitations of voters, and the settings that only an invitation has.

use super::Office;
use super::setup::{INIT, as_admin, empty_office, start_hq};
use crate::common::ports::free_address;

impl Office {
    /// Runs `init` with free ports, and adds the invited voters B and C. All nodes read `keys/access.toml`.
    pub(super) async fn with_invited_voters() -> Self {
        let mut office = empty_office();
        let [peers, clients] = [(); 2].map(|()| free_address());
        let edits = format!("/^http-listen/d; s/0.0.0.0:7001/{peers}/; s/[0-9.]*:8001/{clients}/");
        office.ok(&format!("{INIT} --name A; sed -i '{edits}' keys/A.toml")).await;
        office.run("A", "--config keys/A.toml").await;

        for voter in ["B", "C"] {
            let [peers, clients] = [(); 2].map(|()| free_address());
            let listens = format!("--peer-listen {peers} --client-listen {clients} --http-listen 127.0.0.1:0");
            office.until(&as_admin(&format!("paxbank invite keys {voter}=127.0.0.1 --voter {listens}"))).await;
            office.run(voter, &format!("--config {voter}.toml")).await;
        }
        office
            .ok(&as_admin("paxbank members add B C --deadline 50s; paxbank members voters A B C --deadline 50s"))
            .await;
        office
    }

    pub(super) async fn kill_all(&mut self) {
        for node in std::mem::take(&mut self.nodes).into_values() {
            node.kill().await;
        }
    }
}

#[tokio::test]
async fn a_voter_stays_a_voter_and_each_change_of_the_access_file_names_it() {
    let office = Office::with_invited_voters().await;
    office.until(&as_admin("paxbank invite keys B | grep 'lists the voters A, C'")).await;
    office.ok(&as_admin("paxbank invite keys north; paxbank invite keys --all --advance 5.00 --daily 70.00")).await;
    let invitation = office.text("B.toml");
    assert!(invitation.contains("\nno-new-bank = true\n") && invitation.contains("paxbank:node/B"), "{invitation}");
    assert!(!invitation.contains("dial-out") && !invitation.contains("advance ="), "{invitation}");
    assert!(!office.text("keys/access.toml").contains("site.B"));

    for (flag, setting) in [("'card-*@*=3.00'", Some(r#"["card-*@*=3.00"]"#)), ("none", None)] {
        let script = format!("paxbank invite keys --all --advance-also holds --overdraft {flag}");
        let output = office.ok(&as_admin(&script)).await;
        assert!(output.contains("Take B.toml to the voter B"), "{output}");
        let invitation = office.text("B.toml");
        assert_eq!(invitation.lines().find_map(|line| line.strip_prefix("overdraft = ")), setting);
        assert!(!invitation.contains("advance-also"), "{invitation}");
    }

    for (flags, why) in [
        ("B --daily 5.00", "only a shop can have limits"),
        ("A", "its own settings"),
        ("north=127.0.0.1 --voter", "was invited as a shop"),
        ("D --voter", "Write D=HOST"),
        ("D=127.0.0.1:7001 --voter", "without a port"),
        ("south --peer-listen 127.0.0.1:7001", "add --voter"),
    ] {
        office.fails(&as_admin(&format!("paxbank invite keys {flags}")), why).await;
    }

    // Another host under the name of a running voter would get the backup's connections and the access file.
    let addresses = office.text("keys/backup.env");
    office.fails(&as_admin("paxbank invite keys B=127.0.0.7 --voter"), "Is B moving to 127.0.0.7?").await;
    assert_eq!(office.text("keys/backup.env"), addresses);
    office.ok(&as_admin("paxbank invite keys B=127.0.0.7 --yes; paxbank invite keys B=127.0.0.7")).await;
    assert!(office.text("keys/backup.env").contains("127.0.0.7:"));
    office.ok(&as_admin("paxbank invite keys B=127.0.0.1")).await;

    // A reads the file in the folder, and the revoked C gets no more copies.
    for (command, copies) in [
        ("invite keys south", 2),
        ("invite keys south", 0),
        ("certs new keys --client auditor", 2),
        ("certs token keys manager", 2),
        ("certs token keys app --debit 'card-*@*'", 2),
        ("certs renew keys --same-key", 2),
        ("certs withdraw keys C", 1),
    ] {
        let output = office.ok(&as_admin(&format!("paxbank {command}"))).await;
        assert_eq!(output.matches("scp -p keys/access.toml root@127.0.0.1:/").count(), copies, "{command}: {output}");
        assert!(!output.contains("does not reach"), "{command}: {output}");
    }
    office.fails("paxbank certs token keys admin --debit A", "already has a client admin").await;

    // Without its invitation, a voter's name is no reason to hand out its key.
    office.fails(&as_admin("rm B.toml keys/B.invitation; paxbank invite keys B"), "B is a voter").await;
}

#[tokio::test]
async fn members_add_fails_until_most_voters_have_the_limits_of_the_shop() {
    let mut office = Office::with_invited_voters().await;
    office.ok("cp keys/access.toml copy.toml").await;
    for voter in ["B", "C"] {
        office.nodes.remove(voter).unwrap().kill().await;
        office.run(voter, &format!("--config {voter}.toml --access copy.toml")).await;
    }
    office.until(&as_admin("paxbank doctor | grep '3 of 3 voters are ready'; paxbank invite keys north")).await;
    office.run_shop("north", "north.toml").await;

    let add = as_admin("paxbank members add north --from A --cash 50.00 --deadline 50s");
    office.fails(&add, "lacks its limits").await;
    office.ok(&format!("cp keys/access.toml copy.toml; {add} | grep 'cash@north is open, and got 50.00 EUR'")).await;
    office.until("till transfer cash card-1 5.00 --open --reference N-1 --wait settled").await;
}

#[tokio::test]
async fn invited_voters_start_from_a_restore_file_but_never_follow_a_restore_unasked() {
    let mut office = Office::with_invited_voters().await;
    office.until(&as_admin("paxbank transfer A card@B 30.00 --open --reference R-1 --wait settled")).await;
    office.until(&as_admin("paxbank export bank.jsonl --force; grep -q R-1 bank.jsonl")).await;
    office.kill_all().await;

    office.ok("rm -r keys/store B C; paxbank restore bank.jsonl --continue --voters A,B,C --out restored.jsonl").await;
    for (voter, file) in [("A", "keys/A.toml"), ("B", "B.toml"), ("C", "C.toml")] {
        office.run(voter, &format!("--config {file} --restored restored.jsonl --no-new-bank=false")).await;
    }
    office.until(&as_admin("paxbank transfer card@B A 30.00 --reference R-2 --wait settled")).await;

    office.nodes.remove("C").unwrap().kill().await;
    office.fails("rm -r C; paxbank node --config C.toml", "invitation again").await;
}

#[tokio::test]
async fn invite_writes_lending_settings_keeps_them_and_says_that_the_shop_needs_the_file() {
    let mut office = empty_office();
    office.fails(&format!("{INIT} --name Admin"), "choose another").await;
    office.ok(INIT).await;
    start_hq(&mut office).await;
    office.ok(&as_admin("paxbank invite keys north --advance 5.00")).await;
    office.run_shop("north", "north.toml").await;
    office.ok(&as_admin("paxbank members add north --deadline 50s")).await;
    let access = office.text("keys/access.toml");

    for (script, must_be_carried, setting) in [
        ("paxbank invite keys north --advance-also holds,packs", true, Some(r#"["holds","packs"]"#)),
        ("paxbank invite keys north --advance-also holds,packs", false, Some(r#"["holds","packs"]"#)),
        ("sed -i 's/\"holds\",//' north.toml; paxbank invite keys north", false, Some(r#"["packs"]"#)),
        ("rm north.toml; paxbank invite keys --all --advance-also holds", true, Some(r#"["holds"]"#)),
        ("paxbank invite keys north --advance-also none", true, None),
    ] {
        let output = office.ok(&as_admin(script)).await;
        assert_eq!(output.contains("Take north.toml to the shop"), must_be_carried, "{script}: {output}");
        let invitation = office.text("north.toml");
        assert_eq!(invitation.lines().find_map(|line| line.strip_prefix("advance-also = ")), setting, "{script}");
    }

    office.fails(&as_admin("paxbank invite keys north --overdraft 3.00"), "ACCOUNTS=LIMIT").await;
    office.fails(&as_admin("paxbank invite keys north --overdraft 'card-*@*=3'"), "could mean 3.00 or 0.03").await;
    for (flag, setting) in [("'card-*@*=3.00'", Some(r#"["card-*@*=3.00"]"#)), ("none", None)] {
        let output = office.ok(&as_admin(&format!("paxbank invite keys north --overdraft {flag}"))).await;
        assert!(output.contains("Take north.toml to the shop"), "{output}");
        assert_eq!(office.text("north.toml").lines().find_map(|line| line.strip_prefix("overdraft = ")), setting);
    }
    assert_eq!(office.text("keys/access.toml"), access);
}

#[tokio::test]
async fn invite_asks_for_the_same_overdrafts_at_head_office_and_passes_them_to_new_shops() {
    let mut office = empty_office();
    office.ok(INIT).await;
    start_hq(&mut office).await;

    let line = r#"overdraft = ["card-*@*=3.00"]"#;
    let invite = as_admin("paxbank invite keys north --overdraft 'card-*@*=3.00'");
    let output = office.ok(&invite).await;
    assert!(output.contains(&format!("hq.toml has others. Set {line} there")), "{output}");

    office.ok(&format!("echo '{line}' >> keys/hq.toml")).await;
    let output = office.ok(&invite).await;
    assert!(!output.contains("has others"), "{output}");

    // Only a new invitation without the flag inherits the setting.
    for (flags, has_overdraft) in [("", true), ("--overdraft none", false), ("", false)] {
        office.ok(&as_admin(&format!("paxbank invite keys south {flags}"))).await;
        assert_eq!(office.text("south.toml").contains(line), has_overdraft, "{flags}");
    }
}
