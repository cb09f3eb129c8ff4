//! Finds the fullest shelves without a scan over all of them.
//!
//! A home remembers the outcomes of recent ids, and evicts from the fullest shelves first. A *shelf* contains the ids
//! of one account, and is identified by the account's [`Place`]. Accounts that do not exist share one shelf.

use crate::ledger::chain::accounts::Place;
use crate::ledger::prefetch::prefetch;
use crate::types::entropy::Entropy;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ShelfId {
    /// The shelf of all accounts that do not exist.
    Shared,
    Own(Place),
}

impl ShelfId {
    pub(super) fn place(self) -> Option<Place> {
        if let Self::Own(place) = self { Some(place) } else { None }
    }

    fn index(self) -> usize {
        self.place().map_or(0, |place| 1 + place.index())
    }
}

/// All shelves, grouped into classes by size. The sizes within a class differ by less than a quarter.
#[derive(Clone, Debug)]
pub(super) struct Fullest {
    /// The shared shelf first, then all others in the order of their places.
    positions: Vec<ShelfPosition>,
    /// The shelves of each class, unsorted. Empty shelves, which are class 0, are left out.
    classes: Vec<Vec<ShelfId>>,
    entropy: Entropy,
}

impl Default for Fullest {
    fn default() -> Self {
        Self { positions: Vec::new(), classes: Vec::new(), entropy: Entropy::from_seed(0) }
    }
}

/// Size and class position of a shelf.
#[derive(Clone, Copy, Debug, Default)]
struct ShelfPosition {
    /// An upper bound for the number of ids, because removals need not be reported. It is cached here, because reading
    /// it from the shelf would follow a pointer.
    size: u32,
    /// The index of the shelf in the list of its class.
    at: u32,
}

/// Returns the class of a size. Each size below 4 has its own class. From there on, there are four classes between a
/// power of two and the next:
///
/// | sizes | 0 | 1 | ... | 7 | 8-9 | 10-11 | 12-13 | 14-15 | 16-19 | 20-23 | ... |
/// |-------|---|---|-----|---|-----|-------|-------|-------|-------|-------|-----|
/// | class | 0 | 1 | ... | 7 | 8   | 9     | 10    | 11    | 12    | 13    | ... |
fn class_of(size: u32) -> u8 {
    let class = match size.checked_ilog2() {
        None | Some(0 | 1) => size,
        // The two bits after the highest one select one of the four classes.
        Some(power) => 4 * (power - 1) + ((size >> (power - 2)) & 3),
    };
    u8::try_from(class).expect("there are 124 classes")
}

/// Returns true if `size`, which must not be 0, is the smallest of its class.
///
/// The three highest bits of a size determine its class. So all lower bits of the smallest size are 0, as in 20, which
/// is `0b10100`.
#[inline]
fn begins_class(size: u32) -> bool {
    let without_trailing_zeros = size >> size.trailing_zeros();
    without_trailing_zeros <= 0b111
}

/// Returns the shelf at `index`, counting through the lists of all `classes` in their order.
fn nth_shelf(classes: &[Vec<ShelfId>], mut index: usize) -> Option<ShelfId> {
    for shelves in classes {
        match shelves.get(index) {
            Some(shelf) => return Some(*shelf),
            None => index -= shelves.len(),
        }
    }
    None
}

impl Fullest {
    /// Prefetches the data of a shelf.
    pub(super) fn prefetch(&self, shelf: Place) {
        if let Some(position) = self.positions.get(ShelfId::Own(shelf).index()) {
            prefetch(position);
        }
    }

    /// Records that a shelf has one more id.
    #[inline]
    pub(super) fn record_growth(&mut self, shelf: ShelfId) {
        match self.positions.get_mut(shelf.index()) {
            // The fast path: the shelf stays in its class.
            Some(ShelfPosition { size, .. }) if !begins_class(*size + 1) => *size += 1,
            _ => drop(self.resize_shelf(shelf, self.size(shelf) + 1)),
        }
    }

    /// Records the size of a shelf. Returns true if its class changes. A shelf with size 0 is skipped until its next
    /// change.
    pub(super) fn set_size(&mut self, shelf: ShelfId, size: usize) -> bool {
        self.resize_shelf(shelf, u32::try_from(size).expect("memory ends before 2^32 ids"))
    }

    /// Returns the recorded size of a shelf.
    pub(super) fn size(&self, shelf: ShelfId) -> u32 {
        self.positions.get(shelf.index()).map_or(0, |position| position.size)
    }

    /// Sets the size of a shelf, and moves it to the class of that size. Returns true if its class changes.
    fn resize_shelf(&mut self, shelf: ShelfId, size: u32) -> bool {
        let index = shelf.index();
        if index >= self.positions.len() {
            self.positions.resize(index + 1, ShelfPosition::default());
        }

        let before = self.positions[index];
        let old_class = class_of(before.size);
        let class = class_of(size);
        if old_class == class {
            self.positions[index].size = size;
            return false;
        }

        if old_class > 0 {
            let shelves = &mut self.classes[usize::from(old_class)];
            shelves.swap_remove(before.at as usize);
            if let Some(moved) = shelves.get(before.at as usize) {
                self.positions[moved.index()].at = before.at;
            }
        }

        let mut at = 0;
        if class > 0 {
            let classes = self.classes.len().max(usize::from(class) + 1);
            self.classes.resize(classes, Vec::new());
            let shelves = &mut self.classes[usize::from(class)];
            at = u32::try_from(shelves.len()).expect("memory ends before 2^32 accounts");
            shelves.push(shelf);
        }

        self.positions[index] = ShelfPosition { size, at };
        true
    }

    /// Returns a shelf of the highest class.
    pub(super) fn last(&self) -> Option<ShelfId> {
        self.classes.iter().rev().find_map(|shelves| shelves.last().copied())
    }

    /// Returns a random sample of up to `count` shelves from the classes above that of `size`. If there are none,
    /// returns a shelf of the highest class.
    pub(super) fn sample_above(&mut self, size: usize, count: usize) -> Vec<ShelfId> {
        let class = usize::from(class_of(u32::try_from(size).unwrap_or(u32::MAX)));
        let above = self.classes.get(class + 1..).unwrap_or_default();
        let all: usize = above.iter().map(Vec::len).sum();
        if all == 0 {
            return self.last().into_iter().collect();
        }
        // Take shelves at equal distances, from a random start.
        let step = all.div_ceil(count);
        let first = self.entropy.below(all as u64);
        let first = usize::try_from(first).unwrap_or(0);
        (0..all).step_by(step).filter_map(|index| nth_shelf(above, (first + index) % all)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::Accounts;
    use crate::types::entropy::Entropy;

    #[test]
    fn sizes_of_one_class_differ_by_less_than_a_quarter() {
        let mut first = 0;
        for size in 1..=10_000 {
            let (before, class) = (class_of(size - 1), class_of(size));
            assert!(class == before || class == before + 1);
            if class > before {
                first = size;
            }
            assert!(size - first < first.div_ceil(4), "{first} and {size}");
        }
        assert_eq!([class_of(0), class_of(1), class_of(10_000), class_of(u32::MAX)], [0, 1, 48, 123]);
    }

    #[test]
    fn sampling_covers_all_larger_shelves_and_falls_back_to_the_fullest() {
        let accounts: Accounts<()> = (0..20).map(|i| (format!("{i}@A").parse().unwrap(), ())).collect();
        let place = |i: usize| ShelfId::Own(accounts.place(format!("{i}@A").parse().unwrap()).unwrap());
        let mut fullest = Fullest::default();
        for i in 0..20 {
            fullest.set_size(place(i), 3 * i);
        }
        let mut seen = std::collections::BTreeSet::new();
        for _ in 0..100 {
            let some = fullest.sample_above(30, 4);
            assert!(some.len() <= 4 && some.iter().collect::<std::collections::BTreeSet<_>>().len() == some.len());
            seen.extend(some);
        }
        // A class begins at size 32.
        assert_eq!(seen, (11..20).map(place).collect());
        assert_eq!(fullest.sample_above(60, 4), [place(19)]);
        assert_eq!(Fullest::default().sample_above(0, 4), []);
    }

    #[test]
    fn last_returns_a_shelf_of_the_highest_class() {
        let accounts: Accounts<()> = (0..20).map(|i| (format!("{i}@A").parse().unwrap(), ())).collect();
        let shelves: Vec<_> = (0..20)
            .map(|i| ShelfId::Own(accounts.place(format!("{i}@A").parse().unwrap()).unwrap()))
            .chain([ShelfId::Shared])
            .collect();
        for seed in 0..20 {
            let mut entropy = Entropy::from_seed(seed);
            let (mut fullest, mut sizes) = (Fullest::default(), vec![0; shelves.len()]);
            for _ in 0..2_000 {
                let chosen = usize::try_from(entropy.below(21)).unwrap();
                if entropy.below(30) > 0 {
                    sizes[chosen] += 1;
                    fullest.record_growth(shelves[chosen]);
                } else {
                    let before = sizes[chosen];
                    sizes[chosen] = u32::try_from(entropy.below(u64::from(before) + 1)).unwrap();
                    let moved = fullest.set_size(shelves[chosen], sizes[chosen] as usize);
                    assert_eq!(moved, class_of(before) != class_of(sizes[chosen]));
                }
                let most = class_of(*sizes.iter().max().unwrap());
                let last = fullest.last().map(|last| shelves.iter().position(|shelf| *shelf == last).unwrap());
                assert_eq!(last.map_or(0, |last| class_of(sizes[last])), most);
                assert_eq!(
                    fullest.classes.iter().map(Vec::len).sum::<usize>(),
                    sizes.iter().filter(|s| **s > 0).count()
                );
            }
        }
    }
}
