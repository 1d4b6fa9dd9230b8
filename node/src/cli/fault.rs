//! `jeroboam-faulty fault`: only in the test build.

use clap::Subcommand;

use super::{
    Common,
    table::{print, table, text},
};
use crate::{
    Error,
    control::{Empty, Request},
    faults,
};

/// Arms and disarms the fault points of a running member.
#[derive(Debug, Subcommand)]
pub(super) enum Fault {
    /// List all fault points
    Points {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Arm rules such as step::call::after=kill@2 (actions: panic, kill, stop, lost)
    Arm {
        /// The rules, separated by semicolons
        orders: String,
    },
    /// Disarm all fault points
    Clear,
    /// List the armed fault points
    Armed,
}

impl Fault {
    pub(super) fn run(&self, common: &Common) -> Result<(), Error> {
        match self {
            Self::Points { json } => print(&points(*json)),
            Self::Arm { orders } => common.call(&Request::Fault { orders: orders.clone() }).map(|Empty {}| ()),
            Self::Clear => common.call(&Request::FaultClear).map(|Empty {}| ()),
            Self::Armed => {
                let armed: Vec<String> = common.call(&Request::Faults)?;
                print(&armed.iter().map(|name| format!("{name}\n")).collect::<String>())
            }
        }
    }
}

fn points(json: bool) -> String {
    let all = faults::points();
    if json {
        return serde_json::json!(all).to_string() + "\n";
    }
    let mut rows = table(&["POINT", "RESPONSE", "DESCRIPTION"]);
    for point in all {
        rows.add_row(vec![point.name, if point.answer { "yes" } else { "-" }.to_owned(), point.moment]);
    }
    text(&rows)
}
