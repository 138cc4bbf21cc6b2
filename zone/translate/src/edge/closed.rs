//! Answers 500 to the requests that have lost a restriction (decision 050).
//!
//! Each lost match becomes a route with the precedence that it had, and which wins a tie.

use std::sync::Arc;

use torii_gateway_api::edge::{AttachedPolicy, PolicyContent};
use torii_ir::name::ANY_HOST;
use torii_ir::{self as ir, HeaderMatch, Source, TieBreak, ValueMatch};
use torii_resource::Stamp;
use torii_resource::edge::{MatchKind, Requests};
use torii_resource::hostname::covers;

/// Returns what the policies of a listener close, each with its policy.
pub(crate) fn requests(attached: &[AttachedPolicy]) -> impl Iterator<Item = (&Source, &Requests)> {
    attached.iter().flat_map(|entry| {
        let all = match &entry.policy.content {
            Ok(PolicyContent::Closed(all)) => &all[..],
            _ => &[],
        };
        all.iter().map(|requests| (&entry.policy.source, requests))
    })
}

/// Returns the failing routes of the virtual host `domain`, in order of precedence.
pub(super) fn routes(attached: &[AttachedPolicy], domain: &str) -> Vec<Arc<ir::Route>> {
    let mut routes = Vec::new();
    for (index, (source, requests)) in requests(attached).enumerate() {
        let hostname = &*requests.hostname;
        let mut matcher = requests.matcher.clone();
        // A MeshGatewayRoute without hostnames serves only the hosts that no other route names.
        let reaches_narrower = requests.kind != MatchKind::MeshGatewayRoute || hostname != ANY_HOST;
        if hostname != domain {
            if covers(domain, hostname) {
                // The hostname may have lost its own virtual host along with its route.
                matcher.headers.push(authority(hostname));
            } else if !reaches_narrower || !covers(hostname, domain) {
                continue;
            }
        }
        let Some(tie_break) = tie_break(requests, source) else {
            continue;
        };
        let reason = format!(
            "{} has lost this request, and no weaker route may serve it: see its status",
            source.resource
        );
        routes.push(Arc::new(ir::Route {
            id: ir::RouteId {
                resource: source.resource.clone(),
                rule: index,
                r#match: 0,
            },
            source: source.clone(),
            tie_break,
            matcher,
            text_prefix: false,
            rewrite: None,
            rule: Arc::new(ir::Rule::failing(reason)),
        }));
    }
    routes.sort_by(|left, right| left.precedence(right));
    routes
}

/// Returns `None` for what is not an HTTP match.
fn tie_break(requests: &Requests, source: &Source) -> Option<TieBreak> {
    let grpc = match requests.kind {
        MatchKind::HttpRoute => None,
        MatchKind::GrpcRoute(service, method) => Some((service, method)),
        MatchKind::MeshGatewayRoute | MatchKind::MeshHttpRoute => {
            return Some(TieBreak::Age(Stamp::default()));
        }
        MatchKind::ServerName | MatchKind::Connections | MatchKind::Listener => return None,
    };
    let name =
        torii_resource::gateway_api::original_name(source.resource.kind, &source.resource.name);
    Some(TieBreak::GatewayApi(ir::RouteOrder {
        hostname: requests.route_hostname.as_str().into(),
        grpc,
        created: i64::MIN,
        name: name.into(),
        rule: None,
    }))
}

fn authority(hostname: &str) -> HeaderMatch {
    let name = hostname.replace('.', r"\.").replace('*', ".+");
    HeaderMatch {
        name: ":authority".to_owned(),
        value: ValueMatch::Regex(format!(r"(?i){name}\.?(:.*)?")),
    }
}
