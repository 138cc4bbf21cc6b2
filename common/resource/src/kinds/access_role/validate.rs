//! Validation of AccessRoles and AccessRoleBindings.

use super::{
    AUTHENTICATED_GROUP, AccessQualifier, AccessRole, AccessRoleBinding, AccessRule, AccessScope,
    AccessVerb, ROUTE_EDITOR_ROLE, SubjectType, VIEWER_ROLE,
};
use crate::hostname::normalize;
use crate::kind::Access;
use crate::name::is_subdomain;
use crate::registry;
use crate::validation::{FieldChecker, MUST_NOT_BE_EMPTY};

/// Maximum length of a list. A binding's rules are the product of its roles and their rules.
const MAX_ITEMS: usize = 256;
/// The group of anonymous callers in Kong Mesh.
const UNAUTHENTICATED_GROUP: &str = "mesh-system:unauthenticated";

pub(super) fn role(spec: &AccessRole, checker: &mut FieldChecker<'_>) {
    each_bounded(checker, "rules", &spec.rules, rule);
}

fn rule(rule: &AccessRule, checker: &mut FieldChecker<'_>) {
    checker.reject_if(rule.access.is_empty(), "access", MUST_NOT_BE_EMPTY);
    each_bounded(checker, "types", &rule.types, |name, checker| {
        checker.reject_if(
            name == "GlobalSecret",
            "",
            "holds the keys that sign user tokens, so it requires access ADMINISTER: remove it",
        );
        let kind =
            registry::by_name(name).filter(|kind| kind.descriptor.access != Access::Internal);
        if kind.is_none() && name != "*" {
            let similar = registry::by_any_name(name).or_else(|| registry::similar_to(name));
            let fix = similar.map_or_else(
                || "remove it, or see `torii api-resources --all`".to_owned(),
                |kind| format!("did you mean {:?}?", kind.descriptor.name),
            );
            checker.reject("", format_args!("unknown type {name:?}: {fix}"));
        }
    });
    let limits = rule.scope();
    scope(&limits, checker);
    each_bounded(checker, "when", &rule.when, qualifier);

    let has_types = rule.types.iter().any(|name| name != "*");
    let is_limited = has_types || limits != AccessScope::default() || !rule.when.is_empty();
    checker.each("access", &rule.access, |verb, checker| {
        checker.reject_if(
            is_limited && matches!(verb, AccessVerb::Administer | AccessVerb::ViewAuditLog),
            "",
            format_args!("{verb} cannot be limited: move it to a rule that has only `access`"),
        );
    });
}

fn qualifier(qualifier: &AccessQualifier, checker: &mut FieldChecker<'_>) {
    let has_items = qualifier.to.is_some() || qualifier.from.is_some();
    let groups = [
        qualifier.target_ref.is_some() || has_items,
        qualifier.sources.is_some() || qualifier.destinations.is_some(),
        qualifier.selectors.is_some(),
        qualifier.dp_token.is_some(),
    ];
    checker.reject_if(
        groups.iter().filter(|is_set| **is_set).count() != 1,
        "",
        "must have exactly one of: targetRef, to and from; sources and destinations; selectors; dpToken",
    );
    if let Some(token) = &qualifier.dp_token {
        checker.reject_if(token.tags.is_empty(), "dpToken.tags", MUST_NOT_BE_EMPTY);
    }
}

fn scope(scope: &AccessScope, checker: &mut FieldChecker<'_>) {
    each_bounded(checker, "names", &scope.names, |name, checker| {
        let is_invalid = name.is_empty() || name.strip_suffix('*').unwrap_or(name).contains('*');
        checker.reject_if(is_invalid, "", "must be a name, which may end with '*'");
    });
    checker.reject_if(
        scope.mesh != "*" && scope.mesh.contains('*'),
        "mesh",
        "must be the name of a mesh, or '*'",
    );
    for (field, names) in [("namespaces", &scope.namespaces), ("zones", &scope.zones)] {
        each_bounded(checker, field, names, |name, checker| {
            let reason = "must be a lowercase name; leave out the list to allow all";
            checker.reject_if(!is_subdomain(name), "", reason);
        });
    }
    each_bounded(checker, "hostnames", &scope.hostnames, |name, checker| {
        let reason =
            "must be a lowercase hostname without a port, which may start with '*.', or '*'";
        checker.reject_if(normalize(name).as_ref() != Some(name), "", reason);
    });
}

pub(super) fn binding(spec: &AccessRoleBinding, checker: &mut FieldChecker<'_>) {
    each_bounded(checker, "subjects", &spec.subjects, |subject, checker| {
        checker.reject_if(subject.name.is_empty(), "name", MUST_NOT_BE_EMPTY);
        checker.reject_if(
            subject.name == UNAUTHENTICATED_GROUP,
            "name",
            "Torii serves no request without a token: remove this subject",
        );
    });
    each_bounded(checker, "roles", &spec.roles, |name, checker| {
        checker.reject_if(!is_subdomain(name), "", "must be the name of an AccessRole");
    });
    scope(&spec.scope, &mut checker.at("scope"));
    checker.reject_if(
        is_team_without_hostnames(spec) && spec.roles.iter().any(|role| role == ROUTE_EDITOR_ROLE),
        "scope.hostnames",
        "is required with route-editor and `namespaces`, because a route in any namespace can take any hostname: list the team's hostnames, or '*'",
    );
}

pub(super) fn warn_binding(spec: &AccessRoleBinding, checker: &mut FieldChecker<'_>) {
    if spec.roles.iter().all(|role| role == VIEWER_ROLE) {
        return;
    }
    checker.reject_if(
        is_team_without_hostnames(spec),
        "scope.hostnames",
        "is empty, so unless the roles limit them, routes and listeners in these namespaces can take any hostname",
    );
    checker.each("subjects", &spec.subjects, |subject, checker| {
        checker.reject_if(
            subject.r#type == SubjectType::Group && subject.name == AUTHENTICATED_GROUP,
            "name",
            "gives the roles to everyone who can log in",
        );
    });
}

pub(super) fn warn_role(spec: &AccessRole, checker: &mut FieldChecker<'_>) {
    checker.each("rules", &spec.rules, |rule, checker| {
        checker.reject_if(
            rule.access.contains(&AccessVerb::GenerateZoneCpToken)
                && !rule.access.contains(&AccessVerb::Administer),
            "access",
            "GENERATE_ZONE_CP_TOKEN has no effect: that token gets the CA keys of meshes, so it requires ADMINISTER",
        );
    });
}

fn is_team_without_hostnames(spec: &AccessRoleBinding) -> bool {
    !spec.scope.namespaces.is_empty() && spec.scope.hostnames.is_empty()
}

fn each_bounded<T>(
    checker: &mut FieldChecker<'_>,
    field: &str,
    items: &[T],
    check: impl FnMut(&T, &mut FieldChecker<'_>),
) {
    let reason = format_args!("must have at most {MAX_ITEMS} items");
    checker.reject_if(items.len() > MAX_ITEMS, field, reason);
    checker.each(field, items, check);
}
