//! The routes that a virtual host has before those of its users: ACME challenges, and the paths of
//! logins.

use torii_ir::edge::Challenge;
use torii_ir::{self as ir, HttpPolicies, ValueMatch};
use torii_proto::envoy::config::core::v3::substitution_format_string::Format;
use torii_proto::envoy::config::core::v3::{CelExpressionConfig, SubstitutionFormatString};
use torii_proto::envoy::config::route::v3::route::Action;
use torii_proto::envoy::config::route::v3::route_match::PathSpecifier;
use torii_proto::envoy::config::route::v3::{DirectResponseAction, Route, RouteMatch};
use torii_proto::envoy::extensions::formatter::cel::v3::Cel;

use crate::{route_match, slot, wire};

pub(super) fn for_host(host: &ir::VirtualHost) -> impl Iterator<Item = Route> {
    let challenges = host
        .challenges
        .iter()
        .map(|(name, own)| challenge(host, name, own));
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
            typed_per_filter_config: slot::configs(policies, &host.policies)
                .into_iter()
                .collect(),
            ..Route::default()
        });
    challenges.chain(logins)
}

/// Answers with the token from the path and the account's thumbprint. The token's alphabet keeps the
/// response free of markup.
fn challenge(host: &ir::VirtualHost, name: &str, challenge: &Challenge) -> Route {
    let escape = |text: &str| text.replace('.', "\\.");
    let path = route_match::regex(&format!("{}[A-Za-z0-9_-]+", escape(Challenge::PATH)));
    let is_for_name = ValueMatch::Regex(format!("(?i){}(:[0-9]+)?", escape(name)));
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
        r#match: Some(RouteMatch {
            path_specifier: Some(PathSpecifier::SafeRegex(path)),
            headers: (host.domain != name)
                .then(|| route_match::header_matcher(":authority", &is_for_name))
                .into_iter()
                .collect(),
            ..RouteMatch::default()
        }),
        action: Some(Action::DirectResponse(DirectResponseAction {
            status: 200,
            body_format: Some(SubstitutionFormatString {
                format: wire::inline(&body).map(Format::TextFormatSource),
                formatters: vec![wire::extension("envoy.formatter.cel", &with_split)],
                ..SubstitutionFormatString::default()
            }),
            ..DirectResponseAction::default()
        })),
        typed_per_filter_config: slot::configs(&HttpPolicies::none(), &host.policies)
            .into_iter()
            .collect(),
        ..Route::default()
    }
}
