//! Finds the ports of a host's parts, and checks that they are free before a process is started.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};

use clap::{Args, Command};
use torii_global::config::{self as global, GlobalFlags};
use torii_runtime::settings::{self, SettingsError, loopback};
use torii_zone::config::{DATAPLANE_PORT, ZoneFlags};

use super::host::{Host, Role};
use crate::error::Failure;

/// Default REST port of the zone. The global control plane has the usual one, and may run on the same host.
const ZONE_API_PORT: u16 = 5692;
/// The same for `/ready` and `/metrics`.
const ZONE_DIAGNOSTICS_PORT: u16 = 5690;

/// The ports of the control planes, on this host or on the one that it has joined.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ports {
    pub(super) global_api: u16,
    pub(super) global_diagnostics: DiagnosticsPort,
    pub(super) kds: u16,
    /// Whether the global node serves the console on loopback without TLS.
    pub(super) has_http: bool,
    pub(super) zone_api: u16,
    pub(super) zone_diagnostics: DiagnosticsPort,
    pub(super) dataplane: u16,
}

/// Where a control plane serves `/ready` and `/metrics`.
#[derive(Clone, Copy, Debug)]
pub(super) struct DiagnosticsPort {
    /// `None` is loopback.
    address: Option<IpAddr>,
    pub(super) number: u16,
}

impl DiagnosticsPort {
    /// Returns the address on which the control plane of the host with this address listens.
    fn listen_address(self, host: IpAddr) -> IpAddr {
        self.address.unwrap_or_else(|| loopback(host))
    }

    /// Returns where that host reaches it.
    pub(super) fn destination(self, host: IpAddr) -> SocketAddr {
        let address = match self.listen_address(host) {
            IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
            IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
            address => address,
        };
        SocketAddr::new(address, self.number)
    }

    /// Checks that the port is free. `part` is `GLOBAL` or `ZONE`.
    fn check(self, host: IpAddr, part: &str) -> Result<(), Failure> {
        let chosen_by = match self.address {
            Some(_) => format!("TORII_{part}_DIAGNOSTICS_ADDRESS"),
            None => "--address".to_owned(),
        };
        let fix = format!("set TORII_{part}_DIAGNOSTICS_PORT");
        let address = self.listen_address(host);
        check(address, self.number, "the control plane", &chosen_by, &fix)
    }
}

impl Ports {
    /// Reads the variables and the configuration files of the parts, as they do.
    pub(super) fn from_env() -> Result<Self, Failure> {
        Self::new(&flags_from_env("GLOBAL")?, &flags_from_env("ZONE")?)
            .map_err(|error| Failure::Usage(error.to_string()))
    }

    fn new(node: &GlobalFlags, zone: &ZoneFlags) -> Result<Self, SettingsError> {
        let node_file: GlobalFlags = settings::read(node.config.as_deref())?;
        let zone_file: ZoneFlags = settings::read(zone.config.as_deref())?;
        let port = |variable: Option<u16>, file, default| variable.or(file).unwrap_or(default);
        Ok(Self {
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
        })
    }

    /// Checks the ports of the host's global node and zone. A single node runs without its Raft port.
    pub(super) fn check(self, host: &Host) -> Result<(), Failure> {
        let local = loopback(host.address);
        let mut needed = Vec::new();
        if matches!(host.role, Role::First(_)) {
            needed.extend([
                (host.address, self.global_api, "set TORII_GLOBAL_API_PORT"),
                (host.address, self.kds, "set TORII_GLOBAL_KDS_PORT"),
            ]);
            if self.has_http {
                needed.push((local, global::HTTP_PORT, "set TORII_GLOBAL_HTTP=false"));
            }
        }
        if host.role.zone().is_some() {
            needed.extend([
                (
                    host.address,
                    self.dataplane,
                    "set TORII_ZONE_DATAPLANE_PORT",
                ),
                (host.address, self.zone_api, "set TORII_ZONE_API_PORT"),
            ]);
        }
        for (address, port, fix) in needed {
            check(address, port, "the control plane", "--address", fix)?;
        }
        if matches!(host.role, Role::First(_)) {
            self.global_diagnostics.check(host.address, "GLOBAL")?;
        }
        if host.role.zone().is_some() {
            self.zone_diagnostics.check(host.address, "ZONE")?;
        }
        Ok(())
    }
}

fn flags_from_env<T: Args>(part: &str) -> Result<T, Failure> {
    T::augment_args(Command::new("run"))
        .try_get_matches_from(["run"])
        .and_then(|matches| T::from_arg_matches(&matches))
        .map_err(|error| {
            let text = error.to_string();
            let cause = text
                .lines()
                .next()
                .unwrap_or_default()
                .trim_start_matches("error: ");
            Failure::Usage(format!("{cause}; correct its variable TORII_{part}_*"))
        })
}

/// Checks that `user` can listen on a TCP port. `flag` is the one that chooses the address, and `fix`
/// says how to choose another port.
pub(super) fn check(
    address: IpAddr,
    port: u16,
    user: &str,
    flag: &str,
    fix: &str,
) -> Result<(), Failure> {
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
    Err(Failure::Other(format!(
        "{user} cannot listen on {address}: {cause}"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::join_token::JoinRole;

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
        let ports = Ports::new(&GlobalFlags::default(), &zone).unwrap();
        assert_eq!(ports.zone_api, 2);
        let host = Host {
            role: Role::Joined(JoinRole::Zone("west".to_owned())),
            address: address.ip(),
            joined: Vec::new(),
            join_token_id: None,
        };
        let error = ports.check(&host).unwrap_err().to_string();
        assert!(error.contains(&address.to_string()), "{error}");
        assert!(error.ends_with("set TORII_ZONE_DATAPLANE_PORT"), "{error}");
    }
}
