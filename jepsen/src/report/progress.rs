//! Shows a campaign's progress on stderr: a bar on a terminal, otherwise a line every few seconds. Results go
//! to stdout.

use crate::lock;
use std::{io::IsTerminal, sync::Mutex, time::Duration};

use indicatif::{ProgressBar, ProgressStyle};
use tokio::time::Instant;

/// Lines in a log are at least this far apart.
const QUIET: Duration = Duration::from_secs(5);

/// The progress of one campaign. The bar clears itself when it is dropped.
#[derive(Debug)]
pub struct Progress {
    title: String,
    total: u64,
    started: Instant,
    bar: Option<ProgressBar>,
    printed: Mutex<Option<Instant>>,
}

impl Progress {
    /// Starts reporting progress over `total` steps.
    pub fn new(title: &str, total: u64) -> Self {
        let bar = std::io::stderr().is_terminal().then(|| {
            let style = ProgressStyle::with_template("{prefix} {bar:30} {pos}/{len} {elapsed} {msg}");
            let bar = ProgressBar::new(total)
                .with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
                .with_prefix(title.to_owned());
            bar.enable_steady_tick(Duration::from_millis(250));
            bar
        });
        let started = Instant::now();
        Self { title: title.to_owned(), total, started, bar, printed: Mutex::default() }
    }

    /// Sets the number of finished steps and the current activity.
    pub fn at(&self, done: u64, words: &str) {
        if let Some(bar) = &self.bar {
            bar.set_position(done);
            bar.set_message(words.to_owned());
            return;
        }
        let mut printed = lock(&self.printed);
        if printed.is_none_or(|last| last.elapsed() >= QUIET) {
            *printed = Some(Instant::now());
            let seconds = self.started.elapsed().as_secs();
            eprintln!("{} {done}/{} {seconds} s  {words}", self.title, self.total);
        }
    }

    /// Prints a permanent line.
    pub fn say(&self, words: &str) {
        match &self.bar {
            Some(bar) => bar.println(words),
            None => eprintln!("{} {words}", self.title),
        }
    }
}
