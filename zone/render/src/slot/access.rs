//! The filters that authorize requests: by address, by an outside service, and by claims and
//! certificates.

use ipnet::IpNet;

use torii_ir::edge::{AllowedIdentity, ClaimCondition, ExternalAuthorization, ExternalProtocol, HttpCheck, header_alias};
use torii_ir::name::AGENT_CLUSTER;
use torii_ir::{self as ir, HttpPolicies};
use torii_proto::envoy::config::cluster::v3::circuit_breakers::Thresholds;
use torii_proto::envoy::config::cluster::v3::{CircuitBreakers, Cluster};
use torii_proto::envoy::config::core::v3::address::Address as AddressKind;
use torii_proto::envoy::config::core::v3::grpc_service::{EnvoyGrpc, TargetSpecifier};
use torii_proto::envoy::config::core::v3::http_uri::HttpUpstreamType;
use torii_proto::envoy::config::core::v3::{Address, ApiVersion, GrpcService, HeaderValue, Http2ProtocolOptions, HttpUri, Pipe};
use torii_proto::envoy::config::endpoint::v3::lb_endpoint::HostIdentifier;
use torii_proto::envoy::config::endpoint::v3::{ClusterLoadAssignment, Endpoint, LbEndpoint, LocalityLbEndpoints};
use torii_proto::envoy::config::rbac::v3::permission::Rule;
use torii_proto::envoy::config::rbac::v3::principal::{Identifier, Set};
use torii_proto::envoy::config::rbac::v3::{Permission, Policy, Principal, Rbac as Rules, SourcedMetadata};
use torii_proto::envoy::extensions::filters::http::ext_authz::v3::ext_authz::Services;
use torii_proto::envoy::extensions::filters::http::ext_authz::v3::{AuthorizationRequest, AuthorizationResponse, BufferSettings, ExtAuthz, HttpService};
use torii_proto::envoy::extensions::filters::http::header_mutation::v3::{HeaderMutation, HeaderMutationPerRoute, Mutations};
use torii_proto::envoy::extensions::filters::http::rbac::v3::Rbac;
use torii_proto::envoy::extensions::upstreams::http::v3::HttpProtocolOptions;
use torii_proto::envoy::extensions::upstreams::http::v3::http_protocol_options::explicit_http_config::ProtocolConfig;
use torii_proto::envoy::extensions::upstreams::http::v3::http_protocol_options::{ExplicitHttpConfig, UpstreamProtocolOptions};
use torii_proto::envoy::google::protobuf::Any;
use torii_proto::envoy::r#type::matcher::v3::metadata_matcher::PathSegment;
use torii_proto::envoy::r#type::matcher::v3::metadata_matcher::path_segment::Segment;
use torii_proto::envoy::r#type::matcher::v3::string_matcher::MatchPattern;
use torii_proto::envoy::r#type::matcher::v3::value_matcher::MatchPattern as ValuePattern;
use torii_proto::envoy::r#type::matcher::v3::{DoubleMatcher, ListMatcher, ListStringMatcher, MetadataMatcher, OrMatcher, StringMatcher, ValueMatcher, double_matcher, list_matcher};
use torii_proto::envoy::r#type::v3::{HttpStatus, StatusCode};

use super::authentication::{CLAIMS_KEY, CLAIMS_NAMESPACE};
use super::{SlotFilter, composite};
use crate::filters::permission;
use crate::resource::XdsResource;
use crate::{header, wire};

pub(super) const ADDRESSES: SlotFilter = rbac_filter("addresses", |policies| {
    let conditions = policies.addresses.iter().flat_map(|rule| {
        let allowed = (!rule.allow.is_empty()).then(|| in_ranges(&rule.allow));
        let not_denied = (!rule.deny.is_empty())
            .then(|| principal(Identifier::NotId(in_ranges(&rule.deny).into())));
        allowed.into_iter().chain(not_denied)
    });
    require(conditions.collect())
});

pub(super) const IDENTITY_RULES: SlotFilter = rbac_filter("identity", |policies| {
    let rules = policies.identity_rules.iter();
    require(
        rules
            .map(|rule| any_of(rule.any_of.iter().map(identity)))
            .collect(),
    )
});

/// Envoy applies the mutations of both the virtual host and the route.
pub(super) const IDENTITY_HEADERS: SlotFilter = SlotFilter {
    name: "identity-headers",
    restricts: true,
    idle: || wire::any(&HeaderMutation::default()),
    config: |policies| {
        let names = Some(&policies.identity_headers).filter(|names| !names.is_empty())?;
        let patterns: Vec<_> = names
            .iter()
            .map(|name| header_alias::pattern(name))
            .collect();
        let mutations = Mutations {
            request_mutations: vec![header::remove_matching(patterns.join("|"))],
            ..Mutations::default()
        };
        Some(wire::any(&HeaderMutationPerRoute {
            mutations: Some(mutations),
        }))
    },
    off: |_| None,
};

/// Describes the filter for a route's authorization service with the index `N`.
pub(super) const fn external<const N: usize>(name: &'static str) -> SlotFilter {
    composite::filter(name, true, |policies| {
        Some(composite::always(&ext_authz(
            policies.external_authorization.get(N)?,
        )))
    })
}

const fn rbac_filter(name: &'static str, config: fn(&HttpPolicies) -> Option<Any>) -> SlotFilter {
    SlotFilter {
        name,
        restricts: true,
        idle: || wire::any(&Rbac::default()),
        config,
        off: |_| Some(permission::per_route(&Rbac::default())),
    }
}

/// Allows the requests that meet all conditions. Returns `None` if there is none.
fn require(conditions: Vec<Principal>) -> Option<Any> {
    let policy = Policy {
        permissions: vec![Permission {
            rule: Some(Rule::Any(true)),
        }],
        principals: vec![(!conditions.is_empty()).then(|| join(Identifier::AndIds, conditions))?],
        ..Policy::default()
    };
    Some(permission::per_route(&Rbac {
        rules: Some(Rules {
            policies: [("allow".to_owned(), policy)].into(),
            ..Rules::default()
        }),
        ..Rbac::default()
    }))
}

fn principal(identifier: Identifier) -> Principal {
    Principal {
        identifier: Some(identifier),
    }
}

fn join(operator: fn(Set) -> Identifier, mut ids: Vec<Principal>) -> Principal {
    match ids.len() {
        1 => ids.remove(0),
        _ => principal(operator(Set { ids })),
    }
}

fn any_of(ids: impl Iterator<Item = Principal>) -> Principal {
    join(Identifier::OrIds, ids.collect())
}

/// `remote_ip` is the address that a trusted proxy states, and otherwise that of the connection.
fn in_ranges(ranges: &[IpNet]) -> Principal {
    any_of(
        wire::cidr_ranges(ranges)
            .into_iter()
            .map(|range| principal(Identifier::RemoteIp(range))),
    )
}

fn identity(allowed: &AllowedIdentity) -> Principal {
    let names = allowed
        .certificate_names
        .iter()
        .map(|name| permission::uri_principal(MatchPattern::Exact(name.clone())));
    let certificate = (!allowed.certificate_names.is_empty()).then(|| any_of(names));
    join(
        Identifier::AndIds,
        allowed
            .claims
            .iter()
            .map(claim)
            .chain(certificate)
            .collect(),
    )
}

fn claim(condition: &ClaimCondition) -> Principal {
    let value = |pattern| ValueMatcher {
        match_pattern: Some(pattern),
    };
    let mut forms = Vec::new();
    for text in &condition.any_of {
        let string = ValuePattern::StringMatch(StringMatcher {
            match_pattern: Some(MatchPattern::Exact(text.clone())),
            ..StringMatcher::default()
        });
        let boolean = text.parse().ok().map(ValuePattern::BoolMatch);
        for pattern in [Some(string), boolean, number(text)].into_iter().flatten() {
            let single = value(pattern);
            // A list matcher does not match a single value.
            let list = ListMatcher {
                match_pattern: Some(list_matcher::MatchPattern::OneOf(single.clone().into())),
            };
            forms.extend([single, value(ValuePattern::ListMatch(list.into()))]);
        }
    }
    let keys = [CLAIMS_KEY]
        .into_iter()
        .chain(condition.claim.iter().map(String::as_str));
    let matcher = MetadataMatcher {
        filter: CLAIMS_NAMESPACE.to_owned(),
        path: keys
            .map(|key| PathSegment {
                segment: Some(Segment::Key(key.to_owned())),
            })
            .collect(),
        value: Some(value(ValuePattern::OrMatch(OrMatcher {
            value_matchers: forms,
        }))),
        invert: false,
    };
    principal(Identifier::SourcedMetadata(SourcedMetadata {
        metadata_matcher: Some(matcher),
        ..SourcedMetadata::default()
    }))
}

/// Matches the number that is written exactly as `text`.
fn number(text: &str) -> Option<ValuePattern> {
    /// From 2^53 on, the IDs of different clients round to the same double.
    const EXACT_LIMIT: f64 = 9_007_199_254_740_992.0;
    let number: f64 = text.parse().ok()?;
    let is_exact = number.abs() < EXACT_LIMIT && number.to_string() == text;
    is_exact.then_some(ValuePattern::DoubleMatch(DoubleMatcher {
        match_pattern: Some(double_matcher::MatchPattern::Exact(number)),
    }))
}

/// Matches header names. Returns `None` if there is none.
pub(super) fn header_names<'a>(
    names: impl IntoIterator<Item = &'a str>,
) -> Option<ListStringMatcher> {
    let patterns = names.into_iter().map(|name| StringMatcher {
        match_pattern: Some(MatchPattern::Exact(name.to_owned())),
        ignore_case: true,
    });
    Some(ListStringMatcher {
        patterns: patterns.collect(),
    })
    .filter(|list| !list.patterns.is_empty())
}

pub(super) fn grpc_service(cluster: &str, timeout: ir::Duration) -> GrpcService {
    GrpcService {
        target_specifier: Some(TargetSpecifier::EnvoyGrpc(EnvoyGrpc {
            cluster_name: cluster.to_owned(),
            // The default is the cluster's name, which is not always a valid host.
            authority: "gateway".to_owned(),
            ..EnvoyGrpc::default()
        })),
        timeout: Some(wire::duration(timeout)),
        ..GrpcService::default()
    }
}

pub(super) fn http_uri(uri: &str, cluster: &str, timeout: ir::Duration) -> HttpUri {
    HttpUri {
        uri: uri.to_owned(),
        timeout: Some(wire::duration(timeout)),
        http_upstream_type: Some(HttpUpstreamType::Cluster(cluster.to_owned())),
    }
}

/// Returns the filter for a service. If that fails, the client gets 503, because Envoy's 403 would
/// look like a decision.
pub(super) fn checked_by(service: Services) -> ExtAuthz {
    ExtAuthz {
        services: Some(service),
        transport_api_version: ApiVersion::V3 as i32,
        status_on_error: Some(HttpStatus {
            code: StatusCode::ServiceUnavailable as i32,
        }),
        validate_mutations: true,
        ..ExtAuthz::default()
    }
}

fn ext_authz(service: &ExternalAuthorization) -> ExtAuthz {
    let services = match &service.protocol {
        ExternalProtocol::Grpc => {
            Services::GrpcService(grpc_service(&service.cluster, service.timeout))
        }
        ExternalProtocol::Http(check) => Services::HttpService(http_service(service, check)),
    };
    ExtAuthz {
        failure_mode_allow: service.fails_open,
        allowed_headers: header_names(service.request_headers.iter().map(String::as_str)),
        with_request_body: service
            .max_body_bytes
            .map(|max_request_bytes| BufferSettings {
                max_request_bytes,
                allow_partial_message: false,
                pack_as_bytes: true,
            }),
        ..checked_by(services)
    }
}

fn http_service(service: &ExternalAuthorization, check: &HttpCheck) -> HttpService {
    // The router adds the backend's headers only after the policies have run.
    let forwarded = [
        ("x-forwarded-host", "%REQ(X-FORWARDED-HOST?:AUTHORITY)%"),
        ("x-forwarded-method", "%REQ(:METHOD)%"),
        ("x-real-ip", "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%"),
    ];
    let original_uri = check
        .original_uri_header
        .as_deref()
        .map(|name| (name, "%REQ(:PATH)%"));
    let added = forwarded
        .into_iter()
        .chain(original_uri)
        .map(|(name, value)| HeaderValue {
            key: name.to_owned(),
            value: value.to_owned(),
            ..HeaderValue::default()
        });
    HttpService {
        server_uri: Some(http_uri(
            "http://gateway",
            &service.cluster,
            service.timeout,
        )),
        path_prefix: check.path_prefix.clone().unwrap_or_default(),
        path_override: check.fixed_path.clone().unwrap_or_default(),
        authorization_request: Some(AuthorizationRequest {
            headers_to_add: added.collect(),
            ..AuthorizationRequest::default()
        }),
        authorization_response: Some(AuthorizationResponse {
            allowed_upstream_headers: header_names(
                check.response_headers.iter().map(String::as_str),
            ),
            allowed_client_headers_on_success: header_names(
                check.passes_cookies.then_some("set-cookie"),
            ),
            ..AuthorizationResponse::default()
        }),
        ..HttpService::default()
    }
}

/// Renders the cluster of the data plane agent, which listens on `socket`. It is not the xDS cluster,
/// so that requests cannot use up the limits of the configuration's stream.
pub fn agent_cluster(socket: &str) -> XdsResource {
    const MAX_REQUESTS: u32 = 65_536;
    socket_cluster(AGENT_CLUSTER, socket, MAX_REQUESTS)
}

/// Renders a cluster for gRPC calls to a Unix socket.
pub(crate) fn socket_cluster(name: &str, socket: &str, max_requests: u32) -> XdsResource {
    let pipe = Address {
        address: Some(AddressKind::Pipe(Pipe {
            path: socket.to_owned(),
            mode: 0,
        })),
    };
    let endpoint = LbEndpoint {
        host_identifier: Some(HostIdentifier::Endpoint(Endpoint {
            address: Some(pipe),
            ..Endpoint::default()
        })),
        ..LbEndpoint::default()
    };
    let http2 = HttpProtocolOptions {
        upstream_protocol_options: Some(UpstreamProtocolOptions::ExplicitHttpConfig(
            ExplicitHttpConfig {
                protocol_config: Some(ProtocolConfig::Http2ProtocolOptions(
                    Http2ProtocolOptions::default(),
                )),
            },
        )),
        ..HttpProtocolOptions::default()
    };
    let cluster = Cluster {
        name: name.to_owned(),
        connect_timeout: wire::millis(1_000),
        load_assignment: Some(ClusterLoadAssignment {
            cluster_name: name.to_owned(),
            endpoints: vec![LocalityLbEndpoints {
                lb_endpoints: vec![endpoint],
                ..LocalityLbEndpoints::default()
            }],
            ..ClusterLoadAssignment::default()
        }),
        circuit_breakers: Some(CircuitBreakers {
            thresholds: vec![Thresholds {
                max_requests: wire::uint32(max_requests),
                max_pending_requests: wire::uint32(max_requests),
                ..Thresholds::default()
            }],
            ..CircuitBreakers::default()
        }),
        typed_extension_protocol_options: [(
            <HttpProtocolOptions as prost::Name>::full_name(),
            wire::any(&http2),
        )]
        .into(),
        ..Cluster::default()
    };
    XdsResource::new(name, &cluster)
}
