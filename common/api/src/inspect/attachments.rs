//! Computes where policies attach to a sidecar: the proxy itself, its inbounds, its outbounds and
//! its upstream services (control-plane-api §9.1).

use torii_api_types::inspect::policies::PolicyAttachment;
use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
use torii_resource::ResourceKey;
use torii_resource::policy::{self, Policy};
use torii_resource::tags::{SERVICE, Tags};
use torii_resource::targetref::MatchedPolicies;

use super::tables::{PolicyTable, PolicyTables, proxy_tags};
use super::target_refs::keys;

/// Default address of an outbound.
const LOOPBACK: &str = "127.0.0.1";

/// An attachment point and the policies in effect there. Ordered as in Kuma.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Attachment {
    kind: &'static str,
    name: String,
    service: String,
    /// Never empty.
    pub(super) policies: Vec<ResourceKey>,
}

impl Attachment {
    /// Returns the attachment point, without its policies, in Kuma's format.
    pub(super) fn into_point(self) -> PolicyAttachment {
        PolicyAttachment {
            r#type: self.kind.to_owned(),
            name: self.name,
            service: self.service,
            matched_policies: None,
        }
    }
}

/// Returns a proxy's attachment points that have at least one policy, sorted.
///
/// `whole` and `inbounds` are the targetRef policies of the proxy and of each inbound. As in Kuma,
/// all of them are listed at the proxy.
pub(super) fn attachments(
    tables: &PolicyTables,
    networking: &Networking,
    (whole, inbounds): &(MatchedPolicies, Vec<MatchedPolicies>),
) -> Vec<Attachment> {
    let tags = proxy_tags(networking);
    let proxy: Vec<&Tags> = tags.iter().collect();
    let mut attachments = vec![Attachment {
        kind: "dataplane",
        policies: (tables.trace(&proxy).into_iter().chain(keys(whole)))
            .cloned()
            .collect(),
        ..Attachment::default()
    }];
    for (inbound, matched) in networking.inbound.iter().zip(inbounds) {
        let address = address_or(&inbound.address, &networking.address);
        let workload_port = match inbound.service_port {
            0 => inbound.port,
            port => port,
        };
        attachments.push(Attachment {
            kind: "inbound",
            name: format!("{address}:{}:{workload_port}", inbound.port),
            service: inbound.tags.get(SERVICE).cloned().unwrap_or_default(),
            policies: inbound_policies(tables, &inbound.tags, matched),
        });
    }
    for outbound in &networking.outbound {
        let Some(service) = outbound.tags.get(SERVICE) else {
            continue;
        };
        let matching = |kinds: &[&dyn PolicyTable]| {
            let policies = kinds
                .iter()
                .filter_map(|kind| kind.for_service(&proxy, service));
            policies.cloned().collect()
        };
        let address = address_or(&outbound.address, LOOPBACK);
        attachments.push(Attachment {
            kind: "outbound",
            name: format!("{address}:{}", outbound.port),
            service: service.clone(),
            policies: matching(&tables.outbound_kinds()),
        });
        attachments.push(Attachment {
            kind: "service",
            name: service.clone(),
            service: service.clone(),
            policies: matching(&tables.service_kinds()),
        });
    }
    attachments.retain(|attachment| !attachment.policies.is_empty());
    attachments.sort();
    // Several outbounds can target the same service.
    attachments.dedup();
    attachments
}

/// Returns the policies of an inbound: the best-matching TrafficPermission, and all matching
/// policies of the other kinds. A MeshTrafficPermission replaces the TrafficPermission.
fn inbound_policies(
    tables: &PolicyTables,
    tags: &Tags,
    matched: &MatchedPolicies,
) -> Vec<ResourceKey> {
    fn keys<K: torii_resource::Kind>(policies: Vec<&Policy<K>>) -> Vec<ResourceKey> {
        policies.iter().map(|policy| policy.key.clone()).collect()
    }
    let permission = if matched.named("MeshTrafficPermission").is_empty() {
        policy::for_inbound(&tables.permissions, tags)
    } else {
        None
    };
    [
        keys(permission.into_iter().collect()),
        keys(policy::all_for_inbound(&tables.fault_injections, tags)),
        keys(policy::all_for_inbound(&tables.rate_limits, tags)),
    ]
    .concat()
}

fn address_or<'a>(address: &'a str, default: &'a str) -> &'a str {
    if address.is_empty() { default } else { address }
}
