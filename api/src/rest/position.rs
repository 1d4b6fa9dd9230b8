//! The parameter `position` of a link to the next page: the place that its marker had in the order.
//!
//! A marker alone names an object, which may be renamed or deleted before the link is followed.

use super::page::Key;
use crate::error::Error;

/// A row's place in the order: its sort value, and its serial to break a tie.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    pub(super) key: Key,
    pub(super) serial: u64,
}

/// Returns `MARKER.SORT_KEY.SERIAL.VALUE`, unless the value would make the link too long for a proxy.
pub(super) fn format(marker: &str, sort_key: &str, position: &Position) -> Option<String> {
    let Position { key, serial } = position;
    let value = match key {
        Key::None => String::new(),
        Key::Number(number) => format!("n{number}"),
        Key::Text(text) => format!("t{text}"),
    };
    (value.len() <= 1024).then(|| format!("{marker}.{sort_key}.{serial}.{value}"))
}

/// Returns `None` if the client has put another marker or order into the link, which then decides.
pub(super) fn parse(text: &str, marker: Option<&str>, sort_key: &str) -> Result<Option<Position>, Error> {
    let invalid = || Error::invalid("position must be taken unchanged from the link `next`");
    let [own_marker, own_sort_key, serial, value] = Vec::from_iter(text.splitn(4, '.'))[..] else {
        return Err(invalid());
    };
    let key = match value.split_at_checked(1) {
        None if value.is_empty() => Key::None,
        Some(("n", number)) => Key::Number(number.parse().map_err(|_| invalid())?),
        Some(("t", text)) => Key::from(text),
        _ => return Err(invalid()),
    };
    let serial = serial.parse().ok().filter(|serial| *serial < u64::MAX).ok_or_else(invalid)?;
    if marker != Some(own_marker) || sort_key != own_sort_key {
        return Ok(None);
    }
    Ok(Some(Position { key, serial }))
}
