//! `[backup]`

use std::time::Duration;

use super::{Error, Reader};
use crate::base::config::Schedule;

impl Reader<'_> {
    pub(super) fn backup(&self) -> Result<Option<Schedule>, Error> {
        let interval = self.duration("backup.interval")?;
        let keep = self.number("backup.keep", 1, 100_000)?;
        if interval < Duration::from_secs(1) {
            return Err(self.invalid("backup.interval", "must be at least 1s"));
        }
        Ok(self.path("backup.directory")?.map(|directory| Schedule { directory, interval, keep }))
    }
}
