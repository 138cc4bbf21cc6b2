//! Two zones with the resources of `zone.yaml`, and the checks of what a tenant's objects do to them.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::sync::Arc;

use serde_json::{Value, json};
use torii_index::{Index, ProxyId};
use torii_pipeline::{render_egress, render_gateway, render_ingress, render_sidecar};
use torii_render::{DEFAULT_SYSTEM_CA, DataplaneFeatures, Rendered};
use torii_resource::format::{self, FormatError, ReadOptions, universal};
use torii_resource::kinds::HostnameGenerator;
use torii_resource::meta::label;
use torii_resource::{
    KindEntry, Mode, ParsedResource, Resource, ResourceKey, Stamp, Violations, admit, defaults,
    gateway_api, name,
};

use super::changes::{self, TENANT};

const ZONES: [&str; 2] = ["east", "west"];
/// The owners of the keys in `zone.yaml`.
const KEY_OWNERS: [&str; 6] = [TENANT, "BANK", "SHARED", "EDGE", "PSP", "PARTNER"];
/// Text from a MeshProxyPatch of another namespace.
const PATCH_SECRET: &str = "password-of-shop";
/// The API key of another namespace.
const API_KEY: &str = "api-key-of-bank";
/// Only one zone has an egress, because sidecars then get no client keys.
const EGRESS: &str = "{type: ZoneEgress, name: out, networking: {address: 10.9.0.1, port: 10002}}";

pub(super) fn read_data(name: &str) -> String {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/render/isolation");
    std::fs::read_to_string(directory.join(name)).unwrap()
}

fn stored(parsed: &ParsedResource, mode: &Mode) -> Result<Resource, Violations> {
    let admitted = admit(parsed, None, mode)?;
    Ok(Resource {
        key: parsed.key.clone(),
        labels: admitted.labels,
        spec: admitted.spec,
        created: Stamp::default(),
        modified: Stamp::default(),
    })
}

/// Writes a document in a zone. The error is the first invalid field.
fn write(document: &Value, zone: &str) -> Result<Resource, String> {
    let first = |violations: &Violations| violations.iter().next().unwrap().field.clone();
    match format::from_json(
        document.to_string().as_bytes(),
        "object",
        &ReadOptions::default(),
    ) {
        Ok(parsed) => {
            stored(&parsed.resource, &Mode::Zone(zone.to_owned())).map_err(|all| first(&all))
        }
        Err(FormatError::Invalid(documents)) => Err(first(&documents[0].violations)),
        Err(error) => panic!("{error}"),
    }
}

/// An object in the tenant's namespace.
#[derive(Clone)]
pub(super) struct TenantObject {
    kind: &'static KindEntry,
    name: String,
    spec: Value,
    /// Whether it has the role `producer` whatever its content, as another control plane can claim.
    claims_producer: bool,
}

impl fmt::Debug for TenantObject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let how = if self.is_accepted() {
            "accepted"
        } else {
            "stored"
        };
        write!(
            f,
            "{how} {} {}: {}",
            self.kind.descriptor.name, self.name, self.spec
        )
    }
}

impl TenantObject {
    /// Fails with the first field that makes the spec invalid in any namespace.
    pub(super) fn new(
        kind: &'static KindEntry,
        name: &str,
        spec: Value,
        claims_producer: bool,
    ) -> Result<Self, String> {
        let object = Self {
            kind,
            name: name.to_owned(),
            spec,
            claims_producer: claims_producer && kind.is_target_ref_policy(),
        };
        write(&object.document(""), ZONES[0]).map(|_| object)
    }

    fn document(&self, namespace: &str) -> Value {
        let kind = self.kind.descriptor.name;
        let name = &self.name;
        let spec = &self.spec;
        if gateway_api::is_kind(kind) {
            return json!({"type": kind, "name": format!("{name}.{TENANT}"), "spec": spec});
        }
        let metadata =
            json!({"name": name, "namespace": namespace, "labels": {label::ORIGIN: "zone"}});
        json!({"apiVersion": "kuma.io/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec})
    }

    /// Returns whether the tenant can write the object as it is.
    pub(super) fn is_accepted(&self) -> bool {
        !self.claims_producer && write(&self.document(TENANT), ZONES[0]).is_ok()
    }

    /// Returns the resource in `zone`. If a write is rejected, it is the one that an earlier version
    /// or another control plane could have stored.
    fn resource(&self, zone: &str) -> Resource {
        let written = write(&self.document(TENANT), zone);
        let claims_producer =
            self.claims_producer || written.is_err() && self.kind.is_target_ref_policy();
        let mut resource = written.unwrap_or_else(|_| {
            let mut resource = write(&self.document(""), zone).unwrap();
            resource.key.name = format!("{}.{TENANT}", self.name);
            resource.labels.extend([
                (label::DISPLAY_NAME, &*self.name),
                (label::NAMESPACE, TENANT),
            ]);
            resource
        });
        if gateway_api::is_kind(self.kind.descriptor.name) {
            resource.labels.insert(gateway_api::label::TENANT, "true");
        }
        if claims_producer {
            resource.labels.insert(label::POLICY_ROLE, "producer");
        }
        resource
    }

    /// Returns the copy that another zone gets from a global control plane that trusts labels.
    fn forwarded(&self, from: &str) -> Option<Resource> {
        let mut copy = self.resource(from);
        copy.key.name = name::hashed(&copy.key.mesh, &self.name, &[from, TENANT]);
        copy.labels.insert(label::ORIGIN, "global");
        let is_producer = copy.label(label::POLICY_ROLE) == Some("producer");
        (is_producer || self.kind.descriptor.sync.is_forwarded()).then_some(copy)
    }
}

/// The configuration of a proxy.
pub(super) struct ProxyConfig {
    pub(super) rendered: Rendered,
    /// The entries of a sidecar's DNS table.
    hostnames: Value,
}

impl ProxyConfig {
    fn contains(&self, text: &str) -> bool {
        let mut resources = self.rendered.resources.iter();
        resources.any(|(_, resource)| String::from_utf8_lossy(&resource.body).contains(text))
    }
}

/// The documents of `zone.yaml` with new keys.
pub(super) struct Fixture {
    /// The resources of each zone.
    resources: [BTreeMap<ResourceKey, Arc<Resource>>; 2],
    /// A part of each secret that is not the tenant's, by owner.
    secrets: BTreeMap<&'static str, String>,
}

impl Fixture {
    pub(super) fn new() -> Self {
        let mut text = read_data("zone.yaml");
        let mut secrets = BTreeMap::from([
            ("SHOP", PATCH_SECRET.to_owned()),
            ("CLIENT", API_KEY.to_owned()),
        ]);
        for owner in KEY_OWNERS {
            let pair = rcgen::generate_simple_self_signed(["*.example".to_owned()]).unwrap();
            let key = pair.signing_key.serialize_pem();
            secrets.insert(owner, key.lines().nth(2).unwrap().to_owned());
            for (part, pem) in [("CERT", pair.cert.pem()), ("KEY", key)] {
                let variable = format!("${}_{part}", owner.to_uppercase());
                text = text.replace(&variable, &pem.replace('\n', "\\n"));
            }
        }
        secrets.remove(TENANT);
        let texts = [text.clone(), format!("{text}---\n{EGRESS}")];
        Self {
            resources: [0, 1].map(|zone| resources(&texts[zone], zone)),
            secrets,
        }
    }

    pub(super) fn index(&self, zone: usize) -> Index {
        let mut index = Index::new(ZONES[zone]).with_placeholders();
        index.replace(self.resources[zone].values().cloned());
        index
    }

    fn check_secrets(&self, proxy: &ProxyId, config: &ProxyConfig) -> Result<(), String> {
        let mut secrets = self.secrets.iter().filter(|_| proxy.name.ends_with(TENANT));
        let leaked = secrets.find(|(_, secret)| config.contains(secret));
        leaked.map_or(Ok(()), |(owner, _)| {
            Err(format!("receives the secret of {owner}"))
        })
    }
}

/// The running zones, and the configuration of their proxies without the generated objects.
pub(super) struct Zones {
    fixture: Fixture,
    indexes: [Index; 2],
    before: [BTreeMap<ProxyId, ProxyConfig>; 2],
}

impl Zones {
    pub(super) fn new() -> Self {
        let fixture = Fixture::new();
        let indexes = [0, 1].map(|zone| fixture.index(zone));
        let before = [0, 1].map(|zone| {
            let dataplanes = fixture.resources[zone].keys().filter_map(ProxyId::from_key);
            let rendered =
                dataplanes.filter_map(|id| Some((id.clone(), render(&indexes[zone], &id)?)));
            rendered.collect::<BTreeMap<_, _>>()
        });
        for (proxy, config) in before.iter().flatten() {
            assert_eq!(config.rendered.errors, [], "{proxy}");
            assert_eq!(fixture.check_secrets(proxy, config), Ok(()), "{proxy}");
        }
        for proxies in &before {
            let mut ingresses = proxies.iter().filter(|(id, _)| id.is_ingress());
            assert!(ingresses.any(|(_, config)| config.contains("pay_bank_svc_80")));
        }
        for (owner, secret) in &fixture.secrets {
            let is_served = before[0].values().any(|config| config.contains(secret));
            assert!(
                is_served,
                "no proxy has the secret of {owner}, so its absence proves nothing"
            );
        }
        Self {
            fixture,
            indexes,
            before,
        }
    }

    /// Forgets the services that earlier objects created, which an index remembers for a while.
    pub(super) fn restart(&mut self) {
        self.indexes = [0, 1].map(|zone| self.fixture.index(zone));
    }

    /// Applies objects in the zone `home`, and removes them again. Returns whether any proxy there
    /// changes, or how the objects violate the model.
    pub(super) fn try_objects(
        &mut self,
        objects: &[TenantObject],
        home: usize,
    ) -> Result<bool, String> {
        let local = objects.iter().map(|object| object.resource(ZONES[home]));
        let mut documents = objects.iter().map(|object| object.document(TENANT));
        let is_forbidden = documents
            .next_back()
            .is_some_and(|last| write(&last, ZONES[home]).is_err());
        let has_effect = self.try_resources(home, local.collect(), is_forbidden)?;
        let copies = objects
            .iter()
            .filter_map(|object| object.forwarded(ZONES[home]));
        self.try_resources(1 - home, copies.collect(), false)?;
        Ok(has_effect)
    }

    fn try_resources(
        &mut self,
        zone: usize,
        added: Vec<Resource>,
        must_report: bool,
    ) -> Result<bool, String> {
        let index = &mut self.indexes[zone];
        let fixture = &self.fixture;
        let added: Vec<_> = added.into_iter().map(Arc::new).collect();
        let affected = index.apply(crate::support::changes(&added));
        if must_report && index.problems().next().is_none() {
            return Err("a stored object that a write would reject is not reported".to_owned());
        }
        let mut has_effect = false;
        for proxy in affected
            .proxies
            .iter()
            .chain(&affected.sidecars)
            .chain(&affected.removed)
        {
            let old = self.before[zone].get(proxy);
            let new = render(index, proxy);
            has_effect |= old
                .zip(new.as_ref())
                .is_none_or(|(old, new)| old.rendered.resources != new.rendered.resources);
            let result = match (old, &new) {
                (_, Some(new)) if proxy.name.ends_with(TENANT) => fixture.check_secrets(proxy, new),
                (_, None) if proxy.name.ends_with(TENANT) => Ok(()),
                (Some(old), Some(new)) => {
                    changes::check(&old.hostnames, &new.hostnames).and_then(|()| {
                        changes::check_snapshots(&old.rendered.resources, &new.rendered.resources)
                    })
                }
                _ => Err("is added or removed".to_owned()),
            };
            result.map_err(|violation| format!("{proxy} in {}: {violation}", ZONES[zone]))?;
        }
        let keys = added.iter().map(|resource| &resource.key);
        index.apply(keys.map(|key| (key.clone(), fixture.resources[zone].get(key).cloned())));
        Ok(has_effect)
    }
}

/// Stores the documents as the zone would have them, with the default resources.
fn resources(text: &str, zone: usize) -> BTreeMap<ResourceKey, Arc<Resource>> {
    let in_zone = Mode::Zone(ZONES[zone].to_owned());
    let documents =
        universal::parse(&text.replace("$OTHER_ZONE", ZONES[1 - zone]), "zone.yaml").unwrap();
    let written = documents.iter().map(|document| {
        let parsed = &document.resource;
        let descriptor = &parsed.kind.descriptor;
        let is_local = parsed.labels.contains_key(label::NAMESPACE)
            || gateway_api::is_kind(descriptor.name)
            || descriptor.sync.is_zone_owned() && !parsed.labels.contains_key(label::ORIGIN);
        let mode = if is_local { &in_zone } else { &Mode::Global };
        stored(parsed, mode).unwrap_or_else(|violations| panic!("{}: {violations}", parsed.key))
    });
    let policies = defaults::default_policies("default", &[])
        .into_iter()
        .map(|(key, spec)| Resource {
            key,
            spec,
            labels: [].into(),
            created: Stamp::default(),
            modified: Stamp::default(),
        });
    let generators =
        HostnameGenerator::defaults(&Mode::Global).chain(HostnameGenerator::defaults(&in_zone));
    written
        .chain(policies)
        .chain(generators)
        .map(|resource| (resource.key.clone(), Arc::new(resource)))
        .collect()
}

/// Returns `None` if the zone has no such gateway, sidecar, ingress or egress.
pub(super) fn render(index: &Index, id: &ProxyId) -> Option<ProxyConfig> {
    let without_hostnames = |rendered| ProxyConfig {
        rendered,
        hostnames: Value::Null,
    };
    if let Some(view) = index.view(id) {
        return Some(without_hostnames(render_gateway(&view)));
    }
    if let Some(view) = index.ingress(id) {
        return Some(without_hostnames(render_ingress(&view, None)));
    }
    if let Some(view) = index.egress(id) {
        return Some(without_hostnames(render_egress(
            &view,
            &BTreeMap::new(),
            Some(DEFAULT_SYSTEM_CA),
        )));
    }
    let view = index.sidecar(id)?;
    let features = DataplaneFeatures {
        log_pipe: Some("/run/logs".into()),
        system_ca: Some(DEFAULT_SYSTEM_CA.into()),
        ..DataplaneFeatures::default()
    };
    let vips = view.outbound.iter().flat_map(|outbound| outbound.vips());
    let records: Vec<_> = vips.map(|vip| format!("{vip:?}")).collect();
    Some(ProxyConfig {
        rendered: render_sidecar(&view, None, &features),
        hostnames: json!({ "records": records }),
    })
}
