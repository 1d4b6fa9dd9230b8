//! `[backup]`

use std::time::Duration;

use super::{Error, Reader};
use crate::base::config::{BackupBucket, Schedule};

impl Reader<'_> {
    pub(super) fn backup(&self) -> Result<Option<Schedule>, Error> {
        let interval = self.duration("backup.interval")?;
        let keep = self.number("backup.keep", 1, 100_000)?;
        if interval < Duration::from_secs(1) {
            return Err(self.invalid("backup.interval", "must be at least 1s"));
        }
        let bucket = self.optional("backup.s3_bucket", Self::backup_bucket)?;
        if bucket.is_none() && self.is_set("backup.s3_access_key")? {
            return Err(self.invalid("backup.s3_access_key", "needs backup.s3_bucket"));
        }
        match self.path("backup.directory")? {
            Some(directory) => Ok(Some(Schedule { directory, interval, keep, bucket })),
            None if bucket.is_some() => {
                Err(self.invalid("backup.s3_bucket", "needs backup.directory, whose files are copied there"))
            }
            None => Ok(None),
        }
    }

    fn backup_bucket(&self, key: &str) -> Result<BackupBucket, Error> {
        Ok(BackupBucket {
            bucket: self.bucket(key, "a URL that ends with a bucket's name")?,
            authorities: self.optional("backup.s3_ca_file", Self::ca_file)?,
        })
    }
}
