//! Builds the index of a large host: the virtual host that takes its place, and whose script selects the
//! route configuration for the request's path.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use prost::Message as _;

use torii_ir::ValueMatch;
use torii_proto::envoy::config::route::v3::RouteMatch;
use torii_proto::envoy::config::route::v3::route_match::PathSpecifier;
use torii_proto::envoy::google::protobuf::Any;

use super::listener::{SUPPORTED_UPGRADE, UNSUPPORTED_UPGRADE, lua_string};
use super::{PATH_FILTER, SCOPE_KEY_HEADER};
use crate::gateway::route::catch_all_route;
use crate::wire::tag;
use crate::wire::view;
use crate::{filter_config, route_match, wire};

const IDENTITY_FIELDS: [u32; 3] = [tag::host::NAME, tag::host::DOMAINS, tag::host::METADATA];

/// Encodes the index of the encoded virtual host `host`. `keys` has a scope key for each path prefix,
/// including the empty one. `filters` are those that the host's routes enable, which the index must do
/// in their place.
pub(super) fn encode(
    host: &Bytes,
    keys: &BTreeMap<&str, String>,
    filters: &BTreeSet<&str>,
) -> Vec<u8> {
    let mut index = view::retain(host, |field, _| IDENTITY_FIELDS.contains(&field));
    // If the first lookup found a route for an unsupported upgrade, Envoy would answer 403 even where the
    // host has none. An upgrade therefore matches only after the fallback filter has marked it.
    let marked = ValueMatch::Regex(format!(".*({SUPPORTED_UPGRADE}|{UNSUPPORTED_UPGRADE})"));
    for (header, value) in [("upgrade", ValueMatch::Absent), (SCOPE_KEY_HEADER, marked)] {
        // It answers only if the script fails.
        let mut route = catch_all_route(PATH_FILTER, 500, None);
        route.r#match = Some(RouteMatch {
            path_specifier: Some(PathSpecifier::Prefix(String::new())),
            headers: vec![route_match::header_matcher(header, &value)],
            ..RouteMatch::default()
        });
        wire::append(&mut index, tag::host::ROUTES, &route.encode_to_vec());
    }
    let enabled = filters.iter().map(|name| (*name, filter_config::enabled()));
    let configs = enabled
        .chain([(PATH_FILTER, script(keys))])
        .map(|(name, config)| (name, config.encode_to_vec()));
    index.extend(wire::encode_map(
        tag::host::TYPED_PER_FILTER_CONFIG,
        configs,
    ));
    index
}

/// Returns the configuration of [`PATH_FILTER`] that writes the key of the longest prefix of `:path`.
/// Envoy has normalized the path by then, and repeats the lookup because a header has changed.
fn script(keys: &BTreeMap<&str, String>) -> Any {
    let entries = keys
        .iter()
        .map(|(prefix, key)| format!("[{}] = {}", lua_string(prefix), lua_string(key)))
        .collect::<Vec<_>>()
        .join(", ");
    let lengths: BTreeSet<_> = keys.keys().map(|prefix| prefix.len()).collect();
    let lengths = lengths
        .iter()
        .rev()
        .map(usize::to_string)
        .collect::<Vec<_>>()
        .join(", ");
    let source = format!(
        "local keys, lengths = {{{entries}}}, {{{lengths}}} \
         function envoy_on_request(r) \
         local h = r:headers() \
         local path = h:get(':path') \
         local rejects = h:get('upgrade') and h:get('{SCOPE_KEY_HEADER}'):find('{UNSUPPORTED_UPGRADE}$') \
         for i = 1, #lengths do \
         local key = keys[path:sub(1, lengths[i])] \
         if key then h:replace('{SCOPE_KEY_HEADER}', key) break end \
         end \
         if rejects then \
         r:metadata() \
         r:respond({{[':status'] = r:streamInfo():routeName() ~= '' and '403' or '404'}}) \
         end \
         end"
    );
    let source = wire::inline(&source).unwrap_or_default();
    let mut value = Vec::new();
    wire::append(
        &mut value,
        tag::lua_per_route::SOURCE_CODE,
        &source.encode_to_vec(),
    );
    Any {
        type_url: "type.googleapis.com/envoy.extensions.filters.http.lua.v3.LuaPerRoute".to_owned(),
        value,
    }
}
