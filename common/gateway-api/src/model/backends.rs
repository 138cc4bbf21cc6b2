//! The backends of a Gateway: how routes use each, and its endpoints.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use torii_ir::Source;
use torii_ir::name::POOL_SEPARATOR;
use torii_ir::tls::CaBundle;
use torii_resource::ResourceKey;
use torii_resource::gateway_api::{BackendEndpoint, NamespacedName};

use crate::edge::BackendTraffic;
use crate::failover::{FailoverScope, ServiceZones};

/// The protocol that a route speaks to a backend.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BackendUse {
    /// HTTP/1.1, unless the backend declares HTTP/2.
    Http,
    /// HTTP/2.
    Grpc,
    /// Opaque bytes that a BackendTLSPolicy applies to.
    Tcp,
    /// The TLS connections of clients, which a BackendTLSPolicy does not apply to.
    TlsPassthrough,
    /// Datagrams.
    Udp,
}

/// A port of a Service or host, as routes of one protocol use it. Displayed as `NAMESPACE/NAME:PORT`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ServicePortUse {
    /// The Service. Without a namespace, the DNS name, IP address or socket path of a host, or the name of a
    /// pool.
    pub service: NamespacedName,
    /// The port of the Service. 0 for a Unix socket.
    pub port: u32,
    /// The protocol of the routes.
    pub usage: BackendUse,
    /// Whose policy limits its failover.
    pub scope: FailoverScope,
    /// The BackendTLSPolicy of a host. Unlike that of a Service, it depends on the route's namespace.
    pub tls_policy: Option<Arc<ResourceKey>>,
    /// The settings of the rule and its route. Those of the Gateway complete them.
    pub traffic: Option<Arc<BackendTraffic>>,
}

impl ServicePortUse {
    /// Creates the use of a port whose failover only the Gateway limits. It sorts before the others.
    pub const fn new(service: NamespacedName, port: u32, usage: BackendUse) -> Self {
        Self {
            service,
            port,
            usage,
            scope: FailoverScope::Gateway,
            tls_policy: None,
            traffic: None,
        }
    }

    /// Returns whether this is a backend of the kind `Host`.
    pub fn is_host(&self) -> bool {
        self.service.namespace.is_empty()
    }

    /// Returns the hosts of this backend together with those of `other`. Its [mesh name](Self::mesh_name) lists
    /// theirs in order, so that all zones and rules give a pool the same name.
    #[must_use]
    pub(crate) fn pool(&self, other: &Self) -> Self {
        let all: BTreeSet<_> = self.hosts().into_iter().chain(other.hosts()).collect();
        let mut name = String::new();
        let mut last_port = 0;
        for (host, port) in all {
            if !name.is_empty() {
                name += &format!("_host_{last_port}{POOL_SEPARATOR}");
            }
            name += &host;
            last_port = port;
        }
        Self {
            service: NamespacedName::new("", &name),
            port: last_port,
            ..self.clone()
        }
    }

    /// Returns the name and port of a host, or of each member of a pool. Empty for a Service.
    pub fn hosts(&self) -> Vec<(String, u32)> {
        if !self.is_host() {
            return Vec::new();
        }
        let name = self.mesh_name();
        let members = name.split(POOL_SEPARATOR).filter_map(|member| {
            let (host, port) = member.rsplit_once("_host_")?;
            Some((host.to_owned(), port.parse().ok()?))
        });
        members.collect()
    }

    /// Returns the `kuma.io/service` of the port, which policies select and which its sidecars have
    /// as their identity.
    pub fn mesh_name(&self) -> String {
        let NamespacedName { namespace, name } = &self.service;
        if self.is_host() {
            return format!("{name}_host_{}", self.port);
        }
        format!("{name}_{namespace}_svc_{}", self.port)
    }

    /// The inverse of [`Self::mesh_name`].
    pub fn from_mesh_name(name: &str, usage: BackendUse) -> Option<Self> {
        let (rest, port) = name.rsplit_once('_')?;
        let (name, namespace) = match rest.rsplit_once('_')? {
            (host, "host") => (host, ""),
            (service, "svc") => service.split_once('_')?,
            _ => return None,
        };
        let service = NamespacedName::new(namespace, name);
        Some(Self::new(service, port.parse().ok()?, usage))
    }
}

impl fmt::Display for ServicePortUse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.is_host() {
            return write!(f, "{}:{}", self.service, self.port);
        }
        let hosts: Vec<_> = self
            .hosts()
            .iter()
            .map(|(host, port)| format!("{host}:{port}"))
            .collect();
        f.write_str(&hosts.join("+"))
    }
}

/// A port of a Service with its endpoints.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedService {
    /// The port in the BackendService, or the policy if only other zones have the Service.
    pub source: Source,
    /// Whether `appProtocol` declares HTTP/2.
    pub is_http2: bool,
    /// Set if a BackendTLSPolicy applies.
    pub tls: Option<Arc<ResolvedBackendTls>>,
    /// The ready endpoints, or the terminating ones that still serve if none is ready. Sorted.
    pub endpoints: Vec<BackendEndpoint>,
    /// The availability zone of each node that runs a gateway, if the endpoints have hints for zones.
    pub gateway_zones: BTreeMap<String, String>,
    /// The hosts of a pool, or the one of an `ExternalName` Service. If there are any, they replace `endpoints`.
    pub hosts: Vec<ResolvedHost>,
    /// What the Service asks of kube-proxy: the path and the warning of each field.
    pub ignored: Vec<(&'static str, &'static str)>,
    /// Whether the Gateway's failover port leads to it.
    pub is_offered: bool,
    /// Whether no route here names it any more, so that it is offered only to zones that lag behind.
    pub is_retired: bool,
    /// Set if other zones may serve it.
    pub failover: Option<Box<ServiceZones>>,
}

/// An address that a proxy connects to without a Service's endpoints.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedHost {
    /// The Host, or the field of the Service.
    pub source: Source,
    /// A DNS name, an IP address or the path of a Unix socket.
    pub name: String,
    /// 0 for a Unix socket.
    pub port: u32,
}

/// A valid BackendTLSPolicy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedBackendTls {
    /// The policy's `spec.validation`.
    pub source: Source,
    /// The SNI.
    pub hostname: String,
    /// `None` selects the trust store of the proxy's host.
    pub ca: Option<Arc<CaBundle>>,
    /// Whether any certificate is accepted.
    pub skips_verification: bool,
    /// The certificate must have one of these DNS names or one of `uris`. If the policy lists
    /// neither, this is `hostname`.
    pub dns_names: Vec<String>,
    /// The accepted URIs.
    pub uris: Vec<String>,
    /// The policy's `spec.options`, if it has any. They are only reported.
    pub options: Option<Source>,
}
