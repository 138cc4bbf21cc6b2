//! Selects one method for each request, and runs only its filters (decision 053).

use torii_ir::edge::{AddressRule, Authentication, AuthenticationMethod, KeyLocation};
use torii_ir::{HttpPolicies, ValueMatch};
use torii_proto::envoy::config::common::mutation_rules::v3::HeaderMutation as Mutation;
use torii_proto::envoy::config::common::mutation_rules::v3::header_mutation::Action;
use torii_proto::envoy::config::core::v3::TypedExtensionConfig;
use torii_proto::envoy::config::route::v3::HeaderMatcher;
use torii_proto::envoy::extensions::filters::http::header_mutation::v3::{
    HeaderMutation, Mutations,
};
use torii_proto::envoy::extensions::matching::common_inputs::network::v3::SourceIpInput;
use torii_proto::envoy::extensions::matching::input_matchers::ip::v3::Ip;
use torii_proto::envoy::google::protobuf::Any;
use torii_proto::envoy::xds::r#type::matcher::v3::Matcher;
use torii_proto::envoy::xds::r#type::matcher::v3::matcher::OnMatch;
use torii_proto::envoy::xds::r#type::matcher::v3::matcher::matcher_list::Predicate;
use torii_proto::envoy::xds::r#type::matcher::v3::string_matcher::MatchPattern;

use super::{CREDENTIAL_HEADER, METHOD_HEADER, filters, scripts};
use crate::slot::{composite, responses, shared};
use crate::{route_match, wire};

/// Returns the configuration of the composite filter that selects. It must run before any policy can
/// answer, so that no log has a credential from the query.
pub(in crate::slot) fn selection(policies: &HttpPolicies) -> Option<Any> {
    if !policies.selects_credential() {
        return None;
    }
    let select = |methods: &[AuthenticationMethod], default: Option<&AuthenticationMethod>| {
        composite::execute_all(vec![scripts::select(
            methods,
            default,
            &policies.credential_locations,
        )])
    };
    let Some(policy) = &policies.authentication else {
        return Some(composite::unconditional(select(&[], None)));
    };
    let mut matcher = match policy.addresses() {
        Some(rule) => composite::first_match([(is_from(rule), select(&[], None))]),
        None => Matcher::default(),
    };
    matcher.on_no_match = Some(select(&policy.methods, policy.default_method()).into());
    Some(composite::per_route(matcher))
}

/// Matches the requests that the login leaves to another method.
pub(super) fn without_login(policy: &Authentication) -> Vec<HeaderMatcher> {
    if !policy.selects {
        return Vec::new();
    }
    vec![HeaderMatcher {
        invert_match: true,
        ..route_match::header_matcher(METHOD_HEADER, &ValueMatch::Exact("oidc".to_owned()))
    }]
}

/// Returns the action that verifies the selected credential. No case admits by the header alone.
pub(super) fn check(policy: &Authentication) -> OnMatch {
    let cases = policy.methods.iter().map(|method| {
        let is_selected = match method {
            AuthenticationMethod::Addresses(rule) => is_from(rule),
            _ => composite::request_header(
                METHOD_HEADER,
                MatchPattern::Exact(method.name().to_owned()),
            ),
        };
        let mut chain = filters(method, true);
        if matches!(method, AuthenticationMethod::Basic(_)) {
            // It waits for the agent, which removes the password itself.
            chain.insert(0, removal(Vec::new()));
        } else if method.forwards_credential() {
            chain.push(removal(Vec::new()));
        } else {
            chain.push(removal(method.locations()));
        }
        (is_selected, composite::execute_all(chain))
    });
    shared::nested(Matcher {
        on_no_match: Some(composite::execute(&responses::abort(500)).into()),
        ..composite::first_match(cases)
    })
}

fn is_from(rule: &AddressRule) -> Predicate {
    let ranges = Ip {
        cidr_ranges: wire::cidr_ranges(&rule.allow),
        stat_prefix: "authentication".to_owned(),
    };
    composite::custom(&SourceIpInput::default(), &ranges)
}

/// Removes the headers of the selection and those in `locations`, by which a rate limit may have counted.
fn removal(locations: Vec<KeyLocation>) -> TypedExtensionConfig {
    let mut names = vec![METHOD_HEADER.to_owned(), CREDENTIAL_HEADER.to_owned()];
    for location in locations {
        if let KeyLocation::Header(name) = location {
            names.push(name);
        }
    }
    let removals = names.into_iter().map(|name| Mutation {
        action: Some(Action::Remove(name)),
    });
    let filter = HeaderMutation {
        mutations: Some(Mutations {
            request_mutations: removals.collect(),
            ..Mutations::default()
        }),
        ..HeaderMutation::default()
    };
    wire::extension("headers", &filter)
}
