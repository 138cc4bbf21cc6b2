//! A test network that can drop packets. Each node has its own network namespace, in which iptables
//! drops packets from other nodes. Requires root.

use std::net::Ipv4Addr;
use std::process::Command;

/// Address range reserved for network tests (RFC 2544). Each network uses 16 addresses.
const TEST_RANGE: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 0);
const NETWORKS: u32 = 1 << 13;

/// The network namespaces. Dropping this deletes them and everything in them.
pub(super) struct Network {
    id: u32,
    nodes: usize,
}

impl Network {
    /// Creates a network in which all nodes and this process can reach each other.
    pub(super) fn create(nodes: usize) -> Result<Self, String> {
        // From here on, an error drops `network`, which removes whatever was created.
        let network = Self {
            id: std::process::id(),
            nodes,
        };
        // Remove leftovers of a killed process that had the same PID.
        network.remove();
        // The bridge has its own namespace, so that the host's firewall rules do not apply to it.
        let bridge = network.name("hub");
        ip(&format!("netns add {bridge}"))?;
        ip(&format!("-n {bridge} link add hub up type bridge"))?;
        let interface = network.host_interface();
        ip(&format!(
            "link add {interface} type veth peer name out netns {bridge}"
        ))?;
        ip(&format!(
            "address add {}/28 dev {interface}",
            network.address(1)
        ))?;
        ip(&format!("link set {interface} up"))?;
        ip(&format!("-n {bridge} link set out up master hub"))?;
        for node in 0..nodes {
            let namespace = network.namespace(node);
            let address = network.node_address(node);
            ip(&format!("netns add {namespace}"))?;
            ip(&format!(
                "-n {bridge} link add n{node} up master hub type veth peer name eth0 netns {namespace}"
            ))?;
            ip(&format!("-n {namespace} address add {address}/28 dev eth0"))?;
            ip(&format!("-n {namespace} link set eth0 up"))?;
            ip(&format!("-n {namespace} link set lo up"))?;
            network.iptables(node, "--list-rules")?;
        }
        Ok(network)
    }

    /// Returns the name of a node's network namespace.
    pub(super) fn namespace(&self, node: usize) -> String {
        self.name(&node.to_string())
    }

    pub(super) fn node_address(&self, node: usize) -> Ipv4Addr {
        self.address(2 + u32::try_from(node).unwrap())
    }

    /// Drops all packets from node `from` to node `to`.
    pub(super) fn cut(&self, from: usize, to: usize) {
        let rule = format!(
            "--append INPUT --source {} --jump DROP",
            self.node_address(from)
        );
        self.iptables(to, &rule).unwrap();
    }

    /// Removes all drop rules.
    pub(super) fn heal(&self) {
        for node in 0..self.nodes {
            self.iptables(node, "--flush").unwrap();
        }
    }

    fn remove(&self) {
        // Ignore errors, because these may not exist.
        let _ = ip(&format!("link delete {}", self.host_interface()));
        for node in 0..self.nodes {
            let _ = ip(&format!("netns delete {}", self.namespace(node)));
        }
        let _ = ip(&format!("netns delete {}", self.name("hub")));
    }

    fn iptables(&self, node: usize, rule: &str) -> Result<(), String> {
        let namespace = self.namespace(node);
        ip(&format!("netns exec {namespace} iptables --wait {rule}"))
    }

    fn name(&self, suffix: &str) -> String {
        format!("torii-{}-{suffix}", self.id)
    }

    /// Returns the name of the interface that connects this process to the network. Interface names
    /// must be short.
    fn host_interface(&self) -> String {
        format!("torii{}", self.id)
    }

    fn address(&self, offset: u32) -> Ipv4Addr {
        Ipv4Addr::from(u32::from(TEST_RANGE) + self.id % NETWORKS * 16 + offset)
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        self.remove();
    }
}

fn ip(arguments: &str) -> Result<(), String> {
    let failed = |reason: &str| format!("ip {arguments}: {}", reason.trim());
    let output = Command::new("ip")
        .args(arguments.split(' '))
        .output()
        .map_err(|error| failed(&error.to_string()))?;
    if output.status.success() {
        Ok(())
    } else {
        Err(failed(&String::from_utf8_lossy(&output.stderr)))
    }
}
