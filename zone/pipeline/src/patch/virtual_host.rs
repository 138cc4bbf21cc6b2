//! Applies patches to virtual hosts, both in RDS route configurations and
//! inline in HTTP connection managers.
//!
//! Kuma modifies only inline ones. Torii also modifies RDS route configurations, so that the
//! modifications apply to gateways (policies §4.5).

use std::collections::BTreeSet;

use prost::Message as _;

use torii_ir::{ResourceOperation, ResourceSelector};
use torii_proto::envoy::config::route::v3::{RouteConfiguration, VirtualHost};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::RouteSpecifier;
use torii_resource::format::envoy;

use crate::patch::change::{MessageChange, PatchText};
use crate::patch::edit::{
    PatchMatch, PatchedResources, SnapshotEditor, canonical, decode, for_each_manager,
};
use crate::patch::effect::Effect;
use torii_render::TypeUrl;
use torii_render::policy::retry;

const MESSAGE: &str = "envoy.config.route.v3.VirtualHost";

/// An operation on the virtual hosts of a route configuration.
enum Operation {
    Add(Box<VirtualHost>),
    Remove,
    Patch(MessageChange),
}

impl Operation {
    fn parse(operation: ResourceOperation, value: PatchText<'_>) -> Result<Self, String> {
        Ok(match operation {
            ResourceOperation::Add => Self::Add(Box::new(decode(&envoy::parse_message(
                MESSAGE, value.text,
            )?)?)),
            ResourceOperation::Remove => Self::Remove,
            ResourceOperation::Patch => Self::Patch(MessageChange::parse(value, |text| {
                envoy::parse_patch(MESSAGE, text)
            })?),
        })
    }

    /// Applies the operation to the hosts named `name`, or to all hosts if `name` is empty.
    fn apply(&self, config: &mut RouteConfiguration, name: &str) -> Result<Effect, String> {
        let hosts = &mut config.virtual_hosts;
        let is_match = |host: &VirtualHost| name.is_empty() || host.name == name;
        if !matches!(self, Self::Add(_)) && !hosts.iter().any(is_match) {
            return Ok(Effect::NoMatch);
        }
        let changed = match self {
            Self::Add(host) => {
                let mut host = (**host).clone();
                retry::inherit_method_retry(&mut host, hosts);
                hosts.push(host);
                true
            }
            Self::Remove => {
                hosts.retain(|host| !is_match(host));
                true
            }
            Self::Patch(patch) => {
                let mut changed = false;
                for host in hosts.iter_mut().filter(|host| is_match(host)) {
                    if let Some(body) = patch.apply(MESSAGE, &host.encode_to_vec())? {
                        *host = decode(&body)?;
                        retry::release_virtual_clusters(host);
                        changed = true;
                    }
                }
                changed
            }
        };
        if changed {
            check_unique(config)?;
        }
        Ok(Effect::from_changed(changed))
    }
}

/// Checks for duplicate host names and domains, for which Envoy would reject the whole route
/// configuration.
fn check_unique(config: &RouteConfiguration) -> Result<(), String> {
    let mut names = BTreeSet::new();
    let mut domains = BTreeSet::new();
    for host in &config.virtual_hosts {
        if !names.insert(&host.name) {
            return Err(format!(
                "route configuration '{}' would have two virtual hosts named '{}'",
                config.name, host.name
            ));
        }
        for domain in &host.domains {
            if !domains.insert(domain.to_ascii_lowercase()) {
                return Err(format!(
                    "route configuration '{}' would have the domain '{domain}' twice",
                    config.name
                ));
            }
        }
    }
    Ok(())
}

/// Adds, removes or patches the virtual hosts named `name`, or all of them if it is empty.
pub(super) fn change(
    edit: &mut SnapshotEditor<'_>,
    configs: &ResourceSelector,
    name: &str,
    operation: ResourceOperation,
    value: PatchText<'_>,
) -> Result<Effect, String> {
    let operation = Operation::parse(operation, value)?;
    let (routes_effect, routes) = patch_route_configurations(edit, configs, name, &operation)?;
    let (listeners_effect, listeners) = patch_inline_routes(edit, configs, name, &operation)?;
    edit.replace(TypeUrl::Route, routes)?;
    edit.replace(TypeUrl::Listener, listeners)?;
    Ok(routes_effect.max(listeners_effect))
}

fn patch_route_configurations(
    edit: &SnapshotEditor<'_>,
    configs: &ResourceSelector,
    name: &str,
    operation: &Operation,
) -> Result<(Effect, PatchedResources), String> {
    let selector = PatchMatch::from(configs);
    let mut combined = Effect::NoMatch;
    let mut bodies = Vec::new();
    for resource in edit.matching(TypeUrl::Route, selector) {
        let mut config: RouteConfiguration = decode(&resource.body)?;
        let effect = operation.apply(&mut config, name)?;
        if effect == Effect::Changed {
            bodies.push((resource, canonical(TypeUrl::Route, &config)?));
        }
        combined = combined.max(effect);
    }
    Ok((combined, bodies))
}

fn patch_inline_routes(
    edit: &SnapshotEditor<'_>,
    configs: &ResourceSelector,
    name: &str,
    operation: &Operation,
) -> Result<(Effect, PatchedResources), String> {
    let selector = PatchMatch {
        origin: &configs.origin,
        name: "",
    };
    let config_name = &configs.name;
    edit.changed_listeners(selector, |listener| {
        for_each_manager(listener, |manager| match &mut manager.route_specifier {
            Some(RouteSpecifier::RouteConfig(config))
                if config_name.is_empty() || config.name == *config_name =>
            {
                operation.apply(config, name)
            }
            _ => Ok(Effect::NoMatch),
        })
    })
}
