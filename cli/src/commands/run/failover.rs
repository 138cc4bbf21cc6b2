//! Prepares the host for the GlobalTrafficPolicies with `failover` among its resources.

use serde_json::json;
use torii_client::RestClient;
use torii_resource::edge::{Failover, GlobalTrafficPolicy};
use torii_resource::kinds::{Dataplane, Mesh};
use torii_resource::{JsonKind as _, Kind as _};

use crate::commands::manifests::Manifests;
use crate::error::Failure;
use crate::output::{Terminal, error};

const MESH: &str = "default";

/// Returns the failover ports of the Gateways.
pub(super) fn ports(manifests: &Manifests) -> Vec<u16> {
    let mut ports = Vec::new();
    for document in manifests.documents() {
        let resource = &document.resource;
        if resource.key.kind.as_str() == GlobalTrafficPolicy::DESCRIPTOR.name
            && let Ok(policy) = GlobalTrafficPolicy::decode(&resource.spec)
            && policy
                .target_refs
                .iter()
                .any(|target| target.kind == "Gateway")
            && let Some(failover) = policy.failover
            && !failover.zones.is_empty()
            && let Ok(port) = u16::try_from(failover.port.unwrap_or(Failover::DEFAULT_PORT))
        {
            ports.push(port);
        }
    }
    ports
}

/// Returns whether the resources have failover, and leave the Mesh to Torii.
pub(super) fn needs_mtls(manifests: &Manifests) -> bool {
    !ports(manifests).is_empty()
        && manifests
            .keys()
            .all(|key| key.kind.as_str() != Mesh::DESCRIPTOR.name)
}

/// Turns on the mTLS with which the gateways accept each other. It leaves a Mesh alone that has mTLS
/// settings, or sidecars, whose traffic would then need permissions. Status says what such a Mesh lacks.
pub(super) async fn enable_mtls(global: &RestClient, terminal: Terminal) -> Result<(), Failure> {
    let (mut mesh, etag) = global.get_with_etag(&Mesh::DESCRIPTOR, "", MESH).await?;
    if !mesh["mtls"].is_null() {
        return Ok(());
    }
    let proxies = global.list(&Dataplane::DESCRIPTOR, Some(MESH)).await?;
    if proxies
        .iter()
        .any(|proxy| proxy["networking"]["gateway"]["type"] != "BUILTIN")
    {
        return Ok(());
    }
    mesh["mtls"] = json!({"enabledBackend": "ca", "backends": [{"name": "ca", "type": "builtin"}]});
    global
        .replace(&Mesh::DESCRIPTOR, "", MESH, &mesh, etag)
        .await?;
    error::note(
        "turned on mTLS between the gateways, for failover",
        terminal,
    );
    Ok(())
}
