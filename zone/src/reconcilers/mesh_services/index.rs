//! Indexes the Dataplanes and Kubernetes Services of one mesh, to find the MeshServices that a change
//! affects without visiting the others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_index::ProxyConnection;
use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::mesh_service::{MeshServiceSelector, MeshServiceSpec};
use torii_resource::kinds::{Dataplane, KubernetesService, MeshService, MeshServiceTemplate};
use torii_resource::labels::is_dns_label;
use torii_resource::service_state::{MeshServiceObservation, ServiceMember};
use torii_resource::tags::SERVICE;
use torii_resource::{Kind as _, Resource};
use torii_store::View;

/// A property of a Dataplane that a selector can require.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Term {
    Any,
    Name(String),
    Tag(String, String),
    Label(String, String),
}

impl Term {
    fn of_member(member: &ServiceMember) -> impl Iterator<Item = Self> {
        let tags = member
            .inbounds
            .iter()
            .flat_map(|inbound| &inbound.tags)
            .map(|(key, value)| Self::Tag(key.clone(), value.clone()));
        let labels = member
            .labels
            .iter()
            .map(|(key, value)| Self::Label(key.to_owned(), value.to_owned()));
        tags.chain(labels)
            .chain([Self::Name(member.name.clone()), Self::Any])
    }

    /// Returns terms that every selected Dataplane has.
    fn of_selector(selector: &MeshServiceSelector) -> Vec<Self> {
        if let Some(reference) = &selector.dataplane_ref {
            return vec![Self::Name(reference.name.clone())];
        }
        if let Some(tags) = &selector.dataplane_tags {
            return tags
                .iter()
                .map(|(key, value)| Self::Tag(key.clone(), value.clone()))
                .collect();
        }
        let Some(selector) = &selector.dataplane_labels else {
            return Vec::new();
        };
        let labels = selector
            .match_labels
            .iter()
            .map(|(key, value)| Self::Label(key.clone(), value.clone()));
        labels.chain([Self::Any]).collect()
    }
}

/// Names by term.
#[derive(Debug, Default)]
struct TermIndex(BTreeMap<Term, BTreeSet<Arc<str>>>);

impl TermIndex {
    fn get(&self, term: &Term) -> impl Iterator<Item = &Arc<str>> + use<'_> {
        self.0.get(term).into_iter().flatten()
    }

    fn insert(&mut self, term: Term, name: Arc<str>) {
        self.0.entry(term).or_default().insert(name);
    }

    fn remove(&mut self, term: &Term, name: &str) {
        let is_empty = self.0.get_mut(term).is_some_and(|names| {
            names.remove(name);
            names.is_empty()
        });
        if is_empty {
            self.0.remove(term);
        }
    }
}

/// What the MeshServices of one mesh are derived from.
#[derive(Debug, Default)]
pub(super) struct ServiceSources {
    mesh: String,
    generates: bool,
    members: BTreeMap<Arc<str>, ServiceMember>,
    members_by_term: TermIndex,
    /// The MeshServices of Kubernetes Services, by resource name.
    templates: BTreeMap<Arc<str>, MeshServiceTemplate>,
    /// For each MeshService, the term of its selector that the fewest Dataplanes have.
    watched: BTreeMap<Arc<str>, Term>,
    services_by_term: TermIndex,
    /// Names of the MeshServices that may need a write.
    stale: BTreeSet<Arc<str>>,
}

impl ServiceSources {
    /// Indexes a mesh. All of its services start as stale.
    pub(super) fn new(view: &View, mesh: &str, generates: bool) -> Self {
        let mut sources = Self {
            mesh: mesh.to_owned(),
            generates,
            ..Self::default()
        };
        for dataplane in view.list_in(Dataplane::DESCRIPTOR.name, mesh) {
            sources.put_dataplane(&dataplane.key.name, Some(dataplane));
        }
        for service in view.list(KubernetesService::DESCRIPTOR.name) {
            sources.put_kubernetes_service(None, Some(service));
        }
        for service in view.list_in(MeshService::DESCRIPTOR.name, mesh) {
            sources.invalidate(&service.key.name);
        }
        sources
    }

    /// Returns whether the mesh has generated MeshServices.
    pub(super) fn generates(&self) -> bool {
        self.generates
    }

    pub(super) fn invalidate(&mut self, service: &str) {
        self.stale.insert(service.into());
    }

    pub(super) fn take_stale(&mut self) -> BTreeSet<Arc<str>> {
        std::mem::take(&mut self.stale)
    }

    /// Adds, replaces or removes a Dataplane.
    pub(super) fn put_dataplane(&mut self, name: &str, dataplane: Option<&Resource>) {
        let after = dataplane.and_then(|found| ServiceMember::decode(name.to_owned(), found));
        if self.members.get(name) == after.as_ref() {
            return;
        }
        let name: Arc<str> = name.into();
        let before = self.members.remove(&name);
        for term in before.iter().flat_map(Term::of_member) {
            self.invalidate_term(&term);
            self.members_by_term.remove(&term, &name);
        }
        for term in after.iter().flat_map(Term::of_member) {
            self.invalidate_term(&term);
            self.members_by_term.insert(term, name.clone());
        }
        self.members.extend(after.map(|member| (name, member)));
    }

    fn invalidate_term(&mut self, term: &Term) {
        self.stale.extend(self.services_by_term.get(term).cloned());
        if let Term::Tag(key, service) = term
            && key == SERVICE
            && is_dns_label(service)
        {
            self.invalidate(service);
        }
    }

    /// Replaces the templates of a KubernetesService.
    pub(super) fn put_kubernetes_service(
        &mut self,
        before: Option<&Resource>,
        after: Option<&Resource>,
    ) {
        let [before, after] = [before, after].map(|service| {
            // The engine reports a spec that cannot be decoded.
            let spec = service.and_then(|service| KubernetesService::decode(&service.spec).ok());
            let templates = spec
                .into_iter()
                .flat_map(|spec| spec.mesh_services)
                .filter(|template| template.mesh == self.mesh);
            templates
                .map(|template| (Arc::from(template.resource_name()), template))
                .collect::<BTreeMap<Arc<str>, _>>()
        });
        for name in before.keys().chain(after.keys()) {
            if before.get(name) != after.get(name) {
                self.templates.remove(name);
                self.stale.insert(name.clone());
            }
        }
        self.templates.extend(after);
    }

    pub(super) fn template(&self, service: &str) -> Option<&MeshServiceTemplate> {
        self.templates.get(service)
    }

    /// Returns the Dataplanes with this `kuma.io/service` tag, sorted by name.
    pub(super) fn instances(
        &self,
        service: &str,
    ) -> impl Iterator<Item = &ServiceMember> + use<'_> {
        self.with_term(&Term::Tag(SERVICE.to_owned(), service.to_owned()))
    }

    fn with_term(&self, term: &Term) -> impl Iterator<Item = &ServiceMember> + use<'_> {
        let names = self.members_by_term.get(term);
        names.filter_map(|name| self.members.get(name))
    }

    /// Evaluates a service, and makes it stale whenever a Dataplane that it may select changes.
    pub(super) fn watch(
        &mut self,
        service: &str,
        spec: &MeshServiceSpec,
    ) -> MeshServiceObservation<'_> {
        let count = |term: &Term| self.members_by_term.0.get(term).map_or(0, BTreeSet::len);
        let Some(term) = Term::of_selector(&spec.selector)
            .into_iter()
            .min_by_key(count)
        else {
            return MeshServiceObservation::default();
        };
        self.watched.insert(service.into(), term.clone());
        self.services_by_term.insert(term.clone(), service.into());
        MeshServiceObservation::new(spec, self.with_term(&term))
    }

    /// Returns [`ProxyConnection::Lost`] if a watched service has ready proxies, and all are lost.
    pub(super) fn connection(&self, service: &str, spec: &MeshServiceSpec) -> ProxyConnection {
        let has_ready = |connection| {
            let members = self
                .watched
                .get(service)
                .into_iter()
                .flat_map(|term| self.with_term(term))
                .filter(|member| ProxyConnection::of(&member.labels) == connection);
            MeshServiceObservation::new(spec, members).healthy > 0
        };
        if has_ready(ProxyConnection::Lost) && !has_ready(ProxyConnection::Connected) {
            ProxyConnection::Lost
        } else {
            ProxyConnection::Connected
        }
    }

    /// Reverts [`Self::watch`].
    pub(super) fn unwatch(&mut self, service: &str) {
        if let Some(term) = self.watched.remove(service) {
            self.services_by_term.remove(&term, service);
        }
    }
}
