//! Generates random gateways. Hostnames, paths and headers come from small sets, so that routes
//! overlap.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use jiff::Timestamp;
use serde_json::{Value, json};

use torii_index::{GatewayView, Index, ProxyId};
use torii_resource::format::universal;
use torii_resource::{Resource, Revision, Stamp};

use crate::seed::SeededRng;
use crate::{echo, tls};

pub(crate) const HTTPS_PORT: u16 = 8443;

/// Name, service and version of each backend.
const BACKENDS: [(&str, &str, &str); 4] = [
    ("red-1", "red", "v1"),
    ("red-2", "red", "v2"),
    ("green-1", "green", "v1"),
    ("blue-1", "blue", "v1"),
];

pub(crate) const HOSTS: [&str; 8] = [
    "*",
    "a.com",
    "b.com",
    "*.a.com",
    "x.a.com",
    "*.x.a.com",
    "*.com",
    "A.Com",
];
pub(crate) const PATHS: [&str; 16] = [
    "/", "/a", "/a/", "/ab", "/a/b", "/a/b/", "/a/b/c", "/A", "/b", "/a%20b", "/a//b", "/c/d",
    "/~a", "/%7Ea", "/a.b", "/ab/c",
];
const PATTERNS: [&str; 16] = [
    "/a.*",
    "/[ab]+",
    "/a(/b)?",
    "/\\w",
    ".*",
    "/(?i:A)",
    "/a/b|/b",
    "^/a$",
    "/[^/]+/b",
    "/a\\b.*",
    "/\\D{1,3}",
    "/a/?",
    "(/a|/a/b)+",
    "/\\Qa.b\\E",
    "/a[[:alpha:]]",
    "/.{2}",
];
pub(crate) const HEADERS: [&str; 8] = [
    "x-a",
    "X-B",
    "x-c-d",
    "accept",
    "user-agent",
    "x-\u{7e}",
    "host",
    "x-forwarded-proto",
];
pub(crate) const VALUES: [&str; 10] =
    ["1", "2", "1,2", "a b", "é", "12", "A", "a", "x%20y", "http"];
const VALUE_PATTERNS: [&str; 8] = ["[12]", "1.*", ".*", "..", "(?i)a", "\\d+", "é", "a.b|2"];
pub(crate) const PARAMETERS: [&str; 4] = ["q", "r", "Q", "x%20y"];
pub(crate) const METHODS: [&str; 5] = ["GET", "POST", "DELETE", "HEAD", "OPTIONS"];
const NEW_PATHS: [&str; 8] = [
    "/",
    "/new",
    "/new/",
    "/n?x=1",
    "/back\\1slash",
    "/n/%20",
    "/a",
    "/new/deep",
];
const EDITED_HEADERS: [&str; 8] = [
    "x-a",
    "X-B",
    "x-new",
    "X-New",
    "accept",
    "x-up-1",
    "x-c-d",
    "strict-transport-security",
];
const TEMPLATES: [&str; 11] = [
    "v",
    "w",
    "50%",
    "%REQ(x-a)%",
    "%REQ(:path)%|",
    "%REQ(x-none)%",
    "<%REQ(X-B):1%>",
    "%%",
    "é",
    "%REQ(host)%",
    "%REQ(:method)%-%NONE%",
];

/// The size of a generated gateway, which determines the form of its route configurations.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GatewaySize {
    /// Whether virtual hosts can have enough routes for a matcher tree.
    pub(crate) many_routes: bool,
    /// Whether there are enough hosts for scoped routes.
    pub(crate) many_hosts: bool,
}

/// A generated gateway.
#[derive(Debug)]
pub(crate) struct Gateway {
    pub(crate) view: GatewayView,
    pub(crate) address: Ipv4Addr,
    pub(crate) ports: Vec<u16>,
    /// The documents that the gateway was built from.
    pub(crate) documents: Vec<Value>,
}

impl Gateway {
    pub(crate) fn addresses(&self) -> impl Iterator<Item = SocketAddr> {
        self.ports
            .iter()
            .map(|port| SocketAddr::from((self.address, *port)))
    }
}

/// The running echo backends.
#[derive(Debug)]
pub(crate) struct Backends(Vec<Value>);

impl Backends {
    pub(crate) fn start() -> Self {
        let documents = BACKENDS.map(|(name, service, version)| {
            json!({
                "type": "Dataplane", "mesh": "default", "name": name,
                "networking": { "address": "127.0.0.1", "inbound": [{
                    "port": echo::start(name),
                    "tags": { "kuma.io/service": service, "version": version, "kuma.io/protocol": "http" },
                }] },
            })
        });
        Self(documents.into())
    }

    /// Returns the Dataplanes of all backends.
    pub(crate) fn documents(&self) -> &[Value] {
        &self.0
    }

    /// Returns the backends that match a service and a list of `key=value` tags.
    pub(crate) fn matching<'a>(
        service: &'a str,
        tags: &'a [String],
    ) -> impl Iterator<Item = &'static str> + 'a {
        let matching = BACKENDS
            .iter()
            .filter(move |(_, backend_service, version)| {
                *backend_service == service
                    && tags.iter().all(|tag| {
                        *tag == format!("version={version}") || *tag == "kuma.io/protocol=http"
                    })
            });
        matching.map(|(name, _, _)| *name)
    }
}

/// Returns the address of gateway `number`. The subnet depends on the process id, so that
/// concurrent test runs do not collide.
pub(crate) fn address(number: usize) -> Ipv4Addr {
    let [low, high] = [number % 250, number / 250].map(|part| u8::try_from(part).unwrap());
    let network = 64 + u8::try_from(std::process::id() % 128).unwrap();
    Ipv4Addr::new(127, network, high, low + 1)
}

/// Generates a random gateway. `number` distinguishes the gateways in one Envoy.
pub(crate) fn gateway(
    rng: &mut SeededRng,
    number: usize,
    size: GatewaySize,
    backends: &Backends,
) -> Gateway {
    let address = address(number);
    let service = format!("gw-{number}");
    let ports = match rng.below(10) {
        0..5 => vec![8080],
        5..7 => vec![8080, 8081],
        _ => vec![8080, HTTPS_PORT],
    };
    let mut documents = vec![json!({
        "type": "Dataplane", "mesh": "default", "name": service,
        "networking": { "address": address.to_string(), "gateway": {
            "type": "BUILTIN", "tags": { "kuma.io/service": service },
        } },
    })];
    documents.push(mesh_gateway(rng, number, &service, &ports));
    let routes = rng.between(1, 5);
    documents.extend((0..routes).map(|n| route(rng, n, number, &service)));
    if size.many_routes {
        documents.push(large_route(rng, &service));
    }
    if size.many_hosts {
        let mut route = route(rng, routes, number, &service);
        let hostnames = (0..50).map(|n| format!("h{n}.org"));
        route["conf"]["http"]["hostnames"] = hostnames.collect();
        route["selectors"] = json!([{ "match": { "kuma.io/service": service } }]);
        documents.push(route);
        // Only a listener for any host gets a virtual host for each hostname of its routes.
        let listeners = documents[1]["conf"]["listeners"].as_array_mut().unwrap();
        listeners.retain(|listener| listener["port"] != 8080 || listener["hostname"] != "*");
        listeners.push(json!({ "port": 8080, "protocol": "HTTP", "hostname": "*" }));
    }
    // The older of two equal matches wins, so use mixed ages with some ties.
    let created_revisions: Vec<u64> = documents.iter().map(|_| rng.below(3) as u64).collect();
    let mut index = Index::new("");
    let all = backends
        .0
        .iter()
        .map(|item| (item, 0))
        .chain(documents.iter().zip(created_revisions))
        .map(|(document, created_revision)| resource(document, created_revision));
    index.apply(
        all.map(|item| (item.key.clone(), Some(item)))
            .collect::<Vec<_>>(),
    );
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: service,
    };
    Gateway {
        view: index.view(&id).unwrap(),
        address,
        ports,
        documents,
    }
}

/// Parses a document into a resource created at `created_revision`.
pub(crate) fn resource(document: &Value, created_revision: u64) -> Arc<Resource> {
    let parsed = universal::parse(&document.to_string(), "generated")
        .unwrap_or_else(|error| panic!("{error}: {document:#}"))
        .remove(0)
        .resource;
    let created = Stamp {
        revision: Revision(created_revision),
        time: Timestamp::UNIX_EPOCH,
    };
    Arc::new(Resource {
        key: parsed.key,
        labels: parsed.labels,
        spec: parsed.spec,
        created,
        modified: created,
    })
}

fn mesh_gateway(rng: &mut SeededRng, number: usize, service: &str, ports: &[u16]) -> Value {
    let mut listeners = Vec::new();
    for port in ports {
        let mut hostnames = rng.pick_many(&HOSTS[..7], 1, 4);
        hostnames.sort_unstable();
        hostnames.dedup();
        for hostname in hostnames {
            let tags = if rng.percent(30) {
                json!({ "side": rng.pick(&["in", "out"]) })
            } else {
                json!({})
            };
            let mut listener =
                json!({ "port": port, "protocol": "HTTP", "hostname": hostname, "tags": tags });
            if *port == HTTPS_PORT {
                listener["protocol"] = json!("HTTPS");
                let certificate = json!({ "inlineString": tls::PEM.as_str() });
                listener["tls"] = json!({ "mode": "TERMINATE", "certificates": [certificate] });
            }
            listeners.push(listener);
        }
    }
    json!({
        "type": "MeshGateway", "mesh": "default", "name": format!("g{number}"),
        "selectors": [{ "match": { "kuma.io/service": service } }],
        "conf": { "listeners": listeners },
    })
}

fn route(rng: &mut SeededRng, n: usize, number: usize, service: &str) -> Value {
    let name = format!("r{n}-{number}");
    let mut selector = json!({ "kuma.io/service": service });
    if rng.percent(15) {
        selector["side"] = json!(rng.pick(&["in", "out"]));
    }
    let hostnames = if rng.percent(50) {
        Vec::new()
    } else {
        rng.pick_many(&HOSTS[1..], 1, 3)
    };
    let rules = rng.between(1, 4);
    let rules: Vec<Value> = (0..rules)
        .map(|rule| self::rule(rng, &format!("{name}/{rule}")))
        .collect();
    json!({
        "type": "MeshGatewayRoute", "mesh": "default", "name": name,
        "selectors": [{ "match": selector }],
        "conf": { "http": { "hostnames": hostnames, "rules": rules } },
    })
}

/// Generates a route with many rules. Most have a header condition, so that requests often fall
/// back to a shorter prefix, and few have a regex, so that the tree has many lists.
fn large_route(rng: &mut SeededRng, service: &str) -> Value {
    let name = format!("large-{service}");
    let rules: Vec<Value> = (0..110)
        .map(|n| {
            let mut matcher = r#match(rng);
            if rng.percent(90) {
                let suffix = *rng.pick(&["", "/x", "/b", "x", "/b/c"]);
                let path = format!("{}{suffix}", rng.pick(&PATHS[1..]));
                matcher["path"] = json!({ "match": rng.pick(&["PREFIX", "EXACT"]), "value": path });
            }
            if rng.percent(70) {
                matcher["headers"] = json!([header_match(rng)]);
            }
            let mut rule = rule(rng, &format!("{name}/{n}"));
            rule["matches"] = json!([matcher]);
            rule
        })
        .collect();
    let hostnames: &[&str] = if rng.percent(50) {
        &[]
    } else {
        &["a.com", "*.a.com"]
    };
    json!({
        "type": "MeshGatewayRoute", "mesh": "default", "name": name,
        "selectors": [{ "match": { "kuma.io/service": service } }],
        "conf": { "http": { "hostnames": hostnames, "rules": rules } },
    })
}

fn rule(rng: &mut SeededRng, label: &str) -> Value {
    let matches = rng.between(1, 3);
    let matches: Vec<Value> = (0..matches).map(|_| r#match(rng)).collect();
    // The response header identifies the matched rule.
    let mut filters =
        vec![json!({ "responseHeader": { "set": [{ "name": "x-route", "value": label }] } })];
    if rng.percent(40) {
        filters.push(json!({ "requestHeader": edits(rng, true) }));
    }
    if rng.percent(30) {
        filters.push(json!({ "responseHeader": edits(rng, false) }));
    }
    if rng.percent(20) {
        filters.push(json!({ "redirect": redirect(rng) }));
        return json!({ "matches": matches, "filters": filters });
    }
    if rng.percent(35) {
        filters.push(json!({ "rewrite": rewrite(rng) }));
    }
    if rng.percent(5) {
        filters.push(json!({ "mirror": { "percentage": 50, "backend": { "destination": { "kuma.io/service": "blue" } } } }));
    }
    let backends = rng.between(1, 3);
    let backends: Vec<Value> = (0..backends).map(|_| backend(rng)).collect();
    json!({ "matches": matches, "filters": filters, "backends": backends })
}

fn r#match(rng: &mut SeededRng) -> Value {
    let mut matcher = json!({});
    match rng.below(10) {
        0..4 => matcher["path"] = json!({ "match": "PREFIX", "value": rng.pick(&PATHS) }),
        4..7 => matcher["path"] = json!({ "match": "EXACT", "value": rng.pick(&PATHS) }),
        7..9 => matcher["path"] = json!({ "match": "REGEX", "value": rng.pick(&PATTERNS) }),
        _ => matcher["method"] = json!("GET"),
    }
    if rng.percent(20) {
        matcher["method"] = json!(rng.pick(&METHODS));
    }
    if rng.percent(30) {
        let headers = rng.between(1, 2);
        let headers: Vec<Value> = (0..headers).map(|_| header_match(rng)).collect();
        matcher["headers"] = json!(headers);
    }
    if rng.percent(20) {
        let name = *rng.pick(&PARAMETERS);
        matcher["queryParameters"] = if rng.percent(60) {
            json!([{ "name": name, "match": "EXACT", "value": rng.pick(&VALUES) }])
        } else {
            json!([{ "name": name, "match": "REGEX", "value": rng.pick(&VALUE_PATTERNS) }])
        };
    }
    matcher
}

fn header_match(rng: &mut SeededRng) -> Value {
    let name = *rng.pick(&HEADERS);
    match rng.below(6) {
        0..2 => json!({ "name": name, "match": "EXACT", "value": rng.pick(&VALUES) }),
        2..4 => json!({ "name": name, "match": "REGEX", "value": rng.pick(&VALUE_PATTERNS) }),
        4 => json!({ "name": name, "match": "PRESENT" }),
        _ => json!({ "name": name, "match": "ABSENT" }),
    }
}

fn edits(rng: &mut SeededRng, is_request: bool) -> Value {
    let header = |rng: &mut SeededRng| json!({ "name": rng.pick(&EDITED_HEADERS), "value": rng.pick(&TEMPLATES) });
    let mut edits = json!({});
    for list in ["set", "add"] {
        if rng.percent(60) {
            let count = rng.between(1, 2);
            edits[list] = (0..count).map(|_| header(rng)).collect();
        }
    }
    if is_request && rng.percent(10) {
        edits["set"] = json!([{ "name": "Host", "value": "other.org" }]);
    }
    if rng.percent(40) || edits == json!({}) {
        edits["remove"] = json!([rng.pick(&EDITED_HEADERS)]);
    }
    edits
}

fn rewrite(rng: &mut SeededRng) -> Value {
    let path = *rng.pick(&NEW_PATHS);
    match rng.below(8) {
        0..3 => json!({ "replaceFull": path }),
        3..7 => json!({ "replacePrefixMatch": path }),
        _ => json!({ "hostToBackendHostname": true }),
    }
}

fn redirect(rng: &mut SeededRng) -> Value {
    let mut redirect = json!({ "status_code": rng.pick(&[301, 302, 303, 307, 308]) });
    if rng.percent(50) {
        redirect["scheme"] = json!("https");
    }
    if rng.percent(50) {
        redirect["hostname"] = json!(rng.pick(&["other.org", "A.com"]));
    }
    if rng.percent(50) {
        redirect["port"] = json!(rng.pick(&[443, 80, 8443]));
    }
    if rng.percent(50) {
        let path = *rng.pick(&NEW_PATHS);
        let kind = if rng.percent(50) {
            "replaceFull"
        } else {
            "replacePrefixMatch"
        };
        redirect["path"] = json!({ kind: path });
    }
    redirect
}

fn backend(rng: &mut SeededRng) -> Value {
    let mut destination = json!({ "kuma.io/service": rng.pick(&["red", "red", "green", "blue", "nobody", "kuma.io/unresolved-backend"]) });
    if rng.percent(30) {
        destination["version"] = json!(rng.pick(&["v1", "v2"]));
    }
    json!({ "weight": rng.pick(&[0, 1, 1, 100]), "destination": destination })
}
