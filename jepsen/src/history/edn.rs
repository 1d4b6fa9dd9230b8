//! Formats events as Jepsen's EDN, one map per line.
//!
//! Values of independent objects are `[key value]` tuples, as Knossos' independent checker expects. There are
//! no floats.

use std::fmt::Debug;

use super::{Event, Process, Value};

/// Formats an event, without a newline.
pub(super) fn line(Event { index, time, line }: &Event) -> String {
    let process =
        if let Process::Client(number) = line.process { number.to_string() } else { keyword(line.process) };
    let value = match &line.value {
        Value::Nil => "nil".to_owned(),
        Value::Number(number) => number.to_string(),
        Value::Swap(from, to) => format!("[{from} {to}]"),
        Value::Text(words) => text(words),
    };
    let value = if let Some(key) = &line.key { format!("[{} {value}]", text(key)) } else { value };
    let [node, error] = [&line.member, &line.error].map(|words| words.as_deref().map(text));
    let [revision, expect, served] =
        [line.revision, line.expect, line.served].map(|number| number.map(|number| number.to_string()));
    let optional =
        [("node", node), ("revision", revision), ("expect", expect), ("served", served), ("error", error)];
    let optional: String =
        optional.into_iter().filter_map(|(name, value)| Some(format!(" :{name} {}", value?))).collect();
    let kind = keyword(line.kind);
    let f = keyword(line.f);
    format!("{{:index {index} :time {time} :type {kind} :process {process} :f {f} :value {value}{optional}}}")
}

/// Jepsen's keywords are the names of the variants.
fn keyword(variant: impl Debug) -> String {
    format!(":{variant:?}").to_lowercase()
}

/// Clojure reads JSON's escapes.
fn text(words: &str) -> String {
    serde_json::Value::from(words).to_string()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::history::{Draft, Kind, Verb};

    #[test]
    fn cas_uses_the_knossos_format() {
        let key: Arc<str> = "bay-7".into();
        let mut draft = Draft::new(Kind::Ok, Process::Client(3), Verb::Cas, Value::Swap(4, 9)).on(&key);
        draft.revision = Some(812);
        draft.member = Some("n2".into());
        let event = Event { index: 1, time: 9_811_220, line: draft };
        assert_eq!(
            line(&event),
            r#"{:index 1 :time 9811220 :type :ok :process 3 :f :cas :value ["bay-7" [4 9]] :node "n2" :revision 812}"#
        );
    }

    #[test]
    fn strings_are_escaped() {
        let draft =
            Draft::new(Kind::Info, Process::Nemesis, Verb::Break, Value::Text("a \"b\"\\\n\u{1}".into()));
        let event = Event { index: 0, time: 0, line: draft };
        assert_eq!(
            line(&event),
            r#"{:index 0 :time 0 :type :info :process :nemesis :f :break :value "a \"b\"\\\n\u0001"}"#
        );
    }
}
