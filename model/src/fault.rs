//! Fault points: named places where a test build can be made to crash, hang, or lose a response.
//!
//! Each is a [`fault_point!`](crate::fault_point) call, listed in `deploy/fault-points.md`. Without the
//! `faults` feature they compile to nothing, not even their names. `node/src/faults` configures their
//! actions; the macro lives here because all other crates depend on this one. A fault point makes no decision
//! and holds no lock.

/// Declares a fault point. With a second argument it can also lose a response: the enclosing function then
/// returns that value.
#[cfg(feature = "faults")]
#[macro_export]
macro_rules! fault_point {
    ($name:literal) => {
        $crate::fail::fail_point!($name)
    };
    ($name:literal, $lost:expr) => {
        $crate::fail::fail_point!($name);
        $crate::fail::fail_point!(concat!($name, "/lost"), |_| $lost);
    };
}

/// Declares a fault point; a no-op in this build.
#[cfg(not(feature = "faults"))]
#[macro_export]
macro_rules! fault_point {
    ($($any:tt)*) => {};
}
