//! A network for a few nodes in which packets get lost: each node has a namespace of its own, and iptables there drops
//! what others send. Only root can have it.

use std::net::Ipv4Addr;
use std::process::Command;

/// Addresses that are for tests of networks (RFC 2544); each network takes sixteen of them.
const TESTS: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 0);
const NETWORKS: u32 = 1 << 13;

/// The namespaces; they go when dropped, and everything in them.
pub(super) struct Network {
    id: u32,
    nodes: usize,
}

impl Network {
    /// A network whose nodes, and this process, all reach each other; or why there can be none here.
    pub(super) fn lay(nodes: usize) -> Result<Self, String> {
        // From here on an error drops it, with what is there.
        let network = Self {
            id: std::process::id(),
            nodes,
        };
        // Of a process that was killed and had the same number.
        network.remove();
        // The bridge has a namespace too: no rule of this machine is in its way.
        let hub = network.name("hub");
        ip(&format!("netns add {hub}"))?;
        ip(&format!("-n {hub} link add hub up type bridge"))?;
        let way = network.way();
        ip(&format!(
            "link add {way} type veth peer name out netns {hub}"
        ))?;
        ip(&format!("address add {}/28 dev {way}", network.address(1)))?;
        ip(&format!("link set {way} up"))?;
        ip(&format!("-n {hub} link set out up master hub"))?;
        for node in 0..nodes {
            let (own, address) = (network.namespace(node), network.node_address(node));
            ip(&format!("netns add {own}"))?;
            ip(&format!(
                "-n {hub} link add n{node} up master hub type veth peer name eth0 netns {own}"
            ))?;
            ip(&format!("-n {own} address add {address}/28 dev eth0"))?;
            ip(&format!("-n {own} link set eth0 up"))?;
            ip(&format!("-n {own} link set lo up"))?;
            network.rule(node, "--list-rules")?;
        }
        Ok(network)
    }

    /// Network namespace of a node.
    pub(super) fn namespace(&self, node: usize) -> String {
        self.name(&node.to_string())
    }

    pub(super) fn node_address(&self, node: usize) -> Ipv4Addr {
        self.address(2 + u32::try_from(node).unwrap())
    }

    /// No packet of one node arrives at the other any more.
    pub(super) fn cut(&self, from: usize, to: usize) {
        let rule = format!(
            "--append INPUT --source {} --jump DROP",
            self.node_address(from)
        );
        self.rule(to, &rule).unwrap();
    }

    /// Everything arrives again.
    pub(super) fn heal(&self) {
        for node in 0..self.nodes {
            self.rule(node, "--flush").unwrap();
        }
    }

    fn remove(&self) {
        // What is not there cannot be removed: that is fine.
        let _ = ip(&format!("link delete {}", self.way()));
        for node in 0..self.nodes {
            let _ = ip(&format!("netns delete {}", self.namespace(node)));
        }
        let _ = ip(&format!("netns delete {}", self.name("hub")));
    }

    fn rule(&self, node: usize, rule: &str) -> Result<(), String> {
        let own = self.namespace(node);
        ip(&format!("netns exec {own} iptables --wait {rule}"))
    }

    fn name(&self, what: &str) -> String {
        format!("torii-{}-{what}", self.id)
    }

    /// Device by which this process gets in; the name of a device is short.
    fn way(&self) -> String {
        format!("torii{}", self.id)
    }

    fn address(&self, last: u32) -> Ipv4Addr {
        Ipv4Addr::from(u32::from(TESTS) + self.id % NETWORKS * 16 + last)
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        self.remove();
    }
}

fn ip(arguments: &str) -> Result<(), String> {
    let failed = |reason: &str| format!("ip {arguments}: {}", reason.trim());
    let output = Command::new("ip").args(arguments.split(' ')).output();
    let output = output.map_err(|error| failed(&error.to_string()))?;
    match output.status.success() {
        true => Ok(()),
        false => Err(failed(&String::from_utf8_lossy(&output.stderr))),
    }
}
