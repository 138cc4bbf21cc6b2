//! Determines which proxies need a Secret, based on the resources that reference it.

use std::collections::BTreeMap;

use serde_json::Value;

use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_proto::kuma::system::v1alpha1::DataSource;
use torii_proto::kuma::system::v1alpha1::data_source::Type;

use crate::gateway_api::{self, TLSSecret};
use crate::json_kind::JsonKind as _;
use crate::kind::Kind as _;
use crate::kinds::{ExternalService, Mesh, MeshGateway, Secret};
use crate::meta::ResourceKey;
use crate::tags::{self, Tags, match_rank};
use crate::{edge, mesh_ca, registry};

/// Name prefix of a mesh's dataplane token signing keys and revocation list.
const TOKEN_SECRET_PREFIX: &str = "dataplane-token-";

/// The proxies of a mesh that need a Secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SecretConsumers {
    /// Every proxy of the mesh. None can start without the Secret.
    AllProxies,
    /// Potentially any proxy; the set cannot be narrowed down.
    AnyProxy,
    /// Builtin gateways that match one of these selectors.
    Gateways(Vec<Tags>),
}

impl SecretConsumers {
    /// Returns whether a builtin gateway with these tags is a consumer.
    pub fn has_gateway(&self, tags: &Tags) -> bool {
        match self {
            Self::AllProxies | Self::AnyProxy => true,
            Self::Gateways(selectors) => selectors
                .iter()
                .any(|selector| match_rank(selector, tags).is_some()),
        }
    }

    /// Returns whether a proxy in `zone` could be a consumer. A proxy's `kuma.io/zone` tag is
    /// always set to its zone, whatever the proxy declares.
    pub fn may_be_in(&self, zone: &str) -> bool {
        match self {
            Self::AllProxies | Self::AnyProxy => true,
            Self::Gateways(selectors) => selectors.iter().any(|selector| {
                let selected = selector.get(tags::ZONE);
                selected.is_none_or(|selected| selected == tags::ANY || selected == zone)
            }),
        }
    }
}

/// Returns whether resources of this kind can reference Secrets.
pub fn may_reference_secrets(kind: &str) -> bool {
    [
        Mesh::DESCRIPTOR.name,
        ExternalService::DESCRIPTOR.name,
        MeshGateway::DESCRIPTOR.name,
    ]
    .contains(&kind)
        || is_kuma_json_kind(kind)
}

fn is_kuma_json_kind(kind: &str) -> bool {
    !registry::is_torii_only(kind)
        && registry::by_name(kind).is_some_and(|kind| kind.descriptor.is_json())
}

/// Returns whether this is a dataplane token Secret, which the mesh needs even though nothing
/// references it.
pub fn is_token_secret(name: &str) -> bool {
    name.starts_with(TOKEN_SECRET_PREFIX)
}

/// Returns whether this is the certificate or key of a mesh's builtin CA.
pub fn is_builtin_ca_secret(name: &str) -> bool {
    name.contains(".ca-builtin-")
}

/// Returns the Secrets in its mesh that a resource references, each with the proxies that need it
/// for this resource. In a JSON kind, any string may be a Secret name.
pub fn referenced_by(key: &ResourceKey, spec: &[u8]) -> BTreeMap<String, SecretConsumers> {
    let with_consumers = |names: Vec<String>, consumers: SecretConsumers| {
        let entries = names.into_iter().map(|name| (name, consumers.clone()));
        entries.collect()
    };
    match key.kind.as_str() {
        kind if kind == Mesh::DESCRIPTOR.name => {
            with_consumers(ca_secrets(&key.name, spec), SecretConsumers::AllProxies)
        }
        kind if kind == ExternalService::DESCRIPTOR.name => {
            with_consumers(external_service_secrets(spec), SecretConsumers::AnyProxy)
        }
        kind if kind == MeshGateway::DESCRIPTOR.name => {
            let (names, selectors) = gateway_secrets(spec);
            with_consumers(names, SecretConsumers::Gateways(selectors))
        }
        kind if is_kuma_json_kind(kind) => {
            let mut strings = Vec::new();
            // A spec that does not parse references nothing.
            collect_strings(
                &serde_json::from_slice(spec).unwrap_or_default(),
                &mut strings,
            );
            with_consumers(strings, SecretConsumers::AnyProxy)
        }
        _ => BTreeMap::new(),
    }
}

/// A secret, or several, that a resource puts to use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SecretUse {
    /// A Secret of the resource's mesh, a TLSSecret or an OpaqueSecret.
    One(ResourceKey),
    /// Every TLSSecret of the resource's namespace.
    WholeNamespace,
}

/// Returns the secrets that a resource of any kind uses, or lets others use. Unlike
/// [`referenced_by`], it returns only what the spec marks as a reference. `namespace` is that of a
/// Gateway API object.
pub fn used_by(key: &ResourceKey, namespace: &str, spec: &[u8]) -> Vec<SecretUse> {
    let kind = key.kind.as_str();
    let in_mesh = |name: &str| {
        let mesh = if kind == Mesh::DESCRIPTOR.name {
            &key.name
        } else {
            &key.mesh
        };
        SecretUse::One(ResourceKey::of::<Secret>(mesh, name))
    };
    if registry::by_name(kind).is_none_or(|kind| !kind.descriptor.is_json()) {
        return referenced_by(key, spec)
            .keys()
            .map(|name| in_mesh(name))
            .collect();
    }
    if gateway_api::EDGE_KINDS.contains(&kind) {
        let references = edge::references(&serde_json::from_slice(spec).unwrap_or_default());
        let secrets = references.iter().filter(|reference| reference.is_secret());
        return secrets
            .map(|secret| SecretUse::One(secret.resource(namespace)))
            .collect();
    }
    // Most specs refer to no secret. Parsing has removed the escapes of letters.
    let text = String::from_utf8_lossy(spec);
    if !text.contains("ecret") && !text.contains("ertificateRef") {
        return Vec::new();
    }
    let tls_secret = |name: &str, other: Option<&str>| {
        let name = format!("{name}.{}", other.unwrap_or(namespace));
        SecretUse::One(ResourceKey::new(TLSSecret::DESCRIPTOR.name, "", &name))
    };
    let certificate = |reference: &Value| {
        Some(tls_secret(
            reference["name"].as_str()?,
            reference["namespace"].as_str(),
        ))
    };
    let is_gateway_api = gateway_api::is_kind(kind);
    let mut found = Vec::new();
    let spec: Value = serde_json::from_slice(spec).unwrap_or_default();
    visit_fields(&spec, &mut |field, value| {
        let items = value.as_array().into_iter().flatten();
        match (is_gateway_api, field) {
            (false, "secret") => found.extend(value.as_str().map(in_mesh)),
            (false, "secretRef") => found.extend(value["name"].as_str().map(in_mesh)),
            (true, "certificateRefs") => found.extend(items.filter_map(certificate)),
            (true, "clientCertificateRef") => found.extend(certificate(value)),
            (true, "caCertificateRefs") => {
                found.extend(
                    items
                        .filter(|item| item["kind"] == "Secret")
                        .filter_map(certificate),
                );
            }
            (true, "to") => {
                let grants = items.filter(|item| item["kind"] == "Secret");
                found.extend(grants.map(|item| match item["name"].as_str() {
                    None | Some("") => SecretUse::WholeNamespace,
                    Some(name) => tls_secret(name, None),
                }));
            }
            _ => {}
        }
    });
    found
}

fn visit_fields(value: &Value, visit: &mut impl FnMut(&str, &Value)) {
    match value {
        Value::Array(items) => items.iter().for_each(|item| visit_fields(item, visit)),
        Value::Object(fields) => {
            for (name, field) in fields {
                visit(name, field);
                visit_fields(field, visit);
            }
        }
        _ => {}
    }
}

fn ca_secrets(mesh: &str, spec: &[u8]) -> Vec<String> {
    let spec: kuma::Mesh = decode(spec);
    let backends = spec.mtls.iter().flat_map(|mtls| &mtls.backends);
    let secrets = backends.flat_map(|backend| mesh_ca::referenced_secrets(mesh, backend));
    secrets.map(|key| key.name).collect()
}

fn external_service_secrets(spec: &[u8]) -> Vec<String> {
    let spec: kuma::ExternalService = decode(spec);
    let tls = spec.networking.and_then(|networking| networking.tls);
    let sources = tls
        .map(|tls| [tls.ca_cert, tls.client_cert, tls.client_key])
        .into_iter()
        .flatten()
        .flatten();
    sources.filter_map(secret_name).collect()
}

fn gateway_secrets(spec: &[u8]) -> (Vec<String>, Vec<Tags>) {
    let spec: kuma::MeshGateway = decode(spec);
    let listeners = spec.conf.into_iter().flat_map(|conf| conf.listeners);
    let certificates = listeners
        .filter_map(|listener| listener.tls)
        .flat_map(|tls| tls.certificates);
    let names = certificates.filter_map(secret_name).collect();
    let selectors = spec.selectors.into_iter().map(|selector| selector.r#match);
    (names, selectors.collect())
}

/// Decodes a spec. One that does not decode references nothing.
fn decode<T: prost::Message + Default>(spec: &[u8]) -> T {
    T::decode(spec).unwrap_or_default()
}

fn secret_name(source: DataSource) -> Option<String> {
    match source.r#type? {
        Type::Secret(name) => Some(name),
        _ => None,
    }
}

fn collect_strings(value: &Value, strings: &mut Vec<String>) {
    match value {
        Value::String(text) => strings.push(text.clone()),
        Value::Array(items) => items.iter().for_each(|item| collect_strings(item, strings)),
        Value::Object(fields) => fields
            .values()
            .for_each(|field| collect_strings(field, strings)),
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

    fn references(yaml: &str) -> BTreeMap<String, SecretConsumers> {
        let resource = universal::parse(yaml, "test").unwrap().remove(0).resource;
        referenced_by(&resource.key, &resource.spec)
    }

    #[test]
    fn each_reference_type_reports_its_consumers() {
        let gateway = references(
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
        let in_zone = |zone: &str| {
            let selector = [(tags::ZONE.to_owned(), zone.to_owned())].into();
            SecretConsumers::Gateways(vec![selector])
        };
        assert!(in_zone("east").may_be_in("east") && in_zone("*").may_be_in("east"));
        assert!(!in_zone("west").may_be_in("east"));

        let external = references(
            "{type: ExternalService, mesh: m, name: e, tags: {kuma.io/service: e}, networking: {address: 'a.com:443', tls: \
             {enabled: true, clientKey: {secret: key}}}}",
        );
        assert_eq!(
            external,
            [("key".to_owned(), SecretConsumers::AnyProxy)].into()
        );

        let mesh = references(
            "{type: Mesh, name: m, mtls: {enabledBackend: a, backends: [{name: a, type: builtin}]}}",
        );
        assert_eq!(mesh["m.ca-builtin-key-a"], SecretConsumers::AllProxies);

        let opaque = references(
            "{type: MeshExternalService, mesh: m, name: e, spec: {tls: {verification: {clientKey: {secret: key}}}}}",
        );
        assert_eq!(opaque["key"], SecretConsumers::AnyProxy);
    }

    /// Otherwise, zones would not receive the Secrets that a new kind with a data source
    /// references.
    #[test]
    fn no_other_kind_has_data_source_field() {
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
