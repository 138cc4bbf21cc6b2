//! Decides which resources are to blame for what a proxy has rejected.

use torii_api_types::status::ReportedProxy;

use super::ResourceScope;

const LISTENER_TYPE: &str = "type.googleapis.com/envoy.config.listener.v3.Listener";
/// The kinds that can give a listener or cluster a log or tracing.
const LOG_KINDS: [&str; 10] = [
    "ClientTrafficPolicy",
    "HealthCheck",
    "Mesh",
    "MeshAccessLog",
    "MeshHealthCheck",
    "MeshProxyPatch",
    "MeshTrace",
    "ProxyTemplate",
    "TrafficLog",
    "TrafficTrace",
];

impl ResourceScope {
    /// Returns whether the resource may need what `proxy` has rejected.
    pub(crate) fn uses_rejected(&self, proxy: &ReportedProxy) -> bool {
        if self.has_own_rejections() {
            return false;
        }
        if rejects_only_logs(proxy) {
            return LOG_KINDS.contains(&self.key.kind.as_str());
        }
        // Credentials are in route tables and secrets.
        if self.key.kind.as_str() == "OpaqueSecret" && rejects_only_listeners(proxy) {
            return false;
        }
        // Kuma names a listener `GATEWAY:PROTOCOL:PORT`.
        let is_other_listener = |name: &String| {
            let port = name
                .rsplit_once(':')
                .and_then(|(_, port)| port.parse::<u32>().ok());
            port.is_some_and(|port| {
                self.listeners(proxy)
                    .all(|(_, listener)| listener.port != port && listener.port != 0)
            })
        };
        !self.is_route()
            || !proxy.rejections.iter().all(|rejection| {
                rejection.type_url == LISTENER_TYPE
                    && rejection.resources.iter().all(is_other_listener)
            })
    }
}

/// Returns whether a proxy has rejected listeners, and nothing else.
pub(crate) fn rejects_only_listeners(proxy: &ReportedProxy) -> bool {
    let mut rejections = proxy.rejections.iter();
    !proxy.rejections.is_empty() && rejections.all(|rejection| rejection.type_url == LISTENER_TYPE)
}

/// Returns whether a proxy has rejections, but serves all of those resources without their logs.
pub(crate) fn rejects_only_logs(proxy: &ReportedProxy) -> bool {
    let mut rejections = proxy.rejections.iter();
    !proxy.rejections.is_empty() && rejections.all(|rejection| rejection.is_served_without_logs)
}
