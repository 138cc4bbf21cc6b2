//! Serves the same routes in each form of route table (decision 011), and checks that the forms
//! answer requests alike.

use torii_index::{Index, ProxyId};
use torii_pipeline::{GroupRenderer, PerProxyInput, PerProxyRenderer};
use torii_render::{EcdsRouteTables, RouteTrees, ScopedRouteTables};

use super::app::App;
use super::network::Network;
use super::{instance, to_service};
use crate::gateway_api_updates;

/// The hosts to send requests to. With scoped routes, Envoy finds a route for only the first one
/// without the fallback filter.
pub(super) const HOSTS: [&str; 4] = [
    "exact.test",
    "EXACT.test",
    "a.wildcard.test",
    "A.wildcard.test",
];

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
        ("'*.wildcard.test'".to_owned(), 100),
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

/// Calls `check` with each host of both kinds of gateway in each form.
fn for_each_form(others: &[&str], check: impl Fn(&Network, &App, &str)) {
    for (kind, gateway) in [
        ("MeshGateway", mesh_gateway("")),
        ("Gateway", api_gateway("")),
    ] {
        for form in FORMS {
            println!("{kind}, {form:?}");
            let mut network = Network::new();
            let app = App::start(network.address(7000));
            let zone = network.zone("", &[&[&*gateway], others].concat());
            start(&mut network, &zone, form);
            for host in
                HOSTS
                    .into_iter()
                    .chain(["exact.test.", "exact.test:8080", "a.wildcard.test."])
            {
                check(&network, &app, &format!("host: {host}"));
            }
        }
    }
}

/// The requests of `docs/reference/defaults.md`.
#[test]
#[ignore = "needs Envoy"]
fn defaults_for_requests_apply_in_every_form() {
    let upgrade = "connection: upgrade";
    let cases: [(&str, &[&str], u16); 16] = [
        ("GET /1", &[], 200),
        ("GET /none", &[], 404),
        ("GET /1", &[upgrade, "upgrade: foo"], 403),
        ("POST /1", &[upgrade, "upgrade: SPDY/3.1"], 403),
        ("GET /1", &[upgrade, "upgrade: websocket, foo"], 403),
        ("GET /1", &[upgrade, "upgrade: WebSocket"], 200),
        ("GET /1", &[upgrade, "upgrade: h2c"], 200),
        ("GET /1", &[upgrade, "upgrade: TLS/1.2"], 200),
        ("GET /1", &["upgrade: foo"], 200),
        ("GET //none/../1", &[], 200),
        ("GET /1%2Fa", &[], 307),
        ("GET /1", &["a_b: c"], 400),
        ("LIST /1", &[], 400),
        ("OPTIONS *", &[], 404),
        ("CONNECT exact.test:80", &[], 404),
        (
            "GET /1",
            &["x-envoy-max-retries: 9", "x-torii-table: a"],
            200,
        ),
    ];
    for_each_form(&[], |network, app, host| {
        let websockets = app.count("upgrade: WebSocket");
        for (request, headers, expected) in cases {
            let status = network.status(8080, request, &[&[host], headers].concat());
            assert_eq!(status, expected, "{request}, {host}, {headers:?}");
        }
        assert_eq!(app.count("upgrade: WebSocket"), websockets + 1, "{host}");
        assert_eq!(app.count("upgrade: "), websockets + 1, "{host}");
        assert_eq!(app.count("x-envoy-max-retries"), 0);
    });
}

#[test]
#[ignore = "needs Envoy"]
fn upgrades_of_template_apply_in_every_form() {
    let template = "type: ProxyTemplate
name: upgrades
selectors: [{match: {kuma.io/service: '*'}}]
conf:
  imports: [gateway-proxy]
  modifications:
  - networkFilter:
      operation: patch
      match: {name: envoy.filters.network.http_connection_manager}
      value: |
        name: envoy.filters.network.http_connection_manager
        typedConfig:
          '@type': type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          upgradeConfigs: [{upgradeType: SPDY/3.1}, {upgradeType: \"it's\"}, {upgradeType: disabled, enabled: false}]";
    for_each_form(&[template], |network, _, host| {
        for (protocol, expected) in [
            ("spdy/3.1", 200),
            ("it's", 200),
            ("websocket", 200),
            ("disabled", 403),
            ("foo", 403),
        ] {
            let headers = [host, "connection: upgrade", &format!("upgrade: {protocol}")];
            assert_eq!(
                network.status(8080, "GET /1", &headers),
                expected,
                "{headers:?}"
            );
        }
    });
}
