//! Chooses the seeds of every campaign.
//!
//! - `SIM_SEEDS=n` sets the size. A campaign runs n seeds, or a share of them if its runs are slow.
//! - `SIM_DIVISOR=d` divides the default size of each campaign instead. The campaign then also runs the seeds with which
//!   it has caught planted bugs, because those reach rare situations that the smaller range would miss.
//! - `SIM_FIRST_SEED=f` makes every campaign start at seed f instead of 0, whatever its share.
//! - `SIM_SEED=s` replays one seed, and overrides the others.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::Path;
use std::{fmt, fs, thread};

use crate::common::is_short_run;

/// The consecutive seeds that a campaign runs. There is always at least one.
#[derive(Clone, Copy)]
pub struct Seeds {
    first: u64,
    count: u64,
    /// Number of seeds before the campaign took its share.
    size: u64,
    is_default: bool,
    /// True if `SIM_DIVISOR` has reduced the size.
    is_divided: bool,
}

impl Seeds {
    /// Returns the seeds that the environment asks for.
    ///
    /// # Panics
    ///
    /// Panics if a variable has a bad value.
    pub fn choose(default_size: u64) -> Self {
        let first = number_from("SIM_FIRST_SEED", 0..=u64::MAX).unwrap_or(0);
        let divisor = number_from("SIM_DIVISOR", 1..=u64::MAX).unwrap_or(1);
        let usual_size = if is_short_run() { 1 } else { default_size.div_ceil(divisor) };
        let given_size = number_from("SIM_SEEDS", 1..=u64::MAX);
        let is_divided = divisor > 1 && given_size.is_none() && !is_short_run();

        match number_from("SIM_SEED", 0..=u64::MAX) {
            Some(seed) => Self::new(seed, 1, default_size),
            None => Self { is_divided, ..Self::new(first, given_size.unwrap_or(usual_size), default_size) },
        }
    }

    fn new(first: u64, size: u64, default_size: u64) -> Self {
        assert!(first.checked_add(size - 1).is_some(), "SIM_FIRST_SEED is too large for {size} seeds");
        Self { first, count: size, size, is_default: first == 0 && size == default_size, is_divided: false }
    }

    /// Keeps only the first share of the seeds, rounded up, for a campaign whose runs are slow.
    pub fn divided_by(self, divisor: u64) -> Self {
        Self { count: self.count.div_ceil(divisor), ..self }
    }

    /// Raises a share to `least` seeds, but never above the size.
    pub fn at_least(self, least: u64) -> Self {
        Self { count: self.count.max(least).min(self.size), ..self }
    }

    pub fn at_most(self, most: u64) -> Self {
        Self { count: self.count.min(most), ..self }
    }

    pub fn count(self) -> u64 {
        self.count
    }

    pub fn range(self) -> RangeInclusive<u64> {
        self.first..=self.first + (self.count - 1)
    }

    /// Returns the recorded seeds that the calling test runs besides a divided range.
    pub fn recorded(self) -> BTreeSet<u64> {
        if !self.is_divided {
            return BTreeSet::new();
        }

        // The test harness names each thread after the path of its test.
        let mut seeds = recorded_for(thread::current().name().expect("a test calls this on its own thread"));
        seeds.retain(|seed| !self.range().contains(seed));
        seeds
    }

    /// Returns true for the default range, in which a campaign must meet all its situations. Any other range may miss
    /// a rare situation by chance.
    pub fn is_default(self) -> bool {
        self.is_default
    }
}

impl fmt::Display for Seeds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (first, last) = self.range().into_inner();
        if first == last { write!(f, "seed {first}") } else { write!(f, "seeds {first} to {last}") }
    }
}

/// Returns the seeds with which the test at this path has caught planted bugs. Like `tests/campaigns/planted/run`, it
/// takes the filter for a bug's test from the first line of its patch.
fn recorded_for(test: &str) -> BTreeSet<u64> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/campaigns/planted");
    let read = |name: &str| fs::read_to_string(folder.join(name)).unwrap_or_else(|error| panic!("{name}: {error}"));

    let mut seeds = BTreeSet::new();
    for (bug, seed) in
        read("seeds").lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once(' '))
    {
        let patch = read(&format!("{bug}.patch"));
        let filter = patch.lines().next().and_then(|line| line.strip_prefix("For the test: "));
        if test.contains(filter.unwrap_or("chaos_breaks")) {
            seeds.insert(seed.parse().unwrap());
        }
    }
    seeds
}

/// Returns the number in an environment variable, or `None` if the variable is unset or empty.
///
/// # Panics
///
/// Panics if the value is not one of the allowed numbers.
pub fn number_from(variable: &str, allowed: RangeInclusive<u64>) -> Option<u64> {
    let text = std::env::var_os(variable)?;
    parse(&text.to_string_lossy(), allowed).unwrap_or_else(|problem| panic!("{variable} {problem}"))
}

fn parse(text: &str, allowed: RangeInclusive<u64>) -> Result<Option<u64>, String> {
    if text.is_empty() {
        return Ok(None);
    }
    match text.parse() {
        Ok(number) if allowed.contains(&number) => Ok(Some(number)),
        _ => Err(format!("must be a whole number from {} to {}, but is {text:?}", allowed.start(), allowed.end())),
    }
}

#[test]
fn a_share_starts_at_the_first_seed_and_stays_within_the_size() {
    let from_200 = |size| Seeds::new(200, size, 100);
    assert_eq!(from_200(1_500).divided_by(5).to_string(), "seeds 200 to 499");
    assert_eq!(from_200(11).divided_by(5).range(), 200..=202);
    assert_eq!(from_200(11).at_most(4).range(), 200..=203);
    assert_eq!(from_200(11).divided_by(10).at_least(3).range(), 200..=202);
    assert_eq!(from_200(1).divided_by(10).at_least(3).to_string(), "seed 200");
}

#[test]
fn a_moved_or_resized_range_is_not_the_default() {
    assert!(Seeds::new(0, 100, 100).divided_by(5).is_default());
    for (first, size) in [(1, 100), (0, 1), (0, 2_000)] {
        assert!(!Seeds::new(first, size, 100).is_default(), "{size} seeds from {first}");
    }
}

#[test]
fn only_a_divided_campaign_adds_the_recorded_seeds_of_its_test_beyond_its_range() {
    let recorded_in = |test: &str, seeds: Seeds| {
        thread::Builder::new().name(test.to_owned()).spawn(move || seeds.recorded()).unwrap().join().unwrap()
    };
    let chaos = "chaos::chaos_breaks_no_rule_and_everything_settles_after_it";
    let divided = Seeds { is_divided: true, ..Seeds::new(0, 25, 200) };

    let beyond = recorded_for(chaos).split_off(&25);
    assert!(!beyond.is_empty());
    assert_eq!(recorded_in(chaos, divided), beyond);
    assert!(recorded_in("seeds::without_bugs", divided).is_empty());
    assert!(recorded_in(chaos, Seeds::new(0, 25, 200)).is_empty());
}

#[test]
fn a_bad_value_is_refused_and_an_empty_one_is_unset() {
    assert_eq!(parse("", 1..=9), Ok(None));
    assert_eq!(parse("09", 1..=9), Ok(Some(9)));
    for text in ["0", "10", "-1", "2..5", "many"] {
        assert_eq!(parse(text, 1..=9), Err(format!("must be a whole number from 1 to 9, but is \"{text}\"")));
    }
}
