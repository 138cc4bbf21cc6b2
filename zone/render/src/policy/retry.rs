//! Translates Retry policies into request retries for routes and connection attempts for TCP chains
//! (policies §4.7, gateway-xds §6.3).
//!
//! Each field comes from the most specific policy that sets it.
//!
//! A request that reached the upstream may have been processed even if its response was lost. So if
//! no policy sets retry conditions ([`Retries::by_method`]), such a request is retried only if its
//! method is safe. Other requests are retried only if they were never sent.

use torii_mesh::Protocol;
use torii_proto::envoy::config::core::v3::HeaderValueOption;
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use torii_proto::envoy::config::route::v3::header_matcher::HeaderMatchSpecifier;
use torii_proto::envoy::config::route::v3::retry_policy::{
    RetryBackOff, RetryHostPredicate, retry_host_predicate,
};
use torii_proto::envoy::config::route::v3::{HeaderMatcher, RetryPolicy};
use torii_proto::envoy::google::protobuf::{Any, Duration};
use torii_proto::envoy::r#type::matcher::v3::StringMatcher;
use torii_proto::envoy::r#type::matcher::v3::string_matcher::MatchPattern;
use torii_proto::kuma::mesh::v1alpha1::retry::conf::{BackOff, Grpc, Http, grpc};
use torii_proto::kuma::mesh::v1alpha1::{HttpMethod, HttpRetryOn, Retry};

use crate::gateway::route;
use crate::policy::duration;
use crate::wire;

/// Retry conditions under which the request was never sent.
const RETRY_ON_UNSENT: &str = "connect-failure,refused-stream";
/// Retry conditions for a policy that lists retriable methods but no conditions.
const RETRY_ON_LISTED_METHODS: &str = "gateway-error,connect-failure,refused-stream";
/// The retry condition that enables the list of retriable status codes.
const RETRY_ON_STATUS_CODES: &str = "retriable-status-codes";

/// Envoy's router adds the conditions in this request header to those of the route, and then
/// removes the header.
const RETRY_ON_HEADER: &str = "x-envoy-retry-on";
/// Read-only HTTP methods.
pub(crate) const SAFE_METHODS: [&str; 3] = ["GET", "HEAD", "OPTIONS"];
/// Additional retry condition for safe methods: connection resets, 502, 503 and 504.
pub(crate) const RETRY_ON_SAFE_METHODS: &str = "gateway-error";
/// A condition that Envoy does not recognize and therefore ignores.
const RETRY_ON_NONE: &str = "none";

/// Maximum number of attempts to select an endpoint that has not been tried yet.
const MAX_HOST_SELECTION_ATTEMPTS: i64 = 5;

/// The retry settings of a route.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Retries {
    pub(crate) policy: RetryPolicy,
    /// Whether no policy sets retry conditions, so that the route relies on [`safe_method_header`].
    pub(crate) by_method: bool,
}

/// Returns the retry settings of a route whose backends all use `protocol`, or `None` if nothing is
/// retried. Unlike in Kuma, HTTP/2 uses the HTTP settings (policies §9.1, 5).
pub(crate) fn for_route(policies: &[&Retry], protocol: Protocol) -> Option<Retries> {
    let confs = policies.iter().filter_map(|spec| spec.conf.as_ref());
    match protocol {
        Protocol::Http | Protocol::Http2 => for_http(
            &confs
                .filter_map(|conf| conf.http.as_ref())
                .collect::<Vec<_>>(),
        ),
        Protocol::Grpc => for_grpc(
            &confs
                .filter_map(|conf| conf.grpc.as_ref())
                .collect::<Vec<_>>(),
        ),
        Protocol::Tcp | Protocol::Kafka => None,
    }
}

/// Returns the header that adds retry conditions to requests with safe methods. It is set once per
/// route configuration.
pub(crate) fn safe_method_header() -> HeaderValueOption {
    // Other methods get an empty value, which Envoy does not add.
    let conditions = format!(
        "%CEL(request.method in ['{}'] ? '{RETRY_ON_SAFE_METHODS}' : '')%",
        SAFE_METHODS.join("', '")
    );
    route::header(
        RETRY_ON_HEADER,
        &conditions,
        HeaderAppendAction::AddIfAbsent,
    )
}

/// Returns the header that overrides [`safe_method_header`] on a route whose policies fully specify
/// its retries.
pub(crate) fn override_header() -> HeaderValueOption {
    route::header(
        RETRY_ON_HEADER,
        RETRY_ON_NONE,
        HeaderAppendAction::OverwriteIfExistsOrAdd,
    )
}

/// Returns the TCP proxy's maximum number of connection attempts, which is at least 1 if set.
pub(crate) fn max_connect_attempts(policies: &[&Retry]) -> Option<u32> {
    let confs = policies.iter().filter_map(|spec| spec.conf.as_ref());
    let mut attempts = confs.filter_map(|conf| Some(conf.tcp.as_ref()?.max_connect_attempts));
    attempts.find(|attempts| *attempts > 0)
}

fn for_http(sections: &[&Http]) -> Option<Retries> {
    let methods = sections
        .iter()
        .map(|http| &http.retriable_methods)
        .find(|methods| !methods.is_empty());
    let mut conditions = sections
        .iter()
        .map(|http| http_conditions(http))
        .enumerate();
    let explicit = conditions.find(|(_, conditions)| !conditions.is_empty());
    let by_method = explicit.is_none() && methods.is_none();
    // Status codes count as conditions, so ignore those of policies less specific than the one that
    // sets the conditions.
    let section_count = explicit.as_ref().map_or(sections.len(), |(n, _)| n + 1);
    let mut retry_on = match explicit {
        Some((_, conditions)) => conditions.join(","),
        None if by_method => RETRY_ON_UNSENT.to_owned(),
        None => RETRY_ON_LISTED_METHODS.to_owned(),
    };
    let statuses = sections
        .iter()
        .take(section_count)
        .map(|http| &http.retriable_status_codes)
        .find(|statuses| !statuses.is_empty());
    if statuses.is_some() && !retry_on.split(',').any(|on| on == RETRY_ON_STATUS_CODES) {
        retry_on = format!("{retry_on},{RETRY_ON_STATUS_CODES}");
    }
    let settings = sections.iter().map(|http| RetrySettings {
        retries: http.num_retries,
        per_try_timeout: http.per_try_timeout,
        back_off: http.back_off,
    });
    Some(Retries {
        by_method,
        policy: RetryPolicy {
            retriable_status_codes: statuses.cloned().unwrap_or_default(),
            retriable_request_headers: methods
                .into_iter()
                .flatten()
                .map(|method| method_matcher(*method))
                .collect(),
            ..build_retry_policy(settings, retry_on)?
        },
    })
}

/// Returns the retry conditions of an `http` section, using Envoy's names.
fn http_conditions(http: &Http) -> Vec<String> {
    let conditions = http
        .retry_on
        .iter()
        .filter_map(|on| HttpRetryOn::try_from(*on).ok());
    conditions
        .map(|on| match on {
            HttpRetryOn::All5xx => "5xx".to_owned(),
            other => to_kebab_case(other.as_str_name()),
        })
        .collect()
}

/// Returns the retry settings for gRPC.
///
/// Every gRPC call is a POST. The gRPC conditions cover only statuses that the service returns, so
/// the conditions for unsent requests are always added.
fn for_grpc(sections: &[&Grpc]) -> Option<Retries> {
    let grpc_conditions = |grpc: &&Grpc| {
        let conditions = grpc
            .retry_on
            .iter()
            .filter_map(|on| grpc::RetryOn::try_from(*on).ok());
        let conditions: Vec<_> = conditions
            .map(|on| to_kebab_case(on.as_str_name()))
            .collect();
        (!conditions.is_empty()).then(|| format!("{},{RETRY_ON_UNSENT}", conditions.join(",")))
    };
    let retry_on = sections.iter().find_map(grpc_conditions);
    let settings = sections.iter().map(|grpc| RetrySettings {
        retries: grpc.num_retries,
        per_try_timeout: grpc.per_try_timeout,
        back_off: grpc.back_off,
    });
    Some(Retries {
        by_method: retry_on.is_none(),
        policy: build_retry_policy(
            settings,
            retry_on.unwrap_or_else(|| RETRY_ON_UNSENT.to_owned()),
        )?,
    })
}

/// Settings shared by the `http` and `grpc` sections.
struct RetrySettings {
    retries: Option<u32>,
    per_try_timeout: Option<prost_types::Duration>,
    back_off: Option<BackOff>,
}

/// Builds the retry policy. Returns `None` if there are no sections, or if the first section that
/// sets the number of retries sets it to 0.
fn build_retry_policy(
    sections: impl Iterator<Item = RetrySettings>,
    retry_on: String,
) -> Option<RetryPolicy> {
    let sections: Vec<RetrySettings> = sections.collect();
    let retries = sections.iter().find_map(|section| section.retries);
    if sections.is_empty() || retries == Some(0) {
        return None;
    }
    let per_try_timeout = sections
        .iter()
        .find_map(|section| duration::to_envoy(section.per_try_timeout?));
    Some(RetryPolicy {
        retry_on,
        num_retries: retries.and_then(wire::uint32),
        per_try_timeout: per_try_timeout
            .filter(|per_try_timeout| *per_try_timeout != duration::ZERO),
        retry_back_off: sections
            .iter()
            .find_map(|section| back_off(section.back_off.as_ref()?)),
        // Otherwise, with two endpoints, half of the retries would go to the one that just failed.
        retry_host_predicate: vec![previous_hosts_predicate()],
        host_selection_retry_max_attempts: MAX_HOST_SELECTION_ATTEMPTS,
        ..RetryPolicy::default()
    })
}

/// Returns the predicate that skips endpoints that the request has already tried.
fn previous_hosts_predicate() -> RetryHostPredicate {
    RetryHostPredicate {
        name: "envoy.retry_host_predicates.previous_hosts".to_owned(),
        config_type: Some(retry_host_predicate::ConfigType::TypedConfig(Any {
            // The message has no fields.
            type_url: "type.googleapis.com/envoy.extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate".to_owned(),
            value: Vec::new(),
        })),
    }
}

/// Converts an enum name to Envoy's hyphenated form.
fn to_kebab_case(name: &str) -> String {
    name.replace('_', "-")
}

/// Builds the matcher of a retriable method. An unknown method is kept and matches nothing, because
/// an empty list would mean all methods.
fn method_matcher(method: i32) -> HeaderMatcher {
    let name = HttpMethod::try_from(method).map_or_else(
        |_| method.to_string(),
        |method| method.as_str_name().to_owned(),
    );
    HeaderMatcher {
        name: ":method".to_owned(),
        header_match_specifier: Some(HeaderMatchSpecifier::StringMatch(StringMatcher {
            match_pattern: Some(MatchPattern::Exact(name)),
            ..StringMatcher::default()
        })),
        ..HeaderMatcher::default()
    }
}

/// Converts a backoff. Returns `None` without a base interval, which Envoy requires. A maximum
/// below the base is raised to the base.
fn back_off(spec: &BackOff) -> Option<RetryBackOff> {
    let base = duration::positive(spec.base_interval)?;
    let max = duration::positive(spec.max_interval).map(|max: Duration| {
        if (max.seconds, max.nanos) < (base.seconds, base.nanos) {
            base
        } else {
            max
        }
    });
    Some(RetryBackOff {
        base_interval: Some(base),
        max_interval: max,
    })
}

#[cfg(test)]
mod tests;
