//! An operation that reaches its deadline fails without a cause, so a wait that knows the cause ends the
//! operation just before.

use std::time::Duration;

use drivers_core::limit;
use model::operation::Operation;

/// Whether another attempt after `pause` could end too late.
pub(crate) fn is_near(operation: &Operation, now_ms: u64, pause: Duration) -> bool {
    operation.deadline_ms != 0
        && Duration::from_millis(operation.deadline_ms.saturating_sub(now_ms)) < pause + limit::LOOK
}
