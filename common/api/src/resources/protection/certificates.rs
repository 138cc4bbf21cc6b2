//! Finds the writes that replace a valid certificate with an expired one. A zone would serve it at once.

use torii_gateway_api::server_certificate;
use torii_ir::tls::ServerCertificate;
use torii_resource::gateway_api::TLSSecret;
use torii_resource::kinds::Secret;
use torii_resource::{JsonKind as _, Kind as _};
use torii_runtime::clock;
use torii_store::{Change, Op, View};

use super::SideEffect;

pub(super) fn expired_replacements(view: &View, changes: &[Change]) -> Vec<SideEffect> {
    let now = clock::now().as_second();
    let mut found = Vec::new();
    for Change { key, op, .. } in changes {
        let is_expired = |spec: &[u8]| Some(parse(key.kind.as_str(), spec)?.is_expired(now));
        if let (Op::Put { spec, .. }, Some(stored)) = (op, view.get(key))
            && *spec != stored.spec
            && is_expired(spec) == Some(true)
            && is_expired(&stored.spec) == Some(false)
        {
            found.push(SideEffect {
                advice: Some("Clients would refuse it, so write a renewed one".to_owned()),
                ..SideEffect::new(
                    format!("replaces the certificate in {key} with an expired one"),
                    &key.name,
                )
            });
        }
    }
    found
}

fn parse(kind: &str, spec: &[u8]) -> Option<ServerCertificate> {
    if kind == TLSSecret::DESCRIPTOR.name {
        server_certificate(&TLSSecret::decode(spec).ok()?).ok()
    } else if kind == Secret::DESCRIPTOR.name {
        let secret: <Secret as torii_resource::Kind>::Spec = prost::Message::decode(spec).ok()?;
        ServerCertificate::parse(&secret.data?).ok()
    } else {
        None
    }
}
