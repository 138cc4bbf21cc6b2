//! Decides which of two Envoys gets the new connections of the ports that they share during a reload.
//!
//! Linux resets the connections that wait on a listening socket when it closes. An Envoy must therefore get none
//! for a while before it closes its ports, and a new one gets none until it is known to work.
//!
//! The sockets of a port form a group, in the order in which they began to listen. Each Envoy has one for each
//! thread. A BPF program of the group returns the index of a socket, and Linux uses its hash if there is no such
//! socket (`SO_ATTACH_REUSEPORT_CBPF` in socket(7)).

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use nix::libc::{self, sock_filter, sock_fprog};
use nix::sys::socket::{setsockopt, sockopt};
use nix::{setsockopt_impl, sockopt_impl};
use tokio::net::TcpSocket;

use crate::EnvoyAdmin;

/// Time in which the previous Envoy accepts the connections whose handshakes have begun.
const HANDSHAKE_TIME: Duration = Duration::from_millis(250);
/// Only a packet that has passed no router, from a host that starts with this value, can have it.
const MAX_TTL: libc::c_int = 255;

sockopt_impl!(
    /// Drops the IPv4 packets with a lower time to live.
    MinTtl,
    SetOnly,
    libc::IPPROTO_IP,
    libc::IP_MINTTL,
    libc::c_int
);
sockopt_impl!(
    /// Drops the IPv6 packets with a lower hop limit.
    MinHopCount,
    SetOnly,
    libc::IPPROTO_IPV6,
    libc::IPV6_MINHOPCOUNT,
    libc::c_int
);

/// Steers the connections to the TCP ports of one Envoy.
#[derive(Clone, Debug)]
pub(crate) struct PortSteering {
    pub(crate) admin: EnvoyAdmin,
    /// The number of this Envoy's worker threads.
    pub(crate) threads: u32,
}

impl PortSteering {
    /// Keeps all new connections for this Envoy, also once a successor listens.
    pub(crate) async fn keep(&self) {
        let random = (libc::SKF_AD_OFF + libc::SKF_AD_RANDOM).cast_unsigned();
        self.steer(&[
            instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, random),
            instruction(libc::BPF_ALU | libc::BPF_MOD | libc::BPF_K, self.threads),
            instruction(libc::BPF_RET | libc::BPF_A, 0),
        ])
        .await;
    }

    /// Takes all new connections from this Envoy's predecessor, and returns when that can close its ports.
    pub(crate) async fn take_over(&self) {
        // The last socket of a group replaces one that closes. This index is therefore valid until all of the
        // predecessor's have closed, and the program has no effect afterward.
        self.steer(&[instruction(libc::BPF_RET | libc::BPF_K, self.threads)])
            .await;
        tokio::time::sleep(HANDSHAKE_TIME).await;
    }

    /// After a failure, both Envoys get connections.
    async fn steer(&self, program: &[sock_filter]) {
        let addresses = match self.admin.listener_addresses().await {
            Ok(addresses) => addresses,
            Err(error) => return tracing::warn!(%error, "failed to list Envoy's ports"),
        };
        for address in addresses {
            // Envoy does not say whether an IPv6 socket also has IPv4, and each kind has its own group.
            let is_any_ipv6 = address.is_ipv6() && address.ip().is_unspecified();
            for is_ipv6_only in [false].into_iter().chain(is_any_ipv6.then_some(true)) {
                if let Err(error) = attach(address, is_ipv6_only, program) {
                    tracing::debug!(%address, %error, "failed to steer the connections of a port");
                }
            }
        }
    }
}

fn instruction(code: u32, operand: u32) -> sock_filter {
    sock_filter {
        code: code as u16,
        jt: 0,
        jf: 0,
        k: operand,
    }
}

/// Gives the group of an address a program. Only a member can do that, so a socket joins it for a moment.
fn attach(address: SocketAddr, is_ipv6_only: bool, program: &[sock_filter]) -> io::Result<()> {
    let socket = if address.is_ipv4() {
        TcpSocket::new_v4()?
    } else {
        let socket = TcpSocket::new_v6()?;
        setsockopt(&socket, sockopt::Ipv6V6Only, &is_ipv6_only)?;
        setsockopt(&socket, MinHopCount, &MAX_TTL)?;
        socket
    };
    // It must get no connection itself. A client repeats a packet that is dropped.
    setsockopt(&socket, MinTtl, &MAX_TTL)?;
    socket.set_reuseaddr(true)?;
    socket.set_reuseport(true)?;
    socket.bind(address)?;
    let program = sock_fprog {
        len: program.len() as u16,
        filter: program.as_ptr().cast_mut(),
    };
    let member = socket.listen(1)?;
    Ok(setsockopt(&member, sockopt::AttachReusePortCbpf, &program)?)
}
