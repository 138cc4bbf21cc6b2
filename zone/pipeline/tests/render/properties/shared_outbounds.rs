//! Workloads share the rendering of their outbounds, and each still gets its own configuration.

use proptest::prelude::*;

use torii_index::{Index, ProxyId};
use torii_pipeline::{SidecarRenderer, XdsInterner, render_sidecar};
use torii_render::{DataplaneFeatures, Rendered, TypeUrl, split_sidecar_listeners};

use super::{resource, xds_resources};

const MESH: &str = "{type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}, \
    tracing: {backends: [{name: z, type: zipkin, conf: {url: 'http://10.0.0.9:9411/s'}}]}}";

/// Sidecars that each have a service of their own and reach all services.
struct Workloads {
    index: Index,
    interner: XdsInterner,
    proxies: Vec<(ProxyId, SidecarRenderer)>,
}

impl Workloads {
    fn new(count: usize) -> Self {
        let mut workloads = Self {
            index: Index::new("east").with_placeholders(),
            interner: XdsInterner::default(),
            proxies: Vec::new(),
        };
        workloads.put(MESH, true);
        for n in 0..count {
            let text = format!(
                "{{type: Dataplane, name: w{n}, labels: {{kuma.io/workload: w{n}}}, networking: {{address: 10.0.1.{n}, inbound: \
                 [{{port: 80, tags: {{kuma.io/service: w{n}, kuma.io/protocol: http, version: v{}}}}}], transparentProxying: \
                 {{redirectPortInbound: 15006, redirectPortOutbound: 15001, ipFamilyMode: IPv4}}}}}}",
                n % 2
            );
            workloads.put(&text, true);
            let id = ProxyId::from_key(&resource(&text, 1).key).unwrap();
            workloads.proxies.push((id, SidecarRenderer::default()));
        }
        workloads
    }

    fn put(&mut self, text: &str, exists: bool) {
        let resource = resource(text, 1);
        self.index
            .apply([(resource.key.clone(), exists.then_some(resource))]);
    }

    fn render(&mut self) -> Vec<Rendered> {
        let all = self.proxies.iter_mut().map(|(id, renderer)| {
            let view = self.index.sidecar(id).unwrap();
            renderer
                .with_interner(&self.interner)
                .render(view, None, DataplaneFeatures::default())
        });
        all.collect()
    }
}

fn target_ref(kind: &str, target: &str, to: &str, default: &str) -> String {
    format!(
        "{{type: {kind}, name: one, spec: {{targetRef: {target}, to: [{{targetRef: {to}, default: {default}}}]}}}}"
    )
}

fn legacy(kind: &str, name: &str, source: &str, conf: &str) -> String {
    format!(
        "{{type: {kind}, name: {name}, sources: [{{match: {source}}}], destinations: [{{match: {{kuma.io/service: '*'}}}}]{conf}}}"
    )
}

#[test]
fn mesh_wide_policy_renders_each_outbound_once_for_all_workloads() {
    const COUNT: usize = 12;
    let mut workloads = Workloads::new(COUNT);
    let any = "{kuma.io/service: '*'}";
    workloads.put(
        &legacy("Retry", "all", any, ", conf: {http: {numRetries: 2}}"),
        true,
    );
    let rendered = workloads.render();
    let listeners = rendered[0].resources.of_type(TypeUrl::Listener);
    let unshared = listeners.filter(|listener| {
        !listener.name.starts_with("outbound:") || listener.name.contains("passthrough")
    });
    let per_proxy = unshared.count();
    // Each proxy lacks the listener for its own address.
    let outbounds = rendered[0].resources.of_type(TypeUrl::Listener).len() - per_proxy;
    assert!(outbounds >= COUNT);
    let before = workloads.interner.encoded(TypeUrl::Listener);
    let mesh = "{kind: Mesh}";
    let timeout = "{http: {requestTimeout: 7s}}";
    workloads.put(&target_ref("MeshTimeout", mesh, mesh, timeout), true);
    assert_ne!(workloads.render(), rendered);
    let encoded = workloads.interner.encoded(TypeUrl::Listener) - before;
    assert!(
        encoded <= outbounds + 1 + COUNT * per_proxy,
        "{encoded} listeners for {outbounds} outbounds"
    );
}

/// Generates the resources that treat workloads differently, and some that do not.
fn document() -> impl Strategy<Value = String> {
    let sources = prop::sample::select(vec![
        "{kuma.io/service: '*'}",
        "{kuma.io/service: w0}",
        "{kuma.io/service: '*', version: v1}",
        "{kuma.io/service: '*', version: '*'}",
    ]);
    let confs = prop::sample::select(vec![
        ("Timeout", ", conf: {http: {requestTimeout: 3s}}"),
        ("Timeout", ", conf: {http: {requestTimeout: 4s}}"),
        (
            "TrafficRoute",
            ", conf: {destination: {kuma.io/service: w1}}",
        ),
        ("TrafficPermission", ""),
    ]);
    let legacy = (confs, "[ab]", sources.clone())
        .prop_map(|((kind, conf), name, source)| legacy(kind, &name, source, conf));
    let trace = ("[ab]", sources, "z|missing").prop_map(|(name, source, backend)| {
        format!("{{type: TrafficTrace, name: {name}, selectors: [{{match: {source}}}], conf: {{backend: {backend}}}}}")
    });
    let targets = prop::sample::select(vec![
        "{kind: Mesh}",
        "{kind: MeshSubset, tags: {version: v0}}",
    ]);
    let to = prop::sample::select(vec!["{kind: Mesh}", "{kind: MeshService, name: w1}"]);
    let defaults = prop::sample::select(vec![
        ("MeshTimeout", "{http: {requestTimeout: 1s}}"),
        ("MeshHealthCheck", "{http: {path: /ready}}"),
        ("MeshHealthCheck", "{tcp: {}}"),
        (
            "MeshLoadBalancingStrategy",
            "{localityAwareness: {localZone: {affinityTags: [{key: version}]}}}",
        ),
        (
            "MeshAccessLog",
            "{backends: [{type: File, file: {path: /dev/stdout}}]}",
        ),
    ]);
    let current = (defaults, targets, to)
        .prop_map(|((kind, default), target, to)| target_ref(kind, target, to, default));
    let others = prop::sample::select(vec![
        "{type: ExternalService, name: ext, tags: {kuma.io/service: ext, kuma.io/protocol: http}, networking: {address: 'ext.example:80'}}",
        "{type: Dataplane, name: extra, networking: {address: 10.0.2.1, inbound: [{port: 80, tags: {kuma.io/service: extra, kuma.io/protocol: http}}]}}",
        "{type: MeshTrace, name: one, spec: {default: {backends: [{type: Zipkin, zipkin: {url: 'http://10.0.0.9:9411/s'}}]}}}",
    ]);
    prop_oneof![5 => legacy, 1 => trace, 3 => current, 3 => others.prop_map(str::to_owned)]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn shared_outbounds_equal_those_rendered_for_each_workload(
        steps in prop::collection::vec((document(), prop::bool::weighted(0.8)), 1..8),
    ) {
        let mut workloads = Workloads::new(4);
        for (text, exists) in steps {
            workloads.put(&text, exists);
            for (rendered, (id, _)) in workloads.render().iter().zip(&workloads.proxies) {
                let view = workloads.index.sidecar(id).unwrap();
                let mut expected = render_sidecar(&view, None, &DataplaneFeatures::default());
                expected.resources = split_sidecar_listeners(&expected.resources);
                prop_assert_eq!(xds_resources(rendered), xds_resources(&expected));
                prop_assert_eq!((&rendered.errors, &rendered.notes), (&expected.errors, &expected.notes));
            }
        }
    }
}
