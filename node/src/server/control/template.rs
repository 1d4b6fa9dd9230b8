//! Reads a template for `jeroboam doctor --trial`, which must work even if `api_url` does not.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use model::{
    Ident, Page, Scope,
    template::{Template, query},
};
use prost::Message as _;
use raft::{Consistency, Handle};
use tokio::time::Instant;

use super::handler::{REQUEST_TIMEOUT, error_message};

/// The number of public templates that are searched for the default.
const SEARCHED: usize = 1000;

pub(super) async fn spec(handle: &Handle, ident: Option<&str>) -> Result<String, String> {
    let view = handle
        .read(Consistency::Linearizable, Instant::now() + REQUEST_TIMEOUT)
        .await
        .map_err(error_message)?
        .view;
    let fits = |Template { spec, .. }: &Template| {
        spec.coe == "kubernetes" && api::named_driver(spec).is_none_or(|name| name == drivers_openstack::NAME)
    };
    let template = match ident {
        Some(ident) => {
            let found =
                query::find(&*view, Ident::parse(ident), Scope::All).map_err(|fault| fault.to_string())?;
            let found = Some(found.required("template", ident).map_err(|refusal| refusal.message)?);
            found.filter(fits).ok_or_else(|| {
                format!("the template {ident} is not for Kubernetes with the driver openstack")
            })?
        }
        None => {
            // No project has an empty ID, so this scope sees only the public ones.
            let public = query::list(
                &*view,
                Scope::Project(""),
                &Page { after: None, limit: SEARCHED, descending: true },
            );
            public
                .map_err(|fault| fault.to_string())?
                .into_iter()
                .find(fits)
                .ok_or("there is no public template for Kubernetes")?
        }
    };
    Ok(STANDARD.encode(template.spec.encode_to_vec()))
}
