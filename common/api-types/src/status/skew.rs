//! The supported version skew between components (decision 022).

use std::ops::RangeInclusive;

use torii_resource::ResourceKey;
use torii_resource::kinds::Zone;

use super::{
    ControlPlaneRole, ProblemCode, ProxyState, ReportedProblem, ReportedZone, Status, ZoneKind,
};

/// Minor version of a global node, relative to the newest node.
const NODE_SKEW: RangeInclusive<i64> = -1..=0;
/// A zone, relative to each global node.
const ZONE_SKEW: RangeInclusive<i64> = -1..=1;
/// An agent, relative to its zone.
const AGENT_SKEW: RangeInclusive<i64> = -2..=1;
/// The CLI, relative to the control plane that it calls.
const CLIENT_SKEW: RangeInclusive<i64> = -1..=1;

/// Returns the Torii version of a zone, which appends it to the Kuma version that it is compatible
/// with. Other versions are returned unchanged.
pub fn product_version(version: &str) -> &str {
    let parts = version.split_once(".torii-");
    parts.map_or(version, |(_, product)| product)
}

impl Status {
    /// Records the version of the CLI that shows this status, with a warning if it is unsupported.
    pub fn set_client_version(&mut self, version: &str) {
        version.clone_into(&mut self.client_version);
        let reason = unsupported(version, "the control plane", &self.version, CLIENT_SKEW);
        let problem = reason.map(|reason| warning("CLI".to_owned(), reason));
        self.problems.extend(problem);
    }

    /// Lists unsupported skew, and an upgrade that can be finalized.
    pub(super) fn version_problems(&self) -> Vec<ReportedProblem> {
        let nodes = self
            .nodes
            .iter()
            .filter(|node| parse(&node.version).is_some());
        let oldest = nodes.clone().min_by_key(|node| parse(&node.version));
        let newest = nodes.clone().max_by_key(|node| parse(&node.version));
        let mut problems = Vec::new();
        problems.extend(nodes.filter_map(|node| {
            let peer = format!("node {}", newest?.name);
            let reason = unsupported(&node.version, &peer, &newest?.version, NODE_SKEW)?;
            Some(warning(format!("node {}", node.name), reason))
        }));
        for zone in self
            .zones
            .iter()
            .filter(|zone| zone.kind == ZoneKind::Torii)
        {
            let version = product_version(&zone.version);
            let reason = oldest.into_iter().chain(newest).find_map(|node| {
                // The nodes of a zone have been compared above.
                if self.role == ControlPlaneRole::Zone {
                    return None;
                }
                let peer = format!("global node {}", node.name);
                unsupported(version, &peer, &node.version, ZONE_SKEW)
            });
            let key = ResourceKey::of::<Zone>("", &zone.name);
            let problem =
                reason.map(|reason| ReportedProblem::warning(ProblemCode::VersionSkew, reason));
            problems.extend(problem.map(|problem| problem.about(&key).in_zone(&zone.name)));
            problems.extend(agent_problem(zone));
        }
        let supported = self.nodes.iter().map(|node| node.max_cluster_version).min();
        if let Some(supported) = supported.filter(|supported| *supported > self.cluster_version) {
            let reason = format!(
                "the cluster is at version {}, and all nodes support version {supported}: run `torii global finalize-upgrade` when you no longer need to roll back",
                self.cluster_version
            );
            problems.push(ReportedProblem::warning(
                ProblemCode::UpgradeNotFinalized,
                reason,
            ));
        }
        problems
    }
}

/// Returns one problem for all unsupported agents of a zone, because there can be thousands.
fn agent_problem(zone: &ReportedZone) -> Option<ReportedProblem> {
    let version = product_version(&zone.version);
    let connected = zone
        .proxies
        .iter()
        .filter(|proxy| proxy.state != ProxyState::Disconnected);
    let mut unsupported = connected.filter_map(|proxy| {
        let reason = unsupported(&proxy.agent_version, "its zone", version, AGENT_SKEW)?;
        Some((proxy, reason))
    });
    let (first, reason) = unsupported.next()?;
    Some(ReportedProblem {
        zone: zone.name.clone(),
        proxy: first.id.clone(),
        other_proxies: u32::try_from(unsupported.count()).unwrap_or(u32::MAX),
        ..ReportedProblem::warning(ProblemCode::AgentVersionSkew, reason).about(&first.key())
    })
}

/// Returns why `version` is not supported with `peer`. `None` if it is, or if either version is not
/// a Torii version.
fn unsupported(
    version: &str,
    peer: &str,
    peer_version: &str,
    allowed: RangeInclusive<i64>,
) -> Option<String> {
    let release = parse(version)?;
    let other = parse(peer_version)?;
    if release.0 == other.0 && allowed.contains(&(i64::from(release.1) - i64::from(other.1))) {
        return None;
    }
    let fix = if release < other {
        format!("too old for {peer} ({peer_version}); upgrade it")
    } else {
        format!("too new for {peer} ({peer_version}); roll it back, or upgrade {peer}")
    };
    Some(format!("unsupported version skew: {version} is {fix}"))
}

/// Returns the major and minor version.
fn parse(version: &str) -> Option<(u32, u32)> {
    let mut numbers = version.split('.').map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

/// Skew is a warning, because everything may still be served.
fn warning(subject: String, reason: String) -> ReportedProblem {
    ReportedProblem {
        subject,
        ..ReportedProblem::warning(ProblemCode::VersionSkew, reason)
    }
}

#[cfg(test)]
mod tests;
