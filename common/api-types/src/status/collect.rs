//! Collects the errors and warnings of nodes, zones and proxies into one list. It is the evidence
//! from which `torii-status` derives the state of each resource (decision 034).

use std::cmp::Reverse;
use std::collections::BTreeSet;

use jiff::Timestamp;

use torii_resource::ResourceKey;
use torii_resource::kinds::{Dataplane, Zone};

use super::{
    ControlPlaneRole, NodeDisk, ProblemCode, ProxyState, ReportedNode, ReportedProblem,
    ReportedProxy, ReportedProxyType, ReportedZone, Severity, Status,
};

impl Status {
    /// Completes `problems`, which must hold only those that the control plane found itself.
    #[must_use]
    pub fn collect_problems(mut self) -> Self {
        let mut problems = std::mem::take(&mut self.problems);
        let warning = |text| ReportedProblem::warning(ProblemCode::ControlPlaneWarning, text);
        problems.extend(self.warnings.iter().map(warning));
        problems.extend(self.raft.iter().flat_map(|raft| raft.problems(&self.name)));
        for node in &self.nodes {
            if node.reachable == Some(false) && self.role != ControlPlaneRole::Zone {
                let reason = format!("node {} is unreachable from {}", node.name, self.name);
                problems.push(ReportedProblem::error(ProblemCode::NodeUnreachable, reason));
            }
        }
        problems.extend(self.version_problems());
        // A zone knows its own proxies even without the global control plane.
        let is_local = self.role == ControlPlaneRole::Zone;
        let available = available_services(&self.zones);
        for zone in &self.zones {
            problems.extend(sync_problems(zone, is_local));
            problems.extend(drain_problem(zone));
            problems.extend(node_problems(zone));
            for proxy in &zone.proxies {
                let is_replaced = proxy.r#type == ReportedProxyType::Sidecar
                    && proxy
                        .services
                        .iter()
                        .all(|service| available.contains(&(proxy.mesh(), service.as_str())));
                problems.extend(proxy_problems(&zone.name, proxy, is_replaced));
            }
            problems.extend(zone.problems.iter().map(|problem| ReportedProblem {
                zone: zone.name.clone(),
                ..problem.clone()
            }));
        }
        self.add_problems(problems);
        self
    }

    /// Adds problems, and keeps the errors first. A store that cannot write comes before the errors that
    /// it may have caused.
    pub fn add_problems(&mut self, problems: impl IntoIterator<Item = ReportedProblem>) {
        self.problems.extend(problems);
        self.problems.sort_by_key(|problem| {
            let stops_writes = matches!(
                problem.code,
                ProblemCode::DiskFull
                    | ProblemCode::DiskStalled
                    | ProblemCode::NoLeader
                    | ProblemCode::WritesUnavailable
                    | ProblemCode::ReadsUnavailable
            );
            Reverse((problem.severity, stops_writes))
        });
    }

    /// Removes the proxies and problems of other meshes. Those that belong to no mesh remain.
    pub fn retain_mesh(&mut self, mesh: &str) {
        let is_relevant = |other: &str| other.is_empty() || other == mesh;
        self.problems.retain(|problem| is_relevant(problem.mesh()));
        for zone in &mut self.zones {
            zone.proxies.retain(|proxy| is_relevant(proxy.mesh()));
            zone.problems.retain(|problem| is_relevant(problem.mesh()));
        }
    }
}

impl ReportedProxy {
    /// Returns the proxy's mesh, or an empty string for a zone ingress or egress.
    pub fn mesh(&self) -> &str {
        match self.r#type {
            ReportedProxyType::Ingress | ReportedProxyType::Egress => "",
            _ => self.id.split_once('/').map_or("", |(mesh, _)| mesh),
        }
    }

    /// Returns whether the proxy is connected, but Envoy does not respond to an update.
    pub fn is_unresponsive(&self) -> bool {
        self.state == ProxyState::Pending && !self.reason.is_empty()
    }

    /// Returns the resource that defines the proxy.
    pub fn key(&self) -> ResourceKey {
        let (prefix, name) = self.id.split_once('/').unwrap_or_default();
        match self.mesh() {
            // The id starts with the kind.
            "" => ResourceKey::new(prefix, "", name),
            mesh => ResourceKey::of::<Dataplane>(mesh, name),
        }
    }
}

/// Returns the mesh and name of each service that has a working proxy.
fn available_services(zones: &[ReportedZone]) -> BTreeSet<(&str, &str)> {
    let proxies = zones.iter().flat_map(|zone| &zone.proxies);
    let working =
        proxies.filter(|proxy| proxy.state != ProxyState::Disconnected && !proxy.is_unresponsive());
    let services = working.flat_map(|proxy| {
        proxy
            .services
            .iter()
            .map(|service| (proxy.mesh(), service.as_str()))
    });
    services.collect()
}

/// These name no resource, because a zone that has lost a node still serves all of them.
fn node_problems(zone: &ReportedZone) -> Vec<ReportedProblem> {
    let mut problems = Vec::new();
    let mut working = 0;
    for node in &zone.nodes {
        if node.reachable == Some(false) {
            let reason = format!(
                "node {} of zone {} is unreachable at {}: start it. If it has lost its data, the Helm chart replaces it, and elsewhere `torii zone members add` does",
                node.name, zone.name, node.address
            );
            problems.push(ReportedProblem::error(ProblemCode::NodeUnreachable, reason));
        } else if node.voter && matches!(node.disk, NodeDisk::Healthy | NodeDisk::Low) {
            working += 1;
        }
        // The leader reports its own disk, with the details.
        if !node.leader {
            problems.extend(disk_problem(&zone.name, node));
        }
    }
    let voters = zone.nodes.iter().filter(|node| node.voter).count();
    let quorum = voters / 2 + 1;
    if voters > 1 && working <= quorum {
        let reason = format!(
            "zone {} is not fault tolerant: {working} of its {voters} nodes can write, and a quorum needs {quorum}. Run three healthy nodes",
            zone.name
        );
        problems.push(ReportedProblem::warning(
            ProblemCode::NotFaultTolerant,
            reason,
        ));
    }
    problems
}

fn disk_problem(zone: &str, node: &ReportedNode) -> Option<ReportedProblem> {
    let subject = format!("node {} of zone {zone}", node.name);
    let free_space = "free some space in the data directory's file system";
    match node.disk {
        NodeDisk::Unknown | NodeDisk::Healthy => None,
        NodeDisk::Low => Some(ReportedProblem::warning(
            ProblemCode::DiskLow,
            format!("{subject} is low on disk space: {free_space}"),
        )),
        NodeDisk::Full => Some(ReportedProblem::error(
            ProblemCode::DiskFull,
            format!("{subject} cannot write because its disk is full: {free_space}"),
        )),
        NodeDisk::Stalled => Some(ReportedProblem::error(
            ProblemCode::DiskStalled,
            format!("{subject} cannot write because its disk has stalled: check the disk"),
        )),
    }
}

fn sync_problems(zone: &ReportedZone, is_local: bool) -> impl Iterator<Item = ReportedProblem> {
    let fenced = (!zone.fence_reason.is_empty()).then(|| format!("fenced: {}", zone.fence_reason));
    let behind = (!zone.error.is_empty()).then(|| {
        format!(
            "is not syncing from the global control plane: {}",
            zone.error
        )
    });
    let unknown = match (zone.connected, zone.disconnect_reason.as_str()) {
        _ if is_local => None,
        (Some(true), _) => None,
        (None, _) => Some("has not reported its status".to_owned()),
        (Some(false), "") => {
            Some("is not connected; the state of its proxies is unknown".to_owned())
        }
        (Some(false), reason) => Some(format!("has not been connected since {reason}")),
    };
    let causes = [
        (ProblemCode::ZoneFenced, fenced),
        (ProblemCode::ZoneNotSyncing, behind),
        (ProblemCode::ZoneUnavailable, unknown),
    ];
    causes.into_iter().filter_map(|(code, reason)| {
        let problem = ReportedProblem::error(code, reason?).in_zone(&zone.name);
        Some(problem.about(&ResourceKey::of::<Zone>("", &zone.name)))
    })
}

/// Warns that a drained zone has gateways under `kuma-dp`, which cannot ask clients to reconnect.
fn drain_problem(zone: &ReportedZone) -> Option<ReportedProblem> {
    zone.drain.as_ref()?;
    let proxy = zone.proxies.iter().find(|proxy| {
        proxy.r#type == ReportedProxyType::BuiltinGateway
            && proxy.agent_version.starts_with("kuma-dp ")
    })?;
    let reason = format!(
        "is drained, but the connections of gateways under kuma-dp, such as {}, stay open: run them with `torii dp run`, or restart them",
        proxy.id
    );
    let problem = ReportedProblem::warning(ProblemCode::ControlPlaneWarning, reason);
    let key = ResourceKey::of::<Zone>("", &zone.name);
    Some(problem.in_zone(&zone.name).about(&key))
}

/// Lists why a proxy does not serve everything. If other proxies replace it (`is_replaced`), losing
/// it is only a warning.
pub fn proxy_problems(
    zone: &str,
    proxy: &ReportedProxy,
    is_replaced: bool,
) -> Vec<ReportedProblem> {
    let mut problems = Vec::new();
    let mut report = |code, severity, reason| {
        problems.push(ReportedProblem {
            severity,
            code,
            zone: zone.to_owned(),
            resource: Some(proxy.key()),
            reason,
            proxy: proxy.id.clone(),
            ..ReportedProblem::default()
        });
    };
    for rejection in &proxy.rejections {
        let kind = rejection.type_url.rsplit('.').next().unwrap_or_default();
        let reason = format!(
            "Envoy rejected {kind} {} at revision {}: {}",
            rejection.resources.join(", "),
            rejection.revision,
            rejection.message.trim()
        );
        report(ProblemCode::RejectedByEnvoy, Severity::Error, reason);
    }
    // Any other wait keeps a proxy pending.
    if !proxy.pending_reason.is_empty() && proxy.state == ProxyState::Acknowledged {
        let reason = format!(
            "has not confirmed its clusters, because it waits for the DNS lookup of a backend such as {}. Requests to that backend get 503 if the lookup fails: check the proxy's DNS server",
            proxy.pending_reason
        );
        report(ProblemCode::SlowDnsLookup, Severity::Warning, reason);
    } else if !proxy.pending_reason.is_empty() {
        report(
            ProblemCode::ProxyPending,
            Severity::Warning,
            format!("waiting: {}", proxy.pending_reason),
        );
    }
    let lost = if is_replaced {
        Severity::Warning
    } else {
        Severity::Error
    };
    let reason = &proxy.reason;
    match proxy.state {
        ProxyState::Disconnected => {
            let since = format_since(proxy.disconnected_since_unix_ms);
            report(
                ProblemCode::ProxyDisconnected,
                lost,
                format!("disconnected{since}: {reason}"),
            );
        }
        _ if proxy.is_unresponsive() => {
            report(ProblemCode::ProxyUnresponsive, lost, reason.clone())
        }
        ProxyState::Acknowledged if !reason.is_empty() => {
            report(ProblemCode::ProxyIdle, Severity::Warning, reason.clone())
        }
        _ => {}
    }
    problems
}

fn format_since(unix_ms: u64) -> String {
    let time = i64::try_from(unix_ms)
        .ok()
        .filter(|time| *time > 0)
        .and_then(|time| Timestamp::from_millisecond(time).ok());
    time.map_or_else(String::new, |time| {
        format!(" since {}", time.strftime("%Y-%m-%d %H:%M:%SZ"))
    })
}

#[cfg(test)]
mod tests;
