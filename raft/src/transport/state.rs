//! The state of the transport that exists before its connections do.

use std::sync::{Arc, PoisonError, RwLock};

use crate::CallHandler;

/// Holds the call handler, which is registered once the application has started.
#[derive(Default)]
pub(crate) struct HandlerSlot(RwLock<Option<Arc<dyn CallHandler>>>);

impl HandlerSlot {
    pub(crate) fn set(&self, handler: Arc<dyn CallHandler>) {
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = Some(handler);
    }
    pub(crate) fn get(&self) -> Option<Arc<dyn CallHandler>> {
        self.0.read().unwrap_or_else(PoisonError::into_inner).clone()
    }
}
