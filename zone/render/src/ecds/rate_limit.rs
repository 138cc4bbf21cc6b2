//! Counters of each RateLimit's requests: filters of the listener, a few of them, whose configurations come by themselves.

use std::collections::BTreeMap;
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use torii_mesh::GatewayGroupView;
use torii_proto::envoy::config::core::v3::TypedExtensionConfig;
use torii_proto::envoy::config::route::v3::RateLimit as Question;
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
use torii_resource::kinds::RateLimit;
use torii_resource::policy::Policy;

use crate::policy::rate_limit::{self, FILTER, POLICY};
use crate::resource::XdsResource;
use crate::wire;

/// Filters of each listener that count. Another number would replace every listener. When Envoy refuses a listener it prints
/// all of it before the reason, and ends after 4 KiB: with eight filters nobody is told the reason.
const FILTERS: usize = 4;
/// Key in a route's metadata, beside that of its policy, for the name of its bucket.
pub(super) const BUCKET: &str = "bucket";
/// Buckets of one RateLimit: more routes than Envoy could hold. Envoy makes them as they are asked for.
const MOST_BUCKETS: u32 = 1_000_000;

/// The RateLimits of a class of gateways, each with the filter that counts for it.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct RateLimitFilters {
    /// By name of the policy.
    counted: BTreeMap<String, Counted>,
    /// The configurations of all filters.
    parts: Vec<Arc<XdsResource>>,
}

/// A policy for which a filter counts.
#[derive(Debug, PartialEq)]
struct Counted {
    filter: usize,
    /// Configuration that its routes have for the filter: without this they are somebody else's.
    per_route: Any,
}

impl RateLimitFilters {
    /// For the policies that limit listeners of these gateways, whether a route is limited by them or not: a new route
    /// changes nothing here.
    pub(crate) fn new(shape: &GatewayGroupView) -> Self {
        let mut policies: BTreeMap<&str, &Policy<RateLimit>> = BTreeMap::new();
        for listener in &shape.listeners {
            let candidates = listener.policies.of::<RateLimit>();
            policies.extend(
                candidates
                    .iter()
                    .map(|one| (&*one.policy.key.name, one.policy)),
            );
        }
        let mut policies: Vec<_> = policies.into_iter().collect();
        // A new one takes no other's place.
        policies.sort_by_key(|(name, policy)| (policy.created, *name));
        let mut filters = [const { Vec::new() }; FILTERS];
        let mut counted = BTreeMap::new();
        for (name, policy) in policies {
            let Ok(Some(limit)) = rate_limit::limit(&policy.spec) else {
                continue;
            };
            let Some(filter) = choose(&filters, name, &limit) else {
                continue;
            };
            let per_route = wire::any(&limit);
            counted.insert(name.to_owned(), Counted { filter, per_route });
            filters[filter].push((name, limit));
        }
        let parts = filters.iter().enumerate();
        let parts = parts.map(|(filter, limits)| Arc::new(part(filter, limits)));
        Self {
            counted,
            parts: parts.collect(),
        }
    }

    /// Whether no route can be limited.
    pub(super) fn is_empty(&self) -> bool {
        self.counted.is_empty()
    }

    /// The configurations of all filters.
    pub(super) fn parts(&self) -> &[Arc<XdsResource>] {
        &self.parts
    }

    /// The filter that counts for a route with this policy and configuration; none: the route does it itself.
    pub(super) fn filter(&self, policy: &str, per_route: &Any) -> Option<String> {
        let counted = self.counted.get(policy)?;
        (counted.per_route == *per_route).then(|| filter_name(counted.filter))
    }
}

/// Names of all filters that count, in their order.
pub(super) fn filter_names() -> impl Iterator<Item = String> {
    (0..FILTERS).map(filter_name)
}

/// Whether an HTTP filter is one of them.
pub(crate) fn is_counter(filter: &str) -> bool {
    filter_names().any(|name| name == filter)
}

fn filter_name(filter: usize) -> String {
    format!("rate-limit-{}", filter + 1)
}

/// A filter for a policy. One of its own, so that no change of another one empties its buckets. When there are more policies
/// than filters, one with the same answer: a filter has only one.
fn choose(
    filters: &[Vec<(&str, LocalRateLimit)>; FILTERS],
    name: &str,
    limit: &LocalRateLimit,
) -> Option<usize> {
    // The name alone says where the search begins: who leaves frees a place, and the others mostly stay.
    let first = usize::try_from(xxh3_64(name.as_bytes()) % FILTERS as u64).unwrap_or_default();
    let mut all = (0..FILTERS).map(|n| (first + n) % FILTERS);
    let own = all.clone().find(|filter| filters[*filter].is_empty());
    own.or_else(|| {
        all.find(|filter| {
            let (_, other) = &filters[*filter][0];
            let other = LocalRateLimit {
                token_bucket: limit.token_bucket,
                ..other.clone()
            };
            other == *limit
        })
    })
}

/// The configuration of a filter: for each policy a bucket of each name that a route has.
fn part(filter: usize, limits: &[(&str, LocalRateLimit)]) -> XdsResource {
    let descriptors = limits.iter().map(|(name, limit)| LocalRateLimitDescriptor {
        entries: vec![entry(POLICY, name), entry(BUCKET, "")],
        token_bucket: limit.token_bucket,
        ..LocalRateLimitDescriptor::default()
    });
    let config = match limits.first() {
        Some((_, limit)) => LocalRateLimit {
            descriptors: descriptors.collect(),
            // For requests that nobody limits.
            token_bucket: Some(TokenBucket {
                max_tokens: u32::MAX,
                tokens_per_fill: wire::number(u32::MAX),
                fill_interval: wire::millis(1_000),
            }),
            always_consume_default_token_bucket: Some(BoolValue { value: false }),
            max_dynamic_descriptors: wire::number(MOST_BUCKETS),
            rate_limits: vec![Question {
                actions: vec![of_route(POLICY), of_route(BUCKET)],
                ..Question::default()
            }],
            ..limit.clone()
        },
        None => LocalRateLimit {
            stat_prefix: "rate_limit".to_owned(),
            ..LocalRateLimit::default()
        },
    };
    let name = filter_name(filter);
    let config = TypedExtensionConfig {
        name: name.clone(),
        typed_config: Some(wire::any(&config)),
    };
    XdsResource::new(name, &config)
}

/// An empty value is any.
fn entry(key: &str, value: &str) -> Entry {
    Entry {
        key: key.to_owned(),
        value: value.to_owned(),
    }
}

/// Action that takes what the metadata of a request's route says under this key.
fn of_route(key: &str) -> Action {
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
