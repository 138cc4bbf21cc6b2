//! The Envoy listeners of a class of gateways, decided, and written for each proxy: all but addresses is the same for
//! all of them.

use std::net::IpAddr;
use std::sync::Arc;

use torii_mesh::GatewayProxy;
use torii_proto::envoy::config::core::v3::TrafficDirection;
use torii_proto::envoy::config::listener::v3::{
    AdditionalAddress, FilterChain, FilterChainMatch, Listener, ListenerFilter,
};
use torii_proto::envoy::google::protobuf::BoolValue;
use torii_proto::kuma::mesh::v1alpha1::{LoggingBackend, TracingBackend};
use torii_resource::{ResourceKey, kinds};

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::gateway::filter_chain::{self, ChainContext, DownstreamKind};
use crate::gateway::policies::TcpPolicies;
use crate::policy::{access_log, tracing};
use crate::resource::XdsResource;
use crate::tls::inspector::tls_inspector;
use crate::tls::{SecretName, context};
use crate::upstream::cluster::BUFFER_LIMIT;
use crate::upstream::name;
use crate::wire;

/// All listeners of a class.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct GatewayPlan {
    /// The mesh of the proxies.
    pub(crate) mesh: Arc<str>,
    /// Their own service.
    pub(crate) service: String,
    pub(crate) log: Option<Arc<LoggingBackend>>,
    pub(crate) trace: Option<Arc<TracingBackend>>,
    pub(crate) ports: Vec<PortPlan>,
    /// Greatest numbers of connections, by name of the listener; also of those that are left out.
    pub(crate) limits: Vec<(String, u32)>,
}

/// An Envoy listener.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct PortPlan {
    pub(crate) name: String,
    pub(crate) number: u32,
    /// At least one.
    pub(crate) chains: Vec<Chain>,
}

impl PortPlan {
    /// Finds the server name that chooses a chain. It waits for the client's first bytes: where nothing is chosen, a
    /// client may wait for the service's, as those of MySQL and SMTP do.
    fn inspector(&self) -> Option<ListenerFilter> {
        let secure = |chain: &Chain| chain.transport != ChainTransport::Plain;
        self.chains.iter().any(secure).then(tls_inspector)
    }
}

/// A filter chain.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Chain {
    /// `*`, or the server name that chooses it.
    pub(crate) hostname: String,
    pub(crate) transport: ChainTransport,
    pub(crate) target: ChainTarget,
}

/// Transport that clients speak below the chain's own protocol.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ChainTransport {
    /// Nothing, or what the chain does not look into.
    Plain,
    /// TLS that goes on to the service; the server name chooses the chain.
    Passthrough,
    /// TLS that ends here, with these certificates.
    Terminate(Vec<SecretName>),
    /// TLS of the proxies of all meshes (gateway-xds §2.6).
    CrossMesh,
}

/// Target of the chain.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ChainTarget {
    /// HTTP, by this route configuration.
    Routes(String),
    /// Bytes, to these clusters by weight.
    Clusters(TcpTarget),
}

/// Target of bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TcpTarget {
    /// In order of name; at least one, no weight is zero.
    pub(crate) weights: Vec<(Arc<str>, u32)>,
    pub(crate) connections: TcpPolicies,
}

/// Facts of one proxy that are in its listeners.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ListenerOwner<'a> {
    pub(crate) proxy: &'a GatewayProxy,
    /// Path of the pipe from which its data plane reads access logs.
    pub(crate) log_pipe: Option<&'a str>,
    /// More addresses at which it listens.
    pub(crate) also_at: &'a [IpAddr],
}

impl ListenerOwner<'_> {
    /// Returns the addresses at which it listens, its Dataplane's first.
    fn addresses(self) -> impl Iterator<Item = IpAddr> {
        let own = self.proxy.address.parse().ok();
        let others = self.also_at.iter().copied();
        own.into_iter()
            .chain(others.filter(move |other| Some(*other) != own))
    }

    fn more_addresses(self, port: u32) -> Vec<AdditionalAddress> {
        let others = self.addresses().skip(1);
        let address = |other: IpAddr| AdditionalAddress {
            address: Some(wire::address(&other.to_string(), port)),
            ..AdditionalAddress::default()
        };
        others.map(address).collect()
    }
}

impl GatewayPlan {
    /// Whether a listener is open to other meshes.
    pub(crate) fn crosses_meshes(&self) -> bool {
        let chains = self.ports.iter().flat_map(|port| &port.chains);
        chains
            .into_iter()
            .any(|chain| chain.transport == ChainTransport::CrossMesh)
    }

    /// The listeners of a proxy. One that cannot be listened on is reported and left out; logs that cannot be
    /// written are reported, and the listeners are without.
    pub(crate) fn listeners(
        &self,
        owner: ListenerOwner<'_>,
        report: &mut RenderDiagnostics,
    ) -> Vec<XdsResource> {
        let mesh = ResourceKey::of::<kinds::Mesh>("", &self.mesh);
        let place = DiagnosticLocation {
            part: "all listeners",
            resource: &mesh,
        };
        let around = self.around(owner);
        if let Some(backend) = &self.log {
            let made = match around.log {
                Some(backend) => access_log::http(backend, &around.log_origin()).map(drop),
                None => Err(access_log::led_back()),
            };
            if let Err(reason) = made {
                let field = format!("logging.backends[{}]", backend.name);
                report.error(place, field, reason);
            }
        }
        if let Some(backend) = &self.trace
            && around.trace.is_none()
        {
            let field = format!("tracing.backends[{}]", backend.name);
            report.error(place, field, tracing::led_back());
        }
        let ports = self.ports.iter();
        ports
            .filter_map(|port| self.listener(port, owner, report))
            .collect()
    }

    /// Surroundings of the filters of a proxy. Backends that would be the proxy itself are left out.
    fn around<'a>(&'a self, owner: ListenerOwner<'a>) -> ChainContext<'a> {
        let home = owner.proxy.home(self.ports.iter().map(|port| port.number));
        let log = self.log.as_deref();
        let trace = self.trace.as_deref();
        ChainContext {
            mesh: &self.mesh,
            service: &self.service,
            address: &owner.proxy.address,
            log: log.filter(|backend| !access_log::leads_back(backend, &home)),
            log_pipe: owner.log_pipe,
            has_v6: owner.addresses().any(|address| address.is_ipv6()),
            trace: trace.filter(|backend| !tracing::leads_back(backend, &home)),
        }
    }

    fn listener(
        &self,
        port: &PortPlan,
        owner: ListenerOwner<'_>,
        report: &mut RenderDiagnostics,
    ) -> Option<XdsResource> {
        let proxy = owner.proxy;
        if let Err(error) = proxy.address.parse::<IpAddr>() {
            let dataplane = ResourceKey::of::<kinds::Dataplane>(&proxy.id.mesh, &proxy.id.name);
            let place = DiagnosticLocation {
                part: &port.name,
                resource: &dataplane,
            };
            let reason = format!(
                "'{}' cannot be listened on: {error}; give an IP address",
                proxy.address
            );
            report.left_out(place, "networking.address", reason);
            return None;
        }
        let around = self.around(owner);
        let listener = Listener {
            name: port.name.clone(),
            address: Some(wire::address(&proxy.address, port.number)),
            additional_addresses: owner.more_addresses(port.number),
            traffic_direction: TrafficDirection::Inbound as i32,
            per_connection_buffer_limit_bytes: wire::number(BUFFER_LIMIT),
            enable_reuse_port: Some(BoolValue { value: true }),
            listener_filters: port.inspector().into_iter().collect(),
            filter_chains: port
                .chains
                .iter()
                .map(|chain| self.chain(chain, around))
                .collect(),
            ..Listener::default()
        };
        let mut part = XdsResource::new(port.name.clone(), &listener);
        part = part.with_routes(port.chains.iter().filter_map(|chain| match &chain.target {
            ChainTarget::Routes(name) => Some(Arc::from(name.as_str())),
            ChainTarget::Clusters(_) => None,
        }));
        part = part.with_clusters(port.chains.iter().flat_map(|chain| self.clusters(chain)));
        Some(part.with_secrets(port.chains.iter().flat_map(|chain| self.secrets(chain))))
    }

    fn chain(&self, chain: &Chain, around: ChainContext<'_>) -> FilterChain {
        let server_names: Vec<String> = Some(&chain.hostname)
            .filter(|hostname| *hostname != name::ANY_HOST)
            .cloned()
            .into_iter()
            .collect();
        let tls = |server_names| FilterChainMatch {
            server_names,
            transport_protocol: "tls".to_owned(),
            ..FilterChainMatch::default()
        };
        let http = matches!(chain.target, ChainTarget::Routes(_));
        let (matching, socket) = match &chain.transport {
            ChainTransport::Plain => (None, None),
            ChainTransport::Passthrough => (Some(tls(server_names)), None),
            ChainTransport::Terminate(certificates) => (
                Some(tls(server_names)),
                // There is at least one certificate.
                context::downstream(certificates, http)
                    .ok()
                    .map(|tls| tls.socket),
            ),
            ChainTransport::CrossMesh => {
                let mut matching = tls(Vec::new());
                matching.application_protocols = vec!["kuma".to_owned()];
                (Some(matching), Some(context::cross_mesh(&self.mesh).socket))
            }
        };
        let filter = match &chain.target {
            ChainTarget::Routes(routes) => {
                let clients = if chain.transport == ChainTransport::CrossMesh {
                    DownstreamKind::Envoys
                } else {
                    DownstreamKind::Any
                };
                filter_chain::http(routes, &chain.hostname, clients, around)
            }
            ChainTarget::Clusters(target) => filter_chain::tcp(target, around),
        };
        FilterChain {
            filter_chain_match: matching,
            transport_socket_connect_timeout: socket
                .as_ref()
                .and_then(|_| wire::millis(context::HANDSHAKE_MILLIS)),
            transport_socket: socket,
            filters: vec![filter],
            ..FilterChain::default()
        }
    }

    /// Clusters that the chain sends to by itself: bytes to services, and spans.
    fn clusters(&self, chain: &Chain) -> Vec<Arc<str>> {
        match (&chain.target, &self.trace) {
            (ChainTarget::Clusters(target), _) => {
                let weights = target.weights.iter();
                weights.map(|(cluster, _)| cluster.clone()).collect()
            }
            (ChainTarget::Routes(_), Some(backend)) => {
                vec![Arc::from(format!(
                    "{}{}",
                    tracing::CLUSTER_PREFIX,
                    backend.name
                ))]
            }
            (ChainTarget::Routes(_), None) => Vec::new(),
        }
    }

    fn secrets(&self, chain: &Chain) -> Vec<Arc<str>> {
        match &chain.transport {
            ChainTransport::Plain | ChainTransport::Passthrough => Vec::new(),
            ChainTransport::Terminate(certificates) => {
                certificates.iter().cloned().map(Arc::from).collect()
            }
            ChainTransport::CrossMesh => vec![
                SecretName::identity(&self.mesh).into(),
                SecretName::ca_of_all_meshes().into(),
            ],
        }
    }
}
