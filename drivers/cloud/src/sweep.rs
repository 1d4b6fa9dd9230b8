//! Lists something in every tenant project, over as many calls as that takes.
//!
//! Only an administrator can list the resources of all projects at once. The driver needs a login and several
//! requests for each, so hundreds of projects fit neither into one call's timeout nor into a fair share of
//! Keystone.

use std::{
    collections::BTreeMap,
    future::Future,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use drivers_core::{Error, limit};
use futures::{StreamExt as _, stream};
use tokio::time::{Instant, timeout_at};

/// The time in which one call lists projects. It ends before the call's timeout, so that the progress is
/// kept.
pub const SWEEP_TIME: Duration = limit::LOOK.saturating_sub(Duration::from_secs(2));
/// Projects that are listed concurrently.
const CONCURRENCY: usize = 8;
/// The most projects that one call lists.
const MAX_PER_CALL: usize = 100;
/// The age at which a project's list is discarded.
const MAX_AGE: Duration = Duration::from_secs(600);

/// The result of listing one project.
#[derive(Debug)]
struct List<T> {
    received: Instant,
    items: Vec<T>,
}

type Lists<T> = BTreeMap<String, List<T>>;

/// The lists of an unfinished sweep, by project ID.
#[derive(Debug)]
pub struct Sweep<T>(Mutex<Lists<T>>);

impl<T> Default for Sweep<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> Sweep<T> {
    /// Lists further projects until `deadline`. Returns everything once all are listed, and [`Error::Busy`]
    /// before; a partial list would pass for a complete one. The call after a complete sweep starts a new
    /// one.
    pub async fn advance<F>(
        &self,
        projects: Vec<String>,
        deadline: Instant,
        list: impl Fn(&str) -> F,
    ) -> Result<Vec<T>, Error>
    where
        F: Future<Output = Result<Vec<T>, Error>>,
    {
        let missing: Vec<String> = {
            let mut lists = self.lists();
            lists.retain(|_, list| list.received.elapsed() < MAX_AGE);
            projects.iter().filter(|id| !lists.contains_key(*id)).take(MAX_PER_CALL).cloned().collect()
        };
        let mut requests = Vec::new();
        for id in missing {
            let request = list(&id);
            requests.push(async move { (id, request.await) });
        }
        let mut responses = stream::iter(requests).buffer_unordered(CONCURRENCY);
        while let Ok(Some((id, found))) = timeout_at(deadline, responses.next()).await {
            self.lists().insert(id, List { received: Instant::now(), items: found? });
        }
        let mut lists = self.lists();
        let done = projects.iter().filter(|id| lists.contains_key(*id)).count();
        if done < projects.len() {
            let reason = format!(
                "listed {done} of {} projects so far; repeat the request to continue",
                projects.len()
            );
            return Err(Error::Busy { reason, retry_after: Duration::from_secs(1) });
        }
        let mut lists = std::mem::take(&mut *lists);
        Ok(projects.iter().filter_map(|id| lists.remove(id)).flat_map(|list| list.items).collect())
    }

    fn lists(&self) -> MutexGuard<'_, Lists<T>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    const BUDGET: Duration = Duration::from_secs(8);

    fn projects(count: usize) -> Vec<String> {
        (0..count).map(|number| format!("p{number}")).collect()
    }

    /// Makes one call in which each project takes `delay` and has one item, its ID. Also returns the number
    /// of logins.
    async fn call(
        sweep: &Sweep<String>,
        count: usize,
        delay: Duration,
        broken: &str,
    ) -> (Result<Vec<String>, Error>, usize) {
        let logins = Cell::new(0);
        let list = |id: &str| {
            let id = id.to_owned();
            let logins = &logins;
            async move {
                logins.set(logins.get() + 1);
                tokio::time::sleep(delay).await;
                if id == broken { Err(Error::Broken(id)) } else { Ok(vec![id]) }
            }
        };
        let started = Instant::now();
        let result = sweep.advance(projects(count), started + BUDGET, list).await;
        assert!(started.elapsed() <= BUDGET);
        (result, logins.get())
    }

    #[tokio::test(start_paused = true)]
    async fn hundreds_of_slow_projects_are_listed_over_several_calls() {
        let sweep = Sweep::default();
        let delay = Duration::from_millis(1500);
        for done in (40..400).step_by(40) {
            let error = call(&sweep, 400, delay, "").await.0.unwrap_err();
            assert!(error.to_string().contains(&format!("listed {done} of 400 projects")), "{error}");
        }
        assert_eq!(call(&sweep, 400, delay, "").await.0.unwrap(), projects(400));
    }

    #[tokio::test(start_paused = true)]
    async fn logins_are_limited_and_old_lists_are_discarded() {
        let sweep = Sweep::default();
        assert!(matches!(
            call(&sweep, 150, Duration::ZERO, "").await,
            (Err(Error::Busy { .. }), MAX_PER_CALL)
        ));
        tokio::time::sleep(MAX_AGE).await;
        assert!(matches!(
            call(&sweep, 150, Duration::ZERO, "").await,
            (Err(Error::Busy { .. }), MAX_PER_CALL)
        ));
        assert_eq!(call(&sweep, 150, Duration::ZERO, "").await, (Ok(projects(150)), 50));
    }

    #[tokio::test(start_paused = true)]
    async fn few_projects_are_listed_afresh_and_a_failure_is_not_an_empty_project() {
        let sweep = Sweep::default();
        for _ in 0..2 {
            assert_eq!(call(&sweep, 5, Duration::ZERO, "").await, (Ok(projects(5)), 5));
        }
        assert_eq!(call(&sweep, 5, Duration::ZERO, "p3").await.0, Err(Error::Broken("p3".to_owned())));
        assert_eq!(call(&sweep, 5, Duration::ZERO, "").await.0, Ok(projects(5)));
    }
}
