//! Proxies that need a Secret, told by what names it. PURE.

use std::collections::BTreeMap;

use serde_json::Value;

use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_proto::kuma::system::v1alpha1::DataSource;
use torii_proto::kuma::system::v1alpha1::data_source::Type;

use crate::kind::Kind as _;
use crate::kinds::{ExternalService, Mesh, MeshGateway};
use crate::meta::ResourceKey;
use crate::tags::{self, Tags, match_rank};
use crate::{mesh_ca, registry};

/// Beginning of the names of a mesh's keys for tokens of its proxies, and of the list of those that were revoked.
const TOKENS: &str = "dataplane-token-";

/// Proxies of a mesh that need a Secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SecretConsumers {
    /// Each proxy of the mesh: without it none would start.
    Everyone,
    /// Proxies of any kind, as far as can be told.
    Anyone,
    /// Builtin gateways with the tags of one of these selectors.
    Gateways(Vec<Tags>),
}

impl SecretConsumers {
    /// Whether a builtin gateway with these tags is among them.
    pub fn has_gateway(&self, tags: &Tags) -> bool {
        match self {
            Self::Everyone | Self::Anyone => true,
            Self::Gateways(selectors) => selectors
                .iter()
                .any(|selector| match_rank(selector, tags).is_some()),
        }
    }

    /// Whether a proxy of this zone could be among them: each has the tag `kuma.io/zone` of its own zone, whatever it says.
    pub fn may_be_in(&self, zone: &str) -> bool {
        match self {
            Self::Everyone | Self::Anyone => true,
            Self::Gateways(selectors) => selectors.iter().any(|selector| {
                let named = selector.get(tags::ZONE);
                named.is_none_or(|named| named == tags::ANY || named == zone)
            }),
        }
    }
}

/// Whether resources of this kind may name Secrets.
pub fn may_name(kind: &str) -> bool {
    [
        Mesh::DESCRIPTOR.name,
        ExternalService::DESCRIPTOR.name,
        MeshGateway::DESCRIPTOR.name,
    ]
    .contains(&kind)
        || registry::by_name(kind).is_some_and(|kind| kind.descriptor.is_carried())
}

/// Whether the mesh itself lives by a Secret of this name, whatever names it.
pub fn is_of_tokens(name: &str) -> bool {
    name.starts_with(TOKENS)
}

/// The Secrets of its mesh that a resource names, and who needs them for its sake. Of a kind that is only carried, every text
/// may be such a name.
pub fn named_by(key: &ResourceKey, spec: &[u8]) -> BTreeMap<String, SecretConsumers> {
    let all = |names: Vec<String>, users: SecretConsumers| {
        let named = names.into_iter().map(|name| (name, users.clone()));
        named.collect()
    };
    match key.kind.as_str() {
        kind if kind == Mesh::DESCRIPTOR.name => {
            all(of_authorities(&key.name, spec), SecretConsumers::Everyone)
        }
        kind if kind == ExternalService::DESCRIPTOR.name => {
            all(of_external_service(spec), SecretConsumers::Anyone)
        }
        kind if kind == MeshGateway::DESCRIPTOR.name => {
            let (names, selectors) = of_gateway(spec);
            all(names, SecretConsumers::Gateways(selectors))
        }
        kind if registry::by_name(kind).is_some_and(|kind| kind.descriptor.is_carried()) => {
            let mut texts = Vec::new();
            // One that cannot be read names nothing.
            collect(
                &serde_json::from_slice(spec).unwrap_or_default(),
                &mut texts,
            );
            all(texts, SecretConsumers::Anyone)
        }
        _ => BTreeMap::new(),
    }
}

fn of_authorities(mesh: &str, spec: &[u8]) -> Vec<String> {
    let spec: kuma::Mesh = decode(spec);
    let backends = spec.mtls.iter().flat_map(|mtls| &mtls.backends);
    let secrets = backends.flat_map(|backend| mesh_ca::secrets(mesh, backend));
    secrets.map(|key| key.name).collect()
}

fn of_external_service(spec: &[u8]) -> Vec<String> {
    let spec: kuma::ExternalService = decode(spec);
    let tls = spec.networking.and_then(|networking| networking.tls);
    let sources = tls.map(|tls| [tls.ca_cert, tls.client_cert, tls.client_key]);
    let sources = sources.into_iter().flatten().flatten();
    sources.filter_map(secret).collect()
}

fn of_gateway(spec: &[u8]) -> (Vec<String>, Vec<Tags>) {
    let spec: kuma::MeshGateway = decode(spec);
    let listeners = spec.conf.into_iter().flat_map(|conf| conf.listeners);
    let certificates = listeners
        .filter_map(|listener| listener.tls)
        .flat_map(|tls| tls.certificates);
    let names = certificates.filter_map(secret).collect();
    let selectors = spec.selectors.into_iter().map(|selector| selector.r#match);
    (names, selectors.collect())
}

/// Decodes a spec; one that cannot be read names nothing.
fn decode<T: prost::Message + Default>(spec: &[u8]) -> T {
    T::decode(spec).unwrap_or_default()
}

fn secret(source: DataSource) -> Option<String> {
    match source.r#type? {
        Type::Secret(name) => Some(name),
        _ => None,
    }
}

fn collect(value: &Value, texts: &mut Vec<String>) {
    match value {
        Value::String(text) => texts.push(text.clone()),
        Value::Array(items) => items.iter().for_each(|item| collect(item, texts)),
        Value::Object(fields) => fields.values().for_each(|field| collect(field, texts)),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use prost_reflect::{Kind, MessageDescriptor};

    use torii_proto::descriptor;

    use super::*;
    use crate::format::universal;
    use crate::kind::Scope;
    use crate::registry::KINDS;

    fn named(yaml: &str) -> BTreeMap<String, SecretConsumers> {
        let resource = universal::parse(yaml, "test").unwrap().remove(0).resource;
        named_by(&resource.key, &resource.spec)
    }

    #[test]
    fn each_way_to_name_a_secret_says_who_needs_it() {
        let gateway = named(
            "{type: MeshGateway, mesh: m, name: g, selectors: [{match: {kuma.io/service: edge}}], conf: {listeners: [{port: 443, \
             protocol: HTTPS, tls: {mode: TERMINATE, certificates: [{secret: site}, {inlineString: x}]}}]}}",
        );
        let tags = |service: &str| -> Tags {
            [("kuma.io/service", service), ("kuma.io/zone", "east")]
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .into()
        };
        assert_eq!(gateway.len(), 1);
        assert!(gateway["site"].has_gateway(&tags("edge")));
        assert!(!gateway["site"].has_gateway(&tags("other")));
        assert!(gateway["site"].may_be_in("east"));
        let of = |zone: &str| {
            let selector = [(tags::ZONE.to_owned(), zone.to_owned())].into();
            SecretConsumers::Gateways(vec![selector])
        };
        assert!(of("east").may_be_in("east") && of("*").may_be_in("east"));
        assert!(!of("west").may_be_in("east"));

        let external = named(
            "{type: ExternalService, mesh: m, name: e, tags: {kuma.io/service: e}, networking: {address: 'a.com:443', tls: \
             {enabled: true, clientKey: {secret: key}}}}",
        );
        assert_eq!(
            external,
            [("key".to_owned(), SecretConsumers::Anyone)].into()
        );

        let mesh = named(
            "{type: Mesh, name: m, mtls: {enabledBackend: a, backends: [{name: a, type: builtin}]}}",
        );
        assert_eq!(mesh["m.ca-builtin-key-a"], SecretConsumers::Everyone);

        let carried = named(
            "{type: MeshExternalService, mesh: m, name: e, spec: {tls: {verification: {clientKey: {secret: key}}}}}",
        );
        assert_eq!(carried["key"], SecretConsumers::Anyone);
    }

    /// A new kind with a data source would else lose its Secrets in zones.
    #[test]
    fn no_other_kind_has_a_place_for_a_secret() {
        fn has_source(message: &MessageDescriptor, seen: &mut BTreeSet<String>) -> bool {
            message.full_name() == "kuma.system.v1alpha1.DataSource"
                || seen.insert(message.full_name().to_owned())
                    && message.fields().any(|field| match field.kind() {
                        Kind::Message(inner) => has_source(&inner, seen),
                        _ => false,
                    })
        }
        let pool = descriptor::kuma();
        let found = KINDS.iter().filter(|kind| {
            kind.descriptor.scope == Scope::Mesh
                && pool
                    .get_message_by_name(kind.descriptor.message)
                    .is_some_and(|message| has_source(&message, &mut BTreeSet::new()))
        });
        let names: Vec<_> = found.map(|kind| kind.descriptor.name).collect();
        assert_eq!(
            names,
            [
                ExternalService::DESCRIPTOR.name,
                MeshGateway::DESCRIPTOR.name
            ]
        );
    }
}
