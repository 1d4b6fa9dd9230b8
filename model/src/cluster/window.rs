//! Maintenance windows, with which a cluster opts into [fleet upgrades](crate::catalog::fleet).

/// The label, such as `Sat-Sun 22:00-04:00` or, for every day, `02:00-05:00`. Times are UTC, and the days are
/// those on which it opens.
pub const LABEL: &str = "maintenance_window";

const DAYS: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
const DAY_MINUTES: u64 = 24 * 60;
const SHORTEST_MINUTES: u64 = 60;
/// No upgrade starts in this last part of a window.
const CLOSING_MS: u64 = 30 * 60_000;
/// The first day of Unix time.
const THURSDAY: u64 = 3;

/// A weekly period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    /// Monday is 0.
    first_day: u64,
    days: u64,
    start_minute: u64,
    minutes: u64,
}

fn day(name: &str) -> Option<u64> {
    (0..).zip(DAYS).find_map(|(number, day)| name.eq_ignore_ascii_case(day).then_some(number))
}

fn two_digits(text: &str) -> Option<u64> {
    // `parse` accepts a plus sign.
    if text.len() != 2 || text.starts_with('+') {
        return None;
    }
    text.parse().ok()
}

fn minute(time: &str) -> Option<u64> {
    let (hours, minutes) = time.split_once(':')?;
    let hours = two_digits(hours)?;
    let minutes = two_digits(minutes)?;
    let minute = hours * 60 + minutes;
    (minutes < 60 && minute <= DAY_MINUTES).then_some(minute)
}

/// Parses `HH:MM-HH:MM` into two minutes of the day. Only the end may be `24:00`.
fn period(times: &str) -> Option<(u64, u64)> {
    let (start, end) = times.trim().split_once('-')?;
    let start = minute(start)?;
    let end = minute(end)?;
    (start < DAY_MINUTES).then_some((start, end))
}

impl Window {
    /// Parses the label. Apply does so too, so a further form needs a gate.
    pub fn parse(text: &str) -> Option<Self> {
        Self::read(text).ok()
    }

    /// Like [`Self::parse`]. The error completes "must be".
    pub fn read(text: &str) -> Result<Self, &'static str> {
        if text.contains([',', ';']) {
            return Err(
                "one period without a list; write several days as a range, such as Sat-Sun 22:00-04:00",
            );
        }
        if text.rsplit_once(':').is_some_and(|(_, rest)| rest.contains(char::is_alphabetic)) {
            return Err("without a time zone or another word after its times, which are always UTC, such \
                        as Sat 22:00-04:00");
        }
        let (days, times) = text.trim().split_once(' ').unwrap_or(("mon-sun", text.trim()));
        let (first, last) = days.split_once('-').unwrap_or((days, days));
        let (start_minute, end) = period(times)
            .ok_or("of the form [DAY[-DAY] ]HH:MM-HH:MM, such as 02:00-05:00 or Sat-Sun 22:00-04:00")?;
        let (first_day, last_day) = day(first)
            .zip(day(last))
            .ok_or("on days that are written Mon, Tue, Wed, Thu, Fri, Sat or Sun")?;
        let minutes = if end < start_minute { end + DAY_MINUTES - start_minute } else { end - start_minute };
        if minutes < SHORTEST_MINUTES {
            return Err("at least an hour long");
        }
        let days = (last_day + 7 - first_day) % 7 + 1;
        Ok(Self { first_day, days, start_minute, minutes })
    }

    /// Whether it is open at this time.
    pub fn contains(self, unix_ms: u64) -> bool {
        // Counted from an opening, so that a window across midnight belongs to one day.
        let minute = unix_ms / 60_000 + (THURSDAY + 7 - self.first_day + 7) * DAY_MINUTES - self.start_minute;
        minute % DAY_MINUTES < self.minutes && (minute / DAY_MINUTES) % 7 < self.days
    }

    /// Whether an upgrade may start at this time.
    pub fn admits(self, unix_ms: u64) -> bool {
        (0..=CLOSING_MS).step_by(60_000).all(|ahead_ms| self.contains(unix_ms.saturating_add(ahead_ms)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Saturday, 2 January 2027, 00:00 UTC.
    const SATURDAY_MS: u64 = 1_798_848_000_000;

    #[test]
    fn a_window_belongs_to_the_day_on_which_it_opens_and_closes_early() {
        let admits = |text, minute: u64| Window::parse(text).unwrap().admits(SATURDAY_MS + minute * 60_000);
        let hours = [1, 21, 22, 27, 28, 46, 51, 70];
        assert_eq!(
            hours.map(|hour| admits("Sat-Sun 22:00-04:00", hour * 60)),
            [false, false, true, true, false, true, true, false]
        );
        assert_eq!(
            [119, 120, 149, 150].map(|minute| admits("02:00-03:00", minute)),
            [false, true, true, false]
        );
        assert_eq!(
            [0, 24, 48, 72].map(|hour| admits("sun-mon 00:00-24:00", hour * 60)),
            [false, true, true, false]
        );
        assert!(admits("00:00-24:00", 24 * 60 - 1));
    }

    #[test]
    fn other_texts_are_refused_with_their_cause() {
        for (cause, texts) in [
            ("HH:MM", &["", "Sat", "banana", "2:00-4:00", "24:00-02:00", "02:60-05:00", "02:00 - 05:00"][..]),
            ("an hour", &["02:00-02:59", "02:00-02:00"]),
            ("Mon, Tue", &["Sa 02:00-04:00", "Saturday 02:00-04:00"]),
            ("time zone", &["02:00-04:00 CET", "Sat 22:00-04:00 UTC", "02:00-04:00Z"]),
            ("as a range", &["Sat,Sun 22:00-04:00", "Sat, Sun 22:00-04:00"]),
        ] {
            for text in texts {
                assert!(Window::read(text).unwrap_err().contains(cause), "{text}");
            }
        }
    }
}
