//! Fuzzes the policy language: expressions against their truth tables, arbitrary words, and graphs of rules.
//!
//! For a long run, set `PROPTEST_CASES` and `PROPTEST_RNG_SEED`.

use proptest::{collection::vec, prelude::*, sample::select, test_runner::RngSeed};
use serde_json::{Map, Value};

use super::{Caller, Check, Context, DEPTH, File, Policy, Target, cost::CHECKS_MAX, parse};

const ROLES: [&str; 3] = ["a", "b", "c"];
const WORDS: &[&str] = &[
    " ", " ", " ", "\n", "(", ")", " and ", " or ", "not ", "@", "!", ":", ": ", "role:a", "rule:a", "http",
    "is_admin", "True", "%", "%(", "%(id)s", "'", "\"", "\\", "[", "]", ",", "- ", "&a ", "*a", "#", ".",
    "é", "\u{2003}",
];

#[derive(Clone, Debug)]
struct Expression {
    text: String,
    /// 0 for `or`, 1 for `and`, 2 for everything that binds tighter.
    precedence: u8,
    /// Bit `n` is the result for the caller whose roles are the bits of `n`.
    truth: u8,
}

impl Expression {
    fn operand(&self, precedence: u8) -> String {
        if self.precedence < precedence { format!("({})", self.text) } else { self.text.clone() }
    }
}

fn expression() -> impl Strategy<Value = Expression> {
    let leaves = vec![
        ("@", 0xff),
        ("!", 0),
        ("role:a", 0xaa),
        ("role:B", 0xcc),
        ("roles:c", 0xf0),
        ("'x':x", 0xff),
        ("user_id:%(id)s", 0),
    ];
    select(leaves)
        .prop_map(|(text, truth)| Expression { text: text.to_owned(), precedence: 2, truth })
        .prop_recursive(5, 16, 2, |inner| {
            (inner.clone(), inner, 0..4).prop_map(|(left, right, operator)| {
                let (text, precedence, truth) = match operator {
                    0 => (format!("{} or {}", left.text, right.text), 0, left.truth | right.truth),
                    1 => (
                        format!("{}\tAND {}", left.operand(1), right.operand(1)),
                        1,
                        left.truth & right.truth,
                    ),
                    2 => (format!("not {}", left.operand(2)), 2, !left.truth),
                    _ => (format!("( {})", left.text), 2, left.truth),
                };
                Expression { text, precedence, truth }
            })
        })
}

fn evaluate(check: &Check, roles: u8) -> Option<bool> {
    let roles = ROLES
        .iter()
        .enumerate()
        .filter(|(bit, _)| (roles >> bit) & 1 == 1)
        .map(|(_, role)| (*role).to_owned())
        .collect();
    let rules = Policy { rules: Default::default(), warnings: Vec::new() };
    let caller = Caller { roles, ..Caller::default() };
    check.holds(
        &Context {
            caller: &caller,
            target: &Target::default(),
            of_admin: false,
            rules: &rules.rules,
            open: false,
        },
        DEPTH,
    )
}

fn height(check: &Check) -> usize {
    match check {
        Check::Not(inner) => 1 + height(inner),
        Check::All(checks) | Check::Any(checks) => 1 + checks.iter().map(height).max().unwrap_or(0),
        _ => 1,
    }
}

/// Walks all references without short-circuiting, and returns the remaining budget; `None` if it runs out.
fn walk(policy: &Policy, rule: &str, depth: usize, budget: u64) -> Option<u64> {
    let references =
        super::check::find(&policy.rules, rule).filter(|_| depth > 0).map(Check::refers).unwrap_or_default();
    references
        .into_iter()
        .try_fold(budget, |budget, next| walk(policy, next, depth - 1, budget.checked_sub(1)?))
}

/// A policy file with a chain of rules, each referring to the next up to three times. The last one ends the
/// chain or closes a cycle.
fn rule_graph() -> impl Strategy<Value = String> {
    let last = select(vec!["!", "rule:missing", "rule:r0"]);
    let fallback = select(vec!["!", "rule:r0", "rule:missing or rule:missing"]);
    (vec(1..4_usize, 1..DEPTH + 4), last, fallback).prop_map(|(widths, last, fallback)| {
        let link = |(number, width): (usize, &usize)| {
            (format!("r{number}"), vec![format!("rule:r{}", number + 1); *width].join(" or "))
        };
        let ends =
            [(format!("r{}", widths.len()), last.to_owned()), ("default".to_owned(), fallback.to_owned())];
        let rules: Map<String, Value> =
            widths.iter().enumerate().map(link).chain(ends).map(|(name, rule)| (name, rule.into())).collect();
        Value::Object(rules).to_string()
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn expressions_match_their_truth_tables_and_round_trip(expression in expression()) {
        let check = parse::text(&expression.text, &mut Vec::new()).unwrap();
        for roles in 0..8 {
            prop_assert_eq!(evaluate(&check, roles), Some((expression.truth >> roles) & 1 == 1), "roles {:03b}", roles);
        }
        prop_assert_eq!(parse::text(&check.to_string(), &mut Vec::new()), Ok(check));
    }

    #[test]
    fn arbitrary_input_gives_an_error_or_a_bounded_check(words in vec(select(WORDS), 0..10), nesting in prop_oneof![Just(0), 0..200_usize]) {
        let text = format!("{}{}{}", "not (".repeat(nesting), words.concat(), ")".repeat(nesting));
        if let Ok(check) = parse::text(&text, &mut Vec::new()) {
            prop_assert!(height(&check) <= 2 * parse::DEPTH + 1 && check.to_string().len() <= 2 * text.len() + 1, "{}", check);
            prop_assert!(evaluate(&check, 1).is_some());
        }
        if let Err(error) = File::parse(&format!("a: {text}")) {
            prop_assert!(error.to_string().len() < 1000, "{}", error);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn an_accepted_policy_is_cheap_to_evaluate(file in rule_graph()) {
        if let Ok(policy) = Policy::with_file(&file) {
            for rule in ["r0", "default"] {
                prop_assert!(walk(&policy, rule, DEPTH, CHECKS_MAX).is_some(), "{}", rule);
                prop_assert!(!policy.allows(&Caller::default(), rule, &Target::default()));
            }
        }
    }
}
