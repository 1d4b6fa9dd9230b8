//! Chooses the nodes' subnets in an existing network. The API and the driver must agree on them.

use serde_json::Value;

use crate::{Collection, Error, Session};

/// All subnets of one network. A choice that fails gives a message for the user.
#[derive(Clone, Debug)]
pub struct Subnets(Vec<Value>);

impl Subnets {
    /// Reads them from Neutron.
    pub async fn of(session: &Session, network: &str) -> Result<Self, Error> {
        Collection::SUBNETS.with(session, "network_id", network).await.map(Self)
    }

    /// Returns those of IPv4.
    pub fn ipv4(&self) -> impl Iterator<Item = &Value> {
        self.0.iter().filter(|subnet| subnet["ip_version"] != 6)
    }

    /// Returns the IPv4 subnet with the name or ID `wanted`, or else the only one.
    pub fn only_ipv4(&self, wanted: Option<&str>) -> Result<&Value, String> {
        let matches =
            |subnet: &&Value| wanted.is_none_or(|wanted| subnet["id"] == wanted || subnet["name"] == wanted);
        match Vec::from_iter(self.ipv4().filter(matches))[..] {
            [subnet] => Ok(subnet),
            ref all => Err(format!(
                "{} IPv4 subnets of fixed_network match; set fixed_subnet to the ID of one",
                all.len()
            )),
        }
    }

    /// Returns the only IPv6 subnet.
    pub fn only_ipv6(&self) -> Result<&Value, String> {
        match Vec::from_iter(self.0.iter().filter(|subnet| subnet["ip_version"] == 6))[..] {
            [subnet] => Ok(subnet),
            ref all => {
                Err(format!("dual_stack needs one IPv6 subnet in fixed_network, which has {}", all.len()))
            }
        }
    }
}
