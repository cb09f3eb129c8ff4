//! Pins the texts for people that some program also parses, although all other such texts may be reworded.
//!
//! Programs of the last release cannot learn a new wording, so a text that they read must stay. A text that only the web
//! console or this binary reads may change together with its reader. New code should read a field or a code instead.

/// A file in `src`, and a piece of a string literal in it. A piece with its quotes is the whole literal.
type Text = (&'static str, &'static str);

const REMARKS: &str = "wire/remarks.rs";

/// Each reader, with the texts that it depends on.
const READERS: &[(&str, &[Text])] = &[
    (
        "Released shops stop selling and ask to return when a voter rejects them so, and `doctor` reads their reason",
        &[(REMARKS, r#""the bank was restored""#), ("actors/network/restored.rs", r#""{RESTORED} as "#)],
    ),
    (
        "Released voters read the height at which a shop has closed",
        &[(REMARKS, r#""it has stopped with everything settled at height ""#), (REMARKS, r#""{CLOSED_AT}{height}""#)],
    ),
    (
        "`status` takes the store's error out of a node's reason",
        &[
            ("actors/shared/advice.rs", r#""{first}; {second}""#),
            (REMARKS, r#""this node cannot write to its store (""#),
            (
                REMARKS,
                "\"), so it approves and settles nothing. It resumes automatically once you fix the cause, such as a \
                 full disk or a stopped server\"",
            ),
        ],
    ),
    (
        "Released versions of `verify` find damaged blocks in the reason of a status",
        &[("store/damage.rs", r#""{} {state} damaged here"#), ("store/damage.rs", r#""is""#)],
    ),
    (
        "Released versions of `doctor` recognise a store in memory, a node without an access file, and bad credentials",
        &[
            ("store/memory.rs", r#""memory""#),
            ("service/callers/caller.rs", "this node serves no clients"),
            ("service/callers/caller.rs", "this node requires a client certificate or a token"),
            ("service/callers/caller.rs", "has no [client.{name}]"),
            ("wire/access/rights.rs", "this token is rejected"),
            ("wire/access/rights.rs", "has this token"),
        ],
    ),
    (
        "Released commands suggest a similar name after an unknown account",
        &[
            ("service/reading/accounts.rs", r#""Unknown account: {account}.""#),
            ("store/index/thread.rs", r#""Unknown account: {}.""#),
        ],
    ),
    (
        "Released nodes do not log a peer's refusal of their new store as a new problem",
        &[
            ("paxos/handshake/refusal.rs", r#""{peer} has a new or replaced store"#),
            ("paxos/handshake/refusal.rs", r#""{own} has a new store"#),
        ],
    ),
    (
        "Installed copies of deploy/alerts.yml match the label `reason`",
        &[("store/redis/replicas.rs", "a replica is missing"), ("actors/ledger/floats.rs", "{float} advances nothing")],
    ),
    (
        "The web console rewrites these for cashiers, in wording.js. It may get them from a node of another release",
        &[
            ("output/json/mod.rs", r#""the amount must be at least"#),
            ("output/render/reasons.rs", r#""The amount must be at least"#),
            ("types/amount.rs", r#""the amount {0:?} is larger than"#),
            ("ledger/entries/details.rs", r#""the {name} is {bytes} bytes"#),
            ("ledger/entries/details.rs", r#""the {0} has "#),
            ("ledger/requests/order.rs", r#""the reference has "#),
            ("types/account_list.rs", r#""the list has {0} twice"#),
            ("types/account_list.rs", r#""a list has 1 to {PAYERS_MAX} accounts"#),
            ("types/names/error.rs", r#""the name {name:?} "#),
            ("client/paying/leg.rs", r#""No payment with this reference"#),
            ("service/callers/caller.rs", r#""Permission denied: {name} {what}""#),
            ("wire/access/rights/denial.rs", r#""may not debit {0}. "#),
            ("http/requests/body/mistake.rs", r#""{what} (in `{}`)""#),
            ("output/render/reasons.rs", "or omit the id."),
        ],
    ),
];

/// Returns a file without its comments and unit tests, and with each continued string literal on one line.
fn code_of(file: &str) -> String {
    let source = std::fs::read_to_string(format!("src/{file}")).unwrap_or_else(|error| panic!("src/{file}: {error}"));
    let lines = source.lines().map(str::trim_start).take_while(|line| *line != "mod tests {");
    let code: Vec<_> = lines.filter(|line| !line.starts_with("//")).collect();
    code.join("\n").replace("\\\n", "")
}

#[test]
fn texts_that_programs_parse_keep_their_wording() {
    let mut changed = Vec::new();
    for (reader, texts) in READERS {
        for (file, text) in texts.iter().filter(|(file, text)| !code_of(file).contains(text)) {
            changed.push(format!("src/{file} no longer has `{text}`.\n    {reader}."));
        }
    }

    assert!(changed.is_empty(), "{}", changed.join("\n"));
}
