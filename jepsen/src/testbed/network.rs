//! The bridge between the hosts, and the firewall rules that impair its links.
//!
//! Each fault has an iptables chain of its own. Faults therefore overlap freely, and the chain's packet
//! counters prove that a fault had an effect.

use std::{
    collections::BTreeMap,
    fs,
    net::Ipv4Addr,
    path::{Path, PathBuf},
    time::Duration,
};

use super::delay::DelayQueue;
use crate::{Error, cluster::PEER_PORT, process::run_tool};

/// The address of the bridge, where the clients and the scripted backend are.
pub const GATEWAY: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 254);

const BRIDGE: &str = "bridge0";

/// One direction between two hosts: source and destination.
pub type Link = (Ipv4Addr, Ipv4Addr);

/// The treatment of the packets on a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Impairment {
    /// All packets are dropped.
    Cut,
    /// Packets to the peer port are dropped. Connections that the destination has opened still work.
    ClosedPeerPort,
    /// This percentage of the packets is dropped.
    Loss(u8),
    /// Each packet arrives this much later. Where two delays overlap, the earlier one applies.
    Delay(Duration),
}

/// The network of one testbed.
#[derive(Debug)]
pub struct Network {
    rules_file: PathBuf,
    hosts: u8,
    /// A queue stays open after its fault, because closing it would drop the packets that it still holds.
    delays: BTreeMap<u16, DelayQueue>,
}

impl Network {
    pub(super) async fn create(directory: &Path) -> Result<Self, Error> {
        run_tool("ip", &["link", "set", "lo", "up"]).await?;
        // Without a fixed MAC address the bridge takes that of its lowest port, and a new host would
        // invalidate all ARP caches.
        run_tool(
            "ip",
            &[
                "link",
                "add",
                BRIDGE,
                "address",
                "02:00:00:00:00:fe",
                "up",
                "type",
                "bridge",
                "nf_call_iptables",
                "1",
            ],
        )
        .await?;
        run_tool("ip", &["address", "add", &format!("{GATEWAY}/24"), "dev", BRIDGE]).await?;
        Ok(Self { rules_file: directory.join("iptables.rules"), hosts: 0, delays: BTreeMap::new() })
    }

    /// Creates a network namespace, bound to the file `namespace`, and connects it to the bridge. Returns its
    /// address.
    pub(super) async fn attach(&mut self, namespace: &Path) -> Result<Ipv4Addr, Error> {
        let [a, b, c, gateway] = GATEWAY.octets();
        if self.hosts + 1 >= gateway {
            return Err(Error::Setup("the testbed has no free address".to_owned()));
        }
        self.hosts += 1;
        let address = Ipv4Addr::new(a, b, c, self.hosts);
        fs::write(namespace, "").map_err(Error::file("create", namespace))?;
        let path = namespace.display().to_string();
        let port = format!("port{}", self.hosts);
        let option = format!("--net={path}");
        run_tool("unshare", &[&option, "true"]).await?;
        run_tool(
            "ip",
            &[
                "link", "add", &port, "master", BRIDGE, "up", "type", "veth", "peer", "name", "eth0",
                "netns", &path,
            ],
        )
        .await?;
        let ip = crate::process::tool("ip").display().to_string();
        for command in [
            format!("address add {address}/24 dev eth0"),
            "link set eth0 up".to_owned(),
            "link set lo up".to_owned(),
        ] {
            let arguments: Vec<&str> =
                [option.as_str(), ip.as_str()].into_iter().chain(command.split(' ')).collect();
            run_tool("nsenter", &arguments).await?;
        }
        Ok(address)
    }

    /// Impairs the links as fault number `id`.
    pub async fn impair(&mut self, id: u16, links: &[Link], impairment: Impairment) -> Result<(), Error> {
        if let Impairment::Delay(delay) = impairment {
            self.delays.insert(id, DelayQueue::open(id, delay)?);
        }
        fs::write(&self.rules_file, rules(id, links, impairment))
            .map_err(Error::file("write", &self.rules_file))?;
        run_tool("iptables-restore", &["--noflush", &self.rules_file.display().to_string()]).await.map(drop)
    }

    /// Switches the rules of a fault off, or those of a cut on again. Their counters are kept.
    pub async fn set_enabled(&self, id: u16, enabled: bool) -> Result<(), Error> {
        run_tool("iptables", &[if enabled { "-I" } else { "-D" }, "FORWARD", "-j", &chain(id)])
            .await
            .map(drop)
    }

    /// The number of packets that a fault has dropped or delayed.
    pub async fn affected_packets(&mut self, id: u16) -> Result<u64, Error> {
        if let Some(queue) = self.delays.get_mut(&id) {
            return queue.delayed_packets();
        }
        Ok(count_packets(&run_tool("iptables", &["-nvxL", &chain(id)]).await?))
    }
}

fn chain(id: u16) -> String {
    format!("fault{id}")
}

/// The input for `iptables-restore`, which installs all rules of a fault at once.
fn rules(id: u16, links: &[Link], impairment: Impairment) -> String {
    // A delayed packet is accepted without visiting further rules, so delays go behind all drops.
    let (position, action) = match impairment {
        Impairment::Cut => ("-I", "-j DROP".to_owned()),
        Impairment::ClosedPeerPort => ("-I", format!("-p tcp --dport {PEER_PORT} -j DROP")),
        Impairment::Loss(percent) => {
            ("-I", format!("-m statistic --mode random --probability {} -j DROP", f64::from(percent) / 100.0))
        }
        Impairment::Delay(_) => ("-A", format!("-j NFQUEUE --queue-num {id}")),
    };
    let chain = chain(id);
    let matches: String =
        links.iter().map(|(from, to)| format!("-A {chain} -s {from} -d {to} {action}\n")).collect();
    format!("*filter\n:{chain} - [0:0]\n{matches}{position} FORWARD -j {chain}\nCOMMIT\n")
}

/// The sum of the first column of `iptables -nvxL`.
fn count_packets(listing: &str) -> u64 {
    listing.lines().filter_map(|line| line.split_whitespace().next()?.parse::<u64>().ok()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drops_are_installed_before_delays() {
        let link = [(Ipv4Addr::new(10, 77, 0, 1), Ipv4Addr::new(10, 77, 0, 2))];
        let loss = rules(3, &link, Impairment::Loss(30));
        assert!(loss.contains(
            "-A fault3 -s 10.77.0.1 -d 10.77.0.2 -m statistic --mode random --probability 0.3 -j DROP\n-I \
             FORWARD"
        ));
        assert!(
            rules(4, &link, Impairment::Delay(Duration::ZERO))
                .contains("--queue-num 4\n-A FORWARD -j fault4\n")
        );
    }

    #[test]
    fn packets_of_all_rules_are_counted() {
        let listing = "Chain fault1 (0 references)\n  pkts bytes target\n   7  420 DROP 0 -- * *\n  12  900 \
                       DROP 0 -- * *\n";
        assert_eq!(count_packets(listing), 19);
    }
}
