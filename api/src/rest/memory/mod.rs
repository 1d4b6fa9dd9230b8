//! The memory budget of the requests in flight: their bodies, pages, output, watch batches and unsent
//! responses.
//!
//! [`Budget`] shares the bytes among projects, a [`Charge`] is one request's part, and [`estimate`] turns
//! sizes on the wire into sizes in memory. The listener bounds the buffers of connections separately.
//!
//! # Invariants
//! * Nothing waits for memory. A request that does not fit is refused at once.
//! * A body is charged before it is read, and a response until its last byte is written.
//! * A request is never refused for memory after its write was applied. It may overdraw the budget, which
//!   then admits nothing until the debt is gone. Handlers keep that debt small by charging for the response
//!   before they write.
//! * Any single request fits into an unused budget.

mod budget;
mod charge;
pub(crate) mod estimate;

pub(crate) use budget::{Account, Budget};
pub(crate) use charge::Charge;
