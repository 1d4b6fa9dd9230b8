//! Magnum's 18 cluster statuses.

/// Magnum's `ClusterStatus`, which node groups use too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
#[allow(missing_docs, reason = "Magnum's status names are self-explanatory")]
pub enum Status {
    CreateInProgress = 0,
    CreateFailed = 1,
    CreateComplete = 2,
    UpdateInProgress = 3,
    UpdateFailed = 4,
    UpdateComplete = 5,
    DeleteInProgress = 6,
    DeleteFailed = 7,
    DeleteComplete = 8,
    ResumeComplete = 9,
    ResumeFailed = 10,
    RestoreComplete = 11,
    RollbackInProgress = 12,
    RollbackFailed = 13,
    RollbackComplete = 14,
    SnapshotComplete = 15,
    CheckComplete = 16,
    AdoptComplete = 17,
}

impl Status {
    /// Returns the name used in the API, such as `CREATE_IN_PROGRESS`.
    pub fn word(self) -> &'static str {
        match self {
            Self::CreateInProgress => "CREATE_IN_PROGRESS",
            Self::CreateFailed => "CREATE_FAILED",
            Self::CreateComplete => "CREATE_COMPLETE",
            Self::UpdateInProgress => "UPDATE_IN_PROGRESS",
            Self::UpdateFailed => "UPDATE_FAILED",
            Self::UpdateComplete => "UPDATE_COMPLETE",
            Self::DeleteInProgress => "DELETE_IN_PROGRESS",
            Self::DeleteFailed => "DELETE_FAILED",
            Self::DeleteComplete => "DELETE_COMPLETE",
            Self::ResumeComplete => "RESUME_COMPLETE",
            Self::ResumeFailed => "RESUME_FAILED",
            Self::RestoreComplete => "RESTORE_COMPLETE",
            Self::RollbackInProgress => "ROLLBACK_IN_PROGRESS",
            Self::RollbackFailed => "ROLLBACK_FAILED",
            Self::RollbackComplete => "ROLLBACK_COMPLETE",
            Self::SnapshotComplete => "SNAPSHOT_COMPLETE",
            Self::CheckComplete => "CHECK_COMPLETE",
            Self::AdoptComplete => "ADOPT_COMPLETE",
        }
    }

    /// Returns whether an operation is running.
    pub fn in_progress(self) -> bool {
        matches!(
            self,
            Self::CreateInProgress
                | Self::UpdateInProgress
                | Self::DeleteInProgress
                | Self::RollbackInProgress
        )
    }

    /// Returns whether the last operation succeeded: any `*_COMPLETE` status except `DELETE_COMPLETE`.
    pub fn idle(self) -> bool {
        matches!(
            self,
            Self::CreateComplete
                | Self::UpdateComplete
                | Self::ResumeComplete
                | Self::RestoreComplete
                | Self::RollbackComplete
                | Self::SnapshotComplete
                | Self::CheckComplete
                | Self::AdoptComplete
        )
    }

    /// Returns whether an update, upgrade, rotation or healing may start. It may also after a failed one.
    pub fn changeable(self) -> bool {
        self.idle() || matches!(self, Self::UpdateFailed | Self::RollbackFailed)
    }

    /// Returns whether this is a `*_FAILED` status.
    pub fn failed(self) -> bool {
        matches!(
            self,
            Self::CreateFailed
                | Self::UpdateFailed
                | Self::DeleteFailed
                | Self::RollbackFailed
                | Self::ResumeFailed
        )
    }
}
