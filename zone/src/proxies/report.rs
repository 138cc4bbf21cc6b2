//! Builds the status report of a proxy.
//!
//! Only `torii_api_types::status` decides whether a report means that a revision is served.

use torii_ads::ProxyStatus;
use torii_mesh::ProxyId;
use torii_proto::torii::status::v1::{ProxyReport, Rejection};
use torii_resource::Revision;

/// The known state of an expected proxy.
#[derive(Debug, Default)]
pub(crate) struct ExpectedProxy {
    /// Status of its ADS streams, or `None` if it has not connected since the zone started.
    pub(crate) status: Option<ProxyStatus>,
    /// Revision of its latest published snapshot.
    pub(crate) published: Option<Revision>,
    /// Whether it is a gateway that no MeshGateway selects.
    pub(crate) idle: bool,
}

/// Builds the report of an expected proxy.
pub(crate) fn build(id: &ProxyId, expected: ExpectedProxy) -> ProxyReport {
    let reason = not_serving_reason(&expected);
    let status = expected.status.unwrap_or_default();
    // A snapshot that is published but not yet sent counts as pending, because it is not ACKed and
    // may fix an earlier NACK. A NACKed revision is never ACKed, so it does not count as pending.
    let behind = expected.published.is_none_or(|published| {
        let unacked = status.rejections.is_empty() && status.acknowledged < published;
        status.sent < published || unacked
    });
    ProxyReport {
        id: id.to_string(),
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
            })
            .collect(),
        pending_reason: status.warming_cluster.unwrap_or_default(),
        envoy_version: status.envoy_version,
        reason,
        // Filled in by the inventory, which has the previous report.
        disconnected_since_unix_ms: 0,
        connected_since_unix_ms: 0,
    }
}

/// Returns why the proxy is not serving, or an empty string.
fn not_serving_reason(expected: &ExpectedProxy) -> String {
    let Some(status) = &expected.status else {
        return "has not connected since the zone control plane started".to_owned();
    };
    if !status.connected {
        let disconnect_reason = status.disconnect_reason.as_ref();
        return disconnect_reason.map_or_else(|| "not connected".to_owned(), ToString::to_string);
    }
    if status.unresponsive {
        return "Envoy has not responded for several seconds".to_owned();
    }
    if expected.idle {
        return "no MeshGateway selects this proxy, so it has no listeners".to_owned();
    }
    String::new()
}

#[cfg(test)]
mod tests;
