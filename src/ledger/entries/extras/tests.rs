use super::*;
use crate::types::codec;
use crate::types::entropy::Entropy;

fn note(text: &str) -> Details {
    Details::new("", text, None).unwrap()
}

/// Encodes and decodes `extras`. Checks the bound of the size, and that both decoders agree.
fn round_trip(extras: &Extras) -> Extras {
    let mut bytes = Vec::new();
    codec::encode_into(&mut bytes, extras);
    assert!(bytes.len() <= extras.bytes_bound(), "{} bytes", bytes.len());
    assert_eq!(ValueReader::read(&bytes, Extras::read).as_ref(), Some(extras));
    codec::decode(&bytes).unwrap()
}

#[test]
fn times_and_details_stay_with_their_entries_when_a_log_is_cut_and_joined() {
    let mut entropy = Entropy::from_seed(1);
    let mut below = |max: u64| usize::try_from(entropy.below(max)).unwrap();
    for _ in 0..500 {
        // Apply random steps to `extras` and to `model`, a list of the time and the note of each entry.
        let (mut model, mut extras, mut first) = (Vec::new(), Extras::default(), Seq(1));
        for _ in 0..below(20) {
            match below(5) {
                // Append an entry with neither a time nor a note.
                1 => model.push((0, None)),
                // Drop entries from the front.
                0 => {
                    let count = below(model.len() as u64 + 1);
                    model.drain(..count);
                    first = first.plus(count as u64);
                    extras.drop_front(count, first);
                }
                // Append entries with one time. Some get a note.
                _ => {
                    let (count, time) = (below(4), below(3) as u64);
                    extras.push(model.len(), count, time);
                    for _ in 0..count {
                        let seq = first.plus(model.len() as u64);
                        let text = (below(4) == 0).then(|| note(&seq.to_string()));
                        if let Some(text) = &text {
                            extras.put(seq, text.clone());
                        }
                        model.push((time, text));
                    }
                }
            }
            let read_all = |extras: &Extras, first: Seq, count: usize| -> Vec<_> {
                let seqs = (0..count).map(|place| (place, first.plus(place as u64)));
                seqs.map(|(place, seq)| (extras.time_ms(place).unwrap_or(0), extras.details(seq).cloned())).collect()
            };
            assert_eq!(read_all(&extras, first, model.len()), model);
            let (one, other) = (below(model.len() as u64 + 1), below(model.len() as u64 + 1));
            let range = one.min(other)..one.max(other);
            let (slice, seq) = (extras.of(first, range.clone()), first.plus(range.start as u64));
            assert!(slice.fits(seq, range.len()), "{slice:?}");
            assert_eq!(read_all(&slice, seq, range.len()), model[range.clone()]);
            assert_eq!(round_trip(&slice), slice);
            // Joining the slices gives the whole again.
            let mut whole = extras.of(first, 0..range.start);
            whole.append(range.start, range.len(), slice);
            whole.append(range.end, model.len() - range.end, extras.of(first, range.end..model.len()));
            assert_eq!(read_all(&whole, first, model.len()), model);
        }
    }
}

#[test]
fn non_canonical_extras_and_those_of_other_entries_do_not_fit() {
    let run = |&(count, time_ms): &(u32, u64)| TimeRun { count, time_ms, start: IgnoredInEq(0) };
    let extras = |times: &[(u32, u64)]| Extras { times: times.iter().map(run).collect(), ..Extras::default() };
    assert!(extras(&[]).fits(Seq(1), 3) && extras(&[(1, 0), (2, 5)]).fits(Seq(1), 3));
    for wrong in [&[(2, 5)][..], &[(4, 5)], &[(3, 0)], &[(1, 5), (2, 5)], &[(0, 4), (3, 5)], &[(u32::MAX, 1), (4, 2)]] {
        assert!(!extras(wrong).fits(Seq(1), 3), "{wrong:?}");
    }
    assert!(!extras(&[(3, 5)]).fits(Seq(u64::MAX - 1), 3), "the last of them have no numbers");
    let with_details =
        |seq, details: Details| Extras { details: [(Seq(seq), details.into())].into(), ..Extras::default() };
    assert!(with_details(3, note("x")).fits(Seq(1), 3));
    for wrong in [with_details(4, note("x")), with_details(1, Details::default())] {
        assert!(!wrong.fits(Seq(1), 3), "{wrong:?}");
    }
}

#[test]
fn details_take_room_so_that_fewer_entries_fit() {
    let mut extras = Extras::default();
    for seq in [2, 3] {
        extras.put(Seq(seq), note("x"));
    }
    let fitting = |room| extras.within(Seq(1), 5, room);
    assert_eq!([1, 3, 4, 6, 7, 8, 9, 99].map(fitting), [1, 1, 2, 2, 3, 4, 5, 5]);
    assert_eq!(extras.within(Seq(4), 2, 2), 2, "what is said of others is no matter");
}
