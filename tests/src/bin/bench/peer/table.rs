//! Renders the measurements next to Magnum's recorded figures and the goals.

use super::{
    CONNECTIONS,
    recorded::{Kind, MEMORY, Recorded},
};
use crate::measure::Measured;

/// One load.
#[derive(Debug)]
pub(super) struct Row {
    pub(super) kind: Kind,
    pub(super) connections: u32,
    pub(super) measured: Measured,
}

impl Row {
    pub(super) fn cpu_ms(&self) -> f64 {
        self.measured.cpu_us / 1000.0
    }

    /// Returns the factor by which CPU time per request is below the lowest recorded figure.
    fn multiple(&self) -> Option<f64> {
        Some(Recorded::of(self.kind)?.cpu_ms.0 / self.cpu_ms().max(f64::MIN_POSITIVE))
    }
}

/// Renders the loads as Markdown.
pub(super) fn markdown(rows: &[Row], (idle, loaded): (u64, u64)) -> String {
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let mut text = format!(
        "Three members with tokens of a real Keystone, everything on the same {cores} cores. In the columns \
         \"recorded\": Magnum 23.0.0 (two API workers, one conductor, MariaDB, RabbitMQ, Keystone) on \
         another machine of two cores, 2026-11-20. CPU time covers all three members (recorded: the API \
         and, for clusters, the conductor), and a cluster counts until it is complete.\n\n| request | \
         connections | req/s recorded | req/s | p50 ms recorded | p50 ms | p99 ms | CPU ms per request \
         recorded | CPU ms per request | less CPU | errors |\n|{}\n",
        "---|".repeat(11)
    );
    for row in rows {
        text.push_str(&line(row));
    }
    let (recorded_idle, recorded_loaded) = MEMORY;
    text.push_str(&format!(
        "\nMemory of the three members: {idle} MiB idle, {loaded} MiB after the loads; recorded for \
         Magnum's processes: {recorded_idle} MiB idle, {recorded_loaded} MiB after load.\n"
    ));
    text
}

fn line(row: &Row) -> String {
    let recorded = Recorded::of(row.kind);
    let place = CONNECTIONS.iter().position(|connections| *connections == row.connections);
    let rate = recorded.zip(place).and_then(|(recorded, place)| recorded.rate.get(place).copied().flatten());
    let p50 = recorded.filter(|_| row.connections == 16).map(|recorded| recorded.p50_ms);
    let cpu = recorded.map(|recorded| match recorded.cpu_ms {
        (from, to) if from < to => format!("{from} to {to}"),
        (from, _) => from.to_string(),
    });
    let text = |value: Option<f64>| value.map_or("-".to_owned(), |value| value.to_string());
    let Measured { rate: ours, p50: ours_p50, p99, errors, .. } = &row.measured;
    format!(
        "| {} | {} | {} | {ours:.0} | {} | {ours_p50:.2} | {p99:.1} | {} | {:.3} | {} | {errors} |\n",
        row.kind.words(),
        row.connections,
        text(rate),
        text(p50),
        cpu.unwrap_or_else(|| "-".to_owned()),
        row.cpu_ms(),
        row.multiple().map_or("-".to_owned(), |multiple| format!("{multiple:.0} ×")),
    )
}

/// Renders each goal and its result as Markdown. A miss does not fail the benchmark.
pub(super) fn goals(rows: &[Row], (idle, loaded): (u64, u64)) -> String {
    let mut text = "| measure | connections | goal | reached | |\n|---|---|---|---|---|\n".to_owned();
    for row in rows {
        if let Some((goal, reached)) =
            Recorded::of(row.kind).and_then(|recorded| recorded.goal).zip(row.multiple())
        {
            let words = row.kind.words();
            let met = word(reached >= goal);
            let connections = row.connections;
            text.push_str(&format!(
                "| CPU of {words} | {connections} | {goal:.0} × less than recorded | {reached:.0} × | {met} \
                 |\n"
            ));
        }
    }
    for (when, memory) in [("idle", idle), ("after the loads", loaded)] {
        let most = MEMORY.0;
        let met = word(memory < most);
        text.push_str(&format!(
            "| memory of three members, {when} | | less than {most} MiB | {memory} MiB | {met} |\n"
        ));
    }
    text
}

pub(super) fn word(met: bool) -> &'static str {
    if met { "met" } else { "MISSED" }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(kind: Kind, connections: u32, cpu_us: f64) -> Row {
        let measured = Measured {
            requests: 1,
            rate: 100.0,
            errors: 0,
            p50: 1.0,
            p99: 2.0,
            cpu_us,
            generator_us: 1.0,
            mib: 1,
        };
        Row { kind, connections, measured }
    }

    #[test]
    fn goals_use_the_lowest_recorded_figure() {
        let last = |row: Row| {
            goals(&[row], (1, 1))
                .lines()
                .nth(2)
                .unwrap_or_default()
                .rsplit("| ")
                .next()
                .unwrap_or_default()
                .to_owned()
        };
        assert_eq!(last(row(Kind::Get, 16, 100.0)), "met |");
        assert_eq!(last(row(Kind::Get, 1, 101.0)), "MISSED |");
        assert_eq!(last(row(Kind::List, 64, 361.0)), "MISSED |");
        assert_eq!(last(row(Kind::MakeTemplate, 64, 1_119.0)), "met |");
        // A cluster has no goal: the next line is of memory.
        assert_eq!(last(row(Kind::MakeCluster, 64, 1e9)), "met |");
        assert!(goals(&[], (784, 785)).contains("| less than 785 MiB | 785 MiB | MISSED |"));
    }

    #[test]
    fn recorded_figures_appear_at_their_load() {
        let text =
            markdown(&[row(Kind::MakeCluster, 16, 1000.0), row(Kind::MakeCluster, 64, 1000.0)], (1, 2));
        assert!(
            text.contains("| POST cluster | 16 | 7.4 | 100 | 1330 | 1.00 | 2.0 | 375 | 1.000 | 375 × | 0 |"),
            "{text}"
        );
        assert!(text.contains("| POST cluster | 64 | - | 100 | - |"), "{text}");
    }
}
