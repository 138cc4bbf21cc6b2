//! Permission to connect: the RBAC filter of a chain that ends mTLS (mesh-traffic §1.10, policies §4.8).

use torii_proto::envoy::config::listener::v3::Filter;
use torii_proto::envoy::config::listener::v3::filter::ConfigType;
use torii_proto::envoy::config::rbac::v3::permission::Rule;
use torii_proto::envoy::config::rbac::v3::principal::{Authenticated, Identifier, Set};
use torii_proto::envoy::config::rbac::v3::{
    Permission, Policy as Allowed, Principal, Rbac as Rules,
};
use torii_proto::envoy::extensions::filters::network::rbac::v3::Rbac;
use torii_proto::envoy::r#type::matcher::v3::StringMatcher;
use torii_proto::envoy::r#type::matcher::v3::string_matcher::MatchPattern;
use torii_resource::kinds::TrafficPermission;
use torii_resource::policy::Policy;
use torii_resource::tags::{ANY, SERVICE, Tags};

use crate::upstream::name;
use crate::wire;

/// The filter of a listener. Without a permission, or with one that has no source, nobody may connect.
pub(crate) fn filter(
    mesh: &str,
    listener: &str,
    permission: Option<&Policy<TrafficPermission>>,
) -> Filter {
    let mut rules = Rules::default();
    if let Some(permission) = permission.filter(|one| !one.spec.sources.is_empty()) {
        let sources = permission.spec.sources.iter();
        let allowed = Allowed {
            permissions: vec![Permission {
                rule: Some(Rule::Any(true)),
            }],
            principals: sources
                .map(|source| principal(mesh, &source.r#match))
                .collect(),
            ..Allowed::default()
        };
        // One key only: with a second one the map has to be written by `wire`.
        rules.policies.insert(permission.key.name.clone(), allowed);
    }
    let rbac = Rbac {
        rules: Some(rules),
        stat_prefix: format!("{}.", name::statistics(listener)),
        ..Rbac::default()
    };
    Filter {
        name: "envoy.filters.network.rbac".to_owned(),
        config_type: Some(ConfigType::TypedConfig(wire::any(&rbac))),
    }
}

/// Proxies whose certificate has every tag of the source: the service last, others in order. A tag with any value is
/// not looked for.
fn principal(mesh: &str, source: &Tags) -> Principal {
    let named = source.iter().filter(|(_, value)| *value != ANY);
    let (services, others): (Vec<_>, Vec<_>) = named.partition(|(key, _)| *key == SERVICE);
    let others = others
        .into_iter()
        .map(|(key, value)| format!("kuma://{key}/{value}"));
    let services = services
        .into_iter()
        .map(|(_, service)| format!("spiffe://{mesh}/{service}"));
    let mut ids: Vec<_> = others.chain(services).map(certified).collect();
    match (ids.pop(), ids.is_empty()) {
        (None, _) => of(Identifier::Any(true)),
        (Some(only), true) => only,
        (Some(last), false) => {
            ids.push(last);
            of(Identifier::AndIds(Set { ids }))
        }
    }
}

/// A URI of the peer's certificate.
fn certified(uri: String) -> Principal {
    of(Identifier::Authenticated(Authenticated {
        principal_name: Some(StringMatcher {
            match_pattern: Some(MatchPattern::Exact(uri)),
            ..StringMatcher::default()
        }),
    }))
}

fn of(identifier: Identifier) -> Principal {
    Principal {
        identifier: Some(identifier),
    }
}
