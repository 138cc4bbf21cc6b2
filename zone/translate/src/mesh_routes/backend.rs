//! Resolves the `backendRefs` of MeshHTTPRoutes and MeshTCPRoutes (targetref §3.6).

use std::sync::Arc;

use torii_index::{ListenerView, UpstreamView};
use torii_ir::{Category, DiagnosticLocation, Diagnostics, ResourceRef, Source, Target};
use torii_resource::tags::Tags;
use torii_resource::targetref::{BackendRef, TargetRefPolicy};
use torii_status_proto::status::v1::Severity;

use crate::kuma::backend::{self, BackendPosition, ClusterRef};
use crate::routing;

/// A backend or mirror of a route, and the destination that it refers to.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct RouteBackend {
    pub(crate) policy: Arc<TargetRefPolicy>,
    pub(crate) position: BackendPosition,
    /// The error says what was not found.
    pub(crate) destination: Result<Tags, String>,
    /// Whether it refers to a stored service rather than to a service tag.
    pub(crate) is_resource: bool,
    /// Whether it has labels that no service has.
    pub(crate) selects_nothing: bool,
    /// The other zone that it leads to, although its labels also match a service of the proxy's zone.
    zone_chosen_over_own: Option<String>,
    pub(crate) weight: u32,
}

impl RouteBackend {
    /// Resolves the reference at `position` in `policy`.
    pub(crate) fn resolve(
        reference: &BackendRef,
        policy: &Arc<TargetRefPolicy>,
        position: BackendPosition,
        upstreams: &UpstreamView,
    ) -> Self {
        Self {
            policy: policy.clone(),
            position,
            destination: upstreams.resolve(reference, policy),
            is_resource: reference.is_resource(),
            selects_nothing: !reference.target.labels.is_empty() && {
                !upstreams.catalog.ports().values().any(|port| {
                    port.kind == reference.target.kind
                        && port.identity.is_referenced(
                            &reference.target,
                            &policy.identity,
                            &upstreams.zone,
                        )
                })
            },
            zone_chosen_over_own: upstreams
                .catalog
                .zone_chosen_over_own(reference, &policy.identity, &upstreams.zone)
                .map(str::to_owned),
            weight: reference.weight,
        }
    }

    /// Resolves the `backendRefs` of a rule. `position` gives the position for an index.
    pub(crate) fn resolve_all(
        references: &[BackendRef],
        policy: &Arc<TargetRefPolicy>,
        position: impl Fn(usize) -> BackendPosition,
        upstreams: &UpstreamView,
    ) -> Vec<Self> {
        let all = references.iter().enumerate();
        all.map(|(n, reference)| Self::resolve(reference, policy, position(n), upstreams))
            .collect()
    }

    /// Returns the reference's place in its route.
    pub(crate) fn source(&self) -> Source {
        ResourceRef::from(&*self.policy).field(self.position.field())
    }

    /// Reports that the backend gets no traffic. `reason` gives the cause and the outcome.
    pub(crate) fn report(
        &self,
        category: Category,
        xds_name: &str,
        reason: String,
        report: &mut Diagnostics,
    ) {
        let location = DiagnosticLocation {
            xds_name,
            resource: &self.policy.key,
        };
        let severity = match self.position {
            BackendPosition::RuleMirror(..) => Severity::Warning,
            _ => Severity::Error,
        };
        report.note_in(
            (category, severity),
            location,
            self.position.field(),
            reason,
        );
    }

    /// Returns the target on a gateway's listener, and its cluster reference if it has one. Reports
    /// a reference that was not resolved.
    pub(crate) fn gateway_target<'a>(
        &'a self,
        xds_name: &str,
        listener: &'a ListenerView,
        upstreams: &UpstreamView,
        report: &mut Diagnostics,
    ) -> (Target, Option<ClusterRef<'a>>) {
        if let Some(zone) = &self.zone_chosen_over_own {
            let location = DiagnosticLocation {
                xds_name,
                resource: &self.policy.key,
            };
            let reason = format!(
                "depends on zone {zone}, which has the oldest MeshService with these labels, although this zone has one too: use a MeshMultiZoneService, or add kuma.io/zone to the labels"
            );
            report.note(location, self.position.field(), reason);
        }
        let mut references = Vec::new();
        let target = match &self.destination {
            Ok(tags) => backend::resolve(
                upstreams,
                tags,
                &listener.tags,
                self.position,
                &mut references,
            ),
            Err(cause) => {
                let outcome = match self.position {
                    BackendPosition::RuleMirror(..) => "mirrored requests are dropped",
                    BackendPosition::RuleTcp(..) => "connections sent to it are closed",
                    _ => "requests sent to it fail with 500",
                };
                let reason = format!("{cause}; {outcome}");
                self.report(Category::Endpoints, xds_name, reason, report);
                Target::Invalid
            }
        };
        (target, references.pop())
    }
}

/// Returns the backends that get traffic, each with its weight.
pub(crate) fn weighted(backends: &[RouteBackend]) -> impl Iterator<Item = (&RouteBackend, u32)> {
    backends
        .iter()
        .map(|backend| (backend, backend.weight))
        .filter(|(_, weight)| *weight > 0)
}

/// Reports a rule whose backends all have weight 0, and returns whether it is one. Its traffic must
/// fail: unlike in a MeshGatewayRoute, an absent weight is 1, so the zeros are deliberate.
pub(crate) fn report_zero_weights(
    backends: &[RouteBackend],
    xds_name: &str,
    report: &mut Diagnostics,
) -> bool {
    let (Some(first), None) = (backends.first(), weighted(backends).next()) else {
        return false;
    };
    let outcome = match first.position {
        BackendPosition::RuleTcp(..) => "its connections fail",
        _ => "its requests fail with 500",
    };
    routing::report_zero_weights(&first.source(), outcome, xds_name, report);
    true
}
