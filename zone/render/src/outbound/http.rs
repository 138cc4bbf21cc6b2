//! Renders the HTTP connection manager of an outbound, with inline routes (mesh-traffic §2.3,
//! policies §4.9).

use torii_mesh::Protocol;
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use torii_proto::envoy::config::core::v3::{HeaderValueOption, HttpProtocolOptions};
use torii_proto::envoy::config::route::v3::header_matcher::HeaderMatchSpecifier;
use torii_proto::envoy::config::route::v3::route::Action;
use torii_proto::envoy::config::route::v3::route_action::{ClusterSpecifier, HostRewriteSpecifier};
use torii_proto::envoy::config::route::v3::route_match::PathSpecifier;
use torii_proto::envoy::config::route::v3::weighted_cluster::ClusterWeight;
use torii_proto::envoy::config::route::v3::{
    HeaderMatcher, Route, RouteAction, RouteConfiguration, RouteMatch, VirtualHost, WeightedCluster,
};
use torii_proto::envoy::extensions::filters::http::grpc_stats::v3::FilterConfig as GrpcStats;
use torii_proto::envoy::extensions::filters::http::local_ratelimit::v3::LocalRateLimit;
use torii_proto::envoy::extensions::filters::http::router::v3::Router;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::{
    RouteSpecifier, UpgradeConfig,
};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_filter::ConfigType;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpConnectionManager, HttpFilter,
};
use torii_proto::envoy::google::protobuf::{Any, BoolValue};
use torii_proto::envoy::r#type::matcher::v3::string_matcher::MatchPattern;
use torii_proto::envoy::r#type::matcher::v3::{RegexMatchAndSubstitute, StringMatcher};
use torii_proto::kuma::mesh::v1alpha1::traffic_route::Http;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::http::Modify;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::http::r#match::StringMatcher as KumaStringMatcher;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::http::r#match::string_matcher::MatcherType;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::http::modify::{
    Headers, RegexReplace, host, path,
};
use torii_resource::re2;

use crate::gateway::{filter as edits, route, route_match};
use crate::http::{MAX_HEADER_COUNT, MAX_HEADERS_KIB, address_as_host, http1_options};
use crate::inbound::source;
use crate::outbound::listener::OutboundSettings;
use crate::outbound::model::ServedOutbound;
use crate::outbound::target::{OutboundTarget, WeightedDestination};
use crate::policy::{rate_limit, retry};
use crate::upstream::{format, name};
use crate::wire;

/// Builds the HTTP connection manager. Enables WebSocket upgrades as gateways do (choices §1).
pub(crate) fn manager(
    outbound: ServedOutbound<'_>,
    target: &OutboundTarget<'_>,
    settings: &OutboundSettings<'_>,
) -> HttpConnectionManager {
    HttpConnectionManager {
        stat_prefix: name::stats_name(outbound.service),
        common_http_protocol_options: Some(HttpProtocolOptions {
            idle_timeout: Some(settings.timeouts.idle),
            max_headers_count: wire::uint32(MAX_HEADER_COUNT),
            ..HttpProtocolOptions::default()
        }),
        max_request_headers_kb: wire::uint32(MAX_HEADERS_KIB),
        http_protocol_options: Some(http1_options(address_as_host(outbound.address))),
        access_log: settings.log.iter().cloned().collect(),
        tracing: settings
            .tracing
            .as_ref()
            .map(|tracing| tracing.tracing.clone()),
        http_filters: filters(settings),
        route_specifier: Some(RouteSpecifier::RouteConfig(routes(
            outbound, target, settings,
        ))),
        upgrade_configs: vec![UpgradeConfig {
            upgrade_type: "websocket".to_owned(),
            ..UpgradeConfig::default()
        }],
        ..HttpConnectionManager::default()
    }
}

fn filters(settings: &OutboundSettings<'_>) -> Vec<HttpFilter> {
    let filter = |name: &str, config: Any| HttpFilter {
        name: name.to_owned(),
        config_type: Some(ConfigType::TypedConfig(config)),
        ..HttpFilter::default()
    };
    let stats = (settings.protocol == Protocol::Grpc).then(|| {
        let stats = GrpcStats {
            emit_filter_state: true,
            ..GrpcStats::default()
        };
        filter("envoy.filters.http.grpc_stats", wire::any(&stats))
    });
    // Present wherever a RateLimit could apply, because adding the filter later would drain the
    // listener's connections.
    let limit = (settings.external || settings.limit.is_some()).then(|| {
        // Has no effect except on routes that configure a token bucket.
        let limit = LocalRateLimit {
            stat_prefix: "rate_limit".to_owned(),
            ..LocalRateLimit::default()
        };
        filter(rate_limit::FILTER, wire::any(&limit))
    });
    let router = filter("envoy.filters.http.router", wire::any(&Router::default()));
    stats.into_iter().chain(limit).chain([router]).collect()
}

/// Builds one route per rule, followed by a catch-all route. The proxy overwrites any tags header
/// from the application with its own tags.
fn routes(
    outbound: ServedOutbound<'_>,
    target: &OutboundTarget<'_>,
    settings: &OutboundSettings<'_>,
) -> RouteConfiguration {
    let rules = target.rules.iter();
    let rules =
        rules.map(|(_, rule, destinations)| rule_route(rule, route_action(destinations, settings)));
    let catch_all = Route {
        r#match: Some(match_all()),
        action: Some(Action::Route(route_action(
            &target.default_destinations,
            settings,
        ))),
        ..Route::default()
    };
    let mut routes: Vec<_> = rules.chain([catch_all]).collect();
    for route in &mut routes {
        let limit = settings.limit.clone();
        let limit = limit.map(|limit| (rate_limit::FILTER.to_owned(), limit));
        route.typed_per_filter_config.extend(limit);
    }
    let retries = retry::for_route(&settings.retries, settings.protocol);
    let overwrite = HeaderAppendAction::OverwriteIfExistsOrAdd;
    let mut headers = vec![route::header(
        source::HEADER,
        settings.tags_header,
        overwrite,
    )];
    if retries.as_ref().is_some_and(|retries| retries.by_method) {
        headers.push(retry::safe_method_header());
    }
    let host = VirtualHost {
        name: outbound.service.to_owned(),
        domains: vec!["*".to_owned()],
        routes,
        retry_policy: retries.map(|retries| retries.policy),
        ..VirtualHost::default()
    };
    RouteConfiguration {
        name: format!("outbound:{}", outbound.service),
        virtual_hosts: vec![host],
        request_headers_to_add: headers,
        validate_clusters: Some(BoolValue { value: false }),
        ..RouteConfiguration::default()
    }
}

fn match_all() -> RouteMatch {
    RouteMatch {
        path_specifier: Some(PathSpecifier::Prefix("/".to_owned())),
        ..RouteMatch::default()
    }
}

fn route_action(
    destinations: &[WeightedDestination],
    settings: &OutboundSettings<'_>,
) -> RouteAction {
    let clusters = match destinations {
        [only] => ClusterSpecifier::Cluster(only.cluster.to_string()),
        several => ClusterSpecifier::WeightedClusters(WeightedCluster {
            clusters: several
                .iter()
                .map(|destination| ClusterWeight {
                    name: destination.cluster.to_string(),
                    weight: wire::uint32(destination.weight),
                    ..ClusterWeight::default()
                })
                .collect(),
            ..WeightedCluster::default()
        }),
    };
    let auto_rewrite = HostRewriteSpecifier::AutoHostRewrite(BoolValue { value: true });
    RouteAction {
        cluster_specifier: Some(clusters),
        timeout: Some(settings.timeouts.request),
        // Set on the route, because changing it on the listener would drain connections.
        idle_timeout: Some(settings.timeouts.stream_idle),
        host_rewrite_specifier: settings.external.then_some(auto_rewrite),
        ..RouteAction::default()
    }
}

/// Returns the field, relative to the rule, and the reason if Envoy would reject the rule.
pub(crate) fn validate_rule(rule: &Http) -> Option<(String, String)> {
    let path_pattern = |item: &path::Type| match item {
        path::Type::Regex(regex) => Some(regex.pattern.clone()),
        path::Type::RewritePrefix(_) => None,
    };
    let host_pattern = |item: &host::Type| match item {
        host::Type::FromPath(regex) => Some(regex.pattern.clone()),
        host::Type::Value(_) => None,
    };
    let regex = |matcher: &KumaStringMatcher| match &matcher.matcher_type {
        Some(MatcherType::Regex(pattern)) => Some(pattern.clone()),
        _ => None,
    };
    let criteria = rule.r#match.as_ref();
    let modify = rule.modify.as_ref();
    let field = |name: &'static str, pattern: Option<String>| Some((name.to_owned(), pattern?));
    let path = modify.and_then(|modify| modify.path.as_ref()?.r#type.as_ref());
    let host = modify.and_then(|modify| modify.host.as_ref()?.r#type.as_ref());
    let headers = criteria.into_iter().flat_map(|criteria| &criteria.headers);
    let headers = headers
        .filter_map(|(name, value)| Some((format!("match.headers[{name:?}]"), regex(value)?)));
    let mut patterns = [
        field(
            "match.path",
            criteria.and_then(|item| regex(item.path.as_ref()?)),
        ),
        field(
            "match.method",
            criteria.and_then(|item| regex(item.method.as_ref()?)),
        ),
        field("modify.path.regex", path.and_then(path_pattern)),
        field("modify.host.fromPath", host.and_then(host_pattern)),
    ]
    .into_iter()
    .flatten()
    .chain(headers);
    patterns.find_map(|(field, pattern)| {
        let reason = re2::check(&pattern).err()?;
        let reason = format!("must be a valid RE2 regular expression: {reason}");
        Some((field, reason))
    })
}

/// Builds the Envoy route of a TrafficRoute rule.
fn rule_route(rule: &Http, mut action: RouteAction) -> Route {
    let modify = rule.modify.clone().unwrap_or_default();
    apply_rewrites(&modify, &mut action);
    let request = modify.request_headers.unwrap_or_default();
    let response = modify.response_headers.unwrap_or_default();
    Route {
        r#match: Some(rule_match(rule)),
        request_headers_to_add: headers_to_add(&request),
        request_headers_to_remove: headers_to_remove(&request),
        response_headers_to_add: headers_to_add(&response),
        response_headers_to_remove: headers_to_remove(&response),
        action: Some(Action::Route(action)),
        ..Route::default()
    }
}

fn rule_match(rule: &Http) -> RouteMatch {
    let Some(criteria) = &rule.r#match else {
        return match_all();
    };
    let path = criteria
        .path
        .as_ref()
        .and_then(|path| path.matcher_type.as_ref());
    let path = match path {
        None => PathSpecifier::Prefix("/".to_owned()),
        Some(MatcherType::Prefix(path)) => PathSpecifier::Prefix(path.clone()),
        Some(MatcherType::Exact(path)) => PathSpecifier::Path(path.clone()),
        Some(MatcherType::Regex(pattern)) => PathSpecifier::SafeRegex(route_match::regex(pattern)),
    };
    let method = criteria.method.iter().map(|method| (":method", method));
    let headers = criteria.headers.iter();
    let headers = headers.map(|(name, value)| (name.as_str(), value));
    RouteMatch {
        path_specifier: Some(path),
        headers: method
            .chain(headers)
            .filter_map(|(name, value)| header_matcher(name, value))
            .collect(),
        ..RouteMatch::default()
    }
}

fn header_matcher(name: &str, value: &KumaStringMatcher) -> Option<HeaderMatcher> {
    let pattern = match value.matcher_type.clone()? {
        MatcherType::Prefix(text) => MatchPattern::Prefix(text),
        MatcherType::Exact(text) => MatchPattern::Exact(text),
        MatcherType::Regex(pattern) => MatchPattern::SafeRegex(route_match::regex(&pattern)),
    };
    let matcher = StringMatcher {
        match_pattern: Some(pattern),
        ..StringMatcher::default()
    };
    Some(HeaderMatcher {
        name: name.to_owned(),
        header_match_specifier: Some(HeaderMatchSpecifier::StringMatch(matcher)),
        ..HeaderMatcher::default()
    })
}

fn apply_rewrites(modify: &Modify, action: &mut RouteAction) {
    let path = modify.path.as_ref().and_then(|path| path.r#type.as_ref());
    match path {
        Some(path::Type::RewritePrefix(prefix)) => action.prefix_rewrite.clone_from(prefix),
        Some(path::Type::Regex(regex)) => action.regex_rewrite = Some(replacement(regex)),
        None => {}
    }
    let host = modify.host.as_ref().and_then(|host| host.r#type.as_ref());
    match host {
        Some(host::Type::Value(value)) => {
            let literal = HostRewriteSpecifier::HostRewriteLiteral(value.clone());
            action.host_rewrite_specifier = Some(literal);
        }
        Some(host::Type::FromPath(regex)) => {
            let from_path = HostRewriteSpecifier::HostRewritePathRegex(replacement(regex));
            action.host_rewrite_specifier = Some(from_path);
        }
        None => {}
    }
}

fn replacement(regex: &RegexReplace) -> RegexMatchAndSubstitute {
    RegexMatchAndSubstitute {
        pattern: Some(route_match::regex(&regex.pattern)),
        substitution: regex.substitution.clone(),
    }
}

/// Returns the headers to add, without those that Envoy would reject.
fn headers_to_add(headers: &Headers) -> Vec<HeaderValueOption> {
    let added = headers
        .add
        .iter()
        .filter(|item| is_modifiable_header(&item.name));
    let added = added.map(|item| {
        let action = if item.append {
            HeaderAppendAction::AppendIfExistsOrAdd
        } else {
            HeaderAppendAction::OverwriteIfExistsOrAdd
        };
        route::header(&item.name, &format::escape_value(&item.value), action)
    });
    added.collect()
}

fn headers_to_remove(headers: &Headers) -> Vec<String> {
    let removed = headers
        .remove
        .iter()
        .filter(|item| is_modifiable_header(&item.name));
    removed.map(|item| item.name.clone()).collect()
}

fn is_modifiable_header(name: &str) -> bool {
    !edits::is_host(name) && edits::validate_header_name(name).is_ok()
}
