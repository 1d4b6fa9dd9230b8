//! Reads the labels that shape a cluster's cloud resources.

use drivers_core::{DesiredCluster, Error};
use labels::Labels;
use model::network::Cidr;

/// The `server_type` of bare metal nodes.
pub const BARE_METAL: &str = "bm";

/// The only algorithm of Octavia's OVN provider.
const OVN_ALGORITHM: &str = "SOURCE_IP_PORT";

/// The zone, boot volume and server group of a node group's servers.
#[derive(Debug)]
pub struct Placement<'a> {
    /// Nova's zone.
    pub zone: Option<&'a str>,
    /// In GB; `None` to boot from the flavor's disk.
    pub boot_volume_size: Option<u32>,
    /// `None` for the cloud's default.
    pub boot_volume_type: Option<&'a str>,
    /// The affinity policy; `None` for no server group.
    pub policy: Option<&'a str>,
}

impl<'a> Placement<'a> {
    /// Reads a group's labels.
    pub fn of(labels: &'a Labels, several_masters: bool) -> Result<Self, Error> {
        // Nova allows ten server groups per project, with ten members each. So by default only several
        // masters get one.
        let default_policy = several_masters.then_some("soft-anti-affinity");
        Ok(Self {
            policy: labels::SERVER_GROUP_POLICIES
                .text(labels)?
                .or(default_policy)
                .filter(|policy| *policy != "none"),
            zone: labels::AVAILABILITY_ZONE.given(labels),
            boot_volume_size: Some(labels::BOOT_VOLUME_SIZE.number(labels)?).filter(|size| *size > 0),
            boot_volume_type: labels::BOOT_VOLUME_TYPE.given(labels),
        })
    }
}

/// Returns the size in GB and the type of a volume that only the masters get.
pub fn etcd_volume(labels: &Labels, bare_metal: bool) -> Result<Option<(u32, Option<&str>)>, Error> {
    match labels::ETCD_VOLUME_SIZE.number(labels)? {
        0 => Ok(None),
        _ if bare_metal => Err(Error::Refused(
            "bare metal nodes cannot have volumes; omit the label etcd_volume_size".to_owned(),
        )),
        size => Ok(Some((size, labels::ETCD_VOLUME_TYPE.given(labels)))),
    }
}

/// Returns the size in GB of a node's volume for containers, by default the cluster's; 0 for none.
pub fn docker_volume(desired: &DesiredCluster, own: Option<u32>) -> Result<u32, Error> {
    let size = own.or(desired.spec.docker_volume_size).unwrap_or(0);
    if desired.template.server_type == BARE_METAL && size > 0 {
        return Err(Error::Refused(
            "bare metal nodes cannot have volumes; omit docker_volume_size".to_owned(),
        ));
    }
    Ok(size)
}

/// Returns the networks that may reach the API; none if all may.
pub fn allowed_cidrs(labels: &Labels) -> Result<Vec<String>, Error> {
    let mut all = Vec::new();
    for label in labels::API_RANGES {
        all.extend(label.text(labels)?.and_then(labels::cidrs).iter().flatten().map(Cidr::to_string));
    }
    all.sort();
    all.dedup();
    Ok(all)
}

/// The settings of the API's load balancer; `None` where no label has one.
#[derive(Debug)]
#[expect(missing_docs, reason = "`of` shows the label of each field")]
pub struct LoadBalancer<'a> {
    pub provider: Option<&'a str>,
    pub algorithm: Option<&'a str>,
    pub monitor: bool,
    pub floating_ip: Option<bool>,
}

impl<'a> LoadBalancer<'a> {
    /// Reads a cluster's labels.
    pub fn of(labels: &'a Labels) -> Result<Self, Error> {
        let provider = labels::OCTAVIA_PROVIDER.given(labels);
        let algorithm = match (provider, labels::OCTAVIA_LB_ALGORITHM.text(labels)?) {
            (Some("ovn"), None | Some(OVN_ALGORITHM)) => Some(OVN_ALGORITHM),
            (Some("ovn"), Some(_)) => {
                return Err(labels::OCTAVIA_LB_ALGORITHM
                    .invalid("SOURCE_IP_PORT with the provider ovn")
                    .into());
            }
            (_, algorithm) => algorithm,
        };
        Ok(Self {
            provider,
            algorithm,
            monitor: labels::OCTAVIA_LB_HEALTHCHECK.boolean(labels)? == Some(true),
            floating_ip: labels::MASTER_LB_FLOATING_IP_ENABLED.boolean(labels)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use drivers_contract::labels;

    use super::*;

    #[test]
    fn allowed_cidrs_are_merged_and_validated() {
        let both = labels(&[
            ("master_lb_allowed_cidrs", "192.0.2.0/24, 10.0.0.0/8"),
            ("api_master_lb_allowed_cidrs", "10.0.0.0/8"),
        ]);
        assert_eq!(allowed_cidrs(&both).unwrap(), ["10.0.0.0/8", "192.0.2.0/24"]);
        // A list that is empty by mistake must not open the API.
        for text in [",", "192.0.2.1", "192.0.2.0/33", "2001:db8::/32", "10.0.0.0/8,all"] {
            assert!(allowed_cidrs(&labels(&[("master_lb_allowed_cidrs", text)])).is_err(), "{text}");
        }
    }
}
