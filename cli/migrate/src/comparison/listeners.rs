//! Rewrites listeners and their filter chains.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde_json::{Value, json};

use super::clusters::{self, Clusters};
use super::json::{entries, find_all, set, take, take_items};
use super::part::{Part, Scope};
use super::permissions::{self, Permission};
use super::{ConfigError, routes};
use crate::{items, text};

/// The listeners with which a control plane reaches Envoy's admin API, and gives the hostnames to the
/// agent. The hostnames themselves are compared.
const AGENT_LISTENERS: [&str; 6] = [
    "_kuma:dynamicconfig",
    "kuma:dns",
    "kuma:envoy:admin",
    "system_dns",
    "system_dynamicconfig",
    "system_envoy_admin",
];
/// Prefixes of the listeners for metrics. Kuma's lead to its agent, and Torii's to Envoy.
const METRICS_LISTENERS: [&str; 3] = ["_kuma:metrics:", "kuma:metrics:", "system_meshmetric_"];

/// Converts the listeners of one proxy.
pub(super) struct Reader<'a> {
    pub(super) routes: &'a BTreeMap<String, Value>,
    pub(super) clusters: &'a mut Clusters,
    pub(super) is_zone_proxy: bool,
}

impl Reader<'_> {
    /// Converts a listener without its [`addresses`]. Returns `None` for one of the [`AGENT_LISTENERS`],
    /// and for one that nothing is redirected to.
    pub(super) fn listener(&mut self, mut listener: Value) -> Result<Option<Part>, ConfigError> {
        let name = take(&mut listener, "name");
        // Kuma's MeshTLS adds these to sidecars without a transparent proxy.
        let is_unused = listener["useOriginalDst"] == true
            && listener["address"]["socketAddress"]["portValue"] == 0;
        if is_unused || AGENT_LISTENERS.contains(&text(&name)) {
            return Ok(None);
        }
        let mut part = Part::new("listener", "", Value::Null);
        if METRICS_LISTENERS
            .iter()
            .any(|prefix| text(&name).starts_with(prefix))
        {
            part.fields = json!({"tls": !find_all(&listener, "transportSocket").is_empty()});
            return Ok(Some(part));
        }
        let is_outbound = listener["trafficDirection"] == "OUTBOUND";
        part.scopes.push(if is_outbound {
            Scope::Outbound
        } else {
            Scope::Inbound
        });
        part.scope_if(listener["useOriginalDst"] == true, Scope::Passthrough);
        part.scope_if(
            is_outbound && self.clusters.are_proxies(&listener),
            Scope::ToProxies,
        );
        take(&mut listener, "additionalAddresses");
        if let Some(socket) = listener.pointer_mut("/address/socketAddress") {
            part.scope_if(take(socket, "address") == "::", Scope::Ipv6);
        }
        for filter in take_items(&mut listener, "listenerFilters")
            .into_iter()
            .map(Part::filter)
        {
            part.push(filter.kind.clone(), filter);
        }

        let mut chains = take_items(&mut listener, "filterChains");
        let mut default = take(&mut listener, "defaultFilterChain");
        if !default.is_null() {
            set(&mut default, "filterChainMatch", json!({"default": true}));
            chains.push(default);
        }
        for mut chain in chains {
            // Only a matcher refers to the names.
            if listener.get("filterChainMatcher").is_none() {
                take(&mut chain, "name");
            }
            let mut matcher = take(&mut chain, "filterChainMatch");
            let mut names = take_items(&mut matcher, "serverNames");
            if names.is_empty() {
                names.push(Value::Null);
            }
            for name in &names {
                let mut child = self.chain(chain.clone(), text(name), &listener)?;
                child.label = chain_label(text(name), &matcher);
                part.add(child.label.clone(), child);
            }
        }
        let is_empty = part
            .children
            .values()
            .all(|child| child.kind != "chain" || child.scopes.contains(&Scope::Closed));
        part.scope_if(is_empty, Scope::Empty);
        part.fields = listener;
        Ok(Some(part))
    }

    fn chain(
        &mut self,
        mut chain: Value,
        server_name: &str,
        listener: &Value,
    ) -> Result<Part, ConfigError> {
        let mut part = Part::new("chain", "", Value::Null);
        let tls = chain["transportSocket"].get("typedConfig");
        part.scope_if(
            tls.is_none() && self.clusters.are_proxies(&chain),
            Scope::ToProxies,
        );
        let mut permission = Permission::new(tls, server_name);
        let filters = take_items(&mut chain, "filters");
        let mut is_closed = filters.is_empty();
        let mut is_http = false;
        for mut filter in filters.into_iter().map(Part::filter) {
            match filter.kind.as_str() {
                "rbac" if permissions::is_about_identity(&filter.fields) => {
                    permission.filters.push(filter.fields);
                    continue;
                }
                "tcp" => {
                    self.clusters.rewrite_backends(&mut filter.fields);
                    let backends = items(&filter.fields["backends"]);
                    is_closed = !backends.iter().any(|backend| self.clusters.serves(backend));
                }
                "http" => {
                    is_http = true;
                    // It would make the listeners of a service's VIPs differ from each other.
                    if let Some(options) = filter.fields.get_mut("httpProtocolOptions")
                        && text(&options["defaultHostForHttp10"])
                            .trim_matches(['[', ']'])
                            .parse()
                            .is_ok_and(is_vip)
                    {
                        take(options, "defaultHostForHttp10");
                    }
                    let table = self.take_route_table(&mut filter.fields)?;
                    let port = &listener["address"]["socketAddress"]["portValue"];
                    routes::add_hosts(&mut filter, table, port, &permission, self.clusters);
                }
                _ => {}
            }
            part.push(filter.kind.clone(), filter);
        }
        // These listeners have chains whose purpose is to close connections.
        if is_closed && (listener["useOriginalDst"] == true || self.is_zone_proxy) {
            let mut closed = Part::new("chain", "", json!({"closed": true}));
            closed.scopes.push(Scope::Closed);
            return Ok(closed);
        }
        part.permission = (!is_http).then_some(permission);
        part.fields = chain;
        Ok(part)
    }

    fn take_route_table(&self, manager: &mut Value) -> Result<Value, ConfigError> {
        let inline = take(manager, "routeConfig");
        if !inline.is_null() {
            return Ok(inline);
        }
        let rds = take(manager, "rds");
        let name = text(&rds["routeConfigName"]);
        self.routes
            .get(name)
            .cloned()
            .ok_or_else(|| ConfigError::Missing {
                kind: "route configuration",
                name: name.to_owned(),
            })
    }
}

/// Lists all conditions of a filter chain, so that the result identifies it.
fn chain_label(server_name: &str, matcher: &Value) -> String {
    let mut sorted = matcher.clone();
    sorted.sort_all_objects();
    let mut words = vec![server_name.to_owned()];
    words
        .extend(entries(&sorted).map(|(field, value)| format!("{field}={value}").replace('"', "")));
    words.join(" ").trim().to_owned()
}

/// Adds a listener. Several VIPs of a service count once, unless their listeners differ.
pub(super) fn add(root: &mut Part, name: &str, mut listener: Part) {
    listener.label = format!("listener {name}");
    let earlier = root.children.get(&listener.label);
    if earlier.is_none_or(|earlier| *earlier != listener) {
        root.add(listener.label.clone(), listener);
    }
}

/// Returns each IP of a listener, with the listener's name at that address. Torii gets Kuma's VIPs
/// only when it takes over, so the service and its tags stand for a VIP.
pub(super) fn addresses(listener: &Value) -> Vec<(String, String)> {
    let last = items(&listener["filterChains"][0]["filters"]).last();
    let service = last.map_or("", |filter| text(&filter["typedConfig"]["statPrefix"]));
    let mut tags: Vec<_> = entries(&listener["metadata"]["filterMetadata"]["io.kuma.tags"])
        .filter(|(key, _)| !["kuma.io/service", "kuma.io/unified-name"].contains(&key.as_str()))
        .map(|(key, value)| format!(",{key}={}", text(value)))
        .collect();
    tags.sort();
    let mut found = Vec::new();
    for holder in items(&listener["additionalAddresses"])
        .iter()
        .chain([listener])
    {
        let socket = &holder["address"]["socketAddress"];
        let ip = text(&socket["address"]);
        let name = if ip.parse().is_ok_and(is_vip) {
            format!("{service}{}:{}", tags.concat(), socket["portValue"])
        } else {
            clusters::address(&holder["address"])
        };
        found.push((ip.to_owned(), name));
    }
    found
}

/// Returns whether an address is in 240.0.0.0/4, from which both products take their VIPs.
fn is_vip(address: IpAddr) -> bool {
    matches!(address.to_canonical(), IpAddr::V4(address) if address.octets()[0] >= 240)
}

/// Returns the hostnames that the proxy's DNS server resolves, by IP (names §2.1).
pub(super) fn hostnames(listeners: &BTreeMap<String, Value>) -> BTreeMap<String, Vec<String>> {
    let mut found = BTreeMap::<String, Vec<String>>::new();
    let mut add = |name: &Value, ips: &Value| {
        for ip in items(ips) {
            found
                .entry(text(ip).to_owned())
                .or_default()
                .push(text(name).to_lowercase());
        }
    };
    for listener in AGENT_LISTENERS
        .iter()
        .filter_map(|name| listeners.get(*name))
    {
        for domain in find_all(listener, "virtualDomains")
            .into_iter()
            .flat_map(items)
        {
            add(
                &domain["name"],
                &domain["endpoint"]["addressList"]["address"],
            );
        }
        for body in find_all(listener, "inlineString") {
            let table: Value = serde_json::from_str(text(body)).unwrap_or_default();
            for record in items(&table["records"]) {
                add(&record["name"], &record["ips"]);
            }
        }
    }
    found
}
