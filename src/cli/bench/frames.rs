//! Encodes the calls of a load without the client library, to save processor time.
//!
//! A *frame* is a call as it is sent: four bytes of length, and then MessagePack. Each transfer has the amount 1.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use super::accounts::uuid;
use crate::ledger::{Details, Wait};
use crate::types::codec;
use crate::types::entropy::Entropy;
use crate::types::{AccountId, Amount, TransferId};
use crate::wire::access::Identity;
use crate::wire::client::{Call, CallBody, TRANSFERS_MAX, Transfer};

/// Time limit of a call. Afterwards the node returns the outcomes that it has.
const WITHIN: Duration = Duration::from_secs(60);

/// Description of a load.
#[derive(Clone, Debug)]
pub(super) struct LoadSpec {
    /// Transfers in each call.
    pub(super) batch: usize,
    /// Number of concurrent calls over all sockets.
    pub(super) callers: usize,
    pub(super) wait: Wait,
    /// Accounts for the transfers. Only the first `debits` of them are debited, and all of these have the same home.
    pub(super) accounts: Rc<Encoded>,
    pub(super) debits: usize,
    /// True if a few accounts get most of the transfers.
    pub(super) skewed: bool,
    pub(super) has_references: bool,
    /// The address for HTTP, if the calls go there.
    pub(super) http: Option<String>,
    /// Number of calls that are still to be made.
    pub(super) calls_left: Rc<Cell<u64>>,
    /// The callers' certificate, if the nodes require one. Over HTTP, it is the token of a till.
    pub(super) identity: Option<Identity>,
}

/// Encoded accounts in one buffer. It is compact, because the nodes share the processor's caches.
#[derive(Debug)]
pub(super) struct Encoded {
    bytes: Vec<u8>,
    /// The end of each account in the buffer.
    ends: Vec<usize>,
    /// The bytes before the id of each transfer.
    id_header: Vec<u8>,
}

impl Encoded {
    /// Encodes at least one account.
    pub(super) fn new(accounts: &[AccountId]) -> Self {
        let mut bytes = Vec::new();
        let mut ends = Vec::with_capacity(accounts.len());
        let mut id_header = Vec::new();
        for account in accounts {
            codec::encode_into(&mut bytes, account);
            ends.push(bytes.len());
        }
        codec::encode_into(&mut id_header, &Transfer(0.into(), accounts[0], accounts[0], Amount::new(1)));
        // An encoded transfer ends with 16 bytes of id, two accounts, and one byte for the amount 1.
        id_header.truncate(id_header.len() - 16 - 2 * ends[0] - 1);
        Self { bytes, ends, id_header }
    }

    pub(super) fn len(&self) -> usize {
        self.ends.len()
    }

    fn get(&self, index: usize) -> &[u8] {
        let start = index.checked_sub(1).map_or(0, |before| self.ends[before]);
        &self.bytes[start..self.ends[index]]
    }

    /// Returns the name of an account without the marker before it, which has two bytes for a long one.
    fn text(&self, index: usize) -> &[u8] {
        let encoded = self.get(index);
        &encoded[if encoded.len() > 32 { 2 } else { 1 }..]
    }
}

/// Ids that no other run uses.
///
/// They ascend over all sockets, like the ids of a real clock. Otherwise a home, which forgets the smallest ids of an
/// account, could call them expired.
#[derive(Clone)]
pub(super) struct IdSequence(Rc<Cell<u128>>);

impl IdSequence {
    #[allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "a client's ids carry its wall clock")]
    pub(super) fn new(entropy: &mut Entropy) -> Self {
        let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or(Duration::ZERO);
        // An id has its time above bit 80. Of the bits below, 30 are random, and 50 count.
        let random = u128::from(entropy.below(1 << 30)) << 50;
        Self(Rc::new(Cell::new((now.as_millis() << 80) | random)))
    }

    /// Reserves `count` ids, and returns the first.
    fn take(&self, count: usize) -> u128 {
        self.0.replace(self.0.get() + count as u128)
    }
}

/// Encodes calls. Only ids, accounts and the tag differ from call to call.
pub(super) struct Frames {
    batch: usize,
    pub(super) wait: Wait,
    accounts: Rc<Encoded>,
    debits: usize,
    skewed: bool,
    pub(super) has_references: bool,
    /// True if JSON names the accounts without their home, as a till does.
    has_short_names: bool,
    ids: IdSequence,
    entropy: Entropy,
}

impl Frames {
    pub(super) fn new(demand: &LoadSpec, ids: IdSequence, entropy: Entropy) -> Self {
        Self {
            batch: demand.batch.min(TRANSFERS_MAX),
            wait: demand.wait,
            accounts: demand.accounts.clone(),
            debits: demand.debits,
            skewed: demand.skewed,
            has_references: demand.has_references,
            has_short_names: demand.identity.is_some(),
            ids,
            entropy,
        }
    }

    /// Appends a call, and returns its first id.
    pub(super) fn append(&mut self, tag: u64, out: &mut Vec<u8>) -> u128 {
        let first_id = self.ids.take(self.batch);
        let start = out.len();
        out.extend([0; 4]);
        codec::encode_into(out, &Call::new(tag, self.call_without_transfers()));
        // Replaces the empty array of transfers (0x90) by an array with a length of 32 bits (0xdd).
        const EMPTY: &[u8] = b"transfers\x90";
        let field = memchr::memmem::find(&out[start..], EMPTY).expect("the call has this field");
        let rest = out.split_off(start + field + EMPTY.len());
        out.pop();
        out.push(0xdd);
        out.extend(u32::try_from(self.batch).unwrap_or(u32::MAX).to_be_bytes());
        for index in 0..self.batch {
            let (from, to) = self.two_accounts();
            out.extend(&self.accounts.id_header);
            out.extend(TransferId::from(first_id + index as u128).to_bytes());
            out.extend(self.accounts.get(from));
            out.extend(self.accounts.get(to));
            // The amount.
            out.push(1);
        }
        out.extend(rest);
        let length = u32::try_from(out.len() - start - 4).unwrap_or(u32::MAX);
        out[start..start + 4].copy_from_slice(&length.to_be_bytes());
        first_id
    }

    fn call_without_transfers(&mut self) -> CallBody {
        let wait = self.wait;
        let within_ms = u64::try_from(WITHIN.as_millis()).unwrap_or(u64::MAX);
        let transfers = Vec::new();
        if !self.has_references {
            return CallBody::Transfers { wait, within_ms, transfers };
        }
        let mut reference = || Some(String::from_utf8_lossy(&uuid(self.entropy.wide())).into());
        let details =
            (0..).take(self.batch).map(|index| (index, Details { reference: reference(), ..Details::default() }));
        CallBody::Pay { wait, within_ms, until_ms: u64::MAX, transfers, details: details.collect() }
    }

    /// Appends the JSON of one payment.
    pub(super) fn append_json(&mut self, out: &mut Vec<u8>) {
        let (from, to) = self.two_accounts();
        let [from, to] = [from, to].map(|index| {
            let text = self.accounts.text(index);
            let home = self.has_short_names.then(|| memchr::memrchr(b'@', text)).flatten();
            &text[..home.unwrap_or(text.len())]
        });
        let mut append = |chunks: &[&[u8]]| {
            for chunk in chunks {
                out.extend_from_slice(chunk);
            }
        };
        append(&[br#"{"from":""#, from, br#"","to":""#, to]);
        if self.has_references {
            append(&[br#"","reference":""#, &uuid(self.entropy.wide())]);
        } else {
            append(&[br#"","id":""#, TransferId::from(self.ids.take(1)).to_string().as_bytes()]);
        }
        append(&[br#"","amount":1}"#]);
    }

    fn two_accounts(&mut self) -> (usize, usize) {
        let count = self.accounts.len();
        let from = self.random_index(self.debits);
        let to = self.random_index(count);
        (from, if from == to { (to + 1) % count } else { to })
    }

    /// Returns a random index below `count`.
    #[allow(clippy::cast_precision_loss, clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "an index")]
    fn random_index(&mut self, count: usize) -> usize {
        if !self.skewed {
            return self.entropy.below(count as u64) as usize;
        }
        // The first hundredth of the accounts gets 32 % of the transfers.
        let uniform = self.entropy.below(1 << 52) as f64 / (1u64 << 52) as f64;
        ((uniform.powi(4) * count as f64) as usize).min(count - 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoded_calls_are_equal_to_those_of_the_client_library() {
        let accounts = ["a@A", "b@A", "a-longer-name@B"].map(|name| name.parse().unwrap());
        let demand = LoadSpec {
            batch: 20,
            callers: 1,
            wait: Wait::Settled,
            accounts: Rc::new(Encoded::new(&accounts)),
            debits: 2,
            skewed: true,
            has_references: false,
            http: None,
            calls_left: Rc::default(),
            identity: None,
        };
        let mut frames = Frames::new(&demand, IdSequence(Rc::new(Cell::new(7 << 80))), Entropy::from_seed(1));
        let mut bytes = Vec::new();
        assert_eq!(frames.append(3, &mut bytes), 7 << 80);
        let call: Call = codec::decode(&bytes[4..]).unwrap();
        let CallBody::Transfers { wait: Wait::Settled, within_ms: 60_000, transfers } = call.ask else { panic!() };
        assert_eq!(transfers.len(), 20);
        for (index, Transfer(id, from, to, amount)) in transfers.into_iter().enumerate() {
            assert_eq!((id, amount), (((7 << 80) + index as u128).into(), Amount::new(1)));
            assert!(from != to && accounts[..2].contains(&from) && accounts.contains(&to));
        }
    }
}
