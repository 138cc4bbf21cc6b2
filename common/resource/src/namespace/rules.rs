//! The rules for the content of a resource in an application namespace.

use prost::Message as _;
use serde::Deserialize as _;
use serde_json::Value;
use torii_proto::kuma::mesh::v1alpha1::Dataplane as DataplaneSpec;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::gateway::GatewayType;

use super::NamespaceAccess;
use super::log_files::is_file;
use crate::gateway_api::{GATEWAY_TAG, NamespacedName};
use crate::json_kind::GoDuration;
use crate::kind::Kind as _;
use crate::kinds::Dataplane;
use crate::meta::label;
use crate::registry::KindEntry;
use crate::tags::{SERVICE, Tags, service_namespace};
use crate::targetref::{PolicyRole, TargetKind, TargetRef};
use crate::validation::{FieldChecker, check_at, check_root, check_spec};
use crate::violation::Violations;

/// The first words of the format operators that describe a request or its connections. The others,
/// such as `ENVIRONMENT`, `HOSTNAME` and `FILTER_STATE`, read the proxy.
const REQUEST_OPERATORS: [&str; 31] = [
    "ACCESS",
    "BYTES",
    "CONNECTION",
    "CUSTOM",
    "DOWNSTREAM",
    "DURATION",
    "EMIT",
    "FILTER_CHAIN",
    "GRPC",
    "KUMA",
    "LOCAL_REPLY",
    "PACKETS",
    "PATH",
    "PROTOCOL",
    "QUERY",
    "REQ",
    "REQUEST",
    "REQUESTED",
    "RESP",
    "RESPONSE",
    "ROUNDTRIP",
    "ROUTE",
    "SPAN",
    "START",
    "STREAM",
    "TLS",
    "TRACE",
    "TRAILER",
    "UNIQUE",
    "UPSTREAM",
    "VIRTUAL",
];

/// Checks the kind of a resource, and the tags of a Dataplane.
pub(super) fn check_resource(kind: &KindEntry, namespace: &str, spec: &[u8]) -> Violations {
    let name = kind.descriptor.name;
    check_root(|checker| {
        checker.reject_if(
            kind.namespace_access == NamespaceAccess::Denied,
            "metadata.namespace",
            format_args!("a {name} can only be created in the control plane's namespace"),
        );
        if name == Dataplane::DESCRIPTOR.name
            && let Ok(spec) = DataplaneSpec::decode(spec)
        {
            let networking = spec.networking.unwrap_or_default();
            let checker = &mut checker.at("networking");
            checker.each("inbound", &networking.inbound, |inbound, checker| {
                check_tags(&inbound.tags, namespace, false, &mut checker.at("tags"));
            });
            checker.optional("gateway.tags", networking.gateway, |gateway, checker| {
                let is_builtin = gateway.r#type() == GatewayType::Builtin;
                check_tags(&gateway.tags, namespace, is_builtin, checker);
            });
        }
    })
}

/// Checks that the tags at `path`, of a builtin gateway in `namespace`, name no other namespace.
pub fn check_proxy_tags(path: &str, tags: &Tags, namespace: &str) -> Violations {
    check_at(path, |checker| check_tags(tags, namespace, true, checker))
}

/// A builtin gateway may have a service without a namespace, because its MeshGateway decides which
/// namespaces run it.
fn check_tags(tags: &Tags, namespace: &str, is_builtin: bool, checker: &mut FieldChecker<'_>) {
    let owner = tags.get(SERVICE).map(|service| service_namespace(service));
    checker.at_key("", SERVICE).reject_if(
        owner.is_some_and(|owner| owner.map_or(!is_builtin, |owner| owner != namespace)),
        "",
        format_args!(
            "a proxy in this namespace cannot take the identity and traffic of that service: use NAME_{namespace}_svc or NAME_{namespace}_svc_PORT"
        ),
    );
    checker.at_key("", label::NAMESPACE).reject_if(
        tags.get(label::NAMESPACE)
            .is_some_and(|claimed| claimed != namespace),
        "",
        format_args!("must be the proxy's own namespace, {namespace}"),
    );
    let gateway = tags
        .get(GATEWAY_TAG)
        .and_then(|tag| NamespacedName::parse(tag));
    checker.at_key("", GATEWAY_TAG).reject_if(
        gateway.is_some_and(|gateway| &*gateway.namespace != namespace),
        "",
        format_args!("must name a Gateway of namespace {namespace}"),
    );
}

/// Returns the role of a policy with these fields.
///
/// # Errors
/// Fails if the policy can have no role, or has content that its role does not allow.
pub(crate) fn policy_role(
    kind: &KindEntry,
    namespace: &str,
    fields: &Value,
) -> Result<PolicyRole, Violations> {
    let role = PolicyRole::in_namespace(namespace, kind.json_schema(), fields);
    let mut violations = check_spec(|checker| {
        let target = TargetRef::deserialize(&fields["targetRef"]).unwrap_or_default();
        checker.reject_if(
            kind.gateway_target_system_only
                && matches!(target.kind, TargetKind::MeshGateway | TargetKind::MeshHTTPRoute),
            "targetRef.kind",
            "value is not supported outside the control plane's namespace: name a Gateway or an HTTPRoute of this namespace instead",
        );
        let is_elsewhere = !target.namespace.is_empty() && target.namespace != namespace;
        checker.reject_if(
            target.kind.is_kubernetes() && is_elsewhere && role != Ok(PolicyRole::Producer),
            "targetRef.namespace",
            format_args!(
                "a policy in namespace '{namespace}' cannot configure a {} of another namespace: name a route of its own namespace, or only its own Services in 'to'",
                target.kind
            ),
        );
        for items in ["to", "from", "rules"] {
            check_operators(&fields[items], &mut checker.at(items));
        }
    });
    match role {
        Ok(PolicyRole::Producer) => violations.extend((kind.check_producer)(fields, namespace)),
        Ok(_) => {}
        Err((field, reason)) => violations.add(field, reason),
    }
    match role {
        Ok(role) if violations.is_empty() => Ok(role),
        _ => Err(violations),
    }
}

/// Checks every text in `value`, so that a new field that Envoy formats needs no rule of its own.
pub(super) fn check_operators(value: &Value, checker: &mut FieldChecker<'_>) {
    match value {
        Value::String(text) => {
            let reason = proxy_operator(text).map(|name| {
                format!(
                    "%{name}% is not an operator that describes the request, and a tenant may use only those: remove it"
                )
            });
            checker.reject_if_some("", reason);
        }
        Value::Array(items) => checker.each("", items, check_operators),
        Value::Object(fields) => {
            for (name, value) in fields {
                check_operators(value, &mut checker.at(name));
            }
        }
        _ => {}
    }
}

/// Returns the name of the first operator in `text` that is not known to describe a request.
///
/// Any `%` may start one, because `%%` can also be the end of one operator and the start of the
/// next. All names start with three letters, unlike percent-encoded bytes.
fn proxy_operator(text: &str) -> Option<&str> {
    text.match_indices('%').find_map(|(at, _)| {
        let rest = &text[at + 1..];
        let end = rest.find(|c: char| !matches!(c, 'A'..='Z' | '0'..='9' | '_'))?;
        let (name, after) = rest.split_at(end);
        let is_operator = name.bytes().take_while(u8::is_ascii_uppercase).count() >= 3
            && after.starts_with(['%', '(', ':']);
        let is_allowed = REQUEST_OPERATORS.iter().any(|words| {
            let rest = name.strip_prefix(words);
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('_'))
        });
        (is_operator && !is_allowed).then_some(name)
    })
}

impl FieldChecker<'_> {
    /// Rejects a file that a producer would write in the proxies of other namespaces.
    pub(crate) fn producer_log_path(&mut self, field: &str, path: Option<&str>) {
        let reason = "would be written in the proxies of other namespaces: use /dev/stdout or /dev/stderr, or select the destination by labels to apply the policy only in this namespace";
        self.reject_if(path.is_some_and(is_file), field, reason);
    }

    /// Rejects a timer that would fire too often in the proxies of other namespaces.
    pub(crate) fn producer_interval(&mut self, field: &str, interval: Option<GoDuration>) {
        let reason =
            "must be at least 100ms, because the checks use the CPU of other namespaces' proxies";
        let is_short = interval.is_some_and(|time| time.nanos < 100_000_000);
        self.reject_if(is_short, field, reason);
    }
}
