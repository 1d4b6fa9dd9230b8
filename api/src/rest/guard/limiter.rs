//! A fair concurrency limit for watches.
//!
//! A project gets more permits only while it has no more than are free. So one project can take half of
//! them, and the next still finds some. A small reserve lets administrators investigate when all are taken.

use std::{
    collections::HashMap,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
};

/// A pool of permits, shared fairly between projects.
#[derive(Debug)]
pub(crate) struct Limiter {
    capacity: AtomicUsize,
    /// Extra permits for administrators.
    admin_reserve: usize,
    /// Permits in use, by project.
    in_use: Mutex<HashMap<String, usize>>,
}

/// One permit, released on drop.
#[derive(Debug)]
pub(crate) struct Permit {
    limiter: Arc<Limiter>,
    project: String,
}

impl Limiter {
    pub(crate) fn new(capacity: usize, admin_reserve: usize) -> Self {
        Self { capacity: AtomicUsize::new(capacity), admin_reserve, in_use: Mutex::default() }
    }

    /// Changes the capacity. Permits that are in use stay valid.
    pub(crate) fn resize(&self, capacity: usize) {
        self.capacity.store(capacity, Ordering::Relaxed);
    }

    /// Takes a permit for a project, if available.
    pub(crate) fn take(self: &Arc<Self>, project: &str, admin: bool) -> Option<Permit> {
        let mut in_use = self.in_use.lock().unwrap_or_else(PoisonError::into_inner);
        let taken: usize = in_use.values().sum();
        let own = in_use.get(project).copied().unwrap_or(0);
        let capacity = self.capacity.load(Ordering::Relaxed);
        let free = if admin {
            capacity.saturating_add(self.admin_reserve).saturating_sub(taken)
        } else {
            capacity.saturating_sub(taken).saturating_sub(own)
        };
        if free == 0 {
            return None;
        }
        in_use.insert(project.to_owned(), own + 1);
        Some(Permit { limiter: Arc::clone(self), project: project.to_owned() })
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut in_use = self.limiter.in_use.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(count) = in_use.get_mut(&self.project) {
            *count -= 1;
            if *count == 0 {
                in_use.remove(&self.project);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn taken(limiter: &Arc<Limiter>, project: &str, admin: bool) -> Vec<Permit> {
        std::iter::from_fn(|| limiter.take(project, admin)).collect()
    }

    #[test]
    fn no_caller_takes_all_permits_and_admins_have_a_reserve() {
        let limiter = Arc::new(Limiter::new(100, 16));
        let greedy = taken(&limiter, "a", false);
        let next = taken(&limiter, "b", false);
        assert_eq!((greedy.len(), next.len()), (50, 25));
        let others: Vec<_> =
            (0..50).flat_map(|number| taken(&limiter, &format!("c{number}"), false)).collect();
        assert_eq!(others.len(), 25, "all are taken in the end");
        assert!(limiter.take("d", false).is_none());
        assert_eq!(taken(&limiter, "d", true).len(), 16);
        drop((greedy, next, others));
        assert!(limiter.in_use.lock().unwrap().is_empty());
    }

    #[test]
    fn single_permit_goes_to_the_first_caller() {
        let limiter = Arc::new(Limiter::new(1, 0));
        let first = limiter.take("a", false);
        assert!(first.is_some() && limiter.take("a", false).is_none() && limiter.take("b", false).is_none());
        drop(first);
        assert!(limiter.take("b", false).is_some());
    }

    #[test]
    fn permits_in_use_count_after_a_resize() {
        let limiter = Arc::new(Limiter::new(4, 0));
        let _two = taken(&limiter, "a", false);
        limiter.resize(2);
        assert!(limiter.take("b", false).is_none());
        limiter.resize(6);
        assert_eq!(taken(&limiter, "b", false).len(), 2);
    }
}
