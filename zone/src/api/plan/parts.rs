//! Finds the rules and hostnames that a candidate changes, and the counters that belong to each.

use std::collections::{BTreeMap, BTreeSet};

use torii_api_types::rollout::ScopePart;
use torii_api_types::status::original_key;
use torii_ir as ir;
use torii_status_proto::traffic::v1::HostEvent;

/// The parts of a gateway that the health gate evaluates separately.
#[derive(Clone, Debug, Default)]
pub(crate) struct ChangedParts {
    /// The candidate's changed rules, by the names of their routes in Envoy.
    pub(crate) candidate_rules: BTreeMap<String, ScopePart>,
    /// The same rules, by the names that their routes have in the stable version.
    pub(crate) stable_rules: BTreeMap<String, ScopePart>,
    /// The stable rules that lose a match, by the name of its route.
    pub(crate) removed_rules: BTreeMap<String, ScopePart>,
    /// Whether each hostname changes, by port. The unchanged ones keep their requests from wildcards.
    hosts: BTreeMap<(u32, HostEvent), BTreeMap<String, bool>>,
}

impl ChangedParts {
    /// Adds the differences between the stable version and the candidate.
    pub(super) fn add(&mut self, versions: [&ir::Gateway; 2]) {
        let [before, after] = versions.map(routes_by_resource);
        let resources: BTreeSet<_> = before.keys().chain(after.keys()).collect();
        for resource in resources {
            let old = before.get(resource).map_or(&[][..], Vec::as_slice);
            let new = after.get(resource).map_or(&[][..], Vec::as_slice);
            self.add_rules(old, new, versions);
        }
        self.add_hosts(versions);
        self.add_server_names(versions);
    }

    fn add_rules(&mut self, old: &[&ir::Route], new: &[&ir::Route], versions: [&ir::Gateway; 2]) {
        let mut changed = BTreeMap::new();
        for route in new {
            let is_kept = old.iter().any(|other| {
                other.matcher == route.matcher
                    && other.rewrite == route.rewrite
                    && other.rule == route.rule
            });
            if !is_kept || has_changed_backend(route, versions) {
                changed
                    .entry(route.id.rule)
                    .or_insert_with(|| rule_of(route));
            }
        }
        for route in new {
            if let Some(part) = changed.get(&route.id.rule) {
                self.candidate_rules
                    .insert(route.id.to_string(), part.clone());
            }
        }
        for route in old {
            let Some(rule) = successor(route, old, new) else {
                self.removed_rules
                    .insert(route.id.to_string(), rule_of(route));
                continue;
            };
            if let Some(part) = changed.get(&rule) {
                self.stable_rules.insert(route.id.to_string(), part.clone());
            }
        }
    }

    fn add_hosts(&mut self, versions: [&ir::Gateway; 2]) {
        let [before, after] = versions.map(virtual_hosts);
        for (key, host) in before.iter().chain(&after) {
            let (port, _, domain) = *key;
            let pair = [before.get(key), after.get(key)];
            self.add_host(port, HostEvent::Request, domain, pair[0] != pair[1]);
            let [old, new] = pair.map(|version| version.and_then(|host| host.health.as_deref()));
            for name in host
                .health
                .iter()
                .flat_map(|health| health.hostnames.keys())
            {
                self.add_host(port, HostEvent::Probe, name, old != new);
            }
        }
    }

    fn add_server_names(&mut self, versions: [&ir::Gateway; 2]) {
        let [before, after] = versions.map(chains);
        let [stable, candidate] = versions;
        for (key, chain) in before.iter().chain(&after) {
            let has_new_secret = match &chain.tls {
                ir::DownstreamTls::None => continue,
                // The CA for clients is a secret too.
                _ if chain.client_validation.is_some() => stable.secrets != candidate.secrets,
                ir::DownstreamTls::Terminate(names) => names
                    .iter()
                    .any(|name| stable.secrets.get(name) != candidate.secrets.get(name)),
                ir::DownstreamTls::Passthrough
                | ir::DownstreamTls::OnDemand { .. }
                | ir::DownstreamTls::Mesh => false,
            };
            let (port, name) = *key;
            let is_changed = has_new_secret || before.get(key) != after.get(key);
            self.add_host(port, HostEvent::Handshake, name, is_changed);
            if chain.is_on_demand()
                && let ir::Traffic::Http { route_table } = &chain.traffic
            {
                let tables = versions.map(|gateway| gateway.route_tables.get(route_table));
                for host in tables
                    .into_iter()
                    .flatten()
                    .flat_map(|table| table.all_hosts())
                {
                    let [old, new] =
                        versions.map(|gateway| gateway.on_demand_certificate(port, &host.domain));
                    self.add_host(
                        port,
                        HostEvent::Handshake,
                        &host.domain,
                        is_changed || old != new,
                    );
                }
            }
        }
    }

    fn add_host(&mut self, port: u32, event: HostEvent, name: &str, is_changed: bool) {
        let names = self.hosts.entry((port, event)).or_default();
        *names.entry(name.to_owned()).or_default() |= is_changed;
    }

    /// Returns the part of the most specific hostname that covers `host`, if that changes.
    pub(crate) fn of_host(&self, port: u32, event: HostEvent, host: &str) -> Option<ScopePart> {
        let names = self.hosts.get(&(port, event))?;
        let wildcards = host
            .match_indices('.')
            .map(|(dot, _)| format!("*{}", &host[dot..]));
        let mut patterns = std::iter::once(host.to_owned())
            .chain(wildcards)
            .chain(["*".to_owned()]);
        let (name, is_changed) = patterns.find_map(|pattern| names.get_key_value(&pattern))?;
        is_changed.then(|| host_part(event, name))
    }

    /// Returns all changed parts. Rules have no port.
    pub(crate) fn all(&self) -> BTreeSet<(Option<u32>, ScopePart)> {
        let mut all = BTreeSet::new();
        for rule in self.candidate_rules.values() {
            all.insert((None, rule.clone()));
        }
        for ((port, event), names) in &self.hosts {
            for (name, is_changed) in names {
                if *is_changed {
                    all.insert((Some(*port), host_part(*event, name)));
                }
            }
        }
        all
    }
}

fn host_part(event: HostEvent, name: &str) -> ScopePart {
    match event {
        HostEvent::Request => ScopePart::Hostname(name.to_owned()),
        HostEvent::Probe => ScopePart::HealthEndpoint(name.to_owned()),
        HostEvent::Handshake => ScopePart::Handshakes(name.to_owned()),
    }
}

fn rule_of(route: &ir::Route) -> ScopePart {
    use ir::PathMatch::{Exact, Prefix, Regex};
    let (Exact(path) | Prefix(path) | Regex(path)) = &route.matcher.path;
    ScopePart::Rule {
        route: original_key(&route.id.resource.key()),
        rule: route.id.rule,
        path: if path.is_empty() {
            "/".to_owned()
        } else {
            path.clone()
        },
    }
}

/// Returns the index of the candidate's rule that has a stable `route`'s match, or a new one in its place.
fn successor(route: &ir::Route, old: &[&ir::Route], new: &[&ir::Route]) -> Option<usize> {
    let moved = new
        .iter()
        .filter(|other| other.matcher == route.matcher)
        .min_by_key(|other| other.id.rule.abs_diff(route.id.rule));
    if let Some(moved) = moved {
        return Some(moved.id.rule);
    }
    let edited = new.iter().find(|other| other.id == route.id)?;
    old.iter()
        .all(|other| other.matcher != edited.matcher)
        .then_some(route.id.rule)
}

fn has_changed_backend(route: &ir::Route, [before, after]: [&ir::Gateway; 2]) -> bool {
    let ir::Action::Forward(forward) = &route.rule.action else {
        return false;
    };
    let mut clusters = forward
        .backends
        .iter()
        .filter_map(|backend| backend.target.valid_cluster());
    clusters.any(|name| {
        before.clusters.get(name) != after.clusters.get(name)
            || before.endpoints.get(name) != after.endpoints.get(name)
    })
}

pub(super) fn routes_by_resource(
    gateway: &ir::Gateway,
) -> BTreeMap<&ir::ResourceRef, Vec<&ir::Route>> {
    let mut routes = BTreeMap::<_, Vec<_>>::new();
    for route in gateway.routes() {
        routes.entry(&route.id.resource).or_default().push(route);
    }
    routes
}

/// Returns the filter chains by port and server name.
fn chains(gateway: &ir::Gateway) -> BTreeMap<(u32, &str), &ir::Chain> {
    let mut chains = BTreeMap::new();
    for listener in gateway.listeners.iter() {
        for chain in &listener.chains {
            chains.insert((listener.port, chain.server_name.as_str()), chain);
        }
    }
    chains
}

/// Returns the virtual hosts by port, server name and domain.
fn virtual_hosts(gateway: &ir::Gateway) -> BTreeMap<(u32, &str, &str), &ir::VirtualHost> {
    let mut hosts = BTreeMap::new();
    for ((port, server_name), chain) in chains(gateway) {
        if let ir::Traffic::Http { route_table } = &chain.traffic
            && let Some(table) = gateway.route_tables.get(route_table)
        {
            for host in table.all_hosts() {
                hosts.insert((port, server_name, host.domain.as_str()), &**host);
            }
        }
    }
    hosts
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use torii_index::{Index, ProxyId};
    use torii_resource::format::universal;
    use torii_resource::{Resource, Stamp};
    use torii_translate::Translator;

    use super::*;

    /// Returns a gateway with one route, whose rules each send a path to a service.
    fn gateway(rules: &[(&str, &str)]) -> ir::Gateway {
        let mut texts = Vec::new();
        for (path, service) in rules {
            texts.push(format!("{{matches: [{{path: {{match: EXACT, value: {path}}}}}], backends: [{{destination: {{kuma.io/service: {service}}}}}]}}"));
        }
        let route = format!(
            "{{type: MeshGatewayRoute, name: shop, selectors: [{{match: {{kuma.io/service: gw}}}}], conf: {{http: {{rules: [{}]}}}}}}",
            texts.join(", ")
        );
        let documents = [
            "{type: Dataplane, name: gw, networking: {address: 127.0.0.1, gateway: {type: BUILTIN, tags: {kuma.io/service: gw}}}}",
            "{type: MeshGateway, name: edge, selectors: [{match: {kuma.io/service: gw}}], conf: {listeners: [{port: 80, protocol: HTTP}]}}",
            "{type: Dataplane, name: app, networking: {address: 127.0.1.1, inbound: [{port: 80, tags: {kuma.io/service: blue}}, {port: 81, tags: {kuma.io/service: green}}]}}",
            route.as_str(),
        ];
        let mut index = Index::new("");
        index.apply(documents.into_iter().map(|text| {
            let parsed = universal::parse(text, "test").unwrap().remove(0).resource;
            let resource = Resource {
                key: parsed.key.clone(),
                labels: parsed.labels,
                spec: parsed.spec,
                created: Stamp::default(),
                modified: Stamp::default(),
            };
            (parsed.key, Some(Arc::new(resource)))
        }));
        let id = ProxyId {
            mesh: "default".to_owned(),
            name: "gw".to_owned(),
        };
        Translator::default()
            .translate(&index.view(&id).unwrap().group)
            .gateway
    }

    #[test]
    fn rules_are_paired_by_match_and_then_by_position() {
        let before = gateway(&[
            ("/gone", "blue"),
            ("/moved", "blue"),
            ("/old", "blue"),
            ("/same", "blue"),
        ]);
        let after = gateway(&[
            ("/moved", "green"),
            ("/added", "blue"),
            ("/new", "blue"),
            ("/same", "blue"),
        ]);
        let mut parts = ChangedParts::default();
        parts.add([&before, &after]);
        let paths = |rules: &BTreeMap<String, ScopePart>| {
            [0, 1, 2, 3].map(|index| {
                let name = format!("MeshGatewayRoute/default/shop/rule/{index}/match/0");
                match rules.get(&name) {
                    Some(ScopePart::Rule { path, .. }) => path.clone(),
                    _ => String::new(),
                }
            })
        };
        assert_eq!(
            paths(&parts.candidate_rules),
            ["/moved", "/added", "/new", ""]
        );
        assert_eq!(paths(&parts.stable_rules), ["", "/moved", "/new", ""]);
        assert_eq!(paths(&parts.removed_rules), ["/gone", "", "", ""]);
    }

    #[test]
    fn host_counts_for_most_specific_name_if_that_changes() {
        let mut parts = ChangedParts::default();
        for (name, is_changed) in [("*", true), ("*.shop.test", true), ("api.shop.test", false)] {
            parts.add_host(443, HostEvent::Handshake, name, is_changed);
        }
        for (host, name) in [
            ("a.b.shop.test", Some("*.shop.test")),
            ("shop.test", Some("*")),
            ("api.shop.test", None),
        ] {
            let expected = name.map(|name| ScopePart::Handshakes(name.to_owned()));
            assert_eq!(parts.of_host(443, HostEvent::Handshake, host), expected);
        }
    }
}
