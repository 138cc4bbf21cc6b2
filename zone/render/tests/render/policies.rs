//! Each kind of policies in the registry is rendered wherever it says that it governs something, or says why not: shown
//! with its example in `deploy/examples/policies`. A new kind needs no line here.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use torii_mesh::{Index, ProxyId};
use torii_render::{
    DataplaneFeatures, Rendered, XdsResourceError, XdsSnapshot, render_gateway, render_sidecar,
};
use torii_resource::policy::AttachmentPoint;
use torii_resource::registry::KINDS;
use torii_resource::{Resource, ResourceKey, Stamp, defaults};

use crate::support::{changes, lines, resources};

/// Proxies of the service that examples are for, and what they need. Nobody may reach anything, unless a policy says so.
const SITE: &str = "type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
logging: {backends: [{name: file, type: file, conf: {path: /tmp/log}}]}
tracing: {backends: [{name: zipkin, type: zipkin, conf: {url: 'http://192.0.2.9:9411/api/v2/spans'}}]}
---
type: TrafficPermission
name: nobody
sources: [{match: {kuma.io/service: nobody}}]
destinations: [{match: {kuma.io/service: '*'}}]
---
type: Dataplane
name: gateway
networking: {address: 127.0.0.1, gateway: {type: BUILTIN, tags: {kuma.io/service: edge-gateway, version: v1}}}
---
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge-gateway}}]
conf: {listeners: [{port: 8080, protocol: HTTP}]}
---
type: MeshGatewayRoute
name: all
selectors: [{match: {kuma.io/service: edge-gateway}}]
conf: {http: {rules: [{matches: [{path: {match: PREFIX, value: /}}], backends: [{destination: {kuma.io/service: backend}}]}]}}
---
type: Dataplane
name: client
networking:
  address: 127.0.0.2
  gateway: {type: DELEGATED, tags: {kuma.io/service: edge-gateway, version: v1}}
  outbound: [{port: 80, tags: {kuma.io/service: backend}}]
---
type: Dataplane
name: redirected
networking:
  address: 127.0.0.5
  gateway: {type: DELEGATED, tags: {kuma.io/service: edge-gateway, version: v1}}
  transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001}
---
type: Dataplane
name: server
networking: {address: 127.0.0.3, inbound: [{port: 80, tags: {kuma.io/service: edge-gateway, version: v1, kuma.io/protocol: http}}]}";

/// The service that they use: in the mesh, outside of it, and outside where everybody may reach it.
const BACKENDS: [&str; 3] = [
    "type: Dataplane
name: backend
networking: {address: 127.0.0.4, inbound: [{port: 80, tags: {kuma.io/service: backend, kuma.io/protocol: http}}]}",
    "type: ExternalService
name: backend
tags: {kuma.io/service: backend, kuma.io/protocol: http}
networking: {address: '192.0.2.1:80'}",
    "type: ExternalService
name: backend
tags: {kuma.io/service: backend, kuma.io/protocol: http}
networking: {address: '192.0.2.1:80'}
---
type: TrafficPermission
name: everybody
sources: [{match: {kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: '*'}}]",
];

/// The proxies on which a policy that governs this shows.
fn proxies(side: AttachmentPoint) -> &'static [&'static str] {
    match side {
        AttachmentPoint::Listener | AttachmentPoint::Gateway => &["gateway"],
        AttachmentPoint::Sidecar => &["server", "backend"],
        AttachmentPoint::Client => &["client", "redirected"],
        AttachmentPoint::External => &["gateway", "client", "redirected"],
    }
}

fn id(name: &str) -> ProxyId {
    ProxyId {
        mesh: "default".to_owned(),
        name: name.to_owned(),
    }
}

fn site(backend: &str) -> Index {
    let (all, unknown) = resources(&[SITE, backend].join("\n---\n"));
    assert!(unknown.is_empty(), "{unknown:?}");
    let mut index = Index::new("").with_placeholders();
    index.apply(changes(&all));
    index
}

fn rendered(index: &Index, name: &str) -> Option<Rendered> {
    let gateway = index.view(&id(name)).map(|view| render_gateway(&view));
    let sidecar = || {
        Some(render_sidecar(
            &index.sidecar(&id(name))?,
            None,
            &DataplaneFeatures::default(),
        ))
    };
    gateway.or_else(sidecar)
}

/// Whether what is rendered says anything about a resource.
fn speaks_of(rendered: &Rendered, key: &ResourceKey) -> bool {
    let mut faults = rendered.errors.iter().chain(&rendered.notes);
    faults.any(|fault: &XdsResourceError| fault.resource == *key)
}

/// The names of the proxies that a policy changes, or that say why not.
fn concerned(backend: &str, policy: &Arc<Resource>) -> BTreeSet<&'static str> {
    let mut index = site(backend);
    let all = ["gateway", "client", "redirected", "server", "backend"];
    let before: BTreeMap<&str, XdsSnapshot> = all
        .into_iter()
        .filter_map(|name| Some((name, rendered(&index, name)?.parts)))
        .collect();
    let touched = index.apply([(policy.key.clone(), Some(policy.clone()))]);
    let concerned = before.into_iter().filter(|(name, before)| {
        let after = rendered(&index, name).unwrap();
        let concerned = after.parts != *before || speaks_of(&after, &policy.key);
        let told = touched.proxies.contains(&id(name)) || touched.sidecars.contains(&id(name));
        assert!(
            told || !concerned,
            "{name} is not told of {}, which concerns it",
            policy.key
        );
        concerned
    });
    concerned.map(|(name, _)| name).collect()
}

/// The example of each kind.
fn examples() -> BTreeMap<String, Arc<Resource>> {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../deploy/examples/policies");
    let files = std::fs::read_dir(folder).unwrap();
    let examples = files.flat_map(|file| {
        let text = std::fs::read_to_string(file.unwrap().path()).unwrap();
        resources(&text).0
    });
    examples
        .map(|one| {
            // The youngest: it wins against those that are there.
            let created = Stamp {
                revision: torii_resource::Revision(1000),
                ..one.created
            };
            let one = Resource {
                created,
                ..Resource::clone(&one)
            };
            (one.key.kind.to_string(), Arc::new(one))
        })
        .collect()
}

#[test]
fn every_kind_of_policies_is_rendered_where_it_governs_or_says_why_not() {
    let examples = examples();
    for kind in KINDS {
        let name = kind.descriptor.name;
        let Some(policy) = kind.policy else { continue };
        let example = examples
            .get(name)
            .unwrap_or_else(|| panic!("{name} has no example in deploy/examples/policies"));
        let mut found = BTreeSet::new();
        for backend in BACKENDS {
            found.extend(concerned(backend, example));
        }
        assert!(!policy.governs.is_empty(), "{name} governs nothing");
        for side in policy.governs {
            assert!(
                proxies(*side).iter().any(|proxy| found.contains(proxy)),
                "{name} says that it governs {side:?}, but no generator looks at it there: its example changes only {found:?}"
            );
        }
    }
}

#[test]
fn every_kind_of_policies_that_is_only_carried_says_so() {
    for kind in KINDS.iter().filter(|kind| kind.is_carried_policy()) {
        let policy = Resource {
            key: ResourceKey::new(kind.descriptor.name, "default", "one"),
            labels: [].into(),
            spec: "{}".into(),
            created: Stamp::default(),
            modified: Stamp::default(),
        };
        let mut index = site(BACKENDS[0]);
        index.apply([(policy.key.clone(), Some(Arc::new(policy)))]);
        let reasons: Vec<_> = index.problems().map(|problem| problem.reason).collect();
        assert_eq!(reasons.len(), 1, "{}", kind.descriptor.name);
        assert!(reasons[0].contains("does not apply"), "{reasons:?}");
    }
}

#[test]
fn metrics_that_no_proxy_offers_are_noted() {
    let mut index = site(BACKENDS[0]);
    let mesh = "type: Mesh\nname: default\nmetrics: {enabledBackend: p, backends: [{name: p, type: prometheus}]}";
    index.apply(changes(&resources(mesh).0));
    let noted = lines(&rendered(&index, "gateway").unwrap().notes);
    let is_it = |line: &String| line.contains("metrics.backends") && line.contains("no effect");
    assert!(noted.iter().any(is_it), "{noted:#?}");
}

#[test]
fn a_policy_that_does_nothing_on_gateways_is_noted_unless_the_mesh_came_with_it() {
    let mut index = site(BACKENDS[0]);
    let put = |index: &mut Index, yaml: &str| {
        let (all, _) = resources(yaml);
        index.apply(changes(&all));
    };
    let notes = |index: &Index| lines(&rendered(index, "gateway").unwrap().notes);
    let clean = notes(&index);
    for (key, spec) in defaults::default_policies("default", &[]) {
        let resource = Resource {
            key: key.clone(),
            labels: [].into(),
            spec,
            created: Stamp::default(),
            modified: Stamp::default(),
        };
        index.apply([(key, Some(Arc::new(resource)))]);
    }
    assert_eq!(notes(&index), clean);

    let to_all = "sources: [{match: {kuma.io/service: '*'}}]\ndestinations: [{match: {kuma.io/service: '*'}}]";
    put(
        &mut index,
        &format!("type: TrafficRoute\nname: split\n{to_all}\nconf: {{}}"),
    );
    put(
        &mut index,
        &format!("type: TrafficLog\nname: log\n{to_all}\nconf: {{backend: none}}"),
    );
    put(
        &mut index,
        "type: TrafficTrace\nname: trace\nselectors: [{match: {kuma.io/service: '*'}}]",
    );
    let noted = notes(&index);
    for (policy, reason) in [
        ("TrafficLog default/log", "nothing is logged"),
        (
            "TrafficRoute default/split",
            "no effect on builtin gateways",
        ),
        ("TrafficTrace default/trace", "nothing is traced"),
    ] {
        let mut lines = noted.iter().filter(|line| line.contains(policy));
        assert!(
            lines.any(|line| line.contains(reason)),
            "{policy}: {noted:#?}"
        );
    }
    let backends = "type: Mesh\nname: default\nlogging: {backends: [{name: none, type: file, conf: {path: /tmp/log}}]}\n\
                    tracing: {defaultBackend: zipkin, backends: [{name: zipkin, type: zipkin, conf: {url: 'http://192.0.2.9:9411/'}}]}";
    put(&mut index, backends);
    let noted = notes(&index);
    assert!(
        !noted.iter().any(|line| line.contains("no such backend")),
        "{noted:#?}"
    );
}
