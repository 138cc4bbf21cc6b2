//! Adapts the zone's bootstrap to this agent.
//!
//! The zone generates the same bootstrap for `kuma-dp`, which needs a TCP port for the Envoy admin
//! API and the token in the document. This agent uses neither: the admin API listens on an
//! owner-only Unix socket, and xDS goes through the agent, which adds the token (see
//! [`crate::xds_proxy::XdsProxy`]).

use std::path::Path;

use serde_json::{Map, Value, json};

use crate::ProxyRequest;

/// Possible names of the zone's xDS cluster (control-plane-api §11.5).
const XDS_CLUSTER_NAMES: [&str; 2] = ["ads_cluster", "system_ads"];
/// Socket mode that allows only the owner to connect.
const SOCKET_MODE: u32 = 0o600;

/// The Unix sockets between Envoy and the agent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SocketPaths<'a> {
    /// Socket of the Envoy admin API.
    pub(crate) admin: &'a Path,
    /// Socket on which the agent accepts Envoy's xDS streams.
    pub(crate) xds: &'a Path,
}

/// Returns the patched bootstrap as JSON.
///
/// # Errors
/// Fails if the bootstrap cannot be parsed or has no xDS cluster.
pub(crate) fn patch_bootstrap(
    bootstrap: &[u8],
    sockets: SocketPaths<'_>,
) -> Result<String, String> {
    let text = std::str::from_utf8(bootstrap).map_err(|error| error.to_string())?;
    // Omit the source snippet from errors because a Kuma bootstrap contains the token.
    let options = serde_saphyr::options! { with_snippet: false };
    let mut document: Map<String, Value> =
        serde_saphyr::from_str_with_options(text, options).map_err(|error| error.to_string())?;
    let pipe = |path: &Path| json!({ "path": path.display().to_string(), "mode": SOCKET_MODE });
    document.insert(
        "admin".to_owned(),
        json!({ "address": { "pipe": pipe(sockets.admin) } }),
    );
    if let Some(metadata) = get_path(&mut document, "/node/metadata").and_then(Value::as_object_mut)
    {
        // Other components would treat these as a reachable admin port.
        metadata.retain(|key, _| !key.starts_with("dataplane.admin."));
        // The zone routes the scrapes of a MeshMetric to this socket.
        let admin = sockets.admin.display().to_string();
        metadata.insert("torii.adminSocket".to_owned(), admin.into());
    }
    if let Some(Value::Array(layers)) = get_path(&mut document, "/layeredRuntime/layers") {
        // The agent lowers retry budgets there.
        layers.push(json!({ "name": "agent", "adminLayer": {} }));
    }
    for section in document.values_mut() {
        remove_credentials(section);
    }
    let clusters =
        get_path(&mut document, "/staticResources/clusters").and_then(Value::as_array_mut);
    let xds_cluster = clusters
        .into_iter()
        .flatten()
        .find(|cluster| {
            let name = cluster.get("name").and_then(Value::as_str);
            name.is_some_and(|name| XDS_CLUSTER_NAMES.contains(&name))
        })
        .and_then(Value::as_object_mut)
        .ok_or("no xDS cluster found")?;
    let name = xds_cluster.get("name").cloned();
    xds_cluster.retain(|key, _| {
        // TLS and TCP options do not apply to a Unix socket.
        !matches!(
            key.as_str(),
            "transportSocket" | "upstreamConnectionOptions" | "dnsLookupFamily"
        )
    });
    xds_cluster.insert("type".to_owned(), "STATIC".into());
    let endpoint = json!({ "endpoint": { "address": { "pipe": { "path": sockets.xds.display().to_string() } } } });
    xds_cluster.insert(
        "loadAssignment".to_owned(),
        json!({ "clusterName": name, "endpoints": [{ "lbEndpoints": [endpoint] }] }),
    );
    Ok(Value::Object(document).to_string())
}

/// Makes a saved bootstrap describe the process of `request`. Returns `None` if it has no node.
pub(crate) fn update_process(bootstrap: &str, request: &ProxyRequest) -> Option<String> {
    let mut document: Map<String, Value> = serde_json::from_str(bootstrap).ok()?;
    let metadata = get_path(&mut document, "/node/metadata")?.as_object_mut()?;
    metadata.insert(
        "dynamicMetadata".to_owned(),
        json!(request.dynamic_metadata),
    );
    metadata.insert("version".to_owned(), json!(request.version));
    metadata.insert("features".to_owned(), json!(request.features));
    Some(Value::Object(document).to_string())
}

/// Removes the gRPC metadata that contains the token.
fn remove_credentials(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.remove("initialMetadata");
            fields.values_mut().for_each(remove_credentials);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_credentials),
        _ => {}
    }
}

/// Returns the value at a two-segment path.
fn get_path<'a>(document: &'a mut Map<String, Value>, path: &str) -> Option<&'a mut Value> {
    let (first, rest) = path.strip_prefix('/')?.split_once('/')?;
    document.get_mut(first)?.get_mut(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOOTSTRAP: &str = "\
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

    fn patched(text: &str) -> Result<Value, String> {
        let sockets = SocketPaths {
            admin: Path::new("/w/admin.sock"),
            xds: Path::new("/w/zone.sock"),
        };
        patch_bootstrap(text.as_bytes(), sockets).map(|text| serde_json::from_str(&text).unwrap())
    }

    #[test]
    fn patch_removes_token_and_tcp_ports() {
        let document = patched(BOOTSTRAP).unwrap();
        let text = document.to_string();
        for removed in ["aa.bb.cc", "9901", "5678", "socketAddress", "tls"] {
            assert!(!text.contains(removed), "{removed}: {text}");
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
        assert_eq!(
            document["node"]["metadata"],
            json!({ "workdir": "/w", "torii.adminSocket": "/w/admin.sock" })
        );
    }

    #[test]
    fn bootstrap_without_xds_cluster_is_rejected() {
        let error = patched("node: {}\n").unwrap_err();
        assert!(error.contains("no xDS cluster"), "{error}");
        assert!(patched("[]").is_err());
    }
}
