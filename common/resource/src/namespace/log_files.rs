//! Finds the files and addresses to which a resource makes proxies send logs, traces and metrics. A tenant need
//! not own the host of its proxies, and chooses the text that they send.

use serde_json::Value;

use crate::format::universal;
use crate::meta::{Resource, label};
use crate::validation::{FieldChecker, check_root};
use crate::violation::Violations;

/// The kinds that have such fields.
const KINDS: [&str; 7] = [
    "ClientTrafficPolicy",
    "HealthCheck",
    "Mesh",
    "MeshAccessLog",
    "MeshHealthCheck",
    "MeshMetric",
    "MeshTrace",
];
const FILE_REASON: &str =
    "is a file on the proxy's host, which a tenant may not write: use /dev/stdout";
const ADDRESS_REASON: &str = "can be any server that the proxy's host reaches: a tenant may name only a Service of its namespace, as NAME.NAMESPACE.svc, or a backendRef";

const PORT_REASON: &str = "opens a port on the proxy's host, where it could take the connections of another gateway: only an administrator may choose it";

/// Returns the fields that name a log file, a port on a shared host, or a collector outside the resource's namespace. Only an
/// administrator may write those. A spec that cannot be decoded has none.
pub fn log_files(resource: &Resource) -> Violations {
    if !KINDS.contains(&resource.key.kind.as_str()) {
        return Violations::new();
    }
    let document = universal::to_json(resource).unwrap_or_default();
    let namespace = resource.label(label::NAMESPACE);
    check_root(|checker| {
        // A pod has an address of its own.
        if resource.label(label::CLUSTER).is_none() {
            let spec = &document["spec"];
            checker.reject_if(
                !spec["metricsPort"].is_null(),
                "spec.metricsPort",
                PORT_REASON,
            );
            let mut backends = spec["default"]["backends"].as_array().into_iter().flatten();
            let has_port = backends.any(|backend| !backend["prometheus"].is_null());
            checker.reject_if(has_port, "spec.default.backends", PORT_REASON);
        }
        for part in ["spec", "conf", "logging", "tracing"] {
            check(&document[part], part, namespace, &mut checker.at(part));
        }
    })
}

/// Goes by the names of the fields, so that a new place for a backend needs no rule of its own.
fn check(value: &Value, parent: &str, namespace: Option<&str>, checker: &mut FieldChecker<'_>) {
    if let Value::Array(items) = value {
        return checker.each("", items, |item, checker| {
            check(item, parent, namespace, checker)
        });
    }
    for (name, field) in value.as_object().into_iter().flatten() {
        match (parent, name.as_str(), field.as_str()) {
            ("file" | "accessLog" | "conf", "path", Some(path))
            | (_, "eventLogPath", Some(path)) => {
                checker.reject_if(is_file(path), name, FILE_REASON);
            }
            // The proxy only scrapes these.
            (_, "applications", _) => {}
            (_, "address" | "endpoint" | "url", Some(address)) => {
                checker.reject_if(!is_in(address, namespace), name, ADDRESS_REASON);
            }
            _ => check(field, name, namespace, &mut checker.at(name)),
        }
    }
}

/// Returns whether a log path is set to anything but the proxy's own output.
pub(super) fn is_file(path: &str) -> bool {
    !matches!(path, "" | "/dev/stdout" | "/dev/stderr")
}

/// Returns whether `HOST:PORT` or a URL is empty, or names a Service of the namespace.
fn is_in(address: &str, namespace: Option<&str>) -> bool {
    let rest = address.split_once("://").map_or(address, |(_, rest)| rest);
    let authority = rest.split('/').next().unwrap_or_default();
    let host = match authority.rsplit_once(':') {
        Some((host, port)) if port.parse::<u16>().is_ok() => host,
        _ => authority,
    };
    let labels: Vec<_> = host.trim_end_matches(".cluster.local").split('.').collect();
    address.is_empty()
        || crate::hostname::normalize(host).is_some()
            && matches!(labels[..], [_, of_service, "svc"] if Some(of_service) == namespace)
}
