//! Compares the hostnames that gateways and egresses were sent with the lookups that they report. Pure.
//!
//! Envoy ACKs a cluster whose lookup failed. A hostname is therefore unverified from before its cluster is
//! sent until the agent reports the result (decision 008).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use prost::Message as _;
use tokio::time::Instant;

use torii_api_types::status::ProblemCode;
use torii_index::ProxyId;
use torii_ir::Endpoint;
use torii_ir::name::{
    COLLECTOR_PREFIX, LOG_COLLECTOR_PREFIX, MESH_TRACE_PREFIX, METRICS_PREFIX, service_of_cluster,
};
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_render::{TypeUrl, XdsResource, XdsSnapshot, endpoint_hostname};
use torii_resource::Kind as _;
use torii_resource::kinds::ZoneEgress;
use torii_status_proto::traffic::v1::LookupState;
use torii_translate::upstream::name::in_zone_proxy;

/// Time for the result of a lookup.
const EVIDENCE_TIMEOUT: Duration = Duration::from_secs(10);

/// Why a hostname is not known to resolve, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Resolution {
    /// Its earlier addresses are in use.
    Stale,
    Unverified,
    Unresolved,
}

/// A hostname that is not known to resolve on a proxy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Lookup {
    pub(super) resolution: Resolution,
    hostname: String,
    proxy: ProxyId,
}

impl Lookup {
    pub(super) fn describe(&self) -> (ProblemCode, String) {
        let Self {
            hostname, proxy, ..
        } = self;
        match self.resolution {
            Resolution::Stale => (
                ProblemCode::BackendUnresolved,
                format!(
                    "{hostname} no longer resolves on {proxy}, which keeps its last addresses: check the proxy's DNS server"
                ),
            ),
            Resolution::Unverified => (
                ProblemCode::BackendUnverified,
                format!("waiting for {proxy} to resolve {hostname}"),
            ),
            Resolution::Unresolved => (
                ProblemCode::BackendUnresolved,
                format!(
                    "{hostname} does not resolve on {proxy}: correct the address, or check the proxy's DNS server"
                ),
            ),
        }
    }
}

/// The clusters with hostnames that one proxy was sent.
#[derive(Debug, Default)]
pub(super) struct NamedClusters(BTreeMap<Arc<str>, NamedCluster>);

#[derive(Debug)]
struct NamedCluster {
    hostnames: Vec<String>,
    /// Whether it also has endpoints that need no lookup.
    has_addresses: bool,
    /// When the results are overdue. `None` if the proxy reports none.
    due: Option<Instant>,
}

impl NamedClusters {
    /// Records a snapshot before it is published. `previous` is `None` for a proxy that has just connected.
    pub(super) fn track(
        &mut self,
        previous: Option<&XdsSnapshot>,
        snapshot: &XdsSnapshot,
        reports_lookups: bool,
    ) {
        if previous.is_none() {
            self.0.clear();
        }
        let empty = XdsSnapshot::new();
        let due = reports_lookups.then(|| Instant::now() + EVIDENCE_TIMEOUT);
        for name in snapshot.changed_since(TypeUrl::Cluster, previous.unwrap_or(&empty)) {
            match snapshot
                .get(TypeUrl::Cluster, name)
                .and_then(|cluster| NamedCluster::new(cluster, due))
            {
                Some(cluster) => self.0.insert(Arc::clone(name), cluster),
                None => self.0.remove(name),
            };
        }
    }
}

impl NamedCluster {
    /// Returns `None` if the cluster is no backend's, or has no hostname.
    fn new(resource: &XdsResource, due: Option<Instant>) -> Option<Self> {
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
        let mut cluster = Self {
            hostnames: Vec::new(),
            has_addresses: false,
            due,
        };
        for endpoint in assignment
            .endpoints
            .iter()
            .flat_map(|locality| &locality.lb_endpoints)
        {
            match endpoint_hostname(endpoint) {
                Some(hostname) => cluster.hostnames.push(hostname.to_owned()),
                None => cluster.has_addresses = true,
            }
        }
        (!cluster.hostnames.is_empty()).then_some(cluster)
    }
}

/// The lookups that are not known to succeed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DnsFindings {
    /// By hostname for a gateway. By service for an egress, whose clients have no hostname.
    pub(super) proxies: BTreeMap<ProxyId, BTreeMap<String, Lookup>>,
    /// The proxies that say nothing about some hostname.
    pub(super) unknown: BTreeSet<ProxyId>,
}

impl DnsFindings {
    /// Adds those of one proxy. Returns when the next changes by time alone.
    pub(super) fn add(
        &mut self,
        proxy: &ProxyId,
        clusters: &NamedClusters,
        reported: impl Fn(&str) -> Option<LookupState>,
        now: Instant,
    ) -> Option<Instant> {
        let mut deadlines = BTreeSet::new();
        for (name, cluster) in &clusters.0 {
            let mut found = Vec::new();
            for hostname in &cluster.hostnames {
                let resolution = match (reported(hostname), cluster.due) {
                    (Some(LookupState::Resolved), _) => continue,
                    (Some(LookupState::Stale), _) => Resolution::Stale,
                    (None | Some(LookupState::Pending), Some(due)) if now < due => {
                        deadlines.insert(due);
                        Resolution::Unverified
                    }
                    (Some(_), _) => Resolution::Unresolved,
                    (None, _) => {
                        self.unknown.insert(proxy.clone());
                        continue;
                    }
                };
                found.push(Lookup {
                    resolution,
                    hostname: hostname.clone(),
                    proxy: proxy.clone(),
                });
            }
            if !proxy.is_egress() {
                for lookup in found {
                    self.insert(lookup.hostname.clone(), lookup);
                }
            } else if found.len() == cluster.hostnames.len()
                && !cluster.has_addresses
                && let Some(best) = found.into_iter().min_by_key(|lookup| lookup.resolution)
            {
                self.insert(service_of_cluster(name).to_owned(), best);
            }
        }
        deadlines.pop_first()
    }

    fn insert(&mut self, key: String, lookup: Lookup) {
        let found = self.proxies.entry(lookup.proxy.clone()).or_default();
        if found
            .get(&key)
            .is_none_or(|other| other.resolution < lookup.resolution)
        {
            found.insert(key, lookup);
        }
    }

    /// Returns the lookup that `proxy` needs for an endpoint of `service`, unless that succeeds.
    pub(super) fn find(
        &self,
        proxy: &ProxyId,
        service: &str,
        endpoint: &Endpoint,
    ) -> Option<&Lookup> {
        if is_egress(endpoint) {
            let found = self
                .proxies
                .get(&ProxyId::egress(&endpoint.source.resource.name))?;
            let cluster = |is_generated| in_zone_proxy(&proxy.mesh, service, is_generated);
            return found
                .get(&cluster(false))
                .or_else(|| found.get(&cluster(true)));
        }
        self.proxies.get(proxy)?.get(&endpoint.host)
    }

    /// Returns whether any gateway has no address for an endpoint.
    pub(super) fn is_unresolved(&self, endpoint: &Endpoint) -> bool {
        let mut lookups = self
            .proxies
            .values()
            .filter_map(|found| found.get(&endpoint.host));
        lookups.any(|lookup| lookup.resolution == Resolution::Unresolved)
    }
}

pub(super) fn is_egress(endpoint: &Endpoint) -> bool {
    endpoint.source.resource.kind == ZoneEgress::DESCRIPTOR.name
}

#[cfg(test)]
mod tests {
    use super::Resolution::{Stale, Unresolved, Unverified};
    use super::*;

    #[test]
    fn lookup_is_unverified_until_it_is_reported_or_overdue() {
        let now = Instant::now();
        let proxy = crate::testing::id("gw");
        let later = Some(now + EVIDENCE_TIMEOUT);
        for (state, due, resolution, is_unknown) in [
            (None, later, Some(Unverified), false),
            (None, Some(now), None, true),
            (None, None, None, true),
            (Some(LookupState::Pending), later, Some(Unverified), false),
            (
                Some(LookupState::Pending),
                Some(now),
                Some(Unresolved),
                false,
            ),
            (Some(LookupState::Failed), later, Some(Unresolved), false),
            (Some(LookupState::Stale), later, Some(Stale), false),
            (Some(LookupState::Resolved), later, None, false),
        ] {
            let cluster = NamedCluster {
                hostnames: vec!["app.test".to_owned()],
                has_addresses: false,
                due,
            };
            let mut findings = DnsFindings::default();
            let deadline = findings.add(
                &proxy,
                &NamedClusters([("app".into(), cluster)].into()),
                |_| state,
                now,
            );
            let found = findings
                .proxies
                .get(&proxy)
                .map(|found| found["app.test"].resolution);
            assert_eq!(
                (found, !findings.unknown.is_empty()),
                (resolution, is_unknown),
                "{state:?}"
            );
            assert_eq!(deadline.is_some(), resolution == Some(Unverified));
        }
    }
}
