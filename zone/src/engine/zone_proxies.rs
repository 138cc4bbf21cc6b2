//! Proxies that belong to the zone and to no mesh: ingresses, and egresses, which have a certificate in each mesh that wants one.

use std::collections::BTreeSet;

use torii_mesh::ProxyId;
use torii_render::{PerProxyRenderer, Rendered, render_egress, render_ingress};
use torii_store::View;

use super::Engine;
use super::render::{RenderedProxy, identity};

impl Engine {
    /// Renders the configuration of an ingress or egress; none when this is neither.
    pub(super) fn render_zone_proxy(&self, id: &ProxyId, state: &View) -> Option<RenderedProxy> {
        let ingress = self.index.ingress(id);
        let tunnel = self.tunnel.as_ref().map(|identity| &*identity.proxy);
        let ingress = ingress.map(|view| render_ingress(&view, tunnel));
        Some(RenderedProxy {
            id: id.clone(),
            idle: false,
            rendered: ingress.or_else(|| self.egress(id, state))?,
            renderer: PerProxyRenderer::default(),
        })
    }

    fn egress(&self, id: &ProxyId, state: &View) -> Option<Rendered> {
        let view = self.index.egress(id)?;
        let identities = view.meshes.iter().filter_map(|mesh| {
            let mesh = &mesh.own.mesh.name;
            let issued = self
                .certificates
                .identity(state, &ProxyId::egresses_in(mesh))?;
            Some((mesh.clone(), identity(&issued)))
        });
        Some(render_egress(&view, &identities.collect()))
    }

    /// The proxies that need configuration because these certificates are due. That of a proxy that is away is forgotten: it
    /// gets another one when it comes back.
    pub(super) fn concerned(&self, due: Vec<ProxyId>) -> BTreeSet<ProxyId> {
        let mut concerned = BTreeSet::new();
        for id in due {
            let users = if is_shared(&id) {
                self.index.egresses().cloned().collect()
            } else {
                vec![id.clone()]
            };
            let mut here = users.into_iter().filter(|user| self.slots.wanted(user));
            match here.next() {
                Some(first) => concerned.extend(here.chain([first])),
                None => self.certificates.forget(&id),
            }
        }
        concerned
    }

    /// Forgets the certificates of the egresses when the last one is gone: nobody needs them.
    pub(super) fn forget_egresses(&self, gone: &BTreeSet<ProxyId>) {
        if gone.iter().any(ProxyId::is_egress) && self.index.egresses().next().is_none() {
            let known = self.certificates.proxies();
            for id in known.iter().filter(|id| is_shared(id)) {
                self.certificates.forget(id);
            }
        }
    }
}

/// Whether a certificate is that of all egresses in a mesh.
fn is_shared(id: &ProxyId) -> bool {
    *id == ProxyId::egresses_in(&id.mesh)
}
