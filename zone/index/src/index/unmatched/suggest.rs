//! Finds the nearest name for a reference that matches nothing. The owner of a namespace is offered
//! only names from that namespace.

use std::collections::BTreeSet;

use torii_resource::CompactMap;
use torii_resource::format::proto_json::nearest;
use torii_resource::gateway_api::{NamespacedName, original_name};
use torii_resource::kinds::MeshHTTPRoute;
use torii_resource::meta::label;
use torii_resource::tags::{ANY, SERVICE, Tags, service_namespace};
use torii_resource::targetref::{TargetKind, TargetRef};

use super::{Mismatch, Targets, Viewer, format_pairs};

/// Keys and values of tags or labels.
type Pairs<'a> = BTreeSet<(&'a str, &'a str)>;

/// Something that a reference can name.
struct Candidate<'a> {
    kind: TargetKind,
    name: &'a str,
    namespace: Option<&'a str>,
    /// `None` unless it is one of Kuma's resources.
    labels: Option<&'a CompactMap>,
}

impl<'a> Candidate<'a> {
    fn object(kind: TargetKind, name: &'a str, namespace: Option<&'a str>) -> Self {
        Self {
            kind,
            name,
            namespace,
            labels: None,
        }
    }

    fn resource(kind: TargetKind, name: &'a str, labels: &'a CompactMap) -> Self {
        Self {
            kind,
            name,
            namespace: labels.get(label::NAMESPACE),
            labels: Some(labels),
        }
    }

    /// Returns a reference to the candidate from a policy in `zone`.
    fn reference(&self, zone: &str) -> String {
        let kind = self.kind;
        let name = self.name;
        let own_zone = self.labels.and_then(|labels| labels.get(label::ZONE));
        match self.namespace {
            // A name finds only the resources of the policy's zone.
            _ if own_zone.is_some_and(|policy_zone| policy_zone != zone) => {
                format!(
                    "{{kind: {kind}, labels: {{{}: {name}}}}}",
                    label::DISPLAY_NAME
                )
            }
            Some(namespace) if service_namespace(name).is_none() => {
                format!("{{kind: {kind}, name: {name}, namespace: {namespace}}}")
            }
            _ => format!("{{kind: {kind}, name: {name}}}"),
        }
    }
}

impl Targets<'_> {
    /// Returns the cause and the fix.
    pub(super) fn describe(
        &self,
        mismatch: &Mismatch,
        target: &TargetRef,
        viewer: Viewer<'_>,
    ) -> String {
        match mismatch {
            Mismatch::Explained(text) => text.clone(),
            Mismatch::Section(cause, names) if names.is_empty() => {
                format!("{cause}. Correct sectionName")
            }
            Mismatch::Section(cause, names) => {
                let mut seen = BTreeSet::new();
                let names: Vec<_> = names
                    .iter()
                    .map(String::as_str)
                    .filter(|name| seen.insert(*name))
                    .collect();
                format!("{cause}. Set sectionName to one of: {}", names.join(", "))
            }
            Mismatch::Tags(tags) => {
                let fix = fix(nearest_pair(tags, &self.tags(viewer)));
                let tags = format_pairs(tags);
                format!(
                    "no proxy, listener or service that it can select has the tags {tags}. {fix}"
                )
            }
            Mismatch::Name(cause) => {
                let candidates = self.candidates(target.kind);
                let suggestion = self.nearest_reference(target, candidates, viewer);
                format!(
                    "{cause}. {}",
                    fix(suggestion.or_else(|| self.nearest_inbound(target, viewer)))
                )
            }
        }
    }

    /// Returns the fix for a reference to a Gateway or MeshGateway that does not exist.
    pub(super) fn gateway_suggestion(&self, target: &TargetRef, viewer: Viewer<'_>) -> String {
        let of_api = self
            .index
            .api_gateways()
            .keys()
            .map(|name| kubernetes_object(TargetKind::Gateway, name));
        let of_kuma = self
            .tables
            .gateways
            .iter()
            .map(|one| Candidate::object(TargetKind::MeshGateway, &one.display_name, None));
        fix(self.nearest_reference(target, of_api.chain(of_kuma).collect(), viewer))
    }

    fn nearest_reference(
        &self,
        target: &TargetRef,
        mut candidates: Vec<Candidate<'_>>,
        viewer: Viewer<'_>,
    ) -> Option<String> {
        candidates.retain(|one| viewer.sees(one.namespace));
        if target.name.is_empty() {
            let of_kind = candidates.iter().filter(|one| one.kind == target.kind);
            let pairs = of_kind
                .filter_map(|one| one.labels)
                .flat_map(CompactMap::iter);
            return nearest_pair(&target.labels, &pairs.collect());
        }
        let differences = |one: &Candidate<'_>| {
            (
                one.kind != target.kind,
                one.namespace
                    .is_some_and(|namespace| namespace != target.namespace),
            )
        };
        candidates.sort_by_key(differences);
        let names = || candidates.iter().map(|one| one.name);
        // The name may have been written as NAME.NAMESPACE.
        let name = nearest(&target.name, names())
            .or_else(|| nearest(target.name.rsplit_once('.')?.0, names()))?;
        let best = candidates.iter().find(|one| one.name == name)?;
        let is_section_wrong = !target.section_name.is_empty()
            && (best.kind, name) == (target.kind, target.name.as_str());
        (!is_section_wrong).then(|| best.reference(&self.tables.zone))
    }

    fn nearest_inbound(&self, target: &TargetRef, viewer: Viewer<'_>) -> Option<String> {
        if target.kind != TargetKind::Dataplane || target.section_name.is_empty() {
            return None;
        }
        let dataplanes = &self.tables.dataplanes;
        let visible = dataplanes
            .sidecars()
            .filter(|(_, one)| viewer.sees(one.labels.get(label::NAMESPACE)));
        let inbounds = visible.flat_map(|(name, _)| dataplanes.inbounds(name));
        let names: BTreeSet<&str> = inbounds
            .map(|one| &*one.name)
            .filter(|name| !name.is_empty())
            .collect();
        let name = nearest(&target.section_name, names)?;
        (name != target.section_name).then(|| format!("sectionName: {name}"))
    }

    /// Returns the objects of `kind`, and of the kinds that it is easily confused with.
    fn candidates(&self, kind: TargetKind) -> Vec<Candidate<'_>> {
        let tables = self.tables;
        let mut all = Vec::new();
        let gateways = tables.api_gateways.values();
        if kind == TargetKind::Dataplane {
            for (name, sidecar) in tables.dataplanes.sidecars() {
                let name = sidecar.labels.get(label::DISPLAY_NAME).unwrap_or(name);
                all.push(Candidate::resource(kind, name, &sidecar.labels));
            }
        } else if kind.is_api_route() || kind == TargetKind::MeshHTTPRoute {
            for route in tables.target_refs.effective().of_kind::<MeshHTTPRoute>() {
                all.push(Candidate::resource(
                    TargetKind::MeshHTTPRoute,
                    &route.identity.name,
                    &route.identity.labels,
                ));
            }
            let listeners = gateways.flat_map(|gateway| &gateway.listeners);
            for route in listeners.flat_map(|listener| listener.routes.keys()) {
                let kind = match route.kind {
                    "HTTPRoute" => TargetKind::HTTPRoute,
                    "GRPCRoute" => TargetKind::GRPCRoute,
                    _ => continue,
                };
                if let Some((name, namespace)) =
                    original_name(route.kind, &route.name).rsplit_once('.')
                {
                    all.push(Candidate::object(kind, name, Some(namespace)));
                }
            }
        } else {
            for port in tables.catalog.ports().values() {
                all.push(Candidate::resource(
                    port.kind,
                    &port.identity.name,
                    &port.identity.labels,
                ));
            }
            for port in gateways.flat_map(|gateway| gateway.services.keys()) {
                all.push(kubernetes_object(TargetKind::Service, &port.service));
            }
            let local = tables
                .services
                .snapshot()
                .keys()
                .chain(tables.externals.services());
            for tag in local.chain(
                self.remotes()
                    .into_iter()
                    .flat_map(|remotes| remotes.keys()),
            ) {
                let namespace = service_namespace(tag);
                all.push(Candidate::object(TargetKind::MeshService, tag, namespace));
                if let Some((name, _)) = tag.split_once('_')
                    && namespace.is_some()
                {
                    all.push(Candidate::object(TargetKind::Service, name, namespace));
                }
            }
        }
        all
    }

    /// Returns the tags of the proxies, listeners and services that `viewer` may see.
    fn tags(&self, viewer: Viewer<'_>) -> Pairs<'_> {
        let dataplanes = &self.tables.dataplanes;
        let mut pairs = Pairs::new();
        for (name, sidecar) in dataplanes.sidecars() {
            if viewer.sees(sidecar.labels.get(label::NAMESPACE)) {
                pairs.extend(
                    dataplanes
                        .inbounds(name)
                        .iter()
                        .flat_map(|one| one.endpoint.tags.iter()),
                );
            }
        }
        let groups = self
            .mesh
            .groups()
            .filter(|group| viewer.sees(group.namespace()));
        for (key, value) in groups.flat_map(|group| group.listener_tags()).flatten() {
            pairs.insert((key.as_str(), value.as_str()));
        }
        if viewer.sees(None) {
            for (key, value) in self.delegated_gateways().iter().flatten() {
                pairs.insert((key.as_str(), value.as_str()));
            }
        }
        for one in self.candidates(TargetKind::MeshService) {
            if one.kind == TargetKind::MeshService
                && one.labels.is_none()
                && viewer.sees(one.namespace)
            {
                pairs.insert((SERVICE, one.name));
            }
        }
        pairs
    }
}

fn kubernetes_object(kind: TargetKind, name: &NamespacedName) -> Candidate<'_> {
    Candidate::object(kind, &name.name, Some(&*name.namespace))
}

/// Returns a replacement for the first of the `written` pairs that is not `known`.
fn nearest_pair(written: &Tags, known: &Pairs<'_>) -> Option<String> {
    let keys: BTreeSet<&str> = known.iter().map(|pair| pair.0).collect();
    written.iter().find_map(|(key, value)| {
        let written = (key.as_str(), value.as_str());
        if known.contains(&written) {
            return None;
        }
        let key = nearest(key, keys.iter().copied())?;
        let mut values = known.iter().filter(|pair| pair.0 == key).map(|pair| pair.1);
        // The service tag of a Kubernetes Service starts with its name.
        let value = nearest(value, values.clone().chain((value == ANY).then_some(ANY)))
            .or_else(|| values.find(|one| one.split('_').next() == Some(written.1)))?;
        ((key, value) != written).then(|| format!("{key}: {value}"))
    })
}

fn fix(suggestion: Option<String>) -> String {
    match suggestion {
        Some(suggestion) => format!("Did you mean {suggestion}?"),
        None => "Create it, or correct the reference".to_owned(),
    }
}
