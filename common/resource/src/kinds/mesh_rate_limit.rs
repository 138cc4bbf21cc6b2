//! MeshRateLimit: limits on the rate of requests and connections (targetref §4.5).

use schemars::JsonSchema;
use serde::Deserialize;

use super::mesh_traffic_permission::validate_matches;
use crate::json_kind::{GoDuration, JsonKind};
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::targetref::validate::{self, TargetRules};
use crate::targetref::{RuleItem, TargetItem, TargetKind, TargetRef, TargetRefKind};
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
    /// Returns the response to limited requests of each item that has one, with its path.
    fn responses(&self) -> impl Iterator<Item = (String, &RateLimitResponse)> {
        let rules = self.rules.iter().map(|rule| &rule.default).enumerate();
        let from = self.from.iter().map(|item| &item.default).enumerate();
        let to = self.to.iter().map(|item| &item.default).enumerate();
        let all = (rules.map(|item| ("rules", item)))
            .chain(from.map(|item| ("from", item)))
            .chain(to.map(|item| ("to", item)));
        all.filter_map(|(list, (index, conf))| {
            let response = conf.local.as_ref()?.http.as_ref()?.on_rate_limit.as_ref()?;
            let path = format!("spec.{list}[{index}].default.local.http.onRateLimit");
            Some((path, response))
        })
    }
}

/// The `from` and `to` lists of a kind that has `from` for sidecars and `to` for gateways.
pub(super) struct DirectedItems<'a, C> {
    pub(super) target: &'a TargetRef,
    pub(super) from: &'a [TargetItem<C>],
    pub(super) to: &'a [TargetItem<C>],
    pub(super) has_rules: bool,
}

impl<C> DirectedItems<'_, C> {
    /// Validates the top-level reference. It may select sidecars, or be of `gateway_kinds`.
    pub(super) fn validate_target(
        &self,
        gateway_kinds: &[TargetKind],
        violations: &mut Violations,
    ) {
        let mut kinds = vec![
            TargetKind::Mesh,
            TargetKind::MeshSubset,
            TargetKind::MeshService,
            TargetKind::MeshServiceSubset,
            TargetKind::Dataplane,
        ];
        kinds.extend(gateway_kinds);
        let rules = TargetRules {
            kinds: &kinds,
            listener_tags: true,
            inbound: self.has_rules || !self.from.is_empty(),
        };
        validate::target("spec.targetRef", self.target, rules, violations);
    }

    /// Validates both lists. `from` may refer to `client_kinds`.
    pub(super) fn validate_items(
        &self,
        client_kinds: &[TargetKind],
        validate_conf: fn(&str, &C, &mut Violations),
        violations: &mut Violations,
    ) {
        let (list, items, kinds) = if self.target.includes_gateways() {
            if !self.from.is_empty() {
                let reason = "must not be defined when the scope includes a Gateway, select only proxyType Sidecar or select only gateways and use spec.to";
                violations.add("spec.from", reason);
            }
            ("to", self.to, &[TargetKind::Mesh][..])
        } else {
            if !self.to.is_empty() {
                violations.add("spec.to", "must not be defined");
            }
            ("from", self.from, client_kinds)
        };
        for (index, item) in items.iter().enumerate() {
            let path = format!("spec.{list}[{index}].targetRef");
            validate::target(
                &path,
                &item.target_ref,
                TargetRules::kinds(kinds),
                violations,
            );
            let path = format!("spec.{list}[{index}].default");
            validate_conf(&path, &item.default, violations);
        }
    }
}

fn validate_rules(rules: &[RuleItem<RateLimitConf>], violations: &mut Violations) {
    for (index, RuleItem { matches, default }) in rules.iter().enumerate() {
        let path = format!("spec.rules[{index}]");
        validate_matches(&format!("{path}.matches"), matches, violations);
        let has_tcp = (default.local.as_ref()).is_some_and(|local| local.tcp.is_some());
        if has_tcp && matches.iter().any(|entry| entry.spiffe_id.is_some()) {
            let reason = "can't be specified when matches contain spiffeID because this field cannot be conditioned on source identity";
            violations.add(format!("{path}.default.local.tcp"), reason);
        }
        validate_conf(&format!("{path}.default"), default, violations);
    }
}

fn validate_conf(path: &str, conf: &RateLimitConf, violations: &mut Violations) {
    let mut add =
        |field: &str, reason: &str| violations.add(format!("{path}.local{field}"), reason);
    let Some(local) = &conf.local else {
        return add("", "must be defined");
    };
    if *local == LocalRateLimits::default() {
        add("", "must have at least one defined: tcp, http");
    }
    if local.http == Some(RequestRateLimit::default()) {
        let reason = "must have at least one defined: disabled, requestRate, onRateLimit";
        add(".http", reason);
    }
    if local.tcp == Some(ConnectionRateLimit::default()) {
        let reason = "must have at least one defined: disabled, connectionRate";
        add(".tcp", reason);
    }
    let http = local.http.as_ref();
    let rates = [
        ("http.requestRate", http.and_then(|http| http.request_rate)),
        (
            "tcp.connectionRate",
            local.tcp.and_then(|tcp| tcp.connection_rate),
        ),
    ];
    for (field, rate) in rates {
        if rate.is_some_and(|rate| rate.num == 0) {
            add(&format!(".{field}.num"), "must be greater than 0");
        }
        if rate.is_some_and(|rate| rate.interval.nanos <= MIN_INTERVAL_NANOS) {
            add(&format!(".{field}.interval"), "must be greater than: 50ms");
        }
    }
    if http.and_then(|http| http.on_rate_limit.as_ref()?.status) == Some(0) {
        add(".http.onRateLimit.status", "must be greater than 0");
    }
}

/// Returns whether `name` is a lowercase HTTP token, as Kuma's schema requires.
fn is_header_name(name: &str) -> bool {
    let is_allowed =
        |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "!#$%&'*+-.^_`|~".contains(c);
    (1..=256).contains(&name.len()) && name.chars().all(is_allowed)
}

impl JsonKind for MeshRateLimit {
    type Spec = MeshRateLimitSpec;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor =
        Descriptor::json("MeshRateLimit", "meshratelimits", &["mrl"], SyncFlags::BOTH);

    fn validate(spec: &Self::Spec, _: &AdmissionContext<'_>) -> Violations {
        let mut violations = Violations::new();
        let items = DirectedItems {
            target: &spec.target_ref.clone().unwrap_or_default(),
            from: &spec.from,
            to: &spec.to,
            has_rules: !spec.rules.is_empty(),
        };
        if items.has_rules && !(spec.to.is_empty() && spec.from.is_empty()) {
            let reason = "fields 'to' and 'from' must be empty when 'rules' is defined";
            violations.add("spec", reason);
        }
        let gateway_kinds = [TargetKind::MeshGateway, TargetKind::MeshHTTPRoute];
        items.validate_target(&gateway_kinds, &mut violations);
        if items.has_rules && items.target.includes_gateways() {
            violations.add("spec.rules", "must not be defined");
        } else {
            validate_rules(&spec.rules, &mut violations);
        }
        items.validate_items(&[TargetKind::Mesh], validate_conf, &mut violations);
        violations
    }

    fn validate_strict(spec: &Self::Spec, _: &AdmissionContext<'_>) -> Violations {
        let mut violations = Violations::new();
        for (path, RateLimitResponse { headers, .. }) in spec.responses() {
            if headers.set.len() + headers.add.len() > Self::MAX_HEADERS {
                let reason = "must have at most 10 headers in all, which is Envoy's limit";
                violations.add(format!("{path}.headers"), reason);
            }
            for (list, headers) in [("set", &headers.set), ("add", &headers.add)] {
                for (index, header) in headers.iter().enumerate() {
                    if !is_header_name(&header.name) {
                        let path = format!("{path}.headers.{list}[{index}].name");
                        violations.add(path, "must be a lowercase HTTP header name");
                    }
                }
            }
        }
        violations
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        let mut warnings = Violations::new();
        if !spec.from.is_empty() {
            warnings.add(
                "spec.from",
                "'from' field is deprecated, use 'rules' instead",
            );
        }
        for (path, response) in spec.responses() {
            let status = u16::try_from(response.status.unwrap_or(429));
            if !status.is_ok_and(|status| status >= 400 && Self::is_known_status(status)) {
                let reason = "must be 400 or higher and a status that Envoy knows, so the response has status 429";
                warnings.add(format!("{path}.status"), reason);
            }
        }
        validate::warn_deprecated_target(spec.target_ref.as_ref(), &mut warnings);
        warnings
    }
}

impl TargetRefKind for MeshRateLimit {
    type Conf = RateLimitConf;

    const GATEWAY_TARGET_SYSTEM_ONLY: bool = true;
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
