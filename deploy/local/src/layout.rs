//! Addresses, ports and file paths of a local deployment.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

/// Port of the demo application.
const APP_PORT: u16 = 5000;
/// Port that the gateways listen on.
const GATEWAY_PORT: u16 = 8080;

/// The addresses and file paths of a deployment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layout {
    /// Third octet of every address.
    pub net: u8,
    /// Root directory of the deployment.
    pub dir: PathBuf,
    /// Number of global nodes.
    pub nodes: usize,
    /// Names of the zones.
    pub zones: Vec<String>,
}

impl Layout {
    /// Returns the name of the global node at the zero-based `index`.
    pub fn node_name(&self, index: usize) -> String {
        format!("global-{}", index + 1)
    }

    /// Returns the address of the global node at `index`: .11, .12, .13.
    pub fn node_address(&self, index: usize) -> Ipv4Addr {
        self.address(11, index)
    }

    /// Returns the address shared by the zone at `index`, its gateway and its application: .21,
    /// .22.
    pub fn zone_address(&self, index: usize) -> Ipv4Addr {
        self.address(21, index)
    }

    /// Returns an admin port for an Envoy that is not started by `torii dp run`. These ports are
    /// all on 127.0.0.1, so they must differ between deployments.
    pub fn admin_port(&self, zone_index: usize) -> u16 {
        let zone_index = u16::try_from(zone_index).unwrap_or(0);
        match self.net {
            0 => 9901 + zone_index,
            // Below the ephemeral port range.
            net => 10_000 + u16::from(net) * 16 + zone_index,
        }
    }

    /// Returns the URL of the gateway in the zone with the given index.
    pub fn gateway_url(&self, zone_index: usize) -> String {
        format!("http://{}:{GATEWAY_PORT}", self.zone_address(zone_index))
    }

    /// Returns the address and port of the application in the zone with the given index.
    pub fn app_address(&self, zone_index: usize) -> (Ipv4Addr, u16) {
        (self.zone_address(zone_index), APP_PORT)
    }

    /// Returns the directory that contains the node directories.
    pub fn cluster_dir(&self) -> PathBuf {
        self.dir.join("global")
    }

    /// Returns the path of the global control plane's CA certificate.
    pub fn global_ca(&self) -> PathBuf {
        self.cluster_dir().join("ca.crt")
    }

    /// Returns the path of the global control plane's context file.
    pub fn global_context(&self) -> PathBuf {
        self.dir.join("context.yaml")
    }

    /// Returns the data directory of a process.
    pub fn data_dir(&self, process: &str) -> PathBuf {
        self.dir.join("data").join(process)
    }

    /// Returns the path of the context file that a zone writes.
    pub fn zone_context(&self, zone: &str) -> PathBuf {
        self.data_dir(zone).join("context.yaml")
    }

    /// Returns the path of the CA certificate that a zone writes.
    pub fn zone_ca(&self, zone: &str) -> PathBuf {
        self.data_dir(zone).join("ca.crt")
    }

    /// Returns the path of a token or resource file.
    pub fn file(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    /// Returns the path of a process's log.
    pub fn log(&self, process: &str) -> PathBuf {
        self.log_dir().join(format!("{process}.log"))
    }

    /// Returns the log directory.
    pub fn log_dir(&self) -> PathBuf {
        self.dir.join("logs")
    }

    /// Returns the directories that must exist before the first process starts.
    pub(super) fn dirs(&self) -> [PathBuf; 3] {
        [self.dir.clone(), self.log_dir(), self.dir.join("data")]
    }

    fn address(&self, first: usize, index: usize) -> Ipv4Addr {
        let last = u8::try_from(first + index).unwrap_or(u8::MAX);
        Ipv4Addr::new(127, 0, self.net, last)
    }
}

/// Converts a path to a command-line argument.
pub(super) fn path_arg(path: &Path) -> String {
    path.display().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout(net: u8) -> Layout {
        Layout {
            net,
            dir: PathBuf::from("/site"),
            nodes: 3,
            zones: vec!["east".to_owned(), "west".to_owned()],
        }
    }

    #[test]
    fn demo_addresses_match_documentation() {
        let demo = layout(0);
        assert_eq!(demo.node_address(2).to_string(), "127.0.0.13");
        assert_eq!(demo.zone_address(1).to_string(), "127.0.0.22");
        assert_eq!((demo.admin_port(0), demo.admin_port(1)), (9901, 9902));
        assert_eq!(demo.gateway_url(0), "http://127.0.0.21:8080");
    }

    #[test]
    fn admin_ports_are_unique_across_deployments() {
        let mut ports: Vec<u16> = (0..=u8::MAX)
            .flat_map(|net| [0, 1].map(|zone| layout(net).admin_port(zone)))
            .collect();
        let total = ports.len();
        ports.sort_unstable();
        ports.dedup();
        assert_eq!(ports.len(), total);
    }
}
