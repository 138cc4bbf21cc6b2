//! ProxyTemplate: a user's changes of what a proxy's Envoy gets, in Envoy's own terms (policies §4.5).
//!
//! Raw resources first, then modifications in their order, each on the result of those before it. One that fails is
//! reported and changes nothing. Knows Envoy's messages only as far as a modification names something in them; which
//! template a proxy has is decided elsewhere.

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

use edit::Edit;
use effect::Effect;

/// The profile of builtin gateways.
const GATEWAY_PROFILE: &str = "gateway-proxy";

/// A fault: path of the field, and reason.
type Fault = (String, String);

/// Whether a gateway with this template gets listeners, routes and clusters, and what goes with them: tracing and
/// secrets. A template without this import takes them away (policies §4.5).
pub(crate) fn imports_gateway(template: &ProxyTemplate) -> bool {
    template
        .conf
        .iter()
        .flat_map(|conf| &conf.imports)
        .any(|import| import == GATEWAY_PROFILE)
}

/// Parts that explain a request and that a gateway's template changes; empty: none.
pub(crate) fn changes(template: &ProxyTemplate) -> Vec<&'static str> {
    let mut changed = BTreeSet::new();
    if !imports_gateway(template) {
        changed.insert("all listeners and routes, by leaving them out");
    }
    let conf = template.conf.iter();
    let modifications = conf.clone().flat_map(|conf| &conf.modifications);
    changed.extend(modifications.filter_map(|one| {
        Some(match one.r#type.as_ref()? {
            Type::Cluster(_) => "clusters",
            Type::Listener(_) => "listeners",
            Type::NetworkFilter(_) => "network filters",
            Type::HttpFilter(_) => "HTTP filters",
            Type::VirtualHost(_) => "virtual hosts",
        })
    }));
    if conf.clone().any(|conf| !conf.resources.is_empty()) {
        changed.insert("whatever its own resources replace");
    }
    changed.into_iter().collect()
}

/// Outcome of a template: path of the field in it, and reason.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct TemplateOutcome {
    /// Changes that could not be made.
    pub(crate) faults: Vec<Fault>,
    /// Changes that were made and had no effect.
    pub(crate) idle: Vec<Fault>,
}

/// Changes the parts as the template says.
pub(crate) fn apply(parts: &mut XdsSnapshot, template: &ProxyTemplate) -> TemplateOutcome {
    let mut outcome = TemplateOutcome::default();
    let Some(conf) = &template.conf else {
        return outcome;
    };
    let mut edit = Edit::new(parts);
    for (index, raw) in conf.resources.iter().enumerate() {
        if let Err(reason) = resource::add_raw(&mut edit, &raw.resource) {
            let field = format!("conf.resources[{index}].resource");
            outcome.faults.push((field, reason));
        }
    }
    for (index, modification) in conf.modifications.iter().enumerate() {
        let path = format!("conf.modifications[{index}]");
        match modify(&mut edit, modification) {
            Err((field, reason)) => outcome.faults.push((format!("{path}{field}"), reason)),
            Ok(effect) if !effect::is_for_others(modification) => {
                let idle = effect.reason().map(|reason| (path, reason.to_owned()));
                outcome.idle.extend(idle);
            }
            Ok(_) => {}
        }
    }
    outcome
}

fn modify(edit: &mut Edit<'_>, modification: &Modifications) -> Result<Effect, Fault> {
    macro_rules! change {
        ($member:literal, $function:path, $change:expr) => {{
            let change = $change;
            let wanted = change.r#match.as_ref();
            $function(edit, wanted, &change.operation, &change.value)
                .map_err(|(field, reason)| (format!(".{}.{field}", $member), reason))
        }};
    }
    match &modification.r#type {
        Some(Type::Cluster(one)) => change!("cluster", resource::cluster, one),
        Some(Type::Listener(one)) => change!("listener", resource::listener, one),
        Some(Type::NetworkFilter(one)) => change!("networkFilter", filter::network, one),
        Some(Type::HttpFilter(one)) => change!("httpFilter", filter::http, one),
        Some(Type::VirtualHost(one)) => change!("virtualHost", virtual_host::change, one),
        None => {
            let reason =
                "must have one of cluster, listener, networkFilter, httpFilter, virtualHost";
            Err((String::new(), reason.to_owned()))
        }
    }
}

/// A fault of the operation: its name is not known.
fn unknown_operation(name: &str, known: &str) -> Fault {
    let reason = format!("'{name}' is not known: use one of {known}");
    ("operation".to_owned(), reason)
}

/// A fault of the value: it is not a message, or does not fit.
fn bad_value(reason: String) -> Fault {
    ("value".to_owned(), reason)
}

#[cfg(test)]
mod tests;
