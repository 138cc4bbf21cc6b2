//! Parses Kuma's `traffic.kuma.io/exclude-*` annotations, which exclude traffic from redirection.

use std::net::IpAddr;

use ipnet::IpNet;
use torii_transparent_proxy::{ExcludedUids, parse_port_ranges};

use crate::pods::StringMap;
use crate::proxy::READINESS_PORT;

/// Returns the `torii install transparent-proxy` flags for a pod's exclusions.
///
/// # Errors
/// Returns a message that names the invalid annotation. A pod with invalid exclusions would never
/// start.
pub(super) fn exclusion_flags(annotations: &StringMap) -> Result<Vec<String>, String> {
    let mut flags = vec![format!("--exclude-inbound-ports={READINESS_PORT}")];
    let annotation = |suffix: &str| {
        let key = format!("traffic.kuma.io/exclude-{suffix}");
        let text: String = annotations
            .get(&key)
            .map(String::as_str)
            .unwrap_or_default()
            .split_whitespace()
            .collect();
        (key, text)
    };
    for (suffix, check) in [
        (
            "inbound-ports",
            validate_ports as fn(&str) -> Result<(), String>,
        ),
        ("outbound-ports", validate_ports),
        ("inbound-ips", validate_cidrs),
        ("outbound-ips", validate_cidrs),
    ] {
        let (key, list) = annotation(suffix);
        if !list.is_empty() {
            check(&list).map_err(|reason| format!("{key}: {reason}"))?;
            flags.push(format!("--exclude-{suffix}={list}"));
        }
    }
    // The last two annotations predate Kuma 2.9. They have the protocol in their name and can list
    // several users.
    for (suffix, protocol) in [
        ("outbound-ports-for-uids", None),
        ("outbound-tcp-ports-for-uids", Some("tcp")),
        ("outbound-udp-ports-for-uids", Some("udp")),
    ] {
        let (key, list) = annotation(suffix);
        for entry in list.split(';').filter(|entry| !entry.is_empty()) {
            let rules = match protocol {
                None => vec![entry.to_owned()],
                Some(protocol) => {
                    let (ports, users) = entry.rsplit_once(':').unwrap_or(("", entry));
                    let users = users.split(',');
                    users
                        .map(|user| format!("{protocol}:{ports}:{user}"))
                        .collect()
                }
            };
            for rule in rules {
                let parsed = rule.parse::<ExcludedUids>();
                parsed.map_err(|error| format!("{key}: {error}"))?;
                flags.push(format!("--exclude-outbound-ports-for-uids={rule}"));
            }
        }
    }
    Ok(flags)
}

fn validate_ports(list: &str) -> Result<(), String> {
    parse_port_ranges(list)
        .map(drop)
        .map_err(|error| error.to_string())
}

fn validate_cidrs(list: &str) -> Result<(), String> {
    let is_valid = |text: &&str| text.parse::<IpAddr>().is_ok() || text.parse::<IpNet>().is_ok();
    match list.split(',').find(|text| !is_valid(text)) {
        Some(invalid) => Err(format!(
            "{invalid:?} is not an IP address (10.0.0.1) or a CIDR (10.0.0.0/8)"
        )),
        None => Ok(()),
    }
}
