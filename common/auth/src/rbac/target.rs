//! What a request acts on, in the terms that rules limit.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde_json::Value;
use torii_resource::format::spec::decode_fields;
use torii_resource::labels::Labels;
use torii_resource::meta::label;
use torii_resource::registry::KINDS;
use torii_resource::served_hostnames::{self, Hostnames};
use torii_resource::{
    Access, KindEntry, Mode, Resource, ResourceKey, Scope, gateway_api, namespace, secret_refs,
};

/// Stands for every value of an attribute, so that only a rule without that limit applies.
pub(super) const ALL: &str = "*";

/// A set of kinds, with one bit for each entry of the registry.
pub(super) type KindSet = u128;
/// The member of a [`KindSet`] for targets that are not resources.
pub(super) const NO_KIND: KindSet = 1 << 127;
const _: () = assert!(KINDS.len() < 127);

/// Returns the set of the kinds that `include` accepts.
pub(super) fn kind_set(include: impl Fn(&KindEntry) -> bool) -> KindSet {
    let kinds = KINDS.iter().enumerate().filter(|(_, kind)| include(kind));
    kinds.fold(0, |set, (index, _)| set | 1 << index)
}

/// A resource, a set of resources, a proxy or a token. A rule that limits an attribute never applies
/// to a target without it.
#[derive(Clone, Debug, Default)]
pub struct Target<'a> {
    pub(super) kind: Option<&'static KindEntry>,
    /// Empty for a kind that this version does not know.
    pub(super) kinds: KindSet,
    /// The name, without the namespace.
    pub name: Option<&'a str>,
    /// The mesh.
    pub mesh: Option<&'a str>,
    /// The namespace.
    pub namespace: Option<&'a str>,
    /// The zone in which a resource is written, or for which a token is valid.
    pub zone: Option<&'a str>,
    /// The tags to which a dataplane token is limited.
    pub token_tags: Option<&'a BTreeMap<String, Vec<String>>>,
    spec: Option<&'a [u8]>,
    /// Replaces the hostnames of `spec`.
    given_hostnames: Option<Hostnames>,
    hostnames: OnceCell<Hostnames>,
    fields: OnceCell<Value>,
}

impl<'a> Target<'a> {
    /// Returns a target that is not a resource, such as a proxy or a token.
    pub fn other() -> Self {
        Self {
            kinds: NO_KIND,
            ..Self::default()
        }
    }

    /// Returns the target that stands for every resource of a kind.
    pub fn all(kind: &str) -> Self {
        let Ok(index) = KINDS.binary_search_by(|entry| entry.descriptor.name.cmp(kind)) else {
            return Self::default();
        };
        let kind = &KINDS[index];
        Self {
            kind: Some(kind),
            kinds: 1 << index,
            name: Some(ALL),
            mesh: (kind.descriptor.scope == Scope::Mesh).then_some(ALL),
            ..Self::default()
        }
    }

    /// Returns the targets that stand for every secret that a gateway of `mesh` can receive.
    pub fn gateway_secrets(mesh: &'a str) -> [Self; 3] {
        [
            Self::all("Secret").in_mesh(mesh),
            Self::all("TLSSecret"),
            Self::all("OpaqueSecret"),
        ]
    }

    /// Returns the target that stands for any resource with this key.
    pub fn key(key: &'a ResourceKey) -> Self {
        let kind = key.kind.as_str();
        let mut target = Self::all(kind);
        let name = gateway_api::original_name(kind, &key.name);
        target.name = Some(name);
        target.mesh = target.mesh.and(Some(&key.mesh));
        if target.kind.is_some_and(|kind| kind.descriptor.namespaced) && gateway_api::is_kind(kind)
        {
            target.set_namespace(name.rsplit_once('.').map(|(_, namespace)| namespace));
        }
        target
    }

    /// Returns a resource as the target of a read, which trusts its labels: an author can use them
    /// only to show their own resource to others.
    pub fn read(resource: &'a Resource) -> Self {
        let mut target = Self::key(&resource.key);
        target.spec = Some(&resource.spec);
        target.zone = resource.label(label::ZONE);
        if target.namespace.is_none() {
            // The name of a copy from another zone has a suffix.
            target.name = resource.label(label::DISPLAY_NAME).or(target.name);
            target.set_namespace(resource.label(label::NAMESPACE));
        }
        target
    }

    /// Returns a version of a resource as the target of a write on this control plane.
    pub fn written(key: &'a ResourceKey, labels: &Labels, spec: &'a [u8], mode: &'a Mode) -> Self {
        let mut target = Self::key(key);
        target.spec = Some(spec);
        target.zone = match mode {
            Mode::Global => None,
            Mode::Zone(zone) => Some(zone),
        };
        if let (Some(kind), Scope::Mesh) = (target.kind, target.scope()) {
            target.set_namespace(namespace::confining_namespace(kind, key, labels, spec));
        }
        // Such a resource can affect other namespaces, so a rule for its own does not allow it.
        if !target.kind.is_some_and(KindEntry::is_safe_for_tenants) {
            target.namespace = None;
        }
        target
    }

    /// Sets the hostnames, in place of those that the spec names.
    #[must_use]
    pub fn with_hostnames(self, hostnames: Hostnames) -> Self {
        Self {
            given_hostnames: Some(hostnames),
            ..self
        }
    }

    /// Sets the mesh.
    #[must_use]
    pub fn in_mesh(self, mesh: &'a str) -> Self {
        Self {
            mesh: Some(mesh),
            ..self
        }
    }

    fn scope(&self) -> Scope {
        self.kind
            .map_or(Scope::Global, |kind| kind.descriptor.scope)
    }

    fn set_namespace(&mut self, namespace: Option<&'a str>) {
        self.namespace = namespace;
        let without = |name: &'a str| name.strip_suffix(namespace?)?.strip_suffix('.');
        self.name = self.name.map(|name| without(name).unwrap_or(name));
    }

    pub(super) fn kind_name(&self) -> &'static str {
        self.kind.map_or("", |kind| kind.descriptor.name)
    }

    /// Returns whether no caller may act on the target.
    pub(super) fn is_internal(&self) -> bool {
        self.kinds == 0
            || self
                .kind
                .is_some_and(|kind| kind.descriptor.access == Access::Internal)
    }

    /// Returns whether the target is a key that signs tokens or certificates, or is stored with such
    /// keys. A caller who reads or replaces one can assume any identity.
    pub(super) fn is_signing_key(&self) -> bool {
        match (self.kind_name(), self.name) {
            ("GlobalSecret", _) => true,
            ("Secret", Some(name)) => {
                // Zones receive the global's revocation list with this prefix.
                secret_refs::is_token_secret(name.trim_start_matches("zones-"))
                    || secret_refs::is_builtin_ca_secret(name)
            }
            _ => false,
        }
    }

    pub(super) fn hostnames(&self) -> &Hostnames {
        if let Some(given) = &self.given_hostnames {
            return given;
        }
        let spec = self.spec.unwrap_or_default();
        self.hostnames
            .get_or_init(|| served_hostnames::declared(self.kind_name(), spec))
    }

    /// Returns the fields of the spec, or `Null` if they are unknown.
    pub(super) fn fields(&self) -> &Value {
        self.fields.get_or_init(|| {
            let fields = self
                .kind
                .zip(self.spec)
                .and_then(|(kind, spec)| decode_fields(kind, spec).ok());
            fields.map_or(Value::Null, Value::Object)
        })
    }

    /// Lists the attributes as the fields of a rule, each after a comma.
    pub(super) fn describe(&self) -> String {
        let mut text = String::new();
        let kind = self.kind.map(|kind| kind.descriptor.name);
        let attributes = [
            ("type", kind),
            ("mesh", self.mesh),
            ("namespace", self.namespace),
            ("zone", self.zone),
            ("name", self.name),
        ];
        // Writing to a string cannot fail.
        for (field, value) in attributes {
            if let Some(value) = value {
                let _ = write!(text, ", {field} {}", value.escape_debug());
            }
        }
        if self.spec.is_some() || self.given_hostnames.is_some() {
            for hostname in self.hostnames().iter().take(16) {
                let _ = write!(text, ", hostname {hostname}");
            }
        } else if self.name.is_some() && served_hostnames::applies_to(self.kind_name()) {
            text.push_str(", and all of its hostnames");
        }
        text
    }
}
