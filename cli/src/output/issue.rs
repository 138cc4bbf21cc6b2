//! Turns a status document into one line per problem, each with a severity.

use jiff::Timestamp;

use torii_api_types::status::{
    ProxyState, ReportedNode, ReportedProblem, ReportedProxy, ReportedZone, Severity, Status,
};
use torii_mesh::ProxyId;
use torii_resource::kinds::Zone;
use torii_resource::{Kind as _, ResourceKey};

use super::terminal::TextStyle;

/// A problem to report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StatusIssue {
    pub(crate) severity: Severity,
    /// Short category, e.g. `rejected`.
    label: &'static str,
    text: String,
}

impl StatusIssue {
    fn new(severity: Severity, label: &'static str, text: String) -> Self {
        Self {
            severity,
            label,
            text,
        }
    }

    /// Formats the problem as one line, without a newline.
    pub(crate) fn line(&self, color: bool) -> String {
        let style = match self.severity {
            Severity::Outage => TextStyle::Bad,
            Severity::Degraded | Severity::Notice => TextStyle::Warning,
        };
        let label = style.apply(&format!("{}:", self.label), color);
        format!("{label} {}", self.text)
    }
}

/// Lists all problems in a status, in document order.
pub(crate) fn from_status(status: &Status) -> Vec<StatusIssue> {
    let mut issues = Vec::new();
    for warning in &status.warnings {
        issues.push(StatusIssue::new(
            Severity::Notice,
            "warning",
            warning.clone(),
        ));
    }
    let is_unreachable = |node: &&ReportedNode| node.reachable == Some(false);
    for node in status.nodes.iter().filter(is_unreachable) {
        let text = format!("node {} is unreachable from {}", node.name, status.name);
        issues.push(StatusIssue::new(Severity::Degraded, "unreachable", text));
    }
    let problems = status.problems.iter();
    issues.extend(problems.map(|problem| from_problem("", problem)));
    for zone in &status.zones {
        issues.extend(for_zone(zone, status.role == "zone"));
    }
    issues
}

/// Lists the problems of one resource. For a proxy this includes why it is not serving, and for a
/// zone all problems in it.
pub(crate) fn for_resource(status: &Status, key: &ResourceKey) -> Vec<StatusIssue> {
    let title = key.to_string();
    let matching = |zone: &str, problems: &[ReportedProblem]| -> Vec<StatusIssue> {
        let selected = problems.iter().filter(|problem| problem.resource == title);
        let unnamed = selected.map(|problem| ReportedProblem {
            resource: String::new(),
            ..problem.clone()
        });
        unnamed
            .map(|problem| from_problem(zone, &problem))
            .collect()
    };
    let mut issues = matching("", &status.problems);
    let proxy = ProxyId::from_key(key).map(|proxy| proxy.to_string());
    for zone in &status.zones {
        if title == format!("{} {}", Zone::DESCRIPTOR.name, zone.name) {
            issues.extend(for_zone(zone, status.role == "zone"));
        } else {
            let proxies = zone.proxies.iter();
            let selected = proxies.filter(|item| Some(&item.id) == proxy.as_ref());
            issues.extend(selected.flat_map(|item| for_proxy(&zone.name, item)));
            issues.extend(matching(&zone.name, &zone.problems));
        }
    }
    issues
}

/// Lists the problems of a zone and its proxies. `is_local` means that the zone itself reported the
/// status, so it is valid without a connection to the global control plane.
fn for_zone(zone: &ReportedZone, is_local: bool) -> Vec<StatusIssue> {
    let mut issues = Vec::new();
    let name = &zone.name;
    let mut report = |severity, label, text| issues.push(StatusIssue::new(severity, label, text));
    if !zone.fence_reason.is_empty() {
        let text = format!("zone {name}: {}", zone.fence_reason);
        report(Severity::Degraded, "fenced", text);
    }
    if !zone.error.is_empty() {
        let text = format!(
            "zone {name} is not syncing from the global control plane: {}",
            zone.error
        );
        report(Severity::Degraded, "behind", text);
    }
    if zone.connected != Some(true) && !is_local {
        let text = match (zone.connected, zone.disconnect_reason.as_str()) {
            (None, _) => format!("zone {name} has not reported its status"),
            (Some(_), "") => {
                format!("zone {name} is not connected; the state of its gateways is unknown")
            }
            (Some(_), reason) => format!("zone {name} has not been connected since {reason}"),
        };
        report(Severity::Degraded, "unknown", text);
    }
    for proxy in &zone.proxies {
        issues.extend(for_proxy(name, proxy));
    }
    let problems = zone.problems.iter();
    issues.extend(problems.map(|problem| from_problem(name, problem)));
    issues
}

/// Converts a reported problem. An empty `zone` means that the control plane itself has the
/// problem.
pub(crate) fn from_problem(zone: &str, problem: &ReportedProblem) -> StatusIssue {
    let mut location = String::new();
    if !zone.is_empty() {
        location.push_str(&format!("zone {zone}"));
    }
    if !problem.proxy.is_empty() {
        location.push_str(&format!(", {}", problem.proxy));
    }
    if problem.other_proxies > 0 {
        location.push_str(&format!(" and {} more", problem.other_proxies));
    }
    let parts = [
        location.as_str(),
        &problem.resource,
        &problem.field,
        &problem.reason,
    ];
    let parts: Vec<&str> = parts.into_iter().filter(|part| !part.is_empty()).collect();
    let label = match problem.severity {
        Severity::Outage => "not served",
        Severity::Degraded | Severity::Notice => "problem",
    };
    StatusIssue::new(problem.severity, label, parts.join(": "))
}

/// Lists why a proxy is not serving everything: Envoy's NACKs, a disconnect, or a pending
/// acknowledgment.
pub(crate) fn for_proxy(zone: &str, proxy: &ReportedProxy) -> Vec<StatusIssue> {
    let mut issues = Vec::new();
    let location = format!("zone {zone}, {}", proxy.id);
    let mut report = |severity, label, text| issues.push(StatusIssue::new(severity, label, text));
    for rejection in &proxy.rejections {
        let kind = rejection
            .type_url
            .rsplit('.')
            .next()
            .unwrap_or(&rejection.type_url);
        let text = format!(
            "{location}: Envoy rejected {kind} {} at revision {}: {}",
            rejection.resources.join(", "),
            rejection.revision,
            rejection.message.trim()
        );
        report(Severity::Outage, "rejected", text);
    }
    if !proxy.pending_reason.is_empty() {
        let text = format!("{location}: {}", proxy.pending_reason);
        report(Severity::Notice, "waiting", text);
    }
    let reason = &proxy.reason;
    match proxy.state {
        ProxyState::Disconnected => {
            let text = format!(
                "{location}{}: {reason}",
                format_since(proxy.disconnected_since_unix_ms)
            );
            report(Severity::Outage, "disconnected", text);
        }
        ProxyState::Pending if !reason.is_empty() => {
            report(
                Severity::Outage,
                "unresponsive",
                format!("{location}: {reason}"),
            );
        }
        ProxyState::Acknowledged if !reason.is_empty() => {
            report(Severity::Notice, "idle", format!("{location}: {reason}"));
        }
        _ => {}
    }
    issues
}

fn format_since(unix_ms: u64) -> String {
    let time = i64::try_from(unix_ms).ok().filter(|time| *time > 0);
    let time = time.and_then(|time| Timestamp::from_millisecond(time).ok());
    time.map_or_else(String::new, |time| {
        format!(" since {}", time.strftime("%Y-%m-%d %H:%M:%SZ"))
    })
}

#[cfg(test)]
mod tests {
    use torii_resource::kinds::{Dataplane, MeshGateway};

    use super::*;

    #[test]
    fn resource_issues_combine_global_and_zone_reports() {
        let problem = |resource: &str, reason: &str| ReportedProblem {
            resource: resource.to_owned(),
            reason: reason.to_owned(),
            ..ReportedProblem::default()
        };
        let edge = "MeshGateway default/edge";
        let status = Status {
            problems: vec![
                problem(edge, "filtered"),
                problem("Zone east", "disconnected"),
            ],
            zones: vec![ReportedZone {
                name: "east".to_owned(),
                connected: Some(true),
                fence_reason: "another global".to_owned(),
                proxies: vec![ReportedProxy {
                    id: "default/edge-1".to_owned(),
                    state: ProxyState::Disconnected,
                    reason: "killed".to_owned(),
                    ..ReportedProxy::default()
                }],
                problems: vec![problem(edge, "no certificate")],
                ..ReportedZone::default()
            }],
            ..Status::default()
        };
        let lines = |key: ResourceKey| {
            let issues = for_resource(&status, &key);
            Vec::from_iter(issues.iter().map(|item| item.line(false)))
        };
        assert_eq!(
            lines(ResourceKey::of::<MeshGateway>("default", "edge")),
            ["problem: filtered", "problem: zone east: no certificate"]
        );
        let disconnected = "disconnected: zone east, default/edge-1: killed";
        assert_eq!(
            lines(ResourceKey::of::<Dataplane>("default", "edge-1")),
            [disconnected]
        );
        let zone = lines(ResourceKey::of::<Zone>("", "east"));
        assert!(
            zone.contains(&"fenced: zone east: another global".to_owned()),
            "{zone:?}"
        );
        assert!(zone.contains(&disconnected.to_owned()), "{zone:?}");
    }
}
