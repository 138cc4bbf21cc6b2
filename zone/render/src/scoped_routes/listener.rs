//! Converts a listener to select its route configuration by the request's host.
//!
//! Envoy compares scope keys byte by byte and has no default scope, so the lookup has two steps:
//! 1. Before routing, an early header mutation writes the scope key (listener prefix and host) to a
//!    header. It overwrites any value from the client.
//! 2. If that finds no route in a per-host route configuration, [`FALLBACK_FILTER`] runs before all
//!    other filters. It tries the lowercase host and then the common route configuration.
//!
//! If either finds the [index](super::path_index) of a large host, [`PATH_FILTER`] repeats the lookup.
//!
//! Envoy rejects an unsupported upgrade only if the first step finds a route, so the filter that makes
//! the last lookup must reject it.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::sync::Arc;

use bytes::Bytes;
use prost::{Message as _, Name as _};

use torii_proto::envoy::config::common::mutation_rules::v3::HeaderMutation;
use torii_proto::envoy::config::common::mutation_rules::v3::header_mutation::Action as MutationAction;
use torii_proto::envoy::config::core::v3::data_source::Specifier;
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use torii_proto::envoy::config::core::v3::{DataSource, TypedExtensionConfig};
use torii_proto::envoy::config::listener::v3::Listener;
use torii_proto::envoy::config::listener::v3::filter::ConfigType;
use torii_proto::envoy::extensions::filters::http::lua::v3::Lua;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::{RouteSpecifier, UpgradeConfig};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_filter::ConfigType as HttpConfigType;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::scoped_routes::scope_key_builder::FragmentBuilder;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::scoped_routes::scope_key_builder::fragment_builder::header_value_extractor::ExtractType;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::scoped_routes::scope_key_builder::fragment_builder::{
    HeaderValueExtractor, Type,
};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::scoped_routes::{
    ConfigSpecifier, ScopeKeyBuilder,
};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpConnectionManager, HttpFilter, ScopedRds, ScopedRoutes,
};
use torii_proto::envoy::extensions::http::early_header_mutation::header_mutation::v3::HeaderMutation as EarlyMutation;
use torii_ir::format;

use crate::resource::{XdsResource, XdsResourceVersion};
use crate::scoped_routes::{ANY_HOST, FALLBACK_FILTER, PATH_FILTER, SCOPE_KEY_HEADER, scope_key};
use crate::tls::on_demand;
use crate::{filters, header, wire};

/// What the fallback filter appends to the scope key header of an upgrade. The key ends at the colon.
pub(super) const SUPPORTED_UPGRADE: &str = ":upgrade";
pub(super) const UNSUPPORTED_UPGRADE: &str = ":unsupported";

/// The name that selects a table, as a format operator and as a Lua expression in lowercase.
#[derive(Clone, Copy)]
struct KeySource {
    operator: &'static str,
    lua: &'static str,
}

const BY_HOST: KeySource = KeySource {
    operator: "%REQ(:AUTHORITY)%",
    lua: "(h:get(':authority') or ''):lower()",
};
/// The table of a server name has no other host, so those fall back to the common table and its 421.
const BY_SERVER_NAME: KeySource = KeySource {
    operator: "%REQUESTED_SERVER_NAME%",
    lua: "r:streamInfo():requestedServerName()",
};

/// Returns the listener with SRDS in place of each of `tables`, or `None` if it must keep them
/// whole.
pub(super) fn to_scoped(
    resource: &XdsResource,
    tables: &BTreeSet<Arc<str>>,
) -> Option<XdsResource> {
    let mut listener = Listener::decode(resource.body.clone()).ok()?;
    let chains = listener
        .filter_chains
        .iter_mut()
        .chain(&mut listener.default_filter_chain);
    for filter in chains.flat_map(|chain| &mut chain.filters) {
        let Some(ConfigType::TypedConfig(config)) = &mut filter.config_type else {
            continue;
        };
        if config.type_url != HttpConnectionManager::type_url() {
            continue;
        }
        let mut manager = HttpConnectionManager::decode(config.value.as_slice()).ok()?;
        if let Some(RouteSpecifier::Rds(rds)) = &manager.route_specifier
            && let Some(table) = tables.get(rds.route_config_name.as_str())
        {
            let mut source = BY_HOST;
            if manager.http_filters.first() == Some(&on_demand::server_name_filter()) {
                manager.http_filters.remove(0);
                source = BY_SERVER_NAME;
            }
            if has_custom_filters(&manager) {
                return None;
            }
            use_scoped_routes(&mut manager, table, source);
            *config = wire::any(&manager);
        }
    }
    let body = listener.encode_to_vec();
    let mut scoped = XdsResource {
        version: XdsResourceVersion::from_body(&body),
        body: Bytes::from(body),
        scoped: true,
        ..resource.clone()
    };
    scoped.routes.retain(|name| !tables.contains(name));
    Some(scoped)
}

/// Returns whether a ProxyTemplate added an HTTP filter. Such a filter could change the host or the
/// scope key, and a client could bypass one that routes enable by writing the host in uppercase.
/// The same goes for a filter that it configured for all routes, which the table of a host disables.
fn has_custom_filters(manager: &HttpConnectionManager) -> bool {
    let mut all = manager.http_filters.iter();
    let mut upgrades = manager.upgrade_configs.iter();
    all.any(|filter| !filters::is_builtin(&filter.name) || filters::is_configured_by_patch(filter))
        || upgrades.any(|upgrade| !upgrade.filters.is_empty())
}

fn use_scoped_routes(manager: &mut HttpConnectionManager, table: &str, source: KeySource) {
    let key_template = format!(
        "{}{}",
        format::escape_value(&scope_key(table, "")),
        source.operator
    );
    let set_key = HeaderMutation {
        action: Some(MutationAction::Append(header::option(
            SCOPE_KEY_HEADER,
            &key_template,
            HeaderAppendAction::OverwriteIfExistsOrAdd,
        ))),
    };
    let set_key = EarlyMutation {
        mutations: vec![set_key],
    };
    manager
        .early_header_mutation_extensions
        .push(TypedExtensionConfig {
            name: "key".to_owned(),
            typed_config: Some(wire::any(&set_key)),
        });
    let host = HeaderValueExtractor {
        name: SCOPE_KEY_HEADER.to_owned(),
        element_separator: ":".to_owned(),
        extract_type: Some(ExtractType::Index(0)),
    };
    manager.route_specifier = Some(RouteSpecifier::ScopedRoutes(ScopedRoutes {
        // The same name on all listeners, so that they share one SRDS subscription.
        name: "hosts".to_owned(),
        scope_key_builder: Some(ScopeKeyBuilder {
            fragments: vec![FragmentBuilder {
                r#type: Some(Type::HeaderValueExtractor(host)),
            }],
        }),
        rds_config_source: Some(wire::ads()),
        config_specifier: Some(ConfigSpecifier::ScopedRds(ScopedRds {
            scoped_rds_config_source: Some(wire::ads()),
            ..ScopedRds::default()
        })),
    }));
    // Envoy decides whether a filter is enabled before the fallback filter finds the route.
    filters::enable_for_all_routes(&mut manager.http_filters);
    let fallback = fallback_filter(table, source, &manager.upgrade_configs);
    // It has no script except for the index of a large host, so a host that grows drains nothing.
    let by_path = filters::enabled_filter(PATH_FILTER, wire::any(&Lua::default()));
    manager.http_filters.splice(..0, [fallback, by_path]);
}

/// Builds the fallback filter.
///
/// Changing a header clears the route cache, and reading the route's metadata repeats the lookup, but
/// only once per request. If the lowercase host has used that lookup in vain, the filter cannot tell
/// whether the common table has a route, and answers an unsupported upgrade as if it had.
fn fallback_filter(table: &str, source: KeySource, upgrades: &[UpgradeConfig]) -> HttpFilter {
    let prefix = scope_key(table, "");
    let name = source.lua;
    let is_unsupported: String = upgrades
        .iter()
        .filter(|upgrade| upgrade.enabled.is_none_or(|enabled| enabled.value))
        .map(|upgrade| {
            format!(
                " and upgrade:lower() ~= {}",
                lua_string(&upgrade.upgrade_type.to_ascii_lowercase())
            )
        })
        .collect();
    let script = format!(
        "function envoy_on_request(r) \
         local h, key, prefix = r:headers(), '{SCOPE_KEY_HEADER}', '{prefix}' \
         local exact = prefix .. {name} \
         local retried = h:get(key) ~= exact \
         local upgrade, mark = h:get('upgrade'), '' \
         if upgrade then mark = '{SUPPORTED_UPGRADE}' end \
         if upgrade{is_unsupported} then mark = '{UNSUPPORTED_UPGRADE}' end \
         if retried then h:replace(key, exact .. mark) r:metadata() end \
         local found = r:virtualHost():metadata():get('found') \
         if not found then h:replace(key, prefix .. '{ANY_HOST}' .. mark) \
         elseif upgrade and not retried then h:replace(key, exact .. mark) end \
         if mark == '{UNSUPPORTED_UPGRADE}' then \
         r:metadata() \
         local route = retried and not found and '?' or r:streamInfo():routeName() \
         if route ~= '{PATH_FILTER}' then r:respond({{[':status'] = route ~= '' and '403' or '404'}}) end \
         end \
         end"
    );
    let lua = Lua {
        default_source_code: Some(DataSource {
            specifier: Some(Specifier::InlineString(script)),
            ..DataSource::default()
        }),
        ..Lua::default()
    };
    HttpFilter {
        name: FALLBACK_FILTER.to_owned(),
        config_type: Some(HttpConfigType::TypedConfig(wire::any(&lua))),
        ..HttpFilter::default()
    }
}

/// Quotes a user's text for use in a script.
pub(super) fn lua_string(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"/._-*#".contains(&byte) {
            escaped.push(byte.into());
        } else {
            // Writing to a string cannot fail.
            let _ = write!(escaped, "\\{byte:03}");
        }
    }
    format!("'{escaped}'")
}
