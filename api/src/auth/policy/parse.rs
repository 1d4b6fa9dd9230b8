//! Parses the oslo.policy check language into a [`Check`].
//!
//! ```text
//! or    = and { "or" and }
//! and   = unary { "and" unary }
//! unary = "not" unary | "(" or ")" | check
//! check = "@" | "!" | kind ":" match
//! ```
//! Tokens are separated by whitespace. Parentheses count only at the start or end of a token, because inside
//! one they belong to `%(name)s`. `and` binds tighter than `or`. The empty string allows everything.
//!
//! As with oslo.policy, a single invalid check evaluates to false (so `not` before it yields true!) and
//! produces a warning. A syntax error invalidates the whole expression.

use super::check::{Check, Piece, Template};
use crate::rest::decode::literal;
use crate::rest::decode::value::Value;

/// The deepest nesting of parentheses and `not`.
pub(super) const DEPTH: usize = 64;

/// An invalid check expression.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum ParseError {
    /// A syntax error near this token.
    #[error("syntax error near {0:?}")]
    Near(String),
    /// A remote check with this scheme.
    #[error("remote checks ({0}:) are not supported")]
    Remote(String),
}

/// A token.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Word<'a> {
    Open,
    Close,
    And,
    Or,
    Not,
    Check(&'a str),
}

/// Parses an expression. Invalid single checks are appended to `invalid_checks`; a syntax error fails.
pub(super) fn text(text: &str, invalid_checks: &mut Vec<ParseError>) -> Result<Check, ParseError> {
    if text.trim().is_empty() {
        // Only the empty string is unconditional; whitespace alone is a typo.
        return if text.is_empty() { Ok(Check::Always) } else { Err(ParseError::Near(text.to_owned())) };
    }
    let words = words(text);
    let mut reader = Reader { words: &words, at: 0, invalid_checks };
    let check = reader.any(DEPTH)?;
    match reader.peek() {
        None => Ok(check),
        Some(word) => Err(near(Some(word))),
    }
}

/// Parses the legacy form: a list of alternatives, each a list of checks that must all hold.
pub(super) fn list(
    alternatives: &[Vec<String>],
    invalid_checks: &mut Vec<ParseError>,
) -> Result<Check, ParseError> {
    if alternatives.is_empty() {
        return Ok(Check::Always);
    }
    let mut any = Vec::new();
    for all in alternatives.iter().filter(|all| !all.is_empty()) {
        let checks =
            all.iter().map(|check| single_or_never(check, invalid_checks)).collect::<Result<Vec<_>, _>>()?;
        any.push(joined(checks, Check::All));
    }
    Ok(if any.is_empty() { Check::Never } else { joined(any, Check::Any) })
}

fn words(text: &str) -> Vec<Word<'_>> {
    let mut words = Vec::new();
    for word in text.split_whitespace() {
        let inner = word.trim_start_matches('(');
        words.extend(std::iter::repeat_n(Word::Open, word.len() - inner.len()));
        let bare = inner.trim_end_matches(')');
        match bare.to_ascii_lowercase().as_str() {
            "" => {}
            "and" => words.push(Word::And),
            "or" => words.push(Word::Or),
            "not" => words.push(Word::Not),
            _ => words.push(Word::Check(bare)),
        }
        words.extend(std::iter::repeat_n(Word::Close, inner.len() - bare.len()));
    }
    words
}

struct Reader<'a> {
    words: &'a [Word<'a>],
    at: usize,
    invalid_checks: &'a mut Vec<ParseError>,
}

impl<'a> Reader<'a> {
    fn peek(&self) -> Option<&'a Word<'a>> {
        self.words.get(self.at)
    }

    fn eat(&mut self, word: &Word<'_>) -> bool {
        let there = self.peek() == Some(word);
        self.at += usize::from(there);
        there
    }

    fn any(&mut self, depth: usize) -> Result<Check, ParseError> {
        let mut checks = vec![self.all(depth)?];
        while self.eat(&Word::Or) {
            checks.push(self.all(depth)?);
        }
        Ok(joined(checks, Check::Any))
    }

    fn all(&mut self, depth: usize) -> Result<Check, ParseError> {
        let mut checks = vec![self.unary(depth)?];
        while self.eat(&Word::And) {
            checks.push(self.unary(depth)?);
        }
        Ok(joined(checks, Check::All))
    }

    fn unary(&mut self, depth: usize) -> Result<Check, ParseError> {
        let word = self.peek();
        let depth = depth.checked_sub(1).ok_or_else(|| near(word))?;
        self.at += 1;
        match word {
            Some(Word::Not) => Ok(Check::Not(Box::new(self.unary(depth)?))),
            Some(Word::Open) => {
                let inner = self.any(depth)?;
                if self.eat(&Word::Close) { Ok(inner) } else { Err(near(self.peek())) }
            }
            Some(Word::Check(text)) => single_or_never(text, self.invalid_checks),
            other => Err(near(other)),
        }
    }
}

fn near(word: Option<&Word<'_>>) -> ParseError {
    ParseError::Near(match word {
        None => "the end".to_owned(),
        Some(Word::Open) => "(".to_owned(),
        Some(Word::Close) => ")".to_owned(),
        Some(Word::And) => "and".to_owned(),
        Some(Word::Or) => "or".to_owned(),
        Some(Word::Not) => "not".to_owned(),
        Some(Word::Check(text)) => (*text).to_owned(),
    })
}

fn joined(mut checks: Vec<Check>, join: impl FnOnce(Vec<Check>) -> Check) -> Check {
    match checks.pop() {
        Some(only) if checks.is_empty() => only,
        Some(last) => {
            checks.push(last);
            join(checks)
        }
        None => Check::Never,
    }
}

/// Parses a single check. A token without a colon evaluates to false.
fn single_or_never(text: &str, invalid_checks: &mut Vec<ParseError>) -> Result<Check, ParseError> {
    let quoted =
        text.len() >= 2 && ["'", "\""].iter().any(|quote| text.starts_with(quote) && text.ends_with(quote));
    let unread = || ParseError::Near(text.to_owned());
    match (text, text.split_once(':')) {
        ("@", _) => Ok(Check::Always),
        ("!", _) => Ok(Check::Never),
        _ if quoted => Err(unread()),
        (_, Some((kind, right))) => single(kind, right)?.ok_or_else(unread),
        (_, None) => {
            invalid_checks.push(unread());
            Ok(Check::Never)
        }
    }
}

/// Parses `kind:right`. Returns `None` if `right` has an invalid placeholder.
fn single(kind: &str, right: &str) -> Result<Option<Check>, ParseError> {
    match kind {
        "rule" => return Ok(Some(Check::Rule(right.to_owned()))),
        "http" | "https" => return Err(ParseError::Remote(kind.to_owned())),
        _ => {}
    }
    let Some(right) = template(right) else { return Ok(None) };
    let check = if kind == "role" {
        Check::Role(right)
    } else if let Some(left) = literally(kind) {
        Check::Literal(left, right)
    } else {
        Check::Caller(kind.split('.').map(str::to_owned).collect(), right)
    };
    Ok(Some(check))
}

/// Formats a Python literal as `str()` would. JSON's constants, which the literal parser accepts, are not
/// literals here.
fn literally(kind: &str) -> Option<String> {
    if matches!(kind, "true" | "false" | "null") {
        return None;
    }
    Some(match literal::parse(kind)? {
        Value::Text(text) => text,
        Value::Null => "None".to_owned(),
        Value::Bool(true) => "True".to_owned(),
        Value::Bool(false) => "False".to_owned(),
        Value::Integer(number) => number.to_string(),
        _ => return None,
    })
}

/// Parses placeholders: `%(name)s` is a target value and `%%` a percent sign. Any other `%` is invalid.
fn template(text: &str) -> Option<Template> {
    let mut pieces = Vec::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('%') {
        push(&mut pieces, before);
        if let Some(after) = after.strip_prefix('%') {
            push(&mut pieces, "%");
            rest = after;
            continue;
        }
        let (name, after) = after.strip_prefix('(')?.split_once(')')?;
        pieces.push(Piece::Value(name.to_owned()));
        rest = after.strip_prefix('s')?;
    }
    push(&mut pieces, rest);
    Some(Template(pieces))
}

fn push(pieces: &mut Vec<Piece>, text: &str) {
    match pieces.last_mut() {
        _ if text.is_empty() => {}
        Some(Piece::Text(last)) => last.push_str(text),
        _ => pieces.push(Piece::Text(text.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(rule: &str) -> String {
        text(rule, &mut Vec::new()).map_or_else(|error| error.to_string(), |check| check.to_string())
    }

    #[test]
    fn precedence_is_not_then_and_then_or() {
        assert_eq!(read("role:a or role:b and role:c"), "(role:a or (role:b and role:c))");
        assert_eq!(read("(role:a or role:b) and role:c"), "((role:a or role:b) and role:c)");
        assert_eq!(read("not role:a and NOT role:b"), "(not role:a and not role:b)");
        assert_eq!(read("(project_id:%(project_id)s)"), "project_id:%(project_id)s");
        assert_eq!(read(""), "@");
    }

    #[test]
    fn literals_are_written_as_python_writes_them() {
        assert_eq!(
            text("True:%(name)s", &mut Vec::new()).unwrap(),
            Check::Literal("True".to_owned(), template("%(name)s").unwrap())
        );
        assert_eq!(
            text("'Member':%(name)s", &mut Vec::new()).unwrap(),
            Check::Literal("Member".to_owned(), template("%(name)s").unwrap())
        );
        for name in ["is_admin", "true", "null"] {
            let rule = format!("{name}:True");
            assert_eq!(
                text(&rule, &mut Vec::new()).unwrap(),
                Check::Caller(vec![name.to_owned()], template("True").unwrap())
            );
        }
    }

    #[test]
    fn parse_errors_give_the_position() {
        for (rule, word) in [
            ("role:a role:b", "role:b"),
            ("role:a and", "the end"),
            ("(role:a", "the end"),
            ("role:a)", ")"),
            ("'text'", "text"),
            ("   ", "  "),
            ("role:%(x)d", "%(x)d"),
            ("http://policy.example.org/check", "not supported"),
        ] {
            let told = text(rule, &mut Vec::new()).unwrap_err().to_string();
            assert!(told.contains(word), "{rule}: {told}");
        }
        assert!(
            text(&"(".repeat(10_000), &mut Vec::new()).is_err()
                && text(&"not ".repeat(10_000), &mut Vec::new()).is_err()
        );
    }

    #[test]
    fn invalid_check_denies_and_is_reported() {
        let mut invalid_checks = Vec::new();
        assert_eq!(
            text("not admin or role:a", &mut invalid_checks).unwrap().to_string(),
            "(not ! or role:a)"
        );
        assert_eq!(invalid_checks, [ParseError::Near("admin".to_owned())]);
    }

    #[test]
    fn legacy_lists_are_alternatives_of_conjunctions() {
        let rule = |alternatives: &[&[&str]]| {
            let owned: Vec<Vec<String>> = alternatives
                .iter()
                .map(|all| all.iter().map(|check| (*check).to_owned()).collect())
                .collect();
            list(&owned, &mut Vec::new()).unwrap().to_string()
        };
        assert_eq!(rule(&[]), "@");
        assert_eq!(rule(&[&["role:a"], &["role:b", "role:c"]]), "(role:a or (role:b and role:c))");
        assert_eq!(rule(&[&[]]), "!");
    }
}
