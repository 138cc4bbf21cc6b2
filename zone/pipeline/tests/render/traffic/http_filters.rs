//! Checks that each entry of the table of HTTP filters acts in every form of route table, and after a
//! patch.

use torii_render::filters::FILTERS;

use super::app::App;
use super::network::Network;
use super::table_forms::{self, FORMS, Form, HOSTS, api_gateway, mesh_gateway};
use super::{MTLS, client};

/// Adds a filter that changes the route after Envoy has selected the request's filters.
const PATCH: &str = r#"type: ProxyTemplate
name: strip-prefix
selectors: [{match: {kuma.io/service: gw}}, {match: {kuma.io/service: edge_ns_gateway}}]
conf:
  imports: [gateway-proxy]
  modifications:
  - httpFilter:
      operation: addFirst
      value: |
        name: strip-prefix
        typedConfig:
          '@type': type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
          defaultSourceCode:
            inlineString: "function envoy_on_request(r) local h = r:headers() h:replace(':path', h:get(':path'):sub(5)) end""#;

/// An edge policy of one route.
const API_KEY: &str = "type: OpaqueSecret\nname: keys.ns\nspec: {data: {a: b}}\n---
type: AuthenticationPolicy\nname: keys.ns
spec: {targetRefs: [{kind: MeshGatewayRoute, name: paths}], apiKey: {secretRef: {name: keys}}}";

/// A configuration that uses a filter, and a check that the filter acts.
struct Case {
    documents: Vec<String>,
    /// The services of the sidecars to start, which are also their names.
    sidecars: &'static [&'static str],
    check: fn(&Request<'_>),
}

/// A request for a route that has not had any before.
struct Request<'a> {
    network: &'a Network,
    host: &'a str,
    path: String,
}

impl Request<'_> {
    /// Sends the request to a port, and checks that the response contains `expected`.
    fn expect(&self, port: u16, headers: &[&str], expected: &str) {
        let Self {
            network,
            host,
            path,
        } = self;
        let host = format!("host: {host}");
        let response = network.send(port, &format!("GET {path}"), &[&[&*host], headers].concat());
        assert!(
            response.contains(expected),
            "{path}, {host}: no {expected} in {response}"
        );
    }
}

fn gateway_policy(kind: &str, default: &str) -> String {
    format!(
        "type: {kind}\nname: policy
spec: {{targetRef: {{kind: MeshGateway, name: gw}}, to: [{{targetRef: {{kind: Mesh}}, default: {default}}}]}}"
    )
}

fn service_policy(kind: &str, tags: &str, conf: &str) -> String {
    format!(
        "type: {kind}\nname: policy\nsources: [{{match: {{kuma.io/service: gw}}}}]
destinations: [{{match: {{kuma.io/service: app, {tags}}}}}]\nconf: {conf}"
    )
}

/// Returns the cases of a filter: one for each place that can configure it.
fn cases(filter: &str) -> Vec<Case> {
    let case = |documents, check| Case {
        documents,
        sidecars: &[],
        check,
    };
    match filter {
        "malformed-authority" => [mesh_gateway(""), api_gateway("")]
            .map(|gateway| {
                case(vec![gateway], |request| {
                    request.expect(8080, &[], "HTTP/1.1 200");
                    let with_service_name = Request {
                        host: &format!("{}:http", request.host),
                        path: request.path.clone(),
                        ..*request
                    };
                    with_service_name.expect(8080, &[], "HTTP/1.1 400");
                })
            })
            .into(),
        "policies" => vec![
            case(
                vec![api_gateway(
                    "{type: CORS, cors: {allowOrigins: ['https://a.test']}}",
                )],
                |request| {
                    let allowed = "access-control-allow-origin: https://a.test";
                    request.expect(8080, &["origin: https://a.test"], allowed);
                },
            ),
            case(vec![mesh_gateway(""), API_KEY.to_owned()], |request| {
                request.expect(8080, &[], "HTTP/1.1 401")
            }),
        ],
        "envoy.filters.http.rbac" => {
            let outbound = "kuma.io/service: gw, kuma.io/mesh: default";
            let permission = "type: TrafficPermission\nname: gw
sources: [{match: {kuma.io/mesh: default, kuma.io/service: allowed}}]
destinations: [{match: {kuma.io/service: gw}}]";
            vec![Case {
                documents: vec![
                    mesh_gateway("crossMesh: true"),
                    format!("type: Mesh\nname: default\n{MTLS}"),
                    permission.to_owned(),
                    client("default", "allowed", 8081, outbound),
                    client("default", "denied", 8082, outbound),
                ],
                sidecars: &["allowed", "denied", "app"],
                check: |request| {
                    request.expect(8081, &[], "HTTP/1.1 200");
                    request.expect(8082, &[], "HTTP/1.1 403");
                },
            }]
        }
        "envoy.filters.http.local_ratelimit" => vec![case(
            vec![
                mesh_gateway(""),
                service_policy("RateLimit", "", "{http: {requests: 1, interval: 1h}}"),
            ],
            |request| {
                request.expect(8080, &[], "HTTP/1.1 200");
                request.expect(8080, &[], "HTTP/1.1 429");
            },
        )],
        "envoy.filters.http.cdn_loop" => vec![case(vec![api_gateway("")], |request| {
            let passes = "cdn-loop: torii,torii,torii,torii,torii,torii";
            request.expect(8080, &[passes], "HTTP/1.1 502");
        })],
        "gzip-compress" => vec![case(vec![mesh_gateway("")], |request| {
            let headers = ["accept: text/plain", "accept-encoding: gzip"];
            request.expect(8080, &headers, "content-encoding: gzip");
        })],
        "envoy.filters.http.fault" => {
            let abort = "{abort: {httpStatus: 418, percentage: 100}}";
            let delay = "{delay: {value: 1ms, percentage: 100}}";
            let policies = [
                service_policy("FaultInjection", "kuma.io/protocol: http", abort),
                // On the virtual host, in a second filter.
                gateway_policy(
                    "MeshFaultInjection",
                    &format!("{{http: [{delay}, {abort}]}}"),
                ),
            ];
            policies
                .map(|policy| {
                    case(vec![mesh_gateway(""), policy], |request| {
                        request.expect(8080, &[], "HTTP/1.1 418")
                    })
                })
                .into()
        }
        _ => panic!("the HTTP filter {filter} has no test case: add one here"),
    }
}

fn run(case: &Case, form: Form, patched: bool) {
    let mut network = Network::new();
    // In an mTLS mesh, the application is behind its sidecar.
    let has_sidecar = case.sidecars.contains(&"app");
    App::start(network.address(if has_sidecar { 7001 } else { 7000 }));
    let mut documents: Vec<_> = case.documents.iter().map(String::as_str).collect();
    documents.extend(patched.then_some(PATCH));
    let zone = network.zone("", &documents);
    table_forms::start(&mut network, &zone, form);
    for name in case.sidecars {
        network.start(&zone, name, name);
    }
    let prefix = if patched { "/old" } else { "" };
    for (index, host) in HOSTS.into_iter().enumerate() {
        (case.check)(&Request {
            network: &network,
            host,
            path: format!("{prefix}/{index}"),
        });
    }
}

#[test]
fn every_filter_has_case() {
    for filter in FILTERS {
        assert!(!cases(filter.name).is_empty(), "{}", filter.name);
    }
}

#[test]
#[ignore = "needs Envoy"]
fn every_filter_acts_in_every_form_of_route_table_and_after_patch() {
    for filter in FILTERS {
        for case in cases(filter.name) {
            for form in FORMS {
                println!("{}, {form:?}", filter.name);
                run(&case, form, false);
                // A listener with a filter from a patch does not use scoped routes.
                if !form.scoped {
                    println!("{}, {form:?}, patched", filter.name);
                    run(&case, form, true);
                }
            }
        }
    }
}
