//! Renders the allowed clients of a cross-mesh listener.
//!
//! The check is per request and per virtual host, because listeners with different permissions can
//! share a port. A change therefore also applies to open connections.

use prost::Message as _;

use torii_ir as ir;
use torii_proto::envoy::config::rbac::v3::permission::Rule;
use torii_proto::envoy::config::rbac::v3::principal::{Authenticated, Identifier, Set};
use torii_proto::envoy::config::rbac::v3::{Permission, Policy, Principal, Rbac as Rules};
use torii_proto::envoy::extensions::filters::http::rbac::v3::Rbac;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::HttpFilter;
use torii_proto::envoy::google::protobuf::Any;
use torii_proto::envoy::r#type::matcher::v3::StringMatcher;
use torii_proto::envoy::r#type::matcher::v3::string_matcher::MatchPattern;

use crate::filters::{Activation, Configs, FilterKind, enabled_filter};
use crate::wire::{self, tag};

/// Name of the HTTP filter, and the key of its per-host configuration.
pub const FILTER: &str = "envoy.filters.http.rbac";

pub(super) const KIND: FilterKind = FilterKind {
    name: FILTER,
    is_extra_name: |_| false,
    activation: Activation::Always,
    for_chain,
    for_host,
    for_route: |_, _| Vec::new(),
    covers_unmatched_requests: false,
    keeps_state: false,
};

/// Only the clients of a cross-mesh listener have an identity.
fn for_chain(_: &ir::Gateway, chain: &ir::Chain) -> Vec<HttpFilter> {
    if chain.tls != ir::DownstreamTls::Mesh {
        return Vec::new();
    }
    vec![enabled_filter(FILTER, wire::any(&Rbac::default()))]
}

fn for_host(host: &ir::VirtualHost) -> Configs {
    host.allowed_clients
        .iter()
        .map(|allowed| (FILTER.to_owned(), config(allowed)))
        .collect()
}

/// Builds the configuration of the filter for a virtual host.
fn config(allowed: &ir::AllowedClients) -> Any {
    let policy = Policy {
        permissions: vec![Permission {
            rule: Some(Rule::Any(true)),
        }],
        principals: allowed.clients.iter().map(principal).collect(),
        ..Policy::default()
    };
    let rbac = Rbac {
        rules: Some(Rules {
            // A single key encodes deterministically.
            policies: [(allowed.source.resource.name.to_string(), policy)].into(),
            ..Rules::default()
        }),
        ..Rbac::default()
    };
    per_route(&rbac)
}

/// Wraps the configuration of the filter for use in a route configuration.
pub fn per_route(rbac: &Rbac) -> Any {
    let mut value = Vec::new();
    wire::append(&mut value, tag::rbac_per_route::RBAC, &rbac.encode_to_vec());
    Any {
        type_url: "type.googleapis.com/envoy.extensions.filters.http.rbac.v3.RBACPerRoute"
            .to_owned(),
        value,
    }
}

/// A mesh certificate has a SPIFFE ID, and a URI for each tag (mesh-traffic §1.10).
fn principal(client: &ir::ClientMatch) -> Principal {
    let mesh = match &client.mesh {
        Some(mesh) => format!("spiffe://{mesh}/"),
        None => "spiffe://".to_owned(),
    };
    let tags = client
        .tags
        .iter()
        .map(|(key, value)| MatchPattern::Exact(format!("kuma://{key}/{value}")));
    let uris = [MatchPattern::Prefix(mesh)].into_iter().chain(tags);
    Principal {
        identifier: Some(Identifier::AndIds(Set {
            ids: uris.map(uri_principal).collect(),
        })),
    }
}

/// Builds a principal that matches a URI SAN of the peer's certificate.
pub fn uri_principal(uri: MatchPattern) -> Principal {
    Principal {
        identifier: Some(Identifier::Authenticated(Authenticated {
            principal_name: Some(StringMatcher {
                match_pattern: Some(uri),
                ..StringMatcher::default()
            }),
        })),
    }
}
