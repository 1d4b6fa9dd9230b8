//! `jeroboam-faulty fault`: only in the test build.

use clap::Subcommand;
use jeroboam_client::{
    output::Output,
    table::{table, text},
};
use serde_json::json;

use super::Common;
use crate::{
    Error, faults,
    server::control::{Empty, Request},
};

/// Arms and disarms the fault points of a running member.
#[derive(Debug, Subcommand)]
pub(super) enum Fault {
    /// List all fault points
    Points,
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
    pub(super) fn run(&self, common: &Common, output: Output) -> Result<(), Error> {
        let (document, text) = match self {
            Self::Points => (json!(faults::points()), points()),
            Self::Arm { orders } => common
                .call(&Request::Fault { orders: orders.clone() })
                .map(|Empty {}| (json!({"armed": orders}), String::new()))?,
            Self::Clear => common.call(&Request::FaultClear).map(|Empty {}| (json!({}), String::new()))?,
            Self::Armed => {
                let armed: Vec<String> = common.call(&Request::Faults)?;
                (json!(armed), armed.iter().map(|name| format!("{name}\n")).collect())
            }
        };
        Ok(output.print(&document, &text)?)
    }
}

fn points() -> String {
    let mut rows = table(&["POINT", "RESPONSE", "DESCRIPTION"]);
    for point in faults::points() {
        rows.add_row(vec![point.name, if point.answer { "yes" } else { "-" }.to_owned(), point.moment]);
    }
    text(&rows)
}
