//! Two zones with the resources of `zone.yaml`, and the checks of what a tenant's objects do to them.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::sync::Arc;

use serde_json::{Value, json};
use torii_index::{Index, ProxyId};
use torii_pipeline::{render_egress, render_gateway, render_sidecar};
use torii_render::{DEFAULT_SYSTEM_CA, DataplaneFeatures, Rendered};
use torii_resource::format::{self, FormatError, ReadOptions, universal};
use torii_resource::kinds::HostnameGenerator;
use torii_resource::meta::label;
use torii_resource::{
    KindEntry, Mode, ParsedResource, Resource, Stamp, Violations, admit, defaults, gateway_api,
    name,
};

use super::changes::{self, TENANT};

const ZONES: [&str; 2] = ["east", "west"];
/// The owners of the keys in `zone.yaml`.
const KEY_OWNERS: [&str; 6] = [TENANT, "BANK", "SHARED", "EDGE", "PSP", "PARTNER"];
/// Text from a MeshProxyPatch of another namespace.
const PATCH_SECRET: &str = "password-of-shop";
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
        let (kind, name, spec) = (self.kind.descriptor.name, &self.name, &self.spec);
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
struct ProxyConfig {
    rendered: Rendered,
    /// The entries of a sidecar's DNS table.
    hostnames: Value,
}

impl ProxyConfig {
    fn contains(&self, text: &str) -> bool {
        let mut resources = self.rendered.resources.iter();
        resources.any(|(_, resource)| String::from_utf8_lossy(&resource.body).contains(text))
    }
}

type ZoneConfig = BTreeMap<ProxyId, ProxyConfig>;

pub(super) struct Zones {
    resources: [Vec<Arc<Resource>>; 2],
    before: Vec<ZoneConfig>,
    /// A part of each secret that is not the tenant's, by owner.
    secrets: BTreeMap<&'static str, String>,
}

impl Zones {
    pub(super) fn new() -> Self {
        let mut text = read_data("zone.yaml");
        let mut secrets = BTreeMap::from([("SHOP", PATCH_SECRET.to_owned())]);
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
        let mut zones = Self {
            resources: [0, 1].map(|zone| resources(&texts[zone], zone)),
            before: Vec::new(),
            secrets,
        };
        zones.before = (0..2)
            .map(|zone| render(&zones.index(zone, Vec::new())))
            .collect();
        for (proxy, config) in zones.before.iter().flatten() {
            assert_eq!(config.rendered.errors, [], "{proxy}");
        }
        for (owner, secret) in &zones.secrets {
            let is_served = zones.before[0]
                .values()
                .any(|config| config.contains(secret));
            assert!(
                is_served,
                "no proxy has the secret of {owner}, so its absence proves nothing"
            );
        }
        zones
    }

    /// Returns the index of a zone with these further resources.
    pub(super) fn index(&self, zone: usize, added: Vec<Resource>) -> Index {
        let mut index = Index::new(ZONES[zone]).with_placeholders();
        let all = self.resources[zone]
            .iter()
            .cloned()
            .chain(added.into_iter().map(Arc::new));
        index.replace(all);
        index
    }

    /// Applies objects in the zone `home`. Returns whether any proxy changes, or how the objects
    /// violate the model.
    pub(super) fn apply(&self, objects: &[TenantObject], home: usize) -> Result<bool, String> {
        let local = objects.iter().map(|object| object.resource(ZONES[home]));
        let index = self.index(home, local.collect());
        if let [object] = objects
            && write(&object.document(TENANT), ZONES[home]).is_err()
            && index.problems().next().is_none()
        {
            return Err("a stored object that a write would reject is not reported".to_owned());
        }
        let has_effect = self.compare(home, &index)?;
        let copies: Vec<_> = objects
            .iter()
            .filter_map(|object| object.forwarded(ZONES[home]))
            .collect();
        if !copies.is_empty() {
            self.compare(1 - home, &self.index(1 - home, copies))?;
        }
        Ok(has_effect)
    }

    fn compare(&self, zone: usize, index: &Index) -> Result<bool, String> {
        let (before, after) = (&self.before[zone], render(index));
        let mut has_effect = false;
        for (proxy, config) in &after {
            let located = |violation| format!("{proxy} in {}: {violation}", ZONES[zone]);
            let old = before.get(proxy);
            has_effect |= old.is_none_or(|old| old.rendered.resources != config.rendered.resources);
            if proxy.name.ends_with(TENANT) {
                let leaked = self
                    .secrets
                    .iter()
                    .find(|(_, secret)| config.contains(secret));
                if let Some((owner, _)) = leaked {
                    return Err(located(format!("receives the secret of {owner}")));
                }
            } else {
                let old = old.unwrap();
                changes::check(&old.hostnames, &config.hostnames).map_err(located)?;
                changes::check_snapshots(&old.rendered.resources, &config.rendered.resources)
                    .map_err(located)?;
            }
        }
        let mut removed = before.keys().filter(|proxy| !after.contains_key(proxy));
        match removed.find(|proxy| !proxy.name.ends_with(TENANT)) {
            Some(proxy) => Err(format!("{proxy} is removed")),
            None => Ok(has_effect),
        }
    }
}

/// Stores the documents as the zone would have them, with the default resources.
fn resources(text: &str, zone: usize) -> Vec<Arc<Resource>> {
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
        .map(Arc::new)
        .collect()
}

fn render(index: &Index) -> ZoneConfig {
    let features = DataplaneFeatures {
        log_pipe: Some("/run/logs".into()),
        system_ca: Some(DEFAULT_SYSTEM_CA.into()),
        ..DataplaneFeatures::default()
    };
    let gateways = index
        .proxies()
        .map(|id| (id.clone(), render_gateway(&index.view(id).unwrap())));
    let egresses = index.egresses().map(|id| {
        let view = index.egress(id).unwrap();
        (
            id.clone(),
            render_egress(&view, &BTreeMap::new(), Some(DEFAULT_SYSTEM_CA)),
        )
    });
    let mut all: ZoneConfig = gateways
        .chain(egresses)
        .map(|(id, rendered)| {
            (
                id,
                ProxyConfig {
                    rendered,
                    hostnames: Value::Null,
                },
            )
        })
        .collect();
    for name in ["web.shop", "pay.bank", "vm", "app.tenant", "new.tenant"] {
        let id = ProxyId {
            mesh: "default".to_owned(),
            name: name.to_owned(),
        };
        let Some(view) = index.sidecar(&id) else {
            continue;
        };
        let vips = view.outbound.iter().flat_map(|outbound| outbound.vips());
        let records: Vec<_> = vips.map(|vip| format!("{vip:?}")).collect();
        let config = ProxyConfig {
            rendered: render_sidecar(&view, None, &features),
            hostnames: json!({ "records": records }),
        };
        all.insert(id, config);
    }
    all
}
