//! Spreads the proxies of a takeover over time. Each loses its open connections when it moves, because
//! Envoy drains the filter chains that Torii replaces.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use torii_index::ProxyId;
use torii_resource::ResourceKey;

use crate::report::{MigrationReport, MigrationStatus};
use crate::source::KumaDocument;
use crate::text;

/// Envoy's longest pause between attempts to connect, plus the default drain time of `kuma-dp`.
const INTERVAL_SECONDS: u32 = 60;

/// The seconds that the proxies after the first batch wait, by proxy ID.
pub(crate) type Delays = BTreeMap<String, u32>;

/// Deals the Dataplanes out by name, which separates the replicas of a service. Ingresses and egresses
/// do not wait, because a zone advertises only those that are connected.
pub(crate) fn plan(
    export: &[KumaDocument],
    count: u32,
    now: Timestamp,
    report: &mut MigrationReport,
) -> Delays {
    let mut proxies = BTreeSet::new();
    let mut expirations = BTreeMap::new();
    for document in export {
        match document.kind() {
            "Dataplane" => {
                proxies.insert(proxy_id(document));
            }
            "DataplaneInsight" => {
                let insight = document.value.get("status").unwrap_or(&document.value);
                if let Ok(time) =
                    text(&insight["mTLS"]["certificateExpirationTime"]).parse::<Timestamp>()
                {
                    expirations.insert(proxy_id(document), time);
                }
            }
            "Zone" => warn_of_closed_connections(&document.key, count, report),
            _ => {}
        }
    }
    let mut delays = Delays::new();
    for (id, batch) in proxies.iter().zip((0..count).cycle()) {
        if batch == 0 {
            continue;
        }
        let delay = batch * INTERVAL_SECONDS;
        delays.insert(id.to_string(), delay);
        if let Some(expires) = expirations.get(id)
            && expires.duration_since(now).as_secs() < i64::from(delay + INTERVAL_SECONDS)
        {
            let detail =
                "its certificate can expire before its batch has moved; use fewer --batches";
            report.add(MigrationStatus::Invalid, &id.key(), detail);
        }
    }
    delays
}

fn proxy_id(document: &KumaDocument) -> ProxyId {
    let name = match document.value["metadata"]["namespace"].as_str() {
        Some(namespace) => format!("{}.{namespace}", document.key.name),
        None => document.key.name.clone(),
    };
    ProxyId {
        mesh: document.key.mesh.clone(),
        name,
    }
}

fn warn_of_closed_connections(zone: &ResourceKey, count: u32, report: &mut MigrationReport) {
    let when = match count {
        1 => "all within about a minute; --batches spreads that".to_owned(),
        _ => format!("in {count} batches, one minute apart"),
    };
    let detail = format!(
        "open connections through its proxies, such as WebSockets and those to databases, end when the proxies move: {when}"
    );
    report.add(MigrationStatus::Warning, zone, detail);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::parse_export;

    const EXPORT: &str = "\
{type: Zone, name: east}
---
{type: ZoneIngress, name: in}
---
{type: Dataplane, mesh: m, name: a}
---
{apiVersion: kuma.io/v1alpha1, kind: Dataplane, mesh: m, metadata: {name: b, namespace: shop}}
---
{type: Dataplane, mesh: m, name: c}
---
{type: DataplaneInsight, mesh: m, name: c, mTLS: {certificateExpirationTime: '1970-01-01T00:02:30Z'}}";

    #[test]
    fn proxies_wait_in_turn_but_not_beyond_their_certificates() {
        let export = parse_export("e.yaml", EXPORT, "kuma-system").unwrap();
        for (count, expected, invalid) in [
            (1, "{}", 0),
            (2, r#"{"m/b.shop":60}"#, 0),
            (3, r#"{"m/b.shop":60,"m/c":120}"#, 1),
        ] {
            let mut report = MigrationReport::default();
            let delays = plan(&export, count, Timestamp::UNIX_EPOCH, &mut report);
            assert_eq!(serde_json::to_string(&delays).unwrap(), expected);
            assert_eq!(report.count(MigrationStatus::Invalid), invalid);
            assert_eq!(report.count(MigrationStatus::Warning), 1);
        }
    }
}
