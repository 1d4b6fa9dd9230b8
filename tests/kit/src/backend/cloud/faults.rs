//! Faults that tests inject into the cloud's services, and the log of requests.

use std::time::Duration;

use super::{CloudRequest, Service, response::Reply};
use crate::backend::world::unchanged;

/// The most requests that the log holds; it ignores further ones.
const MAX_LOGGED: usize = 100_000;

/// The behaviour of a faulty service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Responds correctly, after this time.
    Slow(Duration),
    /// Responds with this status and message, in the service's format.
    Error(u16, &'static str),
    /// Responds so to the next request only.
    ErrorOnce(u16, &'static str),
    /// Responds with 200 and this body.
    Body(&'static str),
}

impl Fault {
    /// Does not respond before any client has given up.
    pub const HANG: Self = Self::Slow(Duration::from_secs(3600));
}

/// The injected faults, and the requests that have arrived.
#[derive(Clone, Debug, Default)]
pub struct Faults {
    injected: Vec<(Service, Fault)>,
    /// Off in the chaos campaigns, which have the journal.
    pub(super) log: Option<Vec<CloudRequest>>,
    delayed: usize,
    /// The highest number of requests that were delayed at the same time.
    pub most_delayed: usize,
}

impl Faults {
    /// Replaces the fault of a service.
    pub fn inject(&mut self, service: Service, fault: Fault) {
        self.injected.retain(|(faulty, _)| *faulty != service);
        self.injected.push((service, fault));
    }

    /// Ends all faults.
    pub fn clear(&mut self) {
        self.injected.clear();
    }

    /// Returns the requests since the last call.
    pub fn take_requests(&mut self) -> Vec<CloudRequest> {
        self.log.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Logs a request, and returns its delay. [`Self::resume`] must follow a delay.
    pub(crate) fn arrive(&mut self, request: &CloudRequest) -> Option<Duration> {
        if let Some(log) = self.log.as_mut().filter(|log| log.len() < MAX_LOGGED) {
            log.push(request.clone());
        }
        let Some(Fault::Slow(delay)) = self.of(request.service) else { return None };
        self.delayed += 1;
        self.most_delayed = self.most_delayed.max(self.delayed);
        Some(delay)
    }

    pub(crate) fn resume(&mut self) {
        self.delayed = self.delayed.saturating_sub(1);
    }

    fn of(&self, service: Service) -> Option<Fault> {
        self.injected.iter().find(|(faulty, _)| *faulty == service).map(|(_, fault)| *fault)
    }

    /// Returns the response that a fault puts in the place of the right one.
    pub(super) fn reply(&mut self, request: &CloudRequest) -> Option<Reply> {
        match self.of(request.service)? {
            Fault::Slow(_) => None,
            Fault::Error(status, message) => Some(request.service.error(status, message)),
            Fault::ErrorOnce(status, message) => {
                self.injected.retain(|(faulty, _)| *faulty != request.service);
                Some(request.service.error(status, message))
            }
            Fault::Body(body) => Some(unchanged(200, body.into())),
        }
    }
}
