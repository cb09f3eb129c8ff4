use super::*;
use crate::ledger::{AccountState, Wait};
use crate::wire::client::CallBody;

const EXAMPLE: &str = r#"
withdrawn = ["shop sha256:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"]
[client.admin]
read = ["*@*"]
open = ["*@*"]
may = ["settle", "members"]
[client.shop]
most = 5000
except = ["treasury@South"]
debit = ["sales@*", "till1@South", "*@South"]
[client.web]
tokens = ["sha256:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"]
debit = ["web@South"]
"#;

fn parse(text: &str) -> Result<Rights, String> {
    super::parse(Path::new("access.toml"), text).map_err(|error| error.to_string())
}

#[test]
fn a_valid_file_grants_its_rights() {
    let rights = parse(EXAMPLE).unwrap();
    assert_eq!((rights.clients.len(), rights.withdrawn.len(), rights.plain_nodes), (3, 1, false));
    let admin = &rights.clients[&"admin".parse().unwrap()];
    assert!(admin.may_read_all() && admin.settle && admin.members && admin.debit.is_empty());
    assert_eq!(rights.of_token(Fingerprint::of(b"abc")), Some("web".parse().unwrap()));
    assert_eq!(parse("").unwrap().clients.len(), 0, "an empty file lets nobody in");
}

#[test]
fn the_right_to_freeze_can_be_limited_to_some_accounts_and_opens_none() {
    let rights = parse("[client.desk]\nexcept = ['card-0@A']\nopen = ['new@A']\nfreeze = ['card-*@*']").unwrap();
    let desk = &rights.clients[&"desk".parse().unwrap()];
    let allowed = |account: &str| {
        let (id, account, wait, within_ms) = (1.into(), account.parse().unwrap(), Wait::Local, 1);
        let freeze = CallBody::Set { id, account, state: AccountState::Frozen, wait, within_ms };
        [freeze, CallBody::Open { id, account, wait, within_ms }].map(|ask| desk.check(&ask).is_ok())
    };
    assert_eq!(["card-7@A", "card-7..A@B"].map(allowed), [[true, false]; 2]);
    assert_eq!(["treasury@A", "treasury..A@B", "card-0@A", "card-0..A@B"].map(allowed), [[false, false]; 4]);
    assert_eq!(allowed("new@A"), [false, true]);
}

#[test]
fn a_limit_is_in_the_unit_of_the_bank_and_a_whole_number_in_its_smallest_part() {
    for (most, unit, parts) in [
        ("50.00", "EUR", 5_000),
        ("12.5", "EUR", 1_250),
        ("'50 EUR'", "EUR", 5_000),
        ("5000", "EUR", 5_000),
        ("50.00", "JPY", 50),
        ("'¥1,000'", "JPY", 1_000),
        ("5000", "", 5_000),
        // A limit that is no amount in this bank allows nothing.
        ("'50 USD'", "EUR", 0),
        ("50.00", "", 0),
    ] {
        let rights = parse(&format!("[client.shop]\nmost = {most}\ndebit = ['A']")).unwrap();
        let limit = rights.clients[&"shop".parse().unwrap()].most_in(unit.to_owned().try_into().unwrap());
        assert_eq!(limit.map(|limit| limit.units()), Some(parts), "{most} in {unit}");
    }
}

#[test]
fn u6_a_list_has_a_limit_for_each_unit() {
    let [euros, points, dollars] = ["EUR", "PTS:0", "USD"].map(|unit| unit.parse::<Unit>().unwrap());
    for (most, limits) in [
        ("[50.00, '500 PTS']", [5_000, 500, 0]),
        ("['USD 7', 5000, '500pts', '20 PTS']", [5_000, 20, 700]),
        ("'500 PTS'", [0, 500, 0]),
        // An amount without a name is in the bank's own unit.
        ("5000", [5_000, 0, 0]),
        ("50.00", [5_000, 0, 0]),
    ] {
        let rights = parse(&format!("[client.shop]\nmost = {most}\ndebit = ['*@*']")).unwrap();
        let shop = &rights.clients[&"shop".parse().unwrap()];
        let found = [shop.most_in(euros), shop.most_in_further(points), shop.most_in_further(dollars)];
        assert_eq!(found, limits.map(|parts| Some(Amount::new(parts))), "{most}");
    }
    for wrong in ["[]", "[50.00, true]", "[[50.00]]"] {
        assert!(parse(&format!("[client.shop]\nmost = {wrong}")).unwrap_err().contains("most must be"), "{wrong}");
    }
}

#[test]
fn a_mistake_is_named_by_its_line_and_nothing_of_the_file_counts() {
    for (text, expected) in [
        ("[client.shop]\ndebitt = []", "access.toml, line 2: there is no key \"debitt\"; did you mean debit?"),
        ("[client.shop]\nmay = [\"setle\"]", "access.toml, line 2: unknown permission \"setle\"; did you mean settle?"),
        ("[client.shop]\ndebit = [\"*\"]", "access.toml, line 2: \"*\" names no accounts: write *@* for all"),
        ("[client.shop]\ndebit = \"*@*\"", "access.toml, line 2: debit must be a list of accounts"),
        ("[client.shop]\nmost = 0.1234567891", "access.toml, line 2: most must be an amount, such as 50.00"),
        ("[client.shop]\nmost = -1.5", "access.toml, line 2: most: the amount \"-1.5\" is negative"),
        ("[client.\"a b\"]", "access.toml, line 1: "),
        ("withdrawn = [\"shop\"]", "access.toml, line 1: a fingerprint is sha256: followed by 64"),
        ("[client.shop]\ndebit = [\"A\"]\nmost = 5", "access.toml, line 3: most must come before debit"),
        ("[client.shop]\nopen = [\"*@*\"]\nexcept = [\"A\"]", "access.toml, line 3: except must come before open"),
        ("[client.desk]\nfreeze = [\"*@*\"]\nexcept = [\"A\"]", "access.toml, line 3: except must come before freeze"),
        ("[client.desk]\nfreeze = [\"A\"]\nmay = [\"freeze\"]", "access.toml, line 3: \"freeze\" in may covers all"),
        ("[client.shop]\nplain-nodes = true", "access.toml, line 2: plain-nodes belongs above the first"),
        ("plain-nodes = \"yes\"", "access.toml, line 1: plain-nodes must be true or false"),
    ] {
        let message = parse(text).unwrap_err();
        assert!(message.starts_with(expected), "{message}");
    }
}

/// Returns the certificates that an invalid file with this text withdraws.
fn withdrawn_by(text: impl AsRef<[u8]>) -> BTreeSet<Fingerprint> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), text).unwrap();
    withdrawn(file.path())
}

#[test]
fn withdrawals_are_found_anywhere_in_an_invalid_file() {
    let (list, rest) = EXAMPLE.trim_start().split_once('\n').unwrap();
    let own = list.strip_prefix("withdrawn = ").unwrap();
    for text in [
        EXAMPLE.replace("most = 5000", "most = = 5000"),
        EXAMPLE.replace("withdrawn", "withdrawm"),
        format!("{rest}{list}\n"),
        rest.replace("may =", &format!("{list}\nmay =")),
        format!("[client.shop]\ndebit = [\"A\"]\n\"withdrawn\" =\n[\n  # left\n  {}", own.trim_start_matches('[')),
    ] {
        for text in [text.clone(), text.replace('\n', "\r\n"), format!("\u{feff}{text}")] {
            assert_eq!(withdrawn_by(&text), [Fingerprint::of(b"abc")].into(), "{text}");
        }
        let wide: Vec<u8> = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(withdrawn_by(wide), [Fingerprint::of(b"abc")].into(), "{text}");
    }
}

#[test]
fn a_fingerprint_elsewhere_withdraws_nothing() {
    let shown = Fingerprint::of(b"abc");
    for text in [
        format!("# of the shop: {shown}\n[client.shop]\nmost = ="),
        format!("[client.shop] # {shown}\ntokens = [\n  \"{shown}\",\n]\nmost = ="),
    ] {
        assert_eq!(withdrawn_by(&text), [].into(), "{text}");
    }
}

#[test]
fn a_file_without_grants_is_an_error() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), "# What clients may do\n").unwrap();
    assert!(read(file.path()).unwrap_err().to_string().contains("grants no permissions"));
}

#[test]
fn the_position_of_an_error_reveals_no_file_content() {
    for text in ["[client.shop]\nSECRET = 1", "[client.shop]\nmay = [\"SECRET\"]", "[client.shop]\nSECRET"] {
        let error = super::parse(Path::new("access.toml"), text).unwrap_err();
        assert!(error.place().starts_with("access.toml, line 2: ") && !error.place().contains("SECRET"), "{error}");
    }
}

#[test]
fn certificates_are_withdrawn_in_whatever_way_the_list_was_written() {
    let more = [format!("web {}", Fingerprint::of(b"web"))];
    for text in
        [EXAMPLE.to_owned(), EXAMPLE.replace("\"]\n[client.admin", "\", # old\n ]\n[client.admin"), String::new()]
    {
        let before = parse(&text).unwrap();
        let changed = with_withdrawn(Path::new("access.toml"), &text, &more).unwrap();
        assert_eq!(changed.matches('#').count(), text.matches('#').count(), "comments stay");
        let after = parse(&changed).unwrap();
        assert_eq!(after.withdrawn.len(), before.withdrawn.len() + 1);
        assert_eq!(after.clients, before.clients);
    }
}

/// A node that reads a file while it is being copied sees only its beginning.
#[test]
fn a_file_that_was_cut_off_gives_nobody_a_right() {
    let whole = parse(EXAMPLE).unwrap();
    for cut in 0..EXAMPLE.len() {
        let Ok(part) = parse(&EXAMPLE[..cut]) else { continue };
        for (name, grants) in &part.clients {
            let full = &whole.clients[name];
            let fewer = |part: &[GrantedAccounts], full: &[GrantedAccounts]| {
                part.iter().all(|accounts| full.contains(accounts))
            };
            assert!(fewer(&grants.debit, &full.debit) && fewer(&grants.read, &full.read), "{cut}");
            assert!(fewer(&grants.open, &full.open), "{cut}");
            assert!(fewer(&grants.freeze, &full.freeze) && fewer(&grants.schedule, &full.schedule), "{cut}");
            assert!(grants.debit.is_empty() || grants.written_most == full.written_most, "{cut}");
            assert!(grants.debit.is_empty() || grants.most.is_some() == full.most.is_some(), "{cut}");
            assert!((!grants.settle || full.settle) && (!grants.members || full.members), "{cut}");
        }
    }
}

#[test]
fn d5_settings_with_a_mistake_make_the_file_invalid() {
    for (text, expected) in [
        ("[settings.north]\nadvance = ['float@south=5']", "an account of this node"),
        ("[settings.north]\npeer = ['A']", "NAME=HOST:PORT"),
        ("[settings.north]\ncertificate = 'x'", "as paxbank certs renew writes it"),
        ("[settings.north]\nadvances = []", "did you mean advance?"),
        ("[same-key]\nnorth = ['12 34']", "a fingerprint"),
    ] {
        let message = parse(text).unwrap_err();
        assert!(message.contains(expected) && message.contains("line 2"), "{message}");
    }
}
