//! Formats a plan: the members' loads before and after, then every move with its reason.
//!
//! `{plan}` explains all moves, `{plan:.20}` the first twenty of each kind. [`Plan::summary`] is one line for
//! the program's log.

use std::{collections::BTreeMap, fmt};

use model::{MemberId, ownership::Reason};

use super::{Choice, Ineligible, LeaseStatus, Load, MemberLoad, Move, Plan, Stuck, Unmet};

/// Cells of a bar at the mean share.
const BAR: u64 = 10;

/// The longest bar.
const BAR_MAX: u64 = 20;

impl Plan {
    /// Returns one line such as `assign 3 (lost 2, new 1), hand over 1 (drain 1), stuck 0`.
    pub fn summary(&self) -> String {
        format!(
            "assign {}, hand over {}, stuck {}",
            counted(&self.assign),
            counted(&self.handover),
            self.stuck.len()
        )
    }
}

fn counted(moves: &[Move]) -> String {
    let mut reasons: BTreeMap<&str, usize> = BTreeMap::new();
    for one in moves {
        *reasons.entry(one.reason.word()).or_default() += 1;
    }
    let words: Vec<String> = reasons.iter().map(|(reason, count)| format!("{reason} {count}")).collect();
    if words.is_empty() { "0".to_owned() } else { format!("{} ({})", moves.len(), words.join(", ")) }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let limit = f.precision().unwrap_or(usize::MAX);
        write_loads(f, &self.loads)?;
        if self.is_empty() {
            writeln!(f, "\nno moves")?;
        }
        section(f, "to assign now", &self.assign, limit, |one| one.line())?;
        section(f, "to hand over", &self.handover, limit, |one| one.line())?;
        section(f, "no eligible member", &self.stuck, limit, Stuck::to_string)?;
        section(f, "pins not honoured", &self.unmet, limit, Unmet::to_string)
    }
}

fn section<T>(
    f: &mut fmt::Formatter<'_>,
    title: &str,
    all: &[T],
    limit: usize,
    line: impl Fn(&T) -> String,
) -> fmt::Result {
    if all.is_empty() {
        return Ok(());
    }
    writeln!(f, "\n{title}: {}", all.len())?;
    for one in all.iter().take(limit) {
        writeln!(f, "  {}", line(one))?;
    }
    if all.len() > limit {
        writeln!(f, "  … and {} more", all.len() - limit)?;
    }
    Ok(())
}

/// Writes the members' loads as bars; `|` marks the mean.
fn write_loads(f: &mut fmt::Formatter<'_>, loads: &[MemberLoad]) -> fmt::Result {
    let total: Load = loads.iter().fold(Load::default(), |sum, member_load| Load {
        clusters: sum.clusters + member_load.after.clusters,
        work: sum.work + member_load.after.work,
    });
    let weight: u64 =
        loads.iter().filter(|member_load| member_load.accepts_clusters()).map(MemberLoad::weight).sum();
    writeln!(f, "member  zone        weight  bays            work            share of the mean")?;
    for member_load in loads {
        let share = member_load.after.work * weight.max(1) * 100 / (total.work * member_load.weight()).max(1);
        let bays = arrow(member_load.before.clusters, member_load.after.clusters);
        let work = arrow(member_load.before.work, member_load.after.work);
        let zone = if member_load.candidate.zone.is_empty() { "-" } else { &member_load.candidate.zone };
        let weight = member_load.weight();
        let whole = share / 100;
        let part = share % 100;
        let state = member_load.state();
        let line = format!(
            "{:<7} {zone:<11} {weight:>6}  {bays:<15} {work:<15} {} {whole}.{part:02} {state}",
            member_load.candidate.member.0,
            bar(share)
        );
        writeln!(f, "{}", line.trim_end())?;
    }
    Ok(())
}

fn arrow(before: u64, after: u64) -> String {
    if before == after { before.to_string() } else { format!("{before} -> {after}") }
}

fn bar(per_cent: u64) -> String {
    let full = (per_cent * BAR + 50) / 100;
    (0..BAR_MAX)
        .map(|at| {
            if at < full {
                '█'
            } else if at == BAR {
                '|'
            } else {
                '·'
            }
        })
        .collect()
}

impl MemberLoad {
    /// Returns the effective weight.
    pub fn weight(&self) -> u64 {
        if self.candidate.weight == 0 { 100 } else { u64::from(self.candidate.weight) }
    }

    fn accepts_clusters(&self) -> bool {
        self.candidate.lease_status == LeaseStatus::Present && !self.candidate.draining
    }

    /// Returns `lost`, `silent`, `drains`, or an empty string for an eligible member.
    pub fn state(&self) -> &'static str {
        match (self.candidate.lease_status, self.candidate.draining) {
            (LeaseStatus::Lost, _) => "lost",
            (LeaseStatus::Silent, _) => "silent",
            (LeaseStatus::Present, true) => "drains",
            (LeaseStatus::Present, false) => "",
        }
    }
}

impl Move {
    fn line(&self) -> String {
        let from = self.from.map_or_else(|| "-".to_owned(), |from| from.0.to_string());
        let route = format!("{from} -> {}", self.to.0);
        format!(
            "{:<20} {} {route:<9} {:<9} {}",
            named(&self.name),
            self.cluster,
            self.reason.word(),
            self.why()
        )
    }

    /// Explains the move and the choice of the new owner.
    pub fn why(&self) -> String {
        let from = self.from.map_or_else(|| "its owner".to_owned(), |from| format!("member {from}"));
        let to = self.to;
        let why = match self.reason {
            Reason::New => "it never had an owner".to_owned(),
            Reason::Lost => format!("{from} is unresponsive and its lease has expired"),
            Reason::Restarted => format!("{from} restarted"),
            Reason::Drain => format!("{from} is draining"),
            Reason::Balance => format!("{from} is overloaded"),
            Reason::Removed => format!("{from} was removed"),
            Reason::Released => format!("{from} released it"),
            Reason::Pinned => format!("{from} is not its pinned member"),
        };
        match self.choice {
            Choice::Pin => format!("{why}; it is pinned to member {to}"),
            Choice::Own => format!("{why}; it returns to the same member"),
            Choice::Zone => format!("{why}; member {to} is in its zone"),
            Choice::Least => format!("{why}; member {to} has the lowest load for its weight"),
            Choice::Driver => {
                format!("member {to} can serve it, and {from} lacks its driver or the master key")
            }
            Choice::Engine => format!("member {to} has its Docker Engine or server, and {from} does not"),
        }
    }
}

fn named(name: &str) -> &str {
    if name.is_empty() { "-" } else { name }
}

impl Stuck {
    /// Explains why no member can take the cluster.
    pub fn why(&self) -> String {
        let owner = self
            .owner
            .map_or_else(|| "it has no owner".to_owned(), |owner| format!("it stays with member {owner}"));
        let why = match &self.ineligible {
            Ineligible::Member => "there are no members".to_owned(),
            Ineligible::Driver(driver) => format!("no member has the driver {driver:?}"),
            Ineligible::Draining => "every member is draining".to_owned(),
            Ineligible::Silent => "no member has renewed its lease recently".to_owned(),
            Ineligible::Mixed => "all members with its driver are draining or unresponsive".to_owned(),
        };
        format!("{why}; {owner}")
    }
}

impl fmt::Display for Stuck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:<20} {} {}", named(&self.name), self.cluster, self.why())
    }
}

impl fmt::Display for Unmet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:<20} {} {}", named(&self.name), self.cluster, self.ineligible.of(self.pin))
    }
}

impl Ineligible {
    /// Explains why a pin to this member is not honoured.
    pub fn of(&self, pin: MemberId) -> String {
        let why = match self {
            Self::Member => "does not exist".to_owned(),
            Self::Driver(driver) => format!("has no driver {driver:?} or no master key"),
            Self::Draining => "is draining".to_owned(),
            Self::Silent | Self::Mixed => "has not renewed its lease recently".to_owned(),
        };
        format!("pinned to member {pin}, which {why}; the pin takes effect when that changes")
    }
}
