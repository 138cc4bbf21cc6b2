//! The rendering of a batch: what proxies of one class have in common is generated once, then completed for each.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_mesh::{GatewayGroupView, ProxyId, SidecarView};
use torii_render::tls::SecretString;
use torii_render::{
    DataplaneFeatures, EcdsRouteTables, GroupRenderer, PerProxyInput, PerProxyRenderer,
    ProxyIdentity, Rendered, ScopedRouteTables, XdsInterner,
};

use crate::metrics;

/// At most this many proxies are completed on the engine's own task; more of them go to the blocking pool.
const INLINE: usize = 4;

/// Names a class: mesh, and name of the shape.
type ClassKey = (Arc<str>, Arc<str>);

/// The memories of the classes that have connected members.
#[derive(Debug, Default)]
pub(super) struct GroupRenderers {
    known: BTreeMap<ClassKey, ClassMemory>,
    host_tables: bool,
}

/// Memory of a class.
#[derive(Debug, Default)]
struct ClassMemory {
    renderer: GroupRenderer,
    lasting: EcdsRouteTables,
    /// None when its gateways get whole tables.
    tables: Option<ScopedRouteTables>,
}

/// A builtin gateway to render.
#[derive(Debug)]
pub(super) struct GatewayJob {
    pub(super) own: PerProxyInput,
    pub(super) shape: Arc<GatewayGroupView>,
    pub(super) renderer: PerProxyRenderer,
}

/// Another proxy to render.
#[derive(Debug)]
pub(super) struct SidecarJob {
    pub(super) view: SidecarView,
    pub(super) identity: Option<Arc<ProxyIdentity>>,
    /// Data plane program, as far as the configuration depends on it.
    pub(super) program: DataplaneFeatures,
    pub(super) renderer: PerProxyRenderer,
}

/// A proxy that was rendered.
#[derive(Debug)]
pub(super) struct RenderedProxy {
    pub(super) id: ProxyId,
    /// Whether it is a gateway that no MeshGateway selects.
    pub(super) idle: bool,
    pub(super) rendered: Rendered,
    pub(super) renderer: PerProxyRenderer,
}

/// The gateways of one class.
struct ClassJob {
    key: ClassKey,
    memory: ClassMemory,
    shape: Arc<GatewayGroupView>,
    members: Vec<(PerProxyInput, PerProxyRenderer)>,
}

impl GroupRenderers {
    /// No classes yet; whether their gateways get a route table for each host.
    pub(super) fn new(host_tables: bool) -> Self {
        Self {
            known: BTreeMap::new(),
            host_tables,
        }
    }

    /// Renders gateways; on the blocking pool when they are many, so that heartbeats and streams go on meanwhile.
    pub(super) async fn render(&mut self, jobs: Vec<GatewayJob>) -> Vec<RenderedProxy> {
        let few = jobs.len() <= INLINE;
        let jobs = self.by_class(jobs);
        metrics::generated(jobs.len());
        let results = if few {
            jobs.into_iter().map(ClassJob::run).collect()
        } else {
            run_many(jobs).await
        };
        let mut all = Vec::new();
        for (key, memory, done) in results {
            self.known.insert(key, memory);
            all.extend(done);
        }
        all
    }

    /// Forgets the classes that are not among these.
    pub(super) fn retain(&mut self, live: impl Fn(&str, &str) -> bool) {
        self.known.retain(|(mesh, name), _| live(mesh, name));
    }

    fn by_class(&mut self, jobs: Vec<GatewayJob>) -> Vec<ClassJob> {
        let mut classes: BTreeMap<ClassKey, ClassJob> = BTreeMap::new();
        for job in jobs {
            let key = (job.shape.reach.mesh.name.clone(), job.shape.name.clone());
            let class = classes.entry(key).or_insert_with_key(|key| ClassJob {
                key: key.clone(),
                memory: self.known.remove(key).unwrap_or_else(|| ClassMemory {
                    tables: self.host_tables.then(ScopedRouteTables::default),
                    ..ClassMemory::default()
                }),
                shape: job.shape,
                members: Vec::new(),
            });
            class.members.push((job.own, job.renderer));
        }
        classes.into_values().collect()
    }
}

impl ClassJob {
    fn run(mut self) -> (ClassKey, ClassMemory, Vec<RenderedProxy>) {
        let shared = self.memory.renderer.render(&self.shape);
        let idle = self.shape.gateway.is_none();
        let members = self.members.into_iter();
        let ClassMemory {
            lasting, tables, ..
        } = &mut self.memory;
        let done = members.map(|(own, mut renderer)| {
            let mut rendered = renderer.render(&shared, &own);
            rendered.parts = renderer.lasting(&shared, &rendered.parts, lasting);
            if let Some(tables) = tables {
                rendered.parts = renderer.divide(&rendered.parts, tables);
            }
            RenderedProxy {
                rendered,
                id: own.proxy.id.clone(),
                idle,
                renderer,
            }
        });
        let done = done.collect();
        (self.key, self.memory, done)
    }
}

async fn run_many(jobs: Vec<ClassJob>) -> Vec<(ClassKey, ClassMemory, Vec<RenderedProxy>)> {
    let mut running = tokio::task::JoinSet::new();
    for job in jobs {
        running.spawn_blocking(move || job.run());
    }
    let mut results = Vec::new();
    while let Some(result) = running.join_next().await {
        match result {
            Ok(result) => results.push(result),
            Err(error) => {
                tracing::error!(%error, "rendering failed; the proxies concerned keep what they have")
            }
        }
    }
    results
}

impl SidecarJob {
    /// Renders the proxy's configuration.
    pub(super) fn run(self, interner: &XdsInterner) -> RenderedProxy {
        let Self {
            view,
            identity,
            program,
            mut renderer,
        } = self;
        RenderedProxy {
            id: view.proxy.id.clone(),
            idle: false,
            rendered: renderer
                .sidecar()
                .sharing(interner)
                .render(view, identity, program),
            renderer,
        }
    }
}

/// An identity as generators take it.
pub(super) fn identity(issued: &crate::pki::certificates::IssuedIdentity) -> Arc<ProxyIdentity> {
    Arc::new(ProxyIdentity {
        chain: issued.chain_pem.clone(),
        key: SecretString::new(issued.key_pem.as_str()),
    })
}

#[cfg(test)]
mod tests;
