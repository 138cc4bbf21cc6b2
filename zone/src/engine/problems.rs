//! Problems: what is not served as its writer may expect. The one list that the zone shows and tells its global. PURE.
//!
//! A new source of problems is a field of [`ProblemSources`] and a line in [`ProblemSources::list`].

use std::collections::{BTreeMap, BTreeSet};

use torii_mesh::{PortConflict, ProxyId, ShadowedGateway};
use torii_proto::torii::status::v1::{Problem, Severity};
use torii_render::XdsResourceError;
use torii_resource::ResourceKey;
use torii_resource::kinds::Mesh;

use crate::health::endpoint_health::DegradedService;

/// A problem with a resource; of the zone as a whole, not of a proxy.
pub(crate) fn problem(
    resource: &ResourceKey,
    severity: Severity,
    field: &str,
    reason: impl Into<String>,
) -> Problem {
    Problem {
        kind: resource.kind.to_string(),
        mesh: resource.mesh.clone(),
        name: resource.name.clone(),
        field: field.to_owned(),
        reason: reason.into(),
        severity: severity.into(),
        ..Problem::default()
    }
}

/// Sources of problems, apart from the configuration of proxies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ProblemSources {
    /// Resources that cannot be read, or whose kinds have no effect here.
    pub(crate) unreadable: Vec<torii_mesh::UnusedResource>,
    /// MeshGateways that are not served because of others.
    pub(crate) overshadowed: Vec<ShadowedGateway>,
    /// Ports that gateways of different sorts listen on.
    pub(crate) contested: Vec<PortConflict>,
    /// Why meshes have no working authority, by name of the mesh.
    pub(crate) authorities: BTreeMap<String, String>,
    /// Meshes that are not there, each by one of its proxies.
    pub(crate) without_mesh: Vec<ProxyId>,
    /// Services some of whose endpoints take no connections.
    pub(crate) unreached: Vec<DegradedService>,
}

impl ProblemSources {
    /// Problems of all sources, what matters most first.
    pub(crate) fn list(&self, faults: &ConfigErrors) -> Vec<Problem> {
        let unreadable = self.unreadable.iter().map(|unreadable| {
            let severity = if unreadable.readable {
                Severity::Notice
            } else {
                Severity::Degraded
            };
            problem(&unreadable.key, severity, "", unreadable.reason.as_str())
        });
        let authorities = self.authorities.iter().map(|(mesh, reason)| {
            let mesh = ResourceKey::of::<Mesh>("", mesh);
            problem(&mesh, Severity::Degraded, "mtls", reason.as_str())
        });
        let overshadowed = self.overshadowed.iter().map(not_served);
        let mut all: Vec<Problem> = unreadable
            .chain(authorities)
            .chain(self.without_mesh.iter().map(forsaken))
            .chain(overshadowed)
            .chain(self.contested.iter().map(shared))
            .chain(self.unreached.iter().map(DegradedService::problem))
            .chain(faults.problems())
            .collect();
        all.sort_by_key(|problem| std::cmp::Reverse(problem.severity));
        all
    }
}

fn forsaken(proxy: &ProxyId) -> Problem {
    let reason = "is not in this zone any more, and proxies of it are: they go on with what they have and get nothing new. Write the \
                  Mesh again, or stop them";
    let mesh = ResourceKey::of::<Mesh>("", &proxy.mesh);
    Problem {
        proxy: proxy.to_string(),
        ..problem(&mesh, Severity::Degraded, "", reason)
    }
}

fn not_served(overshadowed: &ShadowedGateway) -> Problem {
    let by = &overshadowed.by.name;
    let (severity, why) = if overshadowed.by_chance {
        let why = "selects the same gateways and is newer: give them different selectors, or put all listeners into one";
        (Severity::Outage, why)
    } else {
        (Severity::Notice, "selects the same gateways by more tags")
    };
    let reason = format!("is not served: {by} wins, which {why}");
    Problem {
        proxy: overshadowed.proxy.to_string(),
        ..problem(&overshadowed.gateway, severity, "selectors", reason)
    }
}

fn shared(contested: &PortConflict) -> Problem {
    let PortConflict {
        address,
        port,
        sides: [(first, served), (second, gateway)],
    } = contested;
    let reason = format!(
        "{first} listens on port {port} of {address} too, and serves {}: each of the two gets a part of all connections; give one \
         of them another port or address",
        served.name
    );
    Problem {
        proxy: second.to_string(),
        ..problem(gateway, Severity::Degraded, "listeners", reason)
    }
}

/// Faults of the configuration of proxies: each once, with those whom it concerns.
#[derive(Debug, Default)]
pub(crate) struct ConfigErrors {
    by_proxy: BTreeMap<ProxyId, Vec<XdsResourceError>>,
    concerned: BTreeMap<Fault, BTreeSet<ProxyId>>,
}

/// A fault, whichever part of the configuration it shows in.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Fault {
    resource: ResourceKey,
    field: String,
    reason: String,
    severity: Severity,
}

impl From<&XdsResourceError> for Fault {
    fn from(error: &XdsResourceError) -> Self {
        Self {
            resource: error.resource.clone(),
            field: error.field.clone(),
            reason: error.reason.clone(),
            severity: error.severity,
        }
    }
}

impl ConfigErrors {
    /// Notes what is wrong with a proxy's configuration now; whether that is news.
    pub(crate) fn put(&mut self, id: &ProxyId, faults: Vec<XdsResourceError>) -> bool {
        let known = self.by_proxy.get(id).map_or(&[][..], Vec::as_slice);
        if known == faults {
            return false;
        }
        self.forget(id);
        for fault in &faults {
            let concerned = self.concerned.entry(fault.into()).or_default();
            concerned.insert(id.clone());
        }
        if !faults.is_empty() {
            self.by_proxy.insert(id.clone(), faults);
        }
        true
    }

    /// A proxy has no configuration any more; whether anything was wrong with it.
    pub(crate) fn forget(&mut self, id: &ProxyId) -> bool {
        let Some(faults) = self.by_proxy.remove(id) else {
            return false;
        };
        for fault in faults.iter().map(Fault::from) {
            if let Some(concerned) = self.concerned.get_mut(&fault) {
                concerned.remove(id);
                if concerned.is_empty() {
                    self.concerned.remove(&fault);
                }
            }
        }
        true
    }

    fn problems(&self) -> impl Iterator<Item = Problem> {
        self.concerned.iter().map(|(fault, concerned)| {
            let first = concerned.first().map(ToString::to_string);
            let others = concerned.len().saturating_sub(1);
            Problem {
                proxy: first.unwrap_or_default(),
                others: u32::try_from(others).unwrap_or(u32::MAX),
                ..problem(
                    &fault.resource,
                    fault.severity,
                    &fault.field,
                    fault.reason.as_str(),
                )
            }
        })
    }
}

#[cfg(test)]
mod tests;
