//! Applies the locality awareness of MeshLoadBalancingStrategy to endpoints (targetref §4.10). It
//! overrides the Mesh's `routing.localityAwareLoadBalancing`.

use std::collections::BTreeMap;

use torii_index::{OutboundView, UpstreamView};
use torii_ir::{self as ir, Balancer, DiagnosticLocation, Diagnostics, NoEndpointsReason};
use torii_resource::kinds::MeshLoadBalancingStrategy;
use torii_resource::kinds::mesh_load_balancing_strategy::{
    CrossZoneFailover, FailoverZoneSelection, LocalZoneAffinity,
    MeshLoadBalancingStrategyConf as Conf,
};
use torii_resource::tags::Tags;
use torii_resource::targetref::{Destination, TargetKind};

use super::mesh::{self, MergedStrategy};
use super::mesh::{groups, has_affinity};
use crate::policy::mesh::{percentage, sources};
use crate::upstream::policies::PolicySource;

/// Kuma's default, with which traffic moves when fewer than half of the endpoints are healthy.
const DEFAULT_OVERPROVISIONING: u32 = 200;
/// The largest priority that Envoy accepts.
const MAX_PRIORITY: u32 = 128;
const NO_ZONE_ADMITTED: &str = "no ready endpoint in this zone, and the MeshLoadBalancingStrategy admits no zone that has one: add a rule to localityAwareness.crossZone.failover";

/// Returns whether other zones get traffic only when the local one is unhealthy.
fn prefers_local_zone(conf: &Conf) -> bool {
    groups(conf).is_some()
        || !conf
            .locality_awareness
            .as_ref()
            .is_some_and(|locality| locality.disabled)
}

/// Returns whether the local zone is preferred for a destination with this strategy, so that retries
/// must move to other zones. `by_mesh` is whether the Mesh prefers it.
pub(crate) fn needs_zone_failover(
    strategy: Option<&MergedStrategy<'_>>,
    destination: Destination<'_>,
    by_mesh: bool,
) -> bool {
    match (strategy, destination) {
        (Some(strategy), _) => prefers_local_zone(&strategy.conf),
        (None, Destination::Resource { kind, .. }) => {
            by_mesh || kind == TargetKind::MeshMultiZoneService
        }
        (None, _) => by_mesh,
    }
}

/// Orders the endpoints of a gateway's or sidecar's cluster, and removes those in zones that the
/// policies do not admit.
pub(crate) fn apply_localities(
    endpoints: &mut ir::Endpoints,
    view: &UpstreamView,
    destination: &Tags,
    source: PolicySource<'_>,
    report: &mut Diagnostics,
) {
    let Some(merged) = source
        .matched()
        .to::<MeshLoadBalancingStrategy>(view.destination(destination), &[])
    else {
        return;
    };
    let proxy = source.proxy_tags();
    apply(
        &merged,
        endpoints,
        view,
        &proxy,
        view.mesh.uses_zone_egress(),
    );
    if !matches!(source, PolicySource::Egress(_)) {
        report_missing_tags(&merged, &proxy, report);
    }
    let balancer = match &merged.conf.load_balancer {
        Some(choice) => mesh::balancer(choice),
        None => source.balancer().cloned(),
    };
    if let Some(localities) = &mut endpoints.localities {
        // These algorithms never select a locality without a weight, so there would be no failover.
        let is_hashing = matches!(
            balancer,
            Some(Balancer::RingHash { .. } | Balancer::Maglev { .. })
        );
        localities.weighs_zones = is_hashing && has_affinity(&merged.conf);
    }
}

/// Warns about the affinity tags that a proxy does not have. Kuma would look at its labels next.
fn report_missing_tags(merged: &MergedStrategy<'_>, proxy: &[&Tags], report: &mut Diagnostics) {
    let local = groups(&merged.conf).and_then(|locality| locality.local_zone.as_ref());
    for key in local
        .iter()
        .flat_map(|local| &local.affinity_tags)
        .map(|tag| &tag.key)
    {
        if proxy.iter().all(|tags| !tags.contains_key(key)) {
            let reason = format!(
                "'{key}' has no effect on a proxy without that tag, even if its Dataplane has such a label: add the tag"
            );
            report_affinity(merged, reason, report);
        }
    }
}

/// Warns about the affinity tags for a Kubernetes Service, whose endpoints have no tags.
pub(crate) fn report_untagged_endpoints(
    view: &UpstreamView,
    destination: &Tags,
    source: PolicySource<'_>,
    report: &mut Diagnostics,
) {
    let merged = source
        .matched()
        .to::<MeshLoadBalancingStrategy>(view.destination(destination), &[]);
    if let Some(merged) = merged.filter(|merged| has_affinity(&merged.conf)) {
        let reason = "has no effect on a backend of kind Service, whose endpoints have no tags: use a backend of kind MeshService";
        report_affinity(&merged, reason.to_owned(), report);
    }
}

fn report_affinity(merged: &MergedStrategy<'_>, reason: String, report: &mut Diagnostics) {
    let origin = merged.origin("localityAwareness.localZone.affinityTags");
    let location = DiagnosticLocation {
        xds_name: "all clusters",
        resource: &origin.policy.key,
    };
    report.note(location, origin.field, reason);
}

/// Orders and filters the endpoints of a zone egress in other zones. It serves all clients, so only
/// the policies that target the whole mesh apply.
pub fn apply_localities_at_egress(
    endpoints: &mut ir::Endpoints,
    client: &OutboundView,
    destination: &Tags,
) {
    let matched = client
        .matched
        .filter(|policy| policy.target.kind == TargetKind::Mesh);
    if let Some(merged) =
        matched.to::<MeshLoadBalancingStrategy>(client.upstreams.destination(destination), &[])
    {
        apply(&merged, endpoints, &client.upstreams, &[], false);
    }
}

/// `through_egress` is whether other zones are reached through a zone egress, which then chooses
/// between them.
fn apply(
    merged: &MergedStrategy<'_>,
    endpoints: &mut ir::Endpoints,
    view: &UpstreamView,
    proxy: &[&Tags],
    through_egress: bool,
) {
    let own_zone = &*view.zone;
    let is_preferred = prefers_local_zone(&merged.conf) && !own_zone.is_empty();
    endpoints.preferred_zone = is_preferred.then(|| view.zone.clone());
    let Some(locality) = groups(&merged.conf) else {
        return;
    };
    let cross_zone = locality.cross_zone.clone().unwrap_or_default();
    let mut priorities = BTreeMap::new();
    endpoints.endpoints.retain(|endpoint| {
        let Some(zone) = endpoint
            .zone()
            .filter(|zone| is_preferred && *zone != own_zone)
        else {
            return true;
        };
        let priority = if through_egress {
            priority(&cross_zone, own_zone, None).map(|_| 1)
        } else {
            priority(&cross_zone, own_zone, Some(zone))
        };
        priorities.extend(priority.map(|priority| (zone.to_owned(), priority)));
        priority.is_some()
    });
    if endpoints.endpoints.is_empty() {
        endpoints.no_endpoints.get_or_insert(NoEndpointsReason {
            reason: NO_ZONE_ADMITTED,
        });
    }
    endpoints.localities = Some(ir::Localities {
        sources: sources(merged, "localityAwareness"),
        affinities: locality
            .local_zone
            .iter()
            .flat_map(|local| affinities(local, proxy))
            .collect(),
        priorities,
        weighs_zones: false,
        overprovisioning: overprovisioning(&cross_zone),
    });
}

/// Returns the position, from 1, of the first rule that admits traffic from the zone `from` to the
/// zone `to`, or to some zone if `to` is `None`.
fn priority(cross_zone: &CrossZoneFailover, from: &str, to: Option<&str>) -> Option<u32> {
    let contains = |zones: &[String], zone: &str| zones.iter().any(|listed| listed == zone);
    let (_, position) = cross_zone.failover.iter().zip(1..).find(|(rule, _)| {
        let is_admitted = match rule.to.selection {
            FailoverZoneSelection::None => false,
            FailoverZoneSelection::Any => true,
            FailoverZoneSelection::Only => to.is_none_or(|to| contains(&rule.to.zones, to)),
            FailoverZoneSelection::AnyExcept => to.is_none_or(|to| !contains(&rule.to.zones, to)),
        };
        is_admitted
            && rule
                .from
                .as_ref()
                .is_none_or(|sources| contains(&sources.zones, from))
    })?;
    Some(MAX_PRIORITY.min(position))
}

/// Returns the groups for the affinity tags that the proxy has.
fn affinities(local: &LocalZoneAffinity, proxy: &[&Tags]) -> impl Iterator<Item = ir::Affinity> {
    local.weights().filter_map(|(key, weight)| {
        Some(ir::Affinity {
            key: key.to_owned(),
            value: proxy.iter().filter_map(|tags| tags.get(key)).min()?.clone(),
            weight: weight.max(1).try_into().ok()?,
        })
    })
}

/// Returns the factor with which traffic starts to move at the threshold. As in Kuma, it is rounded
/// down to a multiple of 100, so every threshold above 50% acts like 100%.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the value is positive, and the cast saturates"
)]
fn overprovisioning(cross_zone: &CrossZoneFailover) -> u32 {
    let threshold = percentage(
        cross_zone
            .failover_threshold
            .as_ref()
            .map(|threshold| &threshold.percentage),
    );
    let factor = |percent: f64| ((100.0 / percent.max(0.01)) as u32).saturating_mul(100);
    threshold
        .filter(|percent| *percent > 0.0)
        .map_or(DEFAULT_OVERPROVISIONING, factor)
}
