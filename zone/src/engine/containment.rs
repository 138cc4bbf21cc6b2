//! Runs the searches for what a gateway's Envoy rejects, and publishes the rest (decision 051).
//!
//! A search is about one version of a proxy's configuration, and that version is served before a newer
//! one. Otherwise a team could hold up all others by adding invalid routes faster than they are found.

pub(crate) mod records;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use torii_ads::{DesiredConfig, Examination, Feedback, ProxyStatusTable, TrialOutcome};
use torii_index::ProxyId;
use torii_pipeline::containment::{Rejections, Search, Suspect, tables_of_switch};
use torii_pipeline::{PerProxyRenderer, SharedResources};
use torii_render::trial::Trial;
use torii_render::{TypeUrl, XdsResourceVersion};
use torii_resource::ResourceKey;
use torii_runtime::rejection_log::untrusted_message;

use super::Engine;
use super::render::{GatewayInputs, GatewayJob};
use records::{GatewayRecords, gateway_key};

/// How long Envoy may take to answer before a search ends with what it has found.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);
/// The first and the longest wait until a rejected patch is tried again.
const RETRY_BACKOFF: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(300));

/// The state of all connected gateway proxies.
#[derive(Debug, Default)]
pub(super) struct Containment {
    pub(super) statuses: ProxyStatusTable,
    /// The last change of `statuses` that was handled.
    seen: u64,
    pub(super) records: GatewayRecords,
    proxies: BTreeMap<ProxyId, Proxy>,
    /// When a search times out, or when the patches of an idle proxy are tried again.
    deadlines: BTreeMap<ProxyId, Instant>,
    last_sequence: u64,
}

#[derive(Debug)]
struct Proxy {
    /// The newest render.
    latest: Version,
    /// What Envoy gets, besides a trial. It is the newest render only while the proxy is idle.
    served: DesiredConfig,
    sequence: u64,
    /// The rejected versions for which no cause was found.
    unexplained: BTreeSet<(Suspect, XdsResourceVersion)>,
    retry_delay: Duration,
    phase: Phase,
}

#[derive(Clone, Debug)]
struct Version {
    inputs: GatewayInputs,
    config: DesiredConfig,
}

#[derive(Debug, Default)]
enum Phase {
    #[default]
    Idle,
    Searching(Box<RunningSearch>),
    /// Envoy is getting the version that was searched.
    Delivering,
}

#[derive(Debug)]
struct RunningSearch {
    search: Search,
    version: Version,
    cause: Cause,
    trial: Option<Box<Trial>>,
}

#[derive(Debug)]
enum Cause {
    /// Envoy has rejected these versions.
    Rejected(BTreeSet<(Suspect, XdsResourceVersion)>),
    /// A listener is about to use another form of route table.
    Switch,
    /// The rejected patches may have become valid.
    Retry,
}

impl RunningSearch {
    fn new(version: Version, suspects: &[Suspect], cause: Cause) -> Box<Self> {
        let inputs = &version.inputs;
        let mut search = Search::new(
            &inputs.shared,
            &inputs.proxy,
            &version.config.snapshot,
            suspects,
        );
        Box::new(Self {
            trial: search.next_trial().map(Box::new),
            search,
            version,
            cause,
        })
    }
}

impl Containment {
    /// Takes a new render of a gateway proxy, and returns what to publish. `is_first` is set for a new
    /// stream.
    pub(super) fn on_render(
        &mut self,
        id: &ProxyId,
        inputs: GatewayInputs,
        config: DesiredConfig,
        is_first: bool,
    ) -> DesiredConfig {
        let latest = Version { inputs, config };
        let mut proxy = match self.proxies.remove(id) {
            Some(proxy) if !is_first => Proxy { latest, ..proxy },
            _ => {
                self.deadlines.remove(id);
                Proxy {
                    served: latest.config.clone(),
                    latest,
                    sequence: 0,
                    unexplained: BTreeSet::new(),
                    retry_delay: RETRY_BACKOFF.0,
                    phase: Phase::Idle,
                }
            }
        };
        // Envoy's answer in another phase stays valid, and frequent changes must not outdate each one.
        if matches!(proxy.phase, Phase::Idle) {
            let phase = proxy.serve_latest();
            self.enter(id, &mut proxy, phase);
        }
        let desired = proxy.desired();
        self.proxies.insert(id.clone(), proxy);
        desired
    }

    fn enter(&mut self, id: &ProxyId, proxy: &mut Proxy, phase: Phase) {
        self.last_sequence += 1;
        proxy.sequence = self.last_sequence;
        if !matches!(phase, Phase::Idle) {
            self.deadlines
                .insert(id.clone(), Instant::now() + ANSWER_TIMEOUT);
        } else if self
            .records
            .of(&proxy.latest.inputs)
            .is_some_and(|all| all.has_patches())
        {
            self.deadlines
                .entry(id.clone())
                .or_insert_with(|| Instant::now() + proxy.retry_delay);
        } else {
            proxy.retry_delay = RETRY_BACKOFF.0;
        }
        proxy.phase = phase;
    }

    /// Returns the next time at which [`Engine::expire_searches`] has work.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.values().min().copied()
    }

    /// Forgets a proxy that has disconnected, or that is no longer a gateway.
    pub(super) fn remove(&mut self, id: &ProxyId) {
        self.proxies.remove(id);
        self.deadlines.remove(id);
    }

    fn members<'a>(
        &'a self,
        gateway: &'a ResourceKey,
    ) -> impl Iterator<Item = (&'a ProxyId, &'a Proxy)> {
        let serves = |shared: &SharedResources| gateway_key(shared).as_ref() == Some(gateway);
        self.proxies
            .iter()
            .filter(move |(_, proxy)| serves(&proxy.latest.inputs.shared))
    }
}

impl Proxy {
    /// Serves the newest render, unless it must be tried first. Returns the next phase.
    fn serve_latest(&mut self) -> Phase {
        if let Some(running) = self.search_switch(&self.latest) {
            return Phase::Searching(running);
        }
        let snapshot = &self.latest.config.snapshot;
        self.unexplained.retain(|((type_url, name), version)| {
            snapshot.get(*type_url, name).is_some_and(|resource| resource.version == *version)
                // The xDS server fills a slot by itself.
                || *type_url == TypeUrl::ExtensionConfig && torii_render::slot::is_slot(name)
        });
        self.served = self.latest.config.clone();
        Phase::Idle
    }

    /// Starts a search in the tables of `next` that must be tried before a listener switches to them.
    fn search_switch(&self, next: &Version) -> Option<Box<RunningSearch>> {
        let tables = tables_of_switch(&self.served.snapshot, &next.config.snapshot);
        if tables.is_empty() {
            return None;
        }
        let running = RunningSearch::new(next.clone(), &tables, Cause::Switch);
        running.trial.is_some().then_some(running)
    }

    fn desired(&self) -> DesiredConfig {
        let mut snapshot = self.served.snapshot.clone();
        // Endpoints cannot wait for a search.
        let newest = &self.latest.config.snapshot;
        for name in newest.changed_since(TypeUrl::Endpoint, &self.served.snapshot) {
            if let Some(endpoints) = newest.get(TypeUrl::Endpoint, name) {
                Arc::make_mut(&mut snapshot).insert(TypeUrl::Endpoint, endpoints.clone());
            }
        }
        let trial = match &self.phase {
            Phase::Searching(running) => running.trial.clone(),
            Phase::Idle | Phase::Delivering => None,
        };
        for (type_url, resource) in trial.iter().flat_map(|trial| trial.resources.iter()) {
            Arc::make_mut(&mut snapshot).insert(type_url, resource.clone());
        }
        DesiredConfig {
            snapshot,
            examination: Some(Examination {
                sequence: self.sequence,
                unexplained: self
                    .unexplained
                    .iter()
                    .map(|(_, version)| version.clone())
                    .collect(),
                interim: match self.phase {
                    Phase::Idle => None,
                    _ => Some((self.served.revision, self.served.local_revision)),
                },
                trial,
            }),
            ..self.latest.config
        }
    }

    /// Starts a search in the newest versions of the resources that Envoy has rejected.
    fn search_rejected(&self, feedback: &Feedback, envoy_version: &str) -> Box<RunningSearch> {
        let mut versions = BTreeSet::new();
        let mut suspects = Vec::new();
        for (suspect, version) in &feedback.unexamined {
            versions.insert((suspect.clone(), version.clone()));
            if let Some(newest) = self.served.snapshot.get(suspect.0, &suspect.1)
                && (suspect.0 != TypeUrl::Secret || newest.version == *version)
            {
                versions.insert((suspect.clone(), newest.version.clone()));
                suspects.push(suspect.clone());
            }
        }
        // During a reload, another Envoy's NACK must take nothing from the one that still serves.
        if *self.latest.inputs.envoy_version != *envoy_version {
            suspects.clear();
        }
        RunningSearch::new(self.latest.clone(), &suspects, Cause::Rejected(versions))
    }
}

impl Engine {
    /// Handles the answers of the gateways whose status has changed.
    pub(super) async fn handle_feedback(&mut self) {
        let (seen, changed) = self
            .containment
            .statuses
            .changed_since(self.containment.seen);
        self.containment.seen = seen;
        for id in changed {
            if self.containment.proxies.contains_key(&*id) {
                self.on_status(&id).await;
            }
        }
    }

    async fn on_status(&mut self, id: &ProxyId) {
        let status = self.containment.statuses.get(id).unwrap_or_default();
        if !self.snapshots.is_connected(id) {
            return self.containment.remove(id);
        }
        let Some(proxy) = self.containment.proxies.get_mut(id) else {
            return;
        };
        let has_accepted = status.has_accepted_all();
        let Some(feedback) = status.feedback else {
            return;
        };
        let is_current = feedback.sequence == proxy.sequence;
        match (std::mem::take(&mut proxy.phase), &feedback.trial) {
            (Phase::Idle, _) if status.connected && !feedback.unexamined.is_empty() => {
                let running = proxy.search_rejected(&feedback, &status.envoy_version);
                self.continue_search(id, running).await;
            }
            (Phase::Idle, _) if is_current && has_accepted => self.record_accepted(id).await,
            (Phase::Searching(mut running), Some(outcome)) if is_current => {
                running.search.record(match outcome {
                    TrialOutcome::Accepted => None,
                    TrialOutcome::Rejected(message) => Some(message.clone()),
                });
                running.trial = running.search.next_trial().map(Box::new);
                self.continue_search(id, running).await;
            }
            (Phase::Delivering, _) if is_current && feedback.has_answered_routes => self.resume(id),
            (phase, _) => proxy.phase = phase,
        }
    }

    /// Ends the searches that Envoy does not answer, and tries the rejected patches that are due.
    pub(super) async fn expire_searches(&mut self) {
        let now = Instant::now();
        let due: Vec<_> = self
            .containment
            .deadlines
            .extract_if(.., |_, at| *at <= now)
            .collect();
        for (id, _) in due {
            if !self.snapshots.is_connected(&id) {
                self.containment.remove(&id);
            }
            let Some(proxy) = self.containment.proxies.get_mut(&id) else {
                continue;
            };
            match std::mem::take(&mut proxy.phase) {
                Phase::Searching(running) => self.conclude(&id, *running).await,
                Phase::Delivering => self.resume(&id),
                Phase::Idle => {
                    proxy.retry_delay = RETRY_BACKOFF.1.min(proxy.retry_delay * 2);
                    let latest = proxy.latest.clone();
                    let known = self.containment.records.of(&latest.inputs);
                    let mut others = known.map(|all| Rejections::clone(all)).unwrap_or_default();
                    let suspects = others.take_patches();
                    if !suspects.is_empty() {
                        let mut records = self.containment.records.clone();
                        records.edit_rejections(&latest.inputs, |all| *all = others);
                        let version = self.render_again(&id, latest, records);
                        let running = RunningSearch::new(version, &suspects, Cause::Retry);
                        self.continue_search(&id, running).await;
                    }
                }
            }
        }
    }

    async fn continue_search(&mut self, id: &ProxyId, running: Box<RunningSearch>) {
        if running.trial.is_some() {
            self.publish_phase(id, |_| Phase::Searching(running));
        } else {
            self.conclude(id, *running).await;
        }
    }

    /// Serves the version of a search without what was found, and gives the result to the other replicas.
    async fn conclude(&mut self, id: &ProxyId, running: RunningSearch) {
        let inputs = running.version.inputs.clone();
        let records = &mut self.containment.records;
        let found = running.search.finish(&records.accepted_patches(&inputs));
        let mut unexplained = BTreeSet::new();
        let mut is_changed = false;
        let is_retry = matches!(running.cause, Cause::Retry);
        let is_switch = matches!(running.cause, Cause::Switch);
        match running.cause {
            _ if !found.is_empty() && gateway_key(&inputs.shared).is_some() => {
                is_changed = records.edit_rejections(&inputs, |all| all.merge(found))
            }
            Cause::Rejected(versions) => unexplained = versions,
            Cause::Retry if running.trial.is_none() => {
                is_changed = records.edit_rejections(&inputs, |all| drop(all.take_patches()));
            }
            Cause::Retry | Cause::Switch => {}
        }
        let records = records.clone();
        let served = (!is_retry).then(|| self.render_again(id, running.version, records));
        let new_part = served
            .iter()
            .flat_map(|served| served.inputs.shared.withheld())
            .find(|(part, _)| !inputs.shared.withheld().contains_key(part));
        // A search after a NACK tries only what was rejected, and one that finds a part skips the patches.
        let tables_untried = !is_switch || new_part.is_some();
        if is_changed && let Some((_, cause)) = new_part {
            tracing::warn!(proxy = %id, cause = %untrusted_message(cause), "serving the gateway without what Envoy rejects; see `torii status`");
        }
        // The render reports the errors, which must be visible before Envoy acknowledges the rest. It
        // must not serve the newest version yet.
        if let Some(proxy) = self.containment.proxies.get_mut(id) {
            proxy.phase = Phase::Delivering;
        }
        let mut affected = BTreeSet::from([id.clone()]);
        if is_changed && let Some(gateway) = gateway_key(&inputs.shared) {
            self.saved_records
                .send_replace(self.containment.records.clone());
            affected.extend(self.containment.members(&gateway).map(|(id, _)| id.clone()));
        }
        let progress = self.progress.borrow().clone();
        self.render(affected, progress).await;
        self.publish_phase(id, |proxy| {
            proxy.unexplained.extend(unexplained);
            if let Some(served) = served {
                if tables_untried && let Some(running) = proxy.search_switch(&served) {
                    return Phase::Searching(running);
                }
                proxy.served = served.config;
            }
            Phase::Delivering
        });
    }

    /// Renders a version with other rejections, and leaves the engine's caches as they are.
    fn render_again(&self, id: &ProxyId, mut version: Version, records: GatewayRecords) -> Version {
        let job = GatewayJob {
            proxy_input: version.inputs.proxy.clone(),
            group_view: version.inputs.shared.view().clone(),
            renderer: PerProxyRenderer::default(),
            envoy_version: version.inputs.envoy_version.clone(),
            records,
        };
        for result in self.version_of(id).1.clone().render_inline(vec![job]) {
            version.config.snapshot = Arc::new(result.rendered.resources);
            version.inputs = result.gateway.unwrap_or(version.inputs);
        }
        version
    }

    fn resume(&mut self, id: &ProxyId) {
        self.containment.deadlines.remove(id);
        self.publish_phase(id, Proxy::serve_latest);
    }

    fn publish_phase(&mut self, id: &ProxyId, next: impl FnOnce(&mut Proxy) -> Phase) {
        if let Some(mut proxy) = self.containment.proxies.remove(id) {
            let phase = next(&mut proxy);
            self.containment.enter(id, &mut proxy, phase);
            self.snapshots.replace(id, proxy.desired());
            self.containment.proxies.insert(id.clone(), proxy);
        }
    }

    /// Saves the patches that a proxy has accepted, and forgets the rejected parts that are gone.
    async fn record_accepted(&mut self, id: &ProxyId) {
        let containment = &self.containment;
        let Some(shared) = containment
            .proxies
            .get(id)
            .map(|proxy| &proxy.latest.inputs.shared)
        else {
            return;
        };
        // A candidate is never the last good version.
        let (Some(gateway), None) = (gateway_key(shared), self.staged_for(id)) else {
            return;
        };
        let members = containment
            .members(&gateway)
            .map(|(_, proxy)| &proxy.latest.inputs);
        let mut records = containment.records.clone();
        if records.record_accepted(&gateway, shared.gateway(), members, &self.store.view()) {
            self.saved_records.send_replace(records.clone());
            self.containment.records = records;
            // What was withheld together with a part that is gone may be valid.
            let affected = self
                .containment
                .members(&gateway)
                .filter(|(_, proxy)| !proxy.latest.inputs.shared.withheld().is_empty())
                .map(|(id, _)| id.clone())
                .collect();
            let progress = self.progress.borrow().clone();
            self.render(affected, progress).await;
        }
    }

    /// Returns why Envoy rejects parts of a canary's configuration that the stable version does not have.
    pub(super) fn candidate_rejections(
        &mut self,
        id: &ProxyId,
        inputs: &GatewayInputs,
    ) -> Vec<String> {
        if inputs.shared.withheld().is_empty() || self.staged_for(id).is_none() {
            return Vec::new();
        }
        let mut parts = inputs.shared.withheld().clone();
        if let Some(view) = self.index.view(id) {
            let stable = self
                .groups
                .render_without(&view.group, self.containment.records.of(inputs));
            parts.retain(|part, _| !stable.withheld().contains_key(part));
        }
        parts.into_values().collect()
    }
}

#[cfg(test)]
mod tests;
