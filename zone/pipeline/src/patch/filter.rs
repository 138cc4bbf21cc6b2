//! Applies patches to network filters and HTTP filters.

use torii_ir::{FilterOperation, ResourceSelector};
use torii_proto::envoy::config::listener::v3::filter::ConfigType as NetworkConfig;
use torii_proto::envoy::config::listener::v3::{Filter, Listener};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::HttpFilter;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_filter::ConfigType as HttpConfig;
use torii_proto::envoy::google::protobuf::Any;
use torii_resource::format::envoy;

use crate::patch::change::{MessageChange, PatchText};
use crate::patch::edit::{PatchMatch, SnapshotEditor, decode, filter_lists, for_each_manager};
use crate::patch::effect::Effect;
use crate::patch::order;
use crate::patch::resource::has_tags;
use torii_render::TypeUrl;
use torii_render::filters::enable_for_all_routes;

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
    Patch(MessageChange),
}

impl<F: AnyFilter> Operation<F> {
    fn parse(operation: FilterOperation, value: PatchText<'_>) -> Result<Self, String> {
        let filter = || decode(&envoy::parse_message(&F::full_name(), value.text)?);
        Ok(match operation {
            FilterOperation::AddFirst => Self::AddFirst(filter()?),
            FilterOperation::AddLast => Self::AddLast(filter()?),
            FilterOperation::AddBefore => Self::AddBefore(filter()?),
            FilterOperation::AddAfter => Self::AddAfter(filter()?),
            FilterOperation::Remove => Self::Remove,
            FilterOperation::Patch => {
                let merge = |text: &str| envoy::parse_config_patch(&F::full_name(), text);
                Self::Patch(MessageChange::parse(value, merge)?)
            }
        })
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

/// Patches a filter's configuration, which must have the same type as a message that is merged.
fn patch_config<F: AnyFilter>(filter: &mut F, patch: &MessageChange) -> Result<Effect, String> {
    let name = filter.name().to_owned();
    let Some(config) = filter.config() else {
        return Err(format!("filter '{name}' has no typedConfig to patch"));
    };
    let message = config.type_url.rsplit('/').next().unwrap_or_default();
    if let MessageChange::Merge(patch) = patch
        && patch.type_name() != message
    {
        return Err(format!(
            "typedConfig of filter '{name}' is {}, not type.googleapis.com/{}",
            config.type_url,
            patch.type_name()
        ));
    }
    let body = patch.apply(message, &config.value)?;
    let effect = Effect::from_changed(body.is_some());
    if let Some(body) = body {
        config.value = body;
    }
    Ok(effect)
}

/// Changes the network filters named `name`, or all of them if it is empty.
pub(super) fn network(
    edit: &mut SnapshotEditor<'_>,
    listeners: &ResourceSelector,
    name: &str,
    operation: FilterOperation,
    value: PatchText<'_>,
) -> Result<Effect, String> {
    let operation = Operation::<Filter>::parse(operation, value)?;
    change_listeners(edit, listeners, |listener| {
        filter_lists(listener).try_fold(Effect::NoMatch, |combined, filters| {
            Ok(combined.max(operation.apply(filters, name)?))
        })
    })
}

/// Changes the HTTP filters named `name`, or all of them if it is empty.
pub(super) fn http(
    edit: &mut SnapshotEditor<'_>,
    listeners: &ResourceSelector,
    name: &str,
    operation: FilterOperation,
    value: PatchText<'_>,
) -> Result<Effect, String> {
    let operation = Operation::<HttpFilter>::parse(operation, value)?;
    change_listeners(edit, listeners, |listener| {
        for_each_manager(listener, |manager| {
            let effect = operation.apply(&mut manager.http_filters, name)?;
            // The patch may configure a filter for all routes, or add one that changes the route.
            enable_for_all_routes(&mut manager.http_filters);
            Ok(effect)
        })
    })
}

fn change_listeners(
    edit: &mut SnapshotEditor<'_>,
    selector: &ResourceSelector,
    mut change: impl FnMut(&mut Listener) -> Result<Effect, String>,
) -> Result<Effect, String> {
    let (effect, bodies) = edit.changed_listeners(PatchMatch::from(selector), |listener| {
        if has_tags(listener, &selector.tags) {
            change(listener)
        } else {
            Ok(Effect::NoMatch)
        }
    })?;
    edit.replace(TypeUrl::Listener, bodies)?;
    Ok(effect)
}
