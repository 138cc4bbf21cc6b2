//! Gateway API's CRDs, objects and proxy in a [`Fixture`].

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::process::{Command, Stdio};

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Secret;

use crate::fixture::Fixture;

/// Host number of the proxy of the Gateway `edge`.
pub(super) const PROXY: u8 = 20;

impl Fixture {
    /// Starts everything, with the class `torii` and its Gateway `edge`.
    pub(super) fn with_gateway_api(subnet: u8) -> Self {
        let mut fixture = Self::new(subnet);
        fixture.install_gateway_api("v1.7.1");
        fixture.start_zone();
        fixture.start_controllers();
        fixture.apply_class("torii");
        fixture.apply(&gateway("edge", "torii", ""));
        fixture
    }

    /// Installs or upgrades the CRDs of the standard channel, from the Go module proxy.
    pub(crate) fn install_gateway_api(&self, version: &str) {
        let script = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../chaos/kubernetes/install-gateway-api"
        );
        let mut command = Command::new(script);
        let output = command
            .args(["crds", version])
            .stderr(Stdio::inherit())
            .output()
            .unwrap();
        assert!(output.status.success(), "failed to download the CRDs");
        let directory = String::from_utf8(output.stdout).unwrap();
        self.run(&format!(
            "apply --server-side --force-conflicts -f {directory}"
        ));
        let established = "wait crd --all --for=condition=Established";
        self.wait_for(|| self.kubectl(established, ""), |_| true);
    }

    /// Creates a GatewayClass of Torii, and waits until it is accepted.
    pub(super) fn apply_class(&self, name: &str) {
        self.apply(&format!(
            "---
{{ apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, metadata: {{ name: {name} }},
  spec: {{ controllerName: torii.io/gateway-controller }} }}"
        ));
        let fields = "{.status.conditions[0].status},{.status.supportedFeatures[0].name}";
        let get = format!("get gatewayclass {name} -o jsonpath={fields}");
        self.wait_for_output(&get, "True,BackendTLSPolicy");
    }

    /// Does what the kubelet would do for the Deployment of the Gateway `edge`.
    pub(super) fn start_gateway_proxy(&mut self) {
        let get = |object: &str| {
            self.wait_for(
                || self.kubectl(&format!("get {object} -o json"), ""),
                |_| true,
            )
        };
        let deployment: Deployment = serde_json::from_str(&get("deployment edge-torii")).unwrap();
        let pod = deployment.spec.template.spec.unwrap();
        let mut volumes = pod.volumes.into_iter().flatten();
        let secret = volumes
            .find_map(|volume| volume.secret?.secret_name)
            .unwrap();
        let secret: Secret = serde_json::from_str(&get(&format!("secret {secret}"))).unwrap();
        for (file, bytes) in secret.data.unwrap() {
            std::fs::write(self.path(&file), bytes.0).unwrap();
        }
        let ip = self.ip(PROXY);
        let zone = self.ip(3);
        let mut arguments = pod.containers[0].args.iter().flatten();
        let dataplane = arguments
            .find(|argument| argument.starts_with("--dataplane="))
            .unwrap();
        let dataplane = dataplane.replace("$(POD_NAME).$(POD_NAMESPACE)", "edge.default");
        let dataplane = dataplane.replace("$(INSTANCE_IP)", &ip);
        // The Dataplane of a pod that does not exist would be deleted.
        let dataplane = dataplane.replace("torii.io/cluster", "test");
        let arguments = format!(
            "dp run {dataplane} --cp-address https://{zone}:5678 --ca-cert-file ca.crt --dataplane-token-file token
             --readiness-address {ip}:5690 --concurrency 1 --drain-time 1s --envoy {}",
            torii_testing::envoy().display()
        );
        self.start_torii("proxy", &arguments);
    }

    #[track_caller]
    pub(super) fn wait_for_response(&self, route: &str, path: &str, code: u16) {
        self.wait_for(|| request(&self.ip(PROXY), route, path), |got| *got == code);
    }
}

/// Sends a request for the host of a [`route`] to a proxy, and returns the status code.
pub(super) fn request(proxy: &str, route: &str, path: &str) -> Result<u16, String> {
    let send = || -> std::io::Result<String> {
        let mut stream = TcpStream::connect((proxy, 8080))?;
        let mut line = String::new();
        write!(stream, "GET {path} HTTP/1.1\r\nhost: {route}.test\r\n\r\n")?;
        BufReader::new(stream).read_line(&mut line)?;
        Ok(line)
    };
    let line = send().map_err(|error| error.to_string())?;
    let code = line.split(' ').nth(1).and_then(|code| code.parse().ok());
    code.ok_or(line)
}

/// Returns a Gateway with an HTTP listener for the routes of the namespace `default` and of those
/// with the label `routes=yes`, and with more `listeners`.
pub(crate) fn gateway(name: &str, class: &str, listeners: &str) -> String {
    let selector = "{ matchLabels: { routes: 'yes' } }";
    format!(
        "---
apiVersion: v1
kind: Namespace
metadata: {{ name: default, labels: {{ routes: 'yes' }} }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {{ name: {name}, namespace: default }}
spec:
  gatewayClassName: {class}
  listeners: [{{ name: http, port: 8080, protocol: HTTP, allowedRoutes: {{ namespaces: {{ from: Selector, selector: {selector} }} }} }}, {listeners}]
"
    )
}

/// Returns the route `NAMESPACE/NAME` for the host `NAME.test`. It redirects `/plain`, and sends
/// `/backend` to the Service with its name. `parents` are Gateway names, separated by spaces.
pub(crate) fn route(id: &str, parents: &str) -> String {
    let (namespace, name) = id.split_once('/').unwrap();
    let parents = parents
        .split(' ')
        .map(|name| format!("{{ name: {name}, namespace: default }}"))
        .collect::<Vec<_>>()
        .join(", ");
    format!(
        "---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {{ name: {name}, namespace: {namespace} }}
spec:
  parentRefs: [{parents}]
  hostnames: [{name}.test]
  rules:
    - matches: [{{ path: {{ value: /plain }} }}]
      filters: [{{ type: RequestRedirect, requestRedirect: {{ hostname: example.com }} }}]
    - matches: [{{ path: {{ value: /backend }} }}]
      backendRefs: [{{ name: {name}, port: 80 }}]
"
    )
}

/// Returns the Service `NAMESPACE/NAME` and a slice with the endpoint `192.0.2.{host}`, which gets
/// no request.
pub(crate) fn service(id: &str, host: u8) -> String {
    let (namespace, name) = id.split_once('/').unwrap();
    format!(
        "---
{{ apiVersion: v1, kind: Service, metadata: {{ name: {name}, namespace: {namespace} }}, spec: {{ ports: [{{ port: 80 }}] }} }}
---
{{ apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, addressType: IPv4, ports: [{{ port: 8080 }}], endpoints: [{{ addresses: [192.0.2.{host}] }}],
  metadata: {{ name: {name}, namespace: {namespace}, labels: {{ kubernetes.io/service-name: {name} }} }} }}
"
    )
}

/// Returns the `kubectl` arguments that print a field of a condition of each parent of a route.
pub(super) fn route_field(route: &str, kind: &str, field: &str) -> String {
    format!(
        "get httproute {route} -o jsonpath={{.status.parents[*].conditions[?(@.type=='{kind}')].{field}}}"
    )
}
