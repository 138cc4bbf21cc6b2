//! Finds the ports of a host's parts, and checks that they are free before a process is started.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};

use torii_global::config::{self as global, GlobalFlags};
use torii_runtime::settings::{self, loopback};
use torii_zone::config::{DATAPLANE_PORT, ZoneFlags};

use crate::HostError;

/// Default REST port of the zone. The global control plane has the usual one, and may run on the same host.
const ZONE_API_PORT: u16 = 5692;
/// The same for `/ready` and `/metrics`.
const ZONE_DIAGNOSTICS_PORT: u16 = 5690;

/// The ports of the control planes, which are the same on all hosts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ports {
    pub(crate) global_api: u16,
    pub(crate) global_diagnostics: DiagnosticsPort,
    pub(crate) kds: u16,
    /// Whether the global node serves the console on loopback without TLS.
    pub(crate) has_http: bool,
    pub(crate) zone_api: u16,
    pub(crate) zone_diagnostics: DiagnosticsPort,
    pub(crate) dataplane: u16,
}

/// Where a control plane serves `/ready` and `/metrics`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DiagnosticsPort {
    /// `None` is loopback.
    address: Option<IpAddr>,
    pub(crate) number: u16,
}

impl DiagnosticsPort {
    /// Returns the address on which the control plane of the host with this address listens.
    fn listen_address(self, host: IpAddr) -> IpAddr {
        self.address.unwrap_or_else(|| loopback(host))
    }

    /// Returns where that host reaches it.
    pub(crate) fn destination(self, host: IpAddr) -> SocketAddr {
        let address = match self.listen_address(host) {
            IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
            IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
            address => address,
        };
        SocketAddr::new(address, self.number)
    }
}

/// A socket on which a control plane listens.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Listener {
    address: SocketAddr,
    /// The flag or variable that chooses the IP address.
    chosen_by: &'static str,
    /// How to choose another port.
    fix: &'static str,
}

impl Listener {
    pub(crate) fn check(&self) -> Result<(), HostError> {
        let Self {
            address,
            chosen_by,
            fix,
        } = self;
        check_port(
            address.ip(),
            address.port(),
            "the control plane",
            chosen_by,
            fix,
        )
    }

    /// Returns whether `other` may be what keeps this socket from being bound.
    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        let addresses = [self.address.ip(), other.address.ip()];
        self.address.port() == other.address.port()
            && (addresses[0] == addresses[1] || addresses.iter().any(IpAddr::is_unspecified))
    }
}

impl Ports {
    /// Reads the configuration files of the parts, as they do. One that is invalid counts as empty.
    pub(crate) fn new(node: &GlobalFlags, zone: &ZoneFlags) -> Self {
        let node_file: GlobalFlags = settings::read(node.config.as_deref()).unwrap_or_default();
        let zone_file: ZoneFlags = settings::read(zone.config.as_deref()).unwrap_or_default();
        let port = |variable: Option<u16>, file, default| variable.or(file).unwrap_or(default);
        Self {
            global_api: port(node.api_port, node_file.api_port, global::API_PORT),
            global_diagnostics: DiagnosticsPort {
                address: node.diagnostics_address.or(node_file.diagnostics_address),
                number: port(
                    node.diagnostics_port,
                    node_file.diagnostics_port,
                    global::DIAGNOSTICS_PORT,
                ),
            },
            kds: port(node.kds_port, node_file.kds_port, global::KDS_PORT),
            has_http: node.http.or(node_file.http).unwrap_or(true),
            zone_api: port(zone.api_port, zone_file.api_port, ZONE_API_PORT),
            zone_diagnostics: DiagnosticsPort {
                address: zone.diagnostics_address.or(zone_file.diagnostics_address),
                number: port(
                    zone.diagnostics_port,
                    zone_file.diagnostics_port,
                    ZONE_DIAGNOSTICS_PORT,
                ),
            },
            dataplane: port(
                zone.dataplane_port,
                zone_file.dataplane_port,
                DATAPLANE_PORT,
            ),
        }
    }

    /// Returns the sockets of the control planes of the host at `host`. A single node runs without its Raft port.
    pub(crate) fn listeners(self, host: IpAddr, holds_store: bool) -> Vec<Listener> {
        let listener = |address, port, fix| Listener {
            address: SocketAddr::new(address, port),
            chosen_by: "--address",
            fix,
        };
        let diagnostics = |port: DiagnosticsPort, chosen_by, fix| Listener {
            chosen_by,
            ..listener(port.listen_address(host), port.number, fix)
        };
        let mut all = vec![
            listener(host, self.dataplane, "set TORII_ZONE_DATAPLANE_PORT"),
            listener(host, self.zone_api, "set TORII_ZONE_API_PORT"),
            diagnostics(
                self.zone_diagnostics,
                "TORII_ZONE_DIAGNOSTICS_ADDRESS",
                "set TORII_ZONE_DIAGNOSTICS_PORT",
            ),
        ];
        if holds_store {
            all.extend([
                listener(host, self.global_api, "set TORII_GLOBAL_API_PORT"),
                listener(host, self.kds, "set TORII_GLOBAL_KDS_PORT"),
                diagnostics(
                    self.global_diagnostics,
                    "TORII_GLOBAL_DIAGNOSTICS_ADDRESS",
                    "set TORII_GLOBAL_DIAGNOSTICS_PORT",
                ),
            ]);
        }
        if holds_store && self.has_http {
            let fix = "set TORII_GLOBAL_HTTP=false";
            all.push(listener(loopback(host), global::HTTP_PORT, fix));
        }
        all
    }
}

/// Checks that `user` can listen on a TCP port. `flag` is the one that chooses the address, and `fix`
/// says how to choose another port.
///
/// # Errors
/// Fails with the cause and the fix.
pub fn check_port(
    address: IpAddr,
    port: u16,
    user: &str,
    flag: &str,
    fix: &str,
) -> Result<(), HostError> {
    let address = SocketAddr::new(address, port);
    let Err(error) = TcpListener::bind(address) else {
        return Ok(());
    };
    let cause = match error.kind() {
        ErrorKind::AddrInUse => format!(
            "the port is in use. Stop the program that `ss -ltnp sport = :{port}` shows, which may be another `torii run`, or {fix}"
        ),
        ErrorKind::PermissionDenied => "the port needs privileges. Use a port above 1023, run as root or as the package's torii.service, or allow it with `sudo sysctl net.ipv4.ip_unprivileged_port_start=80`".to_owned(),
        ErrorKind::AddrNotAvailable => format!("this host does not have that address. Correct {flag}"),
        _ => error.to_string(),
    };
    Err(HostError::Other(format!(
        "{user} cannot listen on {address}: {cause}"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configured_port_is_checked_and_its_variable_is_named() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = taken.local_addr().unwrap();
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "dataplane-port: 1\napi-port: 2").unwrap();
        let zone = ZoneFlags {
            config: Some(file.path().to_owned()),
            dataplane_port: Some(address.port()),
            ..ZoneFlags::default()
        };
        let ports = Ports::new(&GlobalFlags::default(), &zone);
        assert_eq!(ports.zone_api, 2);
        let listeners = ports.listeners(address.ip(), false);
        let error = listeners[0].check().unwrap_err().to_string();
        assert!(error.contains(&address.to_string()), "{error}");
        assert!(error.ends_with("set TORII_ZONE_DATAPLANE_PORT"), "{error}");
    }
}
