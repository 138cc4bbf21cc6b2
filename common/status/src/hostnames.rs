//! Derives the table of hostnames by zone from the zones' reports (decision 046).

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use torii_api_types::status::{
    ControlPlaneRole, HostnameInZone, HostnameState, ProblemCode, ProxyState, ReportedProblem,
    ReportedProxy, ReportedZone, Status, ZoneKind,
};
use torii_resource::gateway_api;

/// Returns the state of each hostname in each of `zones`, as a control plane of type `role` knows it.
/// Sorted by hostname and zone.
pub fn hostname_table(zones: &[ReportedZone], role: ControlPlaneRole) -> Vec<HostnameInZone> {
    let mut table: BTreeMap<(&str, &str), HostnameInZone> = BTreeMap::new();
    for zone in zones {
        let is_current = role == ControlPlaneRole::Zone || zone.connected == Some(true);
        for gateway in zone.hostnames.iter().flatten() {
            let mut proxies = zone.proxies.iter();
            let doubt = if !is_current {
                Some("the zone is not connected")
            } else if !proxies
                .any(|proxy| has_configuration(proxy) && gateway.proxies.contains(&proxy.id))
            {
                Some("no proxy of the gateway is known to serve its configuration")
            } else {
                None
            };
            for reported in &gateway.hostnames {
                let health = match doubt {
                    Some(reason) => unknown(reported, zone, reason),
                    None => reported.clone(),
                };
                match table.entry((&reported.hostname, &zone.name)) {
                    Entry::Vacant(entry) => drop(entry.insert(health)),
                    Entry::Occupied(mut entry) if entry.get().state < health.state => {
                        entry.insert(health);
                    }
                    Entry::Occupied(_) => {}
                }
            }
        }
    }
    let known: BTreeMap<_, _> = table
        .iter()
        .map(|((name, _), health)| (*name, health))
        .collect();
    let silent = zones.iter().filter(|zone| zone.hostnames.is_none());
    let guessed: Vec<_> = silent
        .flat_map(|zone| {
            let reason =
                why_not_drainable(zone).unwrap_or("the zone has not reported its hostnames");
            let all = known.iter();
            all.map(move |(name, health)| ((*name, &*zone.name), unknown(health, zone, reason)))
        })
        .collect();
    table.extend(guessed);
    table.into_values().collect()
}

/// Returns an error for each hostname of a global [`hostname_table`] that fails its health checks in
/// one zone, and is not known to pass them in another.
pub(crate) fn without_healthy_zone(table: &[HostnameInZone]) -> Vec<ReportedProblem> {
    let mut problems = Vec::new();
    for row in table.chunk_by(|left, right| left.hostname == right.hostname) {
        if row
            .iter()
            .any(|entry| entry.state == HostnameState::Healthy)
        {
            continue;
        }
        let known = row
            .iter()
            .filter(|entry| entry.state != HostnameState::Unknown);
        let Some(worst) = known.max_by_key(|entry| entry.state) else {
            continue;
        };
        let Some(key) = worst.resources.first() else {
            continue;
        };
        let kind = key.kind.as_str();
        // A wildcard listener often has routes only for the hostnames below it.
        if worst.hostname.starts_with('*')
            && matches!(kind, "Gateway" | "ListenerSet" | "MeshGateway")
        {
            continue;
        }
        let cause = match worst.state {
            HostnameState::Drained => "the zone is drained: run `torii zone undrain`",
            // The reason may name a route that the readers of `key` may not see.
            _ if worst.resources.len() > 1 => "see the table of hostnames",
            _ => worst.reason.as_str(),
        };
        let reason = format!(
            "{} has no healthy zone, so load balancers have nowhere to send its clients; {cause}",
            worst.hostname
        );
        problems.push(ReportedProblem {
            local: gateway_api::is_object_kind(kind)
                && gateway_api::original_name(kind, &key.name) == key.name,
            ..ReportedProblem::error(ProblemCode::NoHealthyZone, reason)
                .about(key)
                .in_zone(&worst.zone)
        });
    }
    problems
}

/// A proxy that waits for an update still serves the previous one.
fn has_configuration(proxy: &ReportedProxy) -> bool {
    let is_updating = proxy.state == ProxyState::Pending && proxy.acknowledged > 0;
    proxy.is_serving() || is_updating && proxy.reason.is_empty()
}

fn unknown(reported: &HostnameInZone, zone: &ReportedZone, reason: &str) -> HostnameInZone {
    HostnameInZone {
        hostname: reported.hostname.clone(),
        zone: zone.name.clone(),
        state: HostnameState::Unknown,
        failover_zones: Vec::new(),
        reason: reason.to_owned(),
        resources: reported.resources.clone(),
    }
}

/// Returns why a zone is known to have no health endpoints, and to ignore a drain.
pub fn why_not_drainable(zone: &ReportedZone) -> Option<&'static str> {
    match zone.kind {
        ZoneKind::Kuma => Some("the zone runs Kuma, which has no health endpoints"),
        ZoneKind::Torii if zone.hostnames.is_none() && !zone.version.is_empty() => {
            Some("the zone runs a version of Torii without health endpoints")
        }
        ZoneKind::Torii | ZoneKind::Unknown => None,
    }
}

/// Returns the hostnames that `zone` may be serving, and that are not healthy in any of the other zones of
/// `table` that `remain` undrained. Draining a zone in which a hostname already fails takes nothing away.
pub fn hostnames_only_in<'a>(
    table: &'a [HostnameInZone],
    zone: &'a ReportedZone,
    remain: impl Fn(&str) -> bool,
) -> Vec<&'a str> {
    // The table has only the worst listener, and a balancer may probe another one.
    let reported = zone.hostnames.iter().flatten();
    let healthy = reported
        .flat_map(|gateway| &gateway.hostnames)
        .filter(|entry| entry.state == HostnameState::Healthy);
    let possible = table.iter().filter(|entry| {
        entry.failover_zones.contains(&zone.name)
            || entry.zone == zone.name && entry.state == HostnameState::Unknown
    });
    let mut lost: BTreeSet<&str> = healthy
        .chain(possible)
        .map(|entry| &*entry.hostname)
        .collect();
    for entry in table {
        if entry.state == HostnameState::Healthy && entry.zone != zone.name && remain(&entry.zone) {
            lost.remove(&*entry.hostname);
        }
    }
    lost.into_iter().collect()
}

/// Returns the references to the backends that requests would lose if `drained` were drained. Either
/// another zone reaches them only there, or they fail in all zones to which its clients would move.
pub fn backends_only_in<'a>(
    table: &[HostnameInZone],
    zones: &'a [ReportedZone],
    drained: &ReportedZone,
    remain: impl Fn(&str) -> bool,
) -> Vec<&'a str> {
    let stays = |zone: &str| zone != drained.name && remain(zone);
    let mut healthy = BTreeMap::<&str, BTreeSet<&str>>::new();
    for entry in table {
        if entry.state == HostnameState::Healthy {
            healthy
                .entry(&entry.hostname)
                .or_default()
                .insert(&entry.zone);
        }
    }
    let mut lost = BTreeSet::new();
    for backend in zones.iter().flat_map(|zone| &zone.remote_backends) {
        let is_lost = if backend.zones.is_empty() {
            let Some(serving) = healthy.get(backend.hostname.as_str()) else {
                continue;
            };
            let works_in = |zone: &ReportedZone| {
                serving.contains(zone.name.as_str()) && !zone.remote_backends.contains(backend)
            };
            works_in(drained) && !zones.iter().any(|zone| stays(&zone.name) && works_in(zone))
        } else {
            backend.zones.contains(&drained.name)
                && !backend.zones.iter().map(String::as_str).any(stays)
        };
        if is_lost {
            lost.insert(backend.reference.as_str());
        }
    }
    lost.into_iter().collect()
}

/// Names the other drained zones in the problems of backends without endpoints. The zone that reports
/// such a problem cannot know what those run, because they no longer offer their services.
pub(crate) fn mention_drains(status: &mut Status) {
    for zone in status.zones.iter().filter(|zone| zone.drain.is_some()) {
        let name = &zone.name;
        for problem in &mut status.problems {
            if problem.code == ProblemCode::NoEndpoints && problem.zone != *name {
                problem.reason += &format!(
                    ". Zone {name} is drained: if the backend runs there, run `torii zone undrain {name}`"
                );
            }
        }
    }
}
