//! Serves the same routes in each form of route table (decision 011).

use torii_mesh::{Index, ProxyId};
use torii_pipeline::{GroupRenderer, PerProxyInput, PerProxyRenderer};
use torii_render::{EcdsRouteTables, RouteTrees, ScopedRouteTables};

use super::network::Network;
use super::{instance, to_service};
use crate::gateway_api_updates;

/// The hosts to send requests to. With scoped routes, Envoy finds a route for only the first one
/// without the fallback filter.
pub(super) const HOSTS: [&str; 4] = ["exact.test", "EXACT.test", "other.test", "OTHER.test"];

/// How Envoy gets a route table.
#[derive(Clone, Copy, Debug)]
pub(super) struct Form {
    pub(super) scoped: bool,
    pub(super) tree: bool,
}

pub(super) const FORMS: [Form; 4] = [
    Form {
        scoped: false,
        tree: false,
    },
    Form {
        scoped: true,
        tree: false,
    },
    Form {
        scoped: false,
        tree: true,
    },
    Form {
        scoped: true,
        tree: true,
    },
];

/// Returns the hostnames and the number of rules of each route. There are enough hosts for scoped
/// routes, and each of [`HOSTS`] has enough routes for a matcher tree.
fn routes() -> [(String, usize); 3] {
    let many: Vec<_> = (0..50).map(|n| format!("h{n}.test")).collect();
    [
        (many.join(", "), 1),
        ("exact.test".to_owned(), 100),
        (String::new(), 100),
    ]
}

/// Returns a MeshGateway with the prefixes `/0` to `/99`, whose backend is on port 7000. `listener`
/// has further fields of its listener.
pub(super) fn mesh_gateway(listener: &str) -> String {
    let mut documents = vec![
        super::gateway(&format!("{{port: 8080, protocol: HTTP, {listener}}}")),
        instance("app", "app", 7000, ""),
    ];
    for (index, (hostnames, count)) in routes().into_iter().enumerate() {
        let matches: Vec<_> = (0..count)
            .map(|n| format!("{{path: {{match: PREFIX, value: /{n}}}}}"))
            .collect();
        documents.push(format!(
            "type: MeshGatewayRoute\nname: r{index}\nselectors: [{{match: {{kuma.io/service: gw}}}}]
conf: {{http: {{hostnames: [{hostnames}], rules: [{{matches: [{}], {}}}]}}}}",
            matches.join(", "),
            to_service("app")
        ));
    }
    documents.join("\n---\n")
}

/// Like [`mesh_gateway`], for a Gateway of the Gateway API whose rules have these filters.
pub(super) fn api_gateway(filters: &str) -> String {
    let mut documents = vec![
        gateway_api_updates::gateway("listeners: [{name: http, port: 8080, protocol: HTTP}]"),
        gateway_api_updates::service("app", &["7000"]),
    ];
    for (index, (hostnames, count)) in routes().into_iter().enumerate() {
        let matches: Vec<_> = (0..count)
            .map(|n| format!("{{path: {{type: PathPrefix, value: /{n}}}}}"))
            .collect();
        // A rule may have at most 64 matches.
        let rules: Vec<_> = matches.chunks(50).map(|matches| {
            let matches = matches.join(", ");
            format!("{{matches: [{matches}], filters: [{filters}], backendRefs: [{{name: app, port: 80}}]}}")
        }).collect();
        documents.push(format!(
            "type: HTTPRoute\nname: r{index}.ns\nspec: {{parentRefs: [{{name: edge}}], hostnames: [{hostnames}], rules: [{}]}}",
            rules.join(", ")
        ));
    }
    documents.join("\n---\n")
}

/// Starts the gateway `gw` as a zone would configure it, but only with the conversions of `form`.
pub(super) fn start(network: &mut Network, zone: &Index, form: Form) {
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: "gw".to_owned(),
    };
    let view = zone.view(&id).unwrap();
    let mut group = if form.scoped {
        GroupRenderer::with_host_tables()
    } else {
        GroupRenderer::default()
    };
    let shared = group.render(&view.group);
    let mut renderer = PerProxyRenderer::default();
    let rendered = renderer.render(&shared, &PerProxyInput::new(view.proxy));
    assert!(rendered.errors.is_empty(), "{:?}", rendered.errors);
    let mut sent = renderer.convert_to_ecds(
        &shared,
        &rendered.resources,
        &mut EcdsRouteTables::default(),
    );
    if form.scoped {
        sent = renderer.convert_to_scoped_routes(&sent, &mut ScopedRouteTables::default());
    }
    if form.tree {
        sent = RouteTrees::default().convert(&sent);
    }
    let config = network.with_identity(&sent, "default", "gw");
    let text = config.to_string();
    assert_eq!(text.contains("scopedRoutes"), form.scoped, "{form:?}");
    // One for the exact host and one for the wildcard.
    let trees = text.matches("matcherTree").count();
    assert_eq!(trees, if form.tree { 2 } else { 0 }, "{form:?}");
    network.run(config);
}
