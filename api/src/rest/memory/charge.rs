//! One request's part of the memory budget.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
};

use bytes::Bytes;

use super::budget::{Account, Budget, Shortage};

/// Bytes charged to an account, and returned on drop. Only the request's own task changes them.
#[derive(Debug)]
pub(crate) struct Charge {
    budget: Arc<Budget>,
    account: Account,
    bytes: AtomicUsize,
    committed: AtomicBool,
}

impl Charge {
    /// Creates a charge of zero bytes.
    pub(crate) fn new(budget: &Arc<Budget>, account: Account) -> Self {
        Self {
            budget: Arc::clone(budget),
            account,
            bytes: AtomicUsize::new(0),
            committed: AtomicBool::new(false),
        }
    }

    /// Creates another charge of zero bytes for the same account, for memory with its own lifetime.
    pub(crate) fn sibling(&self) -> Self {
        Self::new(&self.budget, self.account)
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }

    /// Records that the request has had an effect. A refusal would now tell the client that it had none.
    pub(crate) fn commit(&self) {
        self.committed.store(true, Relaxed);
    }

    pub(crate) fn is_committed(&self) -> bool {
        self.committed.load(Relaxed)
    }

    /// Raises the charge to at least `bytes`. Never fails after [`commit`](Self::commit).
    pub(crate) fn grow_to(&self, bytes: usize) -> Result<(), Shortage> {
        if bytes > self.bytes() { self.set(bytes) } else { Ok(()) }
    }

    /// Sets the charge to `bytes`. Never fails after [`commit`](Self::commit), or if the charge does not
    /// grow.
    pub(crate) fn set(&self, bytes: usize) -> Result<(), Shortage> {
        if !self.is_committed() {
            return self.try_set(bytes);
        }
        self.force(bytes);
        Ok(())
    }

    /// Sets the charge to `bytes` only if there is room, even after [`commit`](Self::commit).
    pub(crate) fn try_set(&self, bytes: usize) -> Result<(), Shortage> {
        let recorded = self.budget.change(self.account, self.bytes(), bytes)?;
        self.bytes.store(recorded, Relaxed);
        Ok(())
    }

    /// Sets the charge to `bytes`, whether or not there is room.
    pub(crate) fn force(&self, bytes: usize) {
        let before = self.bytes.swap(bytes, Relaxed);
        self.budget.force(self.account, before, bytes);
    }

    /// Whether all charges of the account add up to more than `bytes`.
    pub(crate) fn account_exceeds(&self, bytes: usize) -> bool {
        self.budget.has_reserved_more(self.account, bytes)
    }

    /// Moves the charged bytes into `data`, which returns them when its last part is dropped.
    pub(crate) fn attach(&self, data: Bytes) -> Bytes {
        let charge = self.sibling();
        charge.bytes.store(self.bytes.swap(0, Relaxed), Relaxed);
        Bytes::from_owner(ChargedBytes { data, _charge: charge })
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        if self.bytes() > 0 {
            self.force(0);
        }
    }
}

struct ChargedBytes {
    data: Bytes,
    _charge: Charge,
}

impl AsRef<[u8]> for ChargedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn charge() -> Charge {
        Charge::new(&Arc::new(Budget::new(800)), Account::Project(1))
    }

    #[test]
    fn attached_bytes_stay_charged_until_the_last_one_is_dropped() {
        let charge = charge();
        let data = Bytes::from_static(b"response");
        charge.grow_to(300).unwrap();
        let next = charge.sibling();
        let mut first = charge.attach(data);
        let last = first.split_off(4);
        drop((charge, first));
        assert_eq!(next.grow_to(300), Err(Shortage::Project));
        drop(last);
        assert_eq!(next.grow_to(300), Ok(()));
    }

    #[test]
    fn a_committed_request_overdraws_and_blocks_new_ones() {
        let earlier = charge();
        earlier.grow_to(300).unwrap();
        let write = earlier.sibling();
        assert_eq!(write.grow_to(900), Err(Shortage::Project));
        write.commit();
        assert_eq!((write.try_set(900), write.grow_to(900)), (Err(Shortage::Project), Ok(())));
        assert_eq!(earlier.sibling().grow_to(1), Err(Shortage::Project));
        drop(write);
        assert_eq!(earlier.sibling().grow_to(1), Ok(()));
    }
}
