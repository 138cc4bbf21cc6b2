//! The policies that select a proxy, an inbound or a listener, and the configuration that results
//! (targetref §2.5).

use std::cmp::{Ordering, Reverse};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{
    Destination, Layer, Merged, PolicyRole, ProxyAttributes, TargetKind, TargetRefKind,
    TargetRefPolicy,
};

type Policies = Vec<Arc<TargetRefPolicy>>;

/// TargetRef policies by kind, each list ordered so that later policies override earlier ones.
///
/// Cheap to clone. Two values are equal if they hold the same `Arc`s and the same ones are
/// [foreign](Self::is_foreign). Their order is arbitrary, and only makes them usable as keys.
#[derive(Clone, Debug, Default)]
pub struct MatchedPolicies {
    /// Contains no empty lists.
    by_kind: Arc<BTreeMap<&'static str, Policies>>,
    /// The namespace and zone of the proxy. Set only if one of the producers was written there, so
    /// that the proxies of different namespaces can otherwise share one value.
    home: Option<Arc<(String, String)>>,
}

impl MatchedPolicies {
    /// Returns the policies of kind `K`, including invalid ones.
    pub fn of_kind<K: TargetRefKind>(&self) -> &[Arc<TargetRefPolicy>] {
        self.named(K::DESCRIPTOR.name)
    }

    /// Returns the policies of the kind with this name.
    pub fn named(&self, kind: &str) -> &[Arc<TargetRefPolicy>] {
        self.by_kind.get(kind).map_or(&[], Vec::as_slice)
    }

    /// Returns the policies of all kinds.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<TargetRefPolicy>> + Clone {
        self.by_kind.values().flatten()
    }

    /// Returns whether there are no policies.
    pub fn is_empty(&self) -> bool {
        self.by_kind.is_empty()
    }

    /// Returns the policies that satisfy `keep`.
    #[must_use]
    pub fn filter(&self, keep: impl Fn(&TargetRefPolicy) -> bool) -> Self {
        let by_kind = self.by_kind.iter().filter_map(|(kind, policies)| {
            let kept: Policies = policies
                .iter()
                .filter(|policy| keep(policy))
                .cloned()
                .collect();
            (!kept.is_empty()).then_some((*kind, kept))
        });
        Self {
            by_kind: Arc::new(by_kind.collect()),
            home: None,
        }
        .with_home(self.home.clone())
    }

    /// Adds `policies`, for a listing.
    #[must_use]
    pub fn with(mut self, policies: impl IntoIterator<Item = Arc<TargetRefPolicy>>) -> Self {
        for policy in policies {
            self.insert(policy);
        }
        self
    }

    /// Records the proxy that these policies select.
    pub(super) fn for_proxy(self, proxy: &ProxyAttributes<'_>) -> Self {
        let namespace = proxy.namespace();
        self.with_home(namespace.map(|name| Arc::new((name.to_owned(), proxy.zone.to_owned()))))
    }

    fn with_home(mut self, home: Option<Arc<(String, String)>>) -> Self {
        self.home = home.filter(|home| {
            let mut producers = self
                .iter()
                .filter(|policy| policy.role == PolicyRole::Producer);
            producers.any(|policy| policy.is_local_to(&home.0, &home.1))
        });
        self
    }

    /// Returns whether `policy` is a producer from another namespace or zone than the proxy's. It
    /// may affect only the traffic to the services of its own namespace, so not even its presence
    /// may change anything else.
    pub fn is_foreign(&self, policy: &TargetRefPolicy) -> bool {
        let home = self.home.as_deref();
        policy.role == PolicyRole::Producer
            && !home.is_some_and(|(namespace, zone)| policy.is_local_to(namespace, zone))
    }

    /// Returns the policies that are in only one of the two, if all of them are
    /// [for named services](TargetRefPolicy::is_for_named_services).
    pub fn service_changes<'a>(&'a self, other: &'a Self) -> Option<Vec<&'a TargetRefPolicy>> {
        if self == other {
            return Some(Vec::new());
        }
        let only_in = |left: &'a Self, right: &Self| {
            let shared: BTreeSet<_> = right.addresses().collect();
            left.iter()
                .filter(move |policy| !shared.contains(&Arc::as_ptr(policy)))
        };
        let changed = only_in(self, other).chain(only_in(other, self));
        changed
            .map(|policy| policy.is_for_named_services().then_some(&**policy))
            .collect()
    }

    pub(super) fn insert(&mut self, policy: Arc<TargetRefPolicy>) {
        let by_kind = Arc::make_mut(&mut self.by_kind);
        let policies = by_kind.entry(policy.kind).or_default();
        let position = policies.partition_point(|other| other.cmp_precedence(&policy).is_lt());
        policies.insert(position, policy);
    }

    pub(super) fn remove(&mut self, policy: &Arc<TargetRefPolicy>) {
        let by_kind = Arc::make_mut(&mut self.by_kind);
        if let Some(policies) = by_kind.get_mut(policy.kind) {
            policies.retain(|other| !Arc::ptr_eq(other, policy));
            if policies.is_empty() {
                by_kind.remove(policy.kind);
            }
        }
    }

    /// Merges the `to` items of kind `K` for a destination. See [`Self::to_layers`].
    pub fn to<K: TargetRefKind>(
        &self,
        destination: Destination<'_>,
        routes: &[Arc<TargetRefPolicy>],
    ) -> Option<Merged<'_, K::Conf>> {
        Merged::new(self.to_layers(K::DESCRIPTOR.name, destination, routes))
    }

    /// Merges the inbound items of kind `K` that apply to all clients. See
    /// [`Self::inbound_layers`].
    pub fn inbound<K: TargetRefKind>(&self) -> Option<Merged<'_, K::Conf>> {
        let unconditional = self
            .inbound_layers(K::DESCRIPTOR.name)
            .into_iter()
            .filter(|layer| layer.item.matches.is_empty());
        Merged::new(unconditional.collect())
    }

    /// Merges the policies of a kind `K` that has a single `default`.
    pub fn proxy<K: TargetRefKind>(&self) -> Option<Merged<'_, K::Conf>> {
        let layers = self
            .of_kind::<K>()
            .iter()
            .flat_map(|policy| Layer::all(policy, policy.default.as_slice()));
        Merged::new(layers.collect())
    }

    /// Returns the entries of `rules` and of `from`, weakest first. Kuma treats `from` like this
    /// for the kinds that allow only Mesh there.
    pub fn inbound_layers(&self, kind: &str) -> Vec<Layer<'_>> {
        let layers = self.named(kind).iter().flat_map(|policy| {
            if policy.rules.is_empty() {
                Layer::all(policy, &policy.from)
            } else {
                Layer::all(policy, &policy.rules)
            }
        });
        layers.collect()
    }

    /// Returns the `to` items that apply to a destination, weakest first. `routes` are the
    /// MeshHTTPRoutes of the rule that matched the request, if any.
    ///
    /// For a service tag the order is that of the policies. For a stored service or a Service, a more
    /// specific item also overrides a less specific one. Items for a route override all others.
    ///
    /// A [foreign](Self::is_foreign) policy applies only to the destinations and routes that its
    /// namespace owns, whatever its references match.
    pub fn to_layers(
        &self,
        kind: &str,
        destination: Destination<'_>,
        routes: &[Arc<TargetRefPolicy>],
    ) -> Vec<Layer<'_>> {
        let mut layers = Vec::new();
        let mut for_route = Vec::new();
        for policy in self.named(kind) {
            let is_route = |kind| kind == TargetKind::MeshHTTPRoute;
            let items = Layer::all(policy, &policy.to);
            let is_foreign = self.is_foreign(policy);
            let selected = items
                .clone()
                .filter(|layer| self.applies(layer, destination));
            if is_route(policy.target.kind) {
                let mut names = routes.iter().map(|route| &route.identity.name);
                if names.any(|name| *name == policy.target.name) {
                    for_route.extend(selected);
                }
                continue;
            }
            let mut route_items = items.filter(|layer| is_route(layer.item.target_ref.kind));
            // Kuma leaves a policy with route items out when it compares service tags.
            let is_resource = matches!(destination, Destination::Resource { .. });
            if is_resource || route_items.clone().next().is_none() {
                layers.extend(selected);
            }
            if let Destination::Tagged { zone, .. } | Destination::Resource { zone, .. } =
                destination
            {
                for_route.extend(route_items.by_ref().filter(|layer| {
                    let target = &layer.item.target_ref;
                    let mut routes = routes.iter().map(|route| &route.identity);
                    routes.any(|route| {
                        route.is_referenced(target, &policy.identity, zone)
                            && (!is_foreign || route.is_owned_by(&policy.identity))
                    })
                }));
            }
        }
        if matches!(destination, Destination::Resource { .. }) || layers.iter().any(names_service) {
            sort_by_specificity(&mut layers);
        }
        layers.extend(for_route);
        layers
    }

    /// Returns the `to` items that apply to the requests of a gateway's rule, weakest first, and
    /// those that do not only because the rule has several backends.
    ///
    /// As in Kuma, the items for the whole mesh apply. One for a Service applies if it selects all
    /// `backends`, because the others may belong to another namespace.
    pub fn rule_layers<'b>(
        &self,
        kind: &str,
        backends: impl Iterator<Item = Destination<'b>> + Clone,
        routes: &[Arc<TargetRefPolicy>],
    ) -> (Vec<Layer<'_>>, Vec<Layer<'_>>) {
        let policies = self
            .named(kind)
            .iter()
            .filter(|policy| policy.target.kind != TargetKind::MeshHTTPRoute);
        let (for_all, for_some): (Vec<_>, Vec<_>) = policies
            .flat_map(|policy| Layer::all(policy, &policy.to))
            .filter(names_service)
            .filter(|layer| backends.clone().any(|backend| self.applies(layer, backend)))
            .partition(|layer| backends.clone().all(|backend| self.applies(layer, backend)));
        let mut layers = self.to_layers(kind, Destination::Any, routes);
        if !for_all.is_empty() {
            layers.extend(for_all);
            sort_by_specificity(&mut layers);
        }
        (layers, for_some)
    }

    /// Returns whether a `to` item selects a destination, and its policy may configure the traffic
    /// to it.
    fn applies(&self, layer: &Layer<'_>, destination: Destination<'_>) -> bool {
        let policy = layer.policy;
        destination.is_selected(&layer.item.target_ref, &policy.identity)
            && (!self.is_foreign(policy) || destination.is_owned_by(&policy.identity))
    }

    fn addresses(&self) -> impl Iterator<Item = *const TargetRefPolicy> {
        self.iter().map(Arc::as_ptr)
    }
}

fn names_service(layer: &Layer<'_>) -> bool {
    layer.item.target_ref.kind == TargetKind::Service
}

fn sort_by_specificity(layers: &mut [Layer<'_>]) {
    layers.sort_by_key(|layer| {
        let policy = layer.policy;
        let target = &layer.item.target_ref;
        let is_port = matches!(target.kind, TargetKind::MeshService | TargetKind::Service)
            && !target.section_name.is_empty();
        let item = (target.kind, is_port);
        (policy.specificity(), item, Reverse(&policy.identity.name))
    });
}

impl Ord for MatchedPolicies {
    fn cmp(&self, other: &Self) -> Ordering {
        let policies = if Arc::ptr_eq(&self.by_kind, &other.by_kind) {
            Ordering::Equal
        } else {
            self.addresses().cmp(other.addresses())
        };
        policies.then_with(|| self.home.cmp(&other.home))
    }
}

impl PartialOrd for MatchedPolicies {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for MatchedPolicies {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for MatchedPolicies {}
