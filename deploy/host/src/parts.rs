//! The command lines of a host's parts. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use serde::{Deserialize, Serialize};
use torii_runtime::settings::loopback;

use crate::data_dir::{
    CA_FILE, GLOBAL_DIR, HostFile, NODE_TOKEN_FILE, RECOVERY_DIR, Standing, TOKEN_FILE, ZONE_DIR,
};
use crate::network::url;
use crate::proxy::{DATAPLANE_FILE, GatewayProxy};
use crate::{DataDir, Settings};

/// One child process.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Part {
    Proxy(GatewayProxy),
    Global,
    Zone,
}

impl Part {
    pub(crate) fn is_proxy(&self) -> bool {
        matches!(self, Self::Proxy(_))
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Proxy(proxy) => write!(f, "the proxy {}", proxy.name),
            Self::Global => f.write_str("the global node"),
            Self::Zone => f.write_str("the zone"),
        }
    }
}

/// The arguments of `torii`.
pub(crate) type Arguments = Vec<String>;

/// What should run, apart from the settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Wanted {
    pub(crate) host: HostFile,
    /// The address that the host has now. Its node waits while that is not the saved one, because this may be a
    /// clone.
    pub(crate) address: IpAddr,
    pub(crate) node: Option<NodeStart>,
    pub(crate) proxies: BTreeSet<GatewayProxy>,
}

/// How the host's node starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeStart {
    /// Not before the other hosts were asked, because they may have recovered the store without it.
    Later,
    /// From its directory, or as a new cluster if the host's [`Standing`] says so.
    FromDisk,
    /// By joining the node at this address.
    Join(IpAddr),
}

impl Wanted {
    /// Returns the arguments of each part that should run. `has_ipv6` says whether the kernel supports it.
    pub(crate) fn parts(
        &self,
        dir: &DataDir,
        settings: &Settings,
        has_ipv6: bool,
    ) -> BTreeMap<Part, Arguments> {
        let mut parts = BTreeMap::new();
        for proxy in &self.proxies {
            let arguments = self.proxy(dir, settings, proxy, has_ipv6);
            parts.insert(Part::Proxy(proxy.clone()), arguments);
        }
        if self.host.standing == Standing::Waiting {
            return parts;
        }
        if let Some(start) = self.node
            && start != NodeStart::Later
            && self.address == self.host.address
        {
            parts.insert(Part::Global, self.global(dir, settings, start));
        }
        parts.insert(Part::Zone, self.zone(dir, settings));
        parts
    }

    pub(crate) fn global(&self, dir: &DataDir, settings: &Settings, start: NodeStart) -> Arguments {
        let mut arguments = vec![
            "global".to_owned(),
            "run".to_owned(),
            format!("--node-name={}", self.host.name),
            format!("--address={}", self.address),
            format!("--http={}", settings.ports.has_http),
            "--defer-rsa-keys".to_owned(),
            path_flag(dir, "data-dir", GLOBAL_DIR),
            path_flag(dir, "token-file", NODE_TOKEN_FILE),
            // The supervisor writes the user's context file.
            path_flag(dir, "context-file", "global/context.yaml"),
        ];
        if let NodeStart::Join(peer) = start {
            let peer = SocketAddr::new(peer, settings.ports.global_api);
            arguments.push(format!("--join={peer}"));
        }
        if self.host.standing == Standing::Restoring {
            arguments.push(path_flag(dir, "recovery-dir", RECOVERY_DIR));
        }
        arguments
    }

    fn zone(&self, dir: &DataDir, settings: &Settings) -> Arguments {
        let ports = settings.ports;
        let mut globals: BTreeSet<_> = self.host.seeds.iter().copied().collect();
        if self.host.holds_store {
            globals.insert(self.address);
        }
        let globals: Vec<_> = globals
            .into_iter()
            .map(|address| url("grpcs", address, ports.kds))
            .collect();
        vec![
            "zone".to_owned(),
            "run".to_owned(),
            format!("--name={}", self.host.name),
            format!("--address={}", self.address),
            format!("--api-port={}", ports.zone_api),
            format!("--diagnostics-port={}", ports.zone_diagnostics.number),
            format!("--global-address={}", globals.join(",")),
            "--discover-global-nodes".to_owned(),
            "--expect-host-report".to_owned(),
            // A new installation starts its zone together with the node that then issues the token.
            "--wait-for-token-file".to_owned(),
            path_flag(dir, "global-ca-file", CA_FILE),
            path_flag(dir, "token-file", TOKEN_FILE),
            path_flag(dir, "data-dir", ZONE_DIR),
            path_flag(dir, "context-file", "zone/context.yaml"),
        ]
    }

    fn proxy(
        &self,
        dir: &DataDir,
        settings: &Settings,
        proxy: &GatewayProxy,
        has_ipv6: bool,
    ) -> Arguments {
        let given = settings.gateway_address;
        let listens = match given {
            Some(address) => address.to_string(),
            None if has_ipv6 => "0.0.0.0,::".to_owned(),
            None => "0.0.0.0".to_owned(),
        };
        // Only a proxy with a loopback address may have backends on its own host.
        let address = given.map_or(IpAddr::V4(Ipv4Addr::LOCALHOST), loopback);
        let zone = url("https", self.address, settings.ports.dataplane);
        vec![
            "dp".to_owned(),
            "run".to_owned(),
            format!("--cp-address={zone}"),
            format!("--extra-listen-address={listens}"),
            format!("--envoy={}", settings.envoy.display()),
            format!("--dataplane-var=address={address}"),
            format!(
                "--dataplane-var=advertised={}",
                given.unwrap_or(self.address)
            ),
            // The zone may not have noticed that the process of an earlier start has ended.
            "--replace".to_owned(),
            path_flag(dir, "ca-cert-file", "zone/ca.crt"),
            path_flag(dir, "dataplane-file", &proxy.file(DATAPLANE_FILE)),
            path_flag(dir, "dataplane-token-file", &proxy.file(TOKEN_FILE)),
            path_flag(dir, "state-dir", &proxy.file("state")),
        ]
    }
}

fn path_flag(dir: &DataDir, flag: &str, file: &str) -> String {
    format!("--{flag}={}", dir.file(file).display())
}
