//! Selects the routes that can take part in a warning about a write, so that a write for one host
//! does not decode the rules of all other hosts.

use std::collections::BTreeSet;
use std::sync::Arc;

use prost::Message;

use super::IsRelevant;
use crate::meta::Resource;
use crate::{Kind as _, kinds};

/// The fields of a MeshGatewayRoute that lead to its hostnames. Decoding skips all others.
#[derive(Message)]
struct PartialRoute {
    #[prost(message, optional, tag = "2")]
    conf: Option<PartialConf>,
}

#[derive(Message)]
struct PartialConf {
    #[prost(message, optional, tag = "4")]
    http: Option<PartialHttp>,
}

#[derive(Message)]
struct PartialHttp {
    #[prost(string, repeated, tag = "1")]
    hostnames: Vec<String>,
}

/// Returns at least the routes among `resources` that are needed for the warnings that involve a
/// relevant resource.
pub(super) fn routes(
    resources: &[Arc<Resource>],
    is_relevant: IsRelevant<'_>,
) -> Vec<Arc<Resource>> {
    let relevant = resources
        .iter()
        .filter(|resource| is_relevant(&resource.key));
    let hosts: Option<Vec<_>> = relevant.map(|resource| exact_hosts(resource)).collect();
    let Some(hosts) = hosts else {
        return resources.to_vec();
    };
    let hosts: BTreeSet<String> = hosts.into_iter().flatten().collect();
    let related = resources.iter().filter(|resource| {
        exact_hosts(resource)
            .is_none_or(|route_hosts| route_hosts.iter().any(|host| hosts.contains(host)))
    });
    related.cloned().collect()
}

/// Returns the lowercase hostnames of an HTTP route that has only exact ones. Returns `None` for
/// every other resource, which may concern any host.
fn exact_hosts(resource: &Resource) -> Option<Vec<String>> {
    if resource.key.kind.as_str() != kinds::MeshGatewayRoute::DESCRIPTOR.name {
        return None;
    }
    let mut hosts = PartialRoute::decode(&*resource.spec)
        .ok()?
        .conf?
        .http?
        .hostnames;
    hosts
        .iter_mut()
        .for_each(|host| host.make_ascii_lowercase());
    let is_exact = |host: &String| !host.is_empty() && !host.starts_with('*');
    (!hosts.is_empty() && hosts.iter().all(is_exact)).then_some(hosts)
}
