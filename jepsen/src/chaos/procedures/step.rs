//! The terms in which `catalog` writes down the manual's procedures.

/// The number of a host, from 1. It stays when the host's member is replaced.
pub(super) type Host = u8;
/// The host of the peer CA, which runs no member.
pub(super) const CA: Host = 0;

/// A procedure of the manual.
#[derive(Debug)]
pub(super) struct Procedure {
    pub(super) name: &'static str,
    /// The sections that describe it, as `file#heading`.
    pub(super) sections: &'static [&'static str],
    /// These steps create the situation, and are not interrupted.
    pub(super) before: Vec<Step>,
    pub(super) steps: Vec<Step>,
    /// These steps use the result, and are not interrupted: another procedure covers them.
    pub(super) after: Vec<Step>,
    /// The hosts whose members must vote in the end. Any other member must be a learner.
    pub(super) voters: &'static [Host],
}

/// One step of a procedure.
#[derive(Clone, Copy, Debug)]
pub(super) struct Step {
    pub(super) name: &'static str,
    /// The affected host.
    pub(super) host: Host,
    pub(super) actions: &'static [Action],
}

/// Something that the operator does, and repeats until it succeeds.
///
/// In a text, `{host}` is the affected host's directory, `{member}` its member's number, `{peer}` its peer
/// address, `{4}` the number of the member on host 4, and `{group}` the option `--cluster ID` after a
/// recovery or a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// A command through another running member, if there is one.
    Run(&'static str),
    /// A command with the affected member's configuration.
    Local(&'static str),
    /// A command that refuses to overwrite the path in the second field, so the operator first deletes what
    /// is there.
    Pki(&'static str, &'static str),
    /// `member add`, and the revocation of any token that an interrupted attempt has left.
    Invite,
    /// `member transfer-leader`, until the affected member leads.
    Lead,
    /// `recover --yes`.
    Recover,
    /// `backup restore`.
    Restore,
    /// Shell commands on files.
    Shell(&'static str),
    /// Writes the member's configuration.
    Configure(Config),
    /// Installs a program for the next start.
    Install(Release),
    /// Starts the member, and waits until it has applied an entry. A new member has then only begun to catch
    /// up.
    Start,
    /// Waits until the member has applied the first part of the [`Traffic::Backlog`]. That may take no time,
    /// so kills come only after it.
    Replay,
    /// Sends SIGTERM, and waits for the exit.
    Stop,
    /// Stops every member.
    StopAll,
    /// Gives the member up: it is killed if it runs, and never started again.
    Abandon,
    Await(Condition),
    Clients(Traffic),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Config {
    Bootstrap,
    Voter,
    Learner,
    WithoutToken,
    Restored,
    NewAddress,
    /// The data directory is `{host}/moved`.
    MovedData,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Release {
    Previous,
    Current,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Condition {
    Healthy,
    Votes,
    OwnsNothing,
    /// Every member has this many master keys.
    Keys(usize),
    /// One master key encrypts all data keys.
    Rotated,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Traffic {
    /// Creates clusters with secrets.
    Populate,
    /// Starts the stream of creates.
    Write,
    /// Ends it, and lets all members catch up, so that a recovery or a restore may lose nothing.
    Pause,
    /// Lengthens the log, so that a new member replays it in several batches.
    Backlog,
}

impl Action {
    /// Whether this is a command that changes something, so that killing it matters.
    pub(super) fn is_command(self) -> bool {
        matches!(
            self,
            Self::Run(_)
                | Self::Local(_)
                | Self::Pki(..)
                | Self::Invite
                | Self::Lead
                | Self::Recover
                | Self::Restore
        )
    }

    /// Whether running members work on this, so that a kill during it differs from one before or after it.
    pub(super) fn involves_members(self) -> bool {
        matches!(
            self,
            Self::Run(_)
                | Self::Local(_)
                | Self::Invite
                | Self::Lead
                | Self::Start
                | Self::Stop
                | Self::StopAll
                | Self::Await(_)
        )
    }
}
