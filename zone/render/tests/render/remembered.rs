//! Parts that a changed service makes anew for a proxy beside an application that knows others, too.

use std::sync::Arc;

use torii_mesh::{Index, ProxyId};
use torii_render::{DataplaneFeatures, DnsMode, Rendered, SidecarRenderer, TypeUrl, XdsResource};

use crate::support::{self, changes};

/// The proxy `kong`, which knows this many services with an instance each, and its renderer.
struct Client {
    index: Index,
    renderer: SidecarRenderer,
}

impl Client {
    /// Makes a client that knows them by ports.
    fn of(many: usize) -> Self {
        let outbounds = (0..many).map(|i| {
            let port = 10_000 + i;
            format!("  - {{port: {port}, tags: {{kuma.io/service: s-{i}}}}}\n")
        });
        let client = format!(
            "type: Dataplane\nname: kong\nnetworking:\n  address: 10.0.0.1\n  \
             gateway: {{type: DELEGATED, tags: {{kuma.io/service: kong}}}}\n  outbound:\n{}",
            outbounds.collect::<String>()
        );
        Self::with(client, many)
    }

    /// Makes a client that knows them by names.
    fn of_names(many: usize) -> Self {
        let client = "type: Dataplane\nname: kong\nnetworking:\n  address: 10.0.0.1\n  gateway: {type: DELEGATED, tags: \
                      {kuma.io/service: kong}}\n  transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001}\n";
        Self::with(client.to_owned(), many)
    }

    fn with(client: String, many: usize) -> Self {
        let instances = (0..many).map(|i| instance(i, 80, "http"));
        let documents: Vec<String> = [client].into_iter().chain(instances).collect();
        let mut one = Self {
            index: Index::new("").with_placeholders(),
            renderer: SidecarRenderer::default(),
        };
        one.apply(&documents.join("\n---\n"));
        one
    }

    fn apply(&mut self, documents: &str) {
        let (all, _) = support::resources(documents);
        self.index.apply(changes(&all));
    }

    /// Renders what the proxy gets.
    fn render(&mut self) -> Rendered {
        let id = ProxyId {
            mesh: "default".to_owned(),
            name: "kong".to_owned(),
        };
        let view = self.index.sidecar(&id).unwrap();
        let program = DataplaneFeatures {
            resolver: Some(DnsMode::Port(15_053)),
            ..DataplaneFeatures::default()
        };
        self.renderer.render(view, None, program)
    }
}

fn instance(service: usize, port: u16, protocol: &str) -> String {
    format!(
        "type: Dataplane\nname: d-{service}\nnetworking: {{address: 10.0.0.2, inbound: [{{port: {port}, \
         tags: {{kuma.io/service: s-{service}, kuma.io/protocol: {protocol}}}}}]}}\n"
    )
}

/// The parts of `after` that are not the very same ones as before.
fn made(before: &Rendered, after: &Rendered) -> Vec<(TypeUrl, String)> {
    let is_known = |of, part: &Arc<XdsResource>| {
        let before = before.parts.get(of, &part.name);
        before.is_some_and(|before| Arc::ptr_eq(before, part))
    };
    let all = after.parts.iter();
    let made = all.filter(|(of, part)| !is_known(*of, part));
    made.map(|(of, part)| (of, part.name.clone())).collect()
}

#[test]
fn a_changed_service_makes_only_its_own_parts_anew() {
    let mut client = Client::of(8);
    let before = client.render();
    client.apply(&instance(7, 81, "http"));
    let moved = client.render();
    let name = moved.parts.of_type(TypeUrl::Endpoint).last().unwrap();
    let assignment = (TypeUrl::Endpoint, name.name.clone());
    assert!(name.name.starts_with("s-7"), "{name:?}");
    assert_eq!(made(&before, &moved), [assignment]);

    // Bytes in the place of requests: the listener asks for its destination, and for no routes any more.
    client.apply(&instance(7, 81, "tcp"));
    let bytes = client.render();
    let types: Vec<_> = made(&moved, &bytes).into_iter().map(|(of, _)| of).collect();
    let expected = [
        TypeUrl::Cluster,
        TypeUrl::Endpoint,
        TypeUrl::Listener,
        TypeUrl::ExtensionConfig,
    ];
    assert_eq!(types, expected);
    assert_eq!(bytes.parts.of_type(TypeUrl::Route).len(), 7);
}

/// Beside the parts of the outbound there is one more then.
#[test]
fn the_first_requests_that_are_traced_bring_the_collector() {
    let mut client = Client::of(1);
    client.apply(
        "type: Mesh\nname: default\ntracing: {defaultBackend: z, backends: [{name: z, type: zipkin, conf: {url: \
         'http://10.0.0.9:9411/s'}}]}\n\n---\ntype: TrafficTrace\nname: t\nselectors: [{match: {kuma.io/service: '*'}}]\n",
    );
    for (protocol, traced) in [("tcp", false), ("http", true), ("tcp", false)] {
        client.apply(&instance(0, 80, protocol));
        let rendered = client.render();
        let collector = rendered.parts.get(TypeUrl::Cluster, "tracing:z");
        assert_eq!(collector.is_some(), traced, "{protocol}");
    }
}

#[test]
fn a_new_name_makes_only_its_own_parts_and_the_list_of_names_anew() {
    let mut client = Client::of_names(8);
    // Every service has a second name, which leads to the same cluster.
    client.apply(
        "type: VirtualOutbound\nname: v\nselectors: [{match: {kuma.io/service: '*'}}]\nconf: {host: '{{.s}}.x', port: '80', \
         parameters: [{name: s, tagKey: kuma.io/service}]}\n",
    );
    let before = client.render();
    client.apply(&instance(8, 80, "http"));
    let with = client.render();
    let new = made(&before, &with);
    let of = |wanted| new.iter().filter(|(of, _)| *of == wanted).count();
    let count = [
        TypeUrl::Cluster,
        TypeUrl::Endpoint,
        TypeUrl::Listener,
        TypeUrl::Route,
    ];
    // Two listeners with their routes, and the one that tells names with its own inside.
    assert_eq!(count.map(of), [1, 1, 3, 2], "{new:?}");
    let key = torii_resource::ResourceKey::of::<torii_resource::kinds::Dataplane>("default", "d-8");
    client.index.apply([(key, None)]);
    let without = client.render();
    assert_eq!(without.parts, before.parts);
    let again = made(&with, &without);
    assert!(again.len() <= 2, "{again:?}");
}

/// A TrafficRoute leads two services to a third one, and both go at once.
#[test]
fn names_that_go_together_leave_the_cluster_that_another_one_leads_to() {
    let mut client = Client::of_names(8);
    client.apply(
        "type: TrafficRoute\nname: r\nsources: [{match: {kuma.io/service: '*'}}]\ndestinations: [{match: {kuma.io/service: s-6}}, \
         {match: {kuma.io/service: s-7}}]\nconf: {destination: {kuma.io/service: s-0}}\n",
    );
    client.render();
    let gone = ["d-6", "d-7"].map(|name| {
        let key =
            torii_resource::ResourceKey::of::<torii_resource::kinds::Dataplane>("default", name);
        (key, None)
    });
    client.index.apply(gone);
    let rendered = client.render();
    assert!(rendered.parts.get(TypeUrl::Cluster, "s-0").is_some());
    client.renderer = SidecarRenderer::default();
    assert_eq!(rendered.parts, client.render().parts);
}
