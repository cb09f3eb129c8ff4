//! The details of an entry: its reference, its note, its metadata, and its relation to other entries.
//!
//! *Terms* are the details that need format level 3: those of holds and groups. The mark of an advance or
//! a repayment is stored with them, and needs level 5. `keys.rs` has the details that need level 6 or higher.
//! `kind.rs` says what each combination of details means.

pub(crate) mod composed;
pub(crate) mod keys;

use std::borrow::Cow;

use serde::{Deserialize, Serialize, Serializer};
use unicode_normalization::UnicodeNormalization as _;

use super::debts::DebtMark;
use super::level::{
    LEVEL_WITH_ADVANCES, LEVEL_WITH_EXTRAS, LEVEL_WITH_KEYS, LEVEL_WITH_METADATA, LEVEL_WITH_SCHEDULES, LEVEL_WITH_UNIT,
};
use super::metadata::Metadata;
use super::schedule::{DueMark, PackMark, Schedule};
use crate::types::codec::ValueReader;
use crate::types::text::is_readable_line;
use crate::types::{AccountId, Amount, Hasher, NoPart, NodeId, TransferId};
use keys::{OrderKey, ReferenceKind, RelatedAccount, StoredKeys};

/// The longest reference of a payment, in bytes.
pub const REFERENCE_BYTES_MAX: usize = 64;

/// The longest note of a payment, in bytes.
pub const NOTE_BYTES_MAX: usize = 140;

/// The details of an entry. Programs that show the texts must escape them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Deserialize)]
#[serde(try_from = "StoredDetails<Box<str>>")]
#[non_exhaustive]
pub struct Details {
    /// The purpose of the payment, such as an invoice number. An account uses each reference once.
    pub reference: Option<Box<str>>,
    /// Any other text.
    pub note: Option<Box<str>>,
    /// The payment that this one refunds, wholly or in part.
    pub refund_of: Option<TransferId>,
    /// The end time of a hold, in milliseconds since 1970. `None` for a payment.
    pub until_ms: Option<u64>,
    /// The hold that the entry ends. A payment out of a hold has the same payee, and at most the held amount.
    pub from_hold: Option<TransferId>,
    /// The size of the group that begins with this payment, or 0.
    pub together: u32,
    /// Marks an advance or a repayment (A6). A node rejects a request that has it.
    pub debt: Option<DebtMark>,
    /// The frozen account whose place the payee takes (L18): the account that this payment empties, or that made the
    /// payment which this one refunds. A node rejects a request that has it.
    pub replaces: Option<Box<AccountId>>,
    /// The kind of request that the reference names.
    pub reference_kind: ReferenceKind,
    /// The key of the order that the entry belongs to.
    pub order_key: Option<OrderKey>,
    /// The account that gets all money of the account which this entry freezes, now and later (C1).
    pub successor: Option<Box<AccountId>>,
    /// The account that got the payment which another account refunds (C6). A node rejects a request that has it.
    pub paid_to: Option<Box<AccountId>>,
    /// Marks a sweep or a refill (E4, F2). A node rejects a request that has it.
    pub due: Option<DueMark>,
    /// The change of an account's end, refill or packs that the entry makes. A node rejects a payment that has it.
    pub schedule: Option<Box<Schedule>>,
    /// The caller's own keys and values. A node rejects a hold or a release that has any.
    pub metadata: Metadata,
}

/// The reason why texts cannot be details.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DetailsError {
    /// The text is too long.
    #[error("the {name} is {bytes} bytes long, but the limit is {max}")]
    TooLong {
        /// The name of the text.
        name: &'static str,
        /// Its length.
        bytes: usize,
        /// The longest possible length.
        max: usize,
    },
    /// The text has a line break, a tab, or another character that is not allowed, or it is a reference that has only
    /// invisible characters.
    #[error(
        "the {0} has a line break, a tab, a character that cannot be read, or only invisible characters; write it as \
         visible text on one line, in UTF-8"
    )]
    Control(&'static str),
    /// The record names several refunded payments.
    #[error("a refund must refer to exactly one payment")]
    Refund,
}

/// The reason why a site cannot make a payment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SiteError {
    /// Not returned: a payment out of a hold can have a reference at any site.
    #[doc(hidden)]
    #[error(
        "the hold is not at the account's own site, and each site could pay the reference once; write it as a note"
    )]
    ReferenceOutOfHold,
    /// Payer and payee are parts of one account.
    #[error("payer and payee are the same account")]
    SameAccount,
    /// The payment is a refund.
    #[error(
        "a refund is made at the home site of the account that was paid. Leave out the site, or have it approve \
         locally (`alone`)"
    )]
    Refund,
    /// The payer can have no part at the site.
    #[error(transparent)]
    NoShare(#[from] NoPart),
}

impl Details {
    /// Creates details without the blanks around the texts. A text of blanks is left out.
    ///
    /// # Errors
    ///
    /// [`DetailsError`], also if the reference has only invisible characters, such as a zero-width space.
    #[doc(hidden)]
    pub fn new(reference: &str, note: &str, refund_of: Option<TransferId>) -> Result<Self, DetailsError> {
        check_visible(reference)?;
        Self::as_stored(reference.trim(), note.trim(), refund_of)
    }

    /// Creates details as a block has them. An empty text is left out.
    ///
    /// Keeps blanks around a text. Versions of Unicode differ in what is a blank, and blocks must stay readable.
    pub(crate) fn as_stored(reference: &str, note: &str, refund_of: Option<TransferId>) -> Result<Self, DetailsError> {
        let reference = check_text("reference", reference, REFERENCE_BYTES_MAX)?;
        Ok(Self { reference, note: check_text("note", note, NOTE_BYTES_MAX)?, refund_of, ..Self::default() })
    }

    /// Returns true if there are no details.
    #[doc(hidden)]
    pub fn is_empty(&self) -> bool {
        self.reference.is_none() && *self == Self::default()
    }

    /// Returns the details of a hold with this end time, in milliseconds since 1970.
    #[must_use]
    #[doc(hidden)]
    pub fn held_until(self, until_ms: u64) -> Self {
        // The stored form uses 0 for "no end time".
        Self { until_ms: Some(until_ms.max(1)), ..self }
    }

    /// Returns the details of an entry that ends a hold.
    #[must_use]
    #[doc(hidden)]
    pub fn out_of(self, hold: TransferId) -> Self {
        Self { from_hold: Some(hold), ..self }
    }

    /// Returns the part of `from` that `site` debits for a payment to `to` with these details.
    ///
    /// # Errors
    ///
    /// [`SiteError`] if the payment cannot name a site.
    pub(crate) fn payer_at(&self, from: AccountId, to: AccountId, site: NodeId) -> Result<AccountId, SiteError> {
        match self {
            _ if from.whole() == to.whole() => Err(SiteError::SameAccount),
            Self { refund_of: Some(_), .. } if site != from.home() => Err(SiteError::Refund),
            _ => Ok(from.at(site)?),
        }
    }

    /// Returns the payment that an entry of this amount refunds. A hold refunds nothing: the payment out of it does.
    pub(crate) fn refunded_payment(&self, amount: Amount) -> Option<TransferId> {
        if self.is_hold(amount) { None } else { self.refund_of }
    }

    /// Returns the account that made the payment which a refund to `to` gives back.
    pub(crate) fn refunded_payer(&self, to: AccountId) -> AccountId {
        self.replaces.as_deref().copied().unwrap_or(to)
    }

    /// Returns the account that got the payment which a refund out of `from` gives back.
    pub(crate) fn refunded_payee(&self, from: AccountId) -> AccountId {
        self.paid_to.as_deref().copied().unwrap_or(from)
    }

    /// Returns true for a payment with a reference that any site could make: it is no refund, and concerns no hold.
    pub(crate) fn is_invoice(&self) -> bool {
        self.reference.is_some() && !self.is_refund() && !self.begins_hold() && !self.ends_hold()
    }

    /// Removes all details that need a higher format level than this one, for a program that does not know them.
    pub(crate) fn leave_out_above(&mut self, level: u8) {
        self.schedule.take_if(|schedule| schedule.level() > level);
        if level < LEVEL_WITH_METADATA {
            self.metadata = Metadata::default();
        }
        if level < LEVEL_WITH_SCHEDULES {
            self.due = None;
            if self.reference_kind == ReferenceKind::Schedule {
                self.reference = None;
                self.reference_kind = ReferenceKind::Payment;
            }
        }
        if level < LEVEL_WITH_KEYS {
            (self.reference_kind, self.order_key, self.successor, self.paid_to) = Default::default();
        }
        if level < LEVEL_WITH_ADVANCES {
            self.debt = None;
            self.replaces = None;
        }
        if level < LEVEL_WITH_UNIT {
            (self.until_ms, self.from_hold, self.together) = Default::default();
        }
    }

    /// Returns the lowest level of a chain that may contain the details.
    pub(crate) fn level(&self) -> u8 {
        let without_schedule = match NodeMark::of(self) {
            _ if !self.metadata.is_empty() => LEVEL_WITH_METADATA,
            _ if self.is_scheduled() => LEVEL_WITH_SCHEDULES,
            _ if StoredKeys::of(self).is_some() => LEVEL_WITH_KEYS,
            Some(_) => LEVEL_WITH_ADVANCES,
            None if self.has_terms() => LEVEL_WITH_UNIT,
            None => LEVEL_WITH_EXTRAS,
        };
        self.schedule.as_ref().map_or(without_schedule, |schedule| schedule.level().max(without_schedule))
    }

    /// Returns true if the site has added the schedule to a payment or an opening by itself: a renewal (G2), or a mark
    /// of packs (P1, P2, P5).
    pub(crate) fn has_derived_schedule(&self) -> bool {
        let schedule = self.schedule.as_deref();
        matches!(schedule, Some(Schedule::Renewal(_) | Schedule::Packs | Schedule::Load(_) | Schedule::Unload(_)))
    }

    /// Returns the effect of a transfer on packs.
    #[inline]
    pub(crate) fn pack_mark(&self) -> Option<PackMark> {
        match *self.schedule.as_deref()? {
            Schedule::Load(date) => Some(PackMark::Load(date)),
            Schedule::Unload(date) => Some(PackMark::Unload(date)),
            _ => None,
        }
    }

    /// Returns true if the details are about an end or a refill.
    pub(crate) fn is_scheduled(&self) -> bool {
        self.due.is_some() || self.schedule.is_some() || self.reference_kind == ReferenceKind::Schedule
    }

    /// Returns true if the details are about a hold or a group, or have a mark.
    pub(crate) fn has_terms(&self) -> bool {
        let has_mark = self.debt.is_some() || self.replaces.is_some();
        self.until_ms.unwrap_or(0) > 0 || self.from_hold.is_some() || self.together > 0 || has_mark
    }

    /// Returns true if a retry with these details asks for the same as the `first` request with its id (R10).
    ///
    /// Notes and metadata are not compared, and references may be spelled differently. A retry may omit the reference,
    /// or all details, because its client then only asks for the outcome.
    pub(in crate::ledger) fn repeats(&self, first: &Self) -> bool {
        let terms = |details: &Self| (details.refund_of, StoredTerms::of(details));
        let has_same_reference = self.reference.is_none() || self.reference_key() == first.reference_key();
        has_same_reference && terms(self) == terms(first)
            || Self { note: None, metadata: Metadata::default(), ..self.clone() }.is_empty()
    }

    /// Returns an upper bound of the encoded length.
    pub(in crate::ledger) fn bytes_bound(&self) -> usize {
        let length = |text: &Option<Box<str>>| text.as_ref().map_or(0, |text| text.len());
        let terms = if self.has_terms() { 40 } else { 0 };
        let mark = NodeMark::of(self).map_or(0, NodeMark::bytes_bound);
        let keys = StoredKeys::of(self).map_or(0, |keys| 4 + keys.bytes_bound());
        24 + length(&self.reference) + length(&self.note) + terms + mark + keys
    }

    pub(in crate::ledger) fn hash_into(&self, hasher: &mut Hasher) {
        for text in [&self.reference, &self.note] {
            hasher.text(text.as_deref().unwrap_or_default());
        }

        let mut refund = self.refund_of.map_or_default(|id| id.to_bytes().to_vec());
        let StoredTerms(until_ms, from_hold, together, mark) = StoredTerms::of(self);
        let keys = StoredKeys::of(self);
        let has_terms = self.has_terms() || keys.is_some();
        // A longer field than that of a refund announces more fields. Its last byte says if a mark and keys follow
        // them.
        refund.extend(has_terms.then_some(u8::from(mark.is_some()) + 2 * u8::from(keys.is_some())));
        hasher.bytes(&refund);

        if has_terms {
            hasher.number(until_ms).bytes(&from_hold.map_or_default(|id| id.to_bytes().to_vec()));
            hasher.number(together.into());
        }
        match mark {
            Some(NodeMark::Debt(mark)) => _ = hasher.text(mark.name()),
            Some(NodeMark::Replaces { replaces }) => replaces.hash_into(hasher.text("replaces")),
            None => {}
        }
        if let Some(keys) = keys {
            keys.hash_into(hasher);
        }
    }

    pub(crate) fn read(from: &mut ValueReader<'_>) -> Option<Self> {
        from.row(3)?;
        let [reference, note] = [from.text()?, from.text()?].map(std::str::from_utf8);
        let refund_of = from.rows(18, |from| Some(u128::from_be_bytes(from.bytes()?).into()))?;
        StoredDetails(reference.ok()?, note.ok()?, refund_of, None, None).try_into().ok()
    }
}

/// Returns the form in which references are compared. Chains, messages and files keep references as they were written.
///
/// The result is in Unicode's normal form C, without invisible characters and surrounding blanks. All kinds of blanks
/// are the same, and so are hyphens that look like a minus sign. UUIDs and ULIDs are in small letters, because
/// databases and languages write both.
pub fn canonical(reference: &str) -> Cow<'_, str> {
    // The fast path. The loop has no branch, so the processor checks many bytes at once.
    if reference.bytes().fold(true, |is_plain, byte| is_plain & byte.is_ascii_graphic() & !byte.is_ascii_uppercase()) {
        return reference.into();
    }

    let reference = reference.trim();
    if reference.is_ascii() {
        let digits = reference.bytes().filter(u8::is_ascii_hexdigit).count();
        let is_uuid = digits == 32 && reference.bytes().all(|byte| byte.is_ascii_hexdigit() || b"-{}".contains(&byte));
        let is_id = is_uuid || reference.len() == ulid::ULID_LEN && reference.parse::<TransferId>().is_ok();
        return if is_id { reference.to_ascii_lowercase().into() } else { reference.into() };
    }

    let plain = |c: char| match c {
        '\u{2010}' | '\u{2011}' => '-',
        c if c.is_whitespace() => ' ',
        c => c,
    };

    // Latin letters with their accents are in normal form, because the first combining mark is U+0300.
    if reference.chars().all(|c| c < '\u{300}' && !is_invisible(c) && plain(c) == c) {
        return reference.into();
    }

    let visible: String = reference.chars().filter(|c| !is_invisible(*c)).map(plain).nfc().collect();
    // The rest may be an id, or end with a blank.
    if visible.is_ascii() { canonical(&visible).into_owned().into() } else { visible.trim().to_owned().into() }
}

/// Rejects a reference that is not blank, but whose [`canonical`] form is empty. Its sender expects a retry to be safe,
/// although the reference identifies nothing (R15).
pub(crate) fn check_visible(reference: &str) -> Result<(), DetailsError> {
    let is_valid = reference.is_ascii() || reference.trim().is_empty() || !canonical(reference).is_empty();
    is_valid.ok_or(DetailsError::Control("reference"))
}

/// Unicode's `Default_Ignorable_Code_Point`: marks of direction, joiners, soft hyphens, byte order marks.
fn is_invisible(c: char) -> bool {
    matches!(c,
        '\u{ad}' | '\u{34f}' | '\u{61c}' | '\u{115f}'..='\u{1160}' | '\u{17b4}'..='\u{17b5}' | '\u{180b}'..='\u{180f}'
        | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{3164}' | '\u{fe00}'..='\u{fe0f}'
        | '\u{feff}' | '\u{ffa0}' | '\u{fff0}'..='\u{fff8}' | '\u{1bca0}'..='\u{1bca3}' | '\u{1d173}'..='\u{1d17a}'
        | '\u{e0000}'..='\u{e0fff}'
    )
}

fn check_text(name: &'static str, text: &str, max: usize) -> Result<Option<Box<str>>, DetailsError> {
    if text.len() > max {
        return Err(DetailsError::TooLong { name, bytes: text.len(), max });
    }
    if !is_readable_line(text) {
        return Err(DetailsError::Control(name));
    }
    Ok((!text.is_empty()).then(|| text.into()))
}

/// The details that need format level 3: the end time of a hold or 0, the hold that ends, and the size of the group.
/// A mark follows, if there is one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct StoredTerms(
    u64,
    Option<TransferId>,
    u32,
    #[serde(default, skip_serializing_if = "Option::is_none")] Option<NodeMark>,
);

/// A detail that only a node adds to an entry, which has one at most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
enum NodeMark {
    Debt(DebtMark),
    Replaces { replaces: AccountId },
}

impl NodeMark {
    fn of(details: &Details) -> Option<Self> {
        details.debt.map(Self::Debt).or(details.replaces.as_deref().map(|old| Self::Replaces { replaces: *old }))
    }

    fn bytes_bound(self) -> usize {
        if matches!(self, Self::Debt(_)) { 10 } else { 96 }
    }
}

impl StoredTerms {
    fn of(details: &Details) -> Self {
        Self(details.until_ms.unwrap_or_default(), details.from_hold, details.together, NodeMark::of(details))
    }
}

/// The stored and sent form: reference and note, empty if missing; the refunded payment, if any; the terms; and the
/// keys. Empty ones at the end are omitted.
#[derive(Serialize, Deserialize)]
struct StoredDetails<Text>(
    Text,
    Text,
    Vec<TransferId>,
    #[serde(default, skip_serializing_if = "Option::is_none")] Option<StoredTerms>,
    #[serde(default, skip_serializing_if = "Option::is_none")] Option<StoredKeys>,
);

impl Serialize for Details {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let keys = StoredKeys::of(self);
        let terms = (self.has_terms() || keys.is_some()).then(|| StoredTerms::of(self));
        let [reference, note] = [&self.reference, &self.note].map(|text| text.as_deref().unwrap_or_default());
        StoredDetails(reference, note, self.refund_of.into_iter().collect(), terms, keys).serialize(serializer)
    }
}

impl<Text: AsRef<str>> TryFrom<StoredDetails<Text>> for Details {
    type Error = DetailsError;

    fn try_from(
        StoredDetails(reference, note, refunds, terms, keys): StoredDetails<Text>,
    ) -> Result<Self, DetailsError> {
        let refund_of = match refunds[..] {
            [] => None,
            [id] => Some(id),
            _ => return Err(DetailsError::Refund),
        };

        let StoredTerms(until_ms, from_hold, together, mark) = terms.unwrap_or_default();
        let StoredKeys(kind, order_key, related, due, schedule, metadata) = keys.unwrap_or_default();
        let (successor, paid_to) = match related {
            Some(RelatedAccount::Successor(account)) => (Some(account), None),
            Some(RelatedAccount::PaidTo(account)) => (None, Some(account)),
            None => (None, None),
        };
        let (debt, replaces) = match mark {
            Some(NodeMark::Debt(debt)) => (Some(debt), None),
            Some(NodeMark::Replaces { replaces }) => (None, Some(Box::new(replaces))),
            None => (None, None),
        };

        let until_ms = (until_ms > 0).then_some(until_ms);
        let texts = Self::as_stored(reference.as_ref(), note.as_ref(), refund_of)?.naming(kind);
        Ok(Self {
            until_ms,
            from_hold,
            together,
            debt,
            replaces,
            order_key,
            successor,
            paid_to,
            due,
            schedule,
            metadata,
            ..texts
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::codec;

    #[test]
    fn references_that_look_the_same_are_the_same_and_no_others() {
        let (small, capital) = ("919108f7-52d1-4320-9bac-f847db4148a8", "919108F7-52D1-4320-9BAC-F847DB4148A8");
        let same = [
            ["M\u{fc}ller 7", "Mu\u{308}ller\u{a0}7"],
            ["R-1042", "\u{feff}R\u{ad}-1042\u{200b} "],
            ["R-1042", "R\u{2011}1042"],
            [small, capital],
            [small, &format!("\u{200e}{capital}")],
            ["919108f752d143209bacf847db4148a8", "919108F752D143209BACF847DB4148A8"],
            ["01ARZ3NDEKTSV4RRFFQ69G5FAV", "01arz3ndektsv4rrffq69g5fav"],
        ];
        for [one, other] in same {
            assert_eq!(canonical(one), canonical(other));
            assert_eq!(canonical(&canonical(one)), canonical(one));
        }
        for [one, other] in [["R-1042", "r-1042"], ["R-1042", "R1042"], ["R 1", "R1"], ["1", "\u{ff11}"]] {
            assert_ne!(canonical(one), canonical(other));
        }
        let details = |reference| Details::new(reference, "", None).unwrap();
        assert_eq!(details(capital).reference.as_deref(), Some(capital), "it stays as it was written");
        assert!(details(capital).repeats(&details(small)));
    }

    #[test]
    fn a_latin_reference_has_the_same_canonical_form_with_and_without_the_fast_path() {
        for character in '\u{80}'..='\u{310}' {
            let reference = format!("a{character}e{character}1");
            assert_eq!(canonical(&reference), canonical(&format!("{reference}\u{200b}")), "{character:?}");
        }
    }

    #[test]
    fn an_invisible_reference_is_rejected_unless_it_is_blank_or_already_stored() {
        for invisible in ["\u{200b}", " \u{feff}\u{a0}\u{ad} "] {
            assert_eq!(Details::new(invisible, "", None), Err(DetailsError::Control("reference")));
            let stored = Details::as_stored(invisible, "", None).unwrap();
            let mut bytes = Vec::new();
            codec::encode_into(&mut bytes, &stored);
            assert_eq!(codec::decode::<Details>(&bytes).unwrap(), stored);
            assert_eq!(ValueReader::read(&bytes, Details::read), Some(stored));
        }
        for blank in ["", " \t", "\u{a0}\u{200a}"] {
            assert_eq!(Details::new(blank, "", None), Ok(Details::default()));
        }
    }

    #[test]
    fn valid_details_round_trip_and_invalid_ones_are_rejected() {
        let details = Details::new(" R-1042\t", "  ", Some(7.into())).unwrap();
        assert_eq!((details.reference.as_deref(), details.note.as_deref()), (Some("R-1042"), None));
        let longest = Details::new(&"x".repeat(64), &"ü".repeat(70), Some(u128::MAX.into())).unwrap();
        let held = Details::default().held_until(u64::MAX);
        let paid = Details { together: u32::MAX, ..longest.clone().out_of(u128::MAX.into()) };
        for details in [Details::default(), details, longest] {
            let mut bytes = Vec::new();
            codec::encode_into(&mut bytes, &details);
            assert!(bytes.len() <= details.bytes_bound(), "{} bytes", bytes.len());
            assert_eq!(codec::decode::<Details>(&bytes).unwrap(), details);
            assert_eq!(ValueReader::read(&bytes, Details::read), Some(details));
        }
        let repaid = Details { debt: Some(DebtMark::Repayment), ..paid.clone().held_until(u64::MAX) };
        let longest_name = format!("{}@{}", "n".repeat(46), "N".repeat(16)).parse().unwrap();
        let replacing = Details { debt: None, replaces: Some(Box::new(longest_name)), ..repaid.clone() };
        let order_key = Some(OrderKey(u64::MAX, u64::MAX));
        let keyed = Details { order_key, ..replacing.clone().naming(ReferenceKind::Release) };
        let opening = Details::new("R-1", "", None).unwrap().naming(ReferenceKind::Opening);
        for details in [held, paid, repaid, replacing, keyed, opening, Details { order_key, ..Details::default() }] {
            let mut bytes = Vec::new();
            codec::encode_into(&mut bytes, &details);
            assert!(bytes.len() <= details.bytes_bound(), "{} bytes", bytes.len());
            assert_eq!(codec::decode::<Details>(&bytes).unwrap(), details);
        }
        let too_long = Details::new(&"x".repeat(65), "", None);
        assert_eq!(too_long, Err(DetailsError::TooLong { name: "reference", bytes: 65, max: 64 }));
        assert_eq!(Details::new("", "two\nlines", None), Err(DetailsError::Control("note")));
        for wrong in [("a\nb".into(), "".into(), Vec::new()), ("".into(), "".into(), vec![1.into(), 2.into()])] {
            let mut bytes = Vec::new();
            codec::encode_into(&mut bytes, &StoredDetails::<String>(wrong.0, wrong.1, wrong.2, None, None));
            assert!(codec::decode::<Details>(&bytes).is_err() && ValueReader::read(&bytes, Details::read).is_none());
        }
    }
}
