//! Reads a template for `jeroboam doctor --trial`, which must work even if `api_url` does not.

use anyhow::{Context as _, Result, ensure};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use model::{
    Ident, Page, Scope,
    template::{Template, query},
};
use prost::Message as _;
use raft::Handle;

use super::handler::{read, refused};

/// The number of public templates that are searched for the default.
const SEARCHED: usize = 1000;

pub(super) async fn spec(handle: &Handle, ident: Option<&str>) -> Result<String> {
    let view = read(handle).await?.view;
    let fits = |Template { spec, .. }: &Template| {
        spec.coe == "kubernetes" && api::named_driver(spec).is_none_or(|name| name == drivers_openstack::NAME)
    };
    let template = match ident {
        Some(ident) => {
            let found = query::find(&*view, Ident::parse(ident), Scope::All)?;
            let template = found.required("template", ident).map_err(refused)?;
            ensure!(fits(&template), "the template {ident} is not for Kubernetes with the driver openstack");
            template
        }
        None => {
            // No project has an empty ID, so this scope sees only the public ones.
            let page = Page { after: None, limit: SEARCHED, descending: true };
            let public = query::list(&*view, Scope::Project(""), &page)?;
            public.into_iter().find(fits).context("there is no public template for Kubernetes")?
        }
    };
    Ok(STANDARD.encode(template.spec.encode_to_vec()))
}
