//! PURE: what a write asks for + the present state → one proposal, or everything that is wrong with it.
//!
//! Rules about one resource's content are in `torii_resource`; who owns what is in `ownership.rs`, what goes with a
//! removal in `cascade.rs`. Knows no HTTP requests and no callers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use jiff::Timestamp;
use torii_auth::Principal;
use torii_resource::kinds::Mesh;
use torii_resource::labels::Labels;
use torii_resource::{
    Access, Kind as _, Mode, ParsedResource, Resource, ResourceKey, Stamp, admit, registry,
};
use torii_store::{Change, KeyPrecondition, Op, Proposal, View};

use crate::api::{AdmissionHooks, PlannedWrite};
use crate::resources::ownership::{self, Verb};
use crate::resources::precondition::Precondition;
use crate::resources::projected_state::ProjectedState;
use crate::server::problem::{Problem, title};
use crate::{authn::lockout, resources::cascade, resources::system_change};

/// A write that somebody asks for.
#[derive(Clone, Debug)]
pub(crate) struct WriteIntent {
    pub(crate) what: WriteOp,
    /// Condition on the stored resource.
    pub(crate) precondition: Precondition,
    /// Creation of a resource that comes back; of equal policies the newest counts.
    pub(crate) created: Option<Stamp>,
}

/// Create or replace, or remove.
#[derive(Clone, Debug)]
pub(crate) enum WriteOp {
    /// Resource to store, as decoded; not judged yet.
    Put(Box<ParsedResource>),
    Delete(ResourceKey),
}

impl WriteIntent {
    pub(crate) fn key(&self) -> &ResourceKey {
        match &self.what {
            WriteOp::Put(parsed) => &parsed.key,
            WriteOp::Delete(key) => key,
        }
    }

    /// The key, and the labels that are given to it.
    fn labels(&self) -> Option<(&ResourceKey, &Labels)> {
        match &self.what {
            WriteOp::Put(parsed) => Some((&parsed.key, &parsed.labels)),
            WriteOp::Delete(_) => None,
        }
    }

    /// The key, and the spec that it will have.
    fn effect(&self) -> (&ResourceKey, Option<&[u8]>) {
        match &self.what {
            WriteOp::Put(parsed) => (&parsed.key, Some(&parsed.spec)),
            WriteOp::Delete(key) => (key, None),
        }
    }
}

/// Why one of several intents cannot be done.
#[derive(Clone, Debug)]
pub(crate) struct IntentError {
    /// Index of the intent.
    pub(crate) index: usize,
    /// Why.
    pub(crate) problem: Problem,
}

/// Input of planning, beside the intents.
#[derive(Clone, Copy)]
pub(crate) struct PlanInput<'a> {
    pub(crate) mode: &'a Mode,
    pub(crate) view: &'a View,
    pub(crate) companions: &'a dyn AdmissionHooks,
    /// Caller that writes: he stays able to get in.
    pub(crate) writer: &'a Principal,
    pub(crate) now: Timestamp,
}

/// Plans all intents as one batch: a proposal that does what was asked if the state is still as it was here. Its first
/// changes are those of the intents, in order. Every intent is judged, so that a caller sees everything that is wrong at
/// once.
pub(crate) fn plan(
    scene: PlanInput<'_>,
    intents: &[WriteIntent],
) -> Result<Proposal, Vec<IntentError>> {
    let after = ProjectedState::new(scene.view, intents.iter().map(WriteIntent::effect))
        .with_labels(intents.iter().filter_map(WriteIntent::labels));
    let mut draft = Draft::of(intents);
    let mut faults = Vec::new();
    for (index, intent) in intents.iter().enumerate() {
        if let Err(problem) = draft.add(scene, &after, intent) {
            faults.push(IntentError { index, problem });
        }
    }
    if let Some(index) = intents
        .iter()
        .position(|intent| lockout::concerns(intent.key()))
    {
        match lockout::kept(scene.view, &after, scene.writer, scene.now) {
            Ok(kept) => kept.into_iter().for_each(|change| draft.also(change)),
            Err(reason) => faults.push(IntentError {
                index,
                problem: Problem::invalid_field(title::PROCESS, "name", reason),
            }),
        }
    }
    if !faults.is_empty() {
        return Err(faults);
    }
    let mut proposal = draft.finish();
    let marks = scene.companions.marks(scene.view, &proposal.changes);
    proposal.marks.extend(marks);
    Ok(proposal)
}

/// A proposal in the making: each key at most once.
struct Draft {
    changes: Vec<Change>,
    /// Keys that the caller's own changes have.
    asked: BTreeSet<ResourceKey>,
    /// Changes that go with them; what the caller asks for wins.
    others: BTreeMap<ResourceKey, Change>,
    marks: BTreeMap<String, Option<Bytes>>,
    /// Meshes that the same batch writes: its mesh-scoped documents may refer to them.
    meshes: BTreeSet<String>,
}

impl Draft {
    fn of(intents: &[WriteIntent]) -> Self {
        let meshes = intents.iter().filter_map(|intent| match &intent.what {
            WriteOp::Put(parsed) if parsed.key.kind.as_str() == Mesh::DESCRIPTOR.name => {
                Some(parsed.key.name.clone())
            }
            _ => None,
        });
        Self {
            changes: Vec::with_capacity(intents.len()),
            asked: BTreeSet::new(),
            others: BTreeMap::new(),
            marks: BTreeMap::new(),
            meshes: meshes.collect(),
        }
    }

    fn add(
        &mut self,
        scene: PlanInput<'_>,
        after: &ProjectedState<'_>,
        intent: &WriteIntent,
    ) -> Result<(), Problem> {
        let key = intent.key();
        let kind = registry::by_name(key.kind.as_str())
            .filter(|kind| kind.descriptor.access != Access::Internal)
            .ok_or_else(|| {
                Problem::bad_request(format!("unknown resource type {:?}", key.kind.as_str()))
            })?;
        ownership::kind(scene.mode, &kind.descriptor)?;
        if !self.asked.insert(key.clone()) {
            let reason = format!("{key} is more than once in the request");
            return Err(Problem::invalid_field(title::PROCESS, "name", reason));
        }
        if !self.meshes.contains(&key.mesh) {
            require_mesh(scene.view, &key.mesh)?;
        }
        let stored = scene.view.get(key).map(Arc::as_ref);
        intent.precondition.check(key, stored)?;
        match &intent.what {
            WriteOp::Put(parsed) => self.put(scene, after, parsed, stored, intent.created),
            WriteOp::Delete(key) => self.delete(scene, after, key, stored),
        }
    }

    fn put(
        &mut self,
        scene: PlanInput<'_>,
        after: &ProjectedState<'_>,
        parsed: &ParsedResource,
        stored: Option<&Resource>,
        created: Option<Stamp>,
    ) -> Result<(), Problem> {
        match stored {
            Some(stored) => ownership::copy(scene.mode, stored, Verb::Put)?,
            None => ownership::revocations(scene.mode, &parsed.key)?,
        }
        let resource = admitted(scene.mode, parsed, stored)?;
        if *scene.mode == Mode::Global {
            self.marks
                .extend(system_change::in_use(scene.view, &parsed.kind.descriptor));
        }
        if stored.is_none() {
            self.guard_mesh(scene.view, &resource.key.mesh);
        }
        let write = PlannedWrite {
            resource: &resource,
            stored,
            after,
        };
        for companion in scene.companions.companions(&write)? {
            self.also(companion);
        }
        let op = Op::Put {
            labels: resource.labels,
            spec: resource.spec,
            created: created.filter(|_| stored.is_none()),
        };
        self.place(resource.key, stored, op);
        Ok(())
    }

    fn delete(
        &mut self,
        scene: PlanInput<'_>,
        after: &ProjectedState<'_>,
        key: &ResourceKey,
        stored: Option<&Resource>,
    ) -> Result<(), Problem> {
        let stored = stored.ok_or_else(|| Problem::not_found(title::DELETE))?;
        ownership::copy(scene.mode, stored, Verb::Delete)?;
        scene.companions.before_delete(key, after)?;
        for removal in cascade::with(scene.mode, scene.view, key)? {
            self.also(removal);
        }
        self.place(key.clone(), Some(stored), Op::Delete);
        Ok(())
    }

    fn place(&mut self, key: ResourceKey, stored: Option<&Resource>, op: Op) {
        let before = stored.map(|stored| stored.modified.revision);
        let expect = before.map_or(KeyPrecondition::Absent, KeyPrecondition::Modified);
        self.changes.push(Change { key, expect, op });
    }

    fn also(&mut self, change: Change) {
        self.others.entry(change.key.clone()).or_insert(change);
    }

    /// Ties the creation of a resource to its mesh: writes the mesh as it is, which changes nothing, on condition
    /// that it is still there. Without it, a mesh that is deleted meanwhile would leave an orphan.
    fn guard_mesh(&mut self, view: &View, mesh: &str) {
        if let Some(mesh) = view.get(&ResourceKey::of::<Mesh>("", mesh)) {
            self.also(system_change::as_it_is(mesh));
        }
    }

    fn finish(self) -> Proposal {
        let Self {
            mut changes,
            asked,
            others,
            marks,
            ..
        } = self;
        changes.extend(
            others
                .into_values()
                .filter(|change| !asked.contains(&change.key)),
        );
        Proposal {
            changes,
            marks,
            ..Proposal::default()
        }
    }
}

/// The resource as it will be stored, by the rules of its kind.
fn admitted(
    mode: &Mode,
    parsed: &ParsedResource,
    stored: Option<&Resource>,
) -> Result<Resource, Problem> {
    let admitted = admit(parsed, stored, mode)
        .map_err(|violations| Problem::invalid(title::PROCESS, violations))?;
    Ok(Resource {
        key: parsed.key.clone(),
        labels: admitted.labels,
        spec: admitted.spec,
        created: stored.map(|stored| stored.created).unwrap_or_default(),
        modified: Stamp::default(),
    })
}

/// Refuses a mesh that does not exist; nothing to refuse for a kind outside of meshes.
pub(crate) fn require_mesh(view: &View, mesh: &str) -> Result<(), Problem> {
    if mesh.is_empty() || view.get(&ResourceKey::of::<Mesh>("", mesh)).is_some() {
        Ok(())
    } else {
        Err(Problem::not_found(title::MESH))
    }
}
