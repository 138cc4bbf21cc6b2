//! A zone that takes every write, as from `torii-kube`, and documents in a short form.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};
use torii_api_types::explain::{Explanation, GatewayRequest, RequestOutcome};
use torii_index::{GatewayView, Index, ProxyId};
use torii_ir::Diagnostic;
use torii_protection::{Decision, ProtectionIndex, WriteContext, decide};
use torii_resource::format::universal;
use torii_resource::{Mode, Resource, ResourceKey, Revision, Stamp};
use torii_translate::{Translator, ZoneBypasses};

pub(crate) const APIS: [&str; 3] = ["HTTPRoute", "MeshGatewayRoute", "MeshHTTPRoute"];

#[derive(Clone)]
pub(crate) struct Zone {
    api: &'static str,
    resources: BTreeMap<ResourceKey, Arc<Resource>>,
    index: Index,
    protection: ProtectionIndex,
    translator: Translator,
    pub(crate) now: i64,
    pub(crate) is_confirmed: bool,
    pub(crate) history: Vec<String>,
}

impl Zone {
    pub(crate) fn new(api: &'static str) -> Self {
        let mut zone = Self {
            api,
            resources: BTreeMap::new(),
            index: Index::new("").with_placeholders(),
            protection: ProtectionIndex::new(&Mode::Zone(String::new())),
            translator: Translator::default(),
            now: 0,
            is_confirmed: false,
            history: vec![api.to_owned()],
        };
        let claim = if api == "HTTPRoute" {
            ", torii.io/gateway: ns/edge"
        } else {
            ""
        };
        zone.write(&format!("{{type: Dataplane, name: gw, networking: {{address: 127.0.0.1, gateway: {{type: BUILTIN, tags: {{kuma.io/service: edge_ns_gateway{claim}}}}}}}}}"));
        zone.write("{type: Dataplane, name: app, networking: {address: 127.0.1.1, inbound: [{port: 80, tags: {kuma.io/service: app}}]}}");
        zone.write("{type: BackendService, name: app.ns, spec: {ports: [{port: 80, endpoints: [{address: 127.0.1.1, port: 80}]}]}}");
        zone.write("{type: GatewayClass, name: torii, spec: {controllerName: torii.io/gateway-controller}}");
        zone.write("gateway web=*");
        zone.history.truncate(1);
        zone
    }

    /// Writes [documents](Self::document) that are separated by `; `. A leading `-` deletes one.
    pub(crate) fn write(&mut self, batch: &str) -> Decision {
        self.history.push(batch.to_owned());
        self.now += 1;
        let stamp = Stamp {
            revision: Revision(self.now.unsigned_abs()),
            time: jiff::Timestamp::from_second(self.now).unwrap(),
        };
        let mut changes = Vec::new();
        for text in batch.split("; ") {
            let document = self.document(text.trim_start_matches('-'));
            let parsed = universal::parse(&document, "test")
                .unwrap()
                .remove(0)
                .resource;
            let resource = Resource {
                created: self
                    .resources
                    .get(&parsed.key)
                    .map_or(stamp, |stored| stored.created),
                modified: stamp,
                key: parsed.key.clone(),
                labels: parsed.labels,
                spec: parsed.spec,
            };
            changes.push((
                parsed.key,
                (!text.starts_with('-')).then(|| Arc::new(resource)),
            ));
        }
        let decision = decide(
            &self.protection.resolve(&changes),
            WriteContext {
                now: self.now,
                is_confirmed: &|_, _| self.is_confirmed,
            },
        );
        for (key, spec) in &decision.retained {
            let resource = spec.as_ref().map(|spec| Resource {
                key: key.clone(),
                labels: [].into(),
                spec: serde_json::to_vec(spec).unwrap().into(),
                created: stamp,
                modified: stamp,
            });
            changes.push((key.clone(), resource.map(Arc::new)));
        }
        for (key, resource) in changes.clone() {
            self.resources.remove(&key);
            self.resources.extend(resource.map(|stored| (key, stored)));
        }
        self.protection.update(&changes);
        self.index.apply(changes);
        decision
    }

    /// Returns the fields of the references that match nothing.
    pub(crate) fn unmatched_fields(&self) -> Vec<String> {
        self.index
            .unmatched_references(&[])
            .into_iter()
            .map(|reference| reference.field)
            .collect()
    }

    /// Forgets everything but the resources.
    pub(crate) fn restart(&mut self) {
        let all: Vec<_> = self
            .resources
            .clone()
            .into_iter()
            .map(|(key, stored)| (key, Some(stored)))
            .collect();
        self.protection = ProtectionIndex::new(&Mode::Zone(String::new()));
        self.protection.update(&all);
        self.index = Index::new("").with_placeholders();
        self.index.apply(all);
    }

    fn view(&mut self) -> GatewayView {
        let proxy = ProxyId {
            mesh: "default".to_owned(),
            name: "gw".to_owned(),
        };
        self.index.view(&proxy).unwrap()
    }

    /// Returns the reasons of the warnings between the gateways of the proxies `gw` and `gw2`.
    pub(crate) fn bypasses_between_gateways(&self, known: &mut ZoneBypasses) -> Vec<String> {
        let ways = ["gw", "gw2"].map(|name| {
            let proxy = ProxyId {
                mesh: "default".to_owned(),
                name: name.to_owned(),
            };
            Translator::default()
                .translate(&self.index.view(&proxy).unwrap().group)
                .ways
        });
        let [incremental, fresh] = [known, &mut ZoneBypasses::default()]
            .map(|bypasses| bypasses.update(ways.iter().map(Arc::as_ref)));
        assert_eq!(incremental, fresh, "{:#?}", self.history);
        fresh.into_iter().map(|found| found.reason).collect()
    }

    pub(crate) fn explain(&mut self, url: &str) -> Explanation {
        let scheme = if url.contains("://") { "" } else { "http://" };
        let mut request = GatewayRequest::get(&format!("{scheme}{url}")).unwrap();
        request.client_ip = Some([203, 0, 113, 1].into());
        torii_explain::explain(&self.view(), &request)
    }

    /// Returns the route that forwards a stranger's request, and the path that the backend gets.
    pub(crate) fn delivery(&mut self, url: &str) -> Option<(String, String)> {
        let explanation = self.explain(url);
        let RequestOutcome::Forwarded(to) = explanation.outcome else {
            return None;
        };
        Some((format!("{:?}", explanation.route.chosen?), to.path))
    }

    /// Returns the errors and warnings of the gateway, each as `SEVERITY KIND NAME: REASON`. The translator
    /// that has followed earlier calls must agree with a new one.
    pub(crate) fn problems(&mut self) -> Vec<String> {
        let group = self.view().group;
        let [incremental, fresh] =
            [&mut self.translator, &mut Translator::default()].map(|translator| {
                let translation = translator.translate(&group);
                [translation.errors, translation.notes].concat()
            });
        assert_eq!(incremental, fresh, "{:#?}", self.history);
        let describe = |found: Diagnostic| {
            let resource = &found.resource;
            format!(
                "{:?} {} {}: {}",
                found.severity, resource.kind, resource.name, found.reason
            )
        };
        fresh.into_iter().map(describe).collect()
    }

    /// Checks that one of the [problems](Self::problems) starts with `subject` and has `text`.
    #[track_caller]
    pub(crate) fn expect_problem(&mut self, subject: &str, text: &str) {
        let problems = self.problems();
        let mut lines = problems.iter();
        assert!(
            lines.any(|line| line.starts_with(subject) && line.contains(text)),
            "{problems:#?}"
        );
    }

    /// Returns the status that a stranger gets for `HOST/PATH` or a URL, or 0 for a closed connection.
    pub(crate) fn status(&mut self, url: &str) -> u16 {
        match self.explain(url).outcome {
            RequestOutcome::Answered(reply) => reply.status,
            RequestOutcome::Forwarded(_) | RequestOutcome::Connected { .. } => 200,
            _ => 0,
        }
    }

    /// Checks pairs of a request and a status, such as `a.com/ 200, a.com/admin 403`.
    #[track_caller]
    pub(crate) fn expect(&mut self, pairs: &str) {
        for (url, status) in pairs.split(", ").map(|pair| pair.split_once(' ').unwrap()) {
            assert_eq!(
                self.status(url).to_string(),
                status,
                "{url} after {:#?}",
                self.history
            );
        }
    }

    /// Expands these forms, in which a path is a prefix unless it starts with `=` or `~`:
    /// - `gateway LISTENER=HOSTNAME...`
    /// - `route NAME HOSTNAME PATH [RULE]`
    /// - `policy NAME TARGET[#SECTION] [EXEMPT_ROUTE]`, which refuses everyone. The gateway is called `edge`.
    pub(crate) fn document(&self, text: &str) -> String {
        let words: Vec<_> = text.split(' ').collect();
        let is_kuma = self.api != "HTTPRoute";
        let word = |index: usize, default| words.get(index).copied().unwrap_or(default);
        let document = match words[0] {
            "gateway" => gateway(&words[1..], is_kuma),
            "route" => self.route(words[1], word(2, "*"), word(3, "/"), word(4, "main")),
            "policy" => {
                let (name, section) = word(2, "none")
                    .split_once('#')
                    .unwrap_or_else(|| (word(2, "none"), ""));
                let gateway = if is_kuma { "MeshGateway" } else { "Gateway" };
                let mut target =
                    json!({"kind": if name == "edge" { gateway } else { self.api }, "name": name});
                match section {
                    "" => {}
                    _ if is_kuma => target["tags"] = json!({"listener": section}),
                    _ => target["sectionName"] = section.into(),
                }
                let exempt: Vec<_> = words
                    .get(3)
                    .into_iter()
                    .flat_map(|names| names.split(','))
                    .map(|name| json!({"kind": self.api, "name": name}))
                    .collect();
                let spec = json!({"targetRefs": [target], "exemptRoutes": exempt, "sourceIPs": {"deny": ["0.0.0.0/0"]}});
                json!({"type": "AuthorizationPolicy", "name": format!("{}.ns", words[1]), "spec": spec})
            }
            _ => return text.to_owned(),
        };
        document.to_string()
    }

    fn route(&self, name: &str, hostname: &str, path: &str, rule: &str) -> Value {
        let hostnames: Vec<_> = (hostname != "*").then_some(hostname).into_iter().collect();
        let (kind, legacy_kind, value) = match path.split_at(1) {
            ("=", path) => ("Exact", "EXACT", path),
            ("~", pattern) => ("RegularExpression", "REGEX", pattern),
            _ => ("PathPrefix", "PREFIX", path),
        };
        let matches = json!([{"path": {"type": kind, "value": value}}]);
        match self.api {
            "HTTPRoute" => {
                let rule = json!({"name": rule, "matches": matches, "backendRefs": [{"name": "app", "port": 80}]});
                let spec = json!({"parentRefs": [{"name": "edge"}], "hostnames": hostnames, "rules": [rule]});
                json!({"type": self.api, "name": format!("{name}.ns"), "spec": spec})
            }
            "MeshGatewayRoute" => {
                let rule = json!({"matches": [{"path": {"match": legacy_kind, "value": value}}], "backends": [{"destination": {"kuma.io/service": "app"}}]});
                json!({"type": self.api, "name": name, "selectors": selectors(), "conf": {"http": {"hostnames": hostnames, "rules": [rule]}}})
            }
            _ => {
                let rule = json!({"matches": matches, "default": {"backendRefs": [{"kind": "MeshService", "name": "app"}]}});
                let to = json!([{"targetRef": {"kind": "Mesh"}, "hostnames": hostnames, "rules": [rule]}]);
                json!({"type": self.api, "name": name, "spec": {"targetRef": {"kind": "MeshGateway", "name": "edge"}, "to": to}})
            }
        }
    }
}

fn selectors() -> Value {
    json!([{"match": {"kuma.io/service": "edge_ns_gateway"}}])
}

fn gateway(listeners: &[&str], is_kuma: bool) -> Value {
    let listeners = listeners
        .iter()
        .map(|text| {
            let (name, hostname) = text.split_once('=').unwrap();
            let mut listener = json!({"port": 80, "protocol": "HTTP"});
            if hostname != "*" {
                listener["hostname"] = hostname.into();
            }
            if is_kuma {
                listener["tags"] = json!({"listener": name});
            } else {
                listener["name"] = name.into();
            }
            listener
        })
        .collect::<Vec<_>>();
    if is_kuma {
        json!({"type": "MeshGateway", "name": "edge", "selectors": selectors(), "conf": {"listeners": listeners}})
    } else {
        json!({"type": "Gateway", "name": "edge.ns", "spec": {"gatewayClassName": "torii", "listeners": listeners}})
    }
}
