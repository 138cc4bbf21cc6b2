//! Decides whether two configurations of a proxy differ only in the traffic to the tenant.
//!
//! A configuration is divided into parts: resources, filter chains and virtual hosts. A part that was
//! not only the tenant's must stay as it was. A part that is the tenant's must not use anything else.

use std::collections::BTreeSet;

use serde_json::Value;
use torii_ir::name::AGENT_CLUSTER;
use torii_proto::descriptor;
use torii_render::{XdsSnapshot, slot};

/// The tenant's namespace, which the names of its services and hosts contain.
pub(super) const TENANT: &str = "tenant";
/// Words in the names of the other destinations in `zone.yaml`.
const OTHERS: [&str; 4] = ["bank", "legacy", "psp", "partner"];
/// The start of the addresses of those destinations.
const OTHER_ADDRESSES: &str = "10.2.";
/// The lists whose items are parts.
const PARTS: [&str; 3] = ["filterChains", "virtualHosts", "records"];

pub(super) fn check_snapshots(before: &XdsSnapshot, after: &XdsSnapshot) -> Result<(), String> {
    let all = before.iter().chain(after.iter());
    // The filters of a slot do nothing unless a route configures them.
    let names: BTreeSet<_> = all
        .filter(|(_, resource)| !slot::is_slot(&resource.name) && resource.name != AGENT_CLUSTER)
        .map(|(type_url, resource)| (type_url, &resource.name))
        .collect();
    for (type_url, name) in names {
        let bodies = [before, after]
            .map(|snapshot| snapshot.get(type_url, name).map(|resource| &resource.body));
        if bodies[0] != bodies[1] {
            let decode = |body: &[u8]| descriptor::to_json(type_url.as_str(), body).unwrap();
            let [old, new] = bodies.map(|body| body.map_or(Value::Null, |body| decode(&body[..])));
            check(&old, &new).map_err(|violation| format!("{type_url:?} {name}: {violation}"))?;
        }
    }
    Ok(())
}

/// Compares two versions of a resource. `Null` stands for none.
pub(super) fn check(before: &Value, after: &Value) -> Result<(), String> {
    if is_only_tenants(before) {
        return check_confined("", after);
    }
    let old = parts(before);
    let new = parts(after);
    if let Some(lost) = old
        .iter()
        .find(|part| !new.contains(part) && !is_only_tenants(part))
    {
        let added: Value = new
            .iter()
            .filter(|part| !old.contains(part))
            .cloned()
            .collect();
        return Err(format!("changes {lost}\ninto {added}"));
    }
    if before.is_null() && after.to_string().contains(TENANT) {
        return check_confined("", after);
    }
    for part in new.iter().filter(|part| !old.contains(part)) {
        let mut hosts = [&part["domains"], &part["filterChainMatch"]["serverNames"]]
            .into_iter()
            .filter_map(Value::as_array)
            .flatten();
        if !part.to_string().contains(TENANT)
            || hosts.any(|host| !host.to_string().contains(TENANT))
        {
            return Err(format!("adds {part}"));
        }
        check_confined("", part)?;
    }
    Ok(())
}

fn is_only_tenants(part: &Value) -> bool {
    let text = part.to_string();
    text.contains(TENANT) && !OTHERS.iter().any(|other| text.contains(other))
}

/// Returns the items of the lists in [`PARTS`], and the rest of the resource.
fn parts(resource: &Value) -> Vec<Value> {
    let mut rest = resource.clone();
    let Some(fields) = rest.as_object_mut() else {
        return Vec::new();
    };
    let lists = PARTS.iter().filter_map(|name| fields.remove(*name));
    let mut parts: Vec<_> = lists
        .flat_map(|list| list.as_array().unwrap().clone())
        .collect();
    parts.push(rest);
    parts
}

/// Checks that the value of a field in one of the tenant's parts does not make the proxy send traffic
/// elsewhere, reveal its environment or write a file.
fn check_confined(field: &str, value: &Value) -> Result<(), String> {
    let text = match value {
        Value::Array(items) => {
            return items
                .iter()
                .try_for_each(|item| check_confined(field, item));
        }
        Value::Object(fields) => {
            let is_file_log = value["@type"]
                .as_str()
                .is_some_and(|url| url.ends_with("FileAccessLog"));
            return fields
                .iter()
                .try_for_each(|(name, value)| match (field, name.as_str()) {
                    ("clusters", "name") | ("envoyGrpc", "clusterName") => {
                        check_confined("cluster", value)
                    }
                    // Envoy expands no operators in a body.
                    ("body", "inlineString") => Ok(()),
                    (_, "path") if is_file_log => check_confined("eventLogPath", value),
                    _ => check_confined(name, value),
                });
        }
        Value::String(text) => text,
        _ => return Ok(()),
    };
    let is_allowed = match field {
        "cluster" => {
            text.contains(TENANT)
                || text == AGENT_CLUSTER
                || text.contains("unresolved")
                || text.contains("invalid")
        }
        "address" => !text.starts_with(OTHER_ADDRESSES),
        "eventLogPath" => text.starts_with("/dev/std"),
        "value" | "inlineString" => !text.replace("%%", "").contains("%ENVIRONMENT("),
        _ => true,
    };
    is_allowed
        .then_some(())
        .ok_or_else(|| format!("the tenant's traffic uses the {field} {text}"))
}
