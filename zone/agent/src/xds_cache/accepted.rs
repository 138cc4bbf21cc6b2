//! Follows Envoy's delta xDS streams to know which resources it has, and answers its requests from
//! the saved ones. Pure: no I/O, clock or randomness.

mod changes;
mod comparison;
mod from_disk;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use torii_proto::envoy::service::discovery::v3::{
    DeltaDiscoveryRequest, DeltaDiscoveryResponse, Resource,
};
use torii_render::gateway::{StableVersion, candidate_mark};
use torii_render::trial::is_trial;
use torii_render::{TypeUrl, XdsResource};

use super::protection::is_as_protected;
use super::slots::{drop_outdated_slots, drop_outdated_tables};

const LISTENER: &str = "type.googleapis.com/envoy.config.listener.v3.Listener";
const CLUSTER: &str = "type.googleapis.com/envoy.config.cluster.v3.Cluster";
const ROUTE: &str = "type.googleapis.com/envoy.config.route.v3.RouteConfiguration";
const SCOPE: &str = "type.googleapis.com/envoy.config.route.v3.ScopedRouteConfiguration";
const EXTENSION: &str = "type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig";
/// The agent requests this type for itself.
pub(super) const CERTIFICATE: &str = TypeUrl::Certificate.as_str();
/// The types of which all resources are requested. The others are requested by name.
const WILDCARD_TYPES: [&str; 4] = [LISTENER, CLUSTER, SCOPE, CERTIFICATE];
/// A zone repeats a rejected version at least every five minutes. If it has not for this long, the
/// version was withdrawn, which xDS does not announce.
const REJECTION_MINUTES: u32 = 11;

/// What answers a stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Source {
    /// The zone.
    #[default]
    Zone,
    /// The saved configuration.
    Disk,
}

/// A resource that Envoy has accepted.
#[derive(Clone)]
pub(crate) struct SavedResource {
    pub(super) resource: Arc<Resource>,
    /// Whether Envoy rejected a stricter version of this listener. It is then not served at a start
    /// without the zone.
    pub(super) is_superseded: bool,
}

/// Updates of the saved configuration, by type URL and name. `None` removes the resource.
pub(super) type Changes = BTreeMap<(String, String), Option<SavedResource>>;

/// The resources of the running Envoy, and those of an earlier one that it lacks.
#[derive(Default)]
pub(super) struct AcceptedConfig {
    types: BTreeMap<String, TypeState>,
    source: Source,
    is_connected: bool,
    is_revoked: bool,
    has_listeners_of_zone: bool,
    /// Whether Envoy has responded to any listeners. Before that, its configuration is incomplete.
    has_listeners: bool,
    /// Counts the changes that the zone caused.
    version: u64,
    /// Whether it is known what an earlier Envoy had.
    has_saved: bool,
    /// The listeners whose latest version Envoy rejected, each with the minutes of the current stream
    /// without a repetition.
    rejected: BTreeMap<String, u32>,
    /// The version of each listener that Envoy rejected last, even if it has accepted another since.
    last_rejected: BTreeMap<String, String>,
    /// The listeners whose saved version has been tried after a rejection.
    fallbacks: BTreeSet<String>,
    /// Whether saved clusters were left out, so that Envoy would request its listeners.
    has_deferred_clusters: bool,
    last_nonce: u64,
    /// Whether the last runtime layer has the mark of a rollout's candidate.
    is_canary: bool,
    /// Whether Envoy may have resources of a candidate. They are replaced only after the mark is gone.
    holds_candidate: bool,
    /// The version from before the candidate, unless it may be stale.
    stable: Option<u64>,
    /// The changes that may be saved. They never have a resource of a candidate.
    staged: Changes,
}

/// Envoy's rejection of a response that had a resource.
#[derive(Clone)]
pub(crate) struct Rejection {
    /// The resource's name.
    pub(crate) name: String,
    /// Envoy's message.
    pub(crate) error: String,
    /// Whether nothing is left to try. A zone sends the resources of a rejected response again one by
    /// one, and a listener also without its logs.
    pub(crate) is_final: bool,
}

#[derive(Default)]
struct TypeState {
    /// What the running Envoy has. Only a listener keeps its content here, to be compared with a
    /// rejected version.
    held: BTreeMap<String, Option<SavedResource>>,
    /// The changes of `held` that have not been staged.
    changed: BTreeMap<String, Option<SavedResource>>,
    /// The names in `saved` that have been staged.
    carried: BTreeSet<String>,
    /// What only an earlier Envoy had.
    saved: BTreeMap<String, SavedResource>,
    /// The version that took the place of each resource in `saved`.
    first_versions: BTreeMap<String, String>,
    subscribed: BTreeSet<String>,
    /// The resources whose latest response Envoy rejected.
    errors: BTreeMap<String, Rejection>,
    /// The responses that Envoy has not answered, with their nonces. It answers the oldest first.
    offered: VecDeque<(String, Vec<Arc<Resource>>)>,
    is_requested: bool,
    is_requested_on_stream: bool,
    /// Whether any response has been sent to this Envoy.
    has_response: bool,
}

impl std::fmt::Debug for AcceptedConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "AcceptedConfig(version {})", self.version)
    }
}

impl AcceptedConfig {
    pub(super) fn new(resources: Vec<SavedResource>) -> Self {
        let mut config = Self {
            has_saved: !resources.is_empty(),
            ..Self::default()
        };
        for saved in resources {
            let Some(any) = &saved.resource.resource else {
                continue;
            };
            let state = config.types.entry(any.type_url.clone()).or_default();
            let name = saved.resource.name.clone();
            if any.type_url == CERTIFICATE {
                // The agent serves it from the start, so no response will repeat it.
                state.held.insert(name.clone(), None);
                state.changed.insert(name, Some(saved));
            } else {
                state.saved.insert(name, saved);
            }
        }
        config
    }

    pub(super) fn start_stream(&mut self, source: Source) {
        self.source = source;
        self.is_connected = false;
        for state in self.types.values_mut() {
            state.is_requested_on_stream = false;
        }
        for minutes in self.rejected.values_mut() {
            *minutes = 0;
        }
    }

    pub(super) fn set_connected(&mut self, is_connected: bool) {
        self.is_connected = is_connected;
        self.is_revoked &= !is_connected;
    }

    pub(super) fn record_revocation(&mut self) {
        self.is_revoked = true;
        for state in self.types.values_mut() {
            state.saved.clear();
        }
    }

    pub(super) fn is_revoked(&self) -> bool {
        self.is_revoked
    }

    pub(super) fn has_listeners_of_zone(&self) -> bool {
        self.has_listeners_of_zone
    }

    /// Drops the saved resources that could leave a route unprotected together with those of the zone.
    fn drop_outdated(&mut self, response: &DeltaDiscoveryResponse) {
        let (other, drop_from): (_, fn(&_, &_, &mut _)) = match response.type_url.as_str() {
            ROUTE => (EXTENSION, drop_outdated_slots),
            EXTENSION => (ROUTE, drop_outdated_tables),
            _ => return,
        };
        let Some(state) = self.types.get_mut(other) else {
            return;
        };
        let mut others = std::mem::take(&mut state.saved);
        let of_type = self.types.entry(response.type_url.clone()).or_default();
        drop_from(response.resources.as_slice(), &of_type.saved, &mut others);
        self.types.entry(other.to_owned()).or_default().saved = others;
    }

    fn record_mark(&mut self, mark: Option<StableVersion>) {
        match mark {
            None => {}
            Some(StableVersion::Unchanged) if self.is_canary => {}
            Some(StableVersion::Unchanged) if self.is_settled() && !self.holds_candidate => {
                self.stage();
                self.stable = self.version();
            }
            Some(_) => self.stable = None,
        }
        self.is_canary = mark.is_some();
        self.holds_candidate |= self.is_canary;
    }

    pub(super) fn record_response(&mut self, response: &DeltaDiscoveryResponse) {
        if self.source == Source::Zone {
            self.drop_outdated(response);
            if response.type_url == TypeUrl::Runtime.as_str()
                && let Some(layer) = response.resources.first()
                && let Some(body) = &layer.resource
            {
                self.record_mark(candidate_mark(&body.value));
            }
        }
        let state = self.types.entry(response.type_url.clone()).or_default();
        // Envoy applies removals even if it rejects the response.
        for name in &response.removed_resources {
            state.release(name);
            state.saved.remove(name);
            state.errors.remove(name);
            if response.type_url == LISTENER {
                self.rejected.remove(name);
                self.last_rejected.remove(name);
            }
        }
        if !response.removed_resources.is_empty() {
            let removed: BTreeSet<_> = response.removed_resources.iter().collect();
            for (_, resources) in &mut state.offered {
                resources.retain(|resource| !removed.contains(&resource.name));
            }
        }
        let resources = response
            .resources
            .iter()
            .filter(|resource| resource.resource.is_some() && !is_trial(&resource.name))
            .cloned()
            .map(Arc::new)
            .collect();
        state.offered.push_back((response.nonce.clone(), resources));
        state.has_response = true;
        self.has_listeners_of_zone |= self.source == Source::Zone && response.type_url == LISTENER;
    }

    /// Returns whether Envoy has just rejected a listener that the saved version can stand in for.
    pub(super) fn record_request(&mut self, request: &DeltaDiscoveryRequest) -> bool {
        let state = self.types.entry(request.type_url.clone()).or_default();
        let mut accepted = Vec::new();
        let mut rejected = Vec::new();
        state.is_requested = true;
        if !std::mem::replace(&mut state.is_requested_on_stream, true) {
            // The previous stream may have ended between a response and its ACK.
            let versions = &request.initial_resource_versions;
            let offered = state.offered.drain(..).flat_map(|(_, resources)| resources);
            accepted.extend(
                offered.filter(|resource| versions.get(&resource.name) == Some(&resource.version)),
            );
            state.subscribed.clear();
            if !WILDCARD_TYPES.contains(&request.type_url.as_str()) {
                let names: BTreeSet<_> = request.resource_names_subscribe.iter().collect();
                for (name, _) in state.held.extract_if(.., |name, _| !names.contains(name)) {
                    state.changed.insert(name, None);
                }
            }
        }
        let mut nonces = state.offered.iter().map(|(nonce, _)| nonce);
        let answered = match request.response_nonce.as_str() {
            "" => None,
            wanted => nonces.position(|nonce| nonce == wanted),
        };
        if let Some(index) = answered
            && let Some((_, resources)) = state.offered.remove(index)
        {
            match request.error_detail {
                None => accepted.extend(resources),
                Some(_) => rejected = resources,
            }
        }
        let is_change = answered.is_some()
            || !accepted.is_empty()
            || !request.resource_names_unsubscribe.is_empty();
        self.version += u64::from(is_change && self.source == Source::Zone);
        let is_listener = request.type_url == LISTENER;
        self.has_listeners |= is_listener && (answered.is_some() || !accepted.is_empty());
        for resource in accepted {
            let name = resource.name.clone();
            if is_listener {
                self.rejected.remove(&name);
            }
            if state.saved.remove(&name).is_some() {
                state
                    .first_versions
                    .insert(name.clone(), resource.version.clone());
            }
            state.errors.remove(&name);
            let saved = SavedResource {
                resource,
                is_superseded: false,
            };
            state
                .held
                .insert(name.clone(), is_listener.then(|| saved.clone()));
            state.changed.insert(name, Some(saved));
        }
        state
            .subscribed
            .extend(request.resource_names_subscribe.iter().cloned());
        for name in &request.resource_names_unsubscribe {
            state.subscribed.remove(name);
            state.errors.remove(name);
            state.release(name);
        }
        let Some(status) = &request.error_detail else {
            return false;
        };
        let is_final = self.source == Source::Disk || (rejected.len() == 1 && !is_listener);
        for resource in &rejected {
            let name = resource.name.clone();
            let error = status.message.clone();
            state.errors.insert(
                name.clone(),
                Rejection {
                    name,
                    error,
                    is_final,
                },
            );
        }
        is_listener && self.record_rejected_listeners(&rejected)
    }

    fn record_rejected_listeners(&mut self, listeners: &[Arc<Resource>]) -> bool {
        let state = self.types.entry(LISTENER.to_owned()).or_default();
        for listener in listeners {
            let name = &listener.name;
            self.rejected.insert(name.clone(), 0);
            self.last_rejected
                .insert(name.clone(), listener.version.clone());
            if let Some(Some(older)) = state.held.get_mut(name) {
                older.is_superseded = !is_as_protected(&older.resource, listener);
                state.changed.insert(name.clone(), Some(older.clone()));
            } else if let Some(older) = state.saved.get_mut(name) {
                older.is_superseded = !is_as_protected(&older.resource, listener);
            }
        }
        // Of several listeners, any may be valid. The zone sends them again one by one.
        let [listener] = listeners else {
            return false;
        };
        self.source == Source::Zone
            && !is_resent_without_logs(listener)
            && state
                .saved
                .get(&listener.name)
                .is_some_and(|saved| !saved.is_superseded)
            && self.fallbacks.insert(listener.name.clone())
    }

    /// Returns whether the zone serves the stable version, and Envoy has answered all of it so far.
    pub(super) fn is_settled(&self) -> bool {
        self.is_connected
            && !self.is_canary
            && self
                .types
                .values()
                .all(|state| state.offered.is_empty() || !state.is_requested_on_stream)
    }

    /// Returns whether Envoy has a candidate, and what it had before may be stale.
    pub(super) fn lacks_stable_version(&self) -> bool {
        self.holds_candidate && self.stable.is_none()
    }

    /// Allows saving again after a rollout, if Envoy [is settled](Self::is_settled).
    pub(super) fn forget_candidate(&mut self) {
        if self.is_settled() {
            self.holds_candidate = false;
            self.stable = None;
        }
    }

    /// Records that a minute has passed.
    pub(super) fn record_minute(&mut self) {
        // Without the mark, nothing announces changes to an Envoy that never settles.
        if self.is_connected && !self.is_canary {
            self.stable = None;
        }
        if !self.is_connected {
            return;
        }
        let Some(listeners) = self.types.get_mut(LISTENER) else {
            return;
        };
        self.rejected.retain(|name, minutes| {
            *minutes += 1;
            if *minutes <= REJECTION_MINUTES {
                return true;
            }
            if let Some(Some(held)) = listeners.held.get_mut(name) {
                held.is_superseded = false;
                listeners.changed.insert(name.clone(), Some(held.clone()));
            }
            self.version += 1;
            false
        });
    }

    /// Returns whether Envoy has yet to get its listeners, or saved resources that they need.
    pub(super) fn lacks_saved_resources(&self) -> bool {
        let lacks = |(type_url, state): (&String, &TypeState)| {
            let is_wildcard = state.is_requested && WILDCARD_TYPES.contains(&type_url.as_str());
            let mut usable = state.saved.iter().filter(|(_, saved)| !saved.is_superseded);
            usable.any(|(name, _)| is_wildcard || state.subscribed.contains(name))
        };
        !self.is_revoked
            && !self.has_listeners_of_zone
            && (!self.has_listeners || self.types.iter().any(lacks))
    }

    /// Returns a resource that Envoy lacks because of a rejection, and that the earlier Envoy had or
    /// may have had. Prefers a final rejection.
    pub(super) fn lost_resource(&self) -> Option<&Rejection> {
        let lost = self.types.values().flat_map(|state| {
            state.errors.values().filter(|rejection| {
                !state.held.contains_key(&rejection.name)
                    && (!self.has_saved || state.saved.contains_key(&rejection.name))
            })
        });
        lost.max_by_key(|rejection| rejection.is_final)
    }
}

impl TypeState {
    /// Records that Envoy no longer has a resource.
    fn release(&mut self, name: &str) {
        if self.held.remove(name).is_some() {
            self.changed.insert(name.to_owned(), None);
        }
    }
}

/// Returns whether a zone has another version to try, which is more recent than the saved one.
fn is_resent_without_logs(listener: &Resource) -> bool {
    let body = listener.resource.as_ref().map(|any| any.value.clone());
    let listener = XdsResource::from_body(&listener.name, body.unwrap_or_default().into());
    torii_render::without_logs(TypeUrl::Listener, &listener).is_some()
}

#[cfg(test)]
mod tests;
