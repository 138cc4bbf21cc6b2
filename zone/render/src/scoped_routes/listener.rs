//! A listener that finds the table of a request by its host.
//!
//! Envoy compares scopes byte by byte, and has none for hosts that it does not know. So:
//! 1. Before the route is looked up, a header gets the place of the table: a word for the listener, and the host.
//! 2. Without a scope there is no route, and [`COMMON`] is at work, which the routes of hosts with their own tables switch
//!    off. It puts the common table's place into that header and has the route looked up again.
//! 3. [`CASE`] is at work for hosts with capitals, and where [`COMMON`] knows nothing of the client's address, which then has taken
//!    the header away. It looks for the host in small letters, and goes to the common table if there is none.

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

use crate::gateway::route;
use crate::resource::{XdsResource, XdsResourceVersion};
use crate::scoped_routes::{ANY, CASE, COMMON, PLACE, is_divided, key};
use crate::upstream::format;
use crate::{ecds, wire};

/// The same listener, with scopes in the place of divided tables.
pub(super) fn scoped(part: &XdsResource) -> XdsResource {
    let Ok(mut listener) = Listener::decode(part.body.clone()) else {
        return part.clone();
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
            && is_divided(&rds.route_config_name)
        {
            let table = rds.route_config_name.clone();
            find_by_scope(&mut manager, &table, ipv6);
            *config = wire::any(&manager);
        }
    }
    let body = Bytes::from(listener.encode_to_vec());
    let mut scoped = XdsResource {
        version: XdsResourceVersion::of(&body),
        body,
        scoped: true,
        ..part.clone()
    };
    scoped.routes.retain(|name| !is_divided(name));
    scoped
}

fn listens_on_ipv6(listener: &Listener) -> bool {
    let address = listener.address.as_ref();
    let address = address.and_then(|address| address.address.as_ref());
    matches!(address, Some(Address::SocketAddress(socket)) if socket.address.contains(':'))
}

fn find_by_scope(manager: &mut HttpConnectionManager, table: &str, ipv6: bool) {
    let place = format!("{}%REQ(:AUTHORITY)%", format::value(&key(table, "")));
    let note = HeaderMutation {
        action: Some(MutationAction::Append(route::header(
            PLACE,
            &place,
            HeaderAppendAction::OverwriteIfExistsOrAdd,
        ))),
    };
    let note = EarlyMutation {
        mutations: vec![note],
    };
    manager
        .early_header_mutation_extensions
        .push(extension(PLACE, wire::any(&note)));
    let host = HeaderValueExtractor {
        name: PLACE.to_owned(),
        element_separator: ":".to_owned(),
        extract_type: Some(ExtractType::Index(0)),
    };
    manager.route_specifier = Some(RouteSpecifier::ScopedRoutes(ScopedRoutes {
        // The same for all listeners: they share what Envoy asks for.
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
    let common = key(table, ANY);
    let filters = [
        filter(COMMON, wire::any(&common_table(&common, ipv6))),
        filter(CASE, wire::any(&small_letters(&key(table, ""), &common))),
    ];
    for filter in &mut manager.http_filters {
        // Envoy asks the first table that it finds whether a filter is switched on, and that is not yet the common one.
        filter.disabled &= !ecds::is_counter(&filter.name);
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

/// A tag for every address: the one filter that sets a header and has the route looked up again.
fn common_table(place: &str, ipv6: bool) -> IpTagging {
    // An Envoy on a host without IPv6 refuses its addresses. Clients may have one all the same, where a balancer tells it.
    let everywhere = ["0.0.0.0"].into_iter().chain(ipv6.then_some("::"));
    let everywhere = everywhere.map(|prefix| CidrRange {
        address_prefix: prefix.to_owned(),
        prefix_len: wire::number(0),
    });
    IpTagging {
        ip_tags: vec![IpTag {
            ip_tag_name: place.to_owned(),
            ip_list: everywhere.collect(),
        }],
        ip_tag_header: Some(IpTagHeader {
            header: PLACE.to_owned(),
            ..IpTagHeader::default()
        }),
        ..IpTagging::default()
    }
}

/// Looks for the table of a host in small letters. Its virtual host says that it is one; asking for metadata is what has
/// the route looked up.
fn small_letters(listener: &str, common: &str) -> ExtensionWithMatcher {
    let script = format!(
        "function envoy_on_request(request)
  local headers = request:headers()
  headers:replace(\"{PLACE}\", \"{listener}\" .. string.lower(headers:get(\":authority\") or \"\"))
  request:clearRouteCache()
  request:metadata()
  if not request:virtualHost():metadata():get(\"found\") then
    headers:replace(\"{PLACE}\", \"{common}\")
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
        extension_config: Some(extension(CASE, wire::any(&lua))),
        xds_matcher: Some(skip_where_the_table_is_found()),
        ..ExtensionWithMatcher::default()
    }
}

fn skip_where_the_table_is_found() -> Matcher {
    let has_capitals = header(":authority", ".*[A-Z].*");
    let without_capitals = Predicate {
        match_type: Some(MatchType::NotMatcher(Box::new(has_capitals))),
    };
    let skip = FieldMatcher {
        predicate: Some(Predicate {
            match_type: Some(MatchType::AndMatcher(PredicateList {
                predicate: vec![without_capitals, header(PLACE, ".+")],
            })),
        }),
        on_match: Some(OnMatch {
            on_match: Some(Outcome::Action(xds("skip", wire::any(&SkipFilter {})))),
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

/// Whether a request has this header, with a value that is so.
fn header(name: &str, regex: &str) -> Predicate {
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
            input: Some(xds(name, wire::any(&input))),
            matcher: Some(ValueMatcher::ValueMatch(value)),
        })),
    }
}

fn xds(name: &str, config: Any) -> XdsConfig {
    XdsConfig {
        name: name.to_owned(),
        typed_config: Some(config),
    }
}
