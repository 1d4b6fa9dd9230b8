//! Compares the results with their goals.
//!
//! A goal is not an invariant: a miss is reported but does not fail the benchmark.

/// A result with its goal.
#[derive(Debug)]
pub(crate) struct Goal {
    measure: String,
    reached: f64,
    bound: f64,
    /// Whether the bound is a minimum.
    at_least: bool,
    unit: &'static str,
    is_skipped: bool,
}

impl Goal {
    pub(crate) fn at_least(measure: impl Into<String>, reached: f64, bound: f64, unit: &'static str) -> Self {
        Self { measure: measure.into(), reached, bound, at_least: true, unit, is_skipped: false }
    }

    pub(crate) fn at_most(measure: impl Into<String>, reached: f64, bound: f64, unit: &'static str) -> Self {
        Self { at_least: false, ..Self::at_least(measure, reached, bound, unit) }
    }

    /// Marks a goal whose measurement cannot run on this machine.
    pub(crate) fn skipped(self) -> Self {
        Self { is_skipped: true, ..self }
    }

    fn line(&self) -> String {
        let Self { measure, reached, bound, at_least, unit, .. } = self;
        let (sign, met) = if *at_least { ('≥', reached >= bound) } else { ('≤', reached <= bound) };
        if self.is_skipped {
            return format!("| {measure} | {sign} {bound} {unit} | | SKIPPED |\n");
        }
        format!(
            "| {measure} | {sign} {bound} {unit} | {reached:.2} | {} |\n",
            if met { "met" } else { "MISSED" }
        )
    }
}

/// Renders each goal and its result as Markdown.
pub(crate) fn markdown(goals: &[Goal]) -> String {
    "| Measure | Goal | Reached | |\n|---|---|---|---|\n".to_owned()
        + &goals.iter().map(Goal::line).collect::<String>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_goal_is_met_at_its_bound_and_missed_without_a_result() {
        assert_eq!(Goal::at_least("rate", 3.0, 3.0, "×").line(), "| rate | ≥ 3 × | 3.00 | met |\n");
        assert_eq!(Goal::at_most("time", 20.5, 20.0, "ms").line(), "| time | ≤ 20 ms | 20.50 | MISSED |\n");
        assert!(Goal::at_least("rate", f64::NAN, 3.0, "×").line().contains("MISSED"));
        assert_eq!(
            Goal::at_most("time", 0.0, 20.0, "ms").skipped().line(),
            "| time | ≤ 20 ms | | SKIPPED |\n"
        );
    }
}
