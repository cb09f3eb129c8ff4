//! Limits the connections in their opening: the handshake before the peer is accepted. At the limit, an older
//! connection is closed for a new one, so that silent strangers lock no peer out.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;

use tokio::task::AbortHandle;

/// The largest number of connections that may be in their opening at the same time. After a change of the nodes, all
/// of them connect at once (V9).
const OPENING_MAX: usize = 128;

/// The connections in their opening, by the order in which they came.
#[derive(Clone, Default)]
pub(super) struct Openings(Rc<RefCell<BTreeMap<u64, OpeningConnection>>>);

struct OpeningConnection {
    from: IpAddr,
    task: AbortHandle,
}

/// A place among the openings. Dropping it frees the place.
pub(super) struct OpeningPlace {
    number: u64,
    all: Openings,
}

impl Drop for OpeningPlace {
    fn drop(&mut self) {
        self.all.0.borrow_mut().remove(&self.number);
    }
}

impl Openings {
    pub(super) fn place(&self, number: u64) -> OpeningPlace {
        OpeningPlace { number, all: self.clone() }
    }

    /// Adds the connection that `task` serves. Returns true if another connection was closed for it: the oldest one
    /// from the address that has the most connections in their opening.
    pub(super) fn enter(&self, number: u64, from: IpAddr, task: AbortHandle) -> bool {
        let mut all = self.0.borrow_mut();
        all.insert(number, OpeningConnection { from, task });
        if all.len() <= OPENING_MAX {
            return false;
        }
        let count_from = |from: IpAddr| all.values().filter(|opening| opening.from == from).count();
        // `max_by_key` returns the last of several maxima. In reverse order, that is the oldest connection.
        let oldest_of_most =
            all.iter().rev().max_by_key(|(_, opening)| count_from(opening.from)).map(|(number, _)| *number);
        let gone = oldest_of_most.and_then(|number| all.remove(&number));
        // Dropping the task frees its place, which borrows this map.
        drop(all);
        gone.inspect(|opening| opening.task.abort()).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn enter(openings: &Openings, number: u64, from: &str) -> OpeningPlace {
        let place = openings.place(number);
        openings.enter(number, from.parse().unwrap(), tokio::spawn(std::future::pending::<()>()).abort_handle());
        place
    }

    fn numbers(openings: &Openings) -> Vec<u64> {
        openings.0.borrow().keys().copied().collect()
    }

    #[tokio::test]
    async fn the_oldest_handshake_of_the_busiest_address_is_closed() {
        let openings = Openings::default();
        let mut places = vec![enter(&openings, 1, "10.0.0.1"), enter(&openings, 2, "10.0.0.2")];
        places.extend((3..=200).map(|number| enter(&openings, number, "10.0.0.9")));
        let held: Vec<u64> = [1, 2].into_iter().chain(75..=200).collect();
        assert_eq!(numbers(&openings), held, "a crowd crowds out itself alone");
        drop(places);
        assert!(numbers(&openings).is_empty());
    }

    #[tokio::test]
    async fn among_equally_busy_addresses_the_oldest_handshake_is_closed() {
        let openings = Openings::default();
        let places: Vec<_> = (1..=136).map(|number| enter(&openings, number, &format!("10.0.0.{number}"))).collect();
        assert_eq!(numbers(&openings), (9..=136).collect::<Vec<_>>());
        drop(places);
    }
}
