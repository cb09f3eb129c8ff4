//! The files of a shop and of its head office, as `paxbank invite` writes them and as people save them.

use super::Office;

fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{}", text.replace('\n', "\r\n")).encode_utf16().flat_map(u16::to_le_bytes).collect()
}

impl Office {
    fn bytes(&self, name: &str) -> Vec<u8> {
        std::fs::read(self.directory.path().join(name)).unwrap()
    }

    pub(super) fn text(&self, name: &str) -> String {
        String::from_utf8(self.bytes(name)).unwrap()
    }

    fn save(&self, name: &str, bytes: impl AsRef<[u8]>) {
        std::fs::write(self.directory.path().join(name), bytes).unwrap();
    }
}

#[tokio::test]
async fn an_invitation_starts_or_is_not_written() {
    let office = Office::start().await;
    office.ok("paxbank unit EUR:2 --yes").await;
    office.ok("paxbank invite keys south --advance 1.020,50; paxbank config --config south.toml").await;
    assert!(office.text("south.toml").contains("advance = [\"float@south=1020.50\"]"));

    office.ok("printf '# Our disk\\nstore = \"redb:disk\"\\n' >> south.toml; paxbank invite keys south").await;
    office.ok("paxbank config --config south.toml | grep redb:disk").await;
    assert!(office.text("south.toml").contains("# Our disk\n") && office.text("south.toml").contains("advance ="));

    let access = office.bytes("keys/access.toml");
    for (flags, why) in [
        ("--advance twenty", "--advance"),
        ("--http-listen 127.0.0.1:8001", "Each needs its own"),
        ("--http-listen http://127.0.0.1:8080", "no valid host"),
        ("--peer A=127.0.0.1:7001,B=127.0.0.1:7001", "both have the address"),
    ] {
        office.fails(&format!("paxbank invite keys west {flags}"), why).await;
    }
    office.ok("test ! -e west.toml; test ! -e west.token; test ! -e keys/west.pem").await;
    assert_eq!(office.bytes("keys/access.toml"), access);
    office.fails("paxbank certs withdraw keys south; paxbank invite keys south", "certs renew keys south").await;
}

#[tokio::test]
async fn a_later_invitation_keeps_values_that_share_one_text() {
    let office = Office::start().await;
    office.ok("paxbank invite keys south").await;
    office.ok(r#"sed -i 's/^peer = .*/peer = ["A=127.0.0.1:7101,B=127.0.0.1:7102"]/' south.toml"#).await;
    office.ok("paxbank config --config south.toml; paxbank invite keys south").await;
    let invitation = office.text("south.toml");
    assert!(invitation.contains("\"A=127.0.0.1:7101\""), "{invitation}");
}

#[tokio::test]
async fn files_from_windows_are_read_and_rewritten_as_utf_8() {
    let office = Office::start().await;
    office.save("marked.token", format!("\u{feff}{}\r\n", office.text("north.token").trim()));
    let access = office.text("keys/access.toml");
    for name in ["keys/authority.pem", "keys/issued.txt", "keys/north.pem", "north.toml", "north.token"] {
        office.save(name, utf16(&office.text(name)));
    }
    office.ok("PAXBANK_TOKEN=$(cat marked.token) paxbank status; till status").await;
    office.ok("unset PAXBANK_TOKEN; export PAXBANK_TOKEN_FILE=north.token; paxbank status").await;
    office.ok("paxbank invite keys north; paxbank config --config north.toml").await;

    // The first comment is in Windows-1251.
    let code_page = [b"# \xcf\xe5\xea\xe0\xf0\xed\xff\r\n", access.replace('\n', "\r\n").as_bytes()].concat();
    let wide = utf16(&format!("# Bäckerei\n{access}"));
    for (shop, saved, comment) in [("east", code_page, "\u{fffd}".repeat(7)), ("west", wide, "Bäckerei".to_owned())] {
        let kept = format!("# {comment}\n{access}").replace('\n', "\r\n").into_bytes();
        office.save("keys/access.toml", &saved);
        office.ok(&format!("paxbank invite keys {shop}; paxbank certs new keys --client of-{shop}")).await;
        assert!(office.bytes("keys/access.toml").starts_with(&kept), "{shop}");
        office.ok(&format!("paxbank certs withdraw keys {shop} | grep '^1 cert'")).await;
        assert!(office.bytes("keys/access.toml").starts_with(&kept[..100]), "{shop}");
        office.ok(&format!("paxbank certs access keys/access.toml | grep till-{shop}")).await;
    }
}
