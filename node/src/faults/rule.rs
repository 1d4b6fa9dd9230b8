//! The syntax of a fault rule: `point=action@hit`.

use std::str::FromStr;

/// The action at a fault point.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// The task panics.
    Panic,
    /// SIGKILL to this process.
    Kill,
    /// SIGSTOP to this process; the harness resumes it.
    Stop,
    /// The response is discarded.
    Lost,
    /// An action in the syntax of the `fail` crate.
    Other(String),
}

impl Action {
    /// Returns the action's keyword.
    pub fn word(&self) -> &str {
        match self {
            Self::Panic => "panic",
            Self::Kill => "kill",
            Self::Stop => "stop",
            Self::Lost => "lost",
            Self::Other(words) => words,
        }
    }
}

/// One fault rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    /// The point's name.
    pub point: String,
    /// The action to trigger.
    pub action: Action,
    /// The hit that triggers it, counted from 1.
    pub time: u64,
    /// Whether later hits trigger it too.
    pub always: bool,
}

impl FromStr for Rule {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = || format!("{text:?} is not a rule such as step::call::after=kill@2");
        let (point, what) = text.split_once('=').ok_or_else(wrong)?;
        let (word, when) = what.split_once('@').unwrap_or((what, "1"));
        let (time, always) = when.strip_suffix('+').map_or((when, false), |time| (time, true));
        let time = time.parse().ok().filter(|time| *time > 0).ok_or_else(wrong)?;
        let action = match word {
            "panic" => Action::Panic,
            "kill" => Action::Kill,
            "stop" => Action::Stop,
            "lost" => Action::Lost,
            "" => return Err(wrong()),
            _ => Action::Other(what.to_owned()),
        };
        Ok(Self { point: point.to_owned(), action, time, always })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(text: &str) -> (String, Action, u64, bool) {
        let rule: Rule = text.parse().unwrap();
        (rule.point, rule.action, rule.time, rule.always)
    }

    #[test]
    fn fault_rules_are_parsed() {
        assert_eq!(rule("a::b::c=kill"), ("a::b::c".to_owned(), Action::Kill, 1, false));
        assert_eq!(rule("a::b::c=lost@3+"), ("a::b::c".to_owned(), Action::Lost, 3, true));
        assert_eq!(rule("planted::x=return").1, Action::Other("return".to_owned()));
        for text in ["a", "a=", "a=kill@0", "a=kill@x"] {
            assert!(text.parse::<Rule>().is_err(), "{text}");
        }
    }
}
