//! Lists a cluster's Nodes as its owner would: at the recorded address, with a certificate of the cluster's CA.

use std::time::Duration;

use adoption::Evidence;
use certificates::CertificateAuthority;
use drivers_cloud::addresses;
use drivers_core::{Access, Error, Identity, limit, untrusted::select::Fields};
use drivers_engines::kubernetes::{Client, client::with_timeout, list::list_all};

const LIFETIME: Duration = Duration::from_secs(600);
const FIELDS: Fields =
    Fields::new(&[&["metadata", "name", "spec", "providerID", "status", "conditions", "type", "nodeInfo", "kubeletVersion"]]);

/// A tenant can influence the address, so loopback is refused unless the management cluster is there too.
pub(super) async fn read_nodes(
    address: &str,
    authority: &CertificateAuthority,
    (management_host, now_ms): (String, u64),
    evidence: &mut Evidence,
) -> Result<(), Error> {
    addresses::check_api("cluster", address, &management_host)?;
    let user = certificates::Client { name: "jeroboam".to_owned(), organization: "system:masters".to_owned(), now_ms, valid: LIFETIME };
    let issued = authority.issue_client(&user).map_err(|error| Error::Refused(error.to_string()))?;
    let identity = Identity::Certificate { key: issued.key.pem().to_owned(), certificate: issued.certificate_pem };
    let client = Client::new(address, Access { authority: Some(authority.certificate_pem().to_owned()), identity })?;
    let nodes = with_timeout(limit::LOOK, "list the nodes", list_all(&client, "/api/v1/nodes?", FIELDS, |node| Some(node.clone()))).await?;
    nodes.iter().for_each(|node| evidence.add_node(node));
    Ok(())
}
