//! The inputs from which each policy decides its values for a route or a cluster.

use std::sync::Arc;

use torii_index::{ListenerPolicies, Protocol};
use torii_ir::{self as ir, DiagnosticLocation, Diagnostics, Duration, Sourced};
use torii_resource::policy::{self, ConnectionPolicy, Policy};
use torii_resource::tags::Tags;
use torii_resource::targetref::{
    Destination, Layer, MatchedPolicies, Merged, TargetKind, TargetRefKind, TargetRefPolicy,
};

use crate::upstream::policies::{PolicySource, SidecarPolicies};

/// A rule of any route API, on a gateway or on a sidecar's outbound, and the policies that may
/// apply to it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PolicyContext<'a> {
    pub(crate) scope: PolicyScope<'a>,
    /// The valid backends, without mirrors. For an outbound, only its own service.
    pub(crate) backends: &'a [PolicyTarget<'a>],
    /// The MeshHTTPRoutes that the rule was merged from, if any.
    pub(crate) routes: &'a [Arc<TargetRefPolicy>],
    /// The values that the rule sets itself. `None` unless it is a rule of Gateway API, which also
    /// has some defaults of its own.
    pub(crate) rule: Option<&'a RuleValues>,
    /// The route table or listener that diagnostics name.
    pub(crate) xds_name: &'a str,
}

/// Where a rule is served, which determines how its policies are selected.
#[derive(Clone, Copy, Debug)]
pub(crate) enum PolicyScope<'a> {
    /// A listener of a gateway.
    Listener {
        policies: &'a ListenerPolicies,
        /// The values of the filter chain's ClientTrafficPolicy.
        defaults: Option<&'a ir::edge::RouteDefaults>,
        /// Whether the Mesh prefers the local zone.
        prefers_local_zone: bool,
    },
    /// An outbound of a sidecar. Its own service selects the policies, even if a route sends its
    /// requests to others.
    Outbound {
        policies: SidecarPolicies<'a>,
        service: &'a str,
        /// Whether the local zone is preferred for any destination of the outbound.
        zone_failover: bool,
    },
}

/// A route backend in the form used for policy matching.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PolicyTarget<'a> {
    pub(crate) destination: &'a Tags,
    pub(crate) protocol: Protocol,
    /// What the items of targetRef policies are compared with.
    pub(crate) service: Destination<'a>,
}

/// The values that a rule sets itself, which override all policies, and its own policies.
#[derive(Debug, Default)]
pub(crate) struct RuleValues {
    pub(crate) request_timeout: Option<Sourced<Duration>>,
    /// Zero retries disable those of the policies.
    pub(crate) retry: Option<ir::Retry>,
    /// Timeout of each attempt. Zero disables it.
    pub(crate) attempt_timeout: Option<Duration>,
    /// The policies that name the rule or its route, weakest first. They override all others.
    pub(crate) policies: Vec<Arc<TargetRefPolicy>>,
}

impl<'a> PolicyContext<'a> {
    /// Returns the values of a gateway's ClientTrafficPolicy.
    pub(crate) fn defaults(&self) -> Option<&'a ir::edge::RouteDefaults> {
        match self.scope {
            PolicyScope::Listener { defaults, .. } => defaults,
            PolicyScope::Outbound { .. } => None,
        }
    }

    /// Returns the targetRef policies that select the listener or the sidecar.
    pub(crate) fn matched(&self) -> &'a MatchedPolicies {
        match self.scope {
            PolicyScope::Listener { policies, .. } => &policies.matched,
            PolicyScope::Outbound { policies, .. } => &policies.client.matched,
        }
    }

    /// Returns the protocol of the requests. On a gateway it is gRPC if any backend uses that, and
    /// otherwise HTTP.
    pub(crate) fn protocol(&self) -> Protocol {
        let mut protocols = self.backends.iter().map(|backend| backend.protocol);
        match self.scope {
            PolicyScope::Listener { .. } => protocols.find(|protocol| *protocol == Protocol::Grpc),
            PolicyScope::Outbound { .. } => protocols.next(),
        }
        .unwrap_or(Protocol::Http)
    }

    /// Returns the source/destination policies of kind `K`, from most to least specific.
    pub(crate) fn legacy_layers<K: ConnectionPolicy>(&self) -> Vec<&'a Policy<K>> {
        match self.scope {
            PolicyScope::Listener { policies, .. } => layers_for_backends(
                self.backends
                    .iter()
                    .map(|backend| (backend.destination, policies)),
            ),
            PolicyScope::Outbound {
                policies, service, ..
            } => policies.layers(service),
        }
    }

    /// Merges the `to` items of the targetRef policies of kind `K`. Returns `None` if there are
    /// none, or if the rule has no backend.
    ///
    /// A gateway uses those of [`MatchedPolicies::rule_layers`], followed by those of
    /// [`Self::own_layers`]. A sidecar warns about the items that name the route in the wrong place: Kuma looks
    /// for it in `to` for a stored service, and at the top level for a service tag.
    pub(crate) fn merged<K: TargetRefKind>(
        &self,
        report: &mut Diagnostics,
    ) -> Option<Merged<'a, K::Conf>> {
        let matched = self.matched();
        let destination = self.backends.first()?.service;
        let PolicyScope::Outbound { service, .. } = self.scope else {
            return Merged::new(self.gateway_layers::<K>(report));
        };
        let mut layers = matched.to_layers(K::DESCRIPTOR.name, destination, self.routes);
        layers.retain(|layer| {
            let (ignored, parent, fix) = match destination {
                Destination::Resource { .. } => (&layer.policy.target, "spec", "a stored service: name the MeshHTTPRoute in spec.to[].targetRef"),
                _ => (&layer.item.target_ref, &*layer.item.field, "a service tag: name the MeshHTTPRoute in spec.targetRef of a MeshTimeout or MeshRetry, or use MeshServices"),
            };
            if ignored.kind != TargetKind::MeshHTTPRoute {
                return true;
            }
            let location = DiagnosticLocation {
                xds_name: self.xds_name,
                resource: &layer.policy.key,
            };
            let reason = format!("has no effect on requests to '{service}', which is {fix}");
            report.note(location, format!("{parent}.targetRef"), reason);
            false
        });
        Merged::new(layers)
    }

    /// Returns the items of the policies of kind `K` that name the rule or its HTTPRoute or GRPCRoute.
    pub(crate) fn own_layers<K: TargetRefKind>(
        &self,
    ) -> impl Iterator<Item = Layer<'a>> + use<'a, K> {
        let policies = self.rule.into_iter().flat_map(|rule| &rule.policies);
        policies
            .filter(|policy| policy.kind == K::DESCRIPTOR.name)
            .flat_map(|policy| Layer::all(policy, &policy.to))
            .filter(|layer| layer.item.target_ref.kind == TargetKind::Mesh)
    }

    fn gateway_layers<K: TargetRefKind>(&self, report: &mut Diagnostics) -> Vec<Layer<'a>> {
        let backends = self.backends.iter().map(|backend| backend.service);
        let (mut layers, skipped) =
            self.matched()
                .rule_layers(K::DESCRIPTOR.name, backends, self.routes);
        for layer in skipped {
            if let Some(path) = K::ROUTE_FIELDS.iter().find(|path| layer.sets(path)) {
                let location = DiagnosticLocation {
                    xds_name: self.xds_name,
                    resource: &layer.policy.key,
                };
                let reason = "has no effect on a gateway's rule that also has other backends: name its route in spec.targetRef instead";
                report.note(location, layer.origin(path).field, reason);
            }
        }
        layers.extend(self.own_layers::<K>());
        layers
    }
}

/// Returns the policy that applies to a gateway's route, followed by the less specific policies for
/// the same backend. Each backend is paired with the policies of the listener that routes to it.
pub(super) fn layers_for_backends<'a, 'b, K: ConnectionPolicy>(
    backends: impl Iterator<Item = (&'b Tags, &'a ListenerPolicies)>,
) -> Vec<&'a Policy<K>> {
    let layers: Vec<_> = backends
        .map(|(destination, policies)| {
            let layers = policy::layers_for_destination(&policies.of_kind::<K>(), destination);
            (destination, layers)
        })
        .collect();
    let top_layers = layers
        .iter()
        .map(|(destination, layers)| (*destination, layers.first().copied()));
    let Some(winner) = policy::for_route(top_layers) else {
        return Vec::new();
    };
    let winner_layers = layers.into_iter().map(|(_, layers)| layers).find(|layers| {
        let first = layers.first();
        first.is_some_and(|first| first.key == winner.key)
    });
    winner_layers.unwrap_or_default()
}

/// A cluster, and the policies that may apply to it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClusterContext<'a> {
    pub(crate) source: PolicySource<'a>,
    /// The destination, with the protocol that the cluster is used with.
    pub(crate) target: PolicyTarget<'a>,
    /// Whether any HTTP route references the cluster.
    pub(crate) http: bool,
    /// The DNS name that all endpoints share, if any.
    pub(crate) hostname: Option<&'a str>,
}

impl<'a> ClusterContext<'a> {
    /// Returns where the source/destination policies come from. They have no effect on the clusters
    /// of stored services (targetref §2.9).
    pub(crate) fn legacy(&self) -> Option<PolicySource<'a>> {
        matches!(self.target.service, Destination::Tagged { .. }).then_some(self.source)
    }

    /// Merges the `to` items of the targetRef policies of kind `K`. A zone egress applies them only
    /// to MeshExternalServices.
    pub(crate) fn merged<K: TargetRefKind>(&self) -> Option<Merged<'a, K::Conf>> {
        let is_stored = matches!(self.target.service, Destination::Resource { .. });
        if matches!(self.source, PolicySource::Egress(_)) && !is_stored {
            return None;
        }
        self.source.matched().to::<K>(self.target.service, &[])
    }
}
