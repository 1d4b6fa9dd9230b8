//! The console's page, scripts and styles, embedded in the binary.

use std::sync::LazyLock;

use axum::body::Body;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use http::header;
use sha2::{Digest, Sha256};

use super::{require_enabled, session};
use crate::{
    error::Error,
    rest::{
        call::Call,
        reply::{MediaType, Raw, Reply},
    },
};

/// Allows only this member's own files and API. Trusted Types without a policy make the browser reject every
/// string that is assigned as markup, so a mistake in a script cannot turn a user's text into elements.
static CONTENT_SECURITY_POLICY: LazyLock<String> = LazyLock::new(|| {
    let inline = STANDARD.encode(Sha256::digest(INLINE_SCRIPT));
    format!(
        "default-src 'none'; script-src 'self' 'sha256-{inline}'; style-src 'self'; img-src 'self'; \
         connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
         require-trusted-types-for 'script'; trusted-types 'none'"
    )
});

const PAGE: &str = include_str!("assets/index.html");
const INLINE_SCRIPT: &str = include_str!("assets/reload.js");

macro_rules! embed {
    ($($name:literal),* $(,)?) => { &[$(($name, include_str!(concat!("assets/", $name)))),*] };
}

/// The files that the page loads, by name.
const ASSETS: &[(&str, &str)] = embed![
    "activity.js",
    "api.js",
    "charts.js",
    "choices.js",
    "classic.js",
    "cluster-actions.js",
    "cluster-deletion.js",
    "cluster-list.js",
    "cluster-page.js",
    "cluster-summary.js",
    "console.css",
    "container-page.js",
    "containers.js",
    "dialog.js",
    "dom.js",
    "emulator.js",
    "fleet.js",
    "format.js",
    "icon.svg",
    "inputs.js",
    "inspection.js",
    "labels.js",
    "live.js",
    "login.js",
    "logs.js",
    "main.js",
    "node-groups.js",
    "nodes.js",
    "overview.js",
    "ownership-map.js",
    "plan.js",
    "problems.js",
    "quotas.js",
    "remedies.js",
    "snapshots.js",
    "templates.js",
    "terminal.js",
    "widgets.js",
    "workloads.js",
];

/// Unchanged files of the npm package `@xterm/xterm`, at the version in `tests/console/package.json`.
const VENDORED: &[(&str, &str)] = &[
    ("xterm.mjs", include_str!("vendor/xterm.mjs")),
    ("xterm-LICENSE.txt", include_str!("vendor/xterm-LICENSE.txt")),
];

/// `GET /console`
pub(crate) async fn page(call: &Call<'_>) -> Result<Reply<Raw<File>>, Error> {
    require_enabled(call)?;
    let login = if session::keystone(call).is_some() { "keystone" } else { "token" };
    let page = PAGE
        .replace("{prefix}", path_prefix(&call.base))
        .replace("{login}", login)
        .replace("{script}", INLINE_SCRIPT);
    Ok(reply("text/html; charset=utf-8", Body::from(page)))
}

/// `GET /console/assets/{file}`
pub(crate) async fn asset(call: &Call<'_>) -> Result<Reply<Raw<File>>, Error> {
    require_enabled(call)?;
    let (name, text) =
        ASSETS.iter().chain(VENDORED).find(|(name, _)| *name == call.param(0)).ok_or_else(Error::path)?;
    let content_type = match name.rsplit('.').next() {
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        Some("txt") => "text/plain; charset=utf-8",
        _ => "text/javascript; charset=utf-8",
    };
    Ok(reply(content_type, Body::from(*text)))
}

/// Returns the path under which a proxy publishes the API. [`crate::rest::link::base`] admits no character
/// that HTML would interpret.
fn path_prefix(base: &str) -> &str {
    let host_and_path = base.split_once("://").map_or(base, |(_, rest)| rest);
    host_and_path.find('/').and_then(|start| host_and_path.get(start..)).unwrap_or_default()
}

/// A file of the console. Each response names the exact type.
pub(crate) enum File {}

impl MediaType for File {
    const NAME: &'static str = "application/octet-stream";
}

/// The files are not cached, because their names stay the same across an upgrade.
fn reply(content_type: &'static str, body: Body) -> Reply<Raw<File>> {
    Reply::raw(body)
        .with(header::CONTENT_TYPE, content_type)
        .with(header::CONTENT_SECURITY_POLICY, &CONTENT_SECURITY_POLICY)
        .with(header::X_CONTENT_TYPE_OPTIONS, "nosniff")
        .with(header::REFERRER_POLICY, "no-referrer")
        .with(header::CACHE_CONTROL, "no-cache")
}
