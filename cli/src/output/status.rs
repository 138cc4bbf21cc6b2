//! The status of a control plane as tables: what is not known is never shown as fine.

use torii_api_types::status::{ProxyState, ReportedNode, ReportedZone, Status};

use super::issue;
use super::table::TextTable;
use super::terminal::TextStyle;

const UNKNOWN: (&str, Option<TextStyle>) = ("unknown", Some(TextStyle::Doubt));

/// Nodes, zones and gateways, and beneath them everything that is wrong.
pub(crate) fn render(status: &Status, paint: bool) -> String {
    let mut sections = vec![headline(status)];
    sections.push(nodes(&status.nodes, paint));
    sections.push(zones(&status.zones, paint));
    sections.push(proxies(&status.zones, paint));
    sections.push(complaints(status, paint));
    sections.retain(|section| !section.is_empty());
    sections.join("\n")
}

fn headline(status: &Status) -> String {
    // The cluster's id is in the document: it would only break the line.
    format!(
        "{} {}: revision {}, epoch {}, version {}\n",
        status.role,
        status.name,
        status.revision,
        status.epoch,
        or_unknown(&status.version)
    )
}

fn or_unknown(text: &str) -> &str {
    if text.is_empty() { "unknown" } else { text }
}

fn nodes(nodes: &[ReportedNode], paint: bool) -> String {
    let mut grid = TextTable::new(&["NODE", "ADDRESS", "ROLE", "REACHABLE"], paint);
    let mut nodes: Vec<&ReportedNode> = nodes.iter().collect();
    nodes.sort_by(|one, other| one.name.cmp(&other.name));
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
        grid.row([
            (node.name.as_str(), None),
            (&node.address, None),
            (role, None),
            reachable,
        ]);
    }
    text(&grid)
}

fn zones(zones: &[ReportedZone], paint: bool) -> String {
    let mut grid = TextTable::new(
        &[
            "ZONE", "STATE", "REVISION", "NODE", "KIND", "VERSION", "TOKEN",
        ],
        paint,
    );
    for zone in zones {
        let revision = if zone.revision == 0 {
            String::new()
        } else {
            zone.revision.to_string()
        };
        let token = match (zone.connected, zone.authenticated) {
            (None, _) => UNKNOWN,
            (Some(_), true) => ("yes", None),
            (Some(_), false) => ("none", Some(TextStyle::Doubt)),
        };
        grid.row([
            (zone.name.as_str(), None),
            zone_state(zone),
            (&revision, None),
            (&zone.node, None),
            (or_unknown(&zone.kind), None),
            (or_unknown(&zone.version), None),
            token,
        ]);
    }
    text(&grid)
}

fn zone_state(zone: &ReportedZone) -> (&'static str, Option<TextStyle>) {
    match zone.connected {
        None => UNKNOWN,
        Some(false) => ("disconnected", Some(TextStyle::Bad)),
        Some(true) if !zone.guard.is_empty() => ("held", Some(TextStyle::Doubt)),
        Some(true) => ("connected", Some(TextStyle::Good)),
    }
}

fn proxies(zones: &[ReportedZone], paint: bool) -> String {
    let mut grid = TextTable::new(
        &["ZONE", "GATEWAY", "STATE", "SENT", "ACKNOWLEDGED", "ENVOY"],
        paint,
    );
    for zone in zones {
        for proxy in &zone.proxies {
            let (sent, acknowledged) = (number(proxy.sent), number(proxy.acknowledged));
            grid.row([
                (zone.name.as_str(), None),
                (&proxy.id, None),
                proxy_state(proxy.state),
                (&sent, None),
                (&acknowledged, None),
                (or_unknown(&proxy.envoy_version), None),
            ]);
        }
    }
    text(&grid)
}

fn number(revision: u64) -> String {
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
        ProxyState::Pending => ("pending", Some(TextStyle::Doubt)),
        ProxyState::Rejected => ("rejected", Some(TextStyle::Bad)),
        ProxyState::Missing => ("missing", Some(TextStyle::Bad)),
    }
}

fn text(grid: &TextTable) -> String {
    if grid.is_empty() {
        String::new()
    } else {
        grid.render()
    }
}

fn complaints(status: &Status, paint: bool) -> String {
    let complaints = issue::of_status(status);
    let lines = complaints.iter().map(|one| one.line(paint) + "\n");
    lines.collect()
}

#[cfg(test)]
mod tests;
