//! Writes the resources of a row in one API, and renders them in one form.

use std::cell::OnceCell;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use rcgen::SanType;
use serde_json::{Map, Value, json};

use torii_render::{TypeUrl, XdsSnapshot};

use super::table::{Backend, Given, Route};
use crate::gateway_api_updates;
use crate::support::{bootstrap, problem_lines, resources_as_json};
use crate::traffic::network::Network;
use crate::traffic::table_forms::{self, Api, Form, HOSTNAMES};
use crate::traffic::{gateway, instance};

/// The certificate of all HTTPS listeners, and its key, as PEM.
#[derive(Clone)]
pub(super) struct TestCertificate {
    chain: String,
    key: String,
}

impl TestCertificate {
    pub(super) fn issue(network: &Network) -> Self {
        let names = ["exact.test", "*.wildcard.test", "other.example"]
            .map(str::to_owned)
            .into_iter()
            .chain(table_forms::further_hosts())
            .map(|name| SanType::DnsName(name.try_into().unwrap()));
        let (certificate, key) = network.issue(names.collect());
        Self {
            chain: certificate.pem(),
            key: key.serialize_pem(),
        }
    }
}

/// A rendered gateway.
pub(super) struct Scenario {
    input: Input,
    resources: XdsSnapshot,
    config: OnceCell<Value>,
    /// The errors, the warnings and the messages of route conditions.
    pub(super) reports: Vec<String>,
}

impl Scenario {
    /// Renders a gateway. Its ports and the name of its backend differ from those of other `number`s.
    pub(super) fn new(
        network: &Network,
        certificate: &TestCertificate,
        api: Api,
        form: Form,
        number: u16,
        given: &Given,
    ) -> Self {
        let input = Input {
            certificate: certificate.clone(),
            api,
            form,
            number,
            given: given.clone(),
        };
        Self::render(network, input)
    }

    fn render(network: &Network, input: Input) -> Self {
        let zone = network.zone("east", &[&input.documents()]);
        let rendered = table_forms::render(&zone, input.form);
        let mut reports = problem_lines(&[rendered.errors, rendered.notes].concat());
        for (key, status) in zone.gateway_api_statuses() {
            let conditions = status.parents.iter().flat_map(|parent| &parent.conditions);
            for condition in conditions.filter(|condition| !condition.message.is_empty()) {
                let kind = &condition.r#type;
                let status = condition.status;
                reports.push(format!("{key}: {kind}={status:?}: {}", condition.message));
            }
        }
        Self {
            input,
            resources: rendered.resources,
            config: OnceCell::new(),
            reports,
        }
    }

    pub(super) fn bootstrap(&self) -> Value {
        let config = bootstrap(&self.resources);
        table_forms::assert_form(&config, self.input.form);
        config
    }

    /// Returns the resources as JSON. Unlike a bootstrap, they can include the filters of TCP listeners.
    pub(super) fn config(&self) -> &Value {
        self.config.get_or_init(|| {
            let types = [
                TypeUrl::Listener,
                TypeUrl::ExtensionConfig,
                TypeUrl::Route,
                TypeUrl::Cluster,
                TypeUrl::Endpoint,
            ];
            Value::from_iter(types.map(|type_url| resources_as_json(&self.resources, type_url)))
        })
    }

    /// Returns whether the listeners are the same without the row's routes and resources.
    pub(super) fn has_same_listeners(&self, network: &Network) -> bool {
        let mut input = self.input.clone();
        input.given.routes.clear();
        input.given.resources.clear();
        let listeners = |scenario: &Self| resources_as_json(&scenario.resources, TypeUrl::Listener);
        listeners(self) == listeners(&Self::render(network, input))
    }

    pub(super) fn is_secure(&self) -> bool {
        self.input.given.https
    }

    /// Returns the port of a listener that has the protocol of `main`.
    pub(super) fn port(&self, listener: &str) -> u16 {
        self.input.port(listener, self.is_secure())
    }

    pub(super) fn app_port(&self) -> u16 {
        self.input.app_port()
    }
}

#[derive(Clone)]
struct Input {
    certificate: TestCertificate,
    api: Api,
    form: Form,
    number: u16,
    given: Given,
}

impl Input {
    fn port(&self, listener: &str, is_secure: bool) -> u16 {
        let first = match listener {
            _ if is_secure => 11_000,
            "main" => 12_000,
            _ => 13_000,
        };
        first + self.number
    }

    fn app_port(&self) -> u16 {
        14_000 + self.number
    }

    fn documents(&self) -> String {
        let app = format!("app{}", self.number);
        let mut documents = self.gateway();
        documents.push(instance(
            "app",
            "$APP",
            self.app_port(),
            "kuma.io/zone: east",
        ));
        if self.api == Api::HTTPRoute {
            documents.push(gateway_api_updates::service(&app, &["$APP_PORT"]));
        }
        let action = self.action(&Route::default());
        documents.extend(self.api.routes(self.form, Some("main"), &action));
        for (index, route) in self.given.routes.iter().enumerate() {
            documents.push(self.route(&format!("route-{index}"), route));
        }
        for (index, fields) in self.given.resources.iter().enumerate() {
            documents.push(resource(&format!("resource-{index}"), fields.clone()));
        }
        let (service, name) = match self.api {
            Api::MeshGatewayRoute | Api::MeshHTTPRoute => ("gw", "gw"),
            Api::HTTPRoute => ("edge_ns_gateway", "edge.ns"),
        };
        let target = match self.api {
            Api::MeshGatewayRoute | Api::MeshHTTPRoute => r#"{"kind":"MeshGateway","name":"gw"}"#,
            Api::HTTPRoute => r#"{"kind":"Gateway","name":"edge"}"#,
        };
        documents
            .join("\n---\n")
            .replace(r#""$EDGE_TARGET""#, target)
            .replace("$ROUTE_KIND", &format!("{:?}", self.api))
            .replace("$APP_PORT", &self.app_port().to_string())
            .replace("$APP_NAME", &app)
            .replace("$APP", &format!("{app}_ns_svc_80"))
            .replace("$GATEWAY", service)
            .replace("$NAME", name)
    }

    /// Returns the gateway, its proxy and its certificate.
    fn gateway(&self) -> Vec<String> {
        let protocol = if self.given.https { "HTTPS" } else { "HTTP" };
        let main = self.listener("main", json!({"protocol": protocol}));
        let other = self.given.listener.clone();
        let other = other.map(|fields| self.listener("other", fields.into()));
        let listeners = [main]
            .into_iter()
            .chain(other)
            .collect::<Vec<_>>()
            .join(", ");
        let TestCertificate { chain, key } = &self.certificate;
        let (gateway, secret) = match self.api {
            Api::MeshGatewayRoute | Api::MeshHTTPRoute => {
                let data = BASE64_STANDARD.encode(format!("{chain}{key}"));
                let secret = format!("type: Secret\nname: cert\ndata: {data}");
                (gateway(&listeners), secret)
            }
            Api::HTTPRoute => (
                gateway_api_updates::gateway(&format!("listeners: [{listeners}]")),
                gateway_api_updates::secret("cert", chain, key),
            ),
        };
        let needs_secret = listeners.contains("HTTPS");
        let secret = needs_secret.then_some(secret);
        [gateway].into_iter().chain(secret).collect()
    }

    fn listener(&self, name: &str, mut fields: Value) -> String {
        let is_secure = fields["protocol"] == "HTTPS";
        fields["port"] = self.port(name, is_secure).into();
        let tls = if self.api == Api::HTTPRoute {
            fields["name"] = name.into();
            json!({"certificateRefs": [{"name": "cert"}]})
        } else {
            fields["tags"] = json!({"listener": name});
            json!({"mode": "TERMINATE", "certificates": [{"secret": "cert"}]})
        };
        if is_secure {
            fields["tls"] = tls;
        }
        fields.to_string()
    }

    fn route(&self, name: &str, route: &Route) -> String {
        let listener = Some(if route.on_other { "other" } else { "main" });
        let action = self.action(route);
        let other = self.given.listener.as_ref().filter(|_| route.on_other);
        if other.is_some_and(|other| other["protocol"] == "TCP") && route.prefix.is_none() {
            let (kind, body) = match self.api {
                Api::MeshGatewayRoute => (
                    "MeshGatewayRoute",
                    format!("tcp: {{rules: [{{{action}}}]}}"),
                ),
                Api::MeshHTTPRoute => (
                    "MeshTCPRoute",
                    format!("rules: [{{default: {{{action}}}}}]"),
                ),
                Api::HTTPRoute => ("TCPRoute", format!("rules: [{{{action}}}]")),
            };
            return self.api.attach(kind, name, listener, &body);
        }
        let hostnames = route.hostnames.as_ref().map_or_else(
            || HOSTNAMES.to_owned(),
            |names| {
                let quoted: Vec<_> = names.iter().map(|name| format!("'{name}'")).collect();
                quoted.join(", ")
            },
        );
        let prefix = route.prefix.as_deref().unwrap_or("/own").to_owned();
        self.api
            .route(name, listener, &hostnames, &[prefix], &action)
    }

    /// Returns the fields of a rule that hold its backends and filters.
    fn action(&self, route: &Route) -> String {
        let default = [Backend::default()];
        let backends: Value = route
            .backends
            .as_deref()
            .unwrap_or(&default)
            .iter()
            .map(|backend| self.backend(backend))
            .collect();
        let own_filters = route.filters.get(&self.api);
        let (field, filters) = match self.api {
            Api::MeshGatewayRoute => ("backends", own_filters),
            _ => (
                "backendRefs",
                own_filters.or_else(|| route.filters.get(&Api::HTTPRoute)),
            ),
        };
        match filters {
            Some(filters) => format!("{field}: {backends}, filters: {filters}"),
            None => format!("{field}: {backends}"),
        }
    }

    fn backend(&self, backend: &Backend) -> Value {
        let service = backend.service.as_deref().unwrap_or("$APP");
        let mut fields = match (self.api, &backend.kubernetes, &backend.service) {
            (Api::MeshGatewayRoute, ..) => json!({"destination": {"kuma.io/service": service}}),
            (Api::MeshHTTPRoute, ..) => json!({"kind": "MeshService", "name": service}),
            (Api::HTTPRoute, Some(name), _) => json!({"name": name, "port": 80}),
            (Api::HTTPRoute, None, None) => {
                json!({"name": format!("app{}", self.number), "port": 80})
            }
            (Api::HTTPRoute, None, Some(_)) => {
                json!({"group": "kuma.io", "kind": "MeshService", "name": service})
            }
        };
        if let Some(weight) = backend.weight {
            fields["weight"] = weight.into();
        }
        fields
    }
}

/// Completes one of [`Given::resources`], and returns it as a document.
fn resource(name: &str, mut fields: Map<String, Value>) -> String {
    let kind = fields.remove("type").unwrap();
    let kind = torii_resource::registry::by_name(kind.as_str().unwrap()).unwrap();
    let route = json!({"kind": "$ROUTE_KIND", "name": "route-0"});
    for (field, target) in [("on_gateway", json!("$EDGE_TARGET")), ("on_route", route)] {
        if let Some(mut spec) = fields.remove(field) {
            spec["targetRefs"] = json!([target]);
            fields.insert("spec".to_owned(), spec);
            fields.insert("name".to_owned(), format!("{name}.ns").into());
        }
    }
    fields.entry("name").or_insert_with(|| name.into());
    if let Some(conf) = fields.remove("to") {
        let spec = json!({
            "targetRef": {"kind": "MeshGateway", "name": "$NAME"},
            "to": [{"targetRef": {"kind": "Mesh"}, "default": conf}],
        });
        fields.insert("spec".to_owned(), spec);
    }
    if kind.policy.is_some() && !fields.contains_key("selectors") {
        for (field, service) in [("sources", "$GATEWAY"), ("destinations", "$APP")] {
            let selectors = json!([{"match": {"kuma.io/service": service}}]);
            fields.entry(field).or_insert(selectors);
        }
    }
    let lines = fields
        .iter()
        .map(|(key, value)| format!("\n{key}: {value}"));
    format!("type: {}{}", kind.descriptor.name, String::from_iter(lines))
}
