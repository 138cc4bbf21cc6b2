//! Tracks whether the hostnames of backends resolve on each gateway and egress (decision 008).
//!
//! Envoy ACKs a cluster whose lookup failed, and load reports list only addresses. A hostname is
//! therefore unverified from before its cluster is sent until Envoy's admin API shows the result.

mod checker;
mod findings;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use prost::Message as _;
use tokio::sync::Notify;
use tokio::time::Instant;

use torii_index::ProxyId;
use torii_ir::name::{
    COLLECTOR_PREFIX, LOG_COLLECTOR_PREFIX, MESH_TRACE_PREFIX, METRICS_PREFIX, trim_trailing_dot,
};
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::core::v3::address::Address;
use torii_proto::envoy::config::endpoint::v3::lb_endpoint::HostIdentifier;
use torii_render::{TypeUrl, XdsResource, XdsSnapshot};
use torii_resource::Revision;

pub(crate) use checker::DnsChecker;

/// How long a lookup keeps its state without conclusive evidence.
const EVIDENCE_TIMEOUT: Duration = Duration::from_secs(10);

/// The hostnames of one cluster.
type Hostnames = Vec<String>;

/// What is known about a lookup, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Resolution {
    /// At least one hostname has an address.
    Resolved,
    /// Envoy's admin API is not available, or Envoy rejected the cluster.
    Unknown,
    Unverified,
    Unresolved,
}

/// The hostnames of a cluster, and whether they resolve.
#[derive(Clone, Debug)]
struct Lookup {
    hostnames: Hostnames,
    /// The local revision that gave the cluster these hostnames.
    revision: Revision,
    resolution: Resolution,
    /// When `resolution` was last set.
    updated_at: Instant,
}

/// What Envoy's admin API shows about a cluster.
#[derive(Clone, Copy, Debug)]
enum Evidence<'a> {
    /// The proxy's agent does not offer the admin API.
    Unsupported,
    /// The request failed.
    Unavailable,
    /// The cluster is not active.
    Missing,
    /// The hostname of each address that the cluster has.
    Hosts(&'a [String]),
}

impl Lookup {
    /// Returns what the evidence proves, if anything. Until Envoy has answered `self.revision`,
    /// the evidence may be about the previous version of the cluster.
    fn evaluate(
        &self,
        evidence: Evidence<'_>,
        is_answered: bool,
        now: Instant,
    ) -> Option<Resolution> {
        let is_late = now >= self.updated_at + EVIDENCE_TIMEOUT;
        let is_own = |host: &String| {
            self.hostnames
                .iter()
                .any(|name| trim_trailing_dot(name) == trim_trailing_dot(host))
        };
        match evidence {
            Evidence::Unsupported => Some(Resolution::Unknown),
            Evidence::Unavailable => is_late.then_some(Resolution::Unknown),
            Evidence::Missing if is_answered => is_late.then_some(Resolution::Unknown),
            Evidence::Hosts(hosts) if hosts.iter().any(is_own) => Some(Resolution::Resolved),
            Evidence::Hosts([]) if is_answered => Some(Resolution::Unresolved),
            Evidence::Hosts(_) if is_answered => is_late.then_some(Resolution::Unknown),
            Evidence::Missing | Evidence::Hosts(_) => is_late.then_some(Resolution::Unresolved),
        }
    }
}

#[derive(Debug, Default)]
struct ProxyLookups {
    by_cluster: BTreeMap<Arc<str>, Lookup>,
    /// Notified when a lookup is added.
    added: Arc<Notify>,
}

#[derive(Debug, Default)]
struct State {
    /// Only the task that checks a proxy removes its entry, so each entry has one task.
    proxies: BTreeMap<ProxyId, ProxyLookups>,
    /// The proxies whose task has yet to start.
    unchecked: BTreeSet<ProxyId>,
}

/// The lookups of all proxies. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub(crate) struct DnsTracker {
    state: Arc<Mutex<State>>,
    proxy_added: Arc<Notify>,
}

impl DnsTracker {
    /// Records a snapshot of the local `revision` before it is published. `previous` is `None` for
    /// a proxy that has just connected.
    pub(crate) fn track(
        &self,
        id: &ProxyId,
        previous: Option<&XdsSnapshot>,
        snapshot: &XdsSnapshot,
        revision: Revision,
    ) {
        let empty = XdsSnapshot::new();
        let mut added = Vec::new();
        let mut removed = Vec::new();
        for name in snapshot.changed_since(TypeUrl::Cluster, previous.unwrap_or(&empty)) {
            match snapshot
                .get(TypeUrl::Cluster, name)
                .and_then(|cluster| hostnames(cluster))
            {
                Some(hostnames) => added.push((name, hostnames)),
                None => removed.push(name),
            }
        }
        let mut state = self.lock();
        if !state.proxies.contains_key(id) {
            if added.is_empty() {
                return;
            }
            state.unchecked.insert(id.clone());
            self.proxy_added.notify_one();
        }
        let proxy = state.proxies.entry(id.clone()).or_default();
        if previous.is_none() {
            proxy.by_cluster.clear();
        }
        if !added.is_empty() {
            // A policy can change or rename a cluster without changing its hostnames.
            let known: BTreeMap<_, _> = proxy
                .by_cluster
                .values()
                .map(|lookup| (&lookup.hostnames, lookup))
                .collect();
            let lookups: Vec<_> = added
                .into_iter()
                .map(|(name, hostnames)| {
                    let resolution = known
                        .get(&hostnames)
                        .map_or(Resolution::Unverified, |known| known.resolution);
                    (
                        Arc::clone(name),
                        Lookup {
                            hostnames,
                            revision,
                            resolution,
                            updated_at: Instant::now(),
                        },
                    )
                })
                .collect();
            proxy.by_cluster.extend(lookups);
            proxy.added.notify_one();
        }
        for name in removed {
            proxy.by_cluster.remove(name);
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // The state is consistent after every statement, so poisoning can be ignored.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the hostnames of a backend's cluster, unless it has endpoints that need no lookup.
fn hostnames(resource: &XdsResource) -> Option<Hostnames> {
    let telemetry = [
        COLLECTOR_PREFIX,
        LOG_COLLECTOR_PREFIX,
        MESH_TRACE_PREFIX,
        METRICS_PREFIX,
    ];
    if telemetry
        .into_iter()
        .any(|prefix| resource.name.starts_with(prefix))
    {
        return None;
    }
    let assignment = Cluster::decode(resource.body.clone())
        .ok()?
        .load_assignment?;
    let endpoints = assignment
        .endpoints
        .into_iter()
        .flat_map(|locality| locality.lb_endpoints);
    let hosts = endpoints.map(|endpoint| {
        let Some(HostIdentifier::Endpoint(endpoint)) = endpoint.host_identifier else {
            return None;
        };
        let Some(Address::SocketAddress(socket)) = endpoint.address?.address else {
            return None;
        };
        socket
            .address
            .parse::<IpAddr>()
            .is_err()
            .then_some(socket.address)
    });
    hosts
        .collect::<Option<Hostnames>>()
        .filter(|hosts| !hosts.is_empty())
}

#[cfg(test)]
mod tests {
    use super::Resolution::{Resolved, Unknown, Unresolved, Unverified};
    use super::*;

    #[test]
    fn lookup_waits_for_conclusive_evidence_until_timeout() {
        let now = Instant::now();
        let lookup = Lookup {
            hostnames: vec!["new.test.".to_owned()],
            revision: Revision(1),
            resolution: Unverified,
            updated_at: now,
        };
        let old = ["old.test".to_owned()];
        let new = ["new.test".to_owned()];
        for (evidence, is_answered, early, late) in [
            (Evidence::Hosts(&new), false, Some(Resolved), Resolved),
            (Evidence::Hosts(&old), false, None, Unresolved),
            (Evidence::Hosts(&[]), false, None, Unresolved),
            (Evidence::Hosts(&[]), true, Some(Unresolved), Unresolved),
            (Evidence::Missing, false, None, Unresolved),
            (Evidence::Missing, true, None, Unknown),
            (Evidence::Unavailable, true, None, Unknown),
            (Evidence::Unsupported, false, Some(Unknown), Unknown),
        ] {
            let results =
                [now, now + EVIDENCE_TIMEOUT].map(|at| lookup.evaluate(evidence, is_answered, at));
            assert_eq!(results, [early, Some(late)], "{evidence:?}");
        }
    }
}
