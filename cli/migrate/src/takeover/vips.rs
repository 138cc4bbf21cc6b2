//! Collects the VIPs that a Kuma zone has given to applications.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use serde_json::{Map, Value};
use torii_resource::labels::MANAGED_BY_KUBERNETES;
use torii_resource::meta::label;
use torii_resource::{Resource, Stamp};
use torii_vip::{InheritedVips, service_lease_name, validation};

use crate::source::KumaDocument;
use crate::{items, text};

/// Returns the VIPs in the export of a zone.
///
/// # Errors
/// Fails if a VIP is not an IPv4 address, or a table of VIPs has an unknown format.
pub(crate) fn collect(documents: &[KumaDocument]) -> Result<InheritedVips, String> {
    let mut vips = InheritedVips::default();
    for document in documents {
        let found = match table_mesh(document) {
            Some(_) => hostname_vips(document),
            None => service_vip(document).map(|vip| vip.into_iter().collect()),
        };
        vips.0
            .extend(found.map_err(|reason| format!("{}: {reason}", document.key))?);
    }
    Ok(vips)
}

/// Returns the mesh, if the document has the VIPs of its `.mesh` and other hostnames.
pub(super) fn table_mesh(document: &KumaDocument) -> Option<&str> {
    let name = document.key.name.strip_prefix("kuma-")?;
    if !["Config", "ConfigMap"].contains(&document.kind()) {
        return None;
    }
    name.strip_suffix("-dns-vips")
}

/// Reads Kuma's table, whose keys are `0:SERVICE`, `1:HOST` or `2:HOSTNAME`.
pub(super) fn table(document: &KumaDocument) -> Option<Map<String, Value>> {
    let fields = document.value.get("data").unwrap_or(&document.value);
    serde_json::from_str(text(&fields["config"])).ok()
}

fn hostname_vips(document: &KumaDocument) -> Result<Vec<(Arc<str>, Ipv4Addr)>, String> {
    const UNKNOWN: &str =
        "unknown format; turn off KUMA_EXPERIMENTAL_USE_TAG_FIRST_VIRTUAL_OUTBOUND_MODEL";
    let mut vips = Vec::new();
    for (key, entry) in &table(document).ok_or(UNKNOWN)? {
        let hostname = match key.split_once(':').ok_or(UNKNOWN)? {
            ("0", service) => validation::service_hostname(service),
            (_, host) => host.to_owned(),
        };
        // The address of a Kubernetes Service or an external server stands for itself.
        if hostname.parse::<IpAddr>().is_err() {
            vips.extend(parse(&entry["address"])?.map(|vip| (hostname.into(), vip)));
        }
    }
    Ok(vips)
}

fn service_vip(document: &KumaDocument) -> Result<Option<(Arc<str>, Ipv4Addr)>, String> {
    // Kuma lists the cluster IP of a Kubernetes Service as its VIP.
    if document.label(label::MANAGED_BY) == Some(MANAGED_BY_KUBERNETES) && super::is_own(document) {
        return Ok(None);
    }
    let status = &document.value["status"];
    let listed = items(&status["vips"]).first();
    let single = &status["vip"];
    let vip = listed.unwrap_or(single);
    let Some(vip) = parse(&vip["ip"])? else {
        return Ok(None);
    };
    let service = Resource {
        key: document.key.clone(),
        labels: (&document.labels).into(),
        spec: Vec::new().into(),
        created: Stamp::default(),
        modified: Stamp::default(),
    };
    Ok(service_lease_name(&service).map(|name| (name, vip)))
}

fn parse(address: &Value) -> Result<Option<Ipv4Addr>, String> {
    let address = text(address);
    let parsed = (!address.is_empty()).then(|| address.parse()).transpose();
    parsed.map_err(|_| format!("Torii keeps only IPv4 VIPs, and not {address}"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::source::parse_export;

    const EXPORT: &str = r#"
{type: Config, name: kuma-default-dns-vips, config: '{"0:web": {"address": "240.0.0.1"},
  "1:db.example.com": {"address": "240.0.0.2"}, "1:10.96.0.7": {"address": "10.96.0.7"}}'}
---
{type: MeshService, mesh: default, name: api-5c75xw87847wvc4c, status: {vips: [{ip: 241.0.0.1}]},
  labels: {kuma.io/origin: global, kuma.io/zone: west, kuma.io/display-name: api}}
---
{type: MeshService, mesh: default, name: shop, labels: {kuma.io/managed-by: k8s-controller}, status: {vips: [{ip: 10.96.0.7}]}}
---
{type: MeshExternalService, mesh: default, name: pay, labels: {kuma.io/zone: east}, status: {vip: {ip: 242.0.0.1}}}"#;

    #[test]
    fn vips_are_collected_under_the_names_of_their_leases() {
        let collect = |export: &str| collect(&parse_export("e", export, "kuma-system").unwrap());
        let expected = json!({
            "web.mesh": "240.0.0.1",
            "db.example.com": "240.0.0.2",
            "MeshService/default/west//api": "241.0.0.1",
            "MeshExternalService/default/east//pay": "242.0.0.1",
        });
        assert_eq!(json!(collect(EXPORT).unwrap()), expected);
        for (from, to, reason) in [
            ("240.0.0.1", "fd00::1", "only IPv4"),
            ("0:web", "perService", "unknown format"),
        ] {
            let error = collect(&EXPORT.replace(from, to)).unwrap_err();
            assert!(error.contains(reason), "{error}");
        }
    }
}
