//! Reduces an Envoy configuration to its decision about one case.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde_json::{Value, json};

use super::cases::{Case, MeshClient};
use super::config::{EnvoyConfig, camel, find_all};
use super::matchers::{Matchers, filter_chain};
use super::rbac::Peer;
use crate::migrate::{items, text};

/// The packages of the filters that only inspect, count, compress or forward.
const PLUMBING: [&str; 9] = [
    "compressor",
    "grpc_stats",
    "http_connection_manager",
    "http_inspector",
    "kafka_broker",
    "original_dst",
    "router",
    "tcp_proxy",
    "tls_inspector",
];
/// The packages of the filters that do nothing without settings.
const IDLE_WITHOUT_SETTINGS: [&str; 3] = ["fault", "filter_chain", "local_ratelimit"];
/// Fields of a filter that do not affect which requests pass.
const IGNORED_FIELDS: [&str; 3] = ["@type", "statPrefix", "rateLimitedAsResourceExhausted"];
/// Prefixes of the headers that the products use for themselves.
const INTERNAL_HEADERS: [&str; 3] = ["x-envoy-", "x-kuma-", "x-torii-"];

/// What a proxy does with a connection or request.
pub(super) struct Decision {
    /// The indexes of the clients that pass mTLS and RBAC.
    pub(super) allowed: BTreeSet<usize>,
    /// In the order in which they run.
    pub(super) filters: Vec<AppliedFilter>,
    pub(super) backend: Backend,
}

/// An Envoy filter, TLS, or a setting of the route.
pub(super) struct AppliedFilter {
    pub(super) name: String,
    /// Can contain secrets.
    pub(super) settings: Value,
    /// Whether it is blocking if it disappears.
    pub(super) must_stay: bool,
    /// Whether it is blocking if its settings change.
    pub(super) must_match: bool,
}

#[derive(PartialEq, Eq)]
pub(super) enum Backend {
    /// Nobody gets a successful answer.
    Refused(String),
    Serves(String),
}

impl fmt::Display for Backend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused(reason) => write!(f, "none ({reason})"),
            Self::Serves(backend) => f.write_str(backend),
        }
    }
}

/// Evaluates a case for all `clients`.
///
/// # Errors
/// Fails if the decision depends on something that cannot be evaluated.
pub(super) fn decide(
    config: &EnvoyConfig,
    listener: &str,
    case: &Case,
    clients: &[MeshClient],
    matchers: &Matchers,
) -> Result<Decision, String> {
    let mut evaluation = Evaluation {
        config,
        case,
        matchers,
        tls: None,
        rbac: Vec::new(),
        filters: Vec::new(),
    };
    let backend = evaluation.connection(config.listener(listener))?;
    let mut allowed = BTreeSet::new();
    for (index, client) in clients.iter().enumerate() {
        if evaluation
            .allows(client)
            .map_err(|reason| format!("RBAC: {reason}"))?
        {
            allowed.insert(index);
        }
    }
    Ok(Decision {
        allowed,
        filters: evaluation.filters,
        backend,
    })
}

/// Collects what applies to a case on its way through a listener.
struct Evaluation<'a> {
    config: &'a EnvoyConfig,
    case: &'a Case,
    matchers: &'a Matchers,
    /// The `DownstreamTlsContext`.
    tls: Option<&'a Value>,
    rbac: Vec<&'a Value>,
    filters: Vec<AppliedFilter>,
}

impl<'a> Evaluation<'a> {
    fn allows(&self, client: &MeshClient) -> Result<bool, String> {
        let peer = Peer {
            uris: self.tls.map(|_| client.0.as_slice()),
            server_name: &self.case.connection.server_name,
            matchers: self.matchers,
        };
        let mut is_allowed = true;
        if let Some(tls) = self
            .tls
            .filter(|tls| tls["requireClientCertificate"] == true)
        {
            let names = find_all(tls, "matchTypedSubjectAltNames");
            is_allowed = names.is_empty() && !client.0.is_empty();
            for name in names.into_iter().flat_map(items) {
                is_allowed |= peer.has_uri(&client.0, &name["matcher"])?;
            }
        }
        for filter in &self.rbac {
            is_allowed &= peer.is_allowed(filter)?;
        }
        Ok(is_allowed)
    }

    fn add(&mut self, name: String, settings: Value, [must_stay, must_match]: [bool; 2]) {
        self.filters.push(AppliedFilter {
            name,
            settings,
            must_stay,
            must_match,
        });
    }

    fn connection(&mut self, listener: &'a Value) -> Result<Backend, String> {
        let Some(chain) = filter_chain(listener, &self.case.connection)? else {
            return Ok(Backend::Refused("closed".to_owned()));
        };
        for filter in items(&listener["listenerFilters"]) {
            self.filter(filter, None)?;
        }
        self.tls = chain["transportSocket"].get("typedConfig");
        if let Some(tls) = self.tls {
            if !self.case.connection.is_tls {
                return Ok(Backend::Refused("needs TLS".to_owned()));
            }
            self.add("TLS".to_owned(), Value::Null, [true; 2]);
            if let Some(parameters) = tls["commonTlsContext"].get("tlsParams") {
                self.add(
                    "limit on TLS versions and ciphers".to_owned(),
                    parameters.clone(),
                    [true; 2],
                );
            }
        }
        for filter in items(&chain["filters"]) {
            self.filter(filter, None)?;
            let config = &filter["typedConfig"];
            match package(config) {
                "http_connection_manager" => return self.request(config),
                "tcp_proxy" => return self.upstream(config),
                _ => {}
            }
        }
        Ok(Backend::Serves("the listener's filters".to_owned()))
    }

    /// Records a filter. `per_route` is the most specific of its overrides.
    fn filter(&mut self, filter: &'a Value, per_route: Option<&'a Value>) -> Result<(), String> {
        if filter.get("configDiscovery").is_some() {
            return Err(format!(
                "the settings of the filter {} are missing",
                filter["name"]
            ));
        }
        let own = &filter["typedConfig"];
        let kind = package(own);
        if per_route.unwrap_or(filter)["disabled"] == true || PLUMBING.contains(&kind) {
            return Ok(());
        }
        let per_route = per_route.map(|config| match package(config) {
            "route" => &config["config"],
            _ => config,
        });
        if kind == "rbac" {
            self.rbac
                .push(per_route.map_or(own, |config| &config["rbac"]));
            return Ok(());
        }
        let mut settings = json!([without_ignored(own), per_route.map(without_ignored)]);
        if IDLE_WITHOUT_SETTINGS.contains(&kind) {
            // An override replaces the settings of these filters.
            settings = without_ignored(per_route.unwrap_or(own));
            let headers = settings
                .as_object_mut()
                .and_then(|fields| fields.remove("headers"));
            let applies = self
                .matchers
                .all(&headers.unwrap_or_default(), &self.case.request.headers)?;
            if !applies || settings == json!({}) {
                return Ok(());
            }
        }
        let kind = if kind.is_empty() {
            text(&filter["name"])
        } else {
            kind
        };
        self.add(format!("filter {kind}"), settings, [true; 2]);
        Ok(())
    }

    fn request(&mut self, manager: &'a Value) -> Result<Backend, String> {
        let table = self.config.route_table(manager)?;
        let Some((host, route)) = self.matchers.route(table, &self.case.request)? else {
            return Ok(Backend::Refused("status 404".to_owned()));
        };
        let (action, levels) = (&route["route"], [route, host, table]);
        if !find_all(action, "typedPerFilterConfig").is_empty() {
            return Err("cannot evaluate the filter settings of a weighted cluster".to_owned());
        }
        for filter in items(&manager["httpFilters"]) {
            let name = camel(text(&filter["name"]));
            let per_route = levels
                .into_iter()
                .find_map(|level| level["typedPerFilterConfig"].get(&name));
            self.filter(filter, per_route)?;
        }
        self.headers(levels);
        if action.is_null() {
            // Torii counts only the requests that it forwards.
            let limits = self
                .filters
                .iter_mut()
                .filter(|filter| filter.name == "filter local_ratelimit");
            limits.for_each(|limit| limit.must_stay = false);
            return Ok(self.local_reply(route));
        }
        for mirror in items(&action["requestMirrorPolicies"]) {
            let name = format!("mirror to {}", self.upstream(mirror)?);
            self.add(name, mirror["runtimeFraction"].clone(), [true, false]);
        }
        self.add(
            "request timeout".to_owned(),
            action["timeout"].clone(),
            [false; 2],
        );
        Ok(match self.upstream(action)? {
            Backend::Serves(backend) => Backend::Serves(backend + &self.rewrite(route)?),
            refused => refused,
        })
    }

    fn headers(&mut self, levels: [&Value; 3]) {
        for side in ["request", "response"] {
            let mut changes = BTreeMap::new();
            for level in levels {
                for name in items(&level[format!("{side}HeadersToRemove")]) {
                    changes.insert((text(name).to_lowercase(), "removal"), Value::Null);
                }
                for option in items(&level[format!("{side}HeadersToAdd")]) {
                    let replaces = option["append"] == false
                        || text(&option["appendAction"]).starts_with("OVERWRITE");
                    let name = text(&option["header"]["key"]).to_lowercase();
                    changes.insert(
                        (name, "value"),
                        json!([option["header"]["value"], replaces]),
                    );
                }
            }
            changes
                .retain(|(name, _), _| !INTERNAL_HEADERS.iter().any(|own| name.starts_with(own)));
            for ((name, change), value) in changes {
                self.add(
                    format!("{change} of {side} header {name}"),
                    value,
                    [true, side == "request"],
                );
            }
        }
    }

    fn local_reply(&mut self, route: &Value) -> Backend {
        let Some(redirect) = route.get("redirect") else {
            let status = route["directResponse"]["status"]
                .as_u64()
                .unwrap_or_default();
            let reply = format!("status {status}");
            return if status < 400 {
                Backend::Serves(reply)
            } else {
                Backend::Refused(reply)
            };
        };
        let details = json!([
            redirect["portRedirect"],
            redirect["stripQuery"],
            redirect["responseCode"]
        ]);
        self.add(
            "port, query or status of the redirect".to_owned(),
            details,
            [false; 2],
        );
        let [scheme, host, path] =
            ["schemeRedirect", "hostRedirect", "pathRedirect"].map(|field| text(&redirect[field]));
        let prefix = self
            .replace_prefix(route, &redirect["prefixRewrite"])
            .unwrap_or_default();
        Backend::Serves(format!("a redirect to {scheme}://{host}{path}{prefix}"))
    }

    fn replace_prefix(&self, route: &Value, replacement: &Value) -> Option<String> {
        let path = &self.case.request.path;
        let matched = ["prefix", "pathSeparatedPrefix"]
            .into_iter()
            .find_map(|kind| route["match"][kind].as_str());
        let rest = matched.and_then(|prefix| path.get(prefix.len()..));
        Some(format!(
            "{}{}",
            replacement.as_str()?,
            rest.unwrap_or_default()
        ))
    }

    /// Describes the host and the path that the backend sees, if they are not those of the request.
    fn rewrite(&self, route: &Value) -> Result<String, String> {
        let (action, original) = (&route["route"], &self.case.request.path);
        let mut path = self.replace_prefix(route, &action["prefixRewrite"]);
        if let Some(rewrite) = action.get("regexRewrite") {
            let substitution = (0..10).fold(
                text(&rewrite["substitution"]).replace('$', "$$"),
                |done, group| done.replace(&format!("\\{group}"), &format!("${{{group}}}")),
            );
            path = Some(
                self.matchers
                    .with_regex(text(&rewrite["pattern"]["regex"]), |regex| {
                        regex
                            .replace_all(original, substitution.as_str())
                            .into_owned()
                    })?,
            );
        }
        let path = path.filter(|path| path != original).unwrap_or_default();
        Ok(
            match format!("{}{path}", text(&action["hostRewriteLiteral"])) {
                target if target.is_empty() => target,
                target => format!(" as {target}"),
            },
        )
    }

    /// Describes where a route, a TCP proxy or a mirror sends traffic.
    fn upstream(&self, action: &Value) -> Result<Backend, String> {
        let weighted = items(&action["weightedClusters"]["clusters"]).iter();
        let weighted =
            weighted.map(|entry| (&entry["name"], entry["weight"].as_u64().unwrap_or_default()));
        let mut weights = BTreeMap::<_, u64>::new();
        for (name, weight) in weighted.chain(action.get("cluster").map(|name| (name, 1))) {
            if weight > 0 {
                *weights
                    .entry(self.cluster(text(name), &action["metadataMatch"])?)
                    .or_default() += weight;
            }
        }
        if action
            .get("cluster")
            .or_else(|| action.get("weightedClusters"))
            .is_none()
        {
            return Err("cannot evaluate a cluster that is selected per request".to_owned());
        }
        if weights.keys().all(Option::is_none) {
            return Ok(Backend::Refused("no endpoints".to_owned()));
        }
        let total: u64 = weights.values().sum();
        let shares = weights.iter().map(|(cluster, weight)| {
            let cluster = cluster.as_deref().unwrap_or("none");
            match weight * 10_000 / total {
                10_000 => cluster.to_owned(),
                share => format!("{}.{:02}% {cluster}", share / 100, share % 100),
            }
        });
        Ok(Backend::Serves(shares.collect::<Vec<_>>().join(" + ")))
    }

    /// Describes a cluster by its server name and its endpoints in `subset`, because the products name
    /// clusters differently. Returns `None` if it has no endpoints.
    fn cluster(&self, name: &str, subset: &Value) -> Result<Option<String>, String> {
        let Some(cluster) = self.config.clusters.get(name) else {
            return Ok(None);
        };
        if cluster["type"] == "ORIGINAL_DST" {
            return Ok(Some("the original destination".to_owned()));
        }
        let assignment = match (
            cluster.get("loadAssignment"),
            self.config.endpoints.get(name),
        ) {
            (Some(assignment), _) | (None, Some(assignment)) => assignment,
            (None, None) if cluster["type"] == "EDS" => {
                return Err(format!("the endpoints of the cluster {name} are missing"));
            }
            (None, None) => return Ok(None),
        };
        let mut endpoints = BTreeSet::new();
        for group in items(&assignment["endpoints"]) {
            let zone = text(&group["locality"]["zone"]);
            for endpoint in items(&group["lbEndpoints"]) {
                let tags = &endpoint["metadata"]["filterMetadata"]["envoy.lb"];
                let mut wanted = subset["filterMetadata"]["envoy.lb"]
                    .as_object()
                    .into_iter()
                    .flatten();
                if !wanted.all(|(key, value)| tags[key] == *value) {
                    continue;
                }
                let address = &endpoint["endpoint"]["address"];
                // The way to another zone, through an egress or not, does not change who serves.
                endpoints.insert(match address.get("socketAddress") {
                    _ if !zone.is_empty() && zone != self.config.zone => format!("zone {zone}"),
                    Some(socket) => format!("{}:{}", text(&socket["address"]), socket["portValue"]),
                    None => text(&address["pipe"]["path"]).to_owned(),
                });
            }
        }
        let mut description = Vec::from_iter(endpoints).join(",");
        if description.is_empty() {
            return Ok(None);
        }
        if !find_all(cluster, "transportSocket").is_empty() {
            let names: BTreeSet<_> = find_all(cluster, "sni").into_iter().map(text).collect();
            description = format!("{description} (TLS {})", Vec::from_iter(names).join(","));
        }
        Ok(Some(description))
    }
}

/// Returns `lua` for the type `envoy.extensions.filters.http.lua.v3.Lua`. Filters can have any name.
fn package(config: &Value) -> &str {
    let type_url = config.get("typeUrl").unwrap_or_else(|| &config["@type"]);
    text(type_url).rsplit('.').nth(2).unwrap_or_default()
}

fn without_ignored(config: &Value) -> Value {
    let mut fields = config.as_object().cloned().unwrap_or_default();
    fields.retain(|field, _| !IGNORED_FIELDS.contains(&field.as_str()));
    fields.into()
}
