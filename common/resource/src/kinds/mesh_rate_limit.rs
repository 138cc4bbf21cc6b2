//! MeshRateLimit: limits on the rate of requests and connections (targetref §4.5).

use schemars::JsonSchema;
use serde::Deserialize;

use crate::json_kind::{GoDuration, JsonKind};
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::targetref::validate::{NOT_BY_SPIFFE_ID, TargetRules};
use crate::targetref::{RuleItem, TargetItem, TargetKind, TargetRef, TargetRefKind};
use crate::validation::{FieldChecker, MUST_BE_DEFINED, check_spec, is_lower_header_name};
use crate::violation::Violations;

/// An interval must be longer than this.
const MIN_INTERVAL_NANOS: i64 = 50_000_000;

/// The `MeshRateLimit` kind.
#[derive(Clone, Copy, Debug)]
pub struct MeshRateLimit;

impl MeshRateLimit {
    /// Maximum number of headers that Envoy adds to a rate-limited response.
    pub const MAX_HEADERS: usize = 10;

    /// Returns whether a status is in Envoy's `StatusCode` enum. Envoy rejects any other.
    pub fn is_known_status(status: u16) -> bool {
        matches!(
            status,
            100 | 200..=208 | 226 | 300..=305 | 307 | 308 | 400..=417 | 421..=424 | 426 | 428 | 429
                | 431 | 500..=508 | 510 | 511
        )
    }
}

/// Limits the requests and connections that each proxy accepts.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshRateLimitSpec {
    /// The inbounds, gateway listeners or route. Defaults to the whole mesh.
    pub target_ref: Option<TargetRef>,
    /// The limits of inbounds, for clients of kind Mesh. Deprecated in favor of `rules`.
    pub from: Vec<TargetItem<RateLimitConf>>,
    /// The limits of builtin gateways, for destinations of kind Mesh.
    pub to: Vec<TargetItem<RateLimitConf>>,
    /// The limits of inbounds.
    pub rules: Vec<RuleItem<RateLimitConf>>,
}

/// The limits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RateLimitConf {
    /// The limits that each proxy enforces by itself. Required.
    pub local: Option<LocalRateLimits>,
}

/// The limits that each proxy enforces by itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default)]
pub struct LocalRateLimits {
    /// The limit on HTTP requests.
    pub http: Option<RequestRateLimit>,
    /// The limit on new connections.
    pub tcp: Option<ConnectionRateLimit>,
}

/// A limit on HTTP requests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct RequestRateLimit {
    /// Turns off the limit of a less specific policy.
    pub disabled: Option<bool>,
    /// The allowed requests.
    pub request_rate: Option<AllowedRate>,
    /// The response to a request over the limit.
    pub on_rate_limit: Option<RateLimitResponse>,
}

/// A limit on new connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ConnectionRateLimit {
    /// Turns off the limit of a less specific policy.
    pub disabled: Option<bool>,
    /// The allowed connections.
    pub connection_rate: Option<AllowedRate>,
}

/// A number of requests or connections per interval.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub struct AllowedRate {
    /// The number, at least 1.
    pub num: u32,
    /// The interval, longer than 50ms.
    pub interval: GoDuration,
}

/// The response to a request over the limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RateLimitResponse {
    /// The status. Defaults to 429.
    pub status: Option<u32>,
    /// The headers, at most 10 in all.
    pub headers: RateLimitHeaders,
}

/// The headers of the response to a request over the limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RateLimitHeaders {
    /// Headers that replace those with the same name.
    pub set: Vec<RateLimitHeader>,
    /// Headers that are added to those with the same name.
    pub add: Vec<RateLimitHeader>,
}

/// A response header.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub struct RateLimitHeader {
    /// The name, in lowercase.
    pub name: String,
    /// The value.
    pub value: String,
}

impl MeshRateLimitSpec {
    /// Runs `check` on the response to limited requests of each item that has one.
    fn check_responses(
        &self,
        checker: &mut FieldChecker<'_>,
        check: impl Fn(&RateLimitResponse, &mut FieldChecker<'_>),
    ) {
        let check = |conf: &RateLimitConf, checker: &mut FieldChecker<'_>| {
            let response = conf
                .local
                .as_ref()
                .and_then(|local| local.http.as_ref()?.on_rate_limit.as_ref());
            checker.optional("local.http.onRateLimit", response, &check);
        };
        checker.defaults("rules", &self.rules, check);
        checker.defaults("from", &self.from, check);
        checker.defaults("to", &self.to, check);
    }
}

fn check_rule(rule: &RuleItem<RateLimitConf>, checker: &mut FieldChecker<'_>) {
    if rule.matches_spiffe_id()
        && let Some(local) = &rule.default.local
    {
        checker.reject_if(local.tcp.is_some(), "local.tcp", NOT_BY_SPIFFE_ID);
    }
    check_conf(&rule.default, checker);
}

fn check_conf(conf: &RateLimitConf, checker: &mut FieldChecker<'_>) {
    checker.required("local", conf.local.as_ref(), MUST_BE_DEFINED, check_local);
}

fn check_local(local: &LocalRateLimits, checker: &mut FieldChecker<'_>) {
    let reason = "must have at least one defined: tcp, http";
    checker.reject_if(*local == LocalRateLimits::default(), "", reason);
    let reason = "must have at least one defined: disabled, requestRate, onRateLimit";
    let is_empty = local.http == Some(RequestRateLimit::default());
    checker.reject_if(is_empty, "http", reason);
    let reason = "must have at least one defined: disabled, connectionRate";
    let is_empty = local.tcp == Some(ConnectionRateLimit::default());
    checker.reject_if(is_empty, "tcp", reason);

    let http = local.http.as_ref();
    let rate = http.and_then(|http| http.request_rate);
    checker.optional("http.requestRate", rate, check_rate);
    let rate = local.tcp.and_then(|tcp| tcp.connection_rate);
    checker.optional("tcp.connectionRate", rate, check_rate);
    let status = http.and_then(|http| http.on_rate_limit.as_ref()?.status);
    checker.positive("http.onRateLimit.status", status);
}

fn check_rate(rate: AllowedRate, checker: &mut FieldChecker<'_>) {
    checker.positive("num", Some(rate.num));
    let is_short = rate.interval.nanos <= MIN_INTERVAL_NANOS;
    checker.reject_if(is_short, "interval", "must be greater than: 50ms");
}

fn check_headers(headers: &RateLimitHeaders, checker: &mut FieldChecker<'_>) {
    let count = headers.set.len() + headers.add.len();
    let reason = "must have at most 10 headers in all, which is Envoy's limit";
    checker.reject_if(count > MeshRateLimit::MAX_HEADERS, "", reason);
    for (list, headers) in [("set", &headers.set), ("add", &headers.add)] {
        checker.each(list, headers, |header, checker| {
            let reason = "must be a lowercase HTTP header name";
            checker.reject_if(!is_lower_header_name(&header.name), "name", reason);
        });
    }
}

impl JsonKind for MeshRateLimit {
    type Spec = MeshRateLimitSpec;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor =
        Descriptor::json("MeshRateLimit", "meshratelimits", &["mrl"], SyncFlags::BOTH);

    fn validate(spec: &Self::Spec, _: &AdmissionContext<'_>) -> Violations {
        check_spec(|checker| {
            let top = spec.target_ref.as_ref();
            let has_from = !spec.from.is_empty();
            let has_rules = !spec.rules.is_empty();
            checker.rules_exclude_to_and_from(has_rules, has_from || !spec.to.is_empty());
            let rules = TargetRules::LISTENERS_OR_ROUTES.inbound(has_from || has_rules);
            checker.top_level(top, rules);
            if top.is_none_or(TargetRef::includes_gateways) {
                checker.reject_if(has_rules, "rules", "must not be defined");
            } else {
                checker.rules(&spec.rules, check_rule);
            }
            checker.directed_items(top, &spec.to, &spec.from, &[TargetKind::Mesh], check_conf);
        })
    }

    fn validate_strict(spec: &Self::Spec, _: &AdmissionContext<'_>) -> Violations {
        check_spec(|checker| {
            spec.check_responses(checker, |response, checker| {
                check_headers(&response.headers, &mut checker.at("headers"))
            });
        })
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        check_spec(|checker| {
            checker.deprecated_from(!spec.from.is_empty());
            spec.check_responses(checker, |response, checker| {
                let is_usable = u16::try_from(response.status.unwrap_or(429))
                    .is_ok_and(|status| status >= 400 && Self::is_known_status(status));
                let reason = "must be 400 or higher and a status that Envoy knows, so the response has status 429";
                checker.reject_if(!is_usable, "status", reason);
            });
            checker.deprecated_target(spec.target_ref.as_ref());
        })
    }
}

impl TargetRefKind for MeshRateLimit {
    type Conf = RateLimitConf;

    const GATEWAY_TARGET_SYSTEM_ONLY: bool = true;
    const LISTENER_FIELDS: &'static [&'static str] = &["local"];
    const ROUTE_FIELDS: &'static [&'static str] = &["local.http"];

    fn check_producer(_: &Self::Spec, _: &str) -> Violations {
        Violations::new()
    }
}

#[cfg(test)]
mod tests {
    use crate::kinds::test_util::kuma_fields;

    #[test]
    fn violations_have_kumas_field_paths() {
        let cases: [(&str, &[&str]); 4] = [
            (
                "to: [{targetRef: {kind: Mesh}, default: {local: {http: {disabled: true}}}}]",
                &[],
            ),
            (
                "to: [{targetRef: {kind: Mesh}, default: {local: {tcp: {}, http: {requestRate: {num: 0, interval: 50ms}}}}}]",
                &[
                    "spec.to[0].default.local.tcp",
                    "spec.to[0].default.local.http.requestRate.num",
                    "spec.to[0].default.local.http.requestRate.interval",
                ],
            ),
            (
                "from: [{targetRef: {kind: Mesh}}], rules: [{}]",
                &["spec", "spec.rules", "spec.from"],
            ),
            (
                "targetRef: {kind: Dataplane}, rules: [{matches: [{spiffeID: {type: Exact, value: 'spiffe://a/b'}}], default: {local: {tcp: {disabled: true}}}}]",
                &["spec.rules[0].default.local.tcp"],
            ),
        ];
        for (spec, fields) in cases {
            let yaml = format!("type: MeshRateLimit\nname: p\nspec: {{{spec}}}");
            assert_eq!(kuma_fields(&yaml), fields, "{spec}");
        }
    }
}
