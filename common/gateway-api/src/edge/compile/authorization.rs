//! Compiles the rules of an AuthorizationPolicy, and external authorization.

use std::sync::Arc;

use torii_ir::{Duration, ResourceRef, Source, edge as ir};
use torii_resource::edge as spec;
use torii_resource::gateway_api::BackendRef;

use super::{duration, lowercase, ranges};
use crate::edge::PolicyContent;

/// The request headers that the HTTP service of a policy always gets. Login proxies need them.
const LOGIN_PROXY_HEADERS: [&str; 6] = [
    "accept",
    "cookie",
    "user-agent",
    "x-forwarded-for",
    "x-forwarded-host",
    "x-forwarded-proto",
];
const DEFAULT_EXTERNAL_TIMEOUT: Duration = Duration::from_millis(1_000);
/// Envoy buffers the body, and no route may make it buffer more than it does for retries.
const MAX_FORWARDED_BODY_BYTES: u32 = 1 << 20;

pub(super) fn authorization(
    spec: &spec::AuthorizationPolicy,
    policy: &ResourceRef,
) -> PolicyContent {
    let allowed = |rule: &spec::AllowRule| {
        let certificate = rule.client_certificate.iter();
        ir::AllowedIdentity {
            claims: rule
                .claims
                .iter()
                .map(|condition| ir::ClaimCondition {
                    claim: condition.claim.clone(),
                    any_of: condition.any_of.clone(),
                })
                .collect(),
            certificate_names: certificate
                .flat_map(|names| names.dns_names.iter().chain(&names.uris))
                .cloned()
                .collect(),
        }
    };
    PolicyContent::Authorization {
        addresses: spec.source_ips.as_ref().map(|sources| ir::AddressRule {
            source: policy.field("spec.sourceIPs"),
            allow: ranges(sources.allow.as_deref().unwrap_or_default()),
            deny: ranges(&sources.deny),
        }),
        identity: spec.allow.as_ref().map(|rules| {
            Arc::new(ir::IdentityRule {
                source: policy.field("spec.allow"),
                any_of: rules.iter().map(allowed).collect(),
            })
        }),
        external: spec
            .external
            .as_ref()
            .map(|service| external(service, policy.field("spec.external"), true)),
    }
}

/// Gateway API defines which headers the service of a filter gets and sets. That of a policy gets more.
pub(super) fn external(
    service: &spec::ExternalService,
    source: Source,
    is_policy: bool,
) -> Box<(BackendRef, ir::ExternalAuthorization)> {
    let (protocol, request_headers) = if service.is_grpc() {
        (
            ir::ExternalProtocol::Grpc,
            lowercase(service.grpc.iter().flat_map(|grpc| &grpc.allowed_headers)),
        )
    } else {
        let http = service.http.clone().unwrap_or_default();
        let mut headers = lowercase(&http.allowed_headers);
        if is_policy {
            headers.extend(LOGIN_PROXY_HEADERS.into_iter().map(str::to_owned));
        }
        let check = ir::HttpCheck {
            // Authelia needs the last slash. Alone, it would make the path's first segment look like a host.
            path_prefix: http.path.filter(|path| path != "/"),
            fixed_path: http.fixed_path,
            original_uri_header: http.original_uri_header,
            response_headers: lowercase(&http.allowed_response_headers),
            passes_cookies: is_policy,
        };
        (ir::ExternalProtocol::Http(check), headers)
    };
    let check = ir::ExternalAuthorization {
        source,
        cluster: Arc::default(),
        protocol,
        request_headers,
        max_body_bytes: service
            .forward_body
            .as_ref()
            .map(|body| body.max_size.min(MAX_FORWARDED_BODY_BYTES))
            .filter(|size| *size > 0),
        timeout: service.timeout.map_or(DEFAULT_EXTERNAL_TIMEOUT, duration),
        fails_open: service.on_error == Some(spec::FailureAction::Allow),
    };
    Box::new((service.backend_ref.clone(), check))
}
