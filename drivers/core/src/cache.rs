//! Caches clients and sessions, so that successive calls share their connections and tokens.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

/// After each `SPARE` new keys, it drops the values that are not in use.
///
/// A value in use, such as the client of a watched cluster, always stays: dropping it would free nothing, and
/// the next call would open a second connection.
#[derive(Debug)]
pub struct Cache<K, V, const SPARE: usize = 1024>(Mutex<Entries<K, V>>);

#[derive(Debug)]
struct Entries<K, V> {
    values: BTreeMap<K, Arc<V>>,
    /// The number of values that the last sweep kept.
    kept: usize,
}

impl<K, V, const SPARE: usize> Default for Cache<K, V, SPARE> {
    fn default() -> Self {
        Self(Mutex::new(Entries { values: BTreeMap::new(), kept: 0 }))
    }
}

impl<K: Ord, V, const SPARE: usize> Cache<K, V, SPARE> {
    /// Returns the value of `key` if it `is_current`, or else replaces it with a new one.
    pub fn get<E>(
        &self,
        key: K,
        is_current: impl FnOnce(&V) -> bool,
        create: impl FnOnce() -> Result<V, E>,
    ) -> Result<Arc<V>, E> {
        let entries = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(value) = entries.values.get(&key).filter(|value| is_current(value)) {
            return Ok(Arc::clone(value));
        }
        let value = Arc::new(create()?);
        if entries.values.len() >= entries.kept + SPARE {
            entries.values.retain(|_, value| Arc::strong_count(value) > 1);
            entries.kept = entries.values.len();
        }
        entries.values.insert(key, Arc::clone(&value));
        Ok(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_in_use_stay_and_the_others_are_bounded() {
        let cache = Cache::<u32, u32, 4>::default();
        let get = |key, value| cache.get(key, |_| true, || Ok::<_, ()>(value)).unwrap();
        let in_use = Vec::from_iter((0..20).map(|key| get(key, key)));
        for key in 20..100 {
            get(key, key);
            assert!(cache.0.lock().unwrap().values.len() <= in_use.len() + 4);
        }
        assert!(in_use.iter().all(|value| Arc::ptr_eq(value, &get(**value, 0))));
        assert_eq!([*get(99, 0), *get(20, 0)], [99, 0]);
    }

    #[test]
    fn an_outdated_value_is_replaced_unless_that_fails() {
        let cache = Cache::<(), u32>::default();
        let get = |wanted, created| cache.get((), |value| *value == wanted, || created).map(|value| *value);
        assert_eq!(
            [get(1, Ok(1)), get(2, Err(())), get(1, Err(())), get(2, Ok(2)), get(2, Err(()))],
            [Ok(1), Err(()), Ok(1), Ok(2), Ok(2)]
        );
    }
}
