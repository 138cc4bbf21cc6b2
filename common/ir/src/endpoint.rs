//! The endpoints of a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use serde::Serialize;

use torii_core::CompactMap;
use torii_core::meta::label;
use torii_core::tags::ZONE;

use crate::{Localities, Source, is_default};

/// The endpoints of a cluster in the mesh or of a Kubernetes Service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Endpoints {
    /// Sorted. Every host is an IP address.
    pub endpoints: Vec<Endpoint>,
    /// If set, endpoints in other zones get traffic only when those in this zone are unhealthy.
    #[serde(skip_serializing_if = "is_default")]
    pub preferred_zone: Option<Arc<str>>,
    /// Finer preferences than `preferred_zone`.
    #[serde(skip_serializing_if = "is_default")]
    pub localities: Option<Localities>,
    /// The hosts that a proxy on each Kubernetes node prefers. A proxy on another node prefers none.
    #[serde(skip_serializing_if = "is_default")]
    pub nearby: BTreeMap<String, Arc<BTreeSet<String>>>,
    /// Why there are no endpoints, if there are none.
    #[serde(skip_serializing_if = "is_default")]
    pub no_endpoints: Option<NoEndpointsReason>,
}

impl Endpoints {
    /// The overprovisioning factor of a cluster with failover ports, in percent. With Envoy's 140, one
    /// ejected endpoint of two would send 30% of the requests to another zone. With this value, a zone
    /// keeps them all while one endpoint in a hundred works.
    pub const FAILOVER_OVERPROVISIONING: u32 = 10_000;

    /// Returns the zone that gets the traffic of a Service because none of its local endpoints works.
    /// `fails` returns whether the traffic to an endpoint is known to fail.
    pub fn failover_zone(&self, fails: impl Fn(&Endpoint) -> bool) -> Option<&str> {
        let priorities = &self.localities.as_ref()?.priorities;
        let working = self.endpoints.iter().filter(|endpoint| !fails(endpoint));
        let zones = working.map(|endpoint| {
            if endpoint.is_failover() {
                endpoint.zone()
            } else {
                None
            }
        });
        zones.min_by_key(|zone| zone.and_then(|zone| priorities.get(zone)))?
    }
}

/// An address that receives traffic. Ordered by host, then port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Endpoint {
    /// An IP address without brackets, a DNS name, or the path of a Unix socket.
    pub host: String,
    /// From 1 to 65535, or 0 for a Unix socket.
    pub port: u32,
    /// Relative to the weights of the other endpoints.
    pub weight: u32,
    /// Tags of the target instances. The address may be that of an ingress or egress in front of
    /// them.
    pub tags: CompactMap,
    /// The resource that has the address.
    pub source: Source,
}

impl Endpoint {
    /// The tag, with the value `true`, of a Service's endpoint that has a sidecar.
    pub const SIDECAR_TAG: &str = "torii.io/sidecar";

    /// The tag, with the value `true`, of the failover port of another zone.
    pub const FAILOVER_TAG: &str = "torii.io/failover";

    /// Returns whether this is the failover port of another zone.
    pub fn is_failover(&self) -> bool {
        self.tags.contains_key(Self::FAILOVER_TAG)
    }

    /// Returns whether the proxy must resolve `host`.
    pub fn has_hostname(&self) -> bool {
        !self.is_unix_socket() && self.host.parse::<IpAddr>().is_err()
    }

    /// Returns whether `host` is a path. No source but a `Host` backend can name one, whatever its address.
    pub fn is_unix_socket(&self) -> bool {
        self.port == 0 && self.source.resource.kind == "Host"
    }

    /// Returns the zone of the target instances.
    pub fn zone(&self) -> Option<&str> {
        self.tags.get(ZONE)
    }

    /// Returns whether the target instances, or the ingress in front of them, have lost their
    /// control plane. Such an endpoint is used only after all others.
    pub fn is_disconnected(&self) -> bool {
        self.tags.contains_key(label::DISCONNECTED)
    }
}

impl fmt::Display for Endpoint {
    /// Writes `HOST:PORT`, with brackets around an IPv6 address, or `unix:PATH`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port, .. } = self;
        if self.is_unix_socket() {
            write!(f, "unix:{host}")
        } else if host.contains(':') {
            write!(f, "[{host}]:{port}")
        } else {
            write!(f, "{host}:{port}")
        }
    }
}

/// The reason why a destination has no endpoints.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct NoEndpointsReason {
    /// The message for the user.
    pub reason: &'static str,
}

impl fmt::Display for NoEndpointsReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.reason)
    }
}
