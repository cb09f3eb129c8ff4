//! Invited voters that outlive the first node, and nodes that come back after a removal or a lost disk (B9, R18).

use super::Office;
use super::setup::as_admin;
use crate::common::ports::free_address;

const RESTORE: &str = "paxbank restore bank.jsonl --into keys";

impl Office {
    /// Returns a script of the administrator, whose commands get only the address of this node.
    fn at(&self, node: &str, script: &str) -> String {
        as_admin(&format!("export PAXBANK_NODES={}\n{script}", self.nodes[node].client_address))
    }

    /// Leaves B and C as the voters, and a card with 30.00. The first node has left, and still runs.
    async fn without_first_node() -> Self {
        let office = Self::with_invited_voters().await;
        office.until(&as_admin("paxbank transfer A card@C 30.00 --open --reference R-1 --wait settled")).await;
        office.until(&office.at("B", "paxbank members remove A --heir C --yes --deadline 50s")).await;
        office
    }
}

#[tokio::test]
async fn b9_a_restore_goes_into_an_invited_voter_once_the_first_node_has_left() {
    let mut office = Office::without_first_node().await;
    office.until(&office.at("B", "paxbank export two.jsonl --force")).await;
    office.until(&office.at("C", "paxbank members voters C --deadline 50s")).await;
    office.until(&office.at("C", "paxbank export bank.jsonl --force")).await;
    office.fails(RESTORE, "C is running").await;
    office.kill_all().await;

    office.fails(RESTORE, "has been used").await;
    office.ok("rm -r B C; chmod 644 keys/*.invitation").await;
    office.fails("paxbank restore two.jsonl --into keys --yes", "whose voters are B, C. Add --voters").await;
    office.fails(&format!("{RESTORE} --voters B,C"), "restores one voter").await;
    office.fails(&format!("{RESTORE} --voters D"), "no invitation of D").await;
    office.fails(&format!("{RESTORE} --voters B"), "makes B the only voter").await;

    office.ok(&format!("{RESTORE}; {RESTORE} | grep 'add nothing'; test -e keys/store/C.redb")).await;
    assert_eq!(office.ok("stat -c %a keys/C.toml keys/*.invitation | uniq").await, "600\n");
    office.run("C", "--config keys/C.toml").await;
    office.until(&office.at("C", "paxbank transfer card@C A 30.00 --reference R-2 --wait settled")).await;

    // The working directory still has the file from before the restore, which must not take the store away.
    office.ok(&office.at("C", "paxbank invite keys --all")).await;
    office.nodes.remove("C").unwrap().kill().await;
    office.run("C", "--config C.toml").await;
    office.until(&office.at("C", "paxbank balance A | grep 'can spend 1000.00'")).await;
}

#[tokio::test]
async fn b9_invitations_follow_a_restore_to_its_address_unless_they_have_one_of_their_own() {
    let mut office = Office::with_invited_voters().await;
    office.ok(&as_admin("paxbank invite keys C --peer A=router.invalid:7001; paxbank export bank.jsonl --force")).await;
    office.kill_all().await;

    // Only the server's copy of the settings gets the new id and the new ports.
    let [peers, clients] = [(); 2].map(|()| free_address());
    let edits = format!("/^peer-listen/s/\".*/\"{peers}\"/; /^client-/s/\".*/\"{clients}\"/");
    office.ok(&format!("rm -r keys/store B C; mkdir server; sed '{edits}' keys/A.toml > server/A.toml")).await;
    office.ok("paxbank restore bank.jsonl --into server --yes").await;
    office.run("A", "--config server/A.toml").await;

    office.until(&as_admin("paxbank settle; paxbank invite keys B; paxbank invite keys C")).await;
    assert!(
        office.text("B.toml").contains(&format!("A={peers}")) && office.text("C.toml").contains("A=router.invalid")
    );
    assert!(office.text("keys/backup.env").contains(&clients));
    office.ok("grep -x \"$(grep ^bank server/A.toml)\" keys/A.toml").await;
}

#[tokio::test]
async fn r16_the_first_node_leads_a_client_to_the_voters_that_can_admit_its_new_store() {
    let mut office = Office::with_invited_voters().await;
    office.kill_all().await;
    office.ok("rm -r keys/store").await;
    office.run("A", "--config keys/A.toml").await;
    let replace = |deadline| as_admin(&format!("paxbank members replace A --yes --deadline {deadline}"));
    office.fails(&replace("1s"), "A was the only voter that was asked").await;

    for voter in ["B", "C"] {
        office.run(voter, &format!("--config {voter}.toml")).await;
    }
    office.until(&replace("20s")).await;
}

#[tokio::test]
async fn r18_a_removed_node_with_an_empty_store_is_told_that_it_cannot_return() {
    let mut office = Office::without_first_node().await;
    office.until(&office.at("B", "paxbank members voters B --deadline 50s")).await;
    office.until(&office.at("B", "paxbank invite keys C")).await;
    office.until(&office.at("B", "paxbank members remove C --heir B --yes --deadline 50s")).await;
    office.nodes.remove("C").unwrap().kill().await;

    // The voter dials the first node, and C dials the voter.
    for (node, store, file) in [("A", "keys/store", "keys/A.toml"), ("C", "C", "C.toml")] {
        if let Some(process) = office.nodes.remove("A") {
            process.kill().await;
        }
        office.ok(&format!("rm -r {store}")).await;
        office.run(node, &format!("--config {file}")).await;
        office.nodes[node].logged("this node was removed from the bank").await;
        office.nodes["B"].logged(&format!("{node} was removed from the bank")).await;
        assert!(!office.nodes[node].log().contains("members replace"), "{}", office.nodes[node].log());
    }
    assert!(!office.nodes["B"].log().contains("members replace"), "{}", office.nodes["B"].log());
}
