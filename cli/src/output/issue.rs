//! Complaints about a site: a line for each thing that is wrong, and how much it matters.

use jiff::Timestamp;

use torii_api_types::status::{
    ProxyState, ReportedNode, ReportedProblem, ReportedProxy, ReportedZone, Severity, Status,
};
use torii_mesh::ProxyId;
use torii_resource::kinds::Zone;
use torii_resource::{Kind as _, ResourceKey};

use super::terminal::TextStyle;

/// Something that is wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StatusIssue {
    pub(crate) severity: Severity,
    /// Category in one word, e.g. `rejected`.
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

    /// The line, without its end.
    pub(crate) fn line(&self, paint: bool) -> String {
        let tone = match self.severity {
            Severity::Outage => TextStyle::Bad,
            Severity::Degraded | Severity::Notice => TextStyle::Doubt,
        };
        let label = tone.on(&format!("{}:", self.label), paint);
        format!("{label} {}", self.text)
    }
}

/// Lists everything that is wrong, in order of the document.
pub(crate) fn of_status(status: &Status) -> Vec<StatusIssue> {
    let mut all = Vec::new();
    for warning in &status.warnings {
        all.push(StatusIssue::new(
            Severity::Notice,
            "warning",
            warning.clone(),
        ));
    }
    let away = |node: &&ReportedNode| node.reachable == Some(false);
    for node in status.nodes.iter().filter(away) {
        let text = format!("node {} does not answer {}", node.name, status.name);
        all.push(StatusIssue::new(Severity::Degraded, "unreachable", text));
    }
    let own = status.problems.iter();
    all.extend(own.map(|problem| of_problem("", problem)));
    for zone in &status.zones {
        all.extend(of_zone(zone, status.role == "zone"));
    }
    all
}

/// Lists what is wrong with one resource: with a proxy also why it does not serve, with a zone everything there.
pub(crate) fn of_resource(status: &Status, key: &ResourceKey) -> Vec<StatusIssue> {
    let title = key.to_string();
    let of = |zone: &str, problems: &[ReportedProblem]| -> Vec<StatusIssue> {
        let ours = problems.iter().filter(|problem| problem.resource == title);
        let unnamed = ours.map(|problem| ReportedProblem {
            resource: String::new(),
            ..problem.clone()
        });
        unnamed.map(|problem| of_problem(zone, &problem)).collect()
    };
    let mut all = of("", &status.problems);
    let proxy = ProxyId::of(key).map(|proxy| proxy.to_string());
    for zone in &status.zones {
        if title == format!("{} {}", Zone::DESCRIPTOR.name, zone.name) {
            all.extend(of_zone(zone, status.role == "zone"));
        } else {
            let proxies = zone.proxies.iter();
            let ours = proxies.filter(|one| Some(&one.id) == proxy.as_ref());
            all.extend(ours.flat_map(|one| of_proxy(&zone.name, one)));
            all.extend(of(&zone.name, &zone.problems));
        }
    }
    all
}

/// Lists what is wrong with a zone and its proxies; `itself`: as the zone tells it, which knows its proxies also without a
/// global.
fn of_zone(zone: &ReportedZone, itself: bool) -> Vec<StatusIssue> {
    let mut all = Vec::new();
    let name = &zone.name;
    let mut say = |severity, label, text| all.push(StatusIssue::new(severity, label, text));
    if !zone.guard.is_empty() {
        let text = format!("zone {name}: {}", zone.guard);
        say(Severity::Degraded, "held", text);
    }
    if !zone.error.is_empty() {
        let text = format!("zone {name} does not follow its global: {}", zone.error);
        say(Severity::Degraded, "behind", text);
    }
    if zone.connected != Some(true) && !itself {
        let text = match (zone.connected, zone.ended.as_str()) {
            (None, _) => format!("zone {name} has not been heard of"),
            (Some(_), "") => {
                format!("zone {name} is not connected: nobody knows what its gateways serve")
            }
            (Some(_), ended) => format!("zone {name} is not connected since {ended}"),
        };
        say(Severity::Degraded, "unknown", text);
    }
    for proxy in &zone.proxies {
        all.extend(of_proxy(name, proxy));
    }
    let problems = zone.problems.iter();
    all.extend(problems.map(|problem| of_problem(name, problem)));
    all
}

/// Something that is not served as its writer may expect; no zone: it is the control plane's own.
pub(crate) fn of_problem(zone: &str, problem: &ReportedProblem) -> StatusIssue {
    let mut place = String::new();
    if !zone.is_empty() {
        place.push_str(&format!("zone {zone}"));
    }
    if !problem.proxy.is_empty() {
        place.push_str(&format!(", {}", problem.proxy));
    }
    if problem.others > 0 {
        place.push_str(&format!(" and {} more", problem.others));
    }
    let parts = [
        place.as_str(),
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

/// Why a proxy does not serve everything: what its Envoy rejected, in its own words; why it is missing; what it waits for.
pub(crate) fn of_proxy(zone: &str, proxy: &ReportedProxy) -> Vec<StatusIssue> {
    let mut all = Vec::new();
    let place = format!("zone {zone}, {}", proxy.id);
    let mut say = |severity, label, text| all.push(StatusIssue::new(severity, label, text));
    for rejection in &proxy.rejections {
        let kind = rejection
            .type_url
            .rsplit('.')
            .next()
            .unwrap_or(&rejection.type_url);
        let text = format!(
            "{place}: its Envoy rejected {kind} {} of revision {}: {}",
            rejection.resources.join(", "),
            rejection.revision,
            rejection.message.trim()
        );
        say(Severity::Outage, "rejected", text);
    }
    if !proxy.waiting.is_empty() {
        let text = format!("{place}: {}", proxy.waiting);
        say(Severity::Notice, "waiting", text);
    }
    let reason = &proxy.reason;
    match proxy.state {
        ProxyState::Missing => {
            let text = format!("{place}{}: {reason}", since(proxy.away_since_unix_ms));
            say(Severity::Outage, "missing", text);
        }
        ProxyState::Pending if !reason.is_empty() => {
            say(Severity::Outage, "silent", format!("{place}: {reason}"));
        }
        ProxyState::Acknowledged if !reason.is_empty() => {
            say(Severity::Notice, "idle", format!("{place}: {reason}"));
        }
        _ => {}
    }
    all
}

fn since(unix_ms: u64) -> String {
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
    fn problems_of_a_resource_are_told_whoever_knows_them() {
        let problem = |resource: &str, reason: &str| ReportedProblem {
            resource: resource.to_owned(),
            reason: reason.to_owned(),
            ..ReportedProblem::default()
        };
        let edge = "MeshGateway default/edge";
        let status = Status {
            problems: vec![problem(edge, "withheld"), problem("Zone east", "away")],
            zones: vec![ReportedZone {
                name: "east".to_owned(),
                connected: Some(true),
                guard: "another global".to_owned(),
                proxies: vec![ReportedProxy {
                    id: "default/edge-1".to_owned(),
                    state: ProxyState::Missing,
                    reason: "killed".to_owned(),
                    ..ReportedProxy::default()
                }],
                problems: vec![problem(edge, "no certificate")],
                ..ReportedZone::default()
            }],
            ..Status::default()
        };
        let lines = |key: ResourceKey| {
            let all = of_resource(&status, &key);
            Vec::from_iter(all.iter().map(|one| one.line(false)))
        };
        assert_eq!(
            lines(ResourceKey::of::<MeshGateway>("default", "edge")),
            ["problem: withheld", "problem: zone east: no certificate"]
        );
        let missing = "missing: zone east, default/edge-1: killed";
        assert_eq!(
            lines(ResourceKey::of::<Dataplane>("default", "edge-1")),
            [missing]
        );
        let zone = lines(ResourceKey::of::<Zone>("", "east"));
        assert!(
            zone.contains(&"held: zone east: another global".to_owned()),
            "{zone:?}"
        );
        assert!(zone.contains(&missing.to_owned()), "{zone:?}");
    }
}
