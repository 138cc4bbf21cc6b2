//! Applies ProxyTemplate modifications to network filters and HTTP filters.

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

use crate::policy::proxy_template::edit::{
    PatchMatch, SnapshotEditor, decode, filter_lists, for_each_manager,
};
use crate::policy::proxy_template::effect::Effect;
use crate::policy::proxy_template::order;
use crate::policy::proxy_template::resource::has_tags;
use crate::policy::proxy_template::{TemplateError, invalid_value, unknown_operation};
use crate::resource::TypeUrl;

/// A network filter or an HTTP filter.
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

/// An operation on a list of filters.
enum Operation<F> {
    AddFirst(F),
    AddLast(F),
    AddBefore(F),
    AddAfter(F),
    Remove,
    /// Patches the filter's typed configuration. Other fields of a filter cannot be patched.
    Patch(Box<Patch>),
}

impl<F: AnyFilter> Operation<F> {
    fn parse(name: &str, value: &str) -> Result<Self, TemplateError> {
        let make = match name {
            "addFirst" => Self::AddFirst,
            "addLast" => Self::AddLast,
            "addBefore" => Self::AddBefore,
            "addAfter" => Self::AddAfter,
            "patch" => {
                let patch =
                    envoy::parse_config_patch(&F::full_name(), value).map_err(invalid_value)?;
                return Ok(Self::Patch(Box::new(patch)));
            }
            "remove" => return Ok(Self::Remove),
            other => {
                let supported = "addFirst, addLast, addBefore, addAfter, remove, patch";
                return Err(unknown_operation(other, supported));
            }
        };
        let bytes = envoy::parse_message(&F::full_name(), value).map_err(invalid_value)?;
        Ok(make(decode(&bytes).map_err(invalid_value)?))
    }

    /// Applies the operation to the filters named `name`, or to all filters if `name` is empty.
    fn apply(&self, filters: &mut Vec<F>, name: &str) -> Result<Effect, String> {
        let found = filters.iter().position(|filter| filter.name() == name);
        match self {
            Self::AddFirst(new_filter) => filters.insert(0, new_filter.clone()),
            Self::AddLast(new_filter) => {
                // Envoy rejects any filter after a terminal filter.
                let is_terminal = |filter: &mut F| {
                    filter
                        .config()
                        .is_some_and(|config| order::is_terminal(config))
                };
                let before_terminal = filters.last_mut().is_some_and(is_terminal)
                    && !is_terminal(&mut new_filter.clone());
                filters.insert(
                    filters.len() - usize::from(before_terminal),
                    new_filter.clone(),
                );
            }
            Self::AddBefore(new_filter) | Self::AddAfter(new_filter) => {
                let Some(found) = found else {
                    return Ok(Effect::NoMatch);
                };
                let after = usize::from(matches!(self, Self::AddAfter(_)));
                filters.insert(found + after, new_filter.clone());
            }
            Self::Remove => {
                let before = filters.len();
                filters.retain(|filter| !name.is_empty() && filter.name() != name);
                if filters.len() == before {
                    return Ok(Effect::NoMatch);
                }
            }
            Self::Patch(patch) => {
                let matched = filters
                    .iter_mut()
                    .filter(|filter| name.is_empty() || filter.name() == name);
                return matched
                    .map(|filter| patch_config(filter, patch))
                    .try_fold(Effect::NoMatch, |combined, result| {
                        result.map(|effect| combined.max(effect))
                    });
            }
        }
        Ok(Effect::Changed)
    }
}

/// Patches a filter's configuration, which must have the same type as the patch.
fn patch_config<F: AnyFilter>(filter: &mut F, patch: &Patch) -> Result<Effect, String> {
    let name = filter.name().to_owned();
    let Some(config) = filter.config() else {
        return Err(format!("filter '{name}' has no typedConfig to patch"));
    };
    let patch_type = patch.type_name();
    if config.type_url.rsplit_once('/').map(|(_, actual)| actual) != Some(patch_type.as_str()) {
        return Err(format!(
            "typedConfig of filter '{name}' is {}, not type.googleapis.com/{patch_type}",
            config.type_url
        ));
    }
    let body = patch.apply(&config.value);
    let body = body.map_err(|error| error.to_string())?;
    let effect = Effect::from_changed(body.is_some());
    if let Some(body) = body {
        config.value = body;
    }
    Ok(effect)
}

/// Applies a `networkFilter` modification.
pub(super) fn network(
    edit: &mut SnapshotEditor<'_>,
    matcher: Option<&network_filter::Match>,
    operation: &str,
    value: &str,
) -> Result<Effect, TemplateError> {
    let match_all = network_filter::Match::default();
    let matcher = matcher.unwrap_or(&match_all);
    let operation = Operation::<Filter>::parse(operation, value)?;
    let listeners = ListenerMatch {
        origin: &matcher.origin,
        name: &matcher.listener_name,
        tags: &matcher.listener_tags,
    };
    listeners.change(edit, |listener| {
        filter_lists(listener).try_fold(Effect::NoMatch, |combined, filters| {
            Ok(combined.max(operation.apply(filters, &matcher.name)?))
        })
    })
}

/// Applies an `httpFilter` modification.
pub(super) fn http(
    edit: &mut SnapshotEditor<'_>,
    matcher: Option<&http_filter::Match>,
    operation: &str,
    value: &str,
) -> Result<Effect, TemplateError> {
    let match_all = http_filter::Match::default();
    let matcher = matcher.unwrap_or(&match_all);
    let operation = Operation::<HttpFilter>::parse(operation, value)?;
    let listeners = ListenerMatch {
        origin: &matcher.origin,
        name: &matcher.listener_name,
        tags: &matcher.listener_tags,
    };
    listeners.change(edit, |listener| {
        for_each_manager(listener, |manager| {
            operation.apply(&mut manager.http_filters, &matcher.name)
        })
    })
}

/// Selects the listeners that a filter modification applies to.
struct ListenerMatch<'a> {
    origin: &'a str,
    name: &'a str,
    tags: &'a Tags,
}

impl ListenerMatch<'_> {
    fn change(
        &self,
        edit: &mut SnapshotEditor<'_>,
        mut change: impl FnMut(&mut Listener) -> Result<Effect, String>,
    ) -> Result<Effect, TemplateError> {
        let matcher = PatchMatch {
            origin: self.origin,
            name: self.name,
        };
        let changed = edit.changed_listeners(matcher, |listener| {
            if has_tags(listener, self.tags) {
                change(listener)
            } else {
                Ok(Effect::NoMatch)
            }
        });
        changed
            .and_then(|(effect, bodies)| {
                edit.replace(TypeUrl::Listener, bodies)?;
                Ok(effect)
            })
            .map_err(invalid_value)
    }
}
