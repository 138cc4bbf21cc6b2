//! Changes of the filters of every chain: network filters, and those of HTTP connection managers.

use torii_proto::descriptor::Patch;
use torii_proto::envoy::config::listener::v3::filter::ConfigType as NetworkConfig;
use torii_proto::envoy::config::listener::v3::{Filter, Listener};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::HttpFilter;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_filter::ConfigType as HttpConfig;
use torii_proto::envoy::google::protobuf::Any;
use torii_proto::kuma::mesh::v1alpha1::proxy_template::modifications::{
    http_filter, network_filter,
};
use torii_resource::format::envoy;
use torii_resource::tags::Tags;

use crate::policy::proxy_template::edit::{Edit, PatchMatch, decode, each_manager, filter_lists};
use crate::policy::proxy_template::effect::Effect;
use crate::policy::proxy_template::order;
use crate::policy::proxy_template::resource::has_tags;
use crate::policy::proxy_template::{Fault, bad_value, unknown_operation};
use crate::resource::TypeUrl;

/// A filter of either kind.
trait AnyFilter: prost::Message + prost::Name + Clone + Default {
    fn name(&self) -> &str;
    fn config(&mut self) -> Option<&mut Any>;
}

impl AnyFilter for Filter {
    fn name(&self) -> &str {
        &self.name
    }

    fn config(&mut self) -> Option<&mut Any> {
        match &mut self.config_type {
            Some(NetworkConfig::TypedConfig(config)) => Some(config),
            _ => None,
        }
    }
}

impl AnyFilter for HttpFilter {
    fn name(&self) -> &str {
        &self.name
    }

    fn config(&mut self) -> Option<&mut Any> {
        match &mut self.config_type {
            Some(HttpConfig::TypedConfig(config)) => Some(config),
            _ => None,
        }
    }
}

/// Operation on a list of filters.
enum Operation<F> {
    AddFirst(F),
    AddLast(F),
    AddBefore(F),
    AddAfter(F),
    Remove,
    /// Changes of the filter's configuration. Nothing else of a filter is patched.
    Patch(Box<Patch>),
}

impl<F: AnyFilter> Operation<F> {
    fn parse(name: &str, value: &str) -> Result<Self, Fault> {
        let make = match name {
            "addFirst" => Self::AddFirst,
            "addLast" => Self::AddLast,
            "addBefore" => Self::AddBefore,
            "addAfter" => Self::AddAfter,
            "patch" => {
                let patch = envoy::config_patch(&F::full_name(), value).map_err(bad_value)?;
                return Ok(Self::Patch(Box::new(patch)));
            }
            "remove" => return Ok(Self::Remove),
            other => {
                let known = "addFirst, addLast, addBefore, addAfter, remove, patch";
                return Err(unknown_operation(other, known));
            }
        };
        let bytes = envoy::message(&F::full_name(), value).map_err(bad_value)?;
        Ok(make(decode(&bytes).map_err(bad_value)?))
    }

    /// Does it to the filters of this name, all filters when it is empty.
    fn apply(&self, filters: &mut Vec<F>, name: &str) -> Result<Effect, String> {
        let found = filters.iter().position(|filter| filter.name() == name);
        match self {
            Self::AddFirst(new) => filters.insert(0, new.clone()),
            Self::AddLast(new) => {
                // Envoy refuses a list that goes on behind the filter which ends it.
                let ends = |filter: &mut F| filter.config().is_some_and(|one| order::ends(one));
                let before = filters.last_mut().is_some_and(ends) && !ends(&mut new.clone());
                filters.insert(filters.len() - usize::from(before), new.clone());
            }
            Self::AddBefore(new) | Self::AddAfter(new) => {
                let Some(found) = found else {
                    return Ok(Effect::Missed);
                };
                let after = usize::from(matches!(self, Self::AddAfter(_)));
                filters.insert(found + after, new.clone());
            }
            Self::Remove => {
                let before = filters.len();
                filters.retain(|filter| !name.is_empty() && filter.name() != name);
                if filters.len() == before {
                    return Ok(Effect::Missed);
                }
            }
            Self::Patch(patch) => {
                let meant = filters
                    .iter_mut()
                    .filter(|filter| name.is_empty() || filter.name() == name);
                return meant
                    .map(|filter| patch_config(filter, patch))
                    .try_fold(Effect::Missed, |all, one| one.map(|effect| all.max(effect)));
            }
        }
        Ok(Effect::Changed)
    }
}

/// Changes the configuration, which must be of the patch's type.
fn patch_config<F: AnyFilter>(filter: &mut F, patch: &Patch) -> Result<Effect, String> {
    let name = filter.name().to_owned();
    let Some(config) = filter.config() else {
        return Err(format!("filter '{name}' has no typedConfig to be patched"));
    };
    let of = patch.type_name();
    if config.type_url.rsplit_once('/').map(|(_, held)| held) != Some(of.as_str()) {
        return Err(format!(
            "typedConfig of filter '{name}' is {}, not type.googleapis.com/{of}",
            config.type_url
        ));
    }
    let body = patch.apply(&config.value);
    let body = body.map_err(|error| error.to_string())?;
    let effect = Effect::of(body.is_some());
    if let Some(body) = body {
        config.value = body;
    }
    Ok(effect)
}

/// Changes network filters.
pub(super) fn network(
    edit: &mut Edit<'_>,
    wanted: Option<&network_filter::Match>,
    operation: &str,
    value: &str,
) -> Result<Effect, Fault> {
    let absent = network_filter::Match::default();
    let wanted = wanted.unwrap_or(&absent);
    let operation = Operation::<Filter>::parse(operation, value)?;
    let listeners = Listeners {
        origin: &wanted.origin,
        name: &wanted.listener_name,
        tags: &wanted.listener_tags,
    };
    listeners.change(edit, |listener| {
        filter_lists(listener).try_fold(Effect::Missed, |all, filters| {
            Ok(all.max(operation.apply(filters, &wanted.name)?))
        })
    })
}

/// Changes filters of HTTP connection managers.
pub(super) fn http(
    edit: &mut Edit<'_>,
    wanted: Option<&http_filter::Match>,
    operation: &str,
    value: &str,
) -> Result<Effect, Fault> {
    let absent = http_filter::Match::default();
    let wanted = wanted.unwrap_or(&absent);
    let operation = Operation::<HttpFilter>::parse(operation, value)?;
    let listeners = Listeners {
        origin: &wanted.origin,
        name: &wanted.listener_name,
        tags: &wanted.listener_tags,
    };
    listeners.change(edit, |listener| {
        each_manager(listener, |manager| {
            operation.apply(&mut manager.http_filters, &wanted.name)
        })
    })
}

/// The listeners that a modification of filters means.
struct Listeners<'a> {
    origin: &'a str,
    name: &'a str,
    tags: &'a Tags,
}

impl Listeners<'_> {
    fn change(
        &self,
        edit: &mut Edit<'_>,
        mut change: impl FnMut(&mut Listener) -> Result<Effect, String>,
    ) -> Result<Effect, Fault> {
        let wanted = PatchMatch {
            origin: self.origin,
            name: self.name,
        };
        let changed = edit.changed_listeners(wanted, |listener| {
            if has_tags(listener, self.tags) {
                change(listener)
            } else {
                Ok(Effect::Missed)
            }
        });
        changed
            .and_then(|(effect, bodies)| {
                edit.replace(TypeUrl::Listener, bodies)?;
                Ok(effect)
            })
            .map_err(bad_value)
    }
}
