//! A service account's password, which an operator may change while the program runs.
//!
//! # Invariants
//! * One login at a time uses it, so a wrong password costs one failure, however many sessions need a token.
//! * Its file is read before each login. If Keystone refuses a new password, the one that last worked is
//!   tried, so the file can change before Keystone does.
//! * After a refusal no login is sent for a time that doubles, unless the file is written or touched.
//!   Keystone counts failures until the next success, and may lock the user after a few.

use std::{
    path::PathBuf,
    time::{Duration, SystemTime},
};

use tokio::{sync::Mutex, time::Instant};

use crate::{
    credentials::Secret,
    error::Error,
    rejection::{Cause, Rejection},
};

const FIRST_BACKOFF: Duration = Duration::from_secs(120);
const MAX_BACKOFF: Duration = Duration::from_secs(1800);
/// The backoff after a refusal of the right password, which does not count towards a lockout.
const HARMLESS_BACKOFF: Duration = Duration::from_secs(10);
/// A change of the password also revokes the tokens that are issued later in the same second.
const REVOKED_SECOND: Duration = Duration::from_secs(1);

/// The password of one user. All accounts of that user should share it.
#[derive(Debug)]
pub struct Password {
    first: Secret,
    file: Option<PathBuf>,
    attempts: Mutex<Attempts>,
}

#[derive(Debug, Default)]
struct Attempts {
    accepted: Option<Secret>,
    refusal: Option<Refusal>,
}

#[derive(Debug)]
struct Refusal {
    of: Reading,
    rejection: Rejection,
    backoff: Duration,
    until: Instant,
}

/// The configured password at one time.
#[derive(Debug, PartialEq, Eq)]
struct Reading {
    secret: Secret,
    modified: Option<SystemTime>,
}

impl PartialEq for Password {
    fn eq(&self, other: &Self) -> bool {
        self.first == other.first && self.file == other.file
    }
}

impl Eq for Password {}

impl Password {
    /// `file` is the one that `first` was read from, if any.
    pub fn new(first: Secret, file: Option<PathBuf>) -> Self {
        // A pipe can be read only once.
        let file = file.filter(|file| file.is_file());
        Self { first, file, attempts: Mutex::default() }
    }

    /// Returns the password as it was configured at the start.
    pub const fn first(&self) -> &Secret {
        &self.first
    }

    pub(crate) fn refused(&self, user: &str, message: &str) -> Rejection {
        Rejection { user: user.to_owned(), cause: Cause::of_message(message, self.file.clone()) }
    }

    /// `None` while the file is missing or empty, as in the middle of its replacement.
    fn read_file(&self) -> Option<Reading> {
        let file = self.file.as_ref()?;
        let modified = file.metadata().and_then(|metadata| metadata.modified()).ok();
        let text = input::read_password(file).ok().filter(|text| !text.is_empty())?;
        Some(Reading { secret: Secret::new(text.to_string()), modified })
    }

    /// Calls `log_in` with the password that is most likely to work. It must fail with [`Error::Credentials`]
    /// if Keystone refuses that.
    pub(crate) async fn try_with<T, F>(&self, user: &str, log_in: impl Fn(Secret) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let mut attempts = self.attempts.lock().await;
        let reading = self.read_file().unwrap_or_else(|| Reading {
            secret: attempts.accepted.clone().unwrap_or_else(|| self.first.clone()),
            modified: None,
        });
        if reading.secret == Secret::new("") {
            // Keystone has no empty passwords, so the login would only count towards a lockout.
            return Err(Error::Rejected(self.refused(user, "")));
        }
        let earlier = attempts.refusal.as_ref().filter(|refusal| refusal.of == reading);
        if let Some(refusal) = earlier.filter(|refusal| Instant::now() < refusal.until) {
            return Err(Error::Rejected(refusal.rejection.clone()));
        }
        let last_backoff = earlier.map(|refusal| refusal.backoff);
        let former = attempts.accepted.clone().filter(|accepted| *accepted != reading.secret);
        if former.is_some() {
            tokio::time::sleep(REVOKED_SECOND).await;
        }
        let mut rejection = self.refused(user, "");
        for candidate in [Some(reading.secret.clone()), former].into_iter().flatten() {
            match log_in(candidate.clone()).await {
                Ok(token) => {
                    *attempts = Attempts { accepted: Some(candidate), refusal: None };
                    return Ok(token);
                }
                Err(Error::Credentials(message)) => rejection = self.refused(user, &message),
                Err(error) => return Err(error),
            }
            if !matches!(rejection.cause, Cause::Password { .. }) {
                // Keystone names another cause only for the right password.
                attempts.accepted = Some(candidate);
                break;
            }
        }
        let backoff = if matches!(rejection.cause, Cause::Password { .. }) {
            // The former password would only add a failure to each retry.
            attempts.accepted.take_if(|accepted| *accepted != reading.secret);
            last_backoff.map_or(FIRST_BACKOFF, |last| (last * 2).clamp(FIRST_BACKOFF, MAX_BACKOFF))
        } else {
            HARMLESS_BACKOFF
        };
        tracing::warn!(error = %rejection, retry_after_s = backoff.as_secs(), "a login has failed");
        let until = Instant::now() + backoff;
        attempts.refusal = Some(Refusal { of: reading, rejection: rejection.clone(), backoff, until });
        drop(attempts);
        Err(Error::Rejected(rejection))
    }
}
