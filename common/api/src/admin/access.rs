//! `GET /torii/access` and `GET /torii/access/check`: what a user may do.

use std::collections::BTreeSet;

use axum::extract::Query;
use axum::response::Response;
use http::StatusCode;
use serde::de::DeserializeOwned;
use torii_api_types::access::{
    AccessCheckQuery, AccessDecision, AccessSubjectQuery, BoundRule, UserAccess,
};
use torii_auth::rbac::{ADMIN, AUTHENTICATED, Grant};
use torii_auth::{AccessVerb, Action, Identity, Target};
use torii_resource::{Mode, ResourceKey, Scope, gateway_api, hostname, registry};

use crate::authn::authz;
use crate::authn::request::AuthenticatedRequest;
use crate::resources::read::with_revision;
use crate::server::json;
use crate::server::problem::{Problem, title};

/// Returns the groups and rules of the caller, or of another user.
#[utoipa::path(
    get, path = "/torii/access", operation_id = "getAccess", tag = "System",
    params(AccessSubjectQuery),
    responses((status = 200, description = "What the user may do.", body = UserAccess)),
)]
pub(crate) async fn describe(request: AuthenticatedRequest) -> Result<Response, Problem> {
    let identity = subject(&request)?;
    let view = request.api.store.view();
    let policy = request.api.access.at(&view);
    let permissions = policy.permissions(&identity);
    let kinds = |verbs: &[AccessVerb]| {
        let names = registry::KINDS.iter().map(|kind| kind.descriptor.name);
        let allowed = names.filter(|kind| {
            verbs
                .iter()
                .any(|verb| permissions.allows_some(*verb, kind))
        });
        allowed.map(str::to_owned).collect()
    };
    let (name, groups) = match identity {
        Identity::User { name, groups } => (name, groups),
        other => (other.to_string(), Vec::new()),
    };
    let unbound = groups
        .iter()
        .filter(|group| *group != AUTHENTICATED && !policy.grants_to_group(group));
    let access = UserAccess {
        name,
        unbound_groups: unbound.cloned().collect(),
        groups,
        admin: permissions.is_admin(),
        reads_audit_log: permissions.check(Action::ReadAudit).is_ok(),
        readable_kinds: kinds(&[AccessVerb::Read]),
        writable_kinds: kinds(&[AccessVerb::Create, AccessVerb::Update, AccessVerb::Delete]),
        rules: permissions.grants().map(bound_rule).collect(),
    };
    Ok(with_revision(
        json::response(StatusCode::OK, &access),
        view.revision(),
    ))
}

fn bound_rule(grant: &Grant) -> BoundRule {
    let rule = grant.rule();
    let mut limits = Vec::new();
    for scope in [&rule.scope(), &*grant.scope] {
        let fields = [
            ("mesh", scope.mesh.clone()),
            ("namespaces", scope.namespaces.join(",")),
            ("zones", scope.zones.join(",")),
            ("names", scope.names.join(",")),
            ("hostnames", scope.hostnames.join(",")),
        ];
        let set = fields.into_iter().filter(|(_, values)| !values.is_empty());
        limits.extend(set.map(|(field, values)| format!("{field}={values}")));
    }
    limits.extend((!rule.when.is_empty()).then(|| "when".to_owned()));
    BoundRule {
        binding: grant.binding.to_string(),
        role: grant.role.to_string(),
        access: rule.access.iter().map(AccessVerb::to_string).collect(),
        types: rule.types.clone(),
        limits,
    }
}

/// Returns whether the caller, or another user, may perform an action.
#[utoipa::path(
    get, path = "/torii/access/check", operation_id = "checkAccess", tag = "System",
    params(AccessCheckQuery, AccessSubjectQuery),
    responses((status = 200, description = "The decision.", body = AccessDecision)),
)]
pub(crate) async fn check(request: AuthenticatedRequest) -> Result<Response, Problem> {
    let query: AccessCheckQuery = parse_query(&request)?;
    let permissions = request.api.permissions(&subject(&request)?);
    let verb = AccessVerb::parse(&query.access).ok_or_else(|| {
        let names = AccessVerb::ALL.map(|verb| verb.to_string());
        invalid("access", format!("must be one of {}", names.join(", ")))
    })?;
    let key = resource_key(verb, &query)?;
    let view = request.api.store.view();
    // The answer must not depend on a resource that the caller may not read.
    let stored = key.as_ref().and_then(|key| view.get(key)).filter(|stored| {
        verb != AccessVerb::Create
            && query.hostnames.is_none()
            && request.permissions().can_read(stored)
    });
    let mut target = match (stored, &key) {
        (Some(stored), _) if verb == AccessVerb::Read => Target::read(stored),
        (Some(stored), _) => {
            Target::written(&stored.key, &stored.labels, &stored.spec, &request.api.mode)
        }
        (None, key) => described_target(key.as_ref(), &query, &request.api.mode),
    };
    if let Some(names) = &query.hostnames {
        let names: Option<_> = names.split(',').map(hostname::normalize).collect();
        target = target.with_hostnames(
            names.ok_or_else(|| invalid("hostnames", "must be hostnames without ports"))?,
        );
    }
    let mut sources = BTreeSet::new();
    let allowed = permissions.decide(verb, &target, |grant| {
        sources.insert(format!("role {} in binding {}", grant.role, grant.binding));
    });
    let reason = match (allowed, sources.into_iter().collect::<Vec<_>>()) {
        (false, _) => permissions
            .missing_rule(&verb.to_string(), &target, "do this")
            .to_string(),
        (true, sources) if sources.is_empty() => format!("allowed by the group {ADMIN}"),
        (true, sources) => format!("allowed by {}", sources.join(" and ")),
    };
    Ok(json::response(
        StatusCode::OK,
        &AccessDecision { allowed, reason },
    ))
}

/// Returns the key that a query describes, with `*` for what it omits, or `None` if the action does
/// not apply to resources.
fn resource_key(
    verb: AccessVerb,
    query: &AccessCheckQuery,
) -> Result<Option<ResourceKey>, Problem> {
    if !verb.is_for_resources() {
        return Ok(None);
    }
    let kind = query.kind.as_deref().and_then(registry::by_any_name);
    let entry =
        kind.ok_or_else(|| invalid("kind", format!("must be a kind, which {verb} requires")))?;
    let kind = &entry.descriptor;
    let mesh = match kind.scope {
        Scope::Mesh => query.mesh.as_deref().unwrap_or("*"),
        Scope::Global => "",
    };
    let name = query.name.as_deref().unwrap_or("*");
    let name = match &query.namespace {
        Some(_) if !kind.namespaced || !entry.is_safe_for_tenants() && verb != AccessVerb::Read => {
            return Err(invalid(
                "namespace",
                format!("does not apply to {}", kind.name),
            ));
        }
        Some(namespace) => format!("{name}.{namespace}"),
        None => name.to_owned(),
    };
    Ok(Some(ResourceKey::new(kind.name, mesh, &name)))
}

fn described_target<'a>(
    key: Option<&'a ResourceKey>,
    query: &'a AccessCheckQuery,
    mode: &'a Mode,
) -> Target<'a> {
    let mut target = key.map_or_else(Target::other, Target::key);
    if key.is_none() {
        target.mesh = query.mesh.as_deref();
    }
    // The key of a Gateway API object has given both already.
    if key.is_none_or(|key| !gateway_api::is_kind(key.kind.as_str())) {
        target.name = query.name.as_deref().or_else(|| key.map(|_| "*"));
        target.namespace = query.namespace.as_deref();
    }
    target.zone = match mode {
        Mode::Zone(zone) => query.zone.as_deref().or(Some(zone)),
        Mode::Global => query.zone.as_deref(),
    };
    target
}

/// Returns the user that the request asks about.
fn subject(request: &AuthenticatedRequest) -> Result<Identity, Problem> {
    let AccessSubjectQuery { user, groups } = parse_query(request)?;
    if user.is_none() && groups.is_none() {
        return Ok(request.identity.clone());
    }
    let permissions = request.permissions();
    for kind in authz::KINDS {
        permissions.require(
            AccessVerb::Read,
            &Target::all(kind),
            "ask about another user",
        )?;
    }
    let groups = groups
        .iter()
        .flat_map(|groups| groups.split(','))
        .filter(|group| !group.is_empty())
        .map(str::to_owned);
    Ok(Identity::user(
        user.unwrap_or_else(|| "(unnamed)".to_owned()),
        groups.collect(),
    ))
}

fn parse_query<T: DeserializeOwned>(request: &AuthenticatedRequest) -> Result<T, Problem> {
    let query = Query::try_from_uri(&request.uri);
    let Query(query) = query.map_err(|error| Problem::bad_request(error.body_text()))?;
    Ok(query)
}

fn invalid(field: &str, reason: impl Into<String>) -> Problem {
    Problem::invalid_field(title::REQUEST, field, reason.into())
}
