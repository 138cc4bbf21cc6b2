//! Gives each route its own instance of a filter that needs a complete configuration, by Envoy's
//! composite filter.

use prost::{Message, Name};

use torii_ir::HttpPolicies;
use torii_proto::envoy::config::core::v3 as envoy_core;
use torii_proto::envoy::extensions::filters::http::composite::v3::{Composite, CompositePerRoute, ExecuteFilterAction, FilterChainConfiguration};
use torii_proto::envoy::google::protobuf::Any;
use torii_proto::envoy::r#type::matcher::v3::HttpRequestHeaderMatchInput;
use torii_proto::envoy::xds::core::v3::TypedExtensionConfig;
use torii_proto::envoy::xds::r#type::matcher::v3::matcher::matcher_list::predicate::single_predicate::Matcher as ValueMatcher;
use torii_proto::envoy::xds::r#type::matcher::v3::matcher::matcher_list::predicate::{MatchType, PredicateList, SinglePredicate};
use torii_proto::envoy::xds::r#type::matcher::v3::matcher::matcher_list::{FieldMatcher, Predicate};
use torii_proto::envoy::xds::r#type::matcher::v3::matcher::on_match::OnMatch as Outcome;
use torii_proto::envoy::xds::r#type::matcher::v3::matcher::{MatcherList, MatcherType, OnMatch};
use torii_proto::envoy::xds::r#type::matcher::v3::string_matcher::MatchPattern;
use torii_proto::envoy::xds::r#type::matcher::v3::{Matcher, StringMatcher};

use super::SlotFilter;
use crate::wire;

/// Describes a composite filter. `config` must return the result of [`always`] or [`unless`].
pub(super) const fn filter(
    name: &'static str,
    restricts: bool,
    config: fn(&HttpPolicies) -> Option<Any>,
) -> SlotFilter {
    SlotFilter {
        name,
        restricts,
        idle: || wire::any(&Composite::default()),
        config,
        // `SkipFilter` logs an error for each request (`findings/envoy-composite-skip-filter-logs-error.sh`).
        off: |_| Some(per_route(Matcher::default())),
    }
}

/// Runs `filter` for every request.
pub(super) fn always<M: Message + Name>(filter: &M) -> Any {
    unconditional(execute(filter))
}

/// Takes `action` for every request.
pub(super) fn unconditional(action: OnMatch) -> Any {
    per_route(Matcher {
        on_no_match: Some(action.into()),
        ..Matcher::default()
    })
}

/// Runs `filters` in order for every request.
pub(super) fn always_all(filters: Vec<envoy_core::TypedExtensionConfig>) -> Any {
    unconditional(execute_all(filters))
}

/// Runs `filters` in order. Only the last may wait for a service or for the body.
pub(super) fn execute_all(mut filters: Vec<envoy_core::TypedExtensionConfig>) -> OnMatch {
    if filters.len() == 1 {
        return action(&ExecuteFilterAction {
            typed_config: filters.pop(),
            ..ExecuteFilterAction::default()
        });
    }
    let execute = ExecuteFilterAction {
        filter_chain: Some(FilterChainConfiguration {
            typed_config: filters,
        }),
        ..ExecuteFilterAction::default()
    };
    action(&execute)
}

/// Runs `filter` for the requests that are not `exempt`.
pub(super) fn unless<M: Message + Name>(exempt: Predicate, filter: &M) -> Any {
    per_route(first_match([(not(exempt), execute(filter))]))
}

pub(super) fn not(predicate: Predicate) -> Predicate {
    Predicate {
        match_type: Some(MatchType::NotMatcher(predicate.into())),
    }
}

pub(super) fn per_route(matcher: Matcher) -> Any {
    wire::any(&CompositePerRoute {
        matcher: Some(matcher),
    })
}

pub(super) fn execute<M: Message + Name>(filter: &M) -> OnMatch {
    action(&ExecuteFilterAction {
        typed_config: Some(wire::extension("filter", filter)),
        ..ExecuteFilterAction::default()
    })
}

fn extension<M: Message + Name>(name: &str, message: &M) -> TypedExtensionConfig {
    TypedExtensionConfig {
        name: name.to_owned(),
        typed_config: Some(wire::any(message)),
    }
}

pub(super) fn action<M: Message + Name>(message: &M) -> OnMatch {
    OnMatch {
        on_match: Some(Outcome::Action(extension("action", message))),
        ..OnMatch::default()
    }
}

/// Builds a matcher from at least one case.
pub(super) fn first_match(cases: impl IntoIterator<Item = (Predicate, OnMatch)>) -> Matcher {
    let matchers = cases.into_iter().map(|(predicate, on_match)| FieldMatcher {
        predicate: Some(predicate),
        on_match: Some(on_match),
    });
    Matcher {
        matcher_type: Some(MatcherType::MatcherList(MatcherList {
            matchers: matchers.collect(),
        })),
        ..Matcher::default()
    }
}

fn single<I: Message + Name>(input: &I, matcher: ValueMatcher) -> Predicate {
    let predicate = SinglePredicate {
        input: Some(extension("input", input)),
        matcher: Some(matcher),
    };
    Predicate {
        match_type: Some(MatchType::SinglePredicate(predicate)),
    }
}

/// Compares an input with a text, ignoring case.
pub(super) fn text<I: Message + Name>(input: &I, pattern: MatchPattern) -> Predicate {
    single(
        input,
        ValueMatcher::ValueMatch(StringMatcher {
            match_pattern: Some(pattern),
            ignore_case: true,
        }),
    )
}

/// Passes an input to a matcher that is an extension.
pub(super) fn custom<I: Message + Name, M: Message + Name>(input: &I, matcher: &M) -> Predicate {
    single(
        input,
        ValueMatcher::CustomMatch(extension("matcher", matcher)),
    )
}

pub(super) fn request_header(name: &str, pattern: MatchPattern) -> Predicate {
    text(
        &HttpRequestHeaderMatchInput {
            header_name: name.to_owned(),
        },
        pattern,
    )
}

/// Joins at least one predicate with [`MatchType::AndMatcher`] or [`MatchType::OrMatcher`]. Envoy
/// rejects a list of only one.
pub(super) fn join(
    operator: fn(PredicateList) -> MatchType,
    mut predicate: Vec<Predicate>,
) -> Predicate {
    match predicate.len() {
        1 => predicate.remove(0),
        _ => Predicate {
            match_type: Some(operator(PredicateList { predicate })),
        },
    }
}
