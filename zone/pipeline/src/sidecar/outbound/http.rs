//! Renders the HTTP connection manager of an outbound, with inline routes (mesh-traffic §2.3,
//! policies §4.9).

use torii_ir::{OutboundHostRewrite, OutboundPathRewrite, OutboundRule, StringMatch, TrafficPolicy};
use torii_index::Protocol;
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use torii_proto::envoy::config::core::v3::{HttpProtocolOptions, RuntimeFractionalPercent};
use torii_proto::envoy::config::route::v3::redirect_action::PathRewriteSpecifier;
use torii_proto::envoy::config::route::v3::route::Action;
use torii_proto::envoy::config::route::v3::route_action::{
    ClusterSpecifier, HostRewriteSpecifier, RequestMirrorPolicy,
};
use torii_proto::envoy::config::route::v3::route_match::PathSpecifier;
use torii_proto::envoy::config::route::v3::weighted_cluster::ClusterWeight;
use torii_proto::envoy::config::route::v3::{
    DirectResponseAction, RedirectAction, Route, RouteAction, RouteConfiguration, RouteMatch, VirtualHost, WeightedCluster,
};
use torii_proto::envoy::extensions::filters::http::grpc_stats::v3::FilterConfig as GrpcStats;
use torii_proto::envoy::extensions::filters::http::router::v3::Router;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::{
    RouteSpecifier, UpgradeConfig,
};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_filter::ConfigType;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpConnectionManager, HttpFilter,
};
use torii_proto::envoy::google::protobuf::{Any, BoolValue};
use torii_proto::envoy::r#type::matcher::v3::RegexMatchAndSubstitute;
use torii_translate::outbound::ServedOutbound;
use torii_translate::outbound::{OutboundTarget, TargetRule, WeightedDestination};

use crate::sidecar::inbound::source;
use crate::sidecar::outbound::settings::OutboundSettings;
use torii_render::filters::rate_limit;
use torii_render::gateway::redirect;
use torii_render::http::{MAX_HEADER_COUNT, MAX_HEADERS_KIB, address_as_host, http1_options};
use torii_render::policy::{access_log, load_balancer, retry, tracing};
use torii_render::route_match;
use torii_render::{fractional_percent, header, stats, unsent, wire};

/// Builds the HTTP connection manager. Enables WebSocket upgrades as gateways do (choices §1).
pub(crate) fn manager(
    outbound: ServedOutbound<'_>,
    target: &OutboundTarget<'_>,
    settings: &OutboundSettings<'_>,
) -> HttpConnectionManager {
    HttpConnectionManager {
        stat_prefix: stats::name(outbound.service),
        common_http_protocol_options: Some(HttpProtocolOptions {
            idle_timeout: Some(wire::duration(settings.traffic.http_idle.value)),
            max_headers_count: wire::uint32(MAX_HEADER_COUNT),
            ..HttpProtocolOptions::default()
        }),
        // Kuma matches the rules of a MeshHTTPRoute against the normalized path.
        normalize_path: target
            .normalizes_path()
            .then_some(BoolValue { value: true }),
        request_headers_timeout: wire::timeout(settings.traffic.request_headers.as_ref()),
        max_request_headers_kb: wire::uint32(MAX_HEADERS_KIB),
        http_protocol_options: Some(http1_options(address_as_host(outbound.address))),
        access_log: settings.logs.iter().map(access_log::logger).collect(),
        tracing: settings.tracing.as_ref().map(tracing::tracing),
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
    let limit = (settings.external || settings.limit.is_some()).then(rate_limit::filter);
    let router = filter("envoy.filters.http.router", wire::any(&Router::default()));
    stats.into_iter().chain(limit).chain([router]).collect()
}

/// Builds one route per rule, followed by a catch-all route for the default destinations. The proxy
/// overwrites any tags header from the application with its own tags.
fn routes(
    outbound: ServedOutbound<'_>,
    target: &OutboundTarget<'_>,
    settings: &OutboundSettings<'_>,
) -> RouteConfiguration {
    let rules = target.rules.iter().enumerate().map(|(index, rule)| Route {
        name: access_log::required_route_name(&settings.logs, index),
        ..rule_route(rule, settings)
    });
    let catch_all = (!target.default_destinations.is_empty()).then(|| Route {
        r#match: Some(match_all()),
        action: Some(Action::Route(route_action(
            &target.default_destinations,
            &settings.traffic.requests,
            settings,
        ))),
        ..Route::default()
    });
    let mut routes: Vec<_> = rules.chain(catch_all).collect();
    for route in &mut routes {
        let limit = settings.limit.as_ref().map(rate_limit::config);
        let limit = limit.map(|limit| (rate_limit::FILTER.to_owned(), wire::any(&limit)));
        route.typed_per_filter_config.extend(limit);
    }
    let overwrite = HeaderAppendAction::OverwriteIfExistsOrAdd;
    let tags = header::option(source::HEADER, settings.tags_header, overwrite);
    let retry = settings.traffic.requests.retry.as_ref();
    let mut host = VirtualHost {
        name: outbound.service.to_owned(),
        domains: vec!["*".to_owned()],
        routes,
        retry_policy: retry.map(retry::policy),
        ..VirtualHost::default()
    };
    if retry.is_some_and(|retry| retry.safe_methods) {
        retry::retry_safe_methods(&mut host);
    }
    RouteConfiguration {
        name: format!("outbound:{}", outbound.service),
        virtual_hosts: vec![host],
        request_headers_to_add: vec![tags],
        response_headers_to_remove: vec![unsent::HEADER.to_owned()],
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
    traffic: &TrafficPolicy,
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
        timeout: wire::timeout(traffic.request_timeout.as_ref()),
        // Set on the route, because changing it on the listener would drain connections.
        idle_timeout: wire::timeout(traffic.stream_idle_timeout.as_ref()),
        hash_policy: load_balancer::hash_policies(traffic.hash.as_ref()),
        host_rewrite_specifier: settings.external.then_some(auto_rewrite),
        ..RouteAction::default()
    }
}

fn rule_route(target: &TargetRule, settings: &OutboundSettings<'_>) -> Route {
    let rule = &target.rule;
    let action = match &rule.redirect {
        Some(spec) => Action::Redirect(RedirectAction {
            path_rewrite_specifier: rule.path_rewrite.as_ref().map(|rewrite| match rewrite {
                OutboundPathRewrite::Prefix(prefix) => {
                    PathRewriteSpecifier::PrefixRewrite(prefix.clone())
                }
                OutboundPathRewrite::Regex {
                    pattern,
                    substitution,
                } => PathRewriteSpecifier::RegexRewrite(replacement(pattern, substitution)),
            }),
            ..redirect::action(spec)
        }),
        None if target.destinations.is_empty() => Action::DirectResponse(DirectResponseAction {
            status: 500,
            ..DirectResponseAction::default()
        }),
        None => Action::Route(rule_action(target, settings)),
    };
    let mut request_headers = header::options(&rule.request.values);
    let retries_safe_methods = |traffic: &TrafficPolicy| {
        traffic
            .retry
            .as_ref()
            .is_some_and(|retry| retry.safe_methods)
    };
    if retries_safe_methods(&settings.traffic.requests)
        && !target.traffic.as_ref().is_none_or(retries_safe_methods)
    {
        request_headers.push(retry::override_header());
    }
    Route {
        r#match: Some(rule_match(rule)),
        request_headers_to_add: request_headers,
        request_headers_to_remove: rule.request.remove.clone(),
        response_headers_to_add: header::options(&rule.response.values),
        response_headers_to_remove: rule.response.remove.clone(),
        action: Some(action),
        ..Route::default()
    }
}

fn rule_action(target: &TargetRule, settings: &OutboundSettings<'_>) -> RouteAction {
    let rule = &target.rule;
    let traffic = target
        .traffic
        .as_ref()
        .unwrap_or(&settings.traffic.requests);
    let mut action = route_action(&target.destinations, traffic, settings);
    if traffic.retry != settings.traffic.requests.retry {
        // An empty policy overrides the virtual host's policy and disables retries.
        action.retry_policy = Some(
            traffic
                .retry
                .as_ref()
                .map(retry::policy)
                .unwrap_or_default(),
        );
    }
    let mirrors = target
        .mirrors
        .iter()
        .map(|(destination, share)| RequestMirrorPolicy {
            cluster: destination.cluster.to_string(),
            runtime_fraction: Some(RuntimeFractionalPercent {
                default_value: Some(fractional_percent::from_percentage(*share)),
                ..RuntimeFractionalPercent::default()
            }),
            ..RequestMirrorPolicy::default()
        });
    action.request_mirror_policies = mirrors.collect();
    match &rule.path_rewrite {
        Some(OutboundPathRewrite::Prefix(prefix)) => action.prefix_rewrite.clone_from(prefix),
        Some(OutboundPathRewrite::Regex {
            pattern,
            substitution,
        }) => {
            action.regex_rewrite = Some(replacement(pattern, substitution));
        }
        None => {}
    }
    if let Some(rewrite) = &rule.host_rewrite {
        action.host_rewrite_specifier = Some(match rewrite {
            OutboundHostRewrite::Literal(host) => {
                HostRewriteSpecifier::HostRewriteLiteral(host.clone())
            }
            OutboundHostRewrite::FromPath {
                pattern,
                substitution,
            } => HostRewriteSpecifier::HostRewritePathRegex(replacement(pattern, substitution)),
        });
    }
    action
}

fn rule_match(rule: &OutboundRule) -> RouteMatch {
    let path = match &rule.path {
        None => PathSpecifier::Prefix("/".to_owned()),
        Some(StringMatch::Prefix(path)) => PathSpecifier::Prefix(path.clone()),
        Some(StringMatch::Exact(path)) => PathSpecifier::Path(path.clone()),
        Some(StringMatch::Regex(pattern)) => PathSpecifier::SafeRegex(route_match::regex(pattern)),
    };
    let method = rule.method.iter();
    let method =
        method.map(|method| route_match::header_matcher(":method", &method.clone().into()));
    let headers = rule
        .headers
        .iter()
        .map(|header| route_match::header_matcher(&header.name, &header.value));
    RouteMatch {
        path_specifier: Some(path),
        headers: method.chain(headers).collect(),
        query_parameters: route_match::query_matchers(&rule.query),
        ..RouteMatch::default()
    }
}

fn replacement(pattern: &str, substitution: &str) -> RegexMatchAndSubstitute {
    RegexMatchAndSubstitute {
        pattern: Some(route_match::regex(pattern)),
        substitution: substitution.to_owned(),
    }
}
