//! Renders the authorization of an inbound as Envoy RBAC (mesh-traffic §1.10, policies §4.8).

use std::collections::{BTreeMap, BTreeSet};

use torii_core::tags::SERVICE;
use torii_ir::{
    self as ir, AccessRule, AccessRules, ClientCondition, PermissionAction, Sourced,
    SpiffeIdPattern,
};
use torii_proto::envoy::config::listener::v3::Filter;
use torii_proto::envoy::config::rbac::v3::permission::{self, Rule};
use torii_proto::envoy::config::rbac::v3::principal::{Authenticated, Identifier, Set};
use torii_proto::envoy::config::rbac::v3::rbac::Action;
use torii_proto::envoy::config::rbac::v3::{
    Permission, Policy as RbacPolicy, Principal, Rbac as Rules,
};
use torii_proto::envoy::extensions::filters::http::rbac::v3::Rbac as HttpRbac;
use torii_proto::envoy::extensions::filters::network::rbac::v3::Rbac;
use torii_proto::envoy::google::protobuf::Any;
use torii_proto::envoy::r#type::matcher::v3::StringMatcher;
use torii_proto::envoy::r#type::matcher::v3::string_matcher::MatchPattern;

use crate::filters::permission::{per_route, uri_principal};
use crate::{stats, wire};

/// Builds the filter that closes the connections of denied clients, unless all are accepted.
pub(super) fn filter(mesh: &str, listener: &str, authorization: &ir::Permission) -> Option<Filter> {
    let (rules, shadow_rules) = rule_sets(mesh, authorization)?;
    let rbac = Rbac {
        rules: Some(rules),
        shadow_rules,
        stat_prefix: format!("{}.", stats::name(listener)),
        ..Rbac::default()
    };
    Some(super::network_filter("envoy.filters.network.rbac", &rbac))
}

/// Returns the configuration of the HTTP filter itself, which denies every request. The routes
/// override it, so a new rule applies to open connections and drains none.
pub(super) fn http_filter_config() -> Any {
    wire::any(&HttpRbac {
        rules: Some(Rules::default()),
        ..HttpRbac::default()
    })
}

/// Builds the configuration of the HTTP filter for the routes. `permissive` exempts the filter
/// chains that do not terminate mTLS.
pub(super) fn route_config(mesh: &str, authorization: &ir::Permission, permissive: bool) -> Any {
    let Some((mut rules, shadow_rules)) = rule_sets(mesh, authorization) else {
        return per_route(&HttpRbac::default());
    };
    if permissive {
        let plaintext = not(principal(Identifier::Authenticated(
            Authenticated::default(),
        )));
        let policy = policy(Rule::Any(true), vec![plaintext]);
        rules.policies.insert("permissive".to_owned(), policy);
    }
    per_route(&HttpRbac {
        rules: Some(rules),
        shadow_rules,
        ..HttpRbac::default()
    })
}

/// Returns the rules and the shadow rules, or `None` if all clients are accepted.
fn rule_sets(mesh: &str, authorization: &ir::Permission) -> Option<(Rules, Option<Rules>)> {
    match authorization {
        ir::Permission::Open => None,
        ir::Permission::Listed(clients) => Some((listed(mesh, clients), None)),
        ir::Permission::Rules(rules) => Some((allowed(mesh, rules), shadow_denied(mesh, rules))),
    }
}

fn listed(mesh: &str, clients: &Sourced<Vec<ClientCondition>>) -> Rules {
    let mut rules = Rules::default();
    if let Some(source) = clients.source.as_ref()
        && !clients.value.is_empty()
    {
        let principals = clients
            .value
            .iter()
            .map(|condition| client(mesh, condition));
        let allowed = policy(Rule::Any(true), principals.collect());
        rules
            .policies
            .insert(source.resource.name.to_string(), allowed);
    }
    rules
}

fn allowed(mesh: &str, access: &AccessRules) -> Rules {
    Rules {
        policies: policies(mesh, access, |action| action != PermissionAction::Deny),
        ..Rules::default()
    }
}

fn shadow_denied(mesh: &str, access: &AccessRules) -> Option<Rules> {
    let is_shadow = |action| action == PermissionAction::AllowWithShadowDeny;
    let policies = policies(mesh, access, is_shadow);
    (!policies.is_empty()).then(|| Rules {
        action: Action::Deny as i32,
        policies,
        ..Rules::default()
    })
}

/// Builds policies that match the clients whose action is `wanted`. A principal cannot test the
/// server name, so each name that a rule mentions has its own policy.
fn policies(
    mesh: &str,
    access: &AccessRules,
    wanted: fn(PermissionAction) -> bool,
) -> BTreeMap<String, RbacPolicy> {
    let names: BTreeSet<&str> = access
        .rules
        .iter()
        .filter_map(|rule| rule.client.sni.as_deref())
        .collect();
    let requests = |name: &str| {
        Rule::RequestedServerName(StringMatcher {
            match_pattern: Some(MatchPattern::Exact(name.to_owned())),
            ..StringMatcher::default()
        })
    };
    let named = names.iter().map(|name| permission_of(requests(name)));
    let other_names = match named.collect::<Vec<_>>() {
        rules if rules.is_empty() => Rule::Any(true),
        rules => Rule::NotRule(Box::new(permission_of(Rule::OrRules(permission::Set {
            rules,
        })))),
    };
    let cases = names.iter().map(|name| (Some(*name), requests(name)));
    let policies = cases
        .chain([(None, other_names)])
        .filter_map(|(sni, rule)| {
            let principals = principals(mesh, access, sni, wanted);
            let name = ["MeshTrafficPermission"]
                .into_iter()
                .chain(sni)
                .collect::<Vec<_>>()
                .join(":");
            (!principals.is_empty()).then(|| (name, policy(rule, principals)))
        });
    policies.collect()
}

/// Returns the clients with the server name `sni` whose action is `wanted`.
fn principals(
    mesh: &str,
    access: &AccessRules,
    sni: Option<&str>,
    wanted: fn(PermissionAction) -> bool,
) -> Vec<Principal> {
    let applies = |rule: &AccessRule| {
        rule.client
            .sni
            .as_deref()
            .is_none_or(|name| Some(name) == sni)
    };
    let rules = access
        .rules
        .iter()
        .enumerate()
        .filter(|(_, rule)| wanted(rule.action) && applies(rule));
    let with_exceptions: Vec<_> = rules
        .map(|(index, rule)| {
            let others = access
                .overriding(index)
                .filter(|other| !wanted(other.action) && applies(other));
            let except: Vec<_> = others.map(|other| &other.client).collect();
            (&rule.client, except)
        })
        .collect();
    // Neighbors usually have the same exceptions, which are then listed once.
    let groups = with_exceptions.chunk_by(|(_, left), (_, right)| left == right);
    let principals = groups.flat_map(|group| {
        let clients = group.iter().map(|(condition, _)| client(mesh, condition));
        let except: Vec<_> = group
            .iter()
            .take(1)
            .flat_map(|(_, except)| except)
            .map(|condition| client(mesh, condition))
            .collect();
        if except.is_empty() {
            return clients.collect();
        }
        let clients = combine(Identifier::OrIds, clients.collect());
        let except = not(combine(Identifier::OrIds, except));
        vec![combine(Identifier::AndIds, vec![clients, except])]
    });
    principals.collect()
}

/// Builds a principal that requires the tags and the SPIFFE ID in the peer's certificate. Tags are
/// listed in order, with the service last.
fn client(mesh: &str, condition: &ClientCondition) -> Principal {
    let others = condition
        .tags
        .iter()
        .filter(|(key, _)| *key != SERVICE)
        .map(|(key, value)| format!("kuma://{key}/{value}"));
    let service = condition
        .tags
        .get(SERVICE)
        .map(|service| format!("spiffe://{mesh}/{service}"));
    let id = condition.spiffe_id.clone().map(|id| match id {
        SpiffeIdPattern::Exact(id) => MatchPattern::Exact(id),
        SpiffeIdPattern::Prefix(prefix) => MatchPattern::Prefix(prefix),
    });
    let uris = others.chain(service).map(MatchPattern::Exact).chain(id);
    match uris.map(uri_principal).collect::<Vec<_>>() {
        ids if ids.is_empty() => principal(Identifier::Any(true)),
        ids => combine(Identifier::AndIds, ids),
    }
}

/// Combines at least one principal.
fn combine(operator: fn(Set) -> Identifier, ids: Vec<Principal>) -> Principal {
    match <[Principal; 1]>::try_from(ids) {
        Ok([only]) => only,
        Err(ids) => principal(operator(Set { ids })),
    }
}

fn not(id: Principal) -> Principal {
    principal(Identifier::NotId(Box::new(id)))
}

fn principal(identifier: Identifier) -> Principal {
    Principal {
        identifier: Some(identifier),
    }
}

fn permission_of(rule: Rule) -> Permission {
    Permission { rule: Some(rule) }
}

fn policy(rule: Rule, principals: Vec<Principal>) -> RbacPolicy {
    RbacPolicy {
        permissions: vec![permission_of(rule)],
        principals,
        ..RbacPolicy::default()
    }
}
