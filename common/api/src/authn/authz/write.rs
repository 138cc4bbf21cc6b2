//! Authorizes writes by the stored and the new version of each resource. Pure.
//!
//! A denial describes only what the request contains, and is the same whether or not the resource
//! exists.

mod edge;

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use torii_auth::rbac::Grant;
use torii_auth::{
    AccessPolicy, AccessVerb, Action, Identity, PermissionDenied, Permissions, Target,
};
use torii_resource::kinds::{AccessRoleBinding, Dataplane, Mesh, MeshGateway, access_role};
use torii_resource::meta::label;
use torii_resource::registry::KINDS;
use torii_resource::secret_refs::{self, SecretUse};
use torii_resource::violation::MAX_LISTED;
use torii_resource::{
    Access, JsonKind as _, Kind as _, Mode, ParsedResource, Resource, ResourceKey, Scope,
    gateway_api, labels, registry, served_hostnames,
};
use torii_store::{Change, KeyPrecondition, Op, View};

use super::cache;
use crate::resources::cascade;
use crate::resources::plan::{WriteIntent, WriteOp};
use crate::resources::projected_state::ProjectedState;
use crate::resources::system_change::assert_unchanged;
use crate::server::problem::{Problem, title};

/// The state by which a write is evaluated.
#[derive(Clone, Copy)]
pub(crate) struct WriteContext<'a> {
    pub(crate) mode: &'a Mode,
    pub(crate) view: &'a View,
    /// The policy of `view`.
    pub(crate) policy: &'a AccessPolicy,
    pub(crate) identity: &'a Identity,
}

/// Checks that the caller may make every write. Returns preconditions on the roles and bindings that
/// allow it, so that the write cannot commit after one of them has changed.
///
/// # Errors
/// Returns 403 for the first forbidden write, or 400 if no admin would remain or teams would divide a namespace.
pub(crate) fn check(
    context: WriteContext<'_>,
    intents: &[WriteIntent],
) -> Result<Vec<Change>, Problem> {
    let permissions = context.policy.permissions(context.identity);
    let mut checker = Checker::new(context, &permissions);
    for intent in intents {
        checker.write(intent)?;
    }
    let mut sources = BTreeSet::new();
    let keys = intents.iter().map(WriteIntent::key);
    let changed: Vec<_> = keys
        .filter(|key| access_role::is_kind(key.kind.as_str()))
        .collect();
    let after = LazyCell::new(|| policy_after(context.view, intents));
    if !changed.is_empty() && !context.identity.is_in_admin_group() {
        for key in &changed {
            checker.no_escalation(key, &after)?;
        }
        match (context.policy.any_admin(), after.any_admin()) {
            (Some(_), None) => return Err(last_admin()),
            // Otherwise two admins could remove each other at the same time.
            (_, remaining) => sources.extend(remaining.into_iter().flat_map(Grant::sources)),
        }
    }
    if let Some((namespace, [binding, other])) =
        changed.iter().find_map(|key| after.divided_namespace(key))
    {
        let reason = format!(
            "the bindings {binding} and {other} divide namespace {namespace} by hostnames, but a policy can target any route of its namespace: give each team its own namespace, or both the same hostnames"
        );
        return Err(Problem::invalid_field(
            title::PROCESS,
            "scope.hostnames",
            reason,
        ));
    }
    sources.extend(checker.used.iter().flat_map(|grant| grant.sources()));
    Ok(guards(context.view, sources))
}

/// Checks that the caller may delete what the planned `changes` delete besides the intents. Returns
/// preconditions like [`check`].
///
/// # Errors
/// Returns 403 if they may not delete one of those resources.
pub(crate) fn check_dependents(
    context: WriteContext<'_>,
    intents: &[WriteIntent],
    changes: &[Change],
) -> Result<Vec<Change>, Problem> {
    // `check` has covered the contents of these, whose signing keys no rule can allow.
    let deleted_meshes: BTreeSet<_> = intents
        .iter()
        .filter_map(|intent| match &intent.op {
            WriteOp::Delete(key) if cascade::is_mesh(key) => Some(&key.name),
            WriteOp::Delete(_) | WriteOp::Put(_) => None,
        })
        .collect();
    // A proposal starts with the requested changes.
    let deleted = changes.iter().skip(intents.len()).filter(|change| {
        let kind = registry::by_name(change.key.kind.as_str());
        matches!(change.op, Op::Delete)
            && !deleted_meshes.contains(&change.key.mesh)
            && kind.is_some_and(|kind| kind.descriptor.access != Access::Internal)
    });
    let permissions = LazyCell::new(|| context.policy.permissions(context.identity));
    let mut sources = BTreeSet::new();
    for stored in deleted.filter_map(|change| context.view.get(&change.key)) {
        let used = |grant: &Grant| sources.extend(grant.sources());
        if !permissions.decide(AccessVerb::Delete, &Target::read(stored), used) {
            let hint = "requires a rule that allows access DELETE of those too. Deleting a Zone deletes its resources, and a Mesh, MeshTrafficPermission, MeshExternalService or MeshMultiZoneService can remove the mesh's default policies";
            let action = "make a change that deletes further resources";
            return Err(permissions.denied(action, hint).into());
        }
    }
    Ok(guards(context.view, sources))
}

/// Returns preconditions that these resources stay as they are in `view`.
fn guards(view: &View, keys: BTreeSet<ResourceKey>) -> Vec<Change> {
    let guard = |key: ResourceKey| match view.get(&key) {
        Some(stored) => assert_unchanged(stored),
        None => Change {
            key,
            expect: KeyPrecondition::Absent,
            op: Op::Delete,
        },
    };
    keys.into_iter().map(guard).collect()
}

/// Checks that the caller may preview the writes: for each, they may read both versions or make it.
/// Returns whether they may make all of them.
///
/// # Errors
/// Returns 403 for the first one that they may not.
pub(crate) fn check_dry_run(
    context: WriteContext<'_>,
    intents: &[WriteIntent],
) -> Result<bool, Problem> {
    let permissions = context.policy.permissions(context.identity);
    let mut checker = Checker::new(context, &permissions);
    let mut can_write = true;
    for intent in intents {
        if checker.write(intent).is_ok() {
            continue;
        }
        can_write = false;
        let key = intent.key();
        let target = match &intent.op {
            WriteOp::Put(new) => checker.target(new),
            WriteOp::Delete(_) => Target::key(key),
        };
        let is_put = matches!(intent.op, WriteOp::Put(_));
        let can_read_stored = match context.view.get(key) {
            Some(stored) => permissions.can_read(stored),
            None => is_put || permissions.can_see_absence(&target),
        };
        let can_read =
            can_read_stored && (!is_put || permissions.allows(AccessVerb::Read, &target));
        if !can_read {
            let denied =
                permissions.missing_rule("READ", &target, &format!("preview a change of {key}"));
            return Err(denied.into());
        }
    }
    Ok(can_write)
}

/// Returns the policy that the intents would leave.
fn policy_after(view: &View, intents: &[WriteIntent]) -> AccessPolicy {
    let after = ProjectedState::new(view, intents.iter().map(WriteIntent::key_and_spec));
    AccessPolicy::new(
        cache::KINDS
            .into_iter()
            .flat_map(|kind| after.list_in(kind, "")),
    )
}

/// Returns warnings about the roles and bindings that the intents write.
pub(crate) fn warnings(view: &View, intents: &[WriteIntent]) -> Vec<String> {
    let is_binding =
        |intent: &&WriteIntent| intent.key().kind.as_str() == AccessRoleBinding::DESCRIPTOR.name;
    let after = LazyCell::new(|| policy_after(view, intents));
    let mut warnings = Vec::new();
    for intent in intents.iter().filter(is_binding) {
        let key = intent.key();
        let missing = after.missing_roles(&key.name).iter();
        warnings.extend(missing.map(|role| {
            format!("{key}: roles: the AccessRole {role:?} does not exist, so it grants nothing")
        }));
        let effect = match (&intent.op, view.get(key)) {
            _ if key.name != access_role::DEFAULT_BINDING => continue,
            (WriteOp::Put(_), None) => {
                "replaces the shipped binding, so users no longer get the role `viewer` just by logging in"
            }
            (WriteOp::Put(_), Some(_)) => continue,
            (WriteOp::Delete(_), _) => {
                "the shipped binding applies again, so everyone who can log in may read everything but secrets"
            }
        };
        warnings.push(format!("{key}: {effect}"));
    }
    warnings.truncate(MAX_LISTED);
    warnings
}

fn last_admin() -> Problem {
    let reason = "this would remove the last admin: bind the role `admin` to someone else first, or use a token with the group `mesh-system:admin`, which `torii global admin-token` issues on a node's host";
    Problem::invalid_field(title::PROCESS, "name", reason)
}

struct Checker<'a> {
    context: WriteContext<'a>,
    permissions: &'a Permissions,
    /// The grants that have allowed something.
    used: Vec<&'a Grant>,
}

impl<'a> Checker<'a> {
    fn new(context: WriteContext<'a>, permissions: &'a Permissions) -> Self {
        Self {
            context,
            permissions,
            used: Vec::new(),
        }
    }

    fn record(&mut self, grant: &'a Grant) {
        if !self.used.iter().any(|used| std::ptr::eq(*used, grant)) {
            self.used.push(grant);
        }
    }

    fn allows(&mut self, verb: AccessVerb, target: &Target<'_>) -> bool {
        let permissions = self.permissions;
        permissions.decide(verb, target, |grant| self.record(grant))
    }

    fn allows_stored(&mut self, verb: AccessVerb, stored: &Resource) -> bool {
        let target = Target::written(&stored.key, &stored.labels, &stored.spec, self.context.mode);
        self.allows(verb, &target)
    }

    fn target<'b>(&self, new: &'b ParsedResource) -> Target<'b>
    where
        'a: 'b,
    {
        Target::written(&new.key, &new.labels, &new.spec, self.context.mode)
    }

    fn write(&mut self, intent: &WriteIntent) -> Result<(), PermissionDenied> {
        let key = intent.key();
        if is_own_resource(self.context.identity, key) {
            return self.permissions.check(Action::Register);
        }
        // An admin needs no look at the content.
        if self.permissions.is_admin() && self.allows(AccessVerb::Administer, &Target::key(key)) {
            return Ok(());
        }
        let stored = self.context.view.get(key).map(Arc::as_ref);
        match &intent.op {
            WriteOp::Put(new) => self.put(new, stored),
            WriteOp::Delete(_) => self.delete(key, stored),
        }
    }

    fn put(
        &mut self,
        new: &ParsedResource,
        stored: Option<&Resource>,
    ) -> Result<(), PermissionDenied> {
        let permissions = self.permissions;
        let target = self.target(new);
        let action = || format!("write {}", new.key);
        let denied = || {
            permissions.missing_rule(
                "CREATE or UPDATE (also of the stored version)",
                &target,
                &action(),
            )
        };
        let verb = if stored.is_some() {
            AccessVerb::Update
        } else {
            AccessVerb::Create
        };
        if !self.allows(verb, &target)
            || stored.is_some_and(|stored| {
                !self.allows_stored(verb, stored) || !self.may_remove_policy(stored)
            })
        {
            return Err(denied());
        }
        let stored_labels = stored.map(|stored| &stored.labels);
        if let Some(label) = labels::claimed_system_label(&new.labels, stored_labels) {
            let hint = format!("only an admin may set the label {label}: remove it");
            return Err(permissions.denied(&action(), hint));
        }
        let kind = new.key.kind.as_str();
        // Zones identify a policy or service by this label.
        if !gateway_api::is_kind(kind)
            && new
                .labels
                .get(label::DISPLAY_NAME)
                .is_some_and(|name| Some(name) != target.name && name != new.key.name)
        {
            let hint =
                "only an admin may set the label kuma.io/display-name to another name: remove it";
            return Err(permissions.denied(&action(), hint));
        }
        if !permissions.allows(
            verb,
            &target.clone().with_hostnames(["*".to_owned()].into()),
        ) {
            let list = |kind: &str| {
                self.context
                    .view
                    .list_in(kind, &new.key.mesh)
                    .map(Arc::as_ref)
            };
            let affected = served_hostnames::also_affected(&new.key, &new.spec, list);
            if !affected.is_empty() && !self.allows(verb, &target.clone().with_hostnames(affected))
            {
                let hint = if kind == MeshGateway::DESCRIPTOR.name {
                    "requires a rule for the hostnames of the other MeshGateways that can select its proxies, because a proxy serves only one. Use a kuma.io/service of its own"
                } else {
                    "requires a rule for the other hostnames of its listeners too, because a MeshGatewayRoute serves every host of a wildcard listener, and a MeshHTTPRoute turns off a listener's MeshGatewayRoutes. Use the kind of route that the listener already has, or a listener for your hostname"
                };
                return Err(permissions.denied(&action(), hint));
            }
        }
        self.edge_put(new)?;
        self.secrets(new, target.namespace.unwrap_or_default(), stored)
    }

    /// Checks that the caller may use every secret that a resource refers to, whether or not it exists.
    fn secrets(
        &mut self,
        new: &ParsedResource,
        namespace: &str,
        stored: Option<&Resource>,
    ) -> Result<(), PermissionDenied> {
        let mut uses = secret_refs::used_by(&new.key, namespace, &new.spec);
        if new.key.kind.as_str() == Mesh::DESCRIPTOR.name {
            // Keeping a CA, or having one generated, does not reveal its key.
            let kept = stored
                .map(|stored| secret_refs::used_by(&stored.key, "", &stored.spec))
                .unwrap_or_default();
            let is_generated = |used: &SecretUse| matches!(used, SecretUse::One(key) if secret_refs::is_builtin_ca_secret(&key.name));
            uses.retain(|used| !kept.contains(used) && !is_generated(used));
        }
        for used in &uses {
            let mut target = match used {
                SecretUse::One(key) => Target::key(key),
                SecretUse::WholeNamespace => {
                    let mut all = Target::all(gateway_api::TLSSecret::DESCRIPTOR.name);
                    all.namespace = Some(namespace);
                    all
                }
            };
            // A resource that is written in a zone can also refer to the global's secrets.
            if let Mode::Zone(zone) = self.context.mode
                && let SecretUse::One(key) = used
                && self
                    .context
                    .view
                    .get(key)
                    .is_some_and(|secret| secret.label(label::ZONE) == Some(zone))
            {
                target.zone = Some(zone);
            }
            if !self.allows(AccessVerb::Use, &target) {
                target.zone = None;
                let action = format!("use a secret in {}", new.key);
                return Err(self.permissions.missing_rule("USE", &target, &action));
            }
        }
        Ok(())
    }

    fn delete(
        &mut self,
        key: &ResourceKey,
        stored: Option<&Resource>,
    ) -> Result<(), PermissionDenied> {
        let permissions = self.permissions;
        let target = Target::key(key);
        let is_allowed = match stored {
            Some(stored) => {
                self.allows_stored(AccessVerb::Delete, stored) && self.may_remove_policy(stored)
            }
            None => {
                permissions.allows(AccessVerb::Delete, &target)
                    || permissions.allows_some(AccessVerb::Delete, key.kind.as_str())
                        && permissions.can_see_absence(&target)
            }
        };
        let action = format!("delete {key}");
        if !is_allowed {
            return Err(permissions.missing_rule("DELETE", &target, &action));
        }
        if cascade::is_mesh(key) {
            let kinds = KINDS.iter().map(|kind| &kind.descriptor);
            // No rule can name an internal kind.
            let kinds = kinds.filter(|kind| kind.access != Access::Internal);
            for kind in kinds.filter(|kind| kind.scope == Scope::Mesh) {
                let contents = Target::all(kind.name).in_mesh(&key.name);
                if !self.allows(AccessVerb::Delete, &contents) {
                    return Err(permissions.missing_rule(
                        "DELETE",
                        &contents,
                        &format!("{action} with all of its resources"),
                    ));
                }
            }
        }
        Ok(())
    }

    /// Checks that the caller holds everything that a role or binding grants, before and after the
    /// write. Taking away what one does not have is as much an admin's task as giving it.
    fn no_escalation(
        &mut self,
        key: &ResourceKey,
        after: &AccessPolicy,
    ) -> Result<(), PermissionDenied> {
        let permissions = self.permissions;
        let action = format!("change {key}");
        let is_binding = key.kind.as_str() == AccessRoleBinding::DESCRIPTOR.name;
        if is_binding
            && let Some(role) = after.missing_roles(&key.name).first()
            && !permissions.is_admin()
        {
            let hint = format!("only an admin may bind the role {role:?} before it exists");
            return Err(permissions.denied(&action, hint));
        }
        for grant in after
            .granted_by(key)
            .iter()
            .chain(&self.context.policy.granted_by(key))
        {
            if !permissions.holds(grant, |used| self.record(used)) {
                let hint = format!(
                    "requires every rule of the role {:?} that it grants or granted, with the same or wider limits",
                    grant.role
                );
                return Err(permissions.denied(&action, hint));
            }
        }
        Ok(())
    }
}

/// Returns whether `key` is the calling proxy's own resource.
fn is_own_resource(identity: &Identity, key: &ResourceKey) -> bool {
    match identity {
        Identity::Dataplane { mesh, name } => *key == ResourceKey::of::<Dataplane>(mesh, name),
        Identity::ZoneProxy { scope, name } => Some(key) == scope.proxy_key(name).as_ref(),
        _ => false,
    }
}
