//! Sends the lines of a file in their order, with a limited number in progress (the *window*).
//!
//! A *slice* is a group of consecutive lines that are sent and reported together. With a window of 1, which keeps
//! the order of the file, one slice is in progress at a time, is as long as `stretches` allows, and is sent in `rounds`.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::ops::Range;
use std::pin::{Pin, pin};
use std::rc::Rc;

use futures_util::stream::FuturesOrdered;
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::time::Instant;

use super::book::CallTimes;
use super::credits::UnsettledCredits;
use super::end::{End, HeldBackReason};
use super::lines::{TransferLine, TransferLines};
use super::rounds::Rounds;
use super::series::{SeriesGate, SeriesStop};
use super::slice::{Homes, Slice};
use super::stretches::{STRETCH_MAX, Stretches};
use super::unsent::Unsent;
use crate::client::Transfer;
use crate::input::triplets::Triplet;
use crate::types::NodeId;

/// Maximum number of lines in progress, even if the user asks for more: more make no home faster.
const WINDOW_MAX: usize = 50_000;
/// Maximum number of lines in a slice.
const SLICE_MAX: usize = 1_024;

/// Receives the result of each line, in the order of the file.
pub(super) trait ResultSink {
    /// `transfer` has the last id with which the line was sent.
    fn record(&mut self, transfer: Transfer, line: &TransferLine, end: &End, times: CallTimes);

    /// Shows the results so far, because the next one may take a while.
    fn flush(&mut self) {}
}

pub(super) struct Sender<'a> {
    homes: &'a Homes,
    lines: TransferLines,
    /// Lines that were read from the file, and not sent yet.
    ahead: VecDeque<TransferLine>,
    window: usize,
    /// Homes that have decided something in this run.
    responsive_homes: BTreeSet<NodeId>,
    /// The homes that are down and the accounts of undecided lines. Later lines that depend on them are held back.
    unsent: Unsent,
    credits: UnsettledCredits,
    series: SeriesGate,
    began: Instant,
}

impl<'a> Sender<'a> {
    pub(super) fn new(homes: &'a Homes, lines: TransferLines, window: usize) -> Self {
        let window = window.min(WINDOW_MAX);
        Self {
            homes,
            lines,
            ahead: VecDeque::new(),
            window,
            responsive_homes: BTreeSet::new(),
            unsent: if window == 1 { Unsent::in_order() } else { Unsent::default() },
            credits: UnsettledCredits::default(),
            series: SeriesGate::default(),
            began: Instant::now(),
        }
    }

    /// Sends all lines that may be sent. When `interruption` ends, reports at once what is known.
    ///
    /// # Errors
    /// The temporary file with the rest of the lines cannot be read.
    pub(super) async fn send(mut self, interruption: impl Future, sink: &mut impl ResultSink) -> io::Result<()> {
        let interruption = pin!(interruption);
        match self.window {
            1 => self.send_in_order(interruption, sink).await?,
            _ => self.send_unordered(interruption, sink).await?,
        }

        let rest = self.ahead.into_iter().map(Ok).chain(self.lines);
        for line in rest {
            let line = line?;
            let end = End::HeldBack(HeldBackReason::Interrupt);
            let Triplet { from, to, amount } = line.triplet;
            sink.record(Transfer(self.homes.new_id(&line), from, to, amount), &line, &end, CallTimes::default());
        }
        Ok(())
    }

    async fn send_in_order(
        &mut self,
        mut interruption: Pin<&mut impl Future>,
        sink: &mut impl ResultSink,
    ) -> io::Result<()> {
        let mut stretches = Stretches::default();
        loop {
            let length = tokio::select! {
                biased;
                _ = &mut interruption => return Ok(()),
                length = self.plan_stretch(&mut stretches) => length?,
            };
            let Some(slice) = self.take(length, true)? else { return Ok(()) };

            let mut rounds = Rounds::new(&slice);
            let mut reported = 0;
            let mut is_interrupted = false;
            while let Some(first_open) = rounds.first_open()
                && !is_interrupted
            {
                self.report(&slice, reported..first_open, sink);
                reported = first_open;
                tokio::select! {
                    biased;
                    _ = &mut interruption => is_interrupted = true,
                    () = rounds.send_next(self.homes, &self.credits) => {}
                }
            }

            self.report(&slice, reported..slice.lines.len(), sink);
            if is_interrupted {
                return Ok(());
            }
        }
    }

    async fn send_unordered(
        &mut self,
        mut interruption: Pin<&mut impl Future>,
        sink: &mut impl ResultSink,
    ) -> io::Result<()> {
        let slice_max = (self.window / 4).clamp(1, SLICE_MAX);
        let homes = self.homes;
        let mut under_way: VecDeque<Rc<Slice>> = VecDeque::new();
        let mut in_flight = FuturesOrdered::new();
        let mut read_result = Ok(());

        loop {
            while read_result.is_ok() && in_flight.len() < self.window.div_ceil(slice_max) {
                let slice = match self.take(slice_max, in_flight.is_empty()) {
                    Ok(Some(slice)) => Rc::new(slice),
                    Ok(None) => break,
                    // Lines in progress still get their results.
                    Err(error) => {
                        read_result = Err(error);
                        break;
                    }
                };
                under_way.push_back(slice.clone());
                in_flight.push_back(async move { homes.decide(&slice, slice.sendable()).await });
            }

            let ended_slice = tokio::select! {
                biased;
                // The interruption is checked before results, which may arrive without a pause.
                _ = &mut interruption => break,
                ended_slice = in_flight.next() => ended_slice,
            };
            if ended_slice.is_none() {
                return read_result;
            }
            // Results arrive in the order in which the slices were sent, so the oldest slice has ended.
            if let Some(slice) = under_way.pop_front() {
                self.report(&slice, 0..slice.lines.len(), sink);
            }
        }

        // Results that arrived together with the interruption still count. The other lines may be decided now or later.
        while let Some(Some(())) = in_flight.next().now_or_never() {}
        drop(in_flight);
        for slice in &under_way {
            self.report(slice, 0..slice.lines.len(), sink);
        }
        Ok(())
    }

    /// Returns the number of lines that can be sent together next, without changing their results.
    async fn plan_stretch(&mut self, stretches: &mut Stretches) -> io::Result<usize> {
        for line in self.lines.by_ref().take(STRETCH_MAX.saturating_sub(self.ahead.len())) {
            self.ahead.push_back(line?);
        }

        // A stretch has only one row of each series, because the next row depends on its result.
        let mut series = BTreeSet::new();
        let mut can_join = |line: &TransferLine| {
            !self.is_first_for_home(line) && line.ordered_series().is_none_or(|key| series.insert(key))
        };
        let lines = self.ahead.iter().map(|line| self.reason_to_hold_back(line).is_none().then_some(line));
        let lines = lines.take_while(|line| line.is_none_or(&mut can_join));
        Ok(stretches.plan(&self.homes.client, lines).await)
    }

    fn reason_to_hold_back(&self, line: &TransferLine) -> Option<HeldBackReason> {
        match self.series.stop_of(line) {
            Some(SeriesStop::Ended(reason)) => Some(reason),
            _ => self.unsent.reason_to_wait(line),
        }
    }

    fn is_first_for_home(&self, line: &TransferLine) -> bool {
        !self.responsive_homes.contains(&line.triplet.from.home())
    }

    /// Returns the next lines to send together. `None` at the end of the file, or if the next line must wait.
    ///
    /// The first line for a home is sent alone. So a home that is down is noticed before any line is sent that needs
    /// its money.
    fn take(&mut self, slice_max: usize, nothing_is_under_way: bool) -> io::Result<Option<Slice>> {
        let mut lines = Vec::new();
        while lines.len() < slice_max {
            let Some(line) = self.ahead.pop_front().map(Ok).or_else(|| self.lines.next()).transpose()? else { break };
            let held_back = self.reason_to_hold_back(&line);
            let is_first = held_back.is_none() && self.is_first_for_home(&line);
            let follows_open_row = self.series.stop_of(&line) == Some(SeriesStop::InProgress);
            if follows_open_row || is_first && !(nothing_is_under_way && lines.is_empty()) {
                self.ahead.push_front(line);
                break;
            }

            self.series.begin(&line);
            if let Some(reason) = held_back {
                self.unsent.record(&line, &End::HeldBack(reason));
            }
            lines.push((line, held_back));
            if is_first {
                break;
            }
        }
        Ok((!lines.is_empty()).then(|| Slice::new(lines, self.homes, self.now())))
    }

    /// Passes the results of some lines to `sink`, and records which homes respond and which lines stay undecided.
    fn report(&mut self, slice: &Slice, lines: Range<usize>, sink: &mut impl ResultSink) {
        let times = CallTimes { called_ns: slice.call, returned_ns: self.now() };
        for index in lines {
            let line = &slice.lines[index];
            let end = slice.result(index);
            self.unsent.record(line, &end);
            self.series.record(line, &end);
            if self.window == 1 {
                self.credits.record(line, slice.transfer(index).0, &end);
            }
            if !end.is_home_down() && !matches!(*end, End::HeldBack(reason) if !reason.is_about_pay_out()) {
                self.responsive_homes.insert(slice.home(index));
            }
            sink.record(slice.transfer(index), line, &end, times);
        }
        sink.flush();
    }

    fn now(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }
}
