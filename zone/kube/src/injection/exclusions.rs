//! Traffic that goes past a pod's proxy, as Kuma's annotations say it.

use std::net::IpAddr;

use ipnet::IpNet;
use torii_transparent_proxy::{ExcludedUids, port_spans};

use crate::pods::StringMap;
use crate::proxy::READINESS_PORT;

/// Returns the flags of `torii install transparent-proxy` for it.
///
/// # Errors
/// A sentence that names the annotation: a pod whose traffic cannot be led would never start.
pub(super) fn spared(annotations: &StringMap) -> Result<Vec<String>, String> {
    let mut flags = vec![format!("--exclude-inbound-ports={READINESS_PORT}")];
    let said = |what: &str| {
        let key = format!("traffic.kuma.io/exclude-{what}");
        let text = annotations.get(&key).map(String::as_str);
        let text: String = text.unwrap_or_default().split_whitespace().collect();
        (key, text)
    };
    for (what, check) in [
        ("inbound-ports", ports as fn(&str) -> Result<(), String>),
        ("outbound-ports", ports),
        ("inbound-ips", networks),
        ("outbound-ips", networks),
    ] {
        let (key, list) = said(what);
        if !list.is_empty() {
            check(&list).map_err(|reason| format!("{key}: {reason}"))?;
            flags.push(format!("--exclude-{what}={list}"));
        }
    }
    // The last two are those of Kuma before 2.9: the protocol is in the name, and there may be several users.
    for (what, protocol) in [
        ("outbound-ports-for-uids", None),
        ("outbound-tcp-ports-for-uids", Some("tcp")),
        ("outbound-udp-ports-for-uids", Some("udp")),
    ] {
        let (key, list) = said(what);
        for one in list.split(';').filter(|one| !one.is_empty()) {
            let all = match protocol {
                None => vec![one.to_owned()],
                Some(protocol) => {
                    let (ports, users) = one.rsplit_once(':').unwrap_or(("", one));
                    let users = users.split(',');
                    users
                        .map(|users| format!("{protocol}:{ports}:{users}"))
                        .collect()
                }
            };
            for users in all {
                let checked = users.parse::<ExcludedUids>();
                checked.map_err(|error| format!("{key}: {error}"))?;
                flags.push(format!("--exclude-outbound-ports-for-uids={users}"));
            }
        }
    }
    Ok(flags)
}

fn ports(list: &str) -> Result<(), String> {
    port_spans(list)
        .map(drop)
        .map_err(|error| error.to_string())
}

fn networks(list: &str) -> Result<(), String> {
    let is_one = |text: &&str| text.parse::<IpAddr>().is_ok() || text.parse::<IpNet>().is_ok();
    match list.split(',').find(|text| !is_one(text)) {
        Some(wrong) => Err(format!(
            "{wrong:?} is neither an address, as 10.0.0.1, nor a network, as 10.0.0.0/8"
        )),
        None => Ok(()),
    }
}
