//! Repeats a step of a benchmark during which the host stood still, as a virtual machine does when it is
//! migrated or starved.

use std::{
    sync::mpsc::{RecvTimeoutError, sync_channel},
    time::{Duration, Instant},
};

use crate::Result;

/// A thread that wakes at this interval detects stalls.
const TICK: Duration = Duration::from_millis(50);
/// Busy cores delay that thread by some milliseconds. This much would distort a result.
const STALL: Duration = Duration::from_millis(400);
const ATTEMPTS: usize = 4;

/// Returns the result of the first run of `step` without a stall. A failure during a stall is repeated too.
pub(crate) fn repeat<T>(mut step: impl FnMut() -> Result<T>) -> Result<T> {
    first_undisturbed(|| watch(&mut step))
}

fn first_undisturbed<T>(mut attempt: impl FnMut() -> (Result<T>, Duration)) -> Result<T> {
    for _ in 0..ATTEMPTS {
        match attempt() {
            (result, delay) if delay < STALL => return result,
            (_, delay) => eprintln!("bench: the host stalled for {delay:.1?}; the step does not count"),
        }
    }
    Err(format!("the host stalled during {ATTEMPTS} runs of one step in a row").into())
}

/// Runs `step`, and returns the longest delay of a tick meanwhile.
fn watch<T>(step: impl FnOnce() -> T) -> (T, Duration) {
    let (running, ended) = sync_channel::<()>(0);
    std::thread::scope(|scope| {
        let watcher = scope.spawn(move || {
            let mut longest = Duration::ZERO;
            let mut last = Instant::now();
            loop {
                let is_last = ended.recv_timeout(TICK) != Err(RecvTimeoutError::Timeout);
                longest =
                    longest.max(std::mem::replace(&mut last, Instant::now()).elapsed().saturating_sub(TICK));
                if is_last {
                    return longest;
                }
            }
        });
        let result = step();
        drop(running);
        (result, watcher.join().unwrap_or(Duration::MAX))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(attempts: &[(std::result::Result<u32, &str>, Duration)]) -> std::result::Result<u32, String> {
        let mut attempts = attempts.iter().cycle();
        first_undisturbed(|| {
            attempts.next().map(|(result, delay)| (result.map_err(Into::into), *delay)).unwrap()
        })
        .map_err(|error| error.to_string())
    }

    #[test]
    fn only_a_step_with_a_stall_is_repeated_and_not_forever() {
        assert_eq!(outcome(&[(Ok(1), STALL), (Err("late"), STALL), (Ok(3), TICK)]), Ok(3));
        assert_eq!(outcome(&[(Err("broken"), TICK), (Ok(2), TICK)]), Err("broken".to_owned()));
        assert_eq!(
            outcome(&[(Ok(1), STALL)]),
            Err("the host stalled during 4 runs of one step in a row".to_owned())
        );
    }
}
