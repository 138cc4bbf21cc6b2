//! Converts Services and EndpointSlices to the BackendServices that `torii-kube` would write.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};
use torii_resource::format::{self, ReadOptions};
use torii_resource::gateway_api::{
    BackendEndpoint, BackendPort, BackendService, EndpointConditions, NamespacedName,
};
use torii_resource::{Document, FormatError};

/// The label with which an EndpointSlice names its Service.
const SERVICE_LABEL: &str = "kubernetes.io/service-name";

/// The Services and EndpointSlices of the input.
#[derive(Debug, Default)]
pub struct ServiceManifests {
    services: BTreeMap<NamespacedName, ServiceSpec>,
    /// By the name of their Service.
    slices: BTreeMap<NamespacedName, Vec<Slice>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ServiceSpec {
    r#type: String,
    external_name: String,
    ports: Vec<BackendPort>,
    session_affinity: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Slice {
    // `kubectl get` prints `null` for an empty slice.
    ports: Option<Vec<SlicePort>>,
    endpoints: Option<Vec<SliceEndpoint>>,
}

#[derive(Debug, Deserialize)]
struct SlicePort {
    #[serde(default)]
    name: String,
    port: Option<u32>,
}

#[derive(Debug, Deserialize)]
struct SliceEndpoint {
    addresses: Vec<String>,
    #[serde(default)]
    conditions: EndpointConditions,
}

impl ServiceManifests {
    /// Adds a Kubernetes object, and returns whether it is a Service or an EndpointSlice.
    ///
    /// # Errors
    /// Fails if one of its fields has the wrong type.
    pub fn add(&mut self, object: &Value) -> Result<bool, serde_json::Error> {
        let meta = &object["metadata"];
        let namespace = meta["namespace"].as_str().unwrap_or("default");
        let name = |name: &Value| NamespacedName::new(namespace, name.as_str().unwrap_or_default());
        match (object["apiVersion"].as_str(), object["kind"].as_str()) {
            (Some("v1"), Some("Service")) => {
                let spec = Option::deserialize(&object["spec"])?.unwrap_or_default();
                self.services.insert(name(&meta["name"]), spec);
            }
            (Some("discovery.k8s.io/v1"), Some("EndpointSlice")) => {
                let slices = self.slices.entry(name(&meta["labels"][SERVICE_LABEL]));
                slices.or_default().push(Slice::deserialize(object)?);
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Returns a BackendService for each Service.
    ///
    /// # Errors
    /// Fails if a document cannot be parsed.
    pub fn into_documents(self) -> Result<Vec<Document>, FormatError> {
        let documents = self.services.into_iter().map(|(name, mut spec)| {
            let slices = self.slices.get(&name).map_or(&[][..], Vec::as_slice);
            for port in &mut spec.ports {
                let endpoints = slices
                    .iter()
                    .flat_map(|slice| slice.serving(&port.name))
                    .collect();
                port.set_endpoints(endpoints);
            }
            let spec = BackendService {
                external_name: (spec.r#type == "ExternalName").then_some(spec.external_name),
                ports: spec.ports,
                ..BackendService::default()
            }
            .with_affinity(spec.session_affinity);
            let text =
                json!({"type": "BackendService", "name": name.resource_name(), "spec": spec});
            let source = format!("Service {name}");
            format::from_json(
                text.to_string().as_bytes(),
                &source,
                &ReadOptions::default(),
            )
        });
        documents.collect()
    }
}

impl Slice {
    /// Returns the endpoints of the port with this name that can take requests.
    fn serving(&self, port_name: &str) -> Vec<BackendEndpoint> {
        let mut ports = self.ports.iter().flatten();
        let port = ports.find(|port| port.name == port_name);
        let endpoints = self.endpoints.iter().flatten().filter_map(|endpoint| {
            let (address, is_terminating) =
                endpoint.conditions.serving_address(&endpoint.addresses)?;
            Some(BackendEndpoint {
                address,
                port: port?.port?,
                is_terminating,
                mesh: None,
                // They matter only for a proxy on a node.
                hints: None,
            })
        });
        endpoints.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terminating_endpoint_serves_unless_it_says_otherwise() {
        for (serving, expected) in [(None, 1), (Some(true), 1), (Some(false), 0)] {
            let conditions = json!({"ready": false, "terminating": true, "serving": serving});
            let slice = Slice::deserialize(json!({
                "ports": [{"port": 80}],
                "endpoints": [{"addresses": ["10.0.0.1"], "conditions": conditions}],
            }))
            .unwrap();
            let endpoints = slice.serving("");
            assert_eq!(endpoints.len(), expected, "{serving:?}");
            assert!(endpoints.iter().all(|endpoint| endpoint.is_terminating));
        }
    }
}
