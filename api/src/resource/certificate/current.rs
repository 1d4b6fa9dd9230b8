//! Request and response formats of `/v1/certificates`.

use model::cluster_secrets::Purpose;
use schemars::JsonSchema;
use serde::Serialize;
use uuid::Uuid;

use super::{classic, operations};
use crate::{
    error::Error,
    resource::{accepted::Accepted, cluster::actions},
    rest::{
        call::Call,
        decode::Fields,
        link::{self, Links},
        reply::Reply,
    },
};

const COLLECTION: &str = "certificates";

/// The field that identifies the cluster.
const CLUSTER: &str = "cluster_uuid";

/// The longest signing request, in characters.
const REQUEST_MAX: usize = 65_536;

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Certificate")]
pub(crate) struct CertificateResponse<'a> {
    cluster_uuid: Uuid,
    #[serde(flatten)]
    classic: classic::ClusterField,
    links: Links<'a>,
    /// The CSR, if one was signed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    csr: Option<&'a str>,
    pem: &'a str,
    /// As in the signing request.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    ca_cert_type: Option<&'a str>,
}

impl<'a> CertificateResponse<'a> {
    fn new(cluster: Uuid, pem: &'a str, base: &'a str) -> Self {
        Self {
            cluster_uuid: cluster,
            classic: classic::ClusterField { cluster },
            links: link::links(base, COLLECTION, cluster),
            csr: None,
            pem,
            ca_cert_type: None,
        }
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
pub(crate) async fn show(call: &Call<'_>) -> Result<Reply<CertificateResponse<'static>>, Error> {
    let word = call.query.get("ca_cert_type");
    let found = operations::show(call, call.param(0), purpose(word)).await?;
    let response = CertificateResponse::new(found.cluster.id.uuid(), &found.certificate, &call.base);
    Ok(Reply::json(&response)?.revision(found.revision))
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
    SignRequest {
        cluster,
        request: fields.mandatory("csr", given, there),
        purpose: fields.text("ca_cert_type").some(),
    }
}

/// Declares the request body for the OpenAPI document.
pub(crate) fn declare_fields(fields: &mut Fields) {
    read(fields);
}

/// `POST /v1/certificates`
pub(crate) async fn sign(call: &Call<'_>) -> Result<Reply<CertificateResponse<'static>, 201>, Error> {
    call.allow_any("certificate:create")?;
    let mut fields = call.fields()?;
    let SignRequest { cluster, request, purpose: word } = read(&mut fields);
    fields.finish()?;
    let signed = operations::sign(call, &cluster, &request, purpose(word.as_deref())).await?;
    let response = CertificateResponse::new(signed.cluster.id.uuid(), &signed.certificate, &call.base);
    Reply::json(&CertificateResponse { csr: Some(&request), ca_cert_type: word.as_deref(), ..response })
}

/// `PATCH /v1/certificates/{cluster}`: rotates the CAs and the credentials that they sign.
pub(crate) async fn rotate(call: &Call<'_>) -> Result<Accepted, Error> {
    call.allow_any("certificate:rotate_ca")?;
    if !matches!(call.body.trim_ascii(), b"" | b"{}") {
        return Err(Error::invalid("the request body must be empty or an empty object"));
    }
    actions::accepted(&operations::rotate(call).await?)
}
