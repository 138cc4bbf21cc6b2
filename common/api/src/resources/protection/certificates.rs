//! Finds the writes that replace a valid certificate with one that clients would refuse for its dates.
//!
//! A zone keeps the valid version of a Secret, but only if it has served that. It keeps no version of an
//! inline certificate, so one that is not valid yet counts too.

use prost::Message as _;
use torii_gateway_api::server_certificate;
use torii_ir::tls::ServerCertificate;
use torii_proto::kuma::system::v1alpha1::data_source::Type;
use torii_resource::gateway_api::TLSSecret;
use torii_resource::kinds::{MeshGateway, Secret};
use torii_resource::{JsonKind as _, Kind};
use torii_runtime::clock;
use torii_store::{Change, Op, View};

use super::SideEffect;

pub(super) fn invalid_replacements(view: &View, changes: &[Change]) -> Vec<SideEffect> {
    let now = clock::now().as_second();
    let mut found = Vec::new();
    for Change { key, op, .. } in changes {
        let (Op::Put { spec, .. }, Some(stored)) = (op, view.get(key)) else {
            continue;
        };
        if *spec == stored.spec {
            continue;
        }
        let kind = key.kind.as_str();
        let previous = parse(kind, &stored.spec).unwrap_or_default();
        for new in parse(kind, spec).unwrap_or_default() {
            let replaces_valid = |old| new.postponed_until(old, now).is_some();
            if previous.contains(&new) || !previous.iter().any(replaces_valid) {
                continue;
            }
            let other = if new.is_expired(now) {
                "an expired one"
            } else if kind == MeshGateway::DESCRIPTOR.name {
                "one that is not valid yet"
            } else {
                continue;
            };
            found.push(SideEffect {
                advice: Some("Clients would refuse it, so write a current one".to_owned()),
                ..SideEffect::new(
                    format!("replaces the certificate in {key} with {other}"),
                    &key.name,
                )
            });
        }
    }
    found
}

/// Returns the server certificates in a spec.
fn parse(kind: &str, spec: &[u8]) -> Option<Vec<ServerCertificate>> {
    let mut found = Vec::new();
    if kind == TLSSecret::DESCRIPTOR.name {
        found.extend(server_certificate(&TLSSecret::decode(spec).ok()?).ok());
    } else if kind == Secret::DESCRIPTOR.name {
        let secret = <Secret as Kind>::Spec::decode(spec).ok()?;
        found.extend(ServerCertificate::parse(&secret.data?).ok());
    } else if kind == MeshGateway::DESCRIPTOR.name {
        let listeners = <MeshGateway as Kind>::Spec::decode(spec)
            .ok()?
            .conf?
            .listeners;
        let all = listeners
            .iter()
            .filter_map(|listener| listener.tls.as_ref());
        for source in all.flat_map(|tls| &tls.certificates) {
            let text = match &source.r#type {
                Some(Type::Inline(bytes)) => &bytes[..],
                Some(Type::InlineString(text)) => text.as_bytes(),
                _ => continue,
            };
            found.extend(ServerCertificate::parse(text).ok());
        }
    }
    Some(found)
}
