//! Maintenance windows, with which a cluster opts into [fleet upgrades](crate::catalog::fleet).

/// The label, such as `Sat-Sun 22:00-04:00` or, for every day, `02:00-05:00`. Times are UTC, and the days are those on which it opens.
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

fn minute(time: &str) -> Option<u64> {
    let number = |digits: &str| digits.parse::<u64>().ok().filter(|_| digits.len() == 2 && !digits.starts_with('+'));
    let (hours, minutes) = time.split_once(':')?;
    Some(number(hours)? * 60 + number(minutes).filter(|minutes| *minutes < 60)?).filter(|minute| *minute <= DAY_MINUTES)
}

impl Window {
    /// Parses the label. A window lasts at least an hour.
    pub fn parse(text: &str) -> Option<Self> {
        let (days, times) = text.trim().split_once(' ').unwrap_or(("mon-sun", text.trim()));
        let ((first, last), (start, end)) = (days.split_once('-').unwrap_or((days, days)), times.trim().split_once('-')?);
        let (first_day, start_minute, end) = (day(first)?, minute(start).filter(|start| *start < DAY_MINUTES)?, minute(end)?);
        let minutes = if end < start_minute { end + DAY_MINUTES - start_minute } else { end - start_minute };
        (minutes >= SHORTEST_MINUTES).then_some(Self { first_day, days: (day(last)? + 7 - first_day) % 7 + 1, start_minute, minutes })
    }

    fn contains(self, unix_ms: u64) -> bool {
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
        assert_eq!(hours.map(|hour| admits("Sat-Sun 22:00-04:00", hour * 60)), [false, false, true, true, false, true, true, false]);
        assert_eq!([119, 120, 149, 150].map(|minute| admits("02:00-03:00", minute)), [false, true, true, false]);
        assert_eq!([0, 24, 48, 72].map(|hour| admits("sun-mon 00:00-24:00", hour * 60)), [false, true, true, false]);
        assert!(admits("00:00-24:00", 24 * 60 - 1));
    }

    #[test]
    fn other_texts_are_refused() {
        for text in
            ["", "Sat", "02:00-02:59", "02:00-02:00", "2:00-4:00", "24:00-02:00", "02:60-05:00", "Sa 02:00-04:00", "02:00-04:00 CET"]
        {
            assert_eq!(Window::parse(text), None, "{text}");
        }
    }
}
