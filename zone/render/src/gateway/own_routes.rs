//! The routes that a virtual host has before those of its users: ACME challenges, the health endpoint,
//! the refusal of ambiguous paths, and the paths of logins.

use torii_ir::edge::{Challenge, PathGuard};
use torii_ir::{self as ir, HealthCondition, HttpPolicies, ValueMatch};
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use torii_proto::envoy::config::core::v3::substitution_format_string::Format;
use torii_proto::envoy::config::core::v3::{CelExpressionConfig, SubstitutionFormatString};
use torii_proto::envoy::config::route::v3::route::Action;
use torii_proto::envoy::config::route::v3::route_action::ClusterSpecifier;
use torii_proto::envoy::config::route::v3::route_match::PathSpecifier;
use torii_proto::envoy::config::route::v3::{
    DirectResponseAction, HeaderMatcher, Route, RouteAction, RouteMatch,
};
use torii_proto::envoy::extensions::formatter::cel::v3::Cel;

use crate::{filter_config, header, route_match, slot, wire};

pub(super) fn for_host(table: &str, host: &ir::VirtualHost) -> impl Iterator<Item = Route> {
    let challenges = host
        .challenges
        .iter()
        .map(|(name, pending)| challenge(host, name, pending));
    // The login filter answers. Without these, the code would go to the backend of a broader route.
    let logins = host
        .login_paths()
        .into_iter()
        .map(|(path, policies)| Route {
            name: "login".to_owned(),
            r#match: Some(RouteMatch {
                path_specifier: Some(PathSpecifier::Path(path.to_owned())),
                ..RouteMatch::default()
            }),
            action: Some(Action::DirectResponse(DirectResponseAction {
                status: 404,
                ..DirectResponseAction::default()
            })),
            typed_per_filter_config: slot::login_configs(&policies, host).into_iter().collect(),
            ..Route::default()
        });
    let health = host.health.iter().flat_map(move |endpoint| {
        let hostnames = endpoint.by_specificity().into_iter();
        hostnames.map(move |(name, condition)| health(table, host, endpoint, name, condition))
    });
    let guards = host.guards.paths.iter();
    let refusals = guards.map(|guard| ambiguous_path(host, guard));
    challenges
        .chain(health)
        .chain(refusals)
        .chain(ambiguous_method(host))
        .chain(logins)
}

/// The expression has no literal start, so each table of a path prefix and each list of a matcher tree
/// repeats this route.
fn ambiguous_path(host: &ir::VirtualHost, guard: &PathGuard) -> Route {
    let path = PathSpecifier::SafeRegex(route_match::regex(&guard.pattern));
    let mut route = without_policies(host, &host.domain, path);
    if let (Some(matcher), Some(except)) = (&mut route.r#match, &guard.except) {
        matcher.headers.push(HeaderMatcher {
            invert_match: true,
            ..route_match::header_matcher(":path", &ValueMatch::Regex(except.clone()))
        });
    }
    Route {
        name: PathGuard::ROUTE.to_owned(),
        action: Some(Action::DirectResponse(DirectResponseAction {
            status: PathGuard::STATUS.into(),
            body: wire::inline(&format!("{}\n", PathGuard::REASON)),
            ..DirectResponseAction::default()
        })),
        ..route
    }
}

/// Returns the route that refuses methods with lowercase letters, if the method decides whether a request
/// is checked. Many frameworks convert the method to uppercase.
fn ambiguous_method(host: &ir::VirtualHost) -> Option<Route> {
    host.routes.iter().find(|route| {
        route.matcher.method.is_some() && (!route.checks().is_empty() || route.rule.denies())
    })?;
    let mut route = without_policies(host, &host.domain, PathSpecifier::Prefix("/".to_owned()));
    let lowercase = ValueMatch::Regex(".*[a-z].*".to_owned());
    let headers = &mut route.r#match.as_mut()?.headers;
    headers.push(route_match::header_matcher(":method", &lowercase));
    Some(Route {
        name: "ambiguous-method".to_owned(),
        action: Some(Action::DirectResponse(DirectResponseAction {
            status: PathGuard::STATUS.into(),
            body: wire::inline("the method must be in uppercase\n"),
            ..DirectResponseAction::default()
        })),
        ..route
    })
}

/// Returns the route that has none of the host's policies, for the requests to `path` that are for
/// the hostname or wildcard `name`.
fn without_policies(host: &ir::VirtualHost, name: &str, path: PathSpecifier) -> Route {
    Route {
        r#match: Some(RouteMatch {
            path_specifier: Some(path),
            headers: (host.domain != name)
                .then(|| authority(name))
                .into_iter()
                .collect(),
            ..RouteMatch::default()
        }),
        typed_per_filter_config: slot::configs(&HttpPolicies::none(), &host.policies, &host.domain)
            .into_iter()
            .collect(),
        ..Route::default()
    }
}

fn authority(name: &str) -> HeaderMatcher {
    let pattern = format!("(?i){}(:[0-9]+)?", escape(name).replace('*', ".+"));
    route_match::header_matcher(":authority", &ValueMatch::Regex(pattern))
}

fn escape(text: &str) -> String {
    text.replace('.', "\\.")
}

fn health(
    table: &str,
    host: &ir::VirtualHost,
    endpoint: &ir::HealthEndpoint,
    name: &str,
    condition: &HealthCondition,
) -> Route {
    let path = PathSpecifier::Path(endpoint.path.to_string());
    let mut route = Route {
        name: ir::HealthEndpoint::ROUTE.to_owned(),
        response_headers_to_add: vec![header::option(
            "cache-control",
            "no-store",
            HeaderAppendAction::OverwriteIfExistsOrAdd,
        )],
        // The response if the filter does not give one. Envoy adds the headers to a filter's response
        // only if the route has a cluster, and answers 503 because this one does not exist.
        action: Some(Action::Route(RouteAction {
            cluster_specifier: Some(ClusterSpecifier::Cluster(
                ir::name::UNRESOLVED_CLUSTER.to_owned(),
            )),
            ..RouteAction::default()
        })),
        ..without_policies(host, name, path)
    };
    if let (HealthCondition::Requires(rules), false) = (condition, endpoint.is_drained) {
        let (filter, config) = slot::health::config(rules, endpoint.min_healthy_percent);
        let slot = (slot::health::slot(table), filter_config::enabled());
        route
            .typed_per_filter_config
            .extend([slot, (filter, config)]);
    }
    route
}

/// Answers with the token from the path and the account's thumbprint. The token's alphabet keeps the
/// response free of markup.
fn challenge(host: &ir::VirtualHost, name: &str, challenge: &Challenge) -> Route {
    let path = route_match::regex(&format!("{}[A-Za-z0-9_-]+", escape(Challenge::PATH)));
    let with_split = Cel {
        cel_config: Some(CelExpressionConfig {
            enable_string_functions: true,
            ..CelExpressionConfig::default()
        }),
    };
    let body = format!(
        "%CEL(request.url_path.split('/')[3])%.{}",
        challenge.thumbprint
    );
    Route {
        name: "acme-challenge".to_owned(),
        action: Some(Action::DirectResponse(DirectResponseAction {
            status: 200,
            body_format: Some(SubstitutionFormatString {
                format: wire::inline(&body).map(Format::TextFormatSource),
                formatters: vec![wire::extension("envoy.formatter.cel", &with_split)],
                ..SubstitutionFormatString::default()
            }),
            ..DirectResponseAction::default()
        })),
        ..without_policies(host, name, PathSpecifier::SafeRegex(path))
    }
}
