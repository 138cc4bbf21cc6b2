//! Names with a fixed meaning, and the parts of cluster names and hostnames.

/// Hostname of the catch-all virtual host.
pub const ANY_HOST: &str = "*";

/// Cluster name of a backend that cannot be resolved. No such cluster exists, so Envoy responds
/// with 500.
pub const UNRESOLVED_CLUSTER: &str = "kuma.io/unresolved-backend";

/// Name prefix of the clusters of a Mesh's tracing backends.
pub const COLLECTOR_PREFIX: &str = "tracing:";

/// Name prefix of the cluster of a MeshTrace's collector.
pub const MESH_TRACE_PREFIX: &str = "meshtrace:";

/// Name prefix of the clusters of access log collectors.
pub const LOG_COLLECTOR_PREFIX: &str = "meshaccesslog:opentelemetry:";

/// Name prefix of the listeners that serve metrics, and of their cluster.
pub const METRICS_PREFIX: &str = "_kuma:metrics:";

/// Start of the name of an ECDS resource with policy filters of a chain. Its route table follows.
pub const SLOT_PREFIX: &str = "policies:";

/// Start of the names of the clusters that only edge policies use.
pub const POLICY_PREFIX: &str = "policy:";

/// Start of the names of the clusters that health endpoints check. The names of their backends follow.
pub const PROBE_PREFIX: &str = "policy:health:";

/// The cluster of the data plane agent, which checks passwords and forwards rate limit requests.
pub const AGENT_CLUSTER: &str = "policy:agent";

/// The cluster through which Envoy asks the data plane agent for certificates. It is not
/// [`AGENT_CLUSTER`], so that handshakes cannot use up the limits of password checks.
pub const CERTIFICATE_CLUSTER: &str = "policy:certificates";

/// The gRPC metadata in which such a request states the port of the listener.
pub const PORT_METADATA: &str = "x-torii-port";

/// Start of the names of the secrets of logins. Envoy requests them after it acknowledges their routes.
pub const LOGIN_SECRET_PREFIX: &str = "login:";
/// Starts the name of each secret with a certificate of a Gateway.
pub const CERTIFICATE_PREFIX: &str = "cert:";

/// Returns the name of the on-demand certificate for a lowercase hostname on a port.
pub fn on_demand_certificate(port: u32, hostname: &str) -> String {
    format!("{port}/{hostname}")
}

/// Returns the service of a cluster: the cluster name without its hash suffix.
pub fn service_of_cluster(cluster: &str) -> &str {
    let is_hex_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    match cluster.rsplit_once('-') {
        Some((service, hash)) if hash.len() == 16 && hash.bytes().all(is_hex_digit) => service,
        _ => cluster,
    }
}

/// Separates the members in the name of a pool of hosts. No member has it in its own.
pub const POOL_SEPARATOR: char = ',';

/// Returns the service of a cluster, or each member if it is a pool of hosts.
pub fn backends_of_cluster(cluster: &str) -> impl Iterator<Item = &str> {
    service_of_cluster(cluster).split(POOL_SEPARATOR)
}

/// Returns the name of the route configuration that Envoy gets for one domain of a route table with
/// many hosts. All wildcard domains share the one for [`ANY_HOST`].
pub fn host_route_table(table: &str, domain: &str) -> String {
    let is_wildcard = domain.contains('*');
    format!("{table}:{}", if is_wildcard { ANY_HOST } else { domain })
}

/// Removes the trailing dot of a fully qualified hostname. The dot disables DNS search domains but
/// must not appear in SNI or the Host header.
pub fn trim_trailing_dot(host: &str) -> &str {
    host.strip_suffix('.').unwrap_or(host)
}
