//! Builds the MeshAccessLog that the parameter `accessLog` stands for.

use k8s_openapi::NamespaceResourceScope;
use kube::core::ObjectMeta;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use torii_resource::edge::ACCESS_LOG_FIELDS;
use torii_resource::meta::label;

use crate::cluster::{FIELD_MANAGER, MANAGED_BY_LABEL};
use crate::gateway_instance::GatewayWorkload;

/// Format of the access log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub(super) enum AccessLogFormat {
    /// No log.
    #[default]
    Disabled,
    /// The default format of a MeshAccessLog.
    Text,
    /// One JSON object on each line.
    Json,
}

/// A MeshAccessLog custom resource. The other kinds of Kuma need no type, because `torii-kube` only
/// reads them.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct MeshAccessLog {
    api_version: String,
    kind: String,
    metadata: ObjectMeta,
    spec: Value,
}

impl k8s_openapi::Resource for MeshAccessLog {
    type Scope = NamespaceResourceScope;

    const API_VERSION: &'static str = "kuma.io/v1alpha1";
    const GROUP: &'static str = crate::crds::GROUP;
    const KIND: &'static str = "MeshAccessLog";
    const VERSION: &'static str = crate::crds::VERSION;
    const URL_PATH_SEGMENT: &'static str = "meshaccesslogs";
}

impl k8s_openapi::Metadata for MeshAccessLog {
    type Ty = ObjectMeta;

    fn metadata(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn metadata_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}

/// Returns the policy that logs the traffic of a Gateway in `mesh`, unless the log is disabled.
pub(super) fn build(
    format: AccessLogFormat,
    workload: &GatewayWorkload,
    mesh: &str,
) -> Option<MeshAccessLog> {
    let mut file = json!({ "path": "/dev/stdout" });
    match format {
        AccessLogFormat::Disabled => return None,
        AccessLogFormat::Text => {}
        AccessLogFormat::Json => {
            let fields =
                ACCESS_LOG_FIELDS.map(|(key, value)| json!({ "key": key, "value": value }));
            file["format"] = json!({ "type": "Json", "json": fields, "omitEmptyValues": true });
        }
    }
    // Without the labels of `spec.infrastructure`, because some labels change what a policy does.
    let labels = [(MANAGED_BY_LABEL, FIELD_MANAGER), (label::MESH, mesh)]
        .map(|(key, value)| (key.to_owned(), value.to_owned()));
    Some(MeshAccessLog {
        api_version: <MeshAccessLog as k8s_openapi::Resource>::API_VERSION.to_owned(),
        kind: <MeshAccessLog as k8s_openapi::Resource>::KIND.to_owned(),
        metadata: ObjectMeta {
            name: Some(workload.name.clone()),
            namespace: Some(workload.namespace.clone()),
            labels: Some(labels.into()),
            owner_references: Some(vec![workload.owner.clone()]),
            ..ObjectMeta::default()
        },
        // An item in `to` would replace the logs of broader policies. A rule logs in addition.
        spec: json!({
            "targetRef": { "kind": "Gateway", "name": workload.owner.name },
            "rules": [{ "default": { "backends": [{ "type": "File", "file": file }] } }],
        }),
    })
}
