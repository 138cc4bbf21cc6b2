//! Serves the same routes in each form of route table (decision 011), and checks that the forms
//! answer requests alike.

use serde::Deserialize;
use serde_json::Value;

use torii_index::{Index, ProxyId};
use torii_pipeline::{GroupRenderer, PerProxyInput, PerProxyRenderer, TableForms};
use torii_render::slot::SlotFilters;
use torii_render::{PathSplit, Rendered};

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

/// Further spellings of [`HOSTS`].
pub(super) const SPELLINGS: [&str; 3] = ["exact.test.", "exact.test:8080", "a.wildcard.test."];

/// The hostnames of a route for [`HOSTS`].
pub(super) const HOSTNAMES: &str = "exact.test, '*.wildcard.test'";

/// How Envoy gets a route table.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Form {
    pub(super) scoped: bool,
    pub(super) tree: bool,
    /// Whether each prefix has its own table (decision 044).
    pub(super) by_path: bool,
}

const PLAIN: Form = Form {
    scoped: false,
    tree: false,
    by_path: false,
};

const TREE: Form = Form {
    tree: true,
    ..PLAIN
};

const PER_HOST: Form = Form {
    scoped: true,
    ..PLAIN
};

const PER_PREFIX: Form = Form {
    by_path: true,
    ..PER_HOST
};

pub(super) const FORMS: [Form; 5] = [PLAIN, PER_HOST, TREE, LARGEST, PER_PREFIX];

impl Form {
    /// Returns the form that the line `# form:` of a golden input names.
    pub(crate) fn named(name: &str) -> Self {
        match name {
            "plain" => PLAIN,
            "tree" => TREE,
            "per-host" => PER_HOST,
            "per-prefix" => PER_PREFIX,
            other => panic!("unknown form {other}: use plain, tree, per-host or per-prefix"),
        }
    }
}

/// The form whose routes suffice for all others.
const LARGEST: Form = Form {
    scoped: true,
    tree: true,
    ..PLAIN
};

/// A kind of route for HTTP.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[allow(clippy::enum_variant_names, reason = "these are the names of kinds")]
pub(super) enum Api {
    MeshGatewayRoute,
    MeshHTTPRoute,
    HTTPRoute,
}

impl Api {
    pub(super) const ALL: [Self; 3] =
        [Self::MeshGatewayRoute, Self::MeshHTTPRoute, Self::HTTPRoute];

    /// Returns a route for some path prefixes. It attaches to all listeners, or to the one that has
    /// `listener` as its name or as its tag `listener`. `action` has the filters and backends.
    pub(super) fn route(
        self,
        name: &str,
        listener: Option<&str>,
        hostnames: &str,
        prefixes: &[String],
        action: &str,
    ) -> String {
        let path_type = match self {
            Self::MeshGatewayRoute => "match: PREFIX",
            Self::MeshHTTPRoute | Self::HTTPRoute => "type: PathPrefix",
        };
        // A rule of an HTTPRoute may have at most 64 matches.
        let rules = prefixes
            .chunks(50)
            .map(|prefixes| {
                let matches: Vec<_> = prefixes
                    .iter()
                    .map(|prefix| format!("{{path: {{{path_type}, value: '{prefix}'}}}}"))
                    .collect();
                let matches = matches.join(", ");
                match self {
                    Self::MeshHTTPRoute => {
                        format!("{{matches: [{matches}], default: {{{action}}}}}")
                    }
                    _ => format!("{{matches: [{matches}], {action}}}"),
                }
            })
            .collect::<Vec<_>>()
            .join(", ");
        let body = format!("hostnames: [{hostnames}], rules: [{rules}]");
        match self {
            Self::MeshGatewayRoute => self.attach(
                "MeshGatewayRoute",
                name,
                listener,
                &format!("http: {{{body}}}"),
            ),
            Self::MeshHTTPRoute => self.attach("MeshHTTPRoute", name, listener, &body),
            Self::HTTPRoute => self.attach("HTTPRoute", name, listener, &body),
        }
    }

    /// Returns a route of any `kind` that attaches as this API's routes do.
    pub(super) fn attach(
        self,
        kind: &str,
        name: &str,
        listener: Option<&str>,
        body: &str,
    ) -> String {
        let field = |key| listener.map_or_else(String::new, |name| format!("{key}: {name}"));
        let tag = field("listener");
        let section = field("sectionName");
        match self {
            Self::MeshGatewayRoute => format!(
                "type: {kind}\nname: {name}\nselectors: [{{match: {{kuma.io/service: gw, {tag}}}}}]\nconf: {{{body}}}"
            ),
            Self::MeshHTTPRoute => format!(
                "type: {kind}\nname: {name}
spec: {{targetRef: {{kind: MeshGateway, name: gw, tags: {{{tag}}}}}, to: [{{targetRef: {{kind: Mesh}}, {body}}}]}}"
            ),
            Self::HTTPRoute => format!(
                "type: {kind}\nname: {name}.ns\nspec: {{parentRefs: [{{name: edge, {section}}}], {body}}}"
            ),
        }
    }

    /// Returns routes for the prefixes `/0` to `/9` of [`HOSTS`], and as many further hosts and
    /// prefixes as `form` needs.
    pub(super) fn routes(self, form: Form, listener: Option<&str>, action: &str) -> Vec<String> {
        let count = if form.tree { 100 } else { 10 };
        let prefixes: Vec<_> = (0..count).map(|n| format!("/{n}")).collect();
        let mut routes = vec![self.route("paths", listener, HOSTNAMES, &prefixes, action)];
        if form.scoped && !form.by_path {
            let hostnames: Vec<_> = further_hosts().collect();
            routes.push(self.route(
                "hosts",
                listener,
                &hostnames.join(", "),
                &prefixes[..1],
                action,
            ));
        }
        routes
    }
}

/// Returns enough hosts for scoped routes.
pub(super) fn further_hosts() -> impl Iterator<Item = String> {
    (0..50).map(|n| format!("h{n}.test"))
}

/// Returns a MeshGateway that can have every form, with [`Api::routes`] to a backend on port 7000.
/// `listener` has further fields of its listener.
pub(super) fn mesh_gateway(listener: &str) -> String {
    let mut documents = vec![
        super::gateway(&format!("{{port: 8080, protocol: HTTP, {listener}}}")),
        instance("app", "app", 7000, ""),
    ];
    documents.extend(Api::MeshGatewayRoute.routes(LARGEST, None, &to_service("app")));
    documents.join("\n---\n")
}

/// Like [`mesh_gateway`], for a Gateway of the Gateway API whose rules have these filters.
pub(super) fn api_gateway(filters: &str) -> String {
    let mut documents = vec![
        gateway_api_updates::gateway("listeners: [{name: http, port: 8080, protocol: HTTP}]"),
        gateway_api_updates::service("app", &["7000"]),
    ];
    let action = format!("filters: [{filters}], backendRefs: [{{name: app, port: 80}}]");
    documents.extend(Api::HTTPRoute.routes(LARGEST, None, &action));
    documents.join("\n---\n")
}

/// Renders the gateway `gw` as a zone would, but only with the conversions of `form`.
pub(crate) fn render(zone: &Index, form: Form) -> Rendered {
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
    let input = PerProxyInput {
        system_ca: Some("/etc/ssl/certs/ca-certificates.crt".into()),
        ..PerProxyInput::new(view.proxy)
    };
    let mut rendered = renderer.render(&shared, &input);
    let limits = if form.by_path {
        PathSplit {
            host_routes: 10,
            table_routes: 1,
        }
    } else {
        PathSplit::default()
    };
    let mut forms = TableForms::new(form.scoped.then_some(limits), form.tree);
    rendered.resources = renderer.encode(&shared, &rendered.resources, &mut forms);
    for (type_url, resource) in rendered.resources.iter() {
        assert_eq!(
            resource.filters,
            SlotFilters::decode(type_url, &resource.body),
            "{resource:?}"
        );
    }
    rendered
}

/// Asserts that the bootstrap of a gateway with [`Api::routes`] has this form.
pub(super) fn assert_form(config: &Value, form: Form) {
    let text = config.to_string();
    assert_eq!(text.contains("scopedRoutes"), form.scoped, "{form:?}");
    assert_eq!(text.contains("local keys"), form.by_path, "{form:?}");
    // One for the exact host and one for the wildcard. The chain of trusted proxies has copies.
    let copies = 1 + text.matches("directSourcePrefixRanges").count();
    let trees = text.matches("matcherTree").count();
    assert_eq!(trees, if form.tree { 2 * copies } else { 0 }, "{form:?}");
}

/// Starts the gateway `gw` in this form.
pub(super) fn start(network: &mut Network, zone: &Index, form: Form) {
    let rendered = render(zone, form);
    assert!(rendered.errors.is_empty(), "{:?}", rendered.errors);
    let config = network.with_identity(&rendered.resources, "default", "gw");
    assert_form(&config, form);
    network.run(config);
}

/// Calls `check` with each host of both kinds of gateway in each form.
fn for_each_form(others: &[&str], check: impl Fn(&Network, &str)) {
    for (kind, gateway) in [
        ("MeshGateway", mesh_gateway("")),
        ("Gateway", api_gateway("")),
    ] {
        for form in FORMS {
            println!("{kind}, {form:?}");
            let mut network = Network::new();
            App::start(network.address(7000));
            let zone = network.zone("", &[&[&*gateway], others].concat());
            start(&mut network, &zone, form);
            for host in HOSTS.into_iter().chain(SPELLINGS) {
                check(&network, &format!("host: {host}"));
            }
        }
    }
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
          upgradeConfigs: [{upgradeType: IRC/6.9}, {upgradeType: \"it's\"}, {upgradeType: disabled, enabled: false}]";
    for_each_form(&[template], |network, host| {
        for (protocol, expected) in [
            ("irc/6.9", 200),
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
