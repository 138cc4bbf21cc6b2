//! Keeps the recorded heartbeats when the table is replaced.

use std::fmt::Write as _;

use super::{RedirectConfig, TABLE};

/// Returns commands that carry the recorded heartbeats over from a listing of the installed table.
/// Appending them to [`RedirectConfig::rules`] keeps redirection active until the next heartbeat.
/// Heartbeats for a port that `next` changes are omitted.
pub(crate) fn carry_over_heartbeats(listing: &str, next: &RedirectConfig) -> String {
    let is_port_unchanged = |element: &&str| {
        let is_outbound = element.starts_with("0x00000000");
        let port = if is_outbound {
            next.outbound_port
        } else {
            next.dns_port
        };
        listing.contains(&format!("redirect to :{port}\n"))
    };
    let mut lines = String::new();
    for set in ["alive", "servers4", "servers6"] {
        let body = listing
            .split_once(&format!("\tset {set} {{"))
            .and_then(|(_, rest)| rest.split_once("\n\t}"));
        let elements = body
            .and_then(|(body, _)| body.split_once("elements = {"))
            .and_then(|(_, rest)| rest.split_once('}'));
        let elements = elements.map_or("", |(elements, _)| elements).split(',');
        // Elements without an expiry are static and come from the rules.
        let heartbeats: Vec<&str> = elements
            .map(str::trim)
            .filter(|element| element.contains("expires"))
            .filter(is_port_unchanged)
            .collect();
        if !heartbeats.is_empty() {
            let _ = writeln!(
                lines,
                "add element inet {TABLE} {set} {{ {} }}",
                heartbeats.join(", ")
            );
        }
    }
    lines
}
