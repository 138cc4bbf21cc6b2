//! Collects the inputs for explaining an outbound request.

use std::net::IpAddr;
use std::sync::Arc;

use torii_api_types::explain::{CrossMeshTrace, OutboundQuery};
use torii_index::{Gateway, Index, ProxyId, SidecarView, UnresolvedReason};
use torii_resource::hostname::{covers, normalize, specificity};
use torii_resource::kinds::{TrafficPermission, ZoneEgress, ZoneIngress};
use torii_resource::policy::AnyPolicy;
use torii_resource::tags::{ANY, SERVICE, Tags, ZONE};
use torii_resource::{Kind as _, ResourceKey};

/// Error returned when an [`OutboundQuery`] does not refer to a sidecar.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OutboundQueryError {
    /// The proxy is a builtin gateway.
    #[error("{0} is a builtin gateway, not a sidecar; use --proxy {0}")]
    Gateway(ProxyId),
    /// The proxy is a zone ingress or egress, where no request starts.
    #[error(
        "{0} only forwards the connections of other proxies: explain the request from its client, or list this proxy's routes with `torii translate -f FILE --ir --proxy {0}`"
    )]
    ZoneProxy(ProxyId),
    /// The proxy does not exist.
    #[error("Dataplane {0} not found. Run `torii get dataplanes` to list Dataplanes")]
    NotFound(ProxyId),
}

/// All inputs needed to explain an outbound request.
#[derive(Clone, Debug)]
pub struct OutboundContext {
    /// The renderer's view of the sidecar.
    pub view: SidecarView,
    /// Why the sidecar cannot resolve the hostname, if a resource requests that hostname.
    pub unresolved: Option<UnresolvedReason>,
    /// The address of the hostname if it is that of a Kubernetes Service or pod.
    pub kubernetes_address: Option<IpAddr>,
    /// What decides whether the sidecars of the mesh accept the proxy.
    pub(super) access: torii_index::BackendAccess,
    /// The MeshGateways of the meshes that the sidecar's outbounds refer to.
    gateways: Vec<Arc<Gateway>>,
    /// The policies of those meshes.
    gateway_policies: Vec<Arc<dyn AnyPolicy>>,
}

impl OutboundContext {
    /// Collects the inputs for `query` from `index`.
    ///
    /// # Errors
    /// Returns an error if the proxy does not exist or is not a sidecar.
    pub fn new(index: &Index, query: &OutboundQuery) -> Result<Self, OutboundQueryError> {
        let id = ProxyId {
            mesh: query.mesh.clone(),
            name: query.proxy.clone(),
        };
        let Some(view) = index.sidecar(&id) else {
            let zone_proxy = [ZoneIngress::DESCRIPTOR.name, ZoneEgress::DESCRIPTOR.name]
                .into_iter()
                .filter_map(|kind| ProxyId::from_key(&ResourceKey::new(kind, "", &id.name)))
                .find(|zone_proxy| {
                    index.ingress(zone_proxy).is_some() || index.egress(zone_proxy).is_some()
                });
            return Err(match (index.view(&id), zone_proxy) {
                (Some(_), _) => OutboundQueryError::Gateway(id),
                (None, Some(zone_proxy)) => OutboundQueryError::ZoneProxy(zone_proxy),
                (None, None) => OutboundQueryError::NotFound(id),
            });
        };
        let meshes = view.outbound.iter().flat_map(|view| view.cross_mesh.keys());
        let gateways = meshes.clone().flat_map(|mesh| index.mesh_gateways(mesh));
        let policies = meshes.flat_map(|mesh| index.policies(mesh));
        Ok(Self {
            access: index.backend_access(&id.mesh),
            gateways: gateways.cloned().collect(),
            gateway_policies: policies.cloned().collect(),
            unresolved: index.unresolved_reason(&id, &hostname(query)),
            kubernetes_address: index.kubernetes_address(&view.proxy, &hostname(query)),
            view,
        })
    }

    /// Returns the first cross-mesh listener of `mesh` that has the service of `destination`, and
    /// no other value for its other tags. The rest may be tags of the gateway's proxies.
    pub(super) fn cross_mesh_listener(
        &self,
        mesh: &str,
        zone: &str,
        destination: &Tags,
    ) -> Option<CrossMeshTrace> {
        let gateways = self.gateways.iter().filter(|item| item.key.mesh == mesh);
        let mut selectors = gateways.flat_map(|gateway| {
            gateway
                .selectors
                .iter()
                .map(move |selector| (gateway, selector))
        });
        selectors.find_map(|(gateway, selector)| {
            let mut listeners = gateway.listeners.iter().filter(|item| item.cross_mesh);
            let listener = listeners.find(|listener| {
                destination.iter().all(|(key, value)| {
                    let mut tags = [selector, &listener.tags, &gateway.tags].into_iter();
                    let actual = tags.find_map(|tags| tags.get(key));
                    actual.map_or(key != SERVICE, |actual| actual == value || actual == ANY)
                })
            })?;
            Some(CrossMeshTrace {
                mesh: mesh.to_owned(),
                name: gateway.key.name.clone(),
                port: u16::try_from(listener.port).ok()?,
                zone: zone.to_owned(),
            })
        })
    }

    /// Returns why the listener for `host` on the port of `target` denies the sidecar, if it does.
    /// The tags of the gateway's proxies are taken from its selector.
    pub(super) fn cross_mesh_denial(&self, target: &CrossMeshTrace, host: &str) -> Option<String> {
        let gateway = self
            .gateways
            .iter()
            .find(|item| item.key.mesh == target.mesh && item.key.name == target.name)?;
        let host = normalize(host).unwrap_or_default();
        let (_, listener) = gateway
            .listeners
            .iter()
            .filter(|listener| listener.port == u32::from(target.port))
            .filter_map(|listener| Some((normalize(&listener.hostname)?, listener)))
            .filter(|(hostname, _)| covers(hostname, &host))
            .min_by(|(a, _), (b, _)| specificity(a).cmp(&specificity(b)))?;
        let layers = [gateway.selectors.first()?, &gateway.tags, &listener.tags];
        let mut tags = Tags::from([(ZONE.to_owned(), target.zone.clone())]);
        for layer in layers {
            tags.extend(layer.clone());
        }
        let permissions = self
            .gateway_policies
            .iter()
            .filter(|policy| policy.key().mesh == target.mesh)
            .filter_map(|policy| policy.downcast());
        let permission = TrafficPermission::for_cross_mesh_listener(permissions, &tags)?;
        let proxy = &self.view.proxy;
        let allowed = torii_translate::policy::permission::cross_mesh::allowed_by(permission);
        (!allowed.allows(&proxy.id.mesh, &proxy.tag_sets())).then(|| {
            format!(
                "{} has no source that is this proxy: add one with kuma.io/mesh: {}",
                permission.key, proxy.id.mesh
            )
        })
    }
}

/// Returns the query's host in lowercase and without a trailing dot.
pub(super) fn hostname(query: &OutboundQuery) -> String {
    query.host.trim_end_matches('.').to_ascii_lowercase()
}
