//! Renders the gateways that a batch affects before and after it, and compares the results.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::Value;

use torii_api::Problem;
use torii_api_types::plan::{
    GatewayEffect, PlanEffects, PlanParameters, Replay, UnknownEffect, XdsChange,
};
use torii_api_types::status::{ProblemCode, ReportedProblem, original_key};
use torii_index::{GatewayView, ProxyId};
use torii_ir::{self as ir, AgentTelemetry, TrafficFormat};
use torii_pipeline::{ConfigDocument, PerProxyInput, PerProxyRenderer, RedactionMode};
use torii_render::gateway::growth;
use torii_render::{TypeUrl, XdsSnapshot};
use torii_resource::ResourceKey;
use torii_resource::redact::MASK;
use torii_store::Batch;

use super::problems::VersionProblems;
use super::{TITLE, ZonePlanner};
use crate::engine::Candidate;
use crate::traffic::{CountedGateway, SAMPLE_WINDOW, WeightedSample};

/// The proxies that share a group before the change and after it.
#[derive(Default)]
pub(super) struct ProxyGroup {
    pub(super) proxies: Vec<ProxyId>,
    /// The gateway that they serve now.
    counted: Option<CountedGateway>,
    /// Before and after the change. Empty if the proxies are not builtin gateways then.
    pub(super) versions: [Version; 2],
}

impl ProxyGroup {
    /// Returns the [`original_key`] of the gateway, or else that of a proxy.
    pub(super) fn gateway_key(&self) -> Option<ResourceKey> {
        let source = self
            .versions
            .iter()
            .rev()
            .find_map(|version| version.gateway.source.as_ref());
        let key = source.map(|source| source.resource.key());
        Some(original_key(
            &key.or_else(|| self.proxies.first().map(ProxyId::key))?,
        ))
    }
}

/// The zone before and after a batch.
pub(super) struct Comparison {
    /// The groups that it may affect.
    pub(super) groups: Vec<ProxyGroup>,
    pub(super) added_problems: Vec<ReportedProblem>,
    pub(super) affects_sidecars: bool,
    pub(super) affects_egress: bool,
    /// All builtin gateways before it.
    proxies: BTreeSet<ProxyId>,
}

/// What one proxy of a group serves.
#[derive(Default)]
pub(super) struct Version {
    pub(super) gateway: ir::Gateway,
    pub(super) snapshot: XdsSnapshot,
}

impl ZonePlanner {
    /// Applies `batch` to the candidate, and renders the groups that it affects, or all of them. This
    /// blocks.
    ///
    /// # Errors
    /// Returns 400 if the route tables would grow by more than `allowed_bytes`.
    pub(super) fn compare(
        &self,
        candidate: &mut Candidate,
        batch: Option<&Batch>,
        all_groups: bool,
        mut allowed_bytes: Option<usize>,
    ) -> Result<Comparison, Problem> {
        let is_connected = |id: &ProxyId| self.snapshots.is_connected(id);
        // Which proxies are affected is known only when the index has changed.
        let index = candidate.index();
        let current: BTreeMap<_, _> = index
            .proxies()
            .filter_map(|id| {
                let state = (index.view(id)?, CountedGateway::of(index, id));
                Some((id.clone(), state))
            })
            .collect();
        let before = VersionProblems::of_index(index, is_connected);
        let affected = batch
            .map(|batch| candidate.apply(batch))
            .unwrap_or_default();
        let after = VersionProblems::of_index(candidate.index(), is_connected);
        let mut problems = [before, after];

        let mut selected: BTreeSet<_> = affected.proxies.iter().chain(&affected.removed).collect();
        if all_groups {
            selected.extend(current.keys());
        }
        let mut members = BTreeMap::<_, Vec<_>>::new();
        for id in selected {
            let old = current.get(id).map(|(view, _)| view.clone());
            let views = [old, candidate.index().view(id)];
            let names = views
                .each_ref()
                .map(|view| view.as_ref().map(|view| view.group.name.clone()));
            if names != [None, None] {
                let group = members.entry((&id.mesh, names)).or_default();
                group.push((id, views));
            }
        }

        let mut groups = Vec::new();
        for mut members in members.into_values() {
            // The first stands for the others. Only a connected one has reported its settings.
            members.sort_by_key(|(id, _)| !is_connected(id));
            let Some((id, views)) = members.first() else {
                continue;
            };
            let mut group = ProxyGroup {
                proxies: members.iter().map(|(id, _)| (*id).clone()).collect(),
                counted: current.get(*id).and_then(|(_, counted)| counted.clone()),
                ..ProxyGroup::default()
            };
            if let (Some(allowed), [old, Some(new)]) = (&mut allowed_bytes, views) {
                let old = old.as_ref().map(|view| candidate.translate(view));
                let added = growth::added_bytes(
                    &old.unwrap_or_default(),
                    &candidate.translate(new),
                    *allowed,
                );
                *allowed -= added.ok_or_else(|| Problem::bad_request(format!(
                    "the change adds more than {} MiB to the route tables of the zone: plan it in parts, or as an admin",
                    super::MAX_ADDED_BYTES >> 20
                )))?;
            }
            let mut renderer = PerProxyRenderer::default();
            let outputs = group.versions.iter_mut().zip(&mut problems);
            for (view, (version, problems)) in views.iter().zip(outputs) {
                let Some(view) = view else { continue };
                let (gateway, rendered) = candidate.render(view, self.input(view), &mut renderer);
                problems.add_rendered(id, &rendered);
                (version.gateway, version.snapshot) = (gateway, rendered.resources);
            }
            groups.push(group);
        }
        Ok(Comparison {
            groups,
            added_problems: problems[1].added_since(&problems[0], &self.zone),
            affects_sidecars: affected.sidecars.iter().any(|id| !id.is_zone_proxy()),
            affects_egress: affected.sidecars.iter().any(ProxyId::is_egress),
            proxies: current.into_keys().collect(),
        })
    }

    /// Replays the samples of the groups, and returns what changes. This blocks.
    pub(super) fn plan_effects(
        &self,
        comparison: Comparison,
        parameters: PlanParameters,
    ) -> Result<PlanEffects, Problem> {
        let mut effects = PlanEffects {
            zones: vec![self.zone.to_string()],
            replay: parameters.replay.then(Replay::default),
            ..PlanEffects::default()
        };
        let mut sampled = BTreeSet::new();
        for group in comparison.groups {
            let mut samples = Vec::new();
            if let Some(counted) = &group.counted
                && (parameters.replay || parameters.tests)
            {
                // The requests of proxies that are gone count for one group of their gateway.
                let is_first = sampled.insert(counted.clone());
                samples = self.traffic.samples_of(counted);
                samples.retain(|sample| {
                    let proxy = &*sample.chosen.proxy;
                    group.proxies.contains(proxy) || is_first && !comparison.proxies.contains(proxy)
                });
            }
            effects.merge(self.group_effects(&group, &samples, parameters)?);
        }
        effects.problems = comparison.added_problems;
        if comparison.affects_sidecars {
            let note = "Sidecars may get new configuration. Their requests are not replayed.";
            effects.notes.push(note.to_owned());
        }
        Ok(effects)
    }

    /// Returns the settings of a proxy's agent, or those of `torii dp run` if it is not connected.
    fn input(&self, view: &GatewayView) -> PerProxyInput {
        let assumed = PerProxyInput::new(view.proxy.clone());
        match self.snapshots.features(&view.proxy.id) {
            Some(features) => PerProxyInput {
                log_pipe: features.log_pipe,
                extra_addresses: features.extra_listen_addresses,
                host_addresses: features.host_addresses,
                system_ca: features.system_ca,
                telemetry: features.telemetry,
                ..assumed
            },
            None => PerProxyInput {
                log_pipe: Some(Arc::from("access-log.pipe")),
                telemetry: AgentTelemetry {
                    policy_socket: Some(Arc::from("policy.sock")),
                    ..AgentTelemetry::ASSUMED
                },
                ..assumed
            },
        }
    }

    fn group_effects(
        &self,
        group: &ProxyGroup,
        samples: &[WeightedSample],
        parameters: PlanParameters,
    ) -> Result<PlanEffects, Problem> {
        let [before, after] = &group.versions;
        let samples: Vec<_> = samples.iter().map(WeightedSample::for_replay).collect();
        let mut effects = PlanEffects::default();
        if let Some(counted) = group.counted.as_ref()
            && parameters.tests
        {
            effects.tests = torii_explain::sampled_routes(
                &after.gateway,
                &counted.mesh,
                &counted.name,
                &samples,
            );
        }
        let mut effect = compare_snapshots(&before.snapshot, &after.snapshot, parameters.xds)?;
        if effect.changed.is_empty() {
            return Ok(effects);
        }
        effect.gateway = group
            .gateway_key()
            .map_or_else(String::new, |key| key.to_string());
        effect.zones.push(self.zone.to_string());
        effects.clients = super::hostnames::changes(&before.gateway, &after.gateway);
        effects
            .clients
            .extend(torii_explain::lockouts(&before.gateway, &after.gateway));
        if parameters.replay {
            let now = torii_runtime::clock::now().as_second();
            let replay = torii_explain::replay(
                &before.gateway,
                &after.gateway,
                &samples,
                now,
                group.proxies.len(),
            );
            effects.replay = Some(replay);
            let unknown = group.proxies.iter().filter_map(|id| {
                Some(UnknownEffect {
                    zone: self.zone.to_string(),
                    proxy: id.to_string(),
                    reason: self.why_unsampled(id)?.to_owned(),
                })
            });
            effects.unknown = unknown.collect();
            effects.notes = self.replay_notes(&effect.gateway, [&before.gateway, &after.gateway]);
        }
        let [old_ports, new_ports] = [before, after].map(|version| {
            version
                .gateway
                .listeners
                .iter()
                .map(|listener| listener.port)
                .collect::<BTreeSet<_>>()
        });
        for port in new_ports.difference(&old_ports) {
            effects.notes.push(format!(
                "Port {port} of {} is new, so it has no traffic by which a rollout could judge it.",
                effect.gateway
            ));
        }
        effects.gateways.push(effect);
        Ok(effects)
    }

    fn why_unsampled(&self, id: &ProxyId) -> Option<&'static str> {
        let Some(features) = self.snapshots.features(id) else {
            return Some("it is not connected");
        };
        let name = id.to_string();
        let problems = self.engine.traffic_health.problems();
        let codes = [ProblemCode::TrafficNotCounted, ProblemCode::ReportInvalid];
        let is_silent = problems.iter().any(|problem| {
            problem.proxy == name && codes.iter().any(|code| problem.code == code.as_str())
        });
        match features.telemetry.traffic_format {
            _ if features.telemetry.traffic_pipe.is_none() => Some(
                "it has no traffic counters; run it with `torii dp run`, without --traffic-counters=false",
            ),
            TrafficFormat::GrpcStatus => Some("its zone runs with --traffic-samples=false"),
            TrafficFormat::Samples => is_silent.then_some("its traffic reports do not arrive"),
        }
    }

    /// Returns what the replay of a gateway does not cover.
    fn replay_notes(&self, title: &str, versions: [&ir::Gateway; 2]) -> Vec<String> {
        let mut notes = Vec::new();
        let sampled = self.traffic.uptime();
        if sampled < SAMPLE_WINDOW {
            let zone = &self.zone;
            let seconds = sampled.as_secs();
            notes.push(format!(
                "Zone {zone} started {seconds} s ago, and has no samples from before."
            ));
        }
        let mut chains = versions[0]
            .listeners
            .iter()
            .flat_map(|listener| &listener.chains);
        if chains.any(|chain| matches!(chain.traffic, ir::Traffic::Tcp(_) | ir::Traffic::Udp(_))) {
            notes.push(format!(
                "The TCP, TLS and UDP routes of {title} are not replayed."
            ));
        }
        if versions
            .iter()
            .any(|gateway| gateway.all_patches().count() > 0)
        {
            notes.push(format!("The replay ignores the patches of {title}."));
        }
        notes
    }
}

/// Returns the changed resources of a proxy, with their contents if `with_xds` is set.
fn compare_snapshots(
    before: &XdsSnapshot,
    after: &XdsSnapshot,
    with_xds: bool,
) -> Result<GatewayEffect, Problem> {
    let mut effect = GatewayEffect::default();
    for type_url in TypeUrl::ALL {
        let noun = match type_url {
            TypeUrl::Cluster => "cluster",
            TypeUrl::Endpoint => "endpoint list",
            TypeUrl::Listener => "listener",
            TypeUrl::Route => "route configuration",
            TypeUrl::Secret | TypeUrl::Certificate => "secret",
            TypeUrl::Runtime => "runtime layer",
            TypeUrl::ScopedRoute => "route scope",
            TypeUrl::ExtensionConfig => "filter configuration",
        };
        for name in after.changed_since(type_url, before) {
            *effect.changed.entry(noun.to_owned()).or_default() += 1;
            if type_url == TypeUrl::Listener && before.get(type_url, name).is_some() {
                effect.drains.push(name.to_string());
            }
            if with_xds {
                effect.xds.push(XdsChange {
                    r#type: noun.to_owned(),
                    name: name.to_string(),
                    before: to_json(before, type_url, name)?,
                    after: to_json(after, type_url, name)?,
                });
            }
        }
    }
    Ok(effect)
}

fn to_json(
    snapshot: &XdsSnapshot,
    type_url: TypeUrl,
    name: &str,
) -> Result<Option<Value>, Problem> {
    let json = snapshot.get(type_url, name).map(|resource| match type_url {
        // Even a certificate is the content of a Secret.
        TypeUrl::Secret | TypeUrl::Certificate => Ok(MASK.into()),
        _ => ConfigDocument::resource(type_url, resource, RedactionMode::Masked),
    });
    json.transpose().map_err(|error| {
        tracing::error!(%error, "failed to serialize Envoy configuration as JSON");
        Problem::internal(TITLE)
    })
}
