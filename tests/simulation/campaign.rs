//! Runs one scenario with many seeds, in parallel.
//!
//! - `SIM_JOBS=n` sets the number of parallel runs. The default is one per core.
//! - `SIM_KEEP_GOING=1` continues after a failure, so that one campaign finds all seeds that fail.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc;
use std::thread;

use indicatif::{ProgressBar, ProgressStyle};

use crate::seeds::{Seeds, number_from};

const JOBS_MAX: u64 = 64;

/// Prints the range of the seeds, runs each, and passes the results to `take`. Prints how to replay a seed that fails.
/// `test` must be a part of the path of the calling test, because the replay command uses it as a filter.
///
/// # Panics
///
/// Panics if a run panics.
pub fn campaign<T: Send>(test: &str, seeds: Seeds, run: impl Fn(u64) -> T + Sync, mut take: impl FnMut(T)) {
    let runner = Runner::from_environment();
    let recorded = seeds.recorded();
    let besides = if recorded.is_empty() { String::new() } else { format!(", and the recorded seeds {recorded:?}") };
    println!("{test}: {seeds}{besides}");
    let style = ProgressStyle::with_template("{bar:40} {pos}/{len} seeds, {per_sec}, {eta} left").unwrap();
    let bar = ProgressBar::new(seeds.count() + recorded.len() as u64).with_style(style);

    let mut failed = Vec::new();
    runner.run(seeds.range().chain(recorded), run, |seed, result| {
        if let Ok(result) = result {
            take(result);
        } else {
            // In one write, so that the panic of another thread cannot cut the line.
            let line = format!("replay with: SIM_SEED={seed} tests/all.sh simulation {test} --nocapture");
            eprintln!("{line}");
            failed.push(seed);
        }
        bar.inc(1);
    });
    bar.finish_and_clear();

    failed.sort_unstable();
    assert!(failed.is_empty(), "{test}: failed seeds: {failed:?}");
}

/// Runs a scenario that has no random choices. Its failure reads like that of a campaign, which the planted bugs need.
pub fn scripted(test: &str, run: impl Fn() + Sync) {
    campaign(test, Seeds::choose(1).at_most(1), |_| run(), drop);
}

struct Runner {
    jobs: u64,
    keeps_going: bool,
}

impl Runner {
    fn from_environment() -> Self {
        let cores = thread::available_parallelism().map_or(1, |cores| cores.get() as u64);
        Self {
            jobs: number_from("SIM_JOBS", 1..=u64::MAX).unwrap_or(cores).min(JOBS_MAX),
            keeps_going: number_from("SIM_KEEP_GOING", 0..=1) == Some(1),
        }
    }

    /// Runs the seeds, and reports each result or panic as soon as its run ends.
    fn run<T: Send>(
        &self,
        mut seeds: impl Iterator<Item = u64>,
        run: impl Fn(u64) -> T + Sync,
        mut report: impl FnMut(u64, thread::Result<T>),
    ) {
        let (sender, results) = mpsc::channel();
        let run_and_send = &|seed| {
            let result = catch_unwind(AssertUnwindSafe(|| run(seed)));
            sender.send((seed, result)).unwrap();
        };

        let mut running = 0;
        let mut is_stopping = false;
        thread::scope(|threads| {
            loop {
                // Each seed gets a new thread, as in its replay, so it inherits no thread-local state from another run.
                while running < self.jobs
                    && !is_stopping
                    && let Some(seed) = seeds.next()
                {
                    threads.spawn(move || run_and_send(seed));
                    running += 1;
                }
                if running == 0 {
                    return;
                }

                let (seed, result) = results.recv().unwrap();
                running -= 1;
                is_stopping |= result.is_err() && !self.keeps_going;
                report(seed, result);
            }
        });
    }
}

#[test]
fn the_first_failure_stops_the_runner_unless_it_keeps_going() {
    let results_of = |runner: Runner| {
        // Unlike `panic!`, this prints nothing that could be mistaken for a real failure.
        let fail_if_odd = |seed: u64| if seed % 2 == 1 { std::panic::resume_unwind(Box::new(())) } else { seed * 10 };
        let mut results = Vec::new();
        runner.run(4..=8, fail_if_odd, |seed, result| results.push((seed, result.ok())));
        results.sort_unstable();
        results
    };

    let all = [(4, Some(40)), (5, None), (6, Some(60)), (7, None), (8, Some(80))];
    assert_eq!(results_of(Runner { jobs: 1, keeps_going: false }), all[..2]);
    assert_eq!(results_of(Runner { jobs: 2, keeps_going: true }), all);
}
