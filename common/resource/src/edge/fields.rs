//! The fields of the edge policies, and which of them restrict requests.
//!
//! Policies merge by these fields. One of them can have parts that only make sense together, such as the
//! sources and the header of `clientAddress`.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;

use super::PolicySpec;
use crate::gateway_api::SourceMeta;
use crate::meta::Resource;

use FieldRole::{Restriction, Safeguard, Setting};

/// What a field means for the protection of requests, from the least to the most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FieldRole {
    /// Nothing. If it cannot be applied, requests are served without it.
    Setting,
    /// It refuses no request, but restrictions rely on it. If it cannot be applied, its requests fail.
    Safeguard,
    /// It refuses requests. If it cannot be applied they fail, and a zone that cannot enforce it does not
    /// get its targets.
    Restriction,
}

/// The paths that say where a policy applies, and not what it does.
pub const SCOPE_PATHS: [&str; 4] = [
    "targetRefs",
    "exemptRoutes",
    "intendedBypasses",
    "overridable",
];

/// The name of the field that stands for all that the kind does not have.
const UNKNOWN: &str = "unknown fields";

/// A path below `spec`, the name of the field that it belongs to, and its role.
type Declaration = (&'static str, &'static str, FieldRole);

/// Declares a field that has no other path.
const fn field(path: &'static str, role: FieldRole) -> Declaration {
    (path, path, role)
}

const AUTHENTICATION: &[Declaration] = &[
    ("jwt", "authentication", Restriction),
    ("oidc", "authentication", Restriction),
    ("apiKey", "authentication", Restriction),
    ("basic", "authentication", Restriction),
    ("anyOf", "authentication", Restriction),
    ("none", "authentication", Setting),
];

const AUTHORIZATION: &[Declaration] = &[
    field("sourceIPs", Restriction),
    field("allow", Restriction),
    field("external", Restriction),
];

const BACKEND_TRAFFIC: &[Declaration] = &[
    field("timeouts.connect", Setting),
    field("timeouts.connectionIdle", Setting),
    field("healthCheck", Setting),
    field("limits.maxConnections", Setting),
    field("limits.maxPendingRequests", Setting),
    field("limits.maxRequests", Setting),
    field("limits.maxRequestsPerSecond", Setting),
    field("loadBalancer", Setting),
    field("outlierDetection.consecutiveErrors", Setting),
    field("outlierDetection.ejectionTime", Setting),
    field("faultInjection", Setting),
];

const BODY_LIMIT: &[Declaration] = &[field("maxRequestSize", Restriction)];

const CLIENT_TRAFFIC: &[Declaration] = &[
    field("clientAddress", Safeguard),
    field("clientCertificate.caRef", Restriction),
    // Otherwise a new CA would inherit `Optional`.
    (
        "clientCertificate.mode",
        "clientCertificate.caRef",
        Restriction,
    ),
    field("clientCertificate.forward", Setting),
    field("http3", Setting),
    field("escapedSlashes", Setting),
    field("mergeSlashes", Setting),
    field("ambiguousPaths", Setting),
    field("upgrades", Setting),
    field("headers.underscores", Setting),
    field("headers.maxSize", Setting),
    field("headers.forwarded", Setting),
    field("tls.minVersion", Setting),
    field("tls.maxVersion", Setting),
    field("tls.certificateLoading", Setting),
    field("timeouts.request", Setting),
    field("timeouts.streamIdle", Setting),
    field("timeouts.connectionIdle", Setting),
    field("timeouts.requestHeaders", Setting),
    field("timeouts.upload", Setting),
    field("retry", Setting),
    field("accessLog", Setting),
    field("tracing", Setting),
    field("metricsPort", Setting),
];

const COMPRESSION: &[Declaration] = &[
    field("encodings", Setting),
    field("minSize", Setting),
    field("contentTypes", Setting),
];

/// What is allowed belongs to its origins. Other origins must not inherit `allowCredentials`.
const CORS: &[Declaration] = &[
    field("allowOrigins", Setting),
    ("allowCredentials", "allowOrigins", Setting),
    ("allowMethods", "allowOrigins", Setting),
    ("allowHeaders", "allowOrigins", Setting),
    ("exposeHeaders", "allowOrigins", Setting),
    ("maxAge", "allowOrigins", Setting),
];

const ERROR_PAGE: &[Declaration] = &[field("pages", Setting), field("maintenance", Setting)];

/// The health endpoint counts on the zones that its gateway fails over to.
const GLOBAL_TRAFFIC: &[Declaration] = &[
    ("health", "health and failover", Setting),
    ("failover", "health and failover", Setting),
];

const RATE_LIMIT: &[Declaration] = &[
    field("requests", Restriction),
    ("interval", "requests", Restriction),
    ("key", "requests", Restriction),
    ("mode", "requests", Restriction),
    ("onError", "requests", Restriction),
];

/// Without its filter, a rule would send requests to paths that its author meant to hide.
const ROUTE_FILTER: &[Declaration] = &[
    field("directResponse", Restriction),
    field("pathRewrite", Restriction),
];

const SESSION_PERSISTENCE: &[Declaration] = &[
    field("sessionName", Setting),
    field("absoluteTimeout", Setting),
    field("sameSite", Setting),
];

fn declarations(kind: &str) -> &'static [Declaration] {
    match kind {
        "AuthenticationPolicy" => AUTHENTICATION,
        "AuthorizationPolicy" => AUTHORIZATION,
        "BackendTrafficPolicy" => BACKEND_TRAFFIC,
        "BodyLimitPolicy" => BODY_LIMIT,
        "ClientTrafficPolicy" => CLIENT_TRAFFIC,
        "CompressionPolicy" => COMPRESSION,
        "CORSPolicy" => CORS,
        "ErrorPagePolicy" => ERROR_PAGE,
        "GlobalTrafficPolicy" => GLOBAL_TRAFFIC,
        "HTTPRouteFilter" => ROUTE_FILTER,
        "RateLimitPolicy" => RATE_LIMIT,
        "SessionPersistencePolicy" => SESSION_PERSISTENCE,
        _ => &[],
    }
}

/// Returns whether a kind has a field that restricts requests. [`PolicyFields::role`] says whether a
/// policy sets one.
pub fn is_restriction(kind: &str) -> bool {
    declarations(kind)
        .iter()
        .any(|(_, _, role)| *role == Restriction)
}

/// A field that a policy sets. Two are equal if they have the same effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetField {
    /// The first of its paths that is set, below `spec`.
    pub path: &'static str,
    /// The greatest role of the paths that are set.
    pub role: FieldRole,
    /// The value at each of those paths.
    values: Vec<(&'static str, Value)>,
    /// Where the references in the values lead.
    namespace: Arc<str>,
}

impl SetField {
    /// Returns the path of what only concerns backends, if anything. A rule that answers itself has no use for it.
    pub fn path_for_backends(&self) -> Option<&'static str> {
        const PATHS: [&str; 4] = [
            "retry",
            "timeouts.request",
            "timeouts.streamIdle",
            "upgrades",
        ];
        let mut session = SESSION_PERSISTENCE.iter();
        if PATHS.contains(&self.path) || session.any(|(path, ..)| *path == self.path) {
            return Some(self.path);
        }
        let mut values = self.values.iter();
        values
            .any(|(path, value)| *path == "health" && !value["minHealthyPercent"].is_null())
            .then_some("health.minHealthyPercent")
    }

    fn has_only_proxy_protocol(&self) -> bool {
        self.values.iter().all(|(_, value)| {
            value["proxyProtocol"] == true
                && value["header"].is_null()
                && value["forwardedForHops"].is_null()
        })
    }
}

/// What a proxy sees of the connections to a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListenerTraffic {
    /// Whether it reads requests.
    pub is_http: bool,
    /// Whether it makes the TLS handshake.
    pub terminates_tls: bool,
}

/// The fields that one policy sets, by their names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PolicyFields(BTreeMap<&'static str, SetField>);

impl PolicyFields {
    /// Reads a stored policy, even an invalid one. In a kind that has restrictions, an unknown or missing
    /// field counts as one, because its author may have meant one.
    pub fn of(policy: &Resource) -> Self {
        let kind = policy.key.kind.as_str();
        let declared = declarations(kind);
        let spec: Value = serde_json::from_slice(&policy.spec).unwrap_or_default();
        let namespace = SourceMeta::of(policy).name.namespace;
        let mut fields = Self::default();
        for &(path, name, role) in declared {
            let value = path.split('.').fold(&spec, |parent, key| &parent[key]);
            if !value.is_null() {
                fields.add((path, name, role), value.clone(), &namespace);
            }
        }
        if is_restriction(kind) {
            let lacks_field = fields.0.is_empty() && PolicySpec::parse(kind, &policy.spec).is_err();
            if lacks_field || has_unknown_path(&spec, "", declared) {
                fields.add(("", UNKNOWN, Restriction), spec, &namespace);
            }
        }
        fields
    }

    fn add(&mut self, (path, name, role): Declaration, value: Value, namespace: &Arc<str>) {
        let field = self.0.entry(name).or_insert(SetField {
            path,
            role,
            values: Vec::new(),
            namespace: namespace.clone(),
        });
        field.role = field.role.max(role);
        field.values.push((path, value));
    }

    /// Returns each field with its name. Two policies of a kind compete for the fields with the same name.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, &SetField)> {
        self.0.iter().map(|(name, field)| (*name, field))
    }

    /// Returns the field with this name, if it is set.
    pub fn get(&self, name: &str) -> Option<&SetField> {
        self.0.get(name)
    }

    /// Returns a digest that two policies share if they have the same restrictions.
    pub fn restriction_digest(&self) -> [u8; 32] {
        let mut hasher = blake3::Hasher::new();
        for field in self.0.values().filter(|field| field.role == Restriction) {
            let text = serde_json::json!([&*field.namespace, field.values]).to_string();
            hasher.update(text.as_bytes());
        }
        hasher.finalize().into()
    }

    /// Returns the paths of a ClientTrafficPolicy that apply to none of `listeners`, each with what it needs.
    pub fn unused_on(&self, listeners: &[ListenerTraffic]) -> Vec<(&'static str, &'static str)> {
        let mut found = Vec::new();
        for (name, field) in self.iter() {
            let (is_usable, needs): (fn(&ListenerTraffic) -> bool, _) = match name {
                "accessLog" | "clientCertificate.caRef" | "metricsPort" | UNKNOWN => continue,
                "clientAddress" if field.has_only_proxy_protocol() => continue,
                "http3" | "clientCertificate.forward" => {
                    (|on| on.is_http && on.terminates_tls, "an HTTPS listener")
                }
                _ if name.starts_with("tls.") => {
                    (|on| on.terminates_tls, "a listener that terminates TLS")
                }
                _ => (|on| on.is_http, "an HTTP or HTTPS listener"),
            };
            if !listeners.is_empty() && !listeners.iter().any(is_usable) {
                found.push((field.path, needs));
            }
        }
        found
    }

    /// Returns the greatest role of the fields.
    pub fn role(&self) -> FieldRole {
        let roles = self.0.values().map(|field| field.role);
        roles.max().unwrap_or(Setting)
    }
}

/// Returns whether `value`, which is at `path`, has anything that is not declared.
fn has_unknown_path(value: &Value, path: &str, declared: &[Declaration]) -> bool {
    if SCOPE_PATHS.contains(&path) || declared.iter().any(|(known, ..)| *known == path) {
        return false;
    }
    let prefix = if path.is_empty() {
        String::new()
    } else {
        format!("{path}.")
    };
    let is_parent = declared
        .iter()
        .any(|(known, ..)| known.starts_with(&prefix));
    match value {
        Value::Object(fields) if is_parent => fields
            .iter()
            .any(|(name, inner)| has_unknown_path(inner, &format!("{prefix}{name}"), declared)),
        Value::Null => !is_parent || path.is_empty(),
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::gateway_api::EDGE_KINDS;
    use crate::schema::{self, SchemaDialect};
    use crate::{ResourceKey, Stamp, registry};

    fn paths(schema: &Value, prefix: &str, found: &mut Vec<String>) {
        let Some(properties) = schema["properties"]
            .as_object()
            .filter(|all| !all.is_empty())
        else {
            found.push(prefix.trim_end_matches('.').to_owned());
            return;
        };
        for (name, inner) in properties {
            paths(inner, &format!("{prefix}{name}."), found);
        }
    }

    #[test]
    fn declarations_agree_with_schemas() {
        for kind in EDGE_KINDS {
            if crate::edge::policy_kind(kind).is_none() {
                continue;
            }
            let schema = schema::spec(registry::by_name(kind).unwrap(), SchemaDialect::Structural);
            let mut all = Vec::new();
            paths(&schema, "", &mut all);
            let declared: Vec<_> = declarations(kind).iter().map(|entry| entry.0).collect();
            let is_within =
                |path: &str, outer: &str| format!("{path}.").starts_with(&format!("{outer}."));
            for path in &all {
                let mut known = declared.iter().chain(&SCOPE_PATHS);
                assert!(
                    known.any(|outer| is_within(path, outer)),
                    "declare the role of {path} of {kind}"
                );
            }
            for outer in declared {
                assert!(
                    all.iter().any(|path| is_within(path, outer)),
                    "{kind} has no field {outer}"
                );
            }
        }
    }

    #[test]
    fn role_follows_from_fields_that_are_set() {
        let client = "ClientTrafficPolicy";
        for (kind, spec, role) in [
            (client, json!({"accessLog": {}, "tls": null}), Setting),
            (
                client,
                json!({"clientCertificate": {"forward": true}}),
                Setting,
            ),
            (client, json!({"clientAddress": {}}), Safeguard),
            (
                client,
                json!({"clientCertificate": {"caRef": {}}}),
                Restriction,
            ),
            (
                client,
                json!({"clientCertificate": {"caRefs": {}}}),
                Restriction,
            ),
            (client, json!({"clientCertificate": "ca"}), Restriction),
            (client, json!({"clientCertificates": {}}), Restriction),
            ("AuthenticationPolicy", json!({"none": {}}), Setting),
            ("AuthenticationPolicy", json!({"basic": {}}), Restriction),
            ("CompressionPolicy", json!({"encoding": []}), Setting),
        ] {
            let policy = Resource {
                key: ResourceKey::new(kind, "", "a.shop"),
                labels: [].into(),
                spec: spec.to_string().into(),
                created: Stamp::default(),
                modified: Stamp::default(),
            };
            assert_eq!(PolicyFields::of(&policy).role(), role, "{spec}");
        }
    }
}
