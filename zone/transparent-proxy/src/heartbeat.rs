//! Heartbeat of a proxy, by which its machine knows that it lives.
//!
//! By packets that the rules note and drop before they go anywhere: whoever sends them needs no right to change rules,
//! only to be the user whom the rules know as the proxy's. That the kernel refuses to send them is the receipt.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use crate::led_to_the_proxy;
use crate::rules::{
    ANSWERS_QUESTIONS, HEARD, LEAVES, PORT_OF_ARRIVALS, PORT_OF_CONNECTIONS, PORT_OF_QUESTIONS,
    SPARES_IPV6, TAKES_CONNECTIONS,
};

/// Anything of this machine: rules look at the port.
const HERE: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// Port of the discard protocol: nobody answers there.
const DISCARD: u16 = 9;

/// The proxy's voice.
#[derive(Debug)]
pub struct Heartbeat {
    v4: UdpSocket,
    /// `None` on a machine without IPv6.
    v6: Option<UdpSocket>,
}

/// Whether a machine has rules that lead to this proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RulesPresence {
    /// Rules are there, and they know this process's user as the proxy's.
    Yes,
    /// Nobody noted it.
    No,
}

impl Heartbeat {
    /// Interval of the heartbeat: rules forget after ten times as long.
    pub const EVERY: Duration = Duration::from_secs(1);

    /// Takes two sockets for it.
    ///
    /// # Errors
    /// When there can be none.
    pub fn new() -> io::Result<Self> {
        let v4 = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
        v4.set_nonblocking(true)?;
        let v6 = UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).ok();
        let v6 = v6.filter(|socket| socket.set_nonblocking(true).is_ok());
        Ok(Self { v4, v6 })
    }

    /// The proxy takes connections that applications open.
    pub fn takes_connections(&self) -> RulesPresence {
        self.say(HERE, TAKES_CONNECTIONS)
    }

    /// The proxy answers the questions that are for these servers of the machine, which are all of them. Nothing is sent where nobody would note it: it would
    /// go to the server.
    pub fn answers_questions(&self, servers: &[SocketAddr]) -> RulesPresence {
        self.about(servers, ANSWERS_QUESTIONS)
    }

    /// Returns the port that the rules lead connections to, if it is not the proxy's `own`. The proxy must not say that it takes them then.
    pub fn other_port_of_connections(&self, own: u16) -> Option<u16> {
        self.other_port(PORT_OF_CONNECTIONS, own)
    }

    /// Returns the port that the rules lead questions to, if it is not the proxy's `own`. The proxy must not say that it answers them then.
    pub fn other_port_of_questions(&self, own: u16) -> Option<u16> {
        self.other_port(PORT_OF_QUESTIONS, own)
    }

    /// Returns the port that the rules lead connections from outside to, if it is not the proxy's `own`. They are refused there.
    pub fn other_port_of_arrivals(&self, own: u16) -> Option<u16> {
        self.other_port(PORT_OF_ARRIVALS, own)
    }

    /// Whether the rules know that this address is for names: then they refuse what goes there past the proxy. Where they do not, an empty
    /// packet leaves for it.
    pub fn refuses(&self, name: IpAddr) -> bool {
        self.say((name, 0).into(), DISCARD) == RulesPresence::Yes
    }

    /// Whether what applications open to this address of a name comes to the proxy: the machine has a way there, without which the kernel
    /// does not even ask the rules, and they do not spare IPv6.
    pub fn leads(&self, name: Ipv6Addr) -> bool {
        // That looks for the way, and sends nothing.
        let way = UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0))
            .and_then(|socket| socket.connect((name, DISCARD)));
        way.is_ok() && self.say(HERE, SPARES_IPV6) == RulesPresence::No
    }

    /// The proxy leaves: new connections and questions go their own way from now on.
    pub fn leaves(&self, servers: &[SocketAddr]) {
        self.say(HERE, LEAVES);
        self.about(servers, LEAVES);
    }

    fn about(&self, servers: &[SocketAddr], what: u16) -> RulesPresence {
        let heard = self.say(HERE, HEARD);
        if heard == RulesPresence::Yes {
            for server in led_to_the_proxy(servers) {
                self.say(*server, what);
            }
        }
        heard
    }

    /// Rules only say yes or no, so their port is found by halving. Those that say nothing about it have no other.
    fn other_port(&self, sign: u16, own: u16) -> Option<u16> {
        let is_between = |first: u16, last: u16| {
            let ports = [first.to_be_bytes(), last.to_be_bytes()];
            self.send(HERE, sign, ports.as_flattened()) == RulesPresence::Yes
        };
        let (mut first, mut last) = (0, u16::MAX);
        if is_between(own, own) || !is_between(first, last) {
            return None;
        }
        while first < last {
            let middle = first.midpoint(last);
            match is_between(first, middle) {
                true => last = middle,
                false => first = middle + 1,
            }
        }
        // The rules may have been replaced meanwhile.
        (first != own && is_between(first, first)).then_some(first)
    }

    fn say(&self, to: SocketAddr, what: u16) -> RulesPresence {
        self.send(to, what, &[])
    }

    fn send(&self, mut to: SocketAddr, what: u16, body: &[u8]) -> RulesPresence {
        to.set_port(what);
        let socket = match to {
            SocketAddr::V4(_) => Some(&self.v4),
            SocketAddr::V6(_) => self.v6.as_ref(),
        };
        let sent = socket.map(|socket| socket.send_to(body, to));
        match sent {
            Some(Err(error)) if error.kind() == io::ErrorKind::PermissionDenied => {
                RulesPresence::Yes
            }
            _ => RulesPresence::No,
        }
    }
}
