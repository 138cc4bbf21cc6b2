//! Decides whether the top-level reference of a policy selects an inbound or a listener
//! (targetref §2.3).

use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;

use super::{
    PolicyOrigin, PolicyRole, ResourceIdentity, TargetKind, TargetProxyType, TargetRefPolicy,
};
use crate::gateway_api::NamespacedName;
use crate::tags::{SERVICE, Tags, match_rank};

/// What a proxy is, as far as policies are concerned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProxyRole<'a> {
    /// A proxy next to an application.
    Sidecar,
    /// A sidecar of another gateway product.
    DelegatedGateway,
    /// A builtin gateway, with the display name of its MeshGateway.
    BuiltinGateway(&'a str),
    /// A builtin gateway that serves a Gateway of Gateway API.
    ApiGateway(&'a NamespacedName),
}

/// The properties of a proxy that policies select.
#[derive(Clone, Copy, Debug)]
pub struct ProxyAttributes<'a> {
    /// The Dataplane. Only the namespace and the cluster of a builtin gateway matter.
    pub identity: &'a ResourceIdentity,
    /// The zone of the proxy.
    pub zone: &'a str,
    /// What the proxy is.
    pub role: ProxyRole<'a>,
}

impl<'a> ProxyAttributes<'a> {
    /// Returns the namespace whose owner configures the proxy. A Gateway's proxies belong to its
    /// namespace wherever they run, and whatever labels they give themselves.
    pub fn namespace(&self) -> Option<&'a str> {
        match self.role {
            ProxyRole::ApiGateway(gateway) => Some(&gateway.namespace),
            _ => self.identity.namespace(),
        }
    }
}

/// The part of a proxy that a policy selects: an inbound, a listener of a builtin gateway, or a
/// whole delegated gateway.
#[derive(Clone, Copy, Debug)]
pub struct Attachment<'a> {
    /// The proxy.
    pub proxy: ProxyAttributes<'a>,
    /// The tags of the inbound or delegated gateway, or the merged tags of the listener.
    pub tags: &'a Tags,
    /// The name and port of an inbound.
    pub inbound: Option<(&'a str, u32)>,
}

impl<'a> Attachment<'a> {
    /// Returns the inbounds of a Dataplane that is not a builtin gateway, in document order,
    /// followed by its delegated gateway.
    pub fn of_sidecar(
        identity: &'a ResourceIdentity,
        zone: &'a str,
        networking: &'a Networking,
    ) -> Vec<Self> {
        let role = match networking.gateway {
            Some(_) => ProxyRole::DelegatedGateway,
            None => ProxyRole::Sidecar,
        };
        let proxy = ProxyAttributes {
            identity,
            zone,
            role,
        };
        let inbounds = networking.inbound.iter().map(|inbound| Self {
            proxy,
            tags: &inbound.tags,
            inbound: Some((&inbound.name, inbound.port)),
        });
        let gateway = networking.gateway.iter().map(|gateway| Self {
            proxy,
            tags: &gateway.tags,
            inbound: None,
        });
        inbounds.chain(gateway).collect()
    }
}

impl TargetRefPolicy {
    /// Returns whether the policy's zone and namespace allow it to apply to the proxy.
    pub fn reaches(&self, proxy: &ProxyAttributes<'_>) -> bool {
        match self.role {
            PolicyRole::Producer => true,
            PolicyRole::System => self.is_visible_in(proxy.zone),
            PolicyRole::Consumer | PolicyRole::WorkloadOwner => {
                let namespace = proxy.namespace();
                // The proxies of a Gateway can run on a host that its namespace does not own.
                let is_pod = proxy.identity.namespace() == namespace
                    && proxy
                        .identity
                        .labels
                        .get(crate::meta::label::CLUSTER)
                        .is_some();
                namespace.is_some_and(|namespace| self.is_local_to(namespace, proxy.zone))
                    && (is_pod || !self.is_only_for_pods)
            }
        }
    }

    /// Returns whether the policy was written in `namespace`, either in `zone` or at the global
    /// control plane.
    pub(super) fn is_local_to(&self, namespace: &str, zone: &str) -> bool {
        self.identity.namespace() == Some(namespace) && self.is_in_zone(zone)
    }

    /// Returns whether the policy was not written in another zone than `zone`.
    pub fn is_visible_in(&self, zone: &str) -> bool {
        self.origin != PolicyOrigin::Zone || self.is_in_zone(zone)
    }

    fn is_in_zone(&self, zone: &str) -> bool {
        self.identity
            .zone()
            .is_none_or(|policy_zone| policy_zone == zone)
    }

    /// Returns whether the policy selects `attachment`. A policy that targets a MeshHTTPRoute
    /// selects nothing by itself; see [`PolicyTable::selects`](super::PolicyTable::selects).
    /// One for a [single listener](Self::listener_name) selects the whole Gateway.
    pub fn selects(&self, attachment: &Attachment<'_>) -> bool {
        let target = &self.target;
        let proxy = &attachment.proxy;
        let tags = attachment.tags;
        let has_tags = || match_rank(&target.tags, tags).is_some();
        let is_selected = match (target.kind, proxy.role) {
            (TargetKind::Mesh | TargetKind::MeshSubset, ProxyRole::Sidecar) => {
                target.allows(TargetProxyType::Sidecar) && has_tags()
            }
            (TargetKind::Mesh | TargetKind::MeshSubset, _) => {
                target.allows(TargetProxyType::Gateway) && has_tags()
            }
            (TargetKind::MeshService | TargetKind::MeshServiceSubset, _) => {
                tags.get(SERVICE) == Some(&target.name) && has_tags()
            }
            (TargetKind::MeshGateway, ProxyRole::BuiltinGateway(name)) => {
                target.name == name && has_tags()
            }
            (TargetKind::MeshGateway, ProxyRole::ApiGateway(gateway)) => {
                target.name.rsplit_once('.') == Some((&*gateway.name, &*gateway.namespace))
                    && has_tags()
            }
            (TargetKind::Gateway, ProxyRole::ApiGateway(gateway)) => {
                (&*target.name, &*target.namespace) == (&*gateway.name, &*gateway.namespace)
            }
            (TargetKind::Service, ProxyRole::Sidecar | ProxyRole::DelegatedGateway) => tags
                .get(SERVICE)
                .is_some_and(|tag| target.selects_service_tag(tag)),
            (TargetKind::Dataplane, ProxyRole::Sidecar | ProxyRole::DelegatedGateway) => {
                self.selects_dataplane(attachment)
            }
            _ => false,
        };
        is_selected && self.reaches(proxy)
    }

    fn selects_dataplane(&self, attachment: &Attachment<'_>) -> bool {
        let target = &self.target;
        let proxy = &attachment.proxy;
        let section = &*target.section_name;
        let is_any =
            target.name.is_empty() && target.namespace.is_empty() && target.labels.is_empty();
        let is_section = |(name, port): (&str, u32)| match name {
            "" => section.parse() == Ok(port),
            name => section == name,
        };
        (is_any
            || proxy
                .identity
                .is_referenced(target, &self.identity, proxy.zone))
            && (section.is_empty() || attachment.inbound.is_none_or(is_section))
    }
}
