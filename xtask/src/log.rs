//! The destination of a thread's messages and of its commands' output: the log of its step, or else the
//! terminal.

use std::{cell::RefCell, fs::File, io::Write};

thread_local! {
    static LOG: RefCell<Option<File>> = const { RefCell::new(None) };
}

/// Like `eprintln!`, but into the current step's log. Standard output is left to results, such as a path.
macro_rules! say {
    ($($text:tt)*) => { $crate::log::write(&format!($($text)*)) };
}

pub(crate) fn write(text: &str) {
    if current().is_none_or(|mut log| writeln!(log, "{text}").is_err()) {
        // Not `eprintln!`, which panics during a cleanup after the terminal has closed.
        drop(writeln!(std::io::stderr(), "{text}"));
    }
}

pub(crate) fn current() -> Option<File> {
    LOG.with_borrow(|log| log.as_ref()?.try_clone().ok())
}

/// Runs `work` with this log.
pub(crate) fn redirected<T>(log: File, work: impl FnOnce() -> T) -> T {
    let outer = LOG.replace(Some(log));
    let result = work();
    LOG.set(outer);
    result
}
