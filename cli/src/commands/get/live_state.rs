//! Adds the current state of proxies and zones to their resources, for table output only.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use torii_api_types::status::{ReportedProxy, ReportedZone, Status, product_version};
use torii_client::{ClientError, RestClient};
use torii_resource::Kind as _;
use torii_resource::kind::Descriptor;
use torii_resource::kinds::{Dataplane, Zone, ZoneEgress, ZoneIngress};
use torii_resource::meta::label;

use crate::output::status::{proxy_state, zone_state};

use super::KindResources;
use super::columns::{LIVE, advertised_address, zone_of};

/// Sets the field [`LIVE`] of each proxy and zone.
///
/// # Errors
/// Fails if a request fails.
pub(super) async fn add(
    client: &RestClient,
    found: &mut [KindResources],
) -> Result<(), ClientError> {
    let has_state = |(kind, resources): &&mut KindResources| {
        let kinds = [
            Dataplane::DESCRIPTOR,
            ZoneIngress::DESCRIPTOR,
            ZoneEgress::DESCRIPTOR,
            Zone::DESCRIPTOR,
        ];
        kinds.contains(kind) && !resources.is_empty()
    };
    let mut found = found.iter_mut().filter(has_state).peekable();
    if found.peek().is_none() {
        return Ok(());
    }
    let status = client.status().await?;
    for (kind, resources) in found {
        if **kind == Zone::DESCRIPTOR {
            add_to_zones(client, &status, resources).await?;
        } else {
            add_to_proxies(&status, kind, resources);
        }
    }
    Ok(())
}

async fn add_to_zones(
    client: &RestClient,
    status: &Status,
    zones: &mut [Value],
) -> Result<(), ClientError> {
    let ingresses = client.list(&ZoneIngress::DESCRIPTOR, None).await?;
    let services = client.services(None).await?;
    for resource in zones {
        let Some(zone) = status
            .zones
            .iter()
            .find(|zone| resource["name"] == zone.name)
        else {
            continue;
        };
        let own = ingresses
            .iter()
            .filter(|ingress| zone_of(ingress) == zone.name);
        let addresses = own
            .map(advertised_address)
            .filter(|address| !address.is_empty());
        let services = services
            .iter()
            .filter(|service| service.zones.contains(&zone.name));
        resource[LIVE] = json!({
            "state": zone_state(zone).0,
            "version": product_version(&zone.version),
            "kind": zone.kind,
            "node": zone.node,
            "services": services.count().to_string(),
            "ingresses": addresses.collect::<Vec<_>>(),
        });
    }
    Ok(())
}

fn add_to_proxies(status: &Status, kind: &Descriptor, proxies: &mut [Value]) {
    let zones = status.zones.iter().map(|zone| {
        let proxies = zone.proxies.iter().map(|proxy| (proxy.id.as_str(), proxy));
        (zone.name.as_str(), (zone, proxies.collect()))
    });
    let zones: BTreeMap<&str, (&ReportedZone, BTreeMap<&str, &ReportedProxy>)> = zones.collect();
    let is_zone = status.role == "zone";
    for resource in proxies {
        let zone = zones.get(zone_of(resource).as_str());
        let find = |name: &Value| {
            let mesh = resource["mesh"].as_str().unwrap_or(kind.name);
            zone?.1.get(format!("{mesh}/{}", name.as_str()?).as_str())
        };
        // A synced copy can have a hash suffix, while its zone reports the original name.
        let [name, namespace] =
            [label::DISPLAY_NAME, label::NAMESPACE].map(|key| &resource["labels"][key]);
        let parts = name.as_str().zip(namespace.as_str());
        let qualified = Value::from(parts.map(|(name, namespace)| format!("{name}.{namespace}")));
        let proxy = [&resource["name"], &qualified, name]
            .into_iter()
            .find_map(find);
        let state = match (zone, proxy) {
            (_, Some(proxy)) => proxy_state(proxy.state).0,
            (Some((zone, _)), None) if is_zone || zone.reports_proxies() => "no-proxy",
            _ => "unknown",
        };
        let version = proxy.map(|proxy| &proxy.envoy_version);
        resource[LIVE] = json!({ "state": state, "version": version });
    }
}

#[cfg(test)]
mod tests {
    use torii_api_types::status::ProxyState;

    use super::*;

    #[test]
    fn proxy_state_comes_from_its_own_zone() {
        let zone = |name: &str, connected, state| ReportedZone {
            name: name.to_owned(),
            connected: Some(connected),
            proxies: vec![ReportedProxy {
                id: "default/web".to_owned(),
                state,
                ..ReportedProxy::default()
            }],
            ..ReportedZone::default()
        };
        let status = Status {
            zones: vec![
                zone("east", true, ProxyState::Acknowledged),
                zone("west", true, ProxyState::Disconnected),
                zone("north", false, ProxyState::Unknown),
            ],
            ..Status::default()
        };
        for (zone, name, expected) in [
            ("east", "web", "acknowledged"),
            ("west", "web", "disconnected"),
            ("north", "web", "unknown"),
            ("east", "db", "no-proxy"),
            ("north", "db", "unknown"),
            ("south", "web", "unknown"),
        ] {
            let labels = json!({ label::ZONE: zone, label::DISPLAY_NAME: name });
            let mut proxies = [json!({"mesh": "default", "name": "hashed", "labels": labels})];
            add_to_proxies(&status, &Dataplane::DESCRIPTOR, &mut proxies);
            assert_eq!(proxies[0][LIVE]["state"], expected, "{zone} {name}");
        }
    }
}
