//! Finds the parts that make Envoy reject a resource, by a sequence of [trials](Trial).

use std::collections::BTreeMap;
use std::sync::Arc;

use prost::Message as _;

use torii_ir as ir;
use torii_proto::envoy::config::route::v3::RouteConfiguration;
use torii_render::trial::Trial;
use torii_render::{TypeUrl, XdsResource, XdsSnapshot};

use super::candidate::{Candidate, Candidates, Role, is_from};
use super::part::{self, Part};
use super::withhold::secret_fingerprint;
use super::{AcceptedPatches, Fingerprint, RejectedPart, RejectedPatch, Rejections, SavedPatches};
use crate::{PerProxyInput, PerProxyRenderer, SharedResources};

/// Maximum number of parts in one trial, which Envoy holds in addition to its configuration.
pub(super) const MAX_PARTS: usize = 64;
/// Number of an owner's invalid parts that a search finds one by one. All others wait for the search, so
/// it withholds that owner's further rejected trials whole.
const MAX_SINGLED_OUT: usize = 10;
/// Number of virtual hosts of a patched table that are tried for a complete error.
const MAX_EXCERPTS: usize = 4;

/// The type and name of an xDS resource that Envoy may reject.
pub type Suspect = (TypeUrl, Arc<str>);

/// One search on one version of a proxy's configuration. Call [`Self::next_trial`] and
/// [`Self::record`] in turn, and then [`Self::finish`].
#[derive(Debug)]
pub struct Search {
    /// The last is the current one.
    steps: Vec<Step>,
    trials: u16,
    /// What the configuration already withholds.
    known: Arc<Rejections>,
    found: Rejections,
    singled_out: BTreeMap<String, usize>,
    broken: Vec<PatchedResource>,
}

#[derive(Debug)]
enum Step {
    /// Ends the search if Envoy rejects it.
    Control(Part),
    /// Is split in two if Envoy rejects it.
    Parts(Vec<Candidate>),
    /// Goes back one patch at a time while Envoy rejects it.
    Patched(PatchedResource),
    /// A little of the last broken table. Envoy quotes a table before the reason, and truncates both.
    Excerpt(Arc<XdsResource>),
}

/// The versions that one resource has on its way through the patches.
#[derive(Debug)]
struct PatchedResource {
    suspect: Suspect,
    /// The generated version, and then one for each of `patches`, without those that were rejected.
    versions: Vec<Option<Arc<XdsResource>>>,
    /// The policies that change the resource, in order.
    patches: Vec<ir::Patches>,
    /// The version after the last of `versions`, and Envoy's error for it.
    rejected: Option<Arc<XdsResource>>,
    error: Option<String>,
}

impl Search {
    /// Prepares the search among the `suspects` of `sent`, which is the configuration that was rendered
    /// from `shared` and `input`. A secret needs no trial, so it must be a suspect only if Envoy has
    /// rejected this very version.
    pub fn new(
        shared: &SharedResources,
        input: &PerProxyInput,
        sent: &XdsSnapshot,
        suspects: &[Suspect],
    ) -> Self {
        let gateway = shared.gateway();
        let mut search = Self {
            steps: patched_resources(shared, input, suspects),
            trials: 0,
            known: shared.rejections(),
            found: Rejections::default(),
            singled_out: BTreeMap::new(),
            broken: Vec::new(),
        };
        let mut of_tables = Candidates::default();
        for (type_url, name) in suspects {
            let Some(resource) = sent.get(*type_url, name) else {
                continue;
            };
            match type_url {
                TypeUrl::Route => of_tables.add_table(gateway, resource),
                TypeUrl::Secret => search.add_secret(gateway, resource),
                _ => {}
            }
        }
        for listener in gateway
            .listeners
            .iter()
            .filter(|listener| !listener.is_udp())
        {
            if suspects
                .iter()
                .any(|suspect| is_from(suspect, TypeUrl::Listener, &listener.name))
            {
                let candidate = |chain: &ir::Chain| Part::Chain(Box::new(chain.clone())).into();
                search.add_parts(&listener.chains.iter().map(candidate).collect::<Vec<_>>());
            }
        }
        let mut candidates: Vec<_> = of_tables.0.into_values().flatten().collect();
        candidates.sort_by_cached_key(|candidate| (candidate.owner(), candidate.role));
        search.add_parts(&candidates);
        search
    }

    fn add_parts(&mut self, candidates: &[Candidate]) {
        for chunk in candidates.chunks(MAX_PARTS) {
            self.steps.push(Step::Parts(chunk.to_vec()));
        }
        if let Some(first) = candidates.first() {
            self.steps.push(Step::Control(first.part.control()));
        }
    }

    fn add_secret(&mut self, gateway: &ir::Gateway, rejected: &XdsResource) {
        let name = ir::SecretName::new(rejected.shared_name());
        let fingerprint = Fingerprint::new(&rejected.body);
        if let Some(node) = gateway.secrets.get(&name)
            && secret_fingerprint(&name, node) == fingerprint
        {
            let message = format!(
                "{name} is invalid; the details are hidden because they may contain the key"
            );
            self.add_found(&node.source, fingerprint, message, None);
        }
    }

    fn add_found(
        &mut self,
        source: &ir::Source,
        fingerprint: Fingerprint,
        message: String,
        group: Option<Fingerprint>,
    ) {
        // Nothing more can be done about a rejected stand-in, and finding it again would never end.
        if self.known.get(source, &fingerprint).is_none() {
            let part = RejectedPart {
                message,
                group,
                patch: None,
            };
            self.found.insert(source, fingerprint, part);
        }
    }

    /// Returns what to send to Envoy, or `None` if the search is over.
    pub fn next_trial(&mut self) -> Option<Trial> {
        self.trials = self.trials.wrapping_add(1);
        loop {
            let rendered = match self.steps.last()? {
                Step::Excerpt(table) => Some((TypeUrl::Route, table.clone())),
                Step::Control(part) => part::render([part]),
                Step::Parts(candidates) => {
                    part::render(candidates.iter().map(|candidate| &candidate.part))
                }
                // The patches' results have the rejected parts too, and need another search.
                Step::Patched(_) if !self.found.is_empty() => return None,
                Step::Patched(patched) => {
                    let version = patched.versions.last().cloned().flatten();
                    version.map(|resource| (patched.suspect.0, resource))
                }
            };
            if let Some((type_url, resource)) = rendered
                && let Some(trial) = Trial::new(type_url, &resource, self.trials)
            {
                return Some(trial);
            }
            self.record(None);
        }
    }

    /// Takes Envoy's error for the last trial, or `None` for an ACK.
    pub fn record(&mut self, error: Option<String>) {
        match (self.steps.pop(), error) {
            (Some(Step::Control(_)), Some(_)) => self.steps.clear(),
            (Some(Step::Parts(candidates)), Some(message)) => {
                self.record_rejected_parts(candidates, message)
            }
            (Some(Step::Patched(mut patched)), Some(message)) => {
                patched.rejected = patched.versions.pop().flatten();
                patched.error = Some(message);
                if !patched.versions.is_empty() {
                    self.steps.push(Step::Patched(patched));
                }
            }
            (Some(Step::Patched(patched)), None) if patched.error.is_some() => {
                // One patch can break thousands of resources.
                self.steps.retain(
                    |step| !matches!(step, Step::Patched(other) if other.patches == patched.patches),
                );
                if let (TypeUrl::Route, Some(table)) = (patched.suspect.0, &patched.rejected) {
                    self.steps
                        .extend(excerpts(table).into_iter().map(Step::Excerpt));
                }
                self.broken.push(patched);
            }
            (Some(Step::Excerpt(_)), Some(message)) => {
                self.steps.retain(|step| !matches!(step, Step::Excerpt(_)));
                if let Some(broken) = self.broken.last_mut() {
                    broken.error = Some(message);
                }
            }
            _ => {}
        }
    }

    fn record_rejected_parts(&mut self, mut candidates: Vec<Candidate>, mut message: String) {
        let Some(first) = candidates.first() else {
            return;
        };
        let owner = first.owner();
        let role = first.role;
        let count = self.singled_out.entry(owner.clone()).or_default();
        let mut group = None;
        if candidates.len() == 1 {
            *count += usize::from(matches!(role, Role::Route | Role::Policy));
        } else if *count >= MAX_SINGLED_OUT
            && role != Role::Other
            && candidates
                .iter()
                .all(|other| other.role == role && other.owner() == owner)
        {
            group = first.part.fingerprint();
            message = format!(
                "{owner} has more than {MAX_SINGLED_OUT} errors, so {} of its parts were tried together. The error may be about another of them: {message}",
                candidates.len()
            );
        } else {
            let second = candidates.split_off(candidates.len() / 2);
            self.steps
                .extend([Step::Parts(second), Step::Parts(candidates)]);
            return;
        }
        for candidate in &candidates {
            let part = &candidate.part;
            // A route that already fails is its own stand-in, which is tried next.
            let next = candidate
                .stand_in()
                .and_then(|next| next.part.fingerprint());
            if let Some(fingerprint) = part.fingerprint()
                && next.as_ref() != Some(&fingerprint)
            {
                self.add_found(part.source(), fingerprint, message.clone(), group.clone());
            }
        }
        let stand_ins: Vec<_> = candidates.iter().filter_map(Candidate::stand_in).collect();
        if !stand_ins.is_empty() {
            self.steps.push(Step::Parts(stand_ins));
        }
    }

    /// Returns the parts that were found. A version of a patch that an Envoy has `accepted` is never among
    /// them, because it may be what protects the gateway.
    pub fn finish(mut self, accepted: &AcceptedPatches) -> Rejections {
        for broken in self.broken {
            for patches in broken.patches[..broken.versions.len()].iter().rev() {
                let saved = SavedPatches::new(patches);
                let last_accepted = accepted.get(&saved.resource);
                let fingerprint = saved.fingerprint();
                if last_accepted == Some(&saved)
                    || self.known.get(&patches.source, &fingerprint).is_some()
                {
                    continue;
                }
                let (type_url, name) = &broken.suspect;
                let part = RejectedPart {
                    message: broken.error.clone().unwrap_or_default(),
                    group: None,
                    patch: Some(RejectedPatch {
                        breaks: (type_url.to_string(), name.to_string()),
                        last_accepted: last_accepted.cloned(),
                    }),
                };
                self.found.insert(&patches.source, fingerprint, part);
                break;
            }
        }
        self.found
    }
}

/// Returns tables with one host of `table` and at most one route. The smaller of each host comes last.
fn excerpts(table: &XdsResource) -> Vec<Arc<XdsResource>> {
    let mut excerpt = RouteConfiguration::decode(&*table.body).unwrap_or_default();
    let mut all = Vec::new();
    for mut host in std::mem::take(&mut excerpt.virtual_hosts)
        .into_iter()
        .take(MAX_EXCERPTS)
    {
        for routes in [1, 0] {
            host.routes.truncate(routes);
            excerpt.virtual_hosts = vec![host.clone()];
            all.push(Arc::new(XdsResource::new(&table.name, &excerpt)));
        }
    }
    all
}

/// Returns a step for each suspect that a patch has changed.
fn patched_resources(
    shared: &SharedResources,
    input: &PerProxyInput,
    suspects: &[Suspect],
) -> Vec<Step> {
    let policies: Vec<_> = shared.gateway().all_patches().collect();
    let mut steps = Vec::new();
    if policies.is_empty() {
        return steps;
    }
    let mut stages = Vec::new();
    let keep = |before: &XdsSnapshot| stages.push(before.clone());
    let last = PerProxyRenderer::default()
        .render_in_stages(shared, input, keep)
        .resources;
    stages.push(last.clone());
    for (type_url, resource) in last.iter() {
        let name = &resource.name;
        let mut patched = PatchedResource {
            suspect: (type_url, resource.shared_name()),
            versions: vec![stages[0].get(type_url, name).cloned()],
            patches: Vec::new(),
            rejected: None,
            error: None,
        };
        for (policy, after) in policies.iter().zip(&stages[1..]) {
            let version = after.get(type_url, name).cloned();
            if patched.versions.last() != Some(&version) {
                patched.versions.push(version);
                patched.patches.push(ir::Patches::clone(policy));
            }
        }
        if !patched.patches.is_empty()
            && suspects
                .iter()
                .any(|suspect| is_from(suspect, type_url, name))
        {
            steps.push(Step::Patched(patched));
        }
    }
    steps
}

/// Returns the route tables to which the listeners of `before` switch from another form in `after`.
///
/// These must be tried first. Envoy accepts such a listener even if it rejects the tables, and then has
/// no earlier version of them to keep.
pub fn tables_of_switch(before: &XdsSnapshot, after: &XdsSnapshot) -> Vec<Suspect> {
    let mut tables = Vec::new();
    for name in after.changed_since(TypeUrl::Listener, before) {
        let [Some(old), Some(new)] = [before, after].map(|all| all.get(TypeUrl::Listener, name))
        else {
            continue;
        };
        for (from, to) in [(old, new), (new, old)] {
            if !to.scoped {
                continue;
            }
            for whole in &from.routes {
                if to.routes.binary_search(whole).is_ok() {
                    continue;
                }
                let all = after
                    .of_type(TypeUrl::Route)
                    .map(|table| (TypeUrl::Route, table.shared_name()));
                tables.extend(all.filter(|table| is_from(table, TypeUrl::Route, whole)));
            }
        }
    }
    tables
}
