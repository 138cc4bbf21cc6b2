//! Model of Envoy on a delta stream, as far as it matters to the session; it complains when something breaks.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use proptest::prelude::*;

use super::super::*;
use crate::session::warming::warm_with_endpoints;

pub(super) fn says(part: &XdsResource, word: &str) -> bool {
    part.body
        .windows(word.len())
        .any(|window| window == word.as_bytes())
}

#[derive(Default)]
pub(super) struct OneCluster {
    pub(super) active: bool,
    pub(super) warming: bool,
    pub(super) part: Option<Arc<XdsResource>>,
}

/// An Envoy on a stream, as far as it matters here.
#[derive(Default)]
pub(super) struct Envoy {
    pub(super) clusters: BTreeMap<String, OneCluster>,
    pub(super) endpoints: BTreeMap<String, Arc<XdsResource>>,
    pub(super) listeners: BTreeMap<String, Arc<XdsResource>>,
    pub(super) routes: BTreeMap<String, Arc<XdsResource>>,
    pub(super) asked_endpoints: BTreeSet<String>,
    pub(super) asked_routes: BTreeSet<String>,
    pub(super) scopes: BTreeMap<String, Arc<XdsResource>>,
    pub(super) asked_scopes: bool,
    /// Whether it has asked for them on this stream.
    pub(super) knows_scopes: bool,
    pub(super) extensions: BTreeMap<String, Arc<XdsResource>>,
    pub(super) asked_extensions: BTreeSet<String>,
    /// Clusters of which a version was rejected, or whose warming nobody has to wait for.
    pub(super) excused: BTreeSet<String>,
    pub(super) inbox: VecDeque<SessionResponse>,
    pub(super) outbox: VecDeque<SessionRequest>,
    pub(super) held_back: VecDeque<SessionRequest>,
}

impl Envoy {
    pub(super) fn take(&mut self) -> Result<(), TestCaseError> {
        let Some(response) = self.inbox.pop_front() else {
            return Ok(());
        };
        let unreadable = response.upserts.iter().any(|part| says(part, "unreadable"));
        let mut error = unreadable.then(|| "cannot read it".to_owned());
        let mut late = Vec::new();
        if unreadable && response.of == C {
            self.excused.extend(
                response
                    .upserts
                    .iter()
                    .filter(|part| says(part, "unreadable"))
                    .map(|part| part.name.clone()),
            );
        }
        if !unreadable {
            for name in &response.removals {
                self.remove(response.of, name, &mut late)?;
            }
            for part in &response.upserts {
                if says(part, "bad") {
                    error = Some(format!("{} is bad", part.name));
                    if response.of == C {
                        self.excused.insert(part.name.clone());
                    }
                    continue;
                }
                self.upsert(response.of, part, &mut late)?;
            }
        }
        let mut answer = SessionRequest::new(response.of);
        answer.answer = Some(Acknowledgement {
            nonce: response.nonce,
            error,
        });
        let queue = if response.of == C {
            &mut self.held_back
        } else {
            &mut self.outbox
        };
        queue.push_back(answer);
        self.outbox.extend(late);
        self.release();
        Ok(())
    }

    /// CDS answers wait for the clusters to be warm.
    pub(super) fn release(&mut self) {
        if !self.clusters.values().any(|one| one.warming) {
            self.outbox.append(&mut self.held_back);
        }
    }

    fn upsert(
        &mut self,
        of: TypeUrl,
        part: &Arc<XdsResource>,
        late: &mut Vec<SessionRequest>,
    ) -> Result<(), TestCaseError> {
        match of {
            C => {
                let one = self.clusters.entry(part.name.clone()).or_default();
                if one
                    .part
                    .as_ref()
                    .is_some_and(|held| held.version == part.version)
                {
                    return Ok(());
                }
                one.warming = true;
                one.part = Some(Arc::clone(part));
                if warm_with_endpoints(part) && self.asked_endpoints.insert(part.name.clone()) {
                    late.push(asks(E, &part.name));
                }
            }
            E => {
                if let Some(one) = self.clusters.get_mut(&part.name) {
                    self.endpoints.insert(part.name.clone(), Arc::clone(part));
                    if one
                        .part
                        .as_ref()
                        .is_some_and(|part| warm_with_endpoints(part))
                    {
                        (one.active, one.warming) = (true, false);
                    }
                }
            }
            L => {
                let before = self.listeners.insert(part.name.clone(), Arc::clone(part));
                for route in &part.routes {
                    self.ask_for_route(route, late);
                }
                for name in &part.extensions {
                    if self.asked_extensions.insert(name.to_string()) {
                        late.push(asks(X, name));
                    }
                }
                if part.scoped && !self.asked_scopes {
                    self.asked_scopes = true;
                    // Later ones wait for what it has asked for already.
                    if !std::mem::replace(&mut self.knows_scopes, true) {
                        late.push(SessionRequest::new(H));
                    }
                }
                self.let_go(before.as_ref(), late);
            }
            H if !self.asked_scopes => {}
            H => {
                self.scopes.insert(part.name.clone(), Arc::clone(part));
                for route in &part.routes {
                    self.ask_for_route(route, late);
                }
            }
            X => {
                if self.asked_extensions.contains(&part.name) {
                    self.check_warm(part)?;
                    self.extensions.insert(part.name.clone(), Arc::clone(part));
                }
            }
            R => {
                if !self.asked_routes.contains(&part.name) {
                    return Ok(());
                }
                self.check_warm(part)?;
                self.routes.insert(part.name.clone(), Arc::clone(part));
            }
            S | T => {}
        }
        Ok(())
    }

    fn ask_for_route(&mut self, name: &str, late: &mut Vec<SessionRequest>) {
        if self.asked_routes.insert(name.to_owned()) {
            late.push(asks(R, name));
        }
    }

    fn check_warm(&self, part: &XdsResource) -> Result<(), TestCaseError> {
        for name in &part.clusters {
            let one = self.clusters.get(name.as_ref());
            let excused = self.excused.contains(name.as_ref());
            prop_assert!(
                excused || one.is_some_and(|one| one.active),
                "{} uses {name}, which is not warm",
                part.name
            );
        }
        Ok(())
    }

    /// Lets go of what only this listener asked for.
    fn let_go(&mut self, listener: Option<&Arc<XdsResource>>, late: &mut Vec<SessionRequest>) {
        for name in listener.iter().flat_map(|gone| &gone.extensions) {
            let mut others = self.listeners.values();
            if !others.any(|other| other.extensions.contains(name)) {
                self.extensions.remove(name.as_ref());
                self.asked_extensions.remove(name.as_ref());
                late.push(drops(X, name));
            }
        }
    }

    fn let_go_of_route(&mut self, name: &str, late: &mut Vec<SessionRequest>) {
        self.routes.remove(name);
        self.asked_routes.remove(name);
        late.push(drops(R, name));
    }

    fn remove(
        &mut self,
        of: TypeUrl,
        name: &str,
        late: &mut Vec<SessionRequest>,
    ) -> Result<(), TestCaseError> {
        match of {
            C => {
                let mut users = self.routes.values().chain(self.extensions.values());
                let used = users.any(|user| user.clusters.iter().any(|used| used.as_ref() == name));
                prop_assert!(!used, "cluster {name} goes while something uses it");
                self.clusters.remove(name);
                self.endpoints.remove(name);
                if self.asked_endpoints.remove(name) {
                    late.push(drops(E, name));
                }
            }
            L => {
                let gone = self.listeners.remove(name);
                self.let_go(gone.as_ref(), late);
                for route in gone.iter().flat_map(|gone| &gone.routes) {
                    self.let_go_of_route(route, late);
                }
                if gone.is_some_and(|gone| gone.scoped) {
                    self.asked_scopes = false;
                    for scope in std::mem::take(&mut self.scopes).into_values() {
                        for route in &scope.routes {
                            self.let_go_of_route(route, late);
                        }
                    }
                }
            }
            H => {
                let gone = self.scopes.remove(name);
                for route in gone.iter().flat_map(|gone| &gone.routes) {
                    self.let_go_of_route(route, late);
                }
            }
            X => {
                self.extensions.remove(name);
            }
            // "There are none": the cluster is warm without endpoints.
            E => {
                if let Some(one) = self.clusters.get_mut(name)
                    && one
                        .part
                        .as_ref()
                        .is_some_and(|part| warm_with_endpoints(part))
                {
                    (one.active, one.warming) = (true, false);
                }
            }
            // Envoy ignores these.
            R | S | T => {}
        }
        Ok(())
    }

    /// A new stream: what was under way is lost, what was accepted is stated.
    pub(super) fn reconnect(&mut self) {
        self.inbox.clear();
        self.outbox.clear();
        self.held_back.clear();
        // The new session cannot know that they are still warming.
        self.excused.extend(
            self.clusters
                .iter()
                .filter(|(_, one)| one.warming)
                .map(|(name, _)| name.clone()),
        );
        let stated = |parts: Vec<&Arc<XdsResource>>| {
            parts
                .iter()
                .map(|part| (part.name.clone(), part.version.to_string()))
                .collect()
        };
        let mut clusters = SessionRequest::new(C);
        clusters.initial = stated(
            self.clusters
                .values()
                .filter_map(|one| one.part.as_ref())
                .collect(),
        );
        let mut endpoints = SessionRequest::new(E);
        endpoints.initial = stated(self.endpoints.values().collect());
        endpoints.subscribe = self.asked_endpoints.iter().cloned().collect();
        let mut listeners = SessionRequest::new(L);
        listeners.initial = stated(self.listeners.values().collect());
        let mut routes = SessionRequest::new(R);
        routes.initial = stated(self.routes.values().collect());
        routes.subscribe = self.asked_routes.iter().cloned().collect();
        self.outbox.extend([clusters, endpoints, listeners, routes]);
        self.knows_scopes = self.asked_scopes;
        if self.asked_scopes {
            let mut scopes = SessionRequest::new(H);
            scopes.initial = stated(self.scopes.values().collect());
            self.outbox.push_back(scopes);
        }
        if !self.asked_extensions.is_empty() {
            let mut extensions = SessionRequest::new(X);
            extensions.initial = stated(self.extensions.values().collect());
            extensions.subscribe = self.asked_extensions.iter().cloned().collect();
            self.outbox.push_back(extensions);
        }
    }
}

pub(super) fn asks(of: TypeUrl, name: &str) -> SessionRequest {
    let mut request = SessionRequest::new(of);
    request.subscribe.push(name.to_owned());
    request
}

fn drops(of: TypeUrl, name: &str) -> SessionRequest {
    let mut request = SessionRequest::new(of);
    request.unsubscribe.push(name.to_owned());
    request
}
