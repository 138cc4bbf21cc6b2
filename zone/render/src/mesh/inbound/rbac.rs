//! Renders a TrafficPermission as the RBAC filter of a filter chain that terminates mTLS
//! (mesh-traffic §1.10, policies §4.8).

use torii_proto::envoy::config::listener::v3::Filter;
use torii_proto::envoy::config::listener::v3::filter::ConfigType;
use torii_proto::envoy::config::rbac::v3::permission::Rule;
use torii_proto::envoy::config::rbac::v3::principal::{Identifier, Set};
use torii_proto::envoy::config::rbac::v3::{
    Permission, Policy as RbacPolicy, Principal, Rbac as Rules,
};
use torii_proto::envoy::extensions::filters::network::rbac::v3::Rbac;
use torii_proto::envoy::r#type::matcher::v3::string_matcher::MatchPattern;
use torii_resource::kinds::TrafficPermission;
use torii_resource::policy::Policy;
use torii_resource::tags::{ANY, SERVICE, Tags};

use crate::policy::permission::uri_principal;
use crate::stats;
use crate::wire;

/// Builds the RBAC filter of a listener. Denies all connections if there is no permission or it has
/// no sources.
pub(crate) fn filter(
    mesh: &str,
    listener: &str,
    permission: Option<&Policy<TrafficPermission>>,
) -> Filter {
    let mut rules = Rules::default();
    if let Some(permission) = permission.filter(|policy| !policy.spec.sources.is_empty()) {
        let sources = permission.spec.sources.iter();
        let allowed = RbacPolicy {
            permissions: vec![Permission {
                rule: Some(Rule::Any(true)),
            }],
            principals: sources
                .map(|source| source_principal(mesh, &source.r#match))
                .collect(),
            ..RbacPolicy::default()
        };
        // A single key encodes deterministically. With more keys, the map must be encoded by
        // `wire`.
        rules.policies.insert(permission.key.name.clone(), allowed);
    }
    let rbac = Rbac {
        rules: Some(rules),
        stat_prefix: format!("{}.", stats::name(listener)),
        ..Rbac::default()
    };
    Filter {
        name: "envoy.filters.network.rbac".to_owned(),
        config_type: Some(ConfigType::TypedConfig(wire::any(&rbac))),
    }
}

/// Builds a principal that requires every tag of the source in the peer's certificate. Tags are
/// listed in order, with the service last. Wildcard tags are not checked.
fn source_principal(mesh: &str, source: &Tags) -> Principal {
    let specific = source.iter().filter(|(_, value)| *value != ANY);
    let (services, others): (Vec<_>, Vec<_>) = specific.partition(|(key, _)| *key == SERVICE);
    let others = others
        .into_iter()
        .map(|(key, value)| format!("kuma://{key}/{value}"));
    let services = services
        .into_iter()
        .map(|(_, service)| format!("spiffe://{mesh}/{service}"));
    let mut ids: Vec<_> = others
        .chain(services)
        .map(MatchPattern::Exact)
        .map(uri_principal)
        .collect();
    match (ids.pop(), ids.is_empty()) {
        (None, _) => from_identifier(Identifier::Any(true)),
        (Some(only), true) => only,
        (Some(last), false) => {
            ids.push(last);
            from_identifier(Identifier::AndIds(Set { ids }))
        }
    }
}

fn from_identifier(identifier: Identifier) -> Principal {
    Principal {
        identifier: Some(identifier),
    }
}
