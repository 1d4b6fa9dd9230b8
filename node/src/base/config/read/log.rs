//! `[log]`

use std::io::{IsTerminal as _, stderr};

use super::{Error, Reader};
use crate::base::config::{Format, Log, log_filter};

const FILTER: &str = "log.filter";

impl Reader<'_> {
    pub(super) fn log(&self) -> Result<Log, Error> {
        let format = match self.text("log.format")? {
            "human" => Format::Human,
            "json" => Format::Json,
            "auto" if stderr().is_terminal() => Format::Human,
            "auto" => Format::Json,
            other => {
                return Err(
                    self.invalid("log.format", &format!("must be human, json or auto, not {other:?}"))
                );
            }
        };
        // An unset variable of a template gives an empty value.
        let text = if self.is_set(FILTER)? { self.text(FILTER)? } else { log_filter::DEFAULT };
        let filter = log_filter::read(text).map_err(|reason| self.invalid(FILTER, &reason))?;
        Ok(Log {
            format,
            filter: filter.directives,
            unknown_targets: filter.unknown_targets,
            report_dir: self.path("log.report_dir")?,
        })
    }
}
