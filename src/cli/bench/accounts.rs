//! The accounts with which a bank to measure begins.

use crate::types::{AccountId, Hasher, NodeId};

/// Opening balance of each account. No run moves that much.
pub(super) const OPENING: u64 = 1_000_000_000_000;

/// Beginning of the names, and opening balance, of the accounts that expire.
pub(super) const GIFT_PREFIX: &str = "gift-";
pub(super) const GIFT_BALANCE: u64 = 25;

/// One in this number of these accounts has half of its money at the second node.
const SHARED_ONE_IN: usize = 10;

/// The funded accounts at each home.
#[derive(Clone, Copy)]
pub(super) struct LoadAccounts {
    pub(super) count: usize,
    /// True for names such as `card:` and a UUID, instead of `u` and a number.
    pub(super) have_uuids: bool,
    /// Number of further accounts at the first home, which no load uses.
    pub(super) gifts: usize,
}

impl LoadAccounts {
    /// The accounts of workloads that open their own.
    pub(super) const FEW: Self = Self { count: 2, have_uuids: false, gifts: 0 };

    /// Iterates over the accounts at a home.
    pub(super) fn at(self, home: NodeId) -> impl Iterator<Item = AccountId> {
        let name = move |number| if self.have_uuids { card_name(number) } else { format!("u{number}") };
        (0..self.count as u64).filter_map(move |number| AccountId::new(&name(number), home).ok())
    }

    pub(super) fn gifts_at(self, home: NodeId) -> impl Iterator<Item = AccountId> {
        (0..self.gifts).filter_map(move |number| AccountId::new(&format!("{GIFT_PREFIX}{number}"), home).ok())
    }

    /// Returns the genesis file. Each home also has its own account, and one without money.
    pub(super) fn genesis_file(self, nodes: &[NodeId]) -> String {
        let names: Vec<String> = nodes.iter().map(|node| format!("\"{node}\"")).collect();
        let mut text = format!("nodes = [{}]\n\n[accounts]\n", names.join(", "));
        for node in nodes {
            text.push_str(&format!("{node} = {OPENING}\n\"empty@{node}\" = 0\n"));
            text.extend(self.at(*node).map(|account| format!("\"{account}\" = {OPENING}\n")));
        }
        for (number, gift) in self.gifts_at(nodes[0]).enumerate() {
            let is_shared = number % SHARED_ONE_IN == 0;
            let part = if is_shared { nodes.get(1).and_then(|site| gift.at(*site).ok()) } else { None };
            let elsewhere = part.map_or(0, |_| GIFT_BALANCE / 2);
            text.push_str(&format!("\"{gift}\" = {}\n", GIFT_BALANCE - elsewhere));
            text.extend(part.map(|part| format!("\"{part}\" = {elsewhere}\n")));
        }
        text
    }
}

/// Returns a name with a UUID that looks random, and depends only on the number.
fn card_name(number: u64) -> String {
    let hash = Hasher::new("paxbank bench").number(number).finish();
    let random = hash.as_bytes().first_chunk().map_or(0, |bytes| u128::from_be_bytes(*bytes));
    format!("card:{}", String::from_utf8_lossy(&uuid(random)))
}

/// Writes bits in the form of a UUID.
pub(super) fn uuid(mut bits: u128) -> [u8; 36] {
    std::array::from_fn(|position| match position {
        8 | 13 | 18 | 23 => b'-',
        _ => {
            bits = bits.rotate_left(4);
            b"0123456789abcdef"[bits as usize & 15]
        }
    })
}

/// Returns the account out of which a node advances money: the first of [`LoadAccounts::FEW`].
pub(super) fn float(home: NodeId) -> AccountId {
    LoadAccounts::FEW.at(home).next().expect("the names of these accounts are valid")
}
