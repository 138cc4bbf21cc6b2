//! Questions: each route and RPC of a site, with a first message where it wants one.

use http::Method;
use prost::Message as _;
use torii_auth::Action;
use torii_proto::descriptor;
use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DiscoveryRequest};
use torii_proto::envoy::service::health::v3::health_check_request_or_endpoint_health_response::RequestType;
use torii_proto::envoy::service::health::v3::{
    HealthCheckRequest, HealthCheckRequestOrEndpointHealthResponse,
};
use torii_proto::envoy::service::load_stats::v3::LoadStatsRequest;

use super::callers::{Caller, PROXY};
use super::places::{LOADS, PROBES, Place, ROUTES, SERVICES, Transport, kinds};
use super::verdict::{Verdict, verdict};

/// Question to ask at one place.
pub(super) struct Question {
    pub(super) place: Place,
    pub(super) action: Action,
    pub(super) what: What,
    /// Whether all callers are tried, or one of each sort: the routes of all kinds are the same code.
    pub(super) all: bool,
}

pub(super) enum What {
    /// A method and a path of REST.
    Rest(Method, String),
    /// A gRPC method, with its first message.
    Rpc(String, Vec<u8>),
    /// `POST /bootstrap`, whose token is in the body.
    Bootstrap,
}

impl Question {
    pub(super) fn verdict(&self, caller: Caller) -> Verdict {
        match &self.what {
            // `kumactl` asks so whether it has found a control plane; it learns nothing else.
            What::Rest(Method::GET, path) if path == "/" && caller == Caller::Nobody => {
                Verdict::Served
            }
            _ => verdict(self.place, self.action, caller),
        }
    }
}

impl std::fmt::Display for Question {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.what {
            What::Rest(method, path) => write!(f, "{:?} {method} {path}", self.place),
            What::Rpc(path, _) => write!(f, "{:?} {path}", self.place),
            What::Bootstrap => write!(f, "{:?} POST /bootstrap", self.place),
        }
    }
}

/// Paths of all methods of a service.
fn methods(service: &str) -> Vec<String> {
    // Its messages are Envoy's: it is in no pool.
    if service.ends_with(".KDSSyncService") {
        return ["GlobalToZoneSync", "ZoneToGlobalSync"]
            .map(|method| format!("/{service}/{method}"))
            .into();
    }
    let pools = [descriptor::kuma(), descriptor::envoy()];
    let found = pools
        .into_iter()
        .find_map(|pool| pool.get_service_by_name(service))
        .unwrap();
    found
        .methods()
        .map(|method| format!("/{service}/{}", method.name()))
        .collect()
}

/// Lists everything that there is to ask.
pub(super) fn questions() -> Vec<Question> {
    use Transport::{Plain, Secure};

    let mut all = Vec::new();
    for place in [
        Place::Global(Secure),
        Place::Global(Plain),
        Place::Zone(Secure),
        Place::Zone(Plain),
    ] {
        let own = ROUTES.iter().filter(|(planes, ..)| planes.have(place));
        let own =
            own.map(|(_, method, route, action)| (method.clone(), (*route).to_owned(), *action));
        let question = |(method, route, action): (Method, String, Action), all| Question {
            place,
            action,
            what: What::Rest(method, filled(&route)),
            all,
        };
        all.extend(own.map(|route| question(route, true)));
        // The port without TLS has the very same router.
        if matches!(place, Place::Global(Secure) | Place::Zone(Secure)) {
            all.extend(kinds().into_iter().map(|route| question(route, false)));
        }
    }
    for (service, place) in SERVICES {
        let action = match place {
            Place::Kds => Action::Kds,
            Place::Proxies => Action::Ads,
            _ => Action::Peer,
        };
        all.extend(methods(service).into_iter().map(|path| {
            let first = match place {
                Place::Proxies => hello(&path, PROXY),
                _ => Vec::new(),
            };
            Question {
                place: *place,
                action,
                what: What::Rpc(path, first),
                all: true,
            }
        }));
    }
    all.push(Question {
        place: Place::Proxies,
        action: Action::Bootstrap,
        what: What::Bootstrap,
        all: true,
    });
    all.extend(["/healthy", "/ready", "/metrics"].map(|path| Question {
        place: Place::Diagnostics,
        action: Action::ReadIndex,
        what: What::Rest(Method::GET, path.to_owned()),
        all: false,
    }));
    all
}

/// A route with something in its places; what nobody has, so that who may do it does no harm.
fn filled(route: &str) -> String {
    let path = route
        .replace("{mesh}", "default")
        .replace("{kind}", "timeouts")
        .replace("{name}", "nobody");
    let path = ["{revision}", "{number}", "{part}"]
        .iter()
        .fold(path, |path, place| path.replace(place, "1"));
    // None: whoever may undo does no harm.
    let path = path.replace("{revisions}", "0");
    match path.as_str() {
        "/torii/watch" => format!("{path}?kind=Mesh"),
        _ => path,
    }
}

/// The first message of a proxy, to this method.
pub(super) fn hello(path: &str, name: &str) -> Vec<u8> {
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
    if path.starts_with(&format!("/{LOADS}/")) {
        let first = LoadStatsRequest {
            node,
            ..LoadStatsRequest::default()
        };
        return first.encode_to_vec();
    }
    if path.starts_with(&format!("/{PROBES}/")) {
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
