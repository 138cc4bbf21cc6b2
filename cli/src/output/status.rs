//! Renders a control plane's status as tables. Unknown state is never shown as healthy.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use torii_api_types::gateway_api::GatewayInZone;
use torii_api_types::status::{
    ControlPlaneRole, HostnameInZone, HostnameState, NodeDisk, ProxyState, ReportedNode,
    ReportedProxyType, ReportedZone, Status, product_version,
};
use torii_resource::gateway_api::status::ApiConditionStatus;

use super::issue;
use super::table::TextTable;
use super::terminal::TextStyle;

const UNKNOWN: (&str, Option<TextStyle>) = ("unknown", Some(TextStyle::Warning));
/// Maximum number of hostnames, and of problems. More would push the other tables off the screen.
const MAX_LISTED: usize = 100;

/// Renders the nodes, zones and proxies, followed by any problems.
pub(crate) fn render(status: &Status, color: bool) -> String {
    let mut sections = vec![render_headline(status)];
    sections.push(render_nodes(&status.nodes, color));
    sections.extend(render_raft(status));
    sections.push(render_zones(&status.zones, color));
    if status.role == ControlPlaneRole::Global {
        for zone in status.zones.iter().filter(|zone| !zone.nodes.is_empty()) {
            sections.push(format!(
                "nodes of zone {}:\n{}",
                zone.name,
                render_nodes(&zone.nodes, color)
            ));
        }
    }
    sections.push(render_drains(&status.zones));
    sections.push(render_proxies(&status.zones, color));
    sections.push(render_gateways(&status.gateways, color));
    sections.push(render_hostnames(&status.hostnames, color));
    sections.push(render_issues(status, color));
    sections.retain(|section| !section.is_empty());
    sections.join("\n")
}

fn render_headline(status: &Status) -> String {
    // The cluster ID would make the line too long. It is available in JSON and YAML output.
    let mut headline = format!(
        "{} {}: revision {}, epoch {}, version {}",
        status.role.as_str(),
        status.name,
        status.revision,
        status.epoch,
        or_unknown(&status.version)
    );
    if status.cluster_version > 0 {
        headline = format!("{headline}, cluster version {}", status.cluster_version);
    }
    if !status.client_version.is_empty() {
        headline = format!("{headline}, CLI {}", status.client_version);
    }
    if let Some(time) = status.last_backup {
        headline = format!("{headline}\nlast backup: {time}");
    }
    headline + "\n"
}

fn or_unknown(text: &str) -> &str {
    if text.is_empty() { "unknown" } else { text }
}

fn render_nodes(nodes: &[ReportedNode], color: bool) -> String {
    let mut table = TextTable::new(
        &["NODE", "ADDRESS", "ROLE", "REACHABLE", "DISK", "VERSION"],
        color,
    );
    let mut nodes: Vec<&ReportedNode> = nodes.iter().collect();
    nodes.sort_by(|a, b| a.name.cmp(&b.name));
    for node in nodes {
        let role = match (node.leader, node.voter) {
            (true, _) => "leader",
            (false, true) => "follower",
            (false, false) => "learner",
        };
        let reachable = match node.reachable {
            Some(true) => ("yes", Some(TextStyle::Good)),
            Some(false) => ("no", Some(TextStyle::Bad)),
            None => UNKNOWN,
        };
        let disk = match node.disk {
            NodeDisk::Unknown => UNKNOWN,
            NodeDisk::Healthy => ("healthy", Some(TextStyle::Good)),
            NodeDisk::Low => ("low", Some(TextStyle::Warning)),
            NodeDisk::Full => ("full", Some(TextStyle::Bad)),
            NodeDisk::Stalled => ("stalled", Some(TextStyle::Bad)),
        };
        table.row([
            (node.name.as_str(), None),
            (&node.address, None),
            (role, None),
            reachable,
            disk,
            (or_unknown(&node.version), None),
        ]);
    }
    table.render_unless_empty()
}

/// Renders the measurements of a cluster with several nodes.
fn render_raft(status: &Status) -> Option<String> {
    if status.nodes.len() <= 1 {
        return None;
    }
    let raft = status.raft.as_ref()?;
    let round_trips: Vec<String> = raft
        .round_trip_ms
        .iter()
        .map(|(node, millis)| format!("{node} {millis} ms"))
        .collect();
    let commit = raft.commit_latency_ms.map(|millis| format!("{millis} ms"));
    Some(format!(
        "quorum: {}\nround-trip time: {}; commit latency: {}; elections: {}\n",
        or_unknown(&raft.describe_failure_tolerance().unwrap_or_default()),
        or_unknown(&round_trips.join(", ")),
        or_unknown(&commit.unwrap_or_default()),
        raft.elections
    ))
}

fn render_zones(zones: &[ReportedZone], color: bool) -> String {
    let mut table = TextTable::new(
        &[
            "ZONE",
            "STATE",
            "REVISION",
            "NODE",
            "KIND",
            "VERSION",
            "AUTHENTICATION",
        ],
        color,
    );
    for zone in zones {
        let revision = if zone.revision == 0 {
            String::new()
        } else {
            zone.revision.to_string()
        };
        let token = match (zone.connected, zone.authenticated) {
            (None, _) => UNKNOWN,
            (Some(_), true) => ("token", None),
            (Some(_), false) => ("none", Some(TextStyle::Warning)),
        };
        table.row([
            (zone.name.as_str(), None),
            zone_state(zone),
            (&revision, None),
            (&zone.node, None),
            (or_unknown(zone.kind.as_str()), None),
            (or_unknown(product_version(&zone.version)), None),
            token,
        ]);
    }
    table.render_unless_empty()
}

pub(crate) fn zone_state(zone: &ReportedZone) -> (&'static str, Option<TextStyle>) {
    match zone.connected {
        None => UNKNOWN,
        Some(false) => ("disconnected", Some(TextStyle::Bad)),
        Some(true) if !zone.fence_reason.is_empty() => ("fenced", Some(TextStyle::Warning)),
        Some(true) if zone.drain.is_some() => ("drained", Some(TextStyle::Warning)),
        Some(true) => ("connected", Some(TextStyle::Good)),
    }
}

fn render_proxies(zones: &[ReportedZone], color: bool) -> String {
    let mut headers = vec![
        "ZONE",
        "PROXY",
        "TYPE",
        "STATE",
        "SENT",
        "ACKNOWLEDGED",
        "ENVOY",
        "AGENT",
    ];
    let mut proxies = zones.iter().flat_map(|zone| &zone.proxies);
    let has_canary = proxies.any(|proxy| proxy.rollout.is_some());
    headers.extend(has_canary.then_some("ROLLOUT"));
    let mut table = TextTable::new(&headers, color);
    for zone in zones {
        for proxy in &zone.proxies {
            let sent = format_revision(proxy.sent);
            let acknowledged = format_revision(proxy.acknowledged);
            let cells = [
                (zone.name.as_str(), None),
                (&proxy.id, None),
                (proxy_type(proxy.r#type), None),
                proxy_state(proxy.state),
                (&sent, None),
                (&acknowledged, None),
                (or_unknown(&proxy.envoy_version), None),
                (or_unknown(&proxy.agent_version), None),
                (proxy.rollout.as_deref().unwrap_or_default(), None),
            ];
            table.row(cells.into_iter().take(headers.len()));
        }
    }
    table.render_unless_empty()
}

fn render_gateways(gateways: &[GatewayInZone], color: bool) -> String {
    let header = ["GATEWAY", "ZONE", "PROGRAMMED", "ROUTES", "ADDRESSES"];
    let mut table = TextTable::new(&header, color);
    for gateway in gateways {
        let (programmed, style) = match gateway.programmed {
            ApiConditionStatus::True if !gateway.invalid_listeners.is_empty() => (
                format!("without listener {}", gateway.invalid_listeners.join(", ")),
                TextStyle::Warning,
            ),
            ApiConditionStatus::True => ("yes".to_owned(), TextStyle::Good),
            ApiConditionStatus::False => (format!("no ({})", gateway.reason), TextStyle::Bad),
            ApiConditionStatus::Unknown => (UNKNOWN.0.to_owned(), TextStyle::Warning),
        };
        table.row([
            (gateway.gateway.as_str(), None),
            (&gateway.zone, None),
            (&programmed, Some(style)),
            (&gateway.attached_routes.to_string(), None),
            (&gateway.addresses.join(", "), None),
        ]);
    }
    table.render_unless_empty()
}

fn render_drains(zones: &[ReportedZone]) -> String {
    let lines = zones.iter().filter_map(|zone| {
        let drain = zone.drain.as_ref()?;
        Some(format!("zone {} {}\n", zone.name, drain.summary()))
    });
    lines.collect()
}

/// Renders a row for each hostname, and a column for each zone.
fn render_hostnames(entries: &[HostnameInZone], color: bool) -> String {
    let zones: BTreeSet<&str> = entries.iter().map(|entry| &*entry.zone).collect();
    let header: Vec<_> = ["HOSTNAME"]
        .into_iter()
        .chain(zones.iter().copied())
        .collect();
    let mut table = TextTable::new(&header, color);
    let mut rows: Vec<_> = entries
        .chunk_by(|left, right| left.hostname == right.hostname)
        .collect();
    let note = keep_worst(&mut rows, "hostnames", |row| {
        row.iter().map(|entry| entry.state).max()
    });
    for row in rows {
        let cells: Vec<_> = zones
            .iter()
            .map(|zone| {
                let entry = row.iter().find(|entry| entry.zone == *zone);
                let style = entry.map(|entry| match entry.state {
                    HostnameState::Healthy => TextStyle::Good,
                    HostnameState::Unhealthy => TextStyle::Bad,
                    _ => TextStyle::Warning,
                });
                (
                    entry.map(HostnameInZone::summary).unwrap_or_default(),
                    style,
                )
            })
            .collect();
        let cells = cells.iter().map(|(text, style)| (text.as_str(), *style));
        table.row([(&*row[0].hostname, None)].into_iter().chain(cells));
    }
    table.render_unless_empty() + &note
}

/// Shortens a long list to the items with the highest `severity`, and then returns a line that says so.
fn keep_worst<T, S: Ord>(items: &mut Vec<T>, noun: &str, severity: impl Fn(&T) -> S) -> String {
    let total = items.len();
    if total <= MAX_LISTED {
        return String::new();
    }
    items.sort_by_key(|item| Reverse(severity(item)));
    items.truncate(MAX_LISTED);
    format!("{MAX_LISTED} of {total} {noun} are shown, the worst first; `-o yaml` lists all\n")
}

fn proxy_type(proxy_type: ReportedProxyType) -> &'static str {
    match proxy_type {
        ReportedProxyType::Sidecar => "sidecar",
        ReportedProxyType::BuiltinGateway => "builtin gateway",
        ReportedProxyType::DelegatedGateway => "delegated gateway",
        ReportedProxyType::Ingress => "ingress",
        ReportedProxyType::Egress => "egress",
    }
}

fn format_revision(revision: u64) -> String {
    if revision == 0 {
        String::new()
    } else {
        revision.to_string()
    }
}

pub(crate) fn proxy_state(state: ProxyState) -> (&'static str, Option<TextStyle>) {
    match state {
        ProxyState::Unknown => UNKNOWN,
        ProxyState::Acknowledged => ("acknowledged", Some(TextStyle::Good)),
        ProxyState::Pending => ("pending", Some(TextStyle::Warning)),
        ProxyState::Rejected => ("rejected", Some(TextStyle::Bad)),
        ProxyState::Disconnected => ("disconnected", Some(TextStyle::Bad)),
    }
}

fn render_issues(status: &Status, color: bool) -> String {
    let mut problems: Vec<_> = status.problems.iter().collect();
    let note = keep_worst(&mut problems, "problems", |problem| problem.is_error());
    let lines = problems
        .into_iter()
        .map(|problem| issue::line(problem, color) + "\n");
    lines.chain([note]).collect()
}

#[cfg(test)]
mod tests;
