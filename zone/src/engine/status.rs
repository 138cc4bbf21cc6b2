//! Picture that others have of the engine: who there is, and what is wrong.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_mesh::ProxyId;
use torii_proto::torii::status::v1::Problem;
use torii_store::View;

use super::Engine;
use super::render::RenderedProxy;
use crate::engine::problems::ProblemSources;
use crate::health::endpoint_health::{DegradedService, unreached};
use crate::metrics;
use crate::storage::replica;

/// Proxies that serve or should, and what is wrong with what is served.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct EngineStatus {
    /// All builtin gateway Dataplanes, connected or not.
    pub(crate) proxies: BTreeSet<ProxyId>,
    /// Other proxies that configuration was made for, or that have registered.
    pub(crate) sidecars: BTreeSet<ProxyId>,
    /// Connected gateways that no MeshGateway selects.
    pub(crate) idle: BTreeSet<ProxyId>,
    /// Problems: what is not served as its writer may expect.
    pub(crate) problems: Vec<Problem>,
}

impl Engine {
    /// Notes what came out for these proxies; whether anything is wrong that was not, or the other way round.
    pub(super) fn note_done(&mut self, done: &[RenderedProxy]) -> bool {
        let mut news = false;
        for RenderedProxy { id, rendered, .. } in done {
            let faults = rendered.errors.iter().chain(&rendered.notes);
            news |= self.faults.put(id, faults.cloned().collect());
        }
        self.picture.send_if_modified(|picture| {
            let mut changed = false;
            for RenderedProxy { id, idle, .. } in done {
                if !picture.proxies.contains(id) && !picture.sidecars.contains(id) {
                    Arc::make_mut(picture).sidecars.insert(id.clone());
                    changed = true;
                }
                if picture.idle.contains(id) != *idle {
                    let all = &mut Arc::make_mut(picture).idle;
                    if *idle {
                        all.insert(id.clone());
                    } else {
                        all.remove(id);
                    }
                    changed = true;
                }
            }
            changed
        });
        news
    }

    /// Brings the list of what is wrong up to date, if anything in it may be `news`, or another source has some.
    pub(super) fn note_problems(&mut self, news: bool) {
        let (unreached, gone) = unreached(self.backends.dead(), &self.index);
        for endpoint in &gone {
            self.backends.forget(endpoint);
        }
        let mut authorities = self.certificates.faults(&self.store.view());
        // Without proxies of a mesh the zone needs no keys of it, and may not have them any more.
        authorities.retain(|mesh, _| self.index.has_proxies(mesh));
        let sources = ProblemSources {
            unreadable: self.index.problems().collect(),
            overshadowed: self.index.overshadowed().cloned().collect(),
            contested: self.index.contested(|id| self.slots.wanted(id)),
            authorities,
            without_mesh: self.without_mesh(),
            unreached,
        };
        if !news && sources == self.problems {
            return;
        }
        self.problems = sources;
        metrics::dead_endpoints(
            self.problems
                .unreached
                .iter()
                .map(DegradedService::dead)
                .sum(),
        );
        let problems = self.problems.list(&self.faults);
        metrics::problems(&problems);
        self.picture.send_if_modified(|picture| {
            let changed = picture.problems != problems;
            if changed {
                Arc::make_mut(picture).problems = problems;
            }
            changed
        });
    }

    /// The first connected proxy of each mesh that is not there.
    fn without_mesh(&self) -> Vec<ProxyId> {
        if !self.index.lacks_a_mesh() {
            return Vec::new();
        }
        let mut connected = self.slots.all();
        connected.retain(|id| !self.index.has_mesh_of(id));
        connected.dedup_by(|next, first| next.mesh == first.mesh);
        connected
    }

    /// Proxies beside applications that have registered are missed until they come back, also after a restart.
    pub(super) fn note_registered(&self, view: &View) {
        let registered = replica::registered(view).filter(|id| self.index.has_sidecar(id));
        let registered: BTreeSet<_> = registered.collect();
        self.picture.send_if_modified(|picture| {
            let changed = !registered.is_subset(&picture.sidecars);
            if changed {
                self.slots.note(&registered);
                Arc::make_mut(picture).sidecars.extend(registered);
            }
            changed
        });
    }

    /// Notes who there is, from the proxies that a batch touched and those that are no gateways any more.
    pub(super) fn note_proxies(&mut self, touched: &BTreeSet<ProxyId>, gone: &BTreeSet<ProxyId>) {
        let (index, slots) = (&self.index, &self.slots);
        self.picture.send_if_modified(|picture| {
            let is_sidecar = |id: &ProxyId| picture.sidecars.contains(id);
            let left = gone.iter().filter(|id| {
                picture.proxies.contains(id) || is_sidecar(id) && !index.has_sidecar(id)
            });
            let left: Vec<_> = left.collect();
            let known = |id: &&ProxyId| picture.proxies.contains(id) && !is_sidecar(id);
            let came: Vec<_> = touched.iter().filter(|id| !known(id)).collect();
            if left.is_empty() && came.is_empty() {
                return false;
            }
            // Under the lock of the picture: whoever takes the note sees who is there now.
            slots.note(left.iter().chain(&came).copied());
            let picture = Arc::make_mut(picture);
            for id in left {
                picture.proxies.remove(id);
                picture.idle.remove(id);
            }
            picture
                .sidecars
                .retain(|id| !gone.contains(id) || index.has_sidecar(id));
            for id in came {
                picture.sidecars.remove(id);
                picture.proxies.insert(id.clone());
            }
            true
        });
    }
}
