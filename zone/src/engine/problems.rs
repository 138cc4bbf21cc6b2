//! Builds the list of problems that the zone shows in status and reports to the global: resources
//! that are not served as written.
//!
//! To add a source of problems, add a field to [`ProblemSources`] and a line to
//! [`ProblemSources::list`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_api_types::status::ProblemCode;
use torii_index::{PortConflict, ProxyId, ShadowedGateway, UnmatchedReference};
use torii_ir::{Category, Diagnostic};
use torii_resource::kinds::{Mesh, MeshGateway};
use torii_resource::{Kind as _, ResourceKey, edge};
use torii_status_proto::status::v1::{Problem, Severity};

use crate::health::endpoint_health::{BackendHealth, DegradedService};
use crate::problem::problem;

/// Sources of problems other than rendering errors.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ProblemSources {
    /// Resources that cannot be decoded or whose kind has no effect.
    pub(crate) unused: Vec<torii_index::UnusedResource>,
    /// MeshGateways that are shadowed by another one.
    pub(crate) shadowed: Vec<ShadowedGateway>,
    /// References of policies that match nothing.
    pub(crate) unmatched: Vec<UnmatchedReference>,
    /// Ports that different gateways listen on at the same address.
    pub(crate) port_conflicts: Vec<PortConflict>,
    /// Dataplanes that the constraints of their Mesh exclude.
    pub(crate) excluded: Vec<Problem>,
    /// Routes and gateways whose requests mostly fail, and proxies without traffic counters.
    pub(crate) traffic: Vec<Problem>,
    /// Resources in place of which canaries serve a candidate.
    pub(crate) rollouts: Vec<Problem>,
    /// Ways through one gateway to a backend that another protects.
    pub(crate) bypasses: Vec<Diagnostic>,
    /// CA errors by mesh name.
    pub(crate) ca_errors: BTreeMap<String, String>,
    /// One proxy for each mesh that has proxies but no Mesh resource.
    pub(crate) missing_meshes: Vec<ProxyId>,
    /// What the reports of proxies hold against backends and rules.
    pub(crate) backends: Arc<BackendHealth>,
    /// The backends of routes that do not work, and the on-demand certificates that Envoy rejects.
    pub(crate) reported: Vec<Problem>,
}

impl ProblemSources {
    /// Returns the problems of all sources, most severe first.
    pub(crate) fn list(&self, errors: &ConfigErrors) -> Vec<Problem> {
        let unused = self.unused.iter().map(|unused| {
            let severity = if unused.is_decoded {
                Severity::Warning
            } else {
                Severity::Error
            };
            problem(
                ProblemCode::InvalidConfiguration,
                &unused.key,
                severity,
                "",
                unused.reason.as_str(),
            )
        });
        let ca_errors = self.ca_errors.iter().map(|(mesh, reason)| {
            let mesh = ResourceKey::of::<Mesh>("", mesh);
            problem(
                ProblemCode::CaUnavailable,
                &mesh,
                Severity::Error,
                "mtls",
                reason.as_str(),
            )
        });
        let shadowed = self.shadowed.iter().map(shadowed_gateway);
        let mut all: Vec<Problem> = unused
            .chain(ca_errors)
            .chain(self.missing_meshes.iter().map(missing_mesh))
            .chain(self.excluded.iter().cloned())
            .chain(shadowed)
            .chain(self.unmatched.iter().map(unmatched_reference))
            .chain(self.port_conflicts.iter().map(port_conflict))
            .chain(self.backends.services.iter().map(DegradedService::problem))
            .chain(self.reported.iter().cloned())
            .chain(errors.problems())
            .chain(self.bypasses.iter().map(bypass))
            .chain(self.traffic.iter().cloned())
            .chain(self.rollouts.iter().cloned())
            .collect();
        all.sort_by_key(|problem| std::cmp::Reverse(problem.severity));
        all
    }
}

fn bypass(found: &Diagnostic) -> Problem {
    problem(
        ProblemCode::InvalidConfiguration,
        &found.resource,
        found.severity,
        &found.field,
        found.reason.as_str(),
    )
}

fn missing_mesh(proxy: &ProxyId) -> Problem {
    let reason = "no longer exists in this zone, but still has proxies. They keep their last configuration and get no updates. Recreate the Mesh or stop the proxies";
    let mesh = ResourceKey::of::<Mesh>("", &proxy.mesh);
    Problem {
        proxy: proxy.to_string(),
        ..problem(
            ProblemCode::MeshNotFound,
            &mesh,
            Severity::Error,
            "",
            reason,
        )
    }
}

fn shadowed_gateway(shadowed: &ShadowedGateway) -> Problem {
    let winner = &shadowed.shadowed_by.name;
    let (severity, cause) = if shadowed.is_tie {
        let cause = "selects the same gateways and is newer. Use different selectors, or merge the listeners into one MeshGateway";
        (Severity::Error, cause)
    } else {
        (
            Severity::Warning,
            "selects the same gateways with more tags",
        )
    };
    let reason = format!("is shadowed by {winner}, which {cause}");
    Problem {
        proxy: shadowed.proxy.to_string(),
        ..problem(
            ProblemCode::GatewayShadowed,
            &shadowed.gateway,
            severity,
            "selectors",
            reason,
        )
    }
}

fn unmatched_reference(unmatched: &UnmatchedReference) -> Problem {
    let UnmatchedReference {
        policy,
        field,
        reason,
        ..
    } = unmatched;
    problem(
        ProblemCode::TargetNotFound,
        policy,
        Severity::Warning,
        field,
        reason,
    )
}

fn port_conflict(conflict: &PortConflict) -> Problem {
    let PortConflict {
        address,
        port,
        proxies: [(first, served), (second, gateway)],
    } = conflict;
    let reason = format!(
        "{first} also listens on port {port} of {address} and serves {}, so connections are split between the two. Give one of them a different port or address",
        served.name
    );
    Problem {
        proxy: second.to_string(),
        ..problem(
            ProblemCode::PortConflict,
            gateway,
            Severity::Error,
            "listeners",
            reason,
        )
    }
}

/// Why an edge policy is not applied as written. Of several, the greatest matters most.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Unapplied {
    /// It has no effect on some listener or route.
    NoEffect(String),
    /// A listener or route cannot enforce it, and fails closed.
    Unenforceable(String),
}

impl Unapplied {
    /// Records this for `policy`, unless something that matters more is known.
    pub(crate) fn add_to(self, all: &mut BTreeMap<ResourceKey, Self>, policy: &ResourceKey) {
        if all.get(policy).is_none_or(|known| *known < self) {
            all.insert(policy.clone(), self);
        }
    }
}

/// The cause by proxy and policy.
pub(crate) type UnappliedPolicies = BTreeMap<ProxyId, BTreeMap<ResourceKey, Unapplied>>;

/// The errors about what each proxy's Envoy rejects.
pub(crate) type WithheldParts = BTreeMap<ProxyId, Vec<Diagnostic>>;

/// Rendering errors, deduplicated across the proxies that they affect.
#[derive(Debug, Default)]
pub(crate) struct ConfigErrors {
    by_proxy: BTreeMap<ProxyId, Vec<Diagnostic>>,
    affected: BTreeMap<ErrorKey, BTreeSet<ProxyId>>,
}

/// A rendering error, independent of the xDS resource in which it appears.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ErrorKey {
    resource: ResourceKey,
    field: String,
    reason: String,
    severity: Severity,
    category: Category,
}

impl From<&Diagnostic> for ErrorKey {
    fn from(error: &Diagnostic) -> Self {
        Self {
            resource: error.resource.clone(),
            field: error.field.clone(),
            reason: error.reason.clone(),
            severity: error.severity,
            category: error.category,
        }
    }
}

impl ErrorKey {
    fn code(&self) -> ProblemCode {
        let is_mtls = self.resource.kind.as_str() == Mesh::DESCRIPTOR.name
            && self.field.split('.').next() == Some("mtls");
        match self.category {
            Category::Configuration if is_mtls => ProblemCode::InvalidMtls,
            Category::Configuration => ProblemCode::InvalidConfiguration,
            Category::NotApplied => ProblemCode::PolicyNotApplied,
            Category::Rejected => ProblemCode::ConfigurationRejected,
            Category::NoEffect => ProblemCode::NoMatchingListener,
            Category::Endpoints => ProblemCode::NoEndpoints,
            Category::CertificatePending => ProblemCode::NotAcknowledged,
            Category::NoRoutes => ProblemCode::ListenerWithoutRoutes,
            Category::PatchUnmatched | Category::PatchMatched => ProblemCode::TargetNotFound,
        }
    }

    /// Returns N if the field path is in `conf.listeners[N]` of a MeshGateway.
    fn listener(&self) -> Option<u32> {
        let (index, _) = self
            .field
            .strip_prefix("conf.listeners[")?
            .split_once(']')?;
        let is_gateway = self.resource.kind.as_str() == MeshGateway::DESCRIPTOR.name;
        if !is_gateway {
            return None;
        }
        index.parse().ok()
    }
}

impl ConfigErrors {
    /// Replaces a proxy's rendering errors. Returns whether they changed.
    pub(crate) fn set(&mut self, id: &ProxyId, errors: Vec<Diagnostic>) -> bool {
        let current = self.by_proxy.get(id).map_or(&[][..], Vec::as_slice);
        if current == errors {
            return false;
        }
        self.remove(id);
        for error in &errors {
            let affected = self.affected.entry(error.into()).or_default();
            affected.insert(id.clone());
        }
        if !errors.is_empty() {
            self.by_proxy.insert(id.clone(), errors);
        }
        true
    }

    /// Removes a proxy. Returns whether it had any errors.
    pub(crate) fn remove(&mut self, id: &ProxyId) -> bool {
        let Some(errors) = self.by_proxy.remove(id) else {
            return false;
        };
        for error in errors.iter().map(ErrorKey::from) {
            if let Some(affected) = self.affected.get_mut(&error) {
                affected.remove(id);
                if affected.is_empty() {
                    self.affected.remove(&error);
                }
            }
        }
        true
    }

    /// Returns, for each proxy, why edge policies are not applied to some of its listeners or routes.
    pub(crate) fn unapplied_policies(&self) -> UnappliedPolicies {
        let mut all = UnappliedPolicies::new();
        for (error, affected) in &self.affected {
            let is_policy = edge::policy_kind(error.resource.kind.as_str()).is_some();
            let unapplied = match error.category {
                Category::NotApplied => Unapplied::NoEffect(error.reason.clone()),
                Category::Configuration if is_policy && error.severity == Severity::Error => {
                    Unapplied::Unenforceable(format!("{}: {}", error.field, error.reason))
                }
                _ => continue,
            };
            for id in affected {
                let of_proxy = all.entry(id.clone()).or_default();
                unapplied.clone().add_to(of_proxy, &error.resource);
            }
        }
        all
    }

    /// Returns the errors about what Envoy rejects.
    pub(crate) fn withheld(&self) -> WithheldParts {
        let mut all = WithheldParts::new();
        for (id, errors) in &self.by_proxy {
            for error in errors
                .iter()
                .filter(|error| error.category == Category::Rejected)
            {
                all.entry(id.clone()).or_default().push(error.clone());
            }
        }
        all
    }

    fn problems(&self) -> impl Iterator<Item = Problem> {
        let matched: BTreeSet<_> = self
            .affected
            .keys()
            .filter(|error| error.category == Category::PatchMatched)
            .map(|error| (&error.resource, &error.field))
            .collect();
        let reported = self
            .affected
            .iter()
            .filter(move |(error, _)| match error.category {
                Category::PatchMatched => false,
                Category::PatchUnmatched => !matched.contains(&(&error.resource, &error.field)),
                _ => true,
            });
        reported.map(|(error, affected)| {
            let first = affected.first().map(ToString::to_string);
            let others = affected.len().saturating_sub(1);
            Problem {
                proxy: first.unwrap_or_default(),
                other_proxies: u32::try_from(others).unwrap_or(u32::MAX),
                listener: error.listener(),
                ..problem(
                    error.code(),
                    &error.resource,
                    error.severity,
                    &error.field,
                    error.reason.as_str(),
                )
            }
        })
    }
}

#[cfg(test)]
mod tests;
