//! Reports on standard error how much of a backup has been read, and makes the reading interruptible.

use std::{
    io::{self, ErrorKind, IsTerminal as _, Read},
    time::{Duration, Instant},
};

use tokio_util::sync::CancellationToken;

/// The time between reports on a terminal, and in a log.
const TERMINAL_INTERVAL: Duration = Duration::from_millis(250);
const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// The time limit for the next bytes from a member. Longer than its wait for a previous backup and for a
/// quorum.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);

/// A reader that reports its progress.
pub(crate) struct Progress<R> {
    input: R,
    action: &'static str,
    total: Option<u64>,
    done: u64,
    stop: CancellationToken,
    terminal: bool,
    reported: Instant,
    line_open: bool,
}

impl<R: Read> Progress<R> {
    /// Wraps `input`, whose length is `total` if that is known. Reads fail once `stop` is cancelled.
    pub(crate) fn new(input: R, action: &'static str, total: Option<u64>, stop: CancellationToken) -> Self {
        Self {
            input,
            action,
            total,
            done: 0,
            stop,
            terminal: io::stderr().is_terminal(),
            reported: Instant::now(),
            line_open: false,
        }
    }

    fn report(&mut self) {
        let interval = if self.terminal { TERMINAL_INTERVAL } else { LOG_INTERVAL };
        if self.reported.elapsed() < interval {
            return;
        }
        let percent = self.total.and_then(|total| self.done.saturating_mul(100).checked_div(total));
        let line = format!(
            "{}: {}{}",
            self.action,
            size(self.done),
            percent.map(|percent| format!(" ({percent}%)")).unwrap_or_default()
        );
        note(&if self.terminal { format!("\r{line:<40}") } else { line + "\n" });
        self.reported = Instant::now();
        self.line_open = self.terminal;
    }
}

impl<R: Read> Read for Progress<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let began = Instant::now();
        while began.elapsed() < STALL_TIMEOUT {
            if self.stop.is_cancelled() {
                return Err(io::Error::other("interrupted by a signal"));
            }
            match self.input.read(buffer) {
                // A socket's read timeout, which exists so that a signal is noticed.
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                result => {
                    self.done += *result.as_ref().unwrap_or(&0) as u64;
                    self.report();
                    return result;
                }
            }
        }
        Err(io::Error::new(
            ErrorKind::TimedOut,
            format!("the member sent nothing for {} s", STALL_TIMEOUT.as_secs()),
        ))
    }
}

impl<R> Drop for Progress<R> {
    fn drop(&mut self) {
        if self.line_open {
            note("\n");
        }
    }
}

/// A closed standard error must not end a backup.
fn note(text: &str) {
    drop(io::Write::write_all(&mut io::stderr(), text.as_bytes()));
}

/// Formats a number of bytes.
pub(crate) fn size(bytes: u64) -> String {
    let (unit, name) = if bytes < 1 << 20 { (1 << 10, "KiB") } else { (1 << 20, "MiB") };
    format!("{}.{} {name}", bytes / unit, bytes % unit * 10 / unit)
}
