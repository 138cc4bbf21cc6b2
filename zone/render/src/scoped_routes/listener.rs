//! Converts a listener to select its route configuration by the request's host.
//!
//! Envoy compares scope keys byte by byte and has no default scope, so the lookup has three steps:
//! 1. Before routing, an early header mutation writes the scope key (listener prefix and host) to a
//!    header.
//! 2. If no scope matches, there is no route and [`FALLBACK_FILTER`] runs; the per-host route
//!    configurations disable it. It writes the key of the common route configuration to the header
//!    and clears the route cache.
//! 3. [`LOWERCASE_FILTER`] runs if the host has uppercase letters, or if the fallback filter
//!    removed the header because it did not recognize the client's address. It tries the lowercase
//!    host and then the common route configuration.

use bytes::Bytes;
use prost::{Message as _, Name as _};

use torii_proto::envoy::config::common::mutation_rules::v3::HeaderMutation;
use torii_proto::envoy::config::common::mutation_rules::v3::header_mutation::Action as MutationAction;
use torii_proto::envoy::config::core::v3::address::Address;
use torii_proto::envoy::config::core::v3::data_source::Specifier;
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use torii_proto::envoy::config::core::v3::{CidrRange, DataSource, TypedExtensionConfig};
use torii_proto::envoy::config::listener::v3::Listener;
use torii_proto::envoy::config::listener::v3::filter::ConfigType;
use torii_proto::envoy::extensions::common::matching::v3::ExtensionWithMatcher;
use torii_proto::envoy::extensions::filters::common::matcher::action::v3::SkipFilter;
use torii_proto::envoy::extensions::filters::http::ip_tagging::v3::IpTagging;
use torii_proto::envoy::extensions::filters::http::ip_tagging::v3::ip_tagging::{
    IpTag, IpTagHeader,
};
use torii_proto::envoy::extensions::filters::http::lua::v3::Lua;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::RouteSpecifier;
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
use torii_proto::envoy::google::protobuf::Any;
use torii_proto::envoy::r#type::matcher::v3::HttpRequestHeaderMatchInput;
use torii_proto::envoy::xds::core::v3::TypedExtensionConfig as XdsConfig;
use torii_proto::envoy::xds::r#type::matcher::v3::matcher::matcher_list::predicate::single_predicate::Matcher as ValueMatcher;
use torii_proto::envoy::xds::r#type::matcher::v3::matcher::matcher_list::predicate::{
    MatchType, PredicateList, SinglePredicate,
};
use torii_proto::envoy::xds::r#type::matcher::v3::matcher::matcher_list::{
    FieldMatcher, Predicate,
};
use torii_proto::envoy::xds::r#type::matcher::v3::matcher::on_match::OnMatch as Outcome;
use torii_proto::envoy::xds::r#type::matcher::v3::matcher::{MatcherList, MatcherType, OnMatch};
use torii_proto::envoy::xds::r#type::matcher::v3::regex_matcher::{EngineType, GoogleRe2};
use torii_proto::envoy::xds::r#type::matcher::v3::string_matcher::MatchPattern;
use torii_proto::envoy::xds::r#type::matcher::v3::{Matcher, RegexMatcher, StringMatcher};
use torii_ir::format;

use crate::header;
use crate::resource::{XdsResource, XdsResourceVersion};
use crate::scoped_routes::{
    ANY_HOST, FALLBACK_FILTER, LOWERCASE_FILTER, SCOPE_KEY_HEADER, scope_key, should_split,
};
use crate::{ecds, wire};

/// Returns the listener with SRDS in place of each split route configuration.
pub(super) fn to_scoped(resource: &XdsResource) -> XdsResource {
    let Ok(mut listener) = Listener::decode(resource.body.clone()) else {
        return resource.clone();
    };
    let ipv6 = listens_on_ipv6(&listener);
    let chains = listener.filter_chains.iter_mut();
    let chains = chains.chain(&mut listener.default_filter_chain);
    for filter in chains.flat_map(|chain| &mut chain.filters) {
        let Some(ConfigType::TypedConfig(config)) = &mut filter.config_type else {
            continue;
        };
        if config.type_url != HttpConnectionManager::type_url() {
            continue;
        }
        let Ok(mut manager) = HttpConnectionManager::decode(config.value.as_slice()) else {
            continue;
        };
        if let Some(RouteSpecifier::Rds(rds)) = &manager.route_specifier
            && should_split(&rds.route_config_name)
        {
            let table = rds.route_config_name.clone();
            use_scoped_routes(&mut manager, &table, ipv6);
            *config = wire::any(&manager);
        }
    }
    let body = Bytes::from(listener.encode_to_vec());
    let mut scoped = XdsResource {
        version: XdsResourceVersion::from_body(&body),
        body,
        scoped: true,
        ..resource.clone()
    };
    scoped.routes.retain(|name| !should_split(name));
    scoped
}

fn listens_on_ipv6(listener: &Listener) -> bool {
    let address = listener.address.as_ref();
    let address = address.and_then(|address| address.address.as_ref());
    matches!(address, Some(Address::SocketAddress(socket)) if socket.address.contains(':'))
}

fn use_scoped_routes(manager: &mut HttpConnectionManager, table: &str, ipv6: bool) {
    let key_template = format!(
        "{}%REQ(:AUTHORITY)%",
        format::escape_value(&scope_key(table, ""))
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
        .push(extension(SCOPE_KEY_HEADER, wire::any(&set_key)));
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
    let common = scope_key(table, ANY_HOST);
    let filters = [
        filter(FALLBACK_FILTER, wire::any(&fallback_filter(&common, ipv6))),
        filter(
            LOWERCASE_FILTER,
            wire::any(&lowercase_filter(&scope_key(table, ""), &common)),
        ),
    ];
    for filter in &mut manager.http_filters {
        // Envoy decides whether a filter is enabled from the first route lookup, which happens
        // before the fallback to the common route configuration.
        filter.disabled &= !ecds::is_rate_limit_filter(&filter.name);
    }
    manager.http_filters.splice(0..0, filters);
}

fn filter(name: &str, config: Any) -> HttpFilter {
    HttpFilter {
        name: name.to_owned(),
        config_type: Some(HttpConfigType::TypedConfig(config)),
        ..HttpFilter::default()
    }
}

fn extension(name: &str, config: Any) -> TypedExtensionConfig {
    TypedExtensionConfig {
        name: name.to_owned(),
        typed_config: Some(config),
    }
}

/// Builds the fallback filter. IP tagging is the only filter that sets a header and clears the
/// route cache, so it is configured with a tag that matches every address.
fn fallback_filter(key: &str, ipv6: bool) -> IpTagging {
    // Envoy rejects IPv6 ranges on a host without IPv6. A client can still have an IPv6 address
    // there if a load balancer reports it.
    let all_addresses = ["0.0.0.0"].into_iter().chain(ipv6.then_some("::"));
    let all_addresses = all_addresses.map(|prefix| CidrRange {
        address_prefix: prefix.to_owned(),
        prefix_len: wire::uint32(0),
    });
    IpTagging {
        ip_tags: vec![IpTag {
            ip_tag_name: key.to_owned(),
            ip_list: all_addresses.collect(),
        }],
        ip_tag_header: Some(IpTagHeader {
            header: SCOPE_KEY_HEADER.to_owned(),
            ..IpTagHeader::default()
        }),
        ..IpTagging::default()
    }
}

/// Builds the Lua filter that looks up the lowercase host. Reading the metadata triggers the route
/// lookup, and a marker on the virtual host shows that a per-host route configuration matched.
fn lowercase_filter(listener: &str, common: &str) -> ExtensionWithMatcher {
    let script = format!(
        "function envoy_on_request(request)
  local headers = request:headers()
  headers:replace(\"{SCOPE_KEY_HEADER}\", \"{listener}\" .. string.lower(headers:get(\":authority\") or \"\"))
  request:clearRouteCache()
  request:metadata()
  if not request:virtualHost():metadata():get(\"found\") then
    headers:replace(\"{SCOPE_KEY_HEADER}\", \"{common}\")
    request:clearRouteCache()
  end
end"
    );
    let lua = Lua {
        default_source_code: Some(DataSource {
            specifier: Some(Specifier::InlineString(script)),
            ..DataSource::default()
        }),
        ..Lua::default()
    };
    ExtensionWithMatcher {
        extension_config: Some(extension(LOWERCASE_FILTER, wire::any(&lua))),
        xds_matcher: Some(skip_if_resolved()),
        ..ExtensionWithMatcher::default()
    }
}

fn skip_if_resolved() -> Matcher {
    let has_uppercase = header_matches(":authority", ".*[A-Z].*");
    let is_lowercase = Predicate {
        match_type: Some(MatchType::NotMatcher(Box::new(has_uppercase))),
    };
    let skip = FieldMatcher {
        predicate: Some(Predicate {
            match_type: Some(MatchType::AndMatcher(PredicateList {
                predicate: vec![is_lowercase, header_matches(SCOPE_KEY_HEADER, ".+")],
            })),
        }),
        on_match: Some(OnMatch {
            on_match: Some(Outcome::Action(xds_extension(
                "skip",
                wire::any(&SkipFilter {}),
            ))),
            ..OnMatch::default()
        }),
    };
    Matcher {
        matcher_type: Some(MatcherType::MatcherList(MatcherList {
            matchers: vec![skip],
        })),
        ..Matcher::default()
    }
}

/// Builds a predicate that matches a request header against a regex.
fn header_matches(name: &str, regex: &str) -> Predicate {
    let input = HttpRequestHeaderMatchInput {
        header_name: name.to_owned(),
    };
    let value = StringMatcher {
        match_pattern: Some(MatchPattern::SafeRegex(RegexMatcher {
            regex: regex.to_owned(),
            engine_type: Some(EngineType::GoogleRe2(GoogleRe2 {})),
        })),
        ..StringMatcher::default()
    };
    Predicate {
        match_type: Some(MatchType::SinglePredicate(SinglePredicate {
            input: Some(xds_extension(name, wire::any(&input))),
            matcher: Some(ValueMatcher::ValueMatch(value)),
        })),
    }
}

fn xds_extension(name: &str, config: Any) -> XdsConfig {
    XdsConfig {
        name: name.to_owned(),
        typed_config: Some(config),
    }
}
