//! Tests which xDS resources of a sidecar are rebuilt when one of its many services changes.

use std::sync::Arc;

use torii_index::{Index, ProxyId};
use torii_pipeline::SidecarRenderer;
use torii_render::{DataplaneFeatures, DnsMode, Rendered, TypeUrl, XdsResource};

use crate::support::{self, changes};

/// The proxy `kong`, its upstream services with one instance each, and its renderer.
struct Client {
    index: Index,
    renderer: SidecarRenderer,
}

impl Client {
    /// Creates a client that reaches `count` services through outbound ports.
    fn with_ports(count: usize) -> Self {
        let outbounds = (0..count).map(|i| {
            let port = 10_000 + i;
            format!("  - {{port: {port}, tags: {{kuma.io/service: s-{i}}}}}\n")
        });
        let client = format!(
            "type: Dataplane\nname: kong\nnetworking:\n  address: 10.0.0.1\n  \
             gateway: {{type: DELEGATED, tags: {{kuma.io/service: kong}}}}\n  outbound:\n{}",
            outbounds.collect::<String>()
        );
        Self::new(client, count)
    }

    /// Creates a client that reaches `count` services through hostnames.
    fn with_hostnames(count: usize) -> Self {
        let client = "type: Dataplane\nname: kong\nnetworking:\n  address: 10.0.0.1\n  gateway: {type: DELEGATED, tags: \
                      {kuma.io/service: kong}}\n  transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001}\n";
        Self::new(client.to_owned(), count)
    }

    fn new(client: String, count: usize) -> Self {
        let instances = (0..count).map(|i| instance(i, 80, "http"));
        let documents: Vec<String> = [client].into_iter().chain(instances).collect();
        let mut fixture = Self {
            index: Index::new("").with_placeholders(),
            renderer: SidecarRenderer::default(),
        };
        fixture.apply(&documents.join("\n---\n"));
        fixture
    }

    fn apply(&mut self, documents: &str) {
        let (all, _) = support::parse_resources(documents);
        self.index.apply(changes(&all));
    }

    /// Renders the proxy's configuration.
    fn render(&mut self) -> Rendered {
        let id = ProxyId {
            mesh: "default".to_owned(),
            name: "kong".to_owned(),
        };
        let view = self.index.sidecar(&id).unwrap();
        let features = DataplaneFeatures {
            dns: Some(DnsMode::Port(15_053)),
            ..DataplaneFeatures::default()
        };
        self.renderer.render(view, None, features)
    }
}

fn instance(service: usize, port: u16, protocol: &str) -> String {
    format!(
        "type: Dataplane\nname: d-{service}\nnetworking: {{address: 10.0.0.2, inbound: [{{port: {port}, \
         tags: {{kuma.io/service: s-{service}, kuma.io/protocol: {protocol}}}}}]}}\n"
    )
}

/// Returns the resources of `after` that are not shared by pointer with `before`.
fn rebuilt(before: &Rendered, after: &Rendered) -> Vec<(TypeUrl, String)> {
    let is_shared = |type_url, resource: &Arc<XdsResource>| {
        let before = before.resources.get(type_url, &resource.name);
        before.is_some_and(|before| Arc::ptr_eq(before, resource))
    };
    let changed = after
        .resources
        .iter()
        .filter(|(type_url, resource)| !is_shared(*type_url, resource));
    changed
        .map(|(type_url, resource)| (type_url, resource.name.clone()))
        .collect()
}

#[test]
fn service_change_rebuilds_only_its_resources() {
    let mut client = Client::with_ports(8);
    let before = client.render();
    client.apply(&instance(7, 81, "http"));
    let moved = client.render();
    let endpoints = moved.resources.of_type(TypeUrl::Endpoint).last().unwrap();
    let assignment = (TypeUrl::Endpoint, endpoints.name.clone());
    assert!(endpoints.name.starts_with("s-7"), "{endpoints:?}");
    assert_eq!(rebuilt(&before, &moved), [assignment]);

    // After the switch from HTTP to TCP, the listener uses an extension config instead of a route
    // configuration.
    client.apply(&instance(7, 81, "tcp"));
    let tcp = client.render();
    let types: Vec<_> = rebuilt(&moved, &tcp)
        .into_iter()
        .map(|(type_url, _)| type_url)
        .collect();
    let expected = [
        TypeUrl::Cluster,
        TypeUrl::Endpoint,
        TypeUrl::Listener,
        TypeUrl::ExtensionConfig,
    ];
    assert_eq!(types, expected);
    assert_eq!(tcp.resources.of_type(TypeUrl::Route).len(), 7);
}

/// The collector's cluster exists only while an outbound is traced.
#[test]
fn tracing_cluster_is_added_with_first_traced_outbound() {
    let mut client = Client::with_ports(1);
    client.apply(
        "type: Mesh\nname: default\ntracing: {defaultBackend: z, backends: [{name: z, type: zipkin, conf: {url: \
         'http://10.0.0.9:9411/s'}}]}\n\n---\ntype: TrafficTrace\nname: t\nselectors: [{match: {kuma.io/service: '*'}}]\n",
    );
    for (protocol, traced) in [("tcp", false), ("http", true), ("tcp", false)] {
        client.apply(&instance(0, 80, protocol));
        let rendered = client.render();
        let collector = rendered.resources.get(TypeUrl::Cluster, "tracing:z");
        assert_eq!(collector.is_some(), traced, "{protocol}");
    }
}

#[test]
fn new_hostname_rebuilds_only_its_resources_and_dns_table() {
    let mut client = Client::with_hostnames(8);
    // Give every service a second hostname that routes to the same cluster.
    client.apply(
        "type: VirtualOutbound\nname: v\nselectors: [{match: {kuma.io/service: '*'}}]\nconf: {host: '{{.s}}.x', port: '80', \
         parameters: [{name: s, tagKey: kuma.io/service}]}\n",
    );
    let before = client.render();
    client.apply(&instance(8, 80, "http"));
    let added = client.render();
    let new = rebuilt(&before, &added);
    let count_of = |expected_type| {
        new.iter()
            .filter(|(type_url, _)| *type_url == expected_type)
            .count()
    };
    let count = [
        TypeUrl::Cluster,
        TypeUrl::Endpoint,
        TypeUrl::Listener,
        TypeUrl::Route,
    ];
    // Two listeners with their route configurations, and the DNS table listener with its inline
    // routes.
    assert_eq!(count.map(count_of), [1, 1, 3, 2], "{new:?}");
    let key = torii_resource::ResourceKey::of::<torii_resource::kinds::Dataplane>("default", "d-8");
    client.index.apply([(key, None)]);
    let removed = client.render();
    assert_eq!(removed.resources, before.resources);
    let rebuilt_again = rebuilt(&added, &removed);
    assert!(rebuilt_again.len() <= 2, "{rebuilt_again:?}");
}

/// A TrafficRoute sends two services to a third, and both are removed in the same batch.
#[test]
fn shared_cluster_survives_removal_of_other_hostnames() {
    let mut client = Client::with_hostnames(8);
    client.apply(
        "type: TrafficRoute\nname: r\nsources: [{match: {kuma.io/service: '*'}}]\ndestinations: [{match: {kuma.io/service: s-6}}, \
         {match: {kuma.io/service: s-7}}]\nconf: {destination: {kuma.io/service: s-0}}\n",
    );
    client.render();
    let removals = ["d-6", "d-7"].map(|name| {
        let key =
            torii_resource::ResourceKey::of::<torii_resource::kinds::Dataplane>("default", name);
        (key, None)
    });
    client.index.apply(removals);
    let rendered = client.render();
    assert!(rendered.resources.get(TypeUrl::Cluster, "s-0").is_some());
    client.renderer = SidecarRenderer::default();
    assert_eq!(rendered.resources, client.render().resources);
}
