//! Request and response formats of `/v1/certificates`.

use http::StatusCode;
use model::cluster_secrets::Purpose;
use serde::{Serialize, Serializer, ser::SerializeMap};
use uuid::Uuid;

use super::{classic, operations};
use crate::{
    error::Error,
    resource::cluster::actions,
    rest::{call::Call, decode::Fields, link, reply::Reply},
};

const COLLECTION: &str = "certificates";

/// The field that identifies the cluster.
const CLUSTER: &str = "cluster_uuid";

/// The longest signing request, in characters.
const REQUEST_MAX: usize = 65_536;

struct CertificateResponse<'a> {
    cluster: Uuid,
    /// The CSR, if one was signed.
    request: Option<&'a str>,
    pem: &'a str,
    /// The requested `ca_cert_type`.
    purpose: Option<&'a str>,
    base: &'a str,
}

impl Serialize for CertificateResponse<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry(CLUSTER, &self.cluster)?;
        map.serialize_entry(classic::CLUSTER, &self.cluster)?;
        map.serialize_entry("links", &link::links(self.base, COLLECTION, self.cluster))?;
        if let Some(request) = self.request {
            map.serialize_entry("csr", request)?;
        }
        map.serialize_entry("pem", self.pem)?;
        if let Some(purpose) = self.purpose {
            map.serialize_entry("ca_cert_type", purpose)?;
        }
        map.end()
    }
}

/// Parses `ca_cert_type`. Unknown values select the main CA.
fn purpose(word: Option<&str>) -> Purpose {
    match word {
        Some("etcd") => Purpose::Etcd,
        Some("front-proxy" | "front_proxy") => Purpose::FrontProxy,
        _ => Purpose::Cluster,
    }
}

/// `GET /v1/certificates/{cluster}`
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply, Error> {
    let word = call.query.get("ca_cert_type");
    let found = operations::show(call, call.param(0), purpose(word)).await?;
    let response =
        CertificateResponse { cluster: found.cluster.id.uuid(), request: None, pem: &found.certificate, purpose: None, base: &call.base };
    Ok(Reply::ok(&response)?.revision(found.revision))
}

/// The body of a signing request.
struct SignRequest {
    cluster: String,
    request: String,
    purpose: Option<String>,
}

fn read(fields: &mut Fields) -> SignRequest {
    fields.read_only(&["links", "created_at", "updated_at", "project_id", "user_id"]);
    // Some clients echo the fields of an earlier response.
    fields.ignore(&["pem"]);
    // The classic field applies only if the current one is absent.
    let key = if fields.has(classic::CLUSTER) && !fields.has(CLUSTER) { classic::CLUSTER } else { CLUSTER };
    if key == CLUSTER {
        fields.ignore(&[classic::CLUSTER]);
    }
    let cluster = fields.required(key);
    let there = fields.has("csr");
    let given = fields.text_within("csr", 1, REQUEST_MAX);
    SignRequest { cluster, request: fields.mandatory("csr", given, there), purpose: fields.text("ca_cert_type").some() }
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_fields(fields: &mut Fields) {
    read(fields);
}

/// `POST /v1/certificates`
pub(crate) async fn sign(call: &Call<'_>) -> Result<Reply, Error> {
    call.allow_any("certificate:create")?;
    let mut fields = call.fields()?;
    let SignRequest { cluster, request, purpose: word } = read(&mut fields);
    fields.finish()?;
    let signed = operations::sign(call, &cluster, &request, purpose(word.as_deref())).await?;
    let response = CertificateResponse {
        cluster: signed.cluster.id.uuid(),
        request: Some(&request),
        pem: &signed.certificate,
        purpose: word.as_deref(),
        base: &call.base,
    };
    Reply::json(StatusCode::CREATED, &response)
}

/// `PATCH /v1/certificates/{cluster}`: rotates the CAs and the credentials that they sign.
pub(crate) async fn rotate(call: &Call<'_>) -> Result<Reply, Error> {
    call.allow_any("certificate:rotate_ca")?;
    if !matches!(call.body.trim_ascii(), b"" | b"{}") {
        return Err(Error::invalid("the request body must be empty or an empty object"));
    }
    actions::accepted(&operations::rotate(call).await?)
}
