//! The addresses of this host, and clients for the control planes of any.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use torii_client::context::{ControlPlaneTarget, RedactedString};
use torii_client::{ClientError, ConnectVia, RestClient};

/// Addresses for documentation (RFC 5737 and RFC 3849), to which only a default route leads.
const FAR_AWAY: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)),
    IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)),
];

/// Returns whether this host has an address.
pub(crate) fn is_local(address: IpAddr) -> bool {
    !UdpSocket::bind((address, 0)).is_err_and(|error| error.kind() == ErrorKind::AddrNotAvailable)
}

/// Returns the address from which this host reaches one of `peers`, or else that of its default route. It sends
/// no packet.
pub(crate) fn own_address(peers: &[IpAddr]) -> Option<IpAddr> {
    peers.iter().chain(&FAR_AWAY).find_map(|peer| {
        let any = match peer {
            IpAddr::V4(_) => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
            IpAddr::V6(_) => IpAddr::V6(Ipv6Addr::UNSPECIFIED),
        };
        let socket = UdpSocket::bind((any, 0)).ok()?;
        socket.connect((*peer, 1)).ok()?;
        Some(socket.local_addr().ok()?.ip())
    })
}

pub(crate) fn url(scheme: &str, address: IpAddr, port: u16) -> String {
    format!("{scheme}://{}", SocketAddr::new(address, port))
}

/// Returns a client for one REST API. It retries only briefly, because its callers try other nodes, and again later.
pub(crate) fn client(
    address: SocketAddr,
    ca: String,
    token: Option<RedactedString>,
) -> Result<RestClient, ClientError> {
    let uri = format!("https://{address}").parse();
    let target = ControlPlaneTarget {
        addresses: vec![uri.map_err(|_| ClientError::Unreachable(vec![address.to_string()]))?],
        ca,
        token,
        warnings: Vec::new(),
        origin: None,
    };
    // The connections of zones, nodes and proxies do not use an HTTP proxy either.
    let client = RestClient::via(&target, &ConnectVia::Direct)?;
    Ok(client.with_retry_timeout(Duration::from_secs(3)))
}
