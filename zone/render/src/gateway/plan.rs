//! Plans the Envoy listeners of a gateway group and renders them for each proxy. The listeners of a
//! group's proxies differ only in their addresses.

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

/// The planned listeners of a gateway group.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct GatewayPlan {
    /// The mesh of the proxies.
    pub(crate) mesh: Arc<str>,
    /// The service name of the proxies.
    pub(crate) service: String,
    pub(crate) log: Option<Arc<LoggingBackend>>,
    pub(crate) trace: Option<Arc<TracingBackend>>,
    pub(crate) ports: Vec<PortPlan>,
    /// Connection limits by listener name, including listeners that are not served.
    pub(crate) connection_limits: Vec<(String, u32)>,
}

/// The plan of one Envoy listener.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct PortPlan {
    pub(crate) name: String,
    pub(crate) number: u32,
    /// Never empty.
    pub(crate) chains: Vec<Chain>,
}

impl PortPlan {
    /// Returns the TLS inspector if any chain is selected by SNI.
    ///
    /// The inspector waits for the client's first bytes, so plaintext ports must not have it. It
    /// would stall server-first protocols such as MySQL and SMTP.
    fn listener_filter(&self) -> Option<ListenerFilter> {
        let secure = |chain: &Chain| chain.transport != ChainTransport::Plain;
        self.chains.iter().any(secure).then(tls_inspector)
    }
}

/// A filter chain.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Chain {
    /// The SNI that selects the chain, or `*` for any.
    pub(crate) hostname: String,
    pub(crate) transport: ChainTransport,
    pub(crate) target: ChainTarget,
}

/// The downstream transport of a filter chain.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ChainTransport {
    /// Plaintext, or bytes that the chain does not inspect.
    Plain,
    /// TLS that is passed through to the service. SNI selects the chain.
    Passthrough,
    /// TLS that is terminated with these certificates.
    Terminate(Vec<SecretName>),
    /// mTLS from the proxies of any mesh (gateway-xds §2.6).
    CrossMesh,
}

/// Where a filter chain sends its traffic.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ChainTarget {
    /// HTTP, routed by the named route configuration.
    Routes(String),
    /// TCP, proxied to weighted clusters.
    Clusters(TcpTarget),
}

/// The upstream clusters and connection settings of a TCP proxy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TcpTarget {
    /// Clusters and their nonzero weights, sorted by name. Never empty.
    pub(crate) weights: Vec<(Arc<str>, u32)>,
    pub(crate) connections: TcpPolicies,
}

/// The proxy-specific inputs of a listener.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ListenerOwner<'a> {
    pub(crate) proxy: &'a GatewayProxy,
    /// Path of the pipe from which the data plane agent reads access logs.
    pub(crate) log_pipe: Option<&'a str>,
    /// Additional listen addresses.
    pub(crate) extra_addresses: &'a [IpAddr],
}

impl ListenerOwner<'_> {
    /// Returns all listen addresses, starting with the Dataplane's address.
    fn addresses(self) -> impl Iterator<Item = IpAddr> {
        let primary = self.proxy.address.parse().ok();
        let others = self.extra_addresses.iter().copied();
        primary
            .into_iter()
            .chain(others.filter(move |other| Some(*other) != primary))
    }

    fn additional_addresses(self, port: u32) -> Vec<AdditionalAddress> {
        let others = self.addresses().skip(1);
        let address = |other: IpAddr| AdditionalAddress {
            address: Some(wire::address(&other.to_string(), port)),
            ..AdditionalAddress::default()
        };
        others.map(address).collect()
    }
}

impl GatewayPlan {
    /// Returns whether any listener is a cross-mesh listener.
    pub(crate) fn has_cross_mesh_listener(&self) -> bool {
        let chains = self.ports.iter().flat_map(|port| &port.chains);
        chains
            .into_iter()
            .any(|chain| chain.transport == ChainTransport::CrossMesh)
    }

    /// Renders the listeners of one proxy.
    ///
    /// A listener with an invalid address is reported and skipped. An unusable logging or tracing
    /// backend is reported, and the listeners are rendered without it.
    pub(crate) fn listeners(
        &self,
        owner: ListenerOwner<'_>,
        report: &mut RenderDiagnostics,
    ) -> Vec<XdsResource> {
        let mesh = ResourceKey::of::<kinds::Mesh>("", &self.mesh);
        let location = DiagnosticLocation {
            xds_name: "all listeners",
            resource: &mesh,
        };
        let chain_context = self.chain_context(owner);
        if let Some(backend) = &self.log {
            let result = match chain_context.log {
                Some(backend) => access_log::http(backend, &chain_context.log_origin()).map(drop),
                None => Err(access_log::loop_error()),
            };
            if let Err(reason) = result {
                let field = format!("logging.backends[{}]", backend.name);
                report.error(location, field, reason);
            }
        }
        if let Some(backend) = &self.trace
            && chain_context.trace.is_none()
        {
            let field = format!("tracing.backends[{}]", backend.name);
            report.error(location, field, tracing::loop_error());
        }
        let ports = self.ports.iter();
        ports
            .filter_map(|port| self.build_listener(port, owner, report))
            .collect()
    }

    /// Returns the filter chain context of a proxy. Omits logging and tracing backends that point
    /// to the proxy itself.
    fn chain_context<'a>(&'a self, owner: ListenerOwner<'a>) -> ChainContext<'a> {
        let local_addresses = owner
            .proxy
            .local_addresses(self.ports.iter().map(|port| port.number));
        let log = self.log.as_deref();
        let trace = self.trace.as_deref();
        ChainContext {
            mesh: &self.mesh,
            service: &self.service,
            address: &owner.proxy.address,
            log: log.filter(|backend| !access_log::points_to_proxy(backend, &local_addresses)),
            log_pipe: owner.log_pipe,
            has_v6: owner.addresses().any(|address| address.is_ipv6()),
            trace: trace.filter(|backend| !tracing::points_to_proxy(backend, &local_addresses)),
        }
    }

    fn build_listener(
        &self,
        port: &PortPlan,
        owner: ListenerOwner<'_>,
        report: &mut RenderDiagnostics,
    ) -> Option<XdsResource> {
        let proxy = owner.proxy;
        if let Err(error) = proxy.address.parse::<IpAddr>() {
            let dataplane = ResourceKey::of::<kinds::Dataplane>(&proxy.id.mesh, &proxy.id.name);
            let location = DiagnosticLocation {
                xds_name: &port.name,
                resource: &dataplane,
            };
            let reason = format!(
                "cannot listen on '{}': {error}; use an IP address",
                proxy.address
            );
            report.outage(location, "networking.address", reason);
            return None;
        }
        let chain_context = self.chain_context(owner);
        let listener = Listener {
            name: port.name.clone(),
            address: Some(wire::address(&proxy.address, port.number)),
            additional_addresses: owner.additional_addresses(port.number),
            traffic_direction: TrafficDirection::Inbound as i32,
            per_connection_buffer_limit_bytes: wire::uint32(BUFFER_LIMIT),
            enable_reuse_port: Some(BoolValue { value: true }),
            listener_filters: port.listener_filter().into_iter().collect(),
            filter_chains: port
                .chains
                .iter()
                .map(|chain| self.build_chain(chain, chain_context))
                .collect(),
            ..Listener::default()
        };
        let mut xds_resource = XdsResource::new(port.name.clone(), &listener);
        xds_resource =
            xds_resource.with_routes(port.chains.iter().filter_map(|chain| match &chain.target {
                ChainTarget::Routes(name) => Some(Arc::from(name.as_str())),
                ChainTarget::Clusters(_) => None,
            }));
        xds_resource = xds_resource.with_clusters(
            port.chains
                .iter()
                .flat_map(|chain| self.chain_clusters(chain)),
        );
        Some(
            xds_resource.with_secrets(
                port.chains
                    .iter()
                    .flat_map(|chain| self.chain_secrets(chain)),
            ),
        )
    }

    fn build_chain(&self, chain: &Chain, chain_context: ChainContext<'_>) -> FilterChain {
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
        let (chain_match, socket) = match &chain.transport {
            ChainTransport::Plain => (None, None),
            ChainTransport::Passthrough => (Some(tls(server_names)), None),
            ChainTransport::Terminate(certificates) => (
                Some(tls(server_names)),
                // Cannot fail because there is at least one certificate.
                context::downstream(certificates, http)
                    .ok()
                    .map(|tls| tls.socket),
            ),
            ChainTransport::CrossMesh => {
                let mut chain_match = tls(Vec::new());
                chain_match.application_protocols = vec!["kuma".to_owned()];
                (
                    Some(chain_match),
                    Some(context::cross_mesh(&self.mesh).socket),
                )
            }
        };
        let filter = match &chain.target {
            ChainTarget::Routes(routes) => {
                let downstream = if chain.transport == ChainTransport::CrossMesh {
                    DownstreamKind::EnvoyOnly
                } else {
                    DownstreamKind::Any
                };
                filter_chain::http(routes, &chain.hostname, downstream, chain_context)
            }
            ChainTarget::Clusters(target) => filter_chain::tcp(target, chain_context),
        };
        FilterChain {
            filter_chain_match: chain_match,
            transport_socket_connect_timeout: socket
                .as_ref()
                .and_then(|_| wire::millis(context::HANDSHAKE_TIMEOUT_MILLIS)),
            transport_socket: socket,
            filters: vec![filter],
            ..FilterChain::default()
        }
    }

    /// Returns the clusters that the chain references directly: TCP upstreams or the tracing
    /// collector.
    fn chain_clusters(&self, chain: &Chain) -> Vec<Arc<str>> {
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

    fn chain_secrets(&self, chain: &Chain) -> Vec<Arc<str>> {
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
