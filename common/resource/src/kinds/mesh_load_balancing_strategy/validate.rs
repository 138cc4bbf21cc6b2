//! Validates the items of a MeshLoadBalancingStrategy.

use super::{
    CrossZoneFailover, FailoverZoneSelection, HashPolicyInput, HashPolicySpec,
    LoadBalancerAlgorithm, LoadBalancerChoice, LocalZoneAffinity,
    MeshLoadBalancingStrategyConf as Conf,
};
use crate::json_kind::IntOrString;
use crate::targetref::{TargetItem, TargetKind};
use crate::validation::{
    FieldChecker, MAX_ENDPOINT_DRAWS, MUST_BE_A_NUMBER, MUST_BE_DEFINED, MUST_BE_POSITIVE,
    MUST_NOT_BE_EMPTY,
};

/// The largest sizes in Kuma's schema.
const MAX_RING_SIZE: i64 = 8_000_000;
const MAX_TABLE_SIZE: i64 = 5_000_011;

/// Applies Kuma's rules to an item of `to`, in a policy whose top-level kind is `top`.
pub(super) fn item(item: &TargetItem<Conf>, top: TargetKind, checker: &mut FieldChecker<'_>) {
    let target = &item.target_ref;
    let conf = &item.default;
    let is_gateway = top == TargetKind::MeshGateway;
    let kinds = &[
        TargetKind::Mesh,
        TargetKind::MeshService,
        TargetKind::Service,
        TargetKind::MeshMultiZoneService,
        TargetKind::MeshHTTPRoute,
    ];
    let allows_balancer = matches!(target.kind, TargetKind::Mesh | TargetKind::Service);
    if is_gateway && conf.load_balancer.is_some() && !allows_balancer {
        let reason = format!(
            "value '{}' is not supported, only Mesh is allowed if loadBalancer is set",
            target.kind
        );
        checker.reject("targetRef.kind", reason);
    } else {
        let kinds = &kinds[..kinds.len() - usize::from(is_gateway)];
        checker.target("targetRef", target, kinds);
    }
    let checker = &mut checker.at("default");
    hash_policies("hashPolicies", conf.hash_policies.iter().flatten(), checker);
    if target.kind == TargetKind::MeshHTTPRoute {
        let reason = "field is not allowed when targetRef.kind is MeshHTTPRoute, only hashPolicies is supported";
        checker.reject_if(conf.load_balancer.is_some(), "loadBalancer", reason);
        checker.reject_if(
            conf.locality_awareness.is_some(),
            "localityAwareness",
            reason,
        );
        return;
    }
    if let Some(balancer) = &conf.load_balancer {
        load_balancer(balancer, conf.hash_policies.is_some(), checker);
    }
    let Some(locality) = &conf.locality_awareness else {
        return;
    };
    if let Some(affinity) = &locality.local_zone {
        local_zone(affinity, &mut checker.at("localityAwareness.localZone"));
    }
    if let Some(failover) = &locality.cross_zone {
        let checker = &mut checker.at("localityAwareness.crossZone");
        let is_local = target.kind == TargetKind::MeshService
            && (!target.section_name.is_empty() || !target.labels.is_empty());
        checker.reject_if(
            is_local,
            "",
            "must not be set: MeshService traffic is local",
        );
        cross_zone(failover, checker);
    }
}

fn load_balancer(
    balancer: &LoadBalancerChoice,
    has_hash_policies: bool,
    checker: &mut FieldChecker<'_>,
) {
    if let Some((path, policies)) = balancer.hash_policies() {
        hash_policies(path, policies, checker);
    }
    let duplicate = "hashPolicies already specified in the root level";
    if let Some(settings) = &balancer.least_request {
        let mut checker = checker.at("loadBalancer.leastRequest");
        checker.range("choiceCount", settings.choice_count, 2, u32::MAX.into());
        if balancer.algorithm == LoadBalancerAlgorithm::LeastRequest {
            let bias = settings
                .active_request_bias
                .as_ref()
                .map(IntOrString::to_f64);
            checker.reject_if(bias == Some(None), "activeRequestBias", MUST_BE_A_NUMBER);
            let is_negative = bias.flatten().is_some_and(|bias| bias < 0.0);
            checker.reject_if(
                is_negative,
                "activeRequestBias",
                "must be greater or equal then: 0",
            );
        }
    }
    if let Some(settings) = &balancer.ring_hash {
        let mut checker = checker.at("loadBalancer.ringHash");
        checker.range("minRingSize", settings.min_ring_size, 1, MAX_RING_SIZE);
        checker.range("maxRingSize", settings.max_ring_size, 1, MAX_RING_SIZE);
        checker.reject_if(
            has_hash_policies && settings.hash_policies.is_some(),
            "hashPolicies",
            duplicate,
        );
    }
    if let Some(settings) = &balancer.maglev {
        let mut checker = checker.at("loadBalancer.maglev");
        checker.range("tableSize", settings.table_size, 1, MAX_TABLE_SIZE);
        checker.reject_if(
            has_hash_policies && settings.hash_policies.is_some(),
            "hashPolicies",
            duplicate,
        );
    }
}

fn hash_policies<'a>(
    field: &str,
    policies: impl IntoIterator<Item = &'a HashPolicySpec>,
    checker: &mut FieldChecker<'_>,
) {
    checker.each(field, policies, |policy, checker| {
        let (field, is_set) = match policy.input {
            HashPolicyInput::Header => ("header", policy.header.is_some()),
            HashPolicyInput::Cookie => ("cookie", policy.cookie.is_some()),
            HashPolicyInput::Connection | HashPolicyInput::SourceIp => {
                ("connection", policy.connection.is_some())
            }
            HashPolicyInput::QueryParameter => ("queryParameter", policy.query_parameter.is_some()),
            HashPolicyInput::FilterState => ("filterState", policy.filter_state.is_some()),
        };
        checker.reject_if(!is_set, field, MUST_BE_DEFINED);
        if policy.input == HashPolicyInput::Cookie {
            let cookie = policy.cookie.as_ref();
            let path = cookie.and_then(|cookie| cookie.path.as_deref());
            checker.reject_if(
                path.is_some_and(|path| !path.starts_with('/')),
                "cookie.path",
                "must be an absolute path",
            );
        }
    });
}

fn local_zone(affinity: &LocalZoneAffinity, checker: &mut FieldChecker<'_>) {
    let tags = &affinity.affinity_tags;
    checker.each("affinityTags", tags, |tag, checker| {
        checker.reject_if(tag.key.is_empty(), "key", MUST_NOT_BE_EMPTY);
        checker.positive("weight", tag.weight);
    });
    let weighted = tags.iter().filter(|tag| tag.weight.is_some()).count();
    let is_mixed = weighted != 0 && weighted != tags.len();
    checker.reject_if(
        is_mixed,
        "affinityTags",
        "all or none affinity tags should have weight",
    );
}

fn cross_zone(cross_zone: &CrossZoneFailover, checker: &mut FieldChecker<'_>) {
    checker.each("failover", &cross_zone.failover, |rule, checker| {
        if let Some(from) = &rule.from {
            checker.reject_if(from.zones.is_empty(), "from.zones", MUST_NOT_BE_EMPTY);
            checker.each("from.zones", &from.zones, |zone, checker| {
                checker.reject_if(zone.is_empty(), "", MUST_NOT_BE_EMPTY)
            });
        }
        let selection = rule.to.selection;
        let needs_zones = matches!(
            selection,
            FailoverZoneSelection::Only | FailoverZoneSelection::AnyExcept
        );
        let not = if needs_zones { "not " } else { "" };
        let reason = format_args!("must {not}be empty when type is {selection:?}");
        checker.reject_if(needs_zones == rule.to.zones.is_empty(), "to.zones", reason);
    });
    if let Some(threshold) = &cross_zone.failover_threshold {
        let field = "failoverThreshold.percentage";
        checker.percentage(field, Some(&threshold.percentage));
        checker.reject_if(
            threshold.percentage.to_f64() == Some(0.0),
            field,
            MUST_BE_POSITIVE,
        );
    }
}

/// Rejects the values that Envoy would reject, or that exceed Torii's limits.
pub(super) fn usable(conf: &Conf, checker: &mut FieldChecker<'_>) {
    let balancer = conf.load_balancer.as_ref();
    let lists = conf
        .hash_policies
        .as_deref()
        .map(|policies| ("hashPolicies", policies));
    for (field, policies) in lists
        .into_iter()
        .chain(balancer.and_then(LoadBalancerChoice::hash_policies))
    {
        checker.each(field, policies, usable_hash_policy);
    }
    let choices = balancer.and_then(|balancer| balancer.least_request.as_ref()?.choice_count);
    checker.reject_if(
        choices.is_some_and(|count| i64::from(count) > MAX_ENDPOINT_DRAWS),
        "loadBalancer.leastRequest.choiceCount",
        format_args!("must be at most {MAX_ENDPOINT_DRAWS}"),
    );
    if let Some(ring) = balancer.and_then(|balancer| balancer.ring_hash.as_ref()) {
        let is_reversed = ring
            .min_ring_size
            .zip(ring.max_ring_size)
            .is_some_and(|(min, max)| max < min);
        checker.reject_if(
            is_reversed,
            "loadBalancer.ringHash.maxRingSize",
            "must not be less than minRingSize",
        );
    }
    if let Some(size) = balancer.and_then(|balancer| balancer.maglev.as_ref()?.table_size) {
        let is_prime = size > 1 && (2..=size.isqrt()).all(|divisor| !size.is_multiple_of(divisor));
        let reason = format_args!("must be a prime number up to {MAX_TABLE_SIZE}, such as 65537");
        checker.reject_if(
            !is_prime || i64::from(size) > MAX_TABLE_SIZE,
            "loadBalancer.maglev.tableSize",
            reason,
        );
    }
    if let Some(affinity) = conf
        .locality_awareness
        .as_ref()
        .and_then(|locality| locality.local_zone.as_ref())
    {
        let sum = affinity
            .weights()
            .fold(0_u64, |sum, (_, weight)| sum.saturating_add(weight));
        let reason = format_args!(
            "the weights must add up to less than {}: set smaller weights",
            u32::MAX
        );
        checker.reject_if(
            sum >= u32::MAX.into(),
            "localityAwareness.localZone.affinityTags",
            reason,
        );
    }
}

fn usable_hash_policy(policy: &HashPolicySpec, checker: &mut FieldChecker<'_>) {
    for (field, name) in [
        (
            "header.name",
            policy.header.as_ref().map(|header| &header.name),
        ),
        (
            "cookie.name",
            policy.cookie.as_ref().map(|cookie| &cookie.name),
        ),
        (
            "queryParameter.name",
            policy.query_parameter.as_ref().map(|query| &query.name),
        ),
        (
            "filterState.key",
            policy.filter_state.as_ref().map(|state| &state.key),
        ),
    ] {
        if let Some(name) = name {
            checker.reject_if(name.is_empty(), field, MUST_NOT_BE_EMPTY);
            checker.header_text(field, name);
        }
    }
    if let Some(cookie) = &policy.cookie {
        checker.non_negative_duration("cookie.ttl", cookie.ttl);
        checker.header_text("cookie.path", cookie.path.as_deref().unwrap_or_default());
    }
}

/// Adds the warnings about the hash policies inside `loadBalancer`.
pub(super) fn deprecations(conf: &Conf, checker: &mut FieldChecker<'_>) {
    let Some((field, policies)) = conf
        .load_balancer
        .as_ref()
        .and_then(LoadBalancerChoice::hash_policies)
    else {
        return;
    };
    checker.reject(field, "is deprecated, use 'default.hashPolicies' instead");
    checker.each(field, policies, |policy, checker| {
        let reason = "SourceIP type is deprecated, use Connection instead";
        checker.reject_if(policy.input == HashPolicyInput::SourceIp, "type", reason);
    });
}

/// Rejects a hash table that could use up the memory of another namespace's proxy. The largest ring
/// takes more than 100 MB for each cluster.
pub(super) fn producer(conf: &Conf, checker: &mut FieldChecker<'_>) {
    /// The default size of a Maglev table.
    const MAX_ENTRIES: u32 = 65_537;
    let balancer = conf.load_balancer.as_ref();
    let ring = balancer.and_then(|balancer| balancer.ring_hash.as_ref()?.min_ring_size);
    let table = balancer.and_then(|balancer| balancer.maglev.as_ref()?.table_size);
    let reason =
        "must be at most 65537, because the table uses the memory of other namespaces' proxies";
    checker.reject_if(
        ring > Some(MAX_ENTRIES),
        "loadBalancer.ringHash.minRingSize",
        reason,
    );
    checker.reject_if(
        table > Some(MAX_ENTRIES),
        "loadBalancer.maglev.tableSize",
        reason,
    );
}
