//! The HTTP connection manager of an outbound, with its routes inside (mesh-traffic §2.3, policies §4.9).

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
use torii_proto::kuma::mesh::v1alpha1::traffic_route::http::r#match::StringMatcher as Given;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::http::r#match::string_matcher::MatcherType;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::http::modify::{
    Headers, RegexReplace, host, path,
};
use torii_resource::re2;

use crate::gateway::{filter as edits, route, route_match};
use crate::http::{HEADER_LINES, HEADERS_KIB, address_as_host, of_every_age};
use crate::inbound::source;
use crate::outbound::listener::Traffic;
use crate::outbound::model::ServedOutbound;
use crate::outbound::target::{OutboundTarget, WeightedDestination};
use crate::policy::{rate_limit, retry};
use crate::upstream::{format, name};
use crate::wire;

/// The manager. WebSocket is let through, as by gateways (choices §1).
pub(crate) fn manager(
    outbound: ServedOutbound<'_>,
    target: &OutboundTarget<'_>,
    traffic: &Traffic<'_>,
) -> HttpConnectionManager {
    HttpConnectionManager {
        stat_prefix: name::statistics(outbound.service),
        common_http_protocol_options: Some(HttpProtocolOptions {
            idle_timeout: Some(traffic.times.idle),
            max_headers_count: wire::number(HEADER_LINES),
            ..HttpProtocolOptions::default()
        }),
        max_request_headers_kb: wire::number(HEADERS_KIB),
        http_protocol_options: Some(of_every_age(address_as_host(outbound.address))),
        access_log: traffic.log.iter().cloned().collect(),
        tracing: traffic.traced.as_ref().map(|traced| traced.tracing.clone()),
        http_filters: filters(traffic),
        route_specifier: Some(RouteSpecifier::RouteConfig(routes(
            outbound, target, traffic,
        ))),
        upgrade_configs: vec![UpgradeConfig {
            upgrade_type: "websocket".to_owned(),
            ..UpgradeConfig::default()
        }],
        ..HttpConnectionManager::default()
    }
}

fn filters(traffic: &Traffic<'_>) -> Vec<HttpFilter> {
    let filter = |name: &str, config: Any| HttpFilter {
        name: name.to_owned(),
        config_type: Some(ConfigType::TypedConfig(config)),
        ..HttpFilter::default()
    };
    let stats = (traffic.protocol == Protocol::Grpc).then(|| {
        let stats = GrpcStats {
            emit_filter_state: true,
            ..GrpcStats::default()
        };
        filter("envoy.filters.http.grpc_stats", wire::any(&stats))
    });
    // Always there where a RateLimit may come: another filter would end the connections of the listener.
    let limit = (traffic.external || traffic.limit.is_some()).then(|| {
        // Inert but for the routes, which have a bucket.
        let limit = LocalRateLimit {
            stat_prefix: "rate_limit".to_owned(),
            ..LocalRateLimit::default()
        };
        filter(rate_limit::FILTER, wire::any(&limit))
    });
    let router = filter("envoy.filters.http.router", wire::any(&Router::default()));
    stats.into_iter().chain(limit).chain([router]).collect()
}

/// A route for each rule, then one for everything. What an application says of itself is taken away before the proxy
/// adds who it is.
fn routes(
    outbound: ServedOutbound<'_>,
    target: &OutboundTarget<'_>,
    traffic: &Traffic<'_>,
) -> RouteConfiguration {
    let rules = target.rules.iter();
    let rules = rules.map(|(_, rule, shares)| ruled(rule, action(shares, traffic)));
    let rest = Route {
        r#match: Some(everything()),
        action: Some(Action::Route(action(&target.rest, traffic))),
        ..Route::default()
    };
    let mut routes: Vec<_> = rules.chain([rest]).collect();
    for route in &mut routes {
        let limit = traffic.limit.clone();
        let limit = limit.map(|limit| (rate_limit::FILTER.to_owned(), limit));
        route.typed_per_filter_config.extend(limit);
    }
    let retries = retry::of_route(&traffic.retries, traffic.protocol);
    let overwrite = HeaderAppendAction::OverwriteIfExistsOrAdd;
    let mut headers = vec![route::header(source::HEADER, traffic.tags, overwrite)];
    if retries.as_ref().is_some_and(|retries| retries.by_method) {
        headers.push(retry::by_method());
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

fn everything() -> RouteMatch {
    RouteMatch {
        path_specifier: Some(PathSpecifier::Prefix("/".to_owned())),
        ..RouteMatch::default()
    }
}

fn action(shares: &[WeightedDestination], traffic: &Traffic<'_>) -> RouteAction {
    let clusters = match shares {
        [only] => ClusterSpecifier::Cluster(only.cluster.to_string()),
        several => ClusterSpecifier::WeightedClusters(WeightedCluster {
            clusters: several
                .iter()
                .map(|share| ClusterWeight {
                    name: share.cluster.to_string(),
                    weight: wire::number(share.weight),
                    ..ClusterWeight::default()
                })
                .collect(),
            ..WeightedCluster::default()
        }),
    };
    let by_backend = HostRewriteSpecifier::AutoHostRewrite(BoolValue { value: true });
    RouteAction {
        cluster_specifier: Some(clusters),
        timeout: Some(traffic.times.request),
        // Not in the listener, whose connections would end when it changes.
        idle_timeout: Some(traffic.times.stream_idle),
        host_rewrite_specifier: traffic.external.then_some(by_backend),
        ..RouteAction::default()
    }
}

/// Finds what Envoy would refuse of a rule: field below it, and reason.
pub(crate) fn fault(rule: &Http) -> Option<(String, String)> {
    let of_path = |one: &path::Type| match one {
        path::Type::Regex(regex) => Some(regex.pattern.clone()),
        path::Type::RewritePrefix(_) => None,
    };
    let of_host = |one: &host::Type| match one {
        host::Type::FromPath(regex) => Some(regex.pattern.clone()),
        host::Type::Value(_) => None,
    };
    let regex = |given: &Given| match &given.matcher_type {
        Some(MatcherType::Regex(pattern)) => Some(pattern.clone()),
        _ => None,
    };
    let matched = rule.r#match.as_ref();
    let modify = rule.modify.as_ref();
    let field = |name: &'static str, pattern: Option<String>| Some((name.to_owned(), pattern?));
    let path = modify.and_then(|modify| modify.path.as_ref()?.r#type.as_ref());
    let host = modify.and_then(|modify| modify.host.as_ref()?.r#type.as_ref());
    let headers = matched.into_iter().flat_map(|matched| &matched.headers);
    let headers = headers
        .filter_map(|(name, value)| Some((format!("match.headers[{name:?}]"), regex(value)?)));
    let mut patterns = [
        field(
            "match.path",
            matched.and_then(|one| regex(one.path.as_ref()?)),
        ),
        field(
            "match.method",
            matched.and_then(|one| regex(one.method.as_ref()?)),
        ),
        field("modify.path.regex", path.and_then(of_path)),
        field("modify.host.fromPath", host.and_then(of_host)),
    ]
    .into_iter()
    .flatten()
    .chain(headers);
    patterns.find_map(|(field, pattern)| {
        let reason = re2::check(&pattern).err()?;
        let reason = format!("must be a regular expression of RE2, Envoy's engine: {reason}");
        Some((field, reason))
    })
}

/// The route of a rule.
fn ruled(rule: &Http, mut action: RouteAction) -> Route {
    let modify = rule.modify.clone().unwrap_or_default();
    rewrite(&modify, &mut action);
    let request = modify.request_headers.unwrap_or_default();
    let response = modify.response_headers.unwrap_or_default();
    Route {
        r#match: Some(matching(rule)),
        request_headers_to_add: added(&request),
        request_headers_to_remove: removed(&request),
        response_headers_to_add: added(&response),
        response_headers_to_remove: removed(&response),
        action: Some(Action::Route(action)),
        ..Route::default()
    }
}

fn matching(rule: &Http) -> RouteMatch {
    let Some(given) = &rule.r#match else {
        return everything();
    };
    let path = given
        .path
        .as_ref()
        .and_then(|path| path.matcher_type.as_ref());
    let path = match path {
        None => PathSpecifier::Prefix("/".to_owned()),
        Some(MatcherType::Prefix(path)) => PathSpecifier::Prefix(path.clone()),
        Some(MatcherType::Exact(path)) => PathSpecifier::Path(path.clone()),
        Some(MatcherType::Regex(pattern)) => PathSpecifier::SafeRegex(route_match::regex(pattern)),
    };
    let method = given.method.iter().map(|method| (":method", method));
    let headers = given.headers.iter();
    let headers = headers.map(|(name, value)| (name.as_str(), value));
    RouteMatch {
        path_specifier: Some(path),
        headers: method
            .chain(headers)
            .filter_map(|(name, value)| header(name, value))
            .collect(),
        ..RouteMatch::default()
    }
}

fn header(name: &str, value: &Given) -> Option<HeaderMatcher> {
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

fn rewrite(modify: &Modify, action: &mut RouteAction) {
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
            let of_path = HostRewriteSpecifier::HostRewritePathRegex(replacement(regex));
            action.host_rewrite_specifier = Some(of_path);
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

/// Without those that Envoy refuses.
fn added(headers: &Headers) -> Vec<HeaderValueOption> {
    let added = headers.add.iter().filter(|one| is_allowed(&one.name));
    let added = added.map(|one| {
        let action = if one.append {
            HeaderAppendAction::AppendIfExistsOrAdd
        } else {
            HeaderAppendAction::OverwriteIfExistsOrAdd
        };
        route::header(&one.name, &format::value(&one.value), action)
    });
    added.collect()
}

fn removed(headers: &Headers) -> Vec<String> {
    let removed = headers.remove.iter().filter(|one| is_allowed(&one.name));
    removed.map(|one| one.name.clone()).collect()
}

fn is_allowed(name: &str) -> bool {
    !edits::is_host(name) && edits::header_name(name).is_ok()
}
