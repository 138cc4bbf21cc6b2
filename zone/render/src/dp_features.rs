//! Work of the data plane program beside an Envoy.

use std::net::IpAddr;
use std::sync::Arc;

/// A data plane program in its own words, as far as its Envoy's configuration depends on it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DataplaneFeatures {
    /// Path of the pipe from which it reads lines of the access log.
    pub log_pipe: Option<Arc<str>>,
    /// Way in which it learns the names of the mesh; none: it answers no questions.
    pub resolver: Option<DnsMode>,
    /// More addresses of its machine, at which a gateway listens too.
    pub also_at: Arc<[IpAddr]>,
}

/// Way in which a data plane program that answers the DNS questions of applications learns the names of the mesh (names §1).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DnsMode {
    /// The program reads all names from Envoy, at this Unix socket.
    Socket(Arc<str>),
    /// The program passes each question on to Envoy, at this UDP port of the loopback address.
    Port(u32),
}
