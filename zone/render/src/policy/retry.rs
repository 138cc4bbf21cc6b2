//! Renders retries (gateway-xds §6.3).
//!
//! Envoy's retry conditions cannot depend on the method, so a request header adds the
//! conditions of safe and idempotent methods.

use prost::encoding;

use torii_ir as ir;
use torii_proto::envoy::config::core::v3::HeaderValueOption;
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use torii_proto::envoy::config::route::v3::header_matcher::HeaderMatchSpecifier;
use torii_proto::envoy::config::route::v3::retry_policy::{
    RateLimitedRetryBackOff, ResetHeader, ResetHeaderFormat, RetryBackOff, RetryHostPredicate,
    RetryPriority, retry_host_predicate, retry_priority,
};
use torii_proto::envoy::config::route::v3::{
    HeaderMatcher, RetryPolicy, VirtualCluster, VirtualHost,
};
use torii_proto::envoy::google::protobuf::Any;
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::envoy::r#type::matcher::v3::StringMatcher;
use torii_proto::envoy::r#type::matcher::v3::string_matcher::MatchPattern;

use crate::route_match;
use crate::wire::tag;
use crate::{header, unsent, wire};

/// Envoy's router adds the conditions in this request header to those of the route, and then
/// removes the header.
const RETRY_ON_HEADER: &str = "x-envoy-retry-on";
/// A condition that Envoy does not recognize and therefore ignores.
const RETRY_ON_NONE: &str = "none";
/// The name of the request's virtual cluster. It is empty if there is none.
const VIRTUAL_CLUSTER_NAME: &str = "%VIRTUAL_CLUSTER_NAME%";

/// The condition for requests that were not sent because the connection failed.
const CONNECT_FAILURE: &str = "connect-failure";
/// The condition that enables `retriable_headers`.
const RETRIABLE_HEADERS: &str = "retriable-headers";

/// Maximum number of attempts to select an endpoint that has not been tried yet.
const MAX_HOST_SELECTION_ATTEMPTS: i64 = 5;

/// A condition that a virtual host adds for some methods.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MethodRetry {
    /// [`ir::Retry::RESET_CONDITION`] for idempotent methods.
    Idempotent,
    /// See [`ir::Retry::safe_methods`].
    Safe,
}

impl MethodRetry {
    const ALL: [Self; 2] = [Self::Idempotent, Self::Safe];

    /// Returns the one that gives a route all its conditions for single methods, if there is one.
    pub(crate) fn of(action: &ir::Action) -> Option<Self> {
        let ir::Action::Forward(forward) = action else {
            return None;
        };
        let retry = forward.traffic.retry.as_ref()?;
        match &retry.options.idempotent_retry_on[..] {
            [] => retry.safe_methods.then_some(Self::Safe),
            [only] if only == ir::Retry::RESET_CONDITION => Some(Self::Idempotent),
            _ => None,
        }
    }

    const fn parts(self) -> (&'static [&'static str], &'static str) {
        match self {
            Self::Idempotent => (&ir::Retry::IDEMPOTENT_METHODS, ir::Retry::RESET_CONDITION),
            Self::Safe => (&ir::Retry::SAFE_METHODS, ir::Retry::SAFE_METHOD_CONDITION),
        }
    }

    /// Makes a virtual host add the condition.
    ///
    /// A virtual cluster matches the methods, and its name is the condition. The header copies that
    /// name, which costs less per request than a CEL expression (decision 012).
    pub fn add_to(self, host: &mut VirtualHost) {
        host.virtual_clusters.extend(self.clusters());
        host.request_headers_to_add
            .push(condition_header(VIRTUAL_CLUSTER_NAME));
    }

    /// Returns one virtual cluster per method. Exact matches cost less than one regex.
    fn clusters(self) -> Vec<VirtualCluster> {
        let (methods, condition) = self.parts();
        let clusters = methods.iter().map(|name| VirtualCluster {
            name: condition.to_owned(),
            headers: vec![method(name)],
        });
        clusters.collect()
    }

    /// Returns the header that needs no virtual clusters. Other methods get an empty value, which Envoy does not add.
    fn expression(self) -> HeaderValueOption {
        let (methods, condition) = self.parts();
        let methods = methods.join("', '");
        condition_header(&format!(
            "%CEL(request.method in ['{methods}'] ? '{condition}' : '')%"
        ))
    }

    fn is_in(self, host: &VirtualHost) -> bool {
        host.virtual_clusters.contains(&self.clusters()[0])
            || host.request_headers_to_add.contains(&self.expression())
    }
}

/// Gives a virtual host that a patch adds the [`MethodRetry`] of one of the `existing` hosts.
pub fn inherit_method_retry(host: &mut VirtualHost, existing: &[VirtualHost]) {
    let is_used = |retry: &MethodRetry| existing.iter().any(|other| retry.is_in(other));
    if let Some(retry) = MethodRetry::ALL.into_iter().rfind(is_used) {
        retry.add_to(host);
        release_virtual_clusters(host);
    }
}

/// Replaces the virtual clusters of a [`MethodRetry`] with a CEL expression if a patch has changed
/// the list. A request belongs to only one virtual cluster, so the user's would not get the requests
/// with those methods, and their names would be read as retry conditions.
pub fn release_virtual_clusters(host: &mut VirtualHost) {
    let Some(retry) = MethodRetry::ALL.into_iter().find(|retry| retry.is_in(host)) else {
        return;
    };
    let clusters = retry.clusters();
    if host.virtual_clusters == clusters {
        return;
    }
    host.virtual_clusters
        .retain(|cluster| !clusters.contains(cluster));
    let copy = condition_header(VIRTUAL_CLUSTER_NAME);
    for header in &mut host.request_headers_to_add {
        if *header == copy {
            *header = retry.expression();
        }
    }
}

fn condition_header(format: &str) -> HeaderValueOption {
    header::option(RETRY_ON_HEADER, format, HeaderAppendAction::AddIfAbsent)
}

fn method(name: &str) -> HeaderMatcher {
    HeaderMatcher {
        name: ":method".to_owned(),
        header_match_specifier: Some(HeaderMatchSpecifier::StringMatch(StringMatcher {
            match_pattern: Some(MatchPattern::Exact(name.to_owned())),
            ..StringMatcher::default()
        })),
        ..HeaderMatcher::default()
    }
}

/// Returns the header that overrides a [`MethodRetry`] on a route whose policies fully specify
/// its retries.
pub fn override_header() -> HeaderValueOption {
    header::option(
        RETRY_ON_HEADER,
        RETRY_ON_NONE,
        HeaderAppendAction::OverwriteIfExistsOrAdd,
    )
}

/// Returns the header that adds the conditions for idempotent methods, if there are any. It takes the
/// place of [`override_header`].
pub(crate) fn idempotent_header(retry: &ir::Retry) -> Option<HeaderValueOption> {
    let conditions = &retry.options.idempotent_retry_on;
    if conditions.is_empty() {
        return None;
    }
    let value = format!(
        "%CEL(request.method in ['{}'] ? '{}' : '{RETRY_ON_NONE}')%",
        ir::Retry::IDEMPOTENT_METHODS.join("', '"),
        conditions.join(",")
    );
    Some(header::option(
        RETRY_ON_HEADER,
        &value,
        HeaderAppendAction::OverwriteIfExistsOrAdd,
    ))
}

/// Builds the retry policy of a route or virtual host.
pub fn policy(retry: &ir::Retry) -> RetryPolicy {
    let options = &retry.options;
    let mut retry_on: Vec<&str> = retry.retry_on.iter().map(String::as_str).collect();
    let unsent = retry_on.contains(&CONNECT_FAILURE).then(unsent::matcher);
    let response_headers = options.response_headers.iter().map(header_matcher);
    let retriable_headers: Vec<_> = response_headers.chain(unsent).collect();
    if !retriable_headers.is_empty() && !retry_on.contains(&RETRIABLE_HEADERS) {
        retry_on.push(RETRIABLE_HEADERS);
    }
    let methods = retry.methods.iter().map(|name| method(name));
    let request_headers = options.request_headers.iter().map(header_matcher);
    let attempts = options.host_selection_attempts;
    RetryPolicy {
        retry_on: retry_on.join(","),
        retriable_headers,
        retry_priority: attempts_per_priority(retry).map(previous_priorities),
        num_retries: retry.retries.and_then(wire::uint32),
        per_try_timeout: retry.per_try_timeout.map(wire::duration),
        retry_back_off: retry.back_off.map(|back_off| RetryBackOff {
            base_interval: Some(wire::duration(back_off.base)),
            max_interval: back_off.max.map(wire::duration),
        }),
        rate_limited_retry_back_off: options
            .rate_limited_back_off
            .as_ref()
            .map(rate_limited_back_off),
        retriable_status_codes: retry.status_codes.clone(),
        retriable_request_headers: methods.chain(request_headers).collect(),
        retry_host_predicate: host_predicates(options.host_selection.as_ref()),
        host_selection_retry_max_attempts: attempts.map_or(MAX_HOST_SELECTION_ATTEMPTS, i64::from),
        ..RetryPolicy::default()
    }
}

fn header_matcher(header: &ir::HeaderMatch) -> HeaderMatcher {
    route_match::header_matcher(&header.name, &header.value)
}

fn rate_limited_back_off(back_off: &ir::RateLimitedBackOff) -> RateLimitedRetryBackOff {
    let headers = back_off.reset_headers.iter().map(|header| ResetHeader {
        name: header.name.clone(),
        format: if header.is_timestamp {
            ResetHeaderFormat::UnixTimestamp as i32
        } else {
            ResetHeaderFormat::Seconds as i32
        },
    });
    RateLimitedRetryBackOff {
        reset_headers: headers.collect(),
        max_interval: back_off.max.map(wire::duration),
    }
}

/// Returns the predicates that skip endpoints. By default they skip those that the request has
/// already tried. Otherwise, with two endpoints, half of the retries would go to the one that just
/// failed.
fn host_predicates(selection: Option<&ir::HostSelection>) -> Vec<RetryHostPredicate> {
    let predicate = |name: &str, message: &str, value| RetryHostPredicate {
        name: format!("envoy.retry_host_predicates.{name}"),
        config_type: Some(retry_host_predicate::ConfigType::TypedConfig(Any {
            type_url: format!(
                "type.googleapis.com/envoy.extensions.retry.host.{name}.v3.{message}"
            ),
            value,
        })),
    };
    let previous = selection
        .is_none_or(|selection| selection.omit_previous)
        .then(|| predicate("previous_hosts", "PreviousHostsPredicate", Vec::new()));
    let tag_sets = selection
        .into_iter()
        .flat_map(|selection| &selection.omit_tags);
    let tagged = tag_sets.map(|tags| {
        let fields = tags
            .iter()
            .map(|(key, value)| (key.as_str(), Kind::StringValue(value.clone())));
        let tags = wire::encode_struct(&fields.collect());
        let metadata = wire::encode_map(tag::metadata::FILTER_METADATA, [("envoy.lb", tags)]);
        let mut config = Vec::new();
        wire::append(
            &mut config,
            tag::omit_host_metadata_config::METADATA_MATCH,
            &metadata,
        );
        predicate("omit_host_metadata", "OmitHostMetadataConfig", config)
    });
    previous.into_iter().chain(tagged).collect()
}

/// Returns the number of attempts after which retries move to the next priority, which has the
/// other zones when the local one is preferred. By default, the first retry stays in the local zone,
/// which may have another endpoint, unless it is the only one.
fn attempts_per_priority(retry: &ir::Retry) -> Option<u32> {
    match &retry.options.host_selection {
        Some(selection) => selection.attempts_per_priority,
        // Envoy creates the plugin for every request, even for a cluster with one priority.
        None => retry
            .zone_failover
            .then(|| retry.retries.unwrap_or(1).min(2)),
    }
}

/// Returns the plugin that moves retries to the next priority.
fn previous_priorities(attempts_per_priority: u32) -> RetryPriority {
    let mut value = Vec::new();
    encoding::uint32::encode(
        tag::previous_priorities_config::UPDATE_FREQUENCY,
        &attempts_per_priority,
        &mut value,
    );
    RetryPriority {
        name: "envoy.retry_priorities.previous_priorities".to_owned(),
        config_type: Some(retry_priority::ConfigType::TypedConfig(Any {
            type_url: "type.googleapis.com/envoy.extensions.retry.priority.previous_priorities.v3.PreviousPrioritiesConfig".to_owned(),
            value,
        })),
    }
}
