//! AuthorizationPolicy, and Gateway API's `ExternalAuth` filter (GEP-1494).

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::TargetReference;
use super::authentication::check_claim;
use super::bypass::{IntendedBypass, check_bypasses};
use super::target::{ExemptRoute, check_exempt_routes};
use crate::gateway_api::BackendRef;
use crate::json_kind::GoDuration;
use crate::validation::{FieldChecker, check_root};

/// Restricts who may send requests. Every field that is set must pass, and so must every other
/// AuthorizationPolicy of the request's gateway, listener, route and rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct AuthorizationPolicy {
    /// The gateways, listeners, routes or rules that the policy applies to. May be empty if rules name
    /// the policy in an `ExtensionRef` filter.
    pub target_refs: Vec<TargetReference>,
    /// The routes of the targeted gateways and listeners that the policy does not apply to, and those that
    /// may serve the requests of a targeted route without it. At most 64.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub exempt_routes: Vec<ExemptRoute>,
    /// The hostnames and ports on which routes may reach the same backends and paths without the policy.
    /// Status has a warning for any other. It changes no request. At most 64.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub intended_bypasses: Vec<IntendedBypass>,
    /// Restricts the client's address. The only field that also applies to TCP and TLS routes.
    #[serde(rename = "sourceIPs")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_ips: Option<SourceRanges>,
    /// The client must meet one of these entries.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allow: Option<Vec<AllowRule>>,
    /// A service that must allow each request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub external: Option<ExternalService>,
}

/// Address ranges, such as `192.0.2.0/24`, or single addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct SourceRanges {
    /// The client must be in one of these. By default, all are allowed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allow: Option<Vec<String>>,
    /// The client must be in none of these.
    pub deny: Vec<String>,
}

/// Conditions on a client, all of which must hold.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct AllowRule {
    /// Claims of the verified token. They need `jwt` or `oidc` authentication.
    pub claims: Vec<ClaimRule>,
    /// Names in the client's verified certificate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_certificate: Option<CertificateRule>,
}

/// A condition on one claim.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct ClaimRule {
    /// The name or path of the claim, such as `groups` or `[realm_access, roles]`. Required.
    #[serde(deserialize_with = "super::claim_path::required")]
    #[schemars(with = "serde_json::Value")]
    pub claim: Vec<String>,
    /// The claim must be one of these strings, or a list that has one. `scope` counts as a list.
    /// `"true"` and `"false"` also match booleans, and `"42"` a number below 2^53. Required.
    pub any_of: Vec<String>,
}

/// The names of which a client certificate must have one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct CertificateRule {
    /// DNS names.
    pub dns_names: Vec<String>,
    /// URIs, such as SPIFFE IDs.
    pub uris: Vec<String>,
}

/// The protocol of an authorization service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
pub enum ExternalProtocol {
    /// The service gets a copy of the request without its body, and allows it with 200.
    #[default]
    Http,
    /// The service implements `envoy.service.auth.v3.Authorization`.
    Grpc,
}

/// What happens to a request if a service that must decide about it fails.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum FailureAction {
    /// The request gets 503.
    #[default]
    Deny,
    /// The request passes.
    Allow,
}

/// An authorization service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct ExternalService {
    /// `HTTP` (the default) or `GRPC`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol: Option<ExternalProtocol>,
    /// A Service, or a service of the mesh, as in the `backendRefs` of an HTTPRoute. Required.
    pub backend_ref: BackendRef,
    /// Settings of the protocol `HTTP`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http: Option<HttpAuthorization>,
    /// Settings of the protocol `GRPC`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub grpc: Option<GrpcAuthorization>,
    /// Sends the request's body too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub forward_body: Option<ForwardBody>,
    /// How long the service may take. Defaults to 1s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<GoDuration>,
    /// `Deny` (the default) or `Allow`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_error: Option<FailureAction>,
}

/// The request to an HTTP authorization service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct HttpAuthorization {
    /// A prefix that is put before the path of the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// A path that replaces that of the request. Login proxies need this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fixed_path: Option<String>,
    /// A header in which the service gets the original path and query.
    #[serde(rename = "originalURIHeader")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub original_uri_header: Option<String>,
    /// Request headers that the service gets besides the default ones.
    pub allowed_headers: Vec<String>,
    /// Headers of the service's response that the backend receives. A client cannot set them.
    pub allowed_response_headers: Vec<String>,
}

/// The request to a gRPC authorization service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct GrpcAuthorization {
    /// The request headers that the service gets. By default all.
    pub allowed_headers: Vec<String>,
}

/// The forwarding of request bodies to an authorization service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct ForwardBody {
    /// Maximum size in bytes. A larger request gets 413, as does any over 1 MiB. 0 sends no body.
    pub max_size: u32,
}

/// The `externalAuth` of an HTTPRoute's filter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ExternalAuthFilter {
    /// `HTTP` or `GRPC`. Required.
    pub protocol: String,
    /// The authorization service. Required.
    pub backend_ref: BackendRef,
    /// Settings of the protocol `HTTP`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http: Option<FilterHttp>,
    /// Settings of the protocol `GRPC`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub grpc: Option<GrpcAuthorization>,
    /// Sends the request's body too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub forward_body: Option<ForwardBody>,
}

/// The part of [`HttpAuthorization`] that Gateway API defines.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct FilterHttp {
    /// A prefix that is put before the path of the request.
    pub path: String,
    /// Request headers that the service gets besides the default ones.
    pub allowed_headers: Vec<String>,
    /// Headers of the service's response that the backend receives.
    pub allowed_response_headers: Vec<String>,
}

impl ExternalAuthFilter {
    /// Returns the filter as the valid field of a policy.
    ///
    /// # Errors
    /// Returns the first invalid field and the cause.
    pub fn to_service(&self) -> Result<ExternalService, String> {
        let protocol = match self.protocol.as_str() {
            "HTTP" => ExternalProtocol::Http,
            "GRPC" => ExternalProtocol::Grpc,
            _ => return Err("protocol: must be HTTP or GRPC".to_owned()),
        };
        let service = ExternalService {
            protocol: Some(protocol),
            backend_ref: self.backend_ref.clone(),
            http: self.http.clone().map(|http| HttpAuthorization {
                path: Some(http.path).filter(|path| !path.is_empty()),
                allowed_headers: http.allowed_headers,
                allowed_response_headers: http.allowed_response_headers,
                ..HttpAuthorization::default()
            }),
            grpc: self.grpc.clone(),
            forward_body: self.forward_body.clone(),
            timeout: None,
            on_error: None,
        };
        match check_root(|checker| service.check(checker)).iter().next() {
            Some(violation) => Err(violation.to_string()),
            None => Ok(service),
        }
    }
}

impl AuthorizationPolicy {
    pub(super) fn check(&self, checker: &mut FieldChecker<'_>) {
        check_exempt_routes(&self.exempt_routes, &self.target_refs, checker);
        let has_open_routes = !self.exempt_routes.is_empty();
        check_bypasses(
            &self.intended_bypasses,
            &self.target_refs,
            has_open_routes,
            checker,
        );
        let is_empty = self.source_ips.is_none() && self.allow.is_none() && self.external.is_none();
        checker.reject_if(
            is_empty,
            "",
            "must have at least one of sourceIPs, allow, external",
        );
        checker.optional("sourceIPs", self.source_ips.as_ref(), |ranges, checker| {
            checker.ranges("deny", &ranges.deny);
            match &ranges.allow {
                Some(allow) if allow.is_empty() => {
                    checker.reject(
                        "allow",
                        "must not be empty: omit it to allow all addresses that are not denied",
                    );
                }
                Some(allow) => checker.ranges("allow", allow),
                None => checker.reject_if(ranges.deny.is_empty(), "", "must have allow or deny"),
            }
        });
        if let Some(rules) = &self.allow {
            checker.entries("allow", rules, 1, AllowRule::check);
        }
        checker.optional("external", self.external.as_ref(), ExternalService::check);
    }
}

impl AllowRule {
    fn check(&self, checker: &mut FieldChecker<'_>) {
        let is_empty = self.claims.is_empty() && self.client_certificate.is_none();
        checker.reject_if(is_empty, "", "must have claims or clientCertificate");
        checker.entries("claims", &self.claims, 0, |rule, checker| {
            check_claim(&rule.claim, checker);
            checker.entries("anyOf", &rule.any_of, 1, |value, checker| {
                checker.printable("", value)
            });
        });
        checker.optional(
            "clientCertificate",
            self.client_certificate.as_ref(),
            |rule, checker| {
                checker.reject_if(
                    rule.dns_names.is_empty() && rule.uris.is_empty(),
                    "",
                    "must have dnsNames or uris",
                );
                for (field, names) in [("dnsNames", &rule.dns_names), ("uris", &rule.uris)] {
                    checker.entries(field, names, 0, |name, checker| checker.printable("", name));
                }
            },
        );
    }
}

/// Checks the field `backendRef` of a policy.
pub(super) fn check_backend(backend: &BackendRef, checker: &mut FieldChecker<'_>) {
    checker.reject_if(backend.name.is_empty(), "backendRef.name", "must be set");
    let needs_port = backend.group.is_empty() && backend.port.is_none();
    checker.reject_if(needs_port, "backendRef.port", "must be set for a Service");
    checker.reject_if(
        backend.weight.is_some(),
        "backendRef.weight",
        "has no effect here: remove it",
    );
}

impl ExternalService {
    /// Returns whether the protocol is gRPC.
    pub fn is_grpc(&self) -> bool {
        self.protocol == Some(ExternalProtocol::Grpc)
    }

    fn check(&self, checker: &mut FieldChecker<'_>) {
        check_backend(&self.backend_ref, checker);
        checker.reject_if(
            self.is_grpc() && self.http.is_some(),
            "http",
            "needs the protocol HTTP",
        );
        checker.reject_if(
            !self.is_grpc() && self.grpc.is_some(),
            "grpc",
            "needs the protocol GRPC",
        );
        checker.duration_between("timeout", self.timeout, (1, 60_000), "1ms to 1m");
        let readable =
            |name: &String, checker: &mut FieldChecker<'_>| checker.read_header("", name);
        checker.optional("grpc", self.grpc.as_ref(), |grpc, checker| {
            checker.entries("allowedHeaders", &grpc.allowed_headers, 0, readable);
        });
        checker.optional("http", self.http.as_ref(), |http, checker| {
            checker.literal_path("path", http.path.as_deref());
            checker.literal_path("fixedPath", http.fixed_path.as_deref());
            checker.reject_if(
                http.path.is_some() && http.fixed_path.is_some(),
                "fixedPath",
                "cannot be combined with path",
            );
            checker.optional(
                "originalURIHeader",
                http.original_uri_header.as_deref(),
                |name, checker| checker.written_header("", name),
            );
            checker.entries("allowedHeaders", &http.allowed_headers, 0, readable);
            checker.entries(
                "allowedResponseHeaders",
                &http.allowed_response_headers,
                0,
                |name, checker| checker.written_header("", name),
            );
        });
    }
}
