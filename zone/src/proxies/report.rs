//! Reports about the zone's proxies. PURE: what is known in, a report out.
//!
//! What the report comes to, and whether "served" may be said, is decided in `torii_api_types::status` alone.

use torii_ads::ProxyStatus;
use torii_mesh::ProxyId;
use torii_proto::torii::status::v1::{ProxyReport, Rejection};
use torii_resource::Revision;

/// Facts that are known of a proxy that should serve.
#[derive(Debug, Default)]
pub(crate) struct ExpectedProxy {
    /// Status that its streams told; none when it has had none since the zone started.
    pub(crate) status: Option<ProxyStatus>,
    /// Revision of the configuration that was made for it last.
    pub(crate) published: Option<Revision>,
    /// Whether it is a gateway that no MeshGateway selects.
    pub(crate) idle: bool,
}

/// The report of a proxy that should serve.
pub(crate) fn proxy(id: &ProxyId, seen: ExpectedProxy) -> ProxyReport {
    let reason = reason(&seen);
    let status = seen.status.unwrap_or_default();
    // Published and not yet taken up by the stream counts as pending: nobody has acknowledged it, and what was rejected
    // before may be gone from it. A rejection stays unacknowledged for good.
    let behind = seen.published.is_none_or(|published| {
        let unanswered = status.rejections.is_empty() && status.acknowledged < published;
        status.sent < published || unanswered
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
                type_url: rejection.of.as_str().to_owned(),
                resources: vec![rejection.resource],
                message: rejection.message,
                revision: rejection.revision.0,
            })
            .collect(),
        waiting: status.waiting.unwrap_or_default(),
        envoy_version: status.envoy_version,
        reason,
        // Who remembers the report before this one knows.
        away_since_unix_ms: 0,
        connected_since_unix_ms: 0,
    }
}

/// Why it does not serve, or does not serve anything.
fn reason(seen: &ExpectedProxy) -> String {
    let Some(status) = &seen.status else {
        return "no Envoy has connected as it since the zone started".to_owned();
    };
    if !status.connected {
        let absence = status.absence.as_ref();
        return absence.map_or_else(|| "it is not connected".to_owned(), ToString::to_string);
    }
    if status.silent {
        return "its Envoy has not answered for some seconds".to_owned();
    }
    if seen.idle {
        return "no MeshGateway selects it: it serves nothing".to_owned();
    }
    String::new()
}

#[cfg(test)]
mod tests;
