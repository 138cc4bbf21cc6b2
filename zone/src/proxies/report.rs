//! Builds the status report of a proxy.
//!
//! Only `torii_api_types::status` decides whether a report means that a revision is served.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_ads::{DisconnectReason, ProxyStatus};
use torii_auth::Principal;
use torii_index::ProxyId;
use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::gateway::GatewayType;
use torii_resource::Revision;
use torii_resource::gateway_api::{GATEWAY_TAG, claimed_gateway};
use torii_resource::tags::{SERVICE, Tags};
use torii_status_proto::status::v1::{
    ProxyActivity, ProxyReport, ProxyType, Rejection, ServedGateway, TagSet,
};

/// The known state of an expected proxy.
#[derive(Debug, Default)]
pub(crate) struct ExpectedProxy {
    /// Status of its ADS streams, or `None` if it has not connected since the zone started.
    pub(crate) status: Option<ProxyStatus>,
    /// Revision of its latest published snapshot.
    pub(crate) published: Option<Revision>,
    /// `networking` of its Dataplane. `None` for an ingress or egress.
    pub(crate) networking: Option<Networking>,
    /// The namespace label of its Dataplane.
    pub(crate) namespace: Option<String>,
    /// The MeshGateway that it serves.
    pub(crate) gateway: Option<Arc<ServedGateway>>,
    /// The certificate fields of its report, if it has a certificate.
    pub(crate) certificate: Option<ProxyActivity>,
    /// The principal of its newest stream, if it is connected.
    pub(crate) principal: Option<Principal>,
}

/// Builds the report of an expected proxy.
pub(crate) fn build(id: &ProxyId, expected: ExpectedProxy) -> ProxyReport {
    let proxy_type = proxy_type(id, expected.networking.as_ref());
    let reason = not_serving_reason(&expected, proxy_type);
    let status = expected.status.unwrap_or_default();
    let principal = if status.connected {
        expected.principal.as_ref()
    } else {
        None
    };
    let token = principal.and_then(Principal::validity);
    let original_expiry = principal.and_then(Principal::original_expires);
    let networking = expected.networking.unwrap_or_default();
    let inbounds = networking.inbound.into_iter().map(|inbound| inbound.tags);
    let tag_sets: Vec<Tags> = inbounds
        .chain(networking.gateway.map(|gateway| gateway.tags))
        .collect();
    let services: BTreeSet<&String> = tag_sets
        .iter()
        .filter_map(|tags| tags.get(SERVICE))
        .collect();
    let gateway = tag_sets.iter().find_map(claimed_gateway);
    let namespace = gateway
        .map(|gateway| gateway.namespace.to_string())
        .or(expected.namespace);
    let needs_tags = proxy_type == ProxyType::BuiltinGateway
        || !reason.is_empty()
        || !status.rejections.is_empty();
    // A snapshot that is published but not yet sent counts as pending, because it is not ACKed and
    // may fix an earlier NACK. A NACKed revision is never ACKed, so it does not count as pending.
    let behind = expected.published.is_none_or(|published| {
        let unacked = status.rejections.is_empty() && status.acknowledged < published;
        status.sent < published || unacked
    });
    ProxyReport {
        id: id.to_string(),
        r#type: proxy_type.into(),
        namespace: namespace.unwrap_or_default(),
        services: services.into_iter().cloned().collect(),
        tags: if needs_tags {
            tag_sets.into_iter().map(|tags| TagSet { tags }).collect()
        } else {
            Vec::new()
        },
        gateway: expected.gateway.as_deref().cloned(),
        connected: status.connected,
        sent: status.sent.0,
        acknowledged: status.acknowledged.0,
        pending: status.connected && (status.pending || behind),
        rejections: status
            .rejections
            .into_iter()
            .map(|rejection| Rejection {
                type_url: rejection.type_url.as_str().to_owned(),
                resources: vec![rejection.resource],
                message: rejection.message,
                revision: rejection.revision.0,
                is_served_without_logs: rejection.is_served_without_logs,
            })
            .collect(),
        pending_reason: status
            .slow_dns_cluster
            .or(status.warming_cluster)
            .unwrap_or_default(),
        envoy_version: status.envoy_version,
        agent_version: status.agent_version,
        reason,
        activity: Some(ProxyActivity {
            responses_sent: status.responses.sent,
            responses_acknowledged: status.responses.acknowledged,
            responses_rejected: status.responses.rejected,
            token_from_unix_s: token.map_or(0, |token| token.from.as_second()),
            token_until_unix_s: token.map_or(0, |token| token.until.as_second()),
            original_token_until_unix_s: original_expiry.map_or(0, |expiry| expiry.as_second()),
            ..expected.certificate.unwrap_or_default()
        }),
        // Filled in by the inventory, which has the previous report.
        disconnected_since_unix_ms: 0,
        connected_since_unix_ms: 0,
    }
}

fn proxy_type(id: &ProxyId, networking: Option<&Networking>) -> ProxyType {
    let gateway = networking.and_then(|networking| networking.gateway.as_ref());
    match gateway.map(|gateway| gateway.r#type()) {
        Some(GatewayType::Builtin) => ProxyType::BuiltinGateway,
        Some(GatewayType::Delegated) => ProxyType::DelegatedGateway,
        None if id.is_ingress() => ProxyType::Ingress,
        None if id.is_egress() => ProxyType::Egress,
        None => ProxyType::Sidecar,
    }
}

/// Returns why the proxy is not serving, or an empty string.
fn not_serving_reason(expected: &ExpectedProxy, proxy_type: ProxyType) -> String {
    let Some(status) = &expected.status else {
        return "has not connected since the zone control plane started or elected its leader"
            .to_owned();
    };
    if !status.connected {
        return match &status.disconnect_reason {
            None => "not connected".to_owned(),
            Some(reason @ DisconnectReason::Stopped) if status.keeps_config => format!(
                "{reason}, and may have started again from its saved configuration. If it will not return, delete it in its zone"
            ),
            Some(reason) => reason.to_string(),
        };
    }
    if status.unresponsive {
        return "Envoy has not responded for several seconds".to_owned();
    }
    if let Some(reason) = &status.stall_reason {
        return reason.clone();
    }
    if proxy_type == ProxyType::BuiltinGateway && expected.gateway.is_none() {
        let mut tags = expected
            .networking
            .iter()
            .flat_map(|networking| &networking.gateway)
            .map(|gateway| &gateway.tags);
        if let Some(tags) = tags.find(|tags| tags.contains_key(GATEWAY_TAG)) {
            return match claimed_gateway(tags) {
                Some(gateway) => format!(
                    "Gateway {gateway} is not accepted in this zone and mesh, so this proxy has no listeners"
                ),
                None => format!(
                    "has no listeners, because it needs the tags {GATEWAY_TAG}: NAMESPACE/NAME and {SERVICE}: NAME_NAMESPACE_gateway for the same Gateway"
                ),
            };
        }
        return "no MeshGateway selects this proxy, so it has no listeners".to_owned();
    }
    String::new()
}

#[cfg(test)]
mod tests;
