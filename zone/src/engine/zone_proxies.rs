//! Renders ingresses and egresses, which belong to no mesh. Egresses share one certificate per
//! mesh.

use std::collections::BTreeSet;

use tokio::time::Instant;

use torii_index::{AffectedProxies, ProxyId};
use torii_pipeline::{PerProxyRenderer, render_egress, render_ingress, reuse_zone_proxy_port};
use torii_render::PortReuse;
use torii_store::View;

use super::Engine;
use super::render::{RenderedProxy, to_proxy_identity};

impl Engine {
    /// Renders an ingress or egress. Returns `None` for any other proxy.
    pub(super) fn render_zone_proxy(
        &mut self,
        id: &ProxyId,
        store_view: &View,
    ) -> Option<RenderedProxy> {
        if !id.is_zone_proxy() {
            return None;
        }
        let features = self
            .snapshots
            .take_render_input(id)
            .unwrap_or_default()
            .features;
        let (mut rendered, proxy) = if let Some(mut view) = self.index.ingress(id) {
            for candidate in self
                .candidate_indexes()
                .filter_map(|index| index.ingress(id))
            {
                view.add_destinations(&candidate);
            }
            self.ingress_subsets
                .extend_ingress(&mut view, Instant::now());
            let tunnel = self.tunnel.as_ref().map(|identity| &*identity.proxy);
            (render_ingress(&view, tunnel), view.proxy.clone())
        } else {
            let mut view = self.index.egress(id)?;
            let ended = self.ended.iter().map(|(_, index)| index);
            for candidate in self
                .candidate_indexes()
                .chain(ended)
                .filter_map(|index| index.egress(id))
            {
                view.add_destinations(candidate);
            }
            self.egress_subsets.extend_egress(&mut view, Instant::now());
            let identities = view.meshes.iter().filter_map(|mesh| {
                let mesh = &mesh.sidecar.mesh.name;
                let issued = self
                    .certificates
                    .identity(store_view, &ProxyId::egresses_in(mesh))?;
                Some((mesh.clone(), to_proxy_identity(&issued)))
            });
            let system_ca = features.system_ca.as_deref();
            (
                render_egress(&view, &identities.collect(), system_ca),
                view.proxy.clone(),
            )
        };
        if features.port_reuse == PortReuse::All {
            reuse_zone_proxy_port(&proxy, &mut rendered.resources);
        }
        Some(RenderedProxy {
            gateway: None,
            id: id.clone(),
            rendered,
            renderer: PerProxyRenderer::default(),
        })
    }

    /// Returns when [`Self::expire_destinations`] next has work.
    pub(super) fn next_destination_expiry(&self) -> Option<Instant> {
        let expiries = [
            self.ingress_subsets.next_expiry(),
            self.egress_subsets.next_expiry(),
            self.retired_offers.next_expiry(),
            self.ended.front().map(|(expiry, _)| *expiry),
        ];
        expiries.into_iter().flatten().min()
    }

    /// Removes what no route has used for a while from the ingresses, egresses and failover ports.
    pub(super) async fn expire_destinations(&mut self) {
        self.ingress_subsets.expire(Instant::now());
        self.egress_subsets.expire(Instant::now());
        self.ended.retain(|(expiry, _)| *expiry > Instant::now());
        let mut affected = AffectedProxies::default();
        self.share_offers(&mut affected);
        let connected = self.snapshots.connected_proxies().into_iter();
        affected
            .sidecars
            .extend(connected.filter(ProxyId::is_zone_proxy));
        let progress = self.progress.borrow().clone();
        self.process_affected(affected, progress).await;
    }

    /// Returns the connected proxies to render for these due certificates. Certificates of
    /// disconnected proxies are dropped and reissued on reconnect.
    pub(super) fn affected_by_renewal(&self, due: Vec<ProxyId>) -> BTreeSet<ProxyId> {
        let mut affected = BTreeSet::new();
        for id in due {
            let users = if is_shared_egress_id(&id) {
                self.index.egresses().cloned().collect()
            } else {
                vec![id.clone()]
            };
            let mut connected = users
                .into_iter()
                .filter(|user| self.snapshots.is_connected(user));
            match connected.next() {
                Some(first) => affected.extend(connected.chain([first])),
                None => self.certificates.forget(&id),
            }
        }
        affected
    }

    /// Drops the shared egress certificates when the last egress is removed.
    pub(super) fn drop_egress_certificates(&self, removed: &BTreeSet<ProxyId>) {
        if removed.iter().any(ProxyId::is_egress) && self.index.egresses().next().is_none() {
            let issued = self.certificates.proxies();
            for id in issued.iter().filter(|id| is_shared_egress_id(id)) {
                self.certificates.forget(id);
            }
        }
    }
}

/// Returns whether `id` names the certificate shared by all egresses in a mesh.
fn is_shared_egress_id(id: &ProxyId) -> bool {
    *id == ProxyId::egresses_in(&id.mesh)
}
