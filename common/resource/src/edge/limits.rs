//! RateLimitPolicy and BodyLimitPolicy.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::authentication::check_claim;
use super::target::{ExemptRoute, check_exempt_routes_of_gateway};
use super::values::size;
use super::{FailureAction, TargetReference};
use crate::json_kind::{GoDuration, IntOrString};
use crate::validation::FieldChecker;

/// Limits the requests of each client, across all routes and hostnames of the targets and all replicas
/// of a gateway in one zone. Every RateLimitPolicy of a request applies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct RateLimitPolicy {
    /// The gateways, listeners, routes or rules that the policy applies to. May be empty if rules name
    /// the policy in an `ExtensionRef` filter.
    pub target_refs: Vec<TargetReference>,
    /// The routes of the targeted gateways and listeners that the policy does not apply to. At most 64.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub exempt_routes: Vec<ExemptRoute>,
    /// The number of requests that pass in each interval. The others get 429. Required.
    pub requests: u32,
    /// From 1s to 24h. It starts with a client's first request. Required.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interval: Option<GoDuration>,
    /// What identifies a client. Requests that lack a value share one counter, as all do without a key.
    pub key: Vec<LimitKey>,
    /// `Limit` (the default), or `Shadow` to only count the requests that would get 429.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<LimitMode>,
    /// What happens while the zone control plane is unreachable: `Allow` (the default) or `Deny`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_error: Option<FailureAction>,
}

/// One part of the key of a counter. Set exactly one field.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct LimitKey {
    /// The client's IPv4 address or IPv6 /64 network.
    pub client_address: bool,
    /// Name of a request header.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub header: Option<String>,
    /// The name or path of a claim of the verified token, which may have any type.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "super::claim_path::optional")]
    #[schemars(with = "serde_json::Value")]
    pub claim: Option<Vec<String>>,
    /// The client of the API key, or the user of basic authentication.
    pub client: bool,
}

/// Whether a limit is enforced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum LimitMode {
    /// It is.
    #[default]
    Limit,
    /// It is only counted.
    Shadow,
}

impl RateLimitPolicy {
    pub(super) fn check(&self, checker: &mut FieldChecker<'_>) {
        check_exempt_routes_of_gateway(&self.exempt_routes, &self.target_refs, checker);
        checker.positive("requests", Some(self.requests));
        checker.reject_if(
            self.interval.is_none(),
            "interval",
            "must be set, such as 1m",
        );
        checker.duration_between("interval", self.interval, (1_000, 86_400_000), "1s to 24h");
        checker.reject_if(self.key.len() > 4, "key", "must have at most 4 entries");
        checker.each("key", &self.key, |key, checker| {
            checker.exactly_one(&[
                ("clientAddress", key.client_address),
                ("header", key.header.is_some()),
                ("claim", key.claim.is_some()),
                ("client", key.client),
            ]);
            checker.optional("header", key.header.as_deref(), |name, checker| {
                checker.read_header("", name)
            });
            if let Some(claim) = &key.claim {
                check_claim(claim, checker);
            }
        });
    }
}

/// Limits the size of request bodies, without buffering them. WebSockets and GRPCRoutes are exempt.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct BodyLimitPolicy {
    /// The gateways, listeners, routes or rules that the policy applies to. May be empty if rules name
    /// the policy in an `ExtensionRef` filter.
    pub target_refs: Vec<TargetReference>,
    /// The routes of the targeted gateways and listeners that the policy does not apply to. At most 64.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub exempt_routes: Vec<ExemptRoute>,
    /// A size such as `10Mi`. A larger request gets 413. Required.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_request_size: Option<IntOrString>,
}

impl BodyLimitPolicy {
    pub(super) fn check(&self, checker: &mut FieldChecker<'_>) {
        check_exempt_routes_of_gateway(&self.exempt_routes, &self.target_refs, checker);
        let limit = self.max_request_size.as_ref();
        checker.required(
            "maxRequestSize",
            limit,
            "must be set, such as 10Mi",
            |limit, checker| match size(limit) {
                Ok(bytes) => checker.reject_if(bytes == 0, "", "must be above 0"),
                Err(cause) => checker.reject("", cause),
            },
        );
    }
}
