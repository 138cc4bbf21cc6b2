//! Translates Retry policies into request retries for routes and connection attempts for TCP chains
//! (policies §4.7, gateway-xds §6.3).
//!
//! Each field comes from the most specific policy that sets it.
//!
//! A request that reached the upstream may have been processed even if its response was lost. So if
//! no policy sets retry conditions, such a request is retried only if its method is safe
//! ([`ir::Retry::safe_methods`]). Other requests are retried only if they were never sent.

use torii_index::Protocol;
use torii_ir::{self as ir, Source, Sourced};
use torii_proto::kuma::mesh::v1alpha1::retry::Conf;
use torii_proto::kuma::mesh::v1alpha1::retry::conf::{BackOff, Grpc, Http, grpc};
use torii_proto::kuma::mesh::v1alpha1::{HttpMethod, HttpRetryOn};
use torii_resource::kinds::Retry;
use torii_resource::policy::Policy;

use crate::policy::{duration, positive_duration, source};

/// Retry conditions under which the request was never sent.
const RETRY_ON_UNSENT: [&str; 2] = ["connect-failure", "refused-stream"];
/// Retry conditions for a policy that lists retriable methods but no conditions.
const RETRY_ON_LISTED_METHODS: [&str; 3] = ["gateway-error", "connect-failure", "refused-stream"];
/// The retry condition that enables the list of retriable status codes.
const RETRY_ON_STATUS_CODES: &str = "retriable-status-codes";

/// Returns the retries of a route whose backends all use `protocol`, or `None` if nothing is
/// retried. `policies` must be ordered from most to least specific. Unlike in Kuma, HTTP/2 uses the
/// HTTP settings (policies §9.1, 5). `zone_failover` is whether a backend prefers the local zone.
pub fn for_route(
    policies: &[&Policy<Retry>],
    protocol: Protocol,
    zone_failover: bool,
) -> Option<ir::Retry> {
    let retry = match protocol {
        Protocol::Http | Protocol::Http2 => {
            let (sections, sources) = sections(policies, "conf.http", |conf| conf.http.as_ref());
            for_http(&sections, sources)
        }
        Protocol::Grpc => {
            let (sections, sources) = sections(policies, "conf.grpc", |conf| conf.grpc.as_ref());
            for_grpc(&sections, sources)
        }
        Protocol::Tcp | Protocol::Kafka => None,
    };
    Some(ir::Retry {
        zone_failover,
        ..retry?
    })
}

/// Returns the TCP proxy's maximum number of connection attempts, which is at least 1 if set.
pub fn max_connect_attempts(policies: &[&Policy<Retry>]) -> Option<Sourced<u32>> {
    policies.iter().find_map(|policy| {
        let value = policy
            .spec
            .conf
            .as_ref()?
            .tcp
            .as_ref()?
            .max_connect_attempts;
        (value > 0).then(|| Sourced {
            value,
            source: Some(source(policy, "conf.tcp.maxConnectAttempts")),
        })
    })
}

/// Returns one section of each policy that has it, and the sources of those sections.
fn sections<'a, S>(
    policies: &[&'a Policy<Retry>],
    field: &'static str,
    section: fn(&Conf) -> Option<&S>,
) -> (Vec<&'a S>, Vec<Source>) {
    let found = policies
        .iter()
        .filter_map(|policy| Some((section(policy.spec.conf.as_ref()?)?, source(policy, field))));
    found.unzip()
}

fn for_http(sections: &[&Http], sources: Vec<Source>) -> Option<ir::Retry> {
    let methods = sections
        .iter()
        .map(|http| &http.retriable_methods)
        .find(|methods| !methods.is_empty());
    let mut conditions = sections
        .iter()
        .map(|http| http_conditions(http))
        .enumerate();
    let explicit = conditions.find(|(_, conditions)| !conditions.is_empty());
    let safe_methods = explicit.is_none() && methods.is_none();
    // Status codes count as conditions, so ignore those of policies less specific than the one that
    // sets the conditions.
    let section_count = explicit.as_ref().map_or(sections.len(), |(n, _)| n + 1);
    let mut retry_on = match explicit {
        Some((_, conditions)) => conditions,
        None if safe_methods => RETRY_ON_UNSENT.map(str::to_owned).into(),
        None => RETRY_ON_LISTED_METHODS.map(str::to_owned).into(),
    };
    let statuses = sections
        .iter()
        .take(section_count)
        .map(|http| &http.retriable_status_codes)
        .find(|statuses| !statuses.is_empty());
    if statuses.is_some() && !retry_on.iter().any(|on| on == RETRY_ON_STATUS_CODES) {
        retry_on.push(RETRY_ON_STATUS_CODES.to_owned());
    }
    let settings = sections.iter().map(|http| RetrySettings {
        retries: http.num_retries,
        per_try_timeout: http.per_try_timeout,
        back_off: http.back_off,
    });
    Some(ir::Retry {
        retry_on,
        safe_methods,
        status_codes: statuses.cloned().unwrap_or_default(),
        methods: methods.into_iter().flatten().map(method_name).collect(),
        ..merge_settings(settings, sources)?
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

/// Returns the retries for gRPC.
///
/// Every gRPC call is a POST. The gRPC conditions cover only statuses that the service returns, so
/// the conditions for unsent requests are always added.
fn for_grpc(sections: &[&Grpc], sources: Vec<Source>) -> Option<ir::Retry> {
    let grpc_conditions = |grpc: &&Grpc| {
        let conditions: Vec<_> = grpc
            .retry_on
            .iter()
            .filter_map(|on| grpc::RetryOn::try_from(*on).ok())
            .map(|on| to_kebab_case(on.as_str_name()))
            .collect();
        (!conditions.is_empty()).then_some(conditions)
    };
    let explicit = sections.iter().find_map(grpc_conditions);
    let settings = sections.iter().map(|grpc| RetrySettings {
        retries: grpc.num_retries,
        per_try_timeout: grpc.per_try_timeout,
        back_off: grpc.back_off,
    });
    let unsent = RETRY_ON_UNSENT.map(str::to_owned);
    Some(ir::Retry {
        safe_methods: explicit.is_none(),
        retry_on: explicit.into_iter().flatten().chain(unsent).collect(),
        ..merge_settings(settings, sources)?
    })
}

/// Settings shared by the `http` and `grpc` sections.
struct RetrySettings {
    retries: Option<u32>,
    per_try_timeout: Option<prost_types::Duration>,
    back_off: Option<BackOff>,
}

/// Merges the shared settings into retries without conditions. Returns `None` if there are no
/// sections, or if the first section that sets the number of retries sets it to 0.
fn merge_settings(
    sections: impl Iterator<Item = RetrySettings>,
    sources: Vec<Source>,
) -> Option<ir::Retry> {
    let sections: Vec<RetrySettings> = sections.collect();
    let retries = sections.iter().find_map(|section| section.retries);
    if sections.is_empty() || retries == Some(0) {
        return None;
    }
    let per_try_timeout = sections
        .iter()
        .find_map(|section| duration(section.per_try_timeout?));
    Some(ir::Retry {
        sources,
        retries,
        retry_on: Vec::new(),
        safe_methods: false,
        zone_failover: false,
        status_codes: Vec::new(),
        methods: Vec::new(),
        per_try_timeout: per_try_timeout.and_then(ir::Duration::nonzero),
        back_off: sections
            .iter()
            .find_map(|section| back_off(section.back_off.as_ref()?)),
        options: ir::RetryOptions::default(),
    })
}

/// Converts an enum name to Envoy's hyphenated form.
fn to_kebab_case(name: &str) -> String {
    name.replace('_', "-")
}

/// Returns the name of a retriable method. An unknown method is kept and matches nothing, because
/// an empty list would mean all methods.
fn method_name(method: &i32) -> String {
    HttpMethod::try_from(*method).map_or_else(
        |_| method.to_string(),
        |method| method.as_str_name().to_owned(),
    )
}

/// Converts a backoff. Returns `None` without a base interval, which Envoy requires. A maximum
/// below the base is raised to the base.
fn back_off(spec: &BackOff) -> Option<ir::BackOff> {
    let base = positive_duration(spec.base_interval)?;
    let max = positive_duration(spec.max_interval).map(|max| max.max(base));
    Some(ir::BackOff { base, max })
}
