//! The requests of the access test: every route and RPC, with a first message where one is
//! required.

use http::Method;
use prost::Message as _;
use prost_reflect::{DescriptorPool, ServiceDescriptor};
use torii_auth::Action;
use torii_proto::descriptor;
use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DiscoveryRequest};
use torii_proto::envoy::service::health::v3::health_check_request_or_endpoint_health_response::RequestType;
use torii_proto::envoy::service::health::v3::{
    HealthCheckRequest, HealthCheckRequestOrEndpointHealthResponse,
};
use torii_proto::envoy::service::load_stats::v3::LoadStatsRequest;
use torii_status_proto::status::v1::AdminResponse;
use torii_status_proto::status::v1::admin_response::Content;
use torii_status_proto::traffic::v1::{ProxyTrafficReport, RateLimitBatch};

use super::callers::{Caller, PROXY};
use super::endpoints::{
    HDS, LRS, PROXY_ADMIN, PROXY_RATE_LIMITS, PROXY_TOKENS, PROXY_TRAFFIC, ROUTES, SERVICES,
    ServerPort, Transport, kind_routes,
};
use super::expectations::{Outcome, expected_outcome};

/// A request to one port.
pub(super) struct AccessRequest {
    pub(super) port: ServerPort,
    pub(super) action: Action,
    pub(super) operation: Operation,
    /// Whether to try all callers or only one of each kind. The per-kind routes share their code,
    /// so a sample is enough.
    pub(super) all_callers: bool,
}

pub(super) enum Operation {
    /// A REST method and path.
    Rest(Method, String),
    /// A gRPC method, with its first message.
    Rpc(String, Vec<u8>),
    /// `POST /bootstrap`, which takes its token in the body.
    Bootstrap,
}

impl AccessRequest {
    pub(super) fn expected_outcome(&self, caller: Caller) -> Outcome {
        match &self.operation {
            // `kumactl` uses this route to detect a control plane. It reveals nothing else.
            Operation::Rest(Method::GET, path) if path == "/" && caller == Caller::Anonymous => {
                Outcome::Served
            }
            // The token of a node is no invitation.
            Operation::Rest(_, path)
                if path.starts_with("/torii/hosts/") && caller == Caller::Joining =>
            {
                Outcome::Denied
            }
            _ => expected_outcome(self.port, self.action, caller),
        }
    }
}

impl std::fmt::Display for AccessRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.operation {
            Operation::Rest(method, path) => write!(f, "{:?} {method} {path}", self.port),
            Operation::Rpc(path, _) => write!(f, "{:?} {path}", self.port),
            Operation::Bootstrap => write!(f, "{:?} POST /bootstrap", self.port),
        }
    }
}

/// Returns the services that Torii's `.proto` files define.
pub(super) fn torii_services() -> Vec<ServiceDescriptor> {
    let status = DescriptorPool::decode(torii_status_proto::FILE_DESCRIPTOR_SET).unwrap();
    descriptor::kuma()
        .services()
        .chain(status.services())
        .collect()
}

/// Returns the paths of all methods of a service.
fn methods(service: &str) -> Vec<String> {
    // This service uses Envoy's messages and is in neither descriptor pool.
    if service.ends_with(".KDSSyncService") {
        return ["GlobalToZoneSync", "ZoneToGlobalSync"]
            .map(|method| format!("/{service}/{method}"))
            .into();
    }
    let found = torii_services()
        .into_iter()
        .chain(descriptor::envoy().services())
        .find(|candidate| candidate.full_name() == service)
        .unwrap();
    found
        .methods()
        .map(|method| format!("/{service}/{}", method.name()))
        .collect()
}

/// Returns all requests to test.
pub(super) fn all_requests() -> Vec<AccessRequest> {
    use Transport::{Plain, Secure};

    let mut requests = Vec::new();
    for port in [
        ServerPort::Global(Secure),
        ServerPort::Global(Plain),
        ServerPort::Zone(Secure),
        ServerPort::Zone(Plain),
    ] {
        let routes = ROUTES
            .iter()
            .filter(|(served_by, ..)| served_by.includes(port))
            .map(|(_, method, route, action)| (method.clone(), (*route).to_owned(), *action));
        let to_request =
            |(method, route, action): (Method, String, Action), all_callers| AccessRequest {
                port,
                action,
                operation: Operation::Rest(method, fill_parameters(&route)),
                all_callers,
            };
        requests.extend(routes.map(|route| to_request(route, true)));
        // The plaintext port uses the same router.
        if matches!(port, ServerPort::Global(Secure) | ServerPort::Zone(Secure)) {
            requests.extend(
                kind_routes()
                    .into_iter()
                    .map(|route| to_request(route, false)),
            );
        }
    }
    for (service, port) in SERVICES {
        let action = match port {
            ServerPort::Kds => Action::Kds,
            ServerPort::Xds => Action::Ads,
            _ => Action::Peer,
        };
        requests.extend(methods(service).into_iter().map(|path| {
            let first = match port {
                ServerPort::Xds => first_message(&path, PROXY),
                _ => Vec::new(),
            };
            AccessRequest {
                port: *port,
                action,
                operation: Operation::Rpc(path, first),
                all_callers: true,
            }
        }));
    }
    requests.push(AccessRequest {
        port: ServerPort::ZonePeers,
        action: Action::Peer,
        operation: Operation::Rest(Method::POST, "/forwarded".to_owned()),
        all_callers: true,
    });
    requests.push(AccessRequest {
        port: ServerPort::Xds,
        action: Action::Bootstrap,
        operation: Operation::Bootstrap,
        all_callers: true,
    });
    requests.extend(
        ["/healthy", "/ready", "/metrics"].map(|path| AccessRequest {
            port: ServerPort::Diagnostics,
            action: Action::ReadIndex,
            operation: Operation::Rest(Method::GET, path.to_owned()),
            all_callers: false,
        }),
    );
    requests
}

/// Fills a route's path parameters with names that do not exist, so that authorized calls have no
/// effect.
fn fill_parameters(route: &str) -> String {
    let path = route
        .replace("{mesh}", "default")
        .replace("{kind}", "timeouts")
        .replace("{command}", "abort")
        .replace("{name}", "no-such");
    let path = ["{revision}", "{number}", "{part}"]
        .iter()
        .fold(path, |path, parameter| path.replace(parameter, "1"));
    // Revision 0 does not exist, so an authorized undo has no effect.
    let path = path.replace("{revisions}", "0");
    match path.as_str() {
        "/torii/watch" => format!("{path}?kind=Mesh"),
        _ => path,
    }
}

/// Returns a proxy's first message for the gRPC method at `path`.
pub(super) fn first_message(path: &str, name: &str) -> Vec<u8> {
    let node = Some(Node {
        id: format!("default.{name}"),
        ..Node::default()
    });
    if path.ends_with("/DeltaAggregatedResources") {
        let first = DeltaDiscoveryRequest {
            node,
            ..DeltaDiscoveryRequest::default()
        };
        return first.encode_to_vec();
    }
    if path.starts_with(&format!("/{LRS}/")) {
        let first = LoadStatsRequest {
            node,
            ..LoadStatsRequest::default()
        };
        return first.encode_to_vec();
    }
    if path.starts_with(&format!("/{PROXY_ADMIN}/")) {
        let content = node.map(|node| Content::Node(node.encode_to_vec()));
        return AdminResponse { content }.encode_to_vec();
    }
    if path.starts_with(&format!("/{PROXY_TRAFFIC}/")) {
        let first = ProxyTrafficReport {
            node: node.iter().flat_map(Node::encode_to_vec).collect(),
            ..ProxyTrafficReport::default()
        };
        return first.encode_to_vec();
    }
    if path.starts_with(&format!("/{PROXY_RATE_LIMITS}/")) {
        let first = RateLimitBatch {
            node: node.iter().flat_map(Node::encode_to_vec).collect(),
            ..RateLimitBatch::default()
        };
        return first.encode_to_vec();
    }
    if path.starts_with(&format!("/{PROXY_TOKENS}/")) {
        let node = node.iter().flat_map(Node::encode_to_vec).collect();
        return torii_status_proto::status::v1::RenewProxyTokenRequest { node }.encode_to_vec();
    }
    if path.starts_with(&format!("/{HDS}/")) {
        let first = HealthCheckRequest {
            node,
            ..HealthCheckRequest::default()
        };
        let first = HealthCheckRequestOrEndpointHealthResponse {
            request_type: Some(RequestType::HealthCheckRequest(first)),
        };
        return first.encode_to_vec();
    }
    let first = DiscoveryRequest {
        node,
        ..DiscoveryRequest::default()
    };
    first.encode_to_vec()
}
