//! Parts of a zone's bootstrap that are this machine's own business. PURE.
//!
//! The zone writes the document for whoever asks, `kuma-dp` too, which needs a TCP port for Envoy's admin interface and
//! puts the token into it. Here both stay between Envoy and this process: the admin interface is a socket that only our
//! user can open, and the way to the zone leads through this process, which knows the token (see [`super::XdsProxy`]).

use std::path::Path;

use serde_json::{Map, Value, json};

/// Names of the cluster that leads to the zone (control-plane-api §11.5).
const ZONE_CLUSTERS: [&str; 2] = ["ads_cluster", "system_ads"];
/// Only the owner may connect.
const MODE: u32 = 0o600;

/// The sockets between Envoy and this process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sockets<'a> {
    /// Socket file of Envoy's admin interface.
    pub(crate) admin: &'a Path,
    /// Socket file on which this process takes Envoy's streams to the zone.
    pub(crate) zone: &'a Path,
}

/// The document as this machine's Envoy gets it, as JSON.
///
/// # Errors
/// What is missing in it.
pub(crate) fn localize(bootstrap: &[u8], sockets: Sockets<'_>) -> Result<String, String> {
    let text = std::str::from_utf8(bootstrap).map_err(|error| error.to_string())?;
    // Without a snippet: a document of Kuma's has the token.
    let options = serde_saphyr::options! { with_snippet: false };
    let mut document: Map<String, Value> =
        serde_saphyr::from_str_with_options(text, options).map_err(|error| error.to_string())?;
    let pipe = |path: &Path| json!({ "path": path.display().to_string(), "mode": MODE });
    document.insert(
        "admin".to_owned(),
        json!({ "address": { "pipe": pipe(sockets.admin) } }),
    );
    if let Some(metadata) = at(&mut document, "/node/metadata").and_then(Value::as_object_mut) {
        // Others take these for a port that they can ask.
        metadata.retain(|key, _| !key.starts_with("dataplane.admin."));
    }
    for part in document.values_mut() {
        forget_credentials(part);
    }
    let clusters = at(&mut document, "/staticResources/clusters").and_then(Value::as_array_mut);
    let zone = clusters.into_iter().flatten().find(|cluster| {
        let name = cluster.get("name").and_then(Value::as_str);
        name.is_some_and(|name| ZONE_CLUSTERS.contains(&name))
    });
    let zone = zone
        .and_then(Value::as_object_mut)
        .ok_or("it has no cluster that leads to the zone")?;
    let name = zone.get("name").cloned();
    zone.retain(|key, _| {
        // Neither TLS nor options of TCP are for a socket file.
        !matches!(
            key.as_str(),
            "transportSocket" | "upstreamConnectionOptions" | "dnsLookupFamily"
        )
    });
    zone.insert("type".to_owned(), "STATIC".into());
    let endpoint = json!({ "endpoint": { "address": { "pipe": { "path": sockets.zone.display().to_string() } } } });
    zone.insert(
        "loadAssignment".to_owned(),
        json!({ "clusterName": name, "endpoints": [{ "lbEndpoints": [endpoint] }] }),
    );
    Ok(Value::Object(document).to_string())
}

/// Takes out what calls to control planes bring along: the token.
fn forget_credentials(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.remove("initialMetadata");
            fields.values_mut().for_each(forget_credentials);
        }
        Value::Array(items) => items.iter_mut().for_each(forget_credentials),
        _ => {}
    }
}

/// Returns the value at a path of two names.
fn at<'a>(document: &'a mut Map<String, Value>, path: &str) -> Option<&'a mut Value> {
    let (first, rest) = path.strip_prefix('/')?.split_once('/')?;
    document.get_mut(first)?.get_mut(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIVEN: &str = "\
node: {id: default.gw, metadata: {dataplane.admin.port: '9901', dataplane.admin.address: 127.0.0.1, workdir: /w}}
admin: {address: {socketAddress: {address: 127.0.0.1, portValue: 9901}}}
dynamicResources:
  adsConfig:
    grpcServices:
    - envoyGrpc: {clusterName: ads_cluster}
      initialMetadata: [{key: authorization, value: aa.bb.cc}]
hdsConfig: {grpcServices: [{envoyGrpc: {clusterName: ads_cluster}, initialMetadata: [{key: authorization, value: aa.bb.cc}]}]}
staticResources:
  clusters:
  - {name: access_log_sink, type: STATIC}
  - name: ads_cluster
    type: STRICT_DNS
    transportSocket: {name: envoy.transport_sockets.tls}
    typedExtensionProtocolOptions: {http: {}}
    loadAssignment: {clusterName: ads_cluster, endpoints: [{lbEndpoints: [{endpoint: {address: {socketAddress: {address: zone, portValue: 5678}}}}]}]}
";

    fn localized(text: &str) -> Result<Value, String> {
        let sockets = Sockets {
            admin: Path::new("/w/admin.sock"),
            zone: Path::new("/w/zone.sock"),
        };
        localize(text.as_bytes(), sockets).map(|text| serde_json::from_str(&text).unwrap())
    }

    #[test]
    fn neither_token_nor_port_stay_in_it() {
        let document = localized(GIVEN).unwrap();
        let text = document.to_string();
        for gone in ["aa.bb.cc", "9901", "5678", "socketAddress", "tls"] {
            assert!(!text.contains(gone), "{gone}: {text}");
        }
        assert_eq!(
            document["admin"]["address"]["pipe"]["path"],
            "/w/admin.sock"
        );
        let zone = &document["staticResources"]["clusters"][1];
        assert_eq!(zone["type"], "STATIC");
        assert_eq!(
            zone["loadAssignment"]["endpoints"][0]["lbEndpoints"][0]["endpoint"]["address"]["pipe"]
                ["path"],
            "/w/zone.sock"
        );
        assert_eq!(zone["typedExtensionProtocolOptions"], json!({ "http": {} }));
        assert_eq!(document["node"]["metadata"], json!({ "workdir": "/w" }));
    }

    #[test]
    fn a_document_without_a_way_to_the_zone_is_refused() {
        let error = localized("node: {}\n").unwrap_err();
        assert!(error.contains("leads to the zone"), "{error}");
        assert!(localized("[]").is_err());
    }
}
