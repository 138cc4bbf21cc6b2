//! Turns write requests and the current state into one proposal, or into a list of all errors.
//! Pure: no I/O, clock or randomness.
//!
//! Validation of a single resource is in `torii_resource`, ownership in `ownership.rs`, and
//! cascading deletes in `cascade.rs`. This module does not depend on HTTP.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use jiff::Timestamp;
use torii_auth::Principal;
use torii_resource::defaults::DEFAULT_POLICY_REVISION;
use torii_resource::kinds::{Mesh, TrafficPermission};
use torii_resource::labels::Labels;
use torii_resource::{
    Access, Kind as _, Mode, ParsedResource, Resource, ResourceKey, Stamp, admit, membership,
    registry,
};
use torii_store::{Change, KeyPrecondition, Op, Proposal, View};

use crate::api::{AdmissionHooks, PlannedWrite};
use crate::resources::edge_policies::{self, Author};
use crate::resources::owner_label::{self, BatchOwner};
use crate::resources::ownership::{self, Verb};
use crate::resources::precondition::Precondition;
use crate::resources::projected_state::ProjectedState;
use crate::server::problem::{Problem, title};
use crate::{authn::lockout, resources::cascade, resources::system_change};

/// A requested write.
#[derive(Clone, Debug)]
pub(crate) struct WriteIntent {
    pub(crate) op: WriteOp,
    /// Condition on the stored resource.
    pub(crate) precondition: Precondition,
    /// Original creation stamp of a restored resource. It matters because the newest of equally
    /// specific policies wins.
    pub(crate) created: Option<Stamp>,
}

/// The operation of a write.
#[derive(Clone, Debug)]
pub(crate) enum WriteOp {
    /// A decoded but not yet validated resource to create or replace.
    Put(Box<ParsedResource>),
    Delete(ResourceKey),
}

impl WriteIntent {
    /// Returns an unconditional delete.
    pub(crate) fn delete(key: ResourceKey) -> Self {
        Self {
            op: WriteOp::Delete(key),
            precondition: Precondition::None,
            created: None,
        }
    }

    pub(crate) fn key(&self) -> &ResourceKey {
        match &self.op {
            WriteOp::Put(parsed) => &parsed.key,
            WriteOp::Delete(key) => key,
        }
    }

    /// Returns the key and labels of a put.
    pub(crate) fn labels(&self) -> Option<(&ResourceKey, &Labels)> {
        match &self.op {
            WriteOp::Put(parsed) => Some((&parsed.key, &parsed.labels)),
            WriteOp::Delete(_) => None,
        }
    }

    /// Returns the key and its new spec, which is `None` for a delete.
    pub(crate) fn key_and_spec(&self) -> (&ResourceKey, Option<&[u8]>) {
        match &self.op {
            WriteOp::Put(parsed) => (&parsed.key, Some(&parsed.spec)),
            WriteOp::Delete(key) => (key, None),
        }
    }
}

/// Why one intent of a batch was rejected.
#[derive(Clone, Debug)]
pub(crate) struct IntentError {
    /// Index of the intent.
    pub(crate) index: usize,
    /// Resource of the intent.
    pub(crate) key: ResourceKey,
    /// The error.
    pub(crate) problem: Problem,
}

/// Everything that planning needs in addition to the intents.
#[derive(Clone, Copy)]
pub(crate) struct PlanInput<'a> {
    pub(crate) mode: &'a Mode,
    pub(crate) view: &'a View,
    pub(crate) admission_hooks: &'a dyn AdmissionHooks,
    /// The caller, who must not be locked out by the write.
    pub(crate) writer: &'a Principal,
    pub(crate) author: Author,
    pub(crate) now: Timestamp,
    /// The owner that applies the intents, if any.
    pub(crate) owner: Option<&'a BatchOwner>,
}

/// Plans all intents as one proposal, which applies only if the affected resources are unchanged.
/// The proposal starts with the intents' own changes, in order. All intents are validated, so that
/// the caller sees every error in one response.
pub(crate) fn plan(
    input: PlanInput<'_>,
    intents: &[WriteIntent],
) -> Result<Proposal, Vec<IntentError>> {
    let after = ProjectedState::new(input.view, intents.iter().map(WriteIntent::key_and_spec))
        .with_labels(intents.iter().filter_map(WriteIntent::labels));
    let mut builder = ProposalBuilder::new(intents);
    let mut errors = Vec::new();
    for (index, intent) in intents.iter().enumerate() {
        if let Err(problem) = builder.add(input, &after, intent) {
            let key = intent.key().clone();
            errors.push(IntentError {
                index,
                key,
                problem,
            });
        }
    }
    if let Some((index, intent)) = intents
        .iter()
        .enumerate()
        .find(|(_, intent)| lockout::affects_user_auth(intent.key()))
    {
        match lockout::check(input.view, &after, input.writer, input.now) {
            Ok(guards) => guards
                .into_iter()
                .for_each(|change| builder.add_dependent(change)),
            Err(reason) => errors.push(IntentError {
                index,
                key: intent.key().clone(),
                problem: Problem::invalid_field(title::PROCESS, "name", reason),
            }),
        }
    }
    if !errors.is_empty() {
        return Err(errors);
    }
    let mut proposal = builder.finish();
    let metadata = input
        .admission_hooks
        .metadata_updates(input.view, &proposal.changes);
    proposal.metadata.extend(metadata);
    let records =
        owner_label::record_changes(input.view, &proposal.changes, input.owner, input.now);
    proposal.changes.extend(records);
    Ok(proposal)
}

/// A proposal under construction. Each key appears at most once.
struct ProposalBuilder {
    changes: Vec<Change>,
    /// Keys that the caller writes explicitly.
    requested: BTreeSet<ResourceKey>,
    /// Dependent changes. An explicit write to the same key takes precedence.
    dependents: BTreeMap<ResourceKey, Change>,
    metadata: BTreeMap<String, Option<Bytes>>,
    /// Meshes written by the same batch, which its mesh-scoped resources may reference.
    meshes: BTreeSet<String>,
}

impl ProposalBuilder {
    fn new(intents: &[WriteIntent]) -> Self {
        let meshes = intents.iter().filter_map(|intent| match &intent.op {
            WriteOp::Put(parsed) if parsed.key.kind.as_str() == Mesh::DESCRIPTOR.name => {
                Some(parsed.key.name.clone())
            }
            _ => None,
        });
        Self {
            changes: Vec::with_capacity(intents.len()),
            requested: BTreeSet::new(),
            dependents: BTreeMap::new(),
            metadata: BTreeMap::new(),
            meshes: meshes.collect(),
        }
    }

    fn add(
        &mut self,
        input: PlanInput<'_>,
        after: &ProjectedState<'_>,
        intent: &WriteIntent,
    ) -> Result<(), Problem> {
        let key = intent.key();
        let kind = registry::by_name(key.kind.as_str())
            .filter(|kind| kind.descriptor.access != Access::Internal)
            .ok_or_else(|| {
                Problem::bad_request(format!("unknown resource type {:?}", key.kind.as_str()))
            })?;
        ownership::check_kind(input.mode, &kind.descriptor)?;
        if !self.requested.insert(key.clone()) {
            let reason = format!("{key} appears more than once in the request");
            return Err(Problem::invalid_field(title::PROCESS, "name", reason));
        }
        if !self.meshes.contains(&key.mesh) {
            require_mesh(input.view, &key.mesh)?;
        }
        let stored = input.view.get(key).map(Arc::as_ref);
        intent.precondition.check(key, stored)?;
        match &intent.op {
            WriteOp::Put(parsed) => self.put(input, after, parsed, stored, intent.created),
            WriteOp::Delete(key) => self.delete(input, after, key, stored),
        }
    }

    fn put(
        &mut self,
        input: PlanInput<'_>,
        after: &ProjectedState<'_>,
        parsed: &ParsedResource,
        stored: Option<&Resource>,
        created: Option<Stamp>,
    ) -> Result<(), Problem> {
        match stored {
            Some(stored) => ownership::check_owner(input.mode, stored, Verb::Put)?,
            None => ownership::check_revocation_list(input.mode, &parsed.key)?,
        }
        if let (Some(owner), Some(stored)) = (input.owner, stored) {
            owner.check_put(stored)?;
        }
        let mut resource = admit_resource(input.mode, parsed, stored)?;
        edge_policies::admit(&mut resource, stored, input.author, after)?;
        if let Some(mesh) = after.get(&ResourceKey::of::<Mesh>("", &resource.key.mesh)) {
            membership::check(&resource.key, &resource.labels, &resource.spec, mesh)
                .map_err(|violations| Problem::invalid(title::PROCESS, violations))?;
        }
        if *input.mode == Mode::Global {
            self.metadata.extend(system_change::mark_in_use(
                input.view,
                &parsed.kind.descriptor,
            ));
        }
        if stored.is_none() {
            self.guard_mesh(input.view, &resource.key.mesh);
        }
        let write = PlannedWrite {
            resource: &resource,
            stored,
            after,
        };
        for change in input.admission_hooks.dependent_changes(&write)? {
            self.add_dependent(change);
        }
        let op = Op::Put {
            labels: resource.labels,
            spec: resource.spec,
            created: stored.map_or(created, adopted_default),
        };
        self.push_change(resource.key, stored, op);
        Ok(())
    }

    fn delete(
        &mut self,
        input: PlanInput<'_>,
        after: &ProjectedState<'_>,
        key: &ResourceKey,
        stored: Option<&Resource>,
    ) -> Result<(), Problem> {
        let stored = stored.ok_or_else(|| Problem::not_found(title::DELETE))?;
        ownership::check_owner(input.mode, stored, Verb::Delete)?;
        input.admission_hooks.before_delete(key, after)?;
        for removal in cascade::dependent_deletes(input.mode, input.view, key)? {
            self.add_dependent(removal);
        }
        self.push_change(key.clone(), Some(stored), Op::Delete);
        Ok(())
    }

    fn push_change(&mut self, key: ResourceKey, stored: Option<&Resource>, op: Op) {
        let before = stored.map(|stored| stored.modified.revision);
        let expect = before.map_or(KeyPrecondition::Absent, KeyPrecondition::Modified);
        self.changes.push(Change { key, expect, op });
    }

    fn add_dependent(&mut self, change: Change) {
        self.dependents.entry(change.key.clone()).or_insert(change);
    }

    /// Makes the creation of a resource conditional on its mesh being unchanged, by adding a no-op
    /// write of the mesh. Otherwise a concurrent mesh deletion would leave an orphan.
    fn guard_mesh(&mut self, view: &View, mesh: &str) {
        if let Some(mesh) = view.get(&ResourceKey::of::<Mesh>("", mesh)) {
            self.add_dependent(system_change::assert_unchanged(mesh));
        }
    }

    fn finish(self) -> Proposal {
        let Self {
            mut changes,
            requested,
            dependents,
            metadata,
            ..
        } = self;
        changes.extend(
            dependents
                .into_values()
                .filter(|change| !requested.contains(&change.key)),
        );
        Proposal {
            changes,
            metadata,
            ..Proposal::default()
        }
    }
}

/// Returns the new creation stamp of the default TrafficPermission when a user first writes it. It stays
/// older than every other policy, but zones no longer take it for a default.
fn adopted_default(stored: &Resource) -> Option<Stamp> {
    // Only the control plane creates resources of a mesh without the mesh label.
    let is_default = stored.created.revision == DEFAULT_POLICY_REVISION
        && stored.key.kind.as_str() == TrafficPermission::DESCRIPTOR.name
        && stored.labels.is_empty();
    is_default.then(|| Stamp {
        revision: DEFAULT_POLICY_REVISION.next(),
        ..stored.created
    })
}

/// Runs admission and returns the resource as it will be stored.
fn admit_resource(
    mode: &Mode,
    parsed: &ParsedResource,
    stored: Option<&Resource>,
) -> Result<Resource, Problem> {
    let admitted = admit(parsed, stored, mode)
        .map_err(|violations| Problem::invalid(title::PROCESS, violations))?;
    Ok(Resource {
        key: parsed.key.clone(),
        labels: owner_label::keep_owner(admitted.labels, stored),
        spec: admitted.spec,
        created: stored.map(|stored| stored.created).unwrap_or_default(),
        modified: Stamp::default(),
    })
}

/// Returns 404 if the mesh does not exist. Accepts the empty mesh of global-scoped kinds.
pub(crate) fn require_mesh(view: &View, mesh: &str) -> Result<(), Problem> {
    if mesh.is_empty() || view.get(&ResourceKey::of::<Mesh>("", mesh)).is_some() {
        Ok(())
    } else {
        Err(Problem::not_found(title::MESH))
    }
}
