//! Adds the current state of proxies, zones and edge policies to their resources, for table output only.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use torii_api_types::status::{
    ControlPlaneRole, ReportedProxy, ReportedZone, ServedState, Status, product_version,
};
use torii_client::{ClientError, RestClient};
use torii_resource::edge::{ACMECertificate, ACMEStatus, policy_kind};
use torii_resource::kind::Descriptor;
use torii_resource::kinds::{Dataplane, Zone, ZoneEgress, ZoneIngress};
use torii_resource::meta::label;
use torii_resource::{JsonKind as _, Kind as _};

use crate::output::status::{proxy_state, zone_state};

use super::KindResources;
use super::columns::{LIVE, advertised_address, zone_of};

/// The kinds that have a current state.
const LIVE_KINDS: [Descriptor; 5] = [
    ACMECertificate::DESCRIPTOR,
    Dataplane::DESCRIPTOR,
    ZoneIngress::DESCRIPTOR,
    ZoneEgress::DESCRIPTOR,
    Zone::DESCRIPTOR,
];

/// Sets the field [`LIVE`] of each proxy, zone and edge policy. Sends no request if there are none.
///
/// # Errors
/// Fails if a request fails.
pub(super) async fn add(
    client: &RestClient,
    found: &mut [KindResources],
) -> Result<(), ClientError> {
    add_to_policies(client, found).await?;
    let with_state: Vec<&mut KindResources> = found
        .iter_mut()
        .filter(|(kind, resources)| LIVE_KINDS.contains(kind) && !resources.is_empty())
        .collect();
    if with_state.is_empty() {
        return Ok(());
    }
    let status = client.status().await?;
    for (kind, resources) in with_state {
        if **kind == Zone::DESCRIPTOR {
            add_to_zones(client, &status, resources).await?;
        } else if **kind == ACMECertificate::DESCRIPTOR {
            add_to_certificates(client, resources).await?;
        } else {
            add_to_proxies(&status, kind, resources);
        }
    }
    Ok(())
}

async fn add_to_policies(
    client: &RestClient,
    found: &mut [KindResources],
) -> Result<(), ClientError> {
    let with_policies: Vec<&mut KindResources> = found
        .iter_mut()
        .filter(|(kind, resources)| policy_kind(kind.name).is_some() && !resources.is_empty())
        .collect();
    if with_policies.is_empty() {
        return Ok(());
    }
    let statuses = client.resource_statuses(None).await?;
    for (kind, policies) in with_policies {
        let states: BTreeMap<&str, ServedState> = statuses
            .iter()
            .filter(|status| status.resource.kind.as_str() == kind.name)
            .map(|status| (status.resource.name.as_str(), status.state))
            .collect();
        for policy in policies {
            let name = policy["name"].as_str().unwrap_or_default();
            let state = states.get(name).copied().unwrap_or_default();
            policy[LIVE] = json!({ "state": state.as_str() });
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
        let name = &resource["name"];
        let Some(zone) = status.zones.iter().find(|zone| *name == zone.name) else {
            continue;
        };
        let ingress_addresses: Vec<_> = ingresses
            .iter()
            .filter(|ingress| zone_of(ingress) == zone.name)
            .map(advertised_address)
            .filter(|address| !address.is_empty())
            .collect();
        let service_count = services
            .iter()
            .filter(|service| service.zones.contains(&zone.name))
            .count();
        let (state, _style) = zone_state(zone);
        resource[LIVE] = json!({
            "state": state,
            "version": product_version(&zone.version),
            "kind": zone.kind,
            "node": zone.node,
            "services": service_count.to_string(),
            "ingresses": ingress_addresses,
        });
    }
    Ok(())
}

async fn add_to_certificates(
    client: &RestClient,
    certificates: &mut [Value],
) -> Result<(), ClientError> {
    let stored = client.list(&ACMEStatus::DESCRIPTOR, None).await?;
    let mut states = BTreeMap::new();
    for status in &stored {
        if let (Some(name), Ok(state)) = (
            status["name"].as_str(),
            serde_json::from_value::<ACMEStatus>(status["spec"].clone()),
        ) {
            states.insert(name.to_owned(), state);
        }
    }
    for certificate in certificates {
        let spec: ACMECertificate =
            serde_json::from_value(certificate["spec"].clone()).unwrap_or_default();
        // It only stands for the certificates of routes.
        if spec.dns_names.is_empty() {
            continue;
        }
        let state = states.remove(certificate["name"].as_str().unwrap_or_default());
        certificate[LIVE] = match state {
            Some(state) if state.request_id == spec.request_id() => {
                json!({"state": state.condition().reason, "expires": state.not_after})
            }
            _ => json!({"state": "Unknown"}),
        };
    }
    Ok(())
}

fn add_to_proxies(status: &Status, kind: &Descriptor, proxies: &mut [Value]) {
    let zones: BTreeMap<&str, ZoneProxies<'_>> = status
        .zones
        .iter()
        .map(|zone| (zone.name.as_str(), ZoneProxies::new(zone)))
        .collect();
    // A zone control plane knows all of its own proxies.
    let is_from_zone = status.role == ControlPlaneRole::Zone;
    for resource in proxies {
        let zone = zones.get(zone_of(resource).as_str());
        let proxy = zone.and_then(|zone| zone.find(kind, resource));
        let state = match (proxy, zone) {
            (Some(proxy), _) => proxy_state(proxy.state).0,
            (None, Some(zone)) if is_from_zone || zone.report.reports_proxies() => "no-proxy",
            (None, _) => "unknown",
        };
        let version = proxy.map(|proxy| &proxy.envoy_version);
        resource[LIVE] = json!({ "state": state, "version": version });
    }
}

/// The report of a zone, with its proxies indexed by ID.
struct ZoneProxies<'a> {
    report: &'a ReportedZone,
    by_id: BTreeMap<&'a str, &'a ReportedProxy>,
}

impl<'a> ZoneProxies<'a> {
    fn new(report: &'a ReportedZone) -> Self {
        let by_id = report
            .proxies
            .iter()
            .map(|proxy| (proxy.id.as_str(), proxy))
            .collect();
        Self { report, by_id }
    }

    /// Returns the proxy of `resource`. Its ID is `MESH/NAME`, or `KIND/NAME` if it has no mesh.
    fn find(&self, kind: &Descriptor, resource: &Value) -> Option<&'a ReportedProxy> {
        let prefix = resource["mesh"].as_str().unwrap_or(kind.name);
        possible_names(resource)
            .iter()
            .find_map(|name| self.by_id.get(format!("{prefix}/{name}").as_str()))
            .copied()
    }
}

/// Returns the names under which a zone may report `resource`, in the order to try them. A synced
/// copy can have a hash suffix, while its zone reports the original name.
fn possible_names(resource: &Value) -> Vec<String> {
    let labels = &resource["labels"];
    let mut names = Vec::new();
    if let Some(name) = resource["name"].as_str() {
        names.push(name.to_owned());
    }
    if let Some(display_name) = labels[label::DISPLAY_NAME].as_str() {
        if let Some(namespace) = labels[label::NAMESPACE].as_str() {
            names.push(format!("{display_name}.{namespace}"));
        }
        names.push(display_name.to_owned());
    }
    names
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
