//! Changes of virtual hosts: in route configurations of their own, which gateways have, and in those inside of HTTP
//! connection managers. Kuma changes only the latter; ours reach gateways (policies §4.5).

use std::collections::BTreeSet;

use prost::Message as _;

use torii_proto::descriptor::Patch;
use torii_proto::envoy::config::route::v3::{RouteConfiguration, VirtualHost};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::RouteSpecifier;
use torii_proto::kuma::mesh::v1alpha1::proxy_template::modifications::virtual_host::Match;
use torii_resource::format::envoy;

use crate::policy::proxy_template::edit::{
    Edit, PatchMatch, PatchedResources, canonical, decode, each_manager,
};
use crate::policy::proxy_template::effect::Effect;
use crate::policy::proxy_template::{Fault, bad_value, unknown_operation};
use crate::resource::TypeUrl;

const MESSAGE: &str = "envoy.config.route.v3.VirtualHost";

/// Operation on the virtual hosts of a route configuration.
enum Operation {
    Add(Box<VirtualHost>),
    Remove,
    Patch(Box<Patch>),
}

impl Operation {
    fn parse(name: &str, value: &str) -> Result<Self, Fault> {
        let made = match name {
            "add" => envoy::message(MESSAGE, value)
                .and_then(|bytes| decode(&bytes))
                .map(|host| Self::Add(Box::new(host))),
            "remove" => Ok(Self::Remove),
            "patch" => envoy::patch(MESSAGE, value).map(|patch| Self::Patch(Box::new(patch))),
            other => return Err(unknown_operation(other, "add, remove, patch")),
        };
        made.map_err(bad_value)
    }

    /// Does it to the hosts of this name, all hosts when it is empty.
    fn apply(&self, config: &mut RouteConfiguration, name: &str) -> Result<Effect, String> {
        let hosts = &mut config.virtual_hosts;
        let meant = |host: &VirtualHost| name.is_empty() || host.name == name;
        if !matches!(self, Self::Add(_)) && !hosts.iter().any(meant) {
            return Ok(Effect::Missed);
        }
        let changed = match self {
            Self::Add(host) => {
                hosts.push((**host).clone());
                true
            }
            Self::Remove => {
                hosts.retain(|host| !meant(host));
                true
            }
            Self::Patch(patch) => {
                let mut changed = false;
                for host in hosts.iter_mut().filter(|host| meant(host)) {
                    let body = patch.apply(&host.encode_to_vec());
                    if let Some(body) = body.map_err(|error| error.to_string())? {
                        *host = decode(&body)?;
                        changed = true;
                    }
                }
                changed
            }
        };
        if changed {
            check_unique(config)?;
        }
        Ok(Effect::of(changed))
    }
}

/// Envoy refuses the whole configuration for two hosts of one name or one domain.
fn check_unique(config: &RouteConfiguration) -> Result<(), String> {
    let (mut names, mut domains) = (BTreeSet::new(), BTreeSet::new());
    for host in &config.virtual_hosts {
        if !names.insert(&host.name) {
            return Err(format!(
                "route configuration '{}' would have two virtual hosts of name '{}'",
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

/// Adds, removes or patches virtual hosts.
pub(super) fn change(
    edit: &mut Edit<'_>,
    wanted: Option<&Match>,
    operation: &str,
    value: &str,
) -> Result<Effect, Fault> {
    let absent = Match::default();
    let wanted = wanted.unwrap_or(&absent);
    let operation = Operation::parse(operation, value)?;
    let mut all = || {
        let (of_routes, routes) = route_configurations(edit, wanted, &operation)?;
        let (of_listeners, listeners) = listeners(edit, wanted, &operation)?;
        edit.replace(TypeUrl::Route, routes)?;
        edit.replace(TypeUrl::Listener, listeners)?;
        Ok(of_routes.max(of_listeners))
    };
    all().map_err(bad_value)
}

fn route_configurations(
    edit: &Edit<'_>,
    wanted: &Match,
    operation: &Operation,
) -> Result<(Effect, PatchedResources), String> {
    let meant = PatchMatch {
        origin: &wanted.origin,
        name: &wanted.route_configuration_name,
    };
    let mut all = Effect::Missed;
    let mut bodies = Vec::new();
    for part in edit.matching(TypeUrl::Route, meant) {
        let mut config: RouteConfiguration = decode(&part.body)?;
        let effect = operation.apply(&mut config, &wanted.name)?;
        if effect == Effect::Changed {
            bodies.push((part, canonical(TypeUrl::Route, &config)?));
        }
        all = all.max(effect);
    }
    Ok((all, bodies))
}

fn listeners(
    edit: &Edit<'_>,
    wanted: &Match,
    operation: &Operation,
) -> Result<(Effect, PatchedResources), String> {
    let meant = PatchMatch {
        origin: &wanted.origin,
        name: "",
    };
    let named = &wanted.route_configuration_name;
    edit.changed_listeners(meant, |listener| {
        each_manager(listener, |manager| match &mut manager.route_specifier {
            Some(RouteSpecifier::RouteConfig(config))
                if named.is_empty() || config.name == *named =>
            {
                operation.apply(config, &wanted.name)
            }
            _ => Ok(Effect::Missed),
        })
    })
}
