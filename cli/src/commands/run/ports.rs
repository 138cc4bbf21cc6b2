//! Checks that ports are free before a process is started on them.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, TcpListener};

use torii_global::config as global;
use torii_runtime::settings::loopback;

use super::host::{Host, Role};
use crate::error::Failure;

/// REST port of the zone. The global control plane has the usual one, and may run on the same host.
pub(super) const ZONE_API_PORT: u16 = 5692;
/// The same for `/ready` and `/metrics`.
pub(super) const ZONE_DIAGNOSTICS_PORT: u16 = 5690;

/// Checks the ports of the host's global node and zone.
pub(super) fn check_control_planes(host: &Host) -> Result<(), Failure> {
    let (own, local) = (host.address, loopback(host.address));
    let mut addresses = Vec::new();
    if matches!(host.role, Role::First(_)) {
        addresses.extend(
            [global::API_PORT, global::KDS_PORT, global::PEER_PORT].map(|port| (own, port)),
        );
        addresses.extend([global::DIAGNOSTICS_PORT, global::HTTP_PORT].map(|port| (local, port)));
    }
    if host.role.zone().is_some() {
        addresses
            .extend([torii_zone::config::DATAPLANE_PORT, ZONE_API_PORT].map(|port| (own, port)));
        addresses.push((local, ZONE_DIAGNOSTICS_PORT));
    }
    let mut addresses = addresses.into_iter();
    addresses.try_for_each(|(address, port)| check(address, port, "the control plane", "--address"))
}

/// Checks that `user` can listen on a TCP port. `flag` is the one that chooses the address.
pub(super) fn check(address: IpAddr, port: u16, user: &str, flag: &str) -> Result<(), Failure> {
    let address = SocketAddr::new(address, port);
    let Err(error) = TcpListener::bind(address) else {
        return Ok(());
    };
    let cause = match error.kind() {
        ErrorKind::AddrInUse => format!(
            "the port is in use. Stop the program that `ss -ltnp sport = :{port}` shows, which may be another `torii run`, or choose another {flag}"
        ),
        ErrorKind::PermissionDenied => "the port needs privileges. Use a port above 1023, run as root or as the package's torii.service, or allow it with `sudo sysctl net.ipv4.ip_unprivileged_port_start=80`".to_owned(),
        ErrorKind::AddrNotAvailable => format!("this host does not have that address. Correct {flag}"),
        _ => error.to_string(),
    };
    Err(Failure::Other(format!(
        "{user} cannot listen on {address}: {cause}"
    )))
}
