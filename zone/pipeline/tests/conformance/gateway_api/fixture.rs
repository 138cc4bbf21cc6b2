//! Runs the Gateway `ns/edge` in the form that a zone sends to Envoy.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::LazyLock;

use serde_json::{Value, json};

use torii_api_types::explain::{GatewayRequest, RequestOutcome};
use torii_explain::explain;
use torii_index::{GatewayView, Index, ProxyId};
use torii_pipeline::{GroupRenderer, PerProxyInput, PerProxyRenderer, TableForms};
use torii_render::{Rendered, XdsSnapshot};

use crate::client::{Client, Response};
use crate::envoy::Envoy;
use crate::{echo, fixture};

/// One HTTP listener for any host.
pub(super) const HTTP: &str = "{name: http, port: 8080, protocol: HTTP}";

/// The Services `v1` to `v3` and `empty`, with port 80.
static SERVICES: LazyLock<Vec<Value>> = LazyLock::new(|| {
    let services = ["v1", "v2", "v3"]
        .map(|name| {
            (
                name,
                json!([{"address": "127.0.0.1", "port": echo::start(name)}]),
            )
        })
        .into_iter()
        .chain([("empty", json!([]))]);
    let documents = services.map(|(name, endpoints)| {
        let spec = json!({"ports": [{"port": 80, "endpoints": endpoints}]});
        json!({"type": "BackendService", "name": format!("{name}.ns"), "spec": spec})
    });
    documents.collect()
});

/// Returns a resource in the namespace `ns`. `spec` is YAML.
pub(super) fn object(kind: &str, name: &str, spec: &str) -> Value {
    let spec: Value = serde_saphyr::from_str(spec).unwrap();
    json!({"type": kind, "name": format!("{name}.ns"), "spec": spec})
}

/// Returns the Gateway with these listeners.
pub(super) fn gateway(listeners: &str) -> Value {
    let spec = format!("{{gatewayClassName: torii, listeners: [{listeners}]}}");
    object("Gateway", "edge", &spec)
}

/// Returns an HTTPRoute for all listeners of the Gateway.
pub(super) fn route(name: &str, hostnames: &str, rules: &[String]) -> Value {
    let rules = rules.join(", ");
    let spec =
        format!("{{parentRefs: [{{name: edge}}], hostnames: [{hostnames}], rules: [{rules}]}}");
    object("HTTPRoute", name, &spec)
}

/// Returns a rule that sends a path prefix to a Service.
pub(super) fn prefix(path: &str, service: &str) -> String {
    rule(
        &format!("{{path: {{type: PathPrefix, value: {path}}}}}"),
        "",
        service,
    )
}

/// Returns a rule with these matches and filters, and without backends if `service` is empty.
pub(super) fn rule(matches: &str, filters: &str, service: &str) -> String {
    let backend = match service {
        "" => String::new(),
        name => format!("{{name: {name}, port: 80}}"),
    };
    format!("{{matches: [{matches}], filters: [{filters}], backendRefs: [{backend}]}}")
}

/// Parses `[METHOD] URL`, followed by headers as `NAME=VALUE`.
pub(super) fn request(line: &str) -> GatewayRequest {
    let mut words = line.split(' ').peekable();
    let method = words.next_if(|word| !word.contains("://"));
    let mut request = GatewayRequest::get(words.next().unwrap()).unwrap();
    method.unwrap_or("GET").clone_into(&mut request.method);
    request
        .port
        .get_or_insert(if request.tls { 8443 } else { 8080 });
    for (name, value) in words.map(|word| word.split_once('=').unwrap()) {
        match name {
            "sni" => request.server_name = Some(value.to_owned()),
            _ => request.headers.push((name.to_owned(), value.to_owned())),
        }
    }
    request
}

/// A running proxy of the Gateway.
pub(super) struct ServedGateway {
    pub(super) index: Index,
    pub(super) rendered: Rendered,
    pub(super) address: Ipv4Addr,
    /// What Envoy has.
    pub(super) sent: XdsSnapshot,
    view: GatewayView,
    client: Client,
    _envoy: Envoy,
    _reservation: TcpListener,
}

impl ServedGateway {
    /// Serves the documents, which are created in this order and within one second.
    pub(super) fn start(documents: &[Value]) -> Self {
        // Envoy shares its ports with other processes, so a port that it does not use reserves the
        // address.
        let mut addresses = (50_000..60_000).map(fixture::address);
        let reserve = |address: Ipv4Addr| Some((address, TcpListener::bind((address, 8079)).ok()?));
        let (address, reservation) = addresses.find_map(reserve).unwrap();
        let tags = json!({"kuma.io/service": "edge_ns_gateway", "torii.io/gateway": "ns/edge"});
        let common = [
            json!({"type": "GatewayClass", "name": "torii", "spec": {"controllerName": "torii.io/gateway-controller"}}),
            json!({"type": "Dataplane", "mesh": "default", "name": "gw", "networking": {
                "address": address.to_string(), "gateway": {"type": "BUILTIN", "tags": tags}}}),
        ];
        let all = common
            .iter()
            .chain(&*SERVICES)
            .chain(documents)
            .zip(1..)
            .map(|(document, revision)| fixture::resource(document, revision));
        let mut index = Index::new("");
        index.apply(
            all.map(|one| (one.key.clone(), Some(one)))
                .collect::<Vec<_>>(),
        );
        let id = ProxyId {
            mesh: "default".to_owned(),
            name: "gw".to_owned(),
        };
        let view = index.view(&id).unwrap();
        let shared = GroupRenderer::with_host_tables().render(&view.group);
        let mut renderer = PerProxyRenderer::default();
        let rendered = renderer.render(&shared, &PerProxyInput::new(view.proxy.clone()));
        let sent = renderer.encode(&shared, &rendered.resources, &mut TableForms::default());
        let ports = view
            .group
            .api
            .as_ref()
            .unwrap()
            .gateway
            .listeners
            .iter()
            .map(|listener| u16::try_from(listener.port).unwrap());
        let addresses: Vec<_> = ports
            .map(|port| SocketAddr::from((address, port)))
            .collect();
        Self {
            _envoy: Envoy::start(
                &torii_testing::envoy(),
                std::slice::from_ref(&sent),
                &addresses,
            ),
            sent,
            _reservation: reservation,
            client: Client::default(),
            index,
            rendered,
            address,
            view,
        }
    }

    /// Sends a request whose outcome depends on the backend.
    pub(super) fn exchange(&mut self, request: &GatewayRequest) -> Response {
        let to = (self.address, request.port.unwrap()).into();
        self.client.send(to, request).unwrap()
    }

    /// Sends a request whose connection may be closed. Also returns what `explain` predicts.
    pub(super) fn try_send(
        &mut self,
        request: &GatewayRequest,
    ) -> (Result<Response, String>, RequestOutcome) {
        let to = (self.address, request.port.unwrap()).into();
        let explained = explain(&self.view, request).outcome;
        (self.client.send(to, request), explained)
    }

    /// Sends a request and checks that `explain` predicts its outcome.
    ///
    /// The outcome is the name of the backend, followed by the path if it was rewritten, or else the
    /// status, followed by the location if there is one.
    pub(super) fn send(&mut self, request: &GatewayRequest) -> (String, Response) {
        let response = self.exchange(request);
        let forwarded = |backend: &str, path: &str| {
            if path == request.target {
                backend.to_owned()
            } else {
                format!("{backend} {path}")
            }
        };
        let answered = |status: u16, location: Option<&String>| match location {
            Some(location) => format!("{status} {location}"),
            None => status.to_string(),
        };
        let actual = match response.headers.get("x-echo-backend") {
            Some(name) => forwarded(name, &echo::unescape(&response.headers["x-echo-path"])),
            None => answered(response.status, response.headers.get("location")),
        };
        let explanation = explain(&self.view, request);
        let possible = match &explanation.outcome {
            RequestOutcome::Answered(reply) => {
                vec![answered(reply.status, reply.location.as_ref())]
            }
            RequestOutcome::Forwarded(sent) => {
                let outcomes = sent.backends.iter().map(|backend| match &backend.problem {
                    Some(problem) => problem.status.unwrap().to_string(),
                    None => forwarded(backend.service.trim_end_matches("_ns_svc_80"), &sent.path),
                });
                outcomes.collect()
            }
            _ => Vec::new(),
        };
        assert!(
            possible.contains(&actual),
            "{request:?} {:?}: Envoy gave {actual}, but the explanation is {explanation:#?}",
            request.headers
        );
        (actual, response)
    }

    /// Checks the [outcome](Self::send) of each [`request`].
    pub(super) fn check(&mut self, cases: &[(&str, &str)]) {
        for (line, expected) in cases {
            assert_eq!(self.send(&request(line)).0, *expected, "{line}");
        }
    }
}
