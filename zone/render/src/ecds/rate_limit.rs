//! Assigns RateLimit policies to a fixed set of HTTP filters whose configurations are delivered
//! over ECDS.

use std::collections::BTreeMap;
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use torii_ir as ir;
use torii_proto::envoy::config::core::v3::TypedExtensionConfig;
use torii_proto::envoy::config::route::v3::RateLimit as RateLimitActions;
use torii_proto::envoy::config::route::v3::rate_limit::Action;
use torii_proto::envoy::config::route::v3::rate_limit::action::meta_data::Source;
use torii_proto::envoy::config::route::v3::rate_limit::action::{ActionSpecifier, MetaData};
use torii_proto::envoy::extensions::common::ratelimit::v3::LocalRateLimitDescriptor;
use torii_proto::envoy::extensions::common::ratelimit::v3::rate_limit_descriptor::Entry;
use torii_proto::envoy::extensions::filters::http::local_ratelimit::v3::LocalRateLimit;
use torii_proto::envoy::google::protobuf::{Any, BoolValue};
use torii_proto::envoy::r#type::metadata::v3::MetadataKey;
use torii_proto::envoy::r#type::metadata::v3::metadata_key::PathSegment;
use torii_proto::envoy::r#type::metadata::v3::metadata_key::path_segment::Segment;
use torii_proto::envoy::r#type::v3::TokenBucket;

use crate::filters::rate_limit::{self, ECDS_FILTER_COUNT, FILTER, POLICY_KEY, ecds_filter_name};
use crate::resource::XdsResource;
use crate::wire;

/// Route metadata key for the bucket name, next to the key for the policy name.
pub(super) const BUCKET_KEY: &str = "bucket";
/// Maximum number of buckets per RateLimit, which is more routes than Envoy can hold. Envoy creates
/// buckets on demand.
const MAX_BUCKETS: u32 = 1_000_000;

/// The RateLimits of a gateway group, each assigned to a filter.
#[derive(Debug, Default, PartialEq)]
pub struct RateLimitFilters {
    /// Filter assignments by policy name.
    assignments: BTreeMap<String, FilterAssignment>,
    /// ECDS resources of all filters.
    resources: Vec<Arc<XdsResource>>,
}

/// The assignment of a policy to a filter.
#[derive(Debug, PartialEq)]
struct FilterAssignment {
    filter: usize,
    /// The per-route configuration that the policy renders to. Routes with any other configuration
    /// are not converted.
    per_route: Any,
}

impl RateLimitFilters {
    /// Assigns the rate limits of a gateway. They must be ordered oldest first, so that a new one
    /// does not displace an existing one.
    pub fn new(limits: &[ir::RateLimit]) -> Self {
        let mut filters = [const { Vec::new() }; ECDS_FILTER_COUNT];
        let mut assignments = BTreeMap::new();
        for limit in limits {
            let name = &*limit.source.resource.name;
            let limit = rate_limit::config(limit);
            let Some(filter) = choose_filter(&filters, name, &limit) else {
                continue;
            };
            let per_route = wire::any(&limit);
            assignments.insert(name.to_owned(), FilterAssignment { filter, per_route });
            filters[filter].push((name, limit));
        }
        let resources = filters
            .iter()
            .enumerate()
            .map(|(filter, limits)| Arc::new(filter_resource(filter, limits)));
        Self {
            assignments,
            resources: resources.collect(),
        }
    }

    /// Returns `true` if no policy is assigned to a filter.
    pub(super) fn is_empty(&self) -> bool {
        self.assignments.is_empty()
    }

    /// Returns the ECDS resources of all filters.
    pub(super) fn resources(&self) -> &[Arc<XdsResource>] {
        &self.resources
    }

    /// Returns the name of the filter that limits a route with this policy and configuration, or
    /// `None` if the route keeps its own bucket.
    pub(super) fn filter_for_route(&self, policy: &str, per_route: &Any) -> Option<String> {
        let assignment = self.assignments.get(policy)?;
        (assignment.per_route == *per_route).then(|| ecds_filter_name(assignment.filter))
    }
}

/// Chooses a filter for a policy. Prefers an unused filter, so that changes to other policies do
/// not reset its buckets. If all are in use, shares one with the same over-limit response, because
/// a filter has only one such response.
fn choose_filter(
    filters: &[Vec<(&str, LocalRateLimit)>; ECDS_FILTER_COUNT],
    name: &str,
    limit: &LocalRateLimit,
) -> Option<usize> {
    // The starting point depends only on the name, so removing a policy rarely moves the others.
    let first =
        usize::try_from(xxh3_64(name.as_bytes()) % ECDS_FILTER_COUNT as u64).unwrap_or_default();
    let mut candidates = (0..ECDS_FILTER_COUNT).map(|n| (first + n) % ECDS_FILTER_COUNT);
    let unused = candidates
        .clone()
        .find(|filter| filters[*filter].is_empty());
    unused.or_else(|| {
        candidates.find(|filter| {
            let (_, other) = &filters[*filter][0];
            let other = LocalRateLimit {
                token_bucket: limit.token_bucket,
                ..other.clone()
            };
            other == *limit
        })
    })
}

/// Builds the ECDS resource of a filter, with one bucket per policy and bucket name.
fn filter_resource(filter: usize, limits: &[(&str, LocalRateLimit)]) -> XdsResource {
    let descriptors = limits.iter().map(|(name, limit)| LocalRateLimitDescriptor {
        entries: vec![
            descriptor_entry(POLICY_KEY, name),
            descriptor_entry(BUCKET_KEY, ""),
        ],
        token_bucket: limit.token_bucket,
        ..LocalRateLimitDescriptor::default()
    });
    let config = match limits.first() {
        Some((_, limit)) => LocalRateLimit {
            descriptors: descriptors.collect(),
            // The default bucket is for requests that no policy limits.
            token_bucket: Some(TokenBucket {
                max_tokens: u32::MAX,
                tokens_per_fill: wire::uint32(u32::MAX),
                fill_interval: wire::millis(1_000),
            }),
            always_consume_default_token_bucket: Some(BoolValue { value: false }),
            max_dynamic_descriptors: wire::uint32(MAX_BUCKETS),
            rate_limits: vec![RateLimitActions {
                actions: vec![
                    route_metadata_action(POLICY_KEY),
                    route_metadata_action(BUCKET_KEY),
                ],
                ..RateLimitActions::default()
            }],
            ..limit.clone()
        },
        None => LocalRateLimit {
            stat_prefix: "rate_limit".to_owned(),
            ..LocalRateLimit::default()
        },
    };
    let name = ecds_filter_name(filter);
    let config = TypedExtensionConfig {
        name: name.clone(),
        typed_config: Some(wire::any(&config)),
    };
    XdsResource::new(name, &config)
}

/// Builds a descriptor entry. An empty value is a wildcard.
fn descriptor_entry(key: &str, value: &str) -> Entry {
    Entry {
        key: key.to_owned(),
        value: value.to_owned(),
    }
}

/// Builds a rate limit action that reads `key` from the metadata of the request's route.
fn route_metadata_action(key: &str) -> Action {
    let segment = PathSegment {
        segment: Some(Segment::Key(key.to_owned())),
    };
    Action {
        action_specifier: Some(ActionSpecifier::Metadata(MetaData {
            descriptor_key: key.to_owned(),
            metadata_key: Some(MetadataKey {
                key: FILTER.to_owned(),
                path: vec![segment],
            }),
            source: Source::RouteEntry as i32,
            ..MetaData::default()
        })),
    }
}
