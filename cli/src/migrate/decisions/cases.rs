//! Derives the clients, connections and requests for which two configurations are evaluated.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;

use serde_json::Value;

use super::config::{EnvoyConfig, find_all, is_vip};
use super::matchers::{filter_chain, network};
use crate::migrate::requests::example;
use crate::migrate::{items, text};

/// Fills in wildcards.
const OTHER: &str = "other";

/// A client, as the URI SANs of its certificate. Without any, it has no certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct MeshClient(pub(super) Vec<String>);

impl MeshClient {
    /// Returns the client that has all of these sets of tags, such as those of its inbounds.
    pub(crate) fn new<'a>(mesh: &str, tags: impl IntoIterator<Item = &'a Value>) -> Self {
        let (mut ids, mut uris) = (BTreeSet::new(), BTreeSet::new());
        for (key, value) in tags.into_iter().filter_map(Value::as_object).flatten() {
            if key == "kuma.io/service" {
                ids.insert(format!("spiffe://{mesh}/{}", text(value)));
            }
            uris.insert(format!("kuma://{key}/{}", text(value)));
        }
        Self(ids.into_iter().chain(uris).collect())
    }
}

impl fmt::Display for MeshClient {
    /// Formats as `default/web (kuma.io/zone/east)`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let with = |scheme: &str| -> Vec<_> {
            let uris = self.0.iter().filter_map(|uri| uri.strip_prefix(scheme));
            let is_implied = |uri: &str| {
                uri.starts_with("kuma.io/service/") || uri.starts_with("kuma.io/protocol/")
            };
            uris.filter(|uri| !is_implied(uri)).collect()
        };
        match (with("spiffe://").join("+"), with("kuma://").join(" ")) {
            (ids, _) if ids.is_empty() => f.write_str("clients without a certificate"),
            (ids, tags) if tags.is_empty() => f.write_str(&ids),
            (ids, tags) => write!(f, "{ids} ({tags})"),
        }
    }
}

/// Returns the `known` clients and one without a certificate. A rule can name a client that is not
/// running, so each service in the rules, and an unknown one, is added with each set of tags in them.
pub(super) fn clients(configs: [&EnvoyConfig; 2], known: &BTreeSet<MeshClient>) -> Vec<MeshClient> {
    let listeners = || {
        configs
            .into_iter()
            .flat_map(|config| config.listeners.values())
    };
    let find = |name: &'static str| listeners().flat_map(move |listener| find_all(listener, name));
    let accepted = find("matchTypedSubjectAltNames")
        .flat_map(items)
        .map(|name| &name["matcher"]);
    let uris = find("principalName")
        .chain(find("valueMatch"))
        .chain(accepted)
        .filter_map(sample);
    let (ids, tags): (BTreeSet<_>, _) = uris.partition(|uri| uri.starts_with("spiffe://"));
    let conjunctions = find("andIds").map(|set| {
        let uris = find_all(set, "principalName")
            .into_iter()
            .filter_map(sample);
        // One value for each tag.
        let by_tag = uris.filter_map(|uri| {
            Some((
                uri.strip_prefix("kuma://")?.rsplit_once('/')?.0.to_owned(),
                uri,
            ))
        });
        by_tag
            .collect::<BTreeMap<_, _>>()
            .into_values()
            .collect::<Vec<_>>()
    });
    let single = tags.into_iter().map(|tag| vec![tag]);
    let mut clients = known.clone();
    for tags in single
        .chain(conjunctions)
        .chain([Vec::new()])
        .collect::<BTreeSet<_>>()
    {
        let uris = ids
            .iter()
            .map(|id| [id].into_iter().chain(&tags).cloned().collect());
        clients.extend(uris.map(MeshClient));
    }
    clients.insert(MeshClient::default());
    clients.into_iter().collect()
}

/// What a listener knows of a connection when it selects a filter chain.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Connection {
    /// The original destination, if a filter chain names it.
    pub(super) address: Option<IpAddr>,
    pub(super) port: Option<u64>,
    pub(super) is_tls: bool,
    pub(super) server_name: String,
    /// ALPN.
    pub(super) protocol: String,
}

#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Request {
    /// Empty on a connection without HTTP.
    pub(super) host: String,
    pub(super) path: String,
    /// Includes `:method`.
    pub(super) headers: BTreeMap<String, String>,
    pub(super) query: BTreeMap<String, String>,
}

pub(super) struct Case {
    pub(super) connection: Connection,
    pub(super) request: Request,
}

impl fmt::Display for Case {
    /// Omits the values of headers and query parameters, which can be credentials.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            connection,
            request,
        } = self;
        let mut words = vec![
            if connection.is_tls {
                "TLS"
            } else {
                "plaintext"
            }
            .to_owned(),
        ];
        words.extend(connection.address.map(|address| format!("to {address}")));
        words.extend(connection.port.map(|port| format!("port {port}")));
        if connection.server_name != request.host {
            words.push(connection.server_name.clone());
        }
        words.extend(request.headers.get(":method").cloned());
        words.push(format!("{}{}", request.host, request.path));
        let names = request.headers.keys().chain(request.query.keys());
        words.extend(
            names
                .filter(|name| *name != ":method")
                .map(|name| format!("+{name}")),
        );
        words.retain(|word| !word.is_empty());
        f.write_str(&words.join(" "))
    }
}

/// Returns a case for each filter chain and route of a listener in either configuration, and for the
/// requests next to each route.
pub(super) fn cases(configs: [&EnvoyConfig; 2], key: &str) -> Result<Vec<Case>, String> {
    let listeners = configs.map(|config| config.listener(key));
    let mut cases = Vec::new();
    for connection in listeners
        .into_iter()
        .flat_map(connections)
        .collect::<BTreeSet<_>>()
    {
        let mut requests = BTreeSet::new();
        for (config, listener) in configs.into_iter().zip(listeners) {
            let chain = filter_chain(listener, &connection)?;
            let filters = chain.into_iter().flat_map(|chain| items(&chain["filters"]));
            for manager in filters.map(|filter| &filter["typedConfig"]) {
                if manager.get("httpFilters").is_some() {
                    requests.extend(requests_for(config.route_table(manager)?)?);
                }
            }
        }
        if requests.is_empty() {
            requests.insert(Request::default());
        }
        cases.extend(requests.into_iter().map(|request| Case {
            connection: connection.clone(),
            request,
        }));
    }
    Ok(cases)
}

fn connections(listener: &Value) -> Vec<Connection> {
    let own_port = listener["address"]["socketAddress"]["portValue"].as_u64();
    let mut connections = Vec::new();
    for chain in items(&listener["filterChains"])
        .iter()
        .chain(listener.get("defaultFilterChain"))
    {
        let matcher = &chain["filterChainMatch"];
        let each = |field: &str| match items(&matcher[field]) {
            [] => &[Value::Null][..],
            values => values,
        };
        let is_mtls = chain["transportSocket"]["typedConfig"]["requireClientCertificate"] == true;
        let protocol = matcher["applicationProtocols"][0].as_str();
        for name in each("serverNames") {
            connections.extend(each("prefixRanges").iter().map(|range| {
                Connection {
                    address: network(range).map(|network| network.addr()),
                    port: matcher["destinationPort"].as_u64(),
                    is_tls: matcher["transportProtocol"] == "tls"
                        || chain.get("transportSocket").is_some(),
                    server_name: text(name).replace('*', OTHER),
                    protocol: protocol
                        .or_else(|| is_mtls.then_some("kuma"))
                        .unwrap_or_default()
                        .to_owned(),
                }
            }));
        }
    }
    // Nothing serves an unallocated VIP or the redirect port itself. Only Torii has chains for them.
    connections.retain(|connection| {
        !connection.address.is_some_and(is_vip)
            && connection.port.is_none_or(|port| Some(port) != own_port)
    });
    connections
}

fn requests_for(table: &Value) -> Result<Vec<Request>, String> {
    let mut requests = Vec::new();
    for host in items(&table["virtualHosts"]) {
        let mut paths = BTreeSet::from([("/".to_owned(), BTreeMap::new(), BTreeMap::new())]);
        for matcher in items(&host["routes"]).iter().map(|route| &route["match"]) {
            let path = sample(matcher).ok_or("found no path that matches a route")?;
            let (headers, query) = (
                values(&matcher["headers"])?,
                values(&matcher["queryParameters"])?,
            );
            let stem = path.trim_end_matches('/');
            for path in [
                format!("{stem}/{OTHER}"),
                format!("{path}{OTHER}"),
                path.clone(),
            ] {
                paths.insert((path, headers.clone(), query.clone()));
            }
            paths.insert((path, BTreeMap::new(), BTreeMap::new()));
        }
        for domain in items(&host["domains"]) {
            for (path, mut headers, query) in paths.iter().cloned() {
                headers
                    .entry(":method".to_owned())
                    .or_insert_with(|| "GET".to_owned());
                let host = text(domain).replace('*', OTHER);
                let mut request = Request {
                    host,
                    path,
                    headers,
                    query,
                };
                requests.push(request.clone());
                request
                    .headers
                    .insert(":method".to_owned(), "POST".to_owned());
                requests.push(request);
            }
        }
    }
    Ok(requests)
}

/// Returns headers or query parameters that satisfy their matchers.
fn values(matchers: &Value) -> Result<BTreeMap<String, String>, String> {
    let mut values = BTreeMap::new();
    for matcher in items(matchers) {
        let value = match matcher.get("stringMatch") {
            Some(_) if matcher["invertMatch"] == true => OTHER.to_owned(),
            Some(pattern) => sample(pattern).ok_or("found no value that matches a route")?,
            None if (matcher["presentMatch"] == false) != (matcher["invertMatch"] == true) => {
                continue;
            }
            None => OTHER.to_owned(),
        };
        values.insert(text(&matcher["name"]).to_owned(), value);
    }
    Ok(values)
}

/// Returns a text that a `StringMatcher` or the path of a `RouteMatch` matches.
fn sample(matcher: &Value) -> Option<String> {
    if let Some(pattern) = matcher["safeRegex"]["regex"].as_str() {
        return example(&regex_syntax::parse(pattern).ok()?);
    }
    let kinds = [
        "exact",
        "path",
        "prefix",
        "pathSeparatedPrefix",
        "suffix",
        "contains",
    ];
    let literal = kinds.into_iter().find_map(|kind| matcher[kind].as_str())?;
    let is_domain = literal.starts_with("spiffe://") && literal.ends_with('/');
    Some(format!("{literal}{}", if is_domain { OTHER } else { "" }))
}
