//! Model of Envoy on a delta stream. Fails the test if the session violates make-before-break
//! ordering.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use proptest::prelude::*;

use super::super::*;
use crate::session::warming::warms_on_endpoints;

pub(super) fn body_contains(resource: &XdsResource, needle: &str) -> bool {
    resource
        .body
        .windows(needle.len())
        .any(|window| window == needle.as_bytes())
}

#[derive(Default)]
pub(super) struct ClusterState {
    pub(super) active: bool,
    pub(super) warming: bool,
    pub(super) resource: Option<Arc<XdsResource>>,
}

/// The parts of Envoy's state that matter to the session.
#[derive(Default)]
pub(super) struct Envoy {
    pub(super) clusters: BTreeMap<String, ClusterState>,
    pub(super) endpoints: BTreeMap<String, Arc<XdsResource>>,
    pub(super) listeners: BTreeMap<String, Arc<XdsResource>>,
    pub(super) routes: BTreeMap<String, Arc<XdsResource>>,
    pub(super) subscribed_endpoints: BTreeSet<String>,
    pub(super) subscribed_routes: BTreeSet<String>,
    pub(super) scopes: BTreeMap<String, Arc<XdsResource>>,
    pub(super) uses_scopes: bool,
    /// Whether Envoy has subscribed to scopes on this stream.
    pub(super) subscribed_to_scopes: bool,
    pub(super) extensions: BTreeMap<String, Arc<XdsResource>>,
    pub(super) subscribed_extensions: BTreeSet<String>,
    /// Clusters that may be used while not warm, because a version was rejected or the session need
    /// not wait for them.
    pub(super) exempt: BTreeSet<String>,
    pub(super) inbox: VecDeque<SessionResponse>,
    pub(super) outbox: VecDeque<SessionRequest>,
    pub(super) delayed_acks: VecDeque<SessionRequest>,
}

impl Envoy {
    pub(super) fn handle_response(&mut self) -> Result<(), TestCaseError> {
        let Some(response) = self.inbox.pop_front() else {
            return Ok(());
        };
        let unreadable = response
            .upserts
            .iter()
            .any(|resource| body_contains(resource, "unreadable"));
        let mut error = unreadable.then(|| "failed to parse response".to_owned());
        let mut follow_ups = Vec::new();
        if unreadable && response.type_url == C {
            self.exempt.extend(
                response
                    .upserts
                    .iter()
                    .filter(|resource| body_contains(resource, "unreadable"))
                    .map(|resource| resource.name.clone()),
            );
        }
        if !unreadable {
            for name in &response.removals {
                self.remove(response.type_url, name, &mut follow_ups)?;
            }
            for resource in &response.upserts {
                if body_contains(resource, "bad") {
                    error = Some(format!("{} is invalid", resource.name));
                    if response.type_url == C {
                        self.exempt.insert(resource.name.clone());
                    }
                    continue;
                }
                self.upsert(response.type_url, resource, &mut follow_ups)?;
            }
        }
        let mut ack = SessionRequest::new(response.type_url);
        ack.ack = Some(Acknowledgement {
            nonce: response.nonce,
            error,
        });
        let queue = if response.type_url == C {
            &mut self.delayed_acks
        } else {
            &mut self.outbox
        };
        queue.push_back(ack);
        self.outbox.extend(follow_ups);
        self.release_delayed_acks();
        Ok(())
    }

    /// Releases the delayed CDS ACKs once all clusters are warm.
    pub(super) fn release_delayed_acks(&mut self) {
        if !self.clusters.values().any(|cluster| cluster.warming) {
            self.outbox.append(&mut self.delayed_acks);
        }
    }

    fn upsert(
        &mut self,
        type_url: TypeUrl,
        resource: &Arc<XdsResource>,
        follow_ups: &mut Vec<SessionRequest>,
    ) -> Result<(), TestCaseError> {
        match type_url {
            TypeUrl::Certificate => unreachable!("only the agent subscribes to certificates"),
            C => {
                let cluster = self.clusters.entry(resource.name.clone()).or_default();
                if cluster
                    .resource
                    .as_ref()
                    .is_some_and(|current| current.version == resource.version)
                {
                    return Ok(());
                }
                cluster.warming = true;
                cluster.resource = Some(Arc::clone(resource));
                if warms_on_endpoints(resource)
                    && self.subscribed_endpoints.insert(resource.name.clone())
                {
                    follow_ups.push(subscribe_request(E, &resource.name));
                }
            }
            E => {
                if let Some(cluster) = self.clusters.get_mut(&resource.name) {
                    self.endpoints
                        .insert(resource.name.clone(), Arc::clone(resource));
                    if cluster
                        .resource
                        .as_ref()
                        .is_some_and(|resource| warms_on_endpoints(resource))
                    {
                        (cluster.active, cluster.warming) = (true, false);
                    }
                }
            }
            L => {
                let before = self
                    .listeners
                    .insert(resource.name.clone(), Arc::clone(resource));
                for route in &resource.routes {
                    self.subscribe_route(route, follow_ups);
                }
                for name in &resource.extensions {
                    if self.subscribed_extensions.insert(name.to_string()) {
                        follow_ups.push(subscribe_request(X, name));
                    }
                }
                if resource.scoped && !self.uses_scopes {
                    self.uses_scopes = true;
                    // Later listeners reuse the existing subscription.
                    if !std::mem::replace(&mut self.subscribed_to_scopes, true) {
                        follow_ups.push(SessionRequest::new(H));
                    }
                }
                self.unsubscribe_extensions(before.as_ref(), follow_ups);
            }
            H if !self.uses_scopes => {}
            H => {
                self.scopes
                    .insert(resource.name.clone(), Arc::clone(resource));
                for route in &resource.routes {
                    self.subscribe_route(route, follow_ups);
                }
            }
            X => {
                if self.subscribed_extensions.contains(&resource.name) {
                    self.check_warm(resource)?;
                    self.extensions
                        .insert(resource.name.clone(), Arc::clone(resource));
                }
            }
            R => {
                if !self.subscribed_routes.contains(&resource.name) {
                    return Ok(());
                }
                self.check_warm(resource)?;
                self.routes
                    .insert(resource.name.clone(), Arc::clone(resource));
            }
            S | T => {}
        }
        Ok(())
    }

    fn subscribe_route(&mut self, name: &str, follow_ups: &mut Vec<SessionRequest>) {
        if self.subscribed_routes.insert(name.to_owned()) {
            follow_ups.push(subscribe_request(R, name));
        }
    }

    fn check_warm(&self, resource: &XdsResource) -> Result<(), TestCaseError> {
        for name in &resource.clusters {
            let cluster = self.clusters.get(name.as_ref());
            let exempt = self.exempt.contains(name.as_ref());
            prop_assert!(
                exempt || cluster.is_some_and(|cluster| cluster.active),
                "{} uses {name}, which is not warm",
                resource.name
            );
        }
        Ok(())
    }

    /// Unsubscribes from the extension configs that only this listener used.
    fn unsubscribe_extensions(
        &mut self,
        listener: Option<&Arc<XdsResource>>,
        follow_ups: &mut Vec<SessionRequest>,
    ) {
        for name in listener.iter().flat_map(|removed| &removed.extensions) {
            let mut others = self.listeners.values();
            if !others.any(|other| other.extensions.contains(name)) {
                self.extensions.remove(name.as_ref());
                self.subscribed_extensions.remove(name.as_ref());
                follow_ups.push(unsubscribe_request(X, name));
            }
        }
    }

    fn unsubscribe_route(&mut self, name: &str, follow_ups: &mut Vec<SessionRequest>) {
        self.routes.remove(name);
        self.subscribed_routes.remove(name);
        follow_ups.push(unsubscribe_request(R, name));
    }

    fn remove(
        &mut self,
        type_url: TypeUrl,
        name: &str,
        follow_ups: &mut Vec<SessionRequest>,
    ) -> Result<(), TestCaseError> {
        match type_url {
            TypeUrl::Certificate => unreachable!("only the agent subscribes to certificates"),
            C => {
                let mut users = self.routes.values().chain(self.extensions.values());
                let used = users.any(|user| user.clusters.iter().any(|used| used.as_ref() == name));
                prop_assert!(!used, "cluster {name} was removed while in use");
                self.clusters.remove(name);
                self.endpoints.remove(name);
                if self.subscribed_endpoints.remove(name) {
                    follow_ups.push(unsubscribe_request(E, name));
                }
            }
            L => {
                let removed = self.listeners.remove(name);
                self.unsubscribe_extensions(removed.as_ref(), follow_ups);
                for route in removed.iter().flat_map(|removed| &removed.routes) {
                    self.unsubscribe_route(route, follow_ups);
                }
                if removed.is_some_and(|removed| removed.scoped) {
                    self.uses_scopes = false;
                    for scope in std::mem::take(&mut self.scopes).into_values() {
                        for route in &scope.routes {
                            self.unsubscribe_route(route, follow_ups);
                        }
                    }
                }
            }
            H => {
                let removed = self.scopes.remove(name);
                for route in removed.iter().flat_map(|removed| &removed.routes) {
                    self.unsubscribe_route(route, follow_ups);
                }
            }
            X => {
                self.extensions.remove(name);
            }
            // A removal means that there are no endpoints, so the cluster is warm without them.
            E => {
                if let Some(cluster) = self.clusters.get_mut(name)
                    && cluster
                        .resource
                        .as_ref()
                        .is_some_and(|resource| warms_on_endpoints(resource))
                {
                    (cluster.active, cluster.warming) = (true, false);
                }
            }
            // Envoy ignores these.
            R | S | T => {}
        }
        Ok(())
    }

    /// Starts a new stream: drops in-flight messages and reports the accepted versions.
    pub(super) fn reconnect(&mut self) {
        self.inbox.clear();
        self.outbox.clear();
        self.delayed_acks.clear();
        // The new session cannot know that they are still warming.
        self.exempt.extend(
            self.clusters
                .iter()
                .filter(|(_, cluster)| cluster.warming)
                .map(|(name, _)| name.clone()),
        );
        let versions = |resources: Vec<&Arc<XdsResource>>| {
            resources
                .iter()
                .map(|resource| (resource.name.clone(), resource.version.to_string()))
                .collect()
        };
        let mut clusters = SessionRequest::new(C);
        clusters.initial_versions = versions(
            self.clusters
                .values()
                .filter_map(|cluster| cluster.resource.as_ref())
                .collect(),
        );
        let mut endpoints = SessionRequest::new(E);
        endpoints.initial_versions = versions(self.endpoints.values().collect());
        endpoints.subscribe = self.subscribed_endpoints.iter().cloned().collect();
        let mut listeners = SessionRequest::new(L);
        listeners.initial_versions = versions(self.listeners.values().collect());
        let mut routes = SessionRequest::new(R);
        routes.initial_versions = versions(self.routes.values().collect());
        routes.subscribe = self.subscribed_routes.iter().cloned().collect();
        self.outbox.extend([clusters, endpoints, listeners, routes]);
        self.subscribed_to_scopes = self.uses_scopes;
        if self.uses_scopes {
            let mut scopes = SessionRequest::new(H);
            scopes.initial_versions = versions(self.scopes.values().collect());
            self.outbox.push_back(scopes);
        }
        if !self.subscribed_extensions.is_empty() {
            let mut extensions = SessionRequest::new(X);
            extensions.initial_versions = versions(self.extensions.values().collect());
            extensions.subscribe = self.subscribed_extensions.iter().cloned().collect();
            self.outbox.push_back(extensions);
        }
    }
}

pub(super) fn subscribe_request(type_url: TypeUrl, name: &str) -> SessionRequest {
    let mut request = SessionRequest::new(type_url);
    request.subscribe.push(name.to_owned());
    request
}

fn unsubscribe_request(type_url: TypeUrl, name: &str) -> SessionRequest {
    let mut request = SessionRequest::new(type_url);
    request.unsubscribe.push(name.to_owned());
    request
}
