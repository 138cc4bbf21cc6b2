//! Applies a ProxyTemplate, which patches a proxy's Envoy resources directly (policies §4.5).
//!
//! Raw resources are added first. Modifications then run in order, each on the result of the
//! previous ones. A modification that fails is reported and changes nothing. Envoy messages are
//! decoded only as far as a modification requires. The caller selects the template that applies to
//! a proxy.

mod edit;
mod effect;
mod filter;
mod order;
mod references;
mod resource;
mod virtual_host;

use std::collections::BTreeSet;

use torii_proto::kuma::mesh::v1alpha1::ProxyTemplate;
use torii_proto::kuma::mesh::v1alpha1::proxy_template::Modifications;
use torii_proto::kuma::mesh::v1alpha1::proxy_template::modifications::Type;

use crate::resource::XdsSnapshot;

use edit::SnapshotEditor;
use effect::Effect;

/// The import profile for builtin gateways.
const GATEWAY_PROFILE: &str = "gateway-proxy";

/// A field path in the template and a message about that field.
type TemplateError = (String, String);

/// Returns whether the template imports the gateway profile. Without it, a gateway gets no
/// generated listeners, routes, clusters, tracing or secrets (policies §4.5).
pub(crate) fn imports_gateway(template: &ProxyTemplate) -> bool {
    template
        .conf
        .iter()
        .flat_map(|conf| &conf.imports)
        .any(|import| import == GATEWAY_PROFILE)
}

/// Lists the kinds of resources that the template changes and that affect `explain`. Empty if there
/// are none.
pub(crate) fn changed_kinds(template: &ProxyTemplate) -> Vec<&'static str> {
    let mut changed = BTreeSet::new();
    if !imports_gateway(template) {
        changed.insert("all listeners and routes (by omitting them)");
    }
    let conf = template.conf.iter();
    let modifications = conf.clone().flat_map(|conf| &conf.modifications);
    changed.extend(modifications.filter_map(|modification| {
        Some(match modification.r#type.as_ref()? {
            Type::Cluster(_) => "clusters",
            Type::Listener(_) => "listeners",
            Type::NetworkFilter(_) => "network filters",
            Type::HttpFilter(_) => "HTTP filters",
            Type::VirtualHost(_) => "virtual hosts",
        })
    }));
    if conf.clone().any(|conf| !conf.resources.is_empty()) {
        changed.insert("any resources that conf.resources replaces");
    }
    changed.into_iter().collect()
}

/// The problems found while applying a template.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct TemplateOutcome {
    /// Changes that could not be applied.
    pub(crate) errors: Vec<TemplateError>,
    /// Changes that were applied but had no effect.
    pub(crate) ineffective: Vec<TemplateError>,
}

/// Applies the template to `snapshot`.
pub(crate) fn apply(snapshot: &mut XdsSnapshot, template: &ProxyTemplate) -> TemplateOutcome {
    let mut outcome = TemplateOutcome::default();
    let Some(conf) = &template.conf else {
        return outcome;
    };
    let mut edit = SnapshotEditor::new(snapshot);
    for (index, raw) in conf.resources.iter().enumerate() {
        if let Err(reason) = resource::add_raw(&mut edit, &raw.resource) {
            let field = format!("conf.resources[{index}].resource");
            outcome.errors.push((field, reason));
        }
    }
    for (index, modification) in conf.modifications.iter().enumerate() {
        let path = format!("conf.modifications[{index}]");
        match modify(&mut edit, modification) {
            Err((field, reason)) => outcome.errors.push((format!("{path}{field}"), reason)),
            Ok(effect) if !effect::targets_other_proxy_type(modification) => {
                let ineffective = effect.reason().map(|reason| (path, reason.to_owned()));
                outcome.ineffective.extend(ineffective);
            }
            Ok(_) => {}
        }
    }
    outcome
}

fn modify(
    edit: &mut SnapshotEditor<'_>,
    modification: &Modifications,
) -> Result<Effect, TemplateError> {
    macro_rules! change {
        ($member:literal, $function:path, $change:expr) => {{
            let change = $change;
            let matcher = change.r#match.as_ref();
            $function(edit, matcher, &change.operation, &change.value)
                .map_err(|(field, reason)| (format!(".{}.{field}", $member), reason))
        }};
    }
    match &modification.r#type {
        Some(Type::Cluster(patch)) => change!("cluster", resource::cluster, patch),
        Some(Type::Listener(patch)) => change!("listener", resource::listener, patch),
        Some(Type::NetworkFilter(patch)) => change!("networkFilter", filter::network, patch),
        Some(Type::HttpFilter(patch)) => change!("httpFilter", filter::http, patch),
        Some(Type::VirtualHost(patch)) => change!("virtualHost", virtual_host::change, patch),
        None => {
            let reason =
                "must have one of cluster, listener, networkFilter, httpFilter, virtualHost";
            Err((String::new(), reason.to_owned()))
        }
    }
}

/// Returns the error for an unknown operation name.
fn unknown_operation(name: &str, supported: &str) -> TemplateError {
    let reason = format!("unknown operation '{name}': use one of {supported}");
    ("operation".to_owned(), reason)
}

/// Returns the error for a value that cannot be parsed or applied.
fn invalid_value(reason: String) -> TemplateError {
    ("value".to_owned(), reason)
}

#[cfg(test)]
mod tests;
