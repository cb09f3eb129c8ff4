//! Writes the log to stderr on a separate thread, so that no payment waits for the reader of the log.
//!
//! If too many lines are waiting, or a line cannot be written, lines are dropped. The log reports their number when
//! lines can be written again.

use std::io::{self, ErrorKind, Write};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tracing::warn;

use crate::platform::streams::{unlocked_stderr, unlocked_stdout};
use crate::store::redb::panics_are_contained;

/// Limit of waiting lines in bytes: some ten thousand lines.
const WAITING_BYTES_MAX: usize = 4 << 20;

/// Memory that a waiting line needs in addition to its text.
const LINE_OVERHEAD_BYTES: usize = 64;

/// Time that a process waits at its end until its last lines are written.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// Pause before another attempt if stderr is a full pipe in non-blocking mode. Another process may have set this mode.
const PAUSE: Duration = Duration::from_millis(10);

/// Pause of the thread after it has written all lines. Waking it for each line would need more processor time than
/// deciding a payment.
const IDLE_PAUSE: Duration = Duration::from_millis(10);

/// The log of this process on stderr.
pub struct LogWriter {
    jobs: Sender<LogJob>,
    backlog: Arc<UnwrittenLines>,
    /// True if the process has already waited for the log's reader in vain.
    given_up: AtomicBool,
}

enum LogJob {
    Line(Vec<u8>),
    /// Reports that all earlier lines are written or dropped.
    Written(Sender<()>),
}

#[derive(Default)]
struct UnwrittenLines {
    waiting_bytes: AtomicUsize,
    dropped: AtomicU64,
}

static STDERR: OnceLock<LogWriter> = OnceLock::new();

impl LogWriter {
    /// Returns the writer to stderr, for `with_writer` of `tracing_subscriber`.
    ///
    /// From the first call on, a panic is reported after the waiting lines. It ends the process even if nobody reads
    /// stderr.
    pub fn stderr() -> &'static Self {
        STDERR.get_or_init(|| {
            report_panics_behind_lines();
            Self::to("log", unlocked_stderr())
        })
    }

    /// Returns the writer to stdout, for the narration.
    pub(super) fn stdout() -> &'static Self {
        static STDOUT: OnceLock<LogWriter> = OnceLock::new();
        STDOUT.get_or_init(|| Self::to("narration", unlocked_stdout()))
    }

    /// Returns the writer to stderr if this process uses it.
    pub(in crate::cli) fn in_use() -> Option<&'static Self> {
        STDERR.get()
    }

    fn to(name: &'static str, sink: impl Write + Send + 'static) -> Self {
        let (jobs, queue) = mpsc::channel();
        let backlog = Arc::new(UnwrittenLines::default());
        let worker = LogThread { name, sink, backlog: backlog.clone(), is_mid_line: false };
        // If the system has no thread, each line is written by the thread that logs it.
        drop(std::thread::Builder::new().name(name.to_owned()).spawn(move || worker.run(&queue)));
        Self { jobs, backlog, given_up: AtomicBool::new(false) }
    }

    /// Waits until all lines are written, for two seconds at most. Returns false if the reader of the log has stopped
    /// reading.
    pub fn finish(&self) -> bool {
        let (written, all_written) = mpsc::channel();
        if self.given_up.load(Ordering::Relaxed) || self.jobs.send(LogJob::Written(written)).is_err() {
            return false;
        }
        let finished = all_written.recv_timeout(FLUSH_TIMEOUT).is_ok();
        self.given_up.store(!finished, Ordering::Relaxed);
        finished
    }
}

/// `tracing_subscriber` writes each event with a single call, so each call is one line.
impl Write for &LogWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let bytes = line.len() + LINE_OVERHEAD_BYTES;
        if self.backlog.waiting_bytes.fetch_add(bytes, Ordering::Relaxed) > WAITING_BYTES_MAX {
            self.backlog.waiting_bytes.fetch_sub(bytes, Ordering::Relaxed);
            self.backlog.dropped.fetch_add(1, Ordering::Relaxed);
        } else if self.jobs.send(LogJob::Line(line.to_vec())).is_err() {
            self.backlog.waiting_bytes.fetch_sub(bytes, Ordering::Relaxed);
            io::stderr().write_all(line)?;
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The thread that writes lines.
struct LogThread<W> {
    /// The kind of lines, for the warning about dropped ones.
    name: &'static str,
    sink: W,
    backlog: Arc<UnwrittenLines>,
    /// True if the last line is incomplete.
    is_mid_line: bool,
}

impl<W: Write> LogThread<W> {
    fn run(mut self, queue: &Receiver<LogJob>) {
        while let Ok(job) = queue.recv() {
            self.take(job);
            for job in queue.try_iter() {
                self.take(job);
            }
            std::thread::park_timeout(IDLE_PAUSE);
        }
    }

    fn take(&mut self, job: LogJob) {
        match job {
            LogJob::Line(line) => {
                let written = self.write(&line);
                let waiting = self.backlog.waiting_bytes.fetch_sub(line.len() + LINE_OVERHEAD_BYTES, Ordering::Relaxed);
                if written.is_err() {
                    self.backlog.dropped.fetch_add(1, Ordering::Relaxed);
                } else if waiting < WAITING_BYTES_MAX / 2 {
                    self.report_dropped();
                }
            }
            // The caller may have stopped waiting.
            LogJob::Written(written) => drop(written.send(())),
        }
    }

    /// Logs the number of dropped lines.
    fn report_dropped(&self) {
        let lines = self.backlog.dropped.swap(0, Ordering::Relaxed);
        if lines > 0 {
            warn!(lines, "{} lines were dropped: they were not read in time, or could not be written", self.name);
        }
    }

    fn write(&mut self, line: &[u8]) -> io::Result<()> {
        if self.is_mid_line {
            self.write_all(b"\n")?;
            self.is_mid_line = false;
        }
        self.write_all(line)
    }

    fn write_all(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            match self.sink.write(bytes) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(count) => {
                    bytes = &bytes[count..];
                    self.is_mid_line = !bytes.is_empty();
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => std::thread::park_timeout(PAUSE),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

/// Makes panics wait until earlier lines are written, because these often explain the panic.
fn report_panics_behind_lines() {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        // The report can hang if nobody reads stderr. So a watchdog thread aborts the process, unless `_reporting` is
        // dropped in time.
        let _reporting = (!panics_are_contained()).then(|| {
            LogWriter::in_use().map(LogWriter::finish);
            let (reporting, reported) = mpsc::channel::<()>();
            let watch = move || {
                if reported.recv_timeout(FLUSH_TIMEOUT) == Err(RecvTimeoutError::Timeout) {
                    std::process::abort();
                }
            };
            drop(std::thread::Builder::new().name("panic".to_owned()).spawn(watch));
            reporting
        });
        report(panic);
    }));
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A reader of the log that takes each line when the test allows it.
    struct Reader {
        answers: Receiver<io::Result<usize>>,
        taken: Sender<Vec<u8>>,
    }

    impl Write for Reader {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let count = self.answers.recv().unwrap_or(Ok(usize::MAX))?.min(bytes.len());
            self.taken.send(bytes[..count].to_vec()).unwrap();
            Ok(count)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn logging_never_blocks_and_dropped_lines_are_counted() {
        let ((answer, answers), (taken, lines)) = (mpsc::channel(), mpsc::channel());
        let log = LogWriter::to("log", Reader { answers, taken });
        let line = [b'x'; 1_000];
        let count = 2 * WAITING_BYTES_MAX / line.len();
        for _ in 0..count {
            (&log).write_all(&line).unwrap();
        }
        let dropped = log.backlog.dropped.load(Ordering::Relaxed);
        assert!(dropped > 0 && log.backlog.waiting_bytes.load(Ordering::Relaxed) <= 2 * WAITING_BYTES_MAX);
        // All lines are read from now on.
        drop(answer);
        assert!(log.finish());
        assert_eq!(lines.try_iter().count() as u64 + dropped, count as u64);
        assert_eq!(log.backlog.dropped.load(Ordering::Relaxed), 0, "it was told");
    }

    #[test]
    fn a_line_that_cannot_be_written_is_counted_and_the_next_one_is_complete() {
        let ((answer, answers), (taken, lines)) = (mpsc::channel(), mpsc::channel());
        let log = LogWriter::to("log", Reader { answers, taken });
        let full = || Err(io::Error::from(ErrorKind::StorageFull));
        for result in [Ok(3), full(), full(), Ok(100), Ok(100)] {
            answer.send(result).unwrap();
        }
        drop(answer);
        for line in ["first\n", "second\n", "third\n"] {
            (&log).write_all(line.as_bytes()).unwrap();
        }
        assert!(log.finish());
        let text: Vec<u8> = lines.try_iter().flatten().collect();
        assert_eq!(String::from_utf8(text).unwrap(), "fir\nthird\n");
    }

    /// Environment variable that makes [`a_process_that_panics`] panic.
    const PANICS: &str = "PAXBANK_TEST_PANICS";

    #[test]
    fn a_process_that_panics() {
        if std::env::var_os(PANICS).is_some() {
            crate::node::abort_on_panic();
            LogWriter::stderr().write_all(b"the last line\n").unwrap();
            panic!("the reason");
        }
    }

    #[test]
    fn a_panic_is_reported_behind_the_last_lines() {
        let test = "cli::log::writer::tests::a_process_that_panics";
        let mut process = std::process::Command::new(std::env::current_exe().unwrap());
        let output = process.args(["--exact", test, "--nocapture"]).env(PANICS, "1").output().unwrap();
        let result = String::from_utf8(output.stderr).unwrap();
        let (line, reason) = (result.find("the last line"), result.find("the reason"));
        assert!(!output.status.success() && line.is_some() && line < reason, "{result}");
    }

    #[test]
    fn the_end_of_a_process_waits_only_once_for_a_reader_that_has_stopped() {
        let ((_answer, answers), (taken, _lines)) = (mpsc::channel(), mpsc::channel());
        let log = LogWriter::to("log", Reader { answers, taken });
        (&log).write_all(b"last words\n").unwrap();
        assert!(!log.finish() && log.given_up.load(Ordering::Relaxed) && !log.finish());
    }
}
