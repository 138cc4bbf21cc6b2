//! Translates a ProxyTemplate into patches of a gateway's Envoy resources (policies §4.5). Raw
//! resources come first, followed by the modifications in order.

use torii_ir::{
    DiagnosticLocation, Diagnostics, FilterOperation, Patch, PatchTarget, Patches,
    ResourceOperation, ResourceRef, ResourceSelector, SecretString,
};
use torii_proto::kuma::mesh::v1alpha1::proxy_template::modifications::Type;
use torii_resource::kinds::ProxyTemplate;
use torii_resource::policy::Policy;
use torii_resource::tags::Tags;

/// Origins of resources that only sidecars, zone ingresses and zone egresses have.
const NON_GATEWAY_ORIGINS: [&str; 10] = [
    "admin",
    "direct-access",
    "dns",
    "egress",
    "inbound",
    "ingress",
    "outbound",
    "probe",
    "prometheus",
    "transparent",
];

/// Translates a template. A modification without a type or with an unknown operation is reported
/// and skipped.
pub fn translate(policy: &Policy<ProxyTemplate>, report: &mut Diagnostics) -> Patches {
    let template = ResourceRef::from_key::<ProxyTemplate>(&policy.key);
    let location = DiagnosticLocation {
        xds_name: "all resources",
        resource: &policy.key,
    };
    let conf = || policy.spec.conf.iter();
    let resources = conf().flat_map(|conf| &conf.resources).enumerate();
    let mut patches: Vec<Patch> = resources
        .map(|(index, raw)| Patch {
            source: template.field(format!("conf.resources[{index}]")),
            value_field: format!("conf.resources[{index}].resource"),
            for_other_proxies: false,
            target: PatchTarget::Resource,
            is_json_patch: false,
            value: SecretString::new(&raw.resource),
        })
        .collect();
    for (index, modification) in conf().flat_map(|conf| &conf.modifications).enumerate() {
        let path = format!("conf.modifications[{index}]");
        let Some(change) = &modification.r#type else {
            let reason =
                "must have one of cluster, listener, networkFilter, httpFilter, virtualHost";
            report.error(location, path, reason);
            continue;
        };
        let (member, value) = member_and_value(change);
        match target(change) {
            Ok(target) => patches.push(Patch {
                value_field: format!("{path}.{member}.value"),
                source: template.field(path),
                for_other_proxies: NON_GATEWAY_ORIGINS.contains(&origin(&target)),
                target,
                is_json_patch: false,
                value: SecretString::new(value),
            }),
            Err(reason) => report.error(location, format!("{path}.{member}.operation"), reason),
        }
    }
    let mut imports = conf().flat_map(|conf| &conf.imports);
    Patches {
        source: template.field("conf"),
        omit_generated: !imports.any(|import| import == ProxyTemplate::GATEWAY_PROFILE),
        patches,
    }
}

fn member_and_value(change: &Type) -> (&'static str, &str) {
    match change {
        Type::Cluster(change) => ("cluster", &change.value),
        Type::Listener(change) => ("listener", &change.value),
        Type::NetworkFilter(change) => ("networkFilter", &change.value),
        Type::HttpFilter(change) => ("httpFilter", &change.value),
        Type::VirtualHost(change) => ("virtualHost", &change.value),
    }
}

/// Returns what a modification changes, or the reason if its operation is unknown.
fn target(change: &Type) -> Result<PatchTarget, String> {
    let selector = |origin, name, tags| ResourceSelector { origin, name, tags };
    Ok(match change {
        Type::Cluster(change) => {
            let matcher = change.r#match.clone().unwrap_or_default();
            PatchTarget::Cluster {
                clusters: selector(matcher.origin, matcher.name, Tags::new()),
                operation: resource_operation(&change.operation)?,
            }
        }
        Type::Listener(change) => {
            let matcher = change.r#match.clone().unwrap_or_default();
            PatchTarget::Listener {
                listeners: selector(matcher.origin, matcher.name, matcher.tags),
                operation: resource_operation(&change.operation)?,
            }
        }
        Type::NetworkFilter(change) => {
            let matcher = change.r#match.clone().unwrap_or_default();
            PatchTarget::NetworkFilter {
                listeners: selector(matcher.origin, matcher.listener_name, matcher.listener_tags),
                name: matcher.name,
                operation: filter_operation(&change.operation)?,
            }
        }
        Type::HttpFilter(change) => {
            let matcher = change.r#match.clone().unwrap_or_default();
            PatchTarget::HttpFilter {
                listeners: selector(matcher.origin, matcher.listener_name, matcher.listener_tags),
                name: matcher.name,
                operation: filter_operation(&change.operation)?,
            }
        }
        Type::VirtualHost(change) => {
            let matcher = change.r#match.clone().unwrap_or_default();
            let config_name = matcher.route_configuration_name;
            PatchTarget::VirtualHost {
                route_configurations: selector(matcher.origin, config_name, Tags::new()),
                name: matcher.name,
                operation: resource_operation(&change.operation)?,
            }
        }
    })
}

fn origin(target: &PatchTarget) -> &str {
    match target {
        PatchTarget::Resource => "",
        PatchTarget::Cluster {
            clusters: selector, ..
        }
        | PatchTarget::Listener {
            listeners: selector,
            ..
        }
        | PatchTarget::NetworkFilter {
            listeners: selector,
            ..
        }
        | PatchTarget::HttpFilter {
            listeners: selector,
            ..
        }
        | PatchTarget::VirtualHost {
            route_configurations: selector,
            ..
        } => &selector.origin,
    }
}

fn resource_operation(name: &str) -> Result<ResourceOperation, String> {
    match name {
        "add" => Ok(ResourceOperation::Add),
        "remove" => Ok(ResourceOperation::Remove),
        "patch" => Ok(ResourceOperation::Patch),
        _ => Err(unknown_operation(name, "add, remove, patch")),
    }
}

fn filter_operation(name: &str) -> Result<FilterOperation, String> {
    match name {
        "addFirst" => Ok(FilterOperation::AddFirst),
        "addLast" => Ok(FilterOperation::AddLast),
        "addBefore" => Ok(FilterOperation::AddBefore),
        "addAfter" => Ok(FilterOperation::AddAfter),
        "remove" => Ok(FilterOperation::Remove),
        "patch" => Ok(FilterOperation::Patch),
        _ => Err(unknown_operation(
            name,
            "addFirst, addLast, addBefore, addAfter, remove, patch",
        )),
    }
}

fn unknown_operation(name: &str, supported: &str) -> String {
    format!("unknown operation '{name}': use one of {supported}")
}
