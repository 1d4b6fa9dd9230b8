//! Human-readable output: tables, progress and the verdict.

pub mod html;
mod progress;
mod summary;
mod table;

pub use progress::Progress;
pub use summary::{Summary, number, quantile};
pub use table::{Cells, Table};
