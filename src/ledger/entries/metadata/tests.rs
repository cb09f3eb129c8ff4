use super::*;
use crate::ledger::entries::details::Details;
use crate::ledger::entries::extras::Extras;
use crate::ledger::entries::level::LEVEL_WITH_METADATA;
use crate::types::{Hasher, Seq, codec};

impl Metadata {
    /// Returns metadata that reaches both limits.
    pub(crate) fn largest() -> Self {
        Self::new((10..26).map(|key| (key.to_string(), "ü".repeat(7)))).unwrap()
    }
}

fn details_with(metadata: Metadata) -> Details {
    Details { metadata, ..Details::default() }
}

#[test]
fn a_new_payment_gets_sorted_and_normalized_pairs_without_the_empty_ones() {
    let pairs = [("a-b", " Mu\u{308}ller\t"), ("empty", " "), ("a", "x=y"), ("A", "1")];
    let metadata = Metadata::of_payment(pairs).unwrap();

    assert_eq!(metadata.as_stored(), "A=1\na=x=y\na-b=M\u{fc}ller");
    assert_eq!(metadata.get("a"), Some("x=y"));
    assert_eq!(Metadata::from_stored(metadata.as_stored()), Some(metadata));
    assert_eq!(Metadata::of_payment([("a", "")]), Ok(Metadata::default()));
}

#[test]
fn metadata_that_cannot_be_kept_whole_is_rejected() {
    let error = |key: &str, value: &str| Metadata::of_payment([("a", "1"), (key, value)]).unwrap_err();
    for key in ["", "a b", "a=b", "a.b", "ü", &"k".repeat(41)] {
        assert_eq!(error(key, "1"), MetadataError::InvalidKey(key.to_owned()));
    }
    for value in ["1\nc=2", "1\t2", "\0", "\u{fffd}"] {
        assert_eq!(error("b", value), MetadataError::InvalidValue("b".to_owned()));
    }
    assert_eq!(error("a", ""), MetadataError::DuplicateKey("a".to_owned()));
    assert_eq!(error("b", &"ü".repeat(127)), MetadataError::TooLong(257));
    assert_eq!(Metadata::new((0..17).map(|key| (key.to_string(), "1"))), Err(MetadataError::TooManyKeys(16)));
    assert_eq!(Metadata::new([("a", " ")]), Err(MetadataError::EmptyValue("a".to_owned())));
}

#[test]
fn stored_text_has_one_spelling_and_is_read_unchanged() {
    for text in ["", "a", "a=", "=1", "a=1\n", "\na=1", "a=1\n\nb=2", "b=1\na=2", "a=1\na=2", "a=1\r"] {
        assert_eq!(Metadata::from_stored(text), None, "{text:?}");
    }
    assert_eq!(Metadata::from_stored("a= u\u{308} ").unwrap().get("a"), Some(" u\u{308} "));
}

#[test]
fn a_filter_needs_all_its_pairs_with_whole_values() {
    let metadata = Metadata::new([("model", "large"), ("team", "7")]).unwrap();
    let matches = |filter: &str| metadata.matches(&Metadata::from_stored(filter).unwrap());

    assert!(matches("team=7") && matches("model=large\nteam=7"));
    assert!(!["model=larg", "model=Large", "Model=large", "model=large\nteam=8"].into_iter().any(matches));
}

#[test]
fn the_largest_metadata_is_stored_within_its_bound_and_needs_its_level() {
    let details = details_with(Metadata::largest());
    let mut bytes = Vec::new();
    codec::encode_into(&mut bytes, &details);

    assert_eq!(details.metadata.as_stored().len(), STORED_METADATA_BYTES_MAX);
    assert!(bytes.len() <= details.bytes_bound());
    assert_eq!(details.level(), LEVEL_WITH_METADATA);
    assert_eq!(codec::decode::<Details>(&bytes).unwrap(), details);
}

#[test]
fn other_metadata_changes_the_hash_but_is_still_a_retry() {
    let [large, small] = ["large", "small"].map(|model| details_with(Metadata::new([("model", model)]).unwrap()));
    let hash = |details: &Details| {
        let mut hasher = Hasher::new("test");
        details.hash_into(&mut hasher);
        hasher.finish()
    };

    assert_ne!(hash(&large), hash(&small));
    assert!(small.repeats(&large));
    assert!(small.repeats(&large.out_of(7.into())), "a retry may omit the details that are compared");
}

#[test]
fn an_entry_with_metadata_takes_the_room_of_five_in_a_block() {
    let mut extras = Extras::default();
    for seq in 1..=3 {
        extras.put(Seq(seq), details_with(Metadata::largest()));
    }

    assert_eq!(extras.room(Seq(1), 4), 16);
    assert_eq!([1, 9, 10, 14, 15, 16].map(|room| extras.within(Seq(1), 4, room)), [1, 1, 2, 2, 3, 4]);
}
