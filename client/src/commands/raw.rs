//! `jeroboam api`

use clap::Args;
use http::Method;
use serde_json::Value;

use super::connection::Connection;
use crate::{Error, Selection, api::Request};

#[derive(Debug, Args)]
pub(crate) struct Raw {
    /// The HTTP method
    #[arg(value_parser = parse_method)]
    method: Method,
    /// The path below /v1, with its query, as in 'clusters?limit=1'
    #[arg(value_parser = parse_path)]
    path: String,
    /// The body, in JSON. @FILE reads it from a file, and - from standard input
    body: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

fn parse_method(text: &str) -> Result<Method, String> {
    let methods = [Method::GET, Method::POST, Method::PUT, Method::PATCH, Method::DELETE];
    methods
        .into_iter()
        .find(|method| method.as_str().eq_ignore_ascii_case(text))
        .ok_or("must be GET, POST, PUT, PATCH or DELETE".to_owned())
}

fn parse_path(text: &str) -> Result<String, String> {
    let path = format!("/{}", text.trim_start_matches('/').trim_start_matches("v1/"));
    let is_whole = path.parse::<http::uri::PathAndQuery>().is_ok_and(|parsed| parsed == *path);
    if is_whole { Ok(path) } else { Err("must be percent-encoded".to_owned()) }
}

fn read_body(argument: &str) -> Result<Value, Error> {
    let file = if matches!(argument, "-" | "@-") { Some("/dev/stdin") } else { argument.strip_prefix('@') };
    let content;
    let text = match file {
        Some(file) => {
            content = input::read(file.as_ref()).map_err(Error::unreadable)?;
            content.as_str()
        }
        None => argument,
    };
    serde_json::from_str(text)
        .map_err(|error| Error::Usage(format!("the body is not JSON: {error}{}", input::json_hint(text))))
}

impl Raw {
    pub(super) fn run(&self, selection: &dyn Selection) -> Result<(), Error> {
        let body = self.body.as_deref().map(read_body).transpose()?;
        let client = self.connection.open(selection)?;
        let mut request = Request::raw(self.method.clone(), self.path.clone()).waits_for_engine();
        if let Some(body) = body {
            request = request.body(body);
        }
        let response = client.api.send(&request)?.body;
        let text = if response.is_null() { String::new() } else { format!("{response:#}\n") };
        client.output.print(&response, &text)
    }
}
