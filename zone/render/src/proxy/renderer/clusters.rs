//! The clusters that a gateway's routes use, counted, with what is known of each.
//!
//! Which routes use them is not known here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_mesh::{GatewayGroupView, ListenerPolicies};
use torii_resource::tags::{SERVICE, Tags};

use crate::diagnostics::RenderDiagnostics;
use crate::proxy::renderer::put;
use crate::resource::{TypeUrl, XdsResourceError, XdsSnapshot};
use crate::upstream::backend::{self, DestinationInfo, UpstreamKind};
use crate::upstream::cluster::{self, ClusterResources, ClusterSpec};
use crate::upstream::policies::PolicySource;
use crate::upstream::resolve::NoEndpointsReason;

/// All clusters of a class by name.
#[derive(Debug, Default)]
pub(super) struct ClusterCache {
    by_name: BTreeMap<Arc<str>, KnownCluster>,
    /// Names that something has happened to since the parts were made.
    unsettled: BTreeSet<Arc<str>>,
    ambiguous: bool,
}

#[derive(Debug)]
struct KnownCluster {
    destination: Tags,
    /// Merged tags of the listeners whose routes name it.
    tags: Arc<Tags>,
    facts: DestinationInfo,
    /// Number of places in HTTP routes that name it.
    http: usize,
    /// Number of places in TCP routes that name it.
    tcp: usize,
    /// Why there are no endpoints.
    nobody: Option<NoEndpointsReason>,
    errors: Vec<XdsResourceError>,
}

/// A place that names a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClusterUse {
    /// In an HTTP route.
    Http,
    /// In a TCP route.
    Tcp,
}

impl KnownCluster {
    fn service(&self) -> &str {
        self.destination.get(SERVICE).map_or("", String::as_str)
    }

    fn count(&mut self, of: ClusterUse) -> &mut usize {
        match of {
            ClusterUse::Http => &mut self.http,
            ClusterUse::Tcp => &mut self.tcp,
        }
    }
}

impl ClusterCache {
    /// Counts a use of the cluster of this name, which is the destination's on a host with these tags.
    pub(super) fn take(
        &mut self,
        (name, of): (&Arc<str>, ClusterUse),
        destination: &Tags,
        tags: &Arc<Tags>,
        shape: &GatewayGroupView,
    ) {
        let known = self
            .by_name
            .entry(name.clone())
            .or_insert_with(|| KnownCluster {
                destination: destination.clone(),
                tags: tags.clone(),
                facts: backend::facts(&shape.reach, destination),
                http: 0,
                tcp: 0,
                nobody: None,
                errors: Vec::new(),
            });
        if known.destination != *destination || known.tags != *tags {
            // The first one has it, in the order in which a new memory meets them.
            self.ambiguous = true;
        }
        let count = known.count(of);
        if *count == 0 {
            self.unsettled.insert(name.clone());
        }
        *count += 1;
    }

    /// Takes one use back.
    pub(super) fn release(&mut self, name: &Arc<str>, of: ClusterUse) {
        if let Some(known) = self.by_name.get_mut(name) {
            let count = known.count(of);
            *count -= 1;
            if *count == 0 {
                self.unsettled.insert(name.clone());
            }
        }
    }

    /// Whether one name has stood for two destinations: then who has it depends on what was known before.
    pub(super) fn are_ambiguous(&self) -> bool {
        self.ambiguous
    }

    /// The clusters of these services, or all, may be others now; those of whom a route has to know something new.
    pub(super) fn changed(
        &mut self,
        services: Option<&BTreeSet<Arc<str>>>,
        shape: &GatewayGroupView,
    ) -> BTreeSet<Arc<str>> {
        let mut told = BTreeSet::new();
        for (name, known) in &mut self.by_name {
            if services.is_some_and(|services| !services.contains(known.service())) {
                continue;
            }
            self.unsettled.insert(name.clone());
            let facts = backend::facts(&shape.reach, &known.destination);
            if facts != known.facts {
                known.facts = facts;
                told.insert(name.clone());
            }
        }
        told
    }

    /// Other policies govern what listeners with these tags send.
    pub(super) fn governed_otherwise(&mut self, tags: &Tags) {
        let concerned = self
            .by_name
            .iter()
            .filter(|(_, known)| *known.tags == *tags);
        self.unsettled
            .extend(concerned.map(|(name, _)| name.clone()));
    }

    /// Brings the parts up to date.
    pub(super) fn settle(
        &mut self,
        shape: &GatewayGroupView,
        policies: &BTreeMap<Arc<Tags>, Arc<ListenerPolicies>>,
        parts: &mut XdsSnapshot,
    ) {
        for name in std::mem::take(&mut self.unsettled) {
            self.settle_one(shape, policies, &name, parts);
        }
    }

    fn settle_one(
        &mut self,
        shape: &GatewayGroupView,
        policies: &BTreeMap<Arc<Tags>, Arc<ListenerPolicies>>,
        name: &Arc<str>,
        parts: &mut XdsSnapshot,
    ) {
        let Some(known) = self.by_name.get_mut(name) else {
            return;
        };
        if known.http + known.tcp == 0 {
            self.by_name.remove(name);
            parts.remove(TypeUrl::Cluster, name);
            parts.remove(TypeUrl::Endpoint, name);
            return;
        }
        let Some(policies) = policies.get(&known.tags) else {
            return;
        };
        let mut report = RenderDiagnostics::default();
        let wanted = ClusterSpec {
            name,
            destination: &known.destination,
            facts: known.facts,
            http: known.http > 0,
            governing: PolicySource::Listener(policies),
        };
        match cluster::build(&shape.reach, wanted, &mut report) {
            Some(ClusterResources {
                cluster,
                endpoints,
                nobody,
            }) => {
                put(parts, TypeUrl::Cluster, cluster);
                match endpoints {
                    Some(endpoints) => put(parts, TypeUrl::Endpoint, endpoints),
                    None => {
                        parts.remove(TypeUrl::Endpoint, name);
                    }
                }
                known.nobody = nobody;
            }
            None => {
                parts.remove(TypeUrl::Cluster, name);
                parts.remove(TypeUrl::Endpoint, name);
                known.nobody = None;
            }
        }
        (known.errors, _) = report.finish();
    }

    /// Whether any cluster sends to the mesh.
    pub(super) fn any_in_mesh(&self) -> bool {
        self.by_name
            .values()
            .any(|known| known.facts.way != UpstreamKind::External)
    }

    /// Whether anybody wants to know about clusters without endpoints.
    pub(super) fn some_have_nobody(&self) -> bool {
        self.by_name.values().any(|known| known.nobody.is_some())
    }

    /// The cluster's service, and why nobody serves it, if nobody does.
    pub(super) fn nobody(&self, name: &str) -> Option<(&str, NoEndpointsReason)> {
        let known = self.by_name.get(name)?;
        Some((known.service(), known.nobody?))
    }

    /// Repeats what was wrong with clusters and endpoints.
    pub(super) fn report(&self, report: &mut RenderDiagnostics) {
        for known in self.by_name.values() {
            report.repeat(&known.errors);
        }
    }
}
