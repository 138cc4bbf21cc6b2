use std::time::Duration;

use serde_json::json;
use torii_auth::tls::Ca;
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::{Conf, Listener, tls};
use torii_proto::kuma::system::v1alpha1::Secret as SecretSpec;
use torii_resource::format::universal;

use super::*;

fn at(days: i64) -> Timestamp {
    Timestamp::from_second(1_800_000_000 + days * 86_400).unwrap()
}

fn secret(name: &str, days: u32) -> Resource {
    let ca = Ca::generate("test", at(0)).unwrap();
    let valid = Duration::from_secs(86_400) * days;
    let issued = ca.issue("a", ["a.test"], valid, at(0)).unwrap();
    let spec = SecretSpec {
        data: Some(format!("{}{}", issued.certificate_pem, issued.key_pem).into_bytes()),
    };
    Resource::new::<Secret>("default", name, &spec)
}

fn gateway(secret: &str) -> Resource {
    let source = DataSource {
        r#type: Some(Type::Secret(secret.to_owned())),
    };
    let listener = Listener {
        tls: Some(tls::Conf {
            certificates: vec![source],
            ..tls::Conf::default()
        }),
        ..Listener::default()
    };
    let spec = kuma::MeshGateway {
        conf: Some(Conf {
            listeners: vec![listener],
        }),
        ..kuma::MeshGateway::default()
    };
    Resource::new::<MeshGateway>("default", "edge", &spec)
}

#[test]
fn referenced_certificate_is_reported_before_expiry() {
    let mut certificates = Certificates::default();
    for resource in [secret("site", 30), secret("unused", 1), gateway("site")] {
        assert!(certificates.update(&resource.key, Some(&resource)));
    }
    let credentials = certificates.in_use();
    let problems = |day| {
        let (expirations, problems) = report(&credentials, at(day));
        assert_eq!(expirations.len(), 1);
        assert_eq!(expirations[0].owner, "Secret default/site");
        problems
            .into_iter()
            .map(|problem| problem.reason)
            .collect::<Vec<_>>()
    };
    assert_eq!(problems(20), Vec::<String>::new());
    assert!(
        problems(25)[0].contains("expires in 5 days"),
        "{:?}",
        problems(25)
    );
    assert!(
        problems(51)[0].contains("expired 20 days ago"),
        "{:?}",
        problems(51)
    );
    // Deleting the gateway leaves the Secret unreferenced.
    assert!(certificates.update(&gateway("site").key, None));
    assert_eq!(certificates.in_use(), []);
}

#[test]
fn problem_names_intermediate_that_expires_before_leaf() {
    use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
    let key = KeyPair::generate().unwrap();
    let issuer = Issuer::new(CertificateParams::default(), &key);
    let pem = |name: &str, is_ca, year| {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        (params.is_ca, params.not_after) = (is_ca, rcgen::date_time_ymd(year, 1, 1));
        params.signed_by(&key, &issuer).unwrap().pem()
    };
    for (leaf_year, is_named) in [(2030, true), (2020, false)] {
        let ca = || IsCa::Ca(BasicConstraints::Unconstrained);
        let chain =
            pem("leaf", IsCa::NoCa, leaf_year) + &pem("R2", ca(), 2040) + &pem("R1", ca(), 2025);
        let data = Some(chain.into_bytes());
        let mut certificates = Certificates::default();
        for resource in [
            Resource::new::<Secret>("default", "site", &SecretSpec { data }),
            gateway("site"),
        ] {
            certificates.update(&resource.key, Some(&resource));
        }
        let reason = report(&certificates.in_use(), at(0)).1.remove(0).reason;
        assert_eq!(reason.contains("CA \"CN=R1\""), is_named, "{reason}");
    }
}

#[test]
fn tls_secret_is_reported_while_gateway_api_object_refers_to_it() {
    let object = |kind: &str, name: &str, origin: &str, spec: serde_json::Value| Resource {
        key: ResourceKey::new(kind, "", name),
        labels: [("kuma.io/origin".into(), origin.into())].into(),
        spec: spec.to_string().into(),
        ..gateway("")
    };
    let tls_secret = |name: &str, origin: &str, days: u32| {
        let pem = secret("", days).decode::<Secret>().unwrap().data.unwrap();
        let spec = json!({"certificate": String::from_utf8(pem).unwrap()});
        object("TLSSecret", name, origin, spec)
    };
    let site = json!({"name": "site", "namespace": "shop"});
    let listeners = json!({"listeners": [{"tls": {"certificateRefs": [site]}}]});
    let client = json!({"tls": {"backend": {"clientCertificateRef": {"name": "site"}}}});
    for (kind, name, spec) in [
        ("Gateway", "edge.infra", &listeners),
        ("ListenerSet", "more.infra", &listeners),
        ("Gateway", "edge.shop", &client),
    ] {
        let mut certificates = Certificates::default();
        let mut problems = |resource: Resource| {
            certificates.update(&resource.key, Some(&resource));
            report(&certificates.in_use(), at(5)).1
        };
        assert_eq!(problems(tls_secret("site.shop", "global", 1)), []);
        assert_eq!(problems(object(kind, name, "zone", spec.clone())), []);
        let found = problems(object(kind, name, "global", spec.clone()));
        assert_eq!(found[0].title(), "TLSSecret site.shop");
        assert!(found[0].reason.contains("expired"), "{found:?}");
        assert_eq!(problems(tls_secret("site.shop", "zone", 90)), []);
    }
}

#[test]
fn certificate_is_error_before_its_validity_starts() {
    let mut certificates = Certificates::default();
    for resource in [secret("site", 30), gateway("site")] {
        certificates.update(&resource.key, Some(&resource));
    }
    let (_, problems) = report(&certificates.in_use(), at(-10));
    assert!(problems[0].is_error(), "{problems:?}");
    assert!(
        problems[0].reason.contains("is not valid before 2027-01-1"),
        "{problems:?}"
    );
}

#[test]
fn unused_mesh_ca_is_not_reported() {
    let issued = secret("old", 1);
    let pem = issued.decode::<Secret>().unwrap().data.unwrap();
    let pem = serde_json::Value::from(String::from_utf8(pem).unwrap());
    let mesh = |enabled: &str| {
        let text = format!(
            "{{type: Mesh, name: default, mtls: {{enabledBackend: {enabled:?}, backends: [{{name: old, type: provided, conf: {{cert: \
             {{inlineString: {pem}}}, key: {{inlineString: {pem}}}}}}}, {{name: new, type: builtin}}]}}}}"
        );
        let parsed = universal::parse(&text, "test").unwrap().remove(0).resource;
        let spec = parsed.spec;
        let mesh = Resource::new::<Mesh>("", "default", &kuma::Mesh::default());
        let mut certificates = Certificates::default();
        certificates.update(&mesh.key.clone(), Some(&Resource { spec, ..mesh }));
        certificates.in_use().len()
    };
    assert_eq!(mesh("old"), 1);
    for unused in ["new", ""] {
        assert_eq!(mesh(unused), 0, "{unused:?}");
    }
}

#[test]
fn gauge_is_cleared_when_certificate_is_no_longer_used() {
    let mut certificates = Certificates::default();
    let mut gauges = Gauges::default();
    assert!(gauges.update(&certificates.in_use()).is_empty());
    for resource in [secret("site", 30), gateway("site")] {
        certificates.update(&resource.key, Some(&resource));
    }
    let credentials = certificates.in_use();
    let expires_at = credentials[0].validity.until.as_second() as f64;
    assert_eq!(
        *gauges.update(&credentials),
        [(CredentialKind::Certificate, expires_at)].into()
    );
    certificates.update(&gateway("site").key, None);
    let values = gauges.update(&certificates.in_use());
    assert!(values[&CredentialKind::Certificate].is_nan(), "{values:?}");
}

#[test]
fn selected_certificates_give_same_report_as_all() {
    let mut certificates = Certificates::default();
    for (name, days) in [("a", 90), ("b", 10), ("c", 30), ("b", 400)] {
        let user = ResourceKey::new("MeshGateway", "default", name);
        certificates.update(&user, Some(&gateway(name)));
        let stored = secret(name, days);
        certificates.update(&stored.key, Some(&stored));
    }
    for (day, count) in [(-10, 3), (9, 1), (80, 2), (500, 3)] {
        let selected = certificates.published.to_report(at(day));
        assert_eq!(selected.len(), count, "{day}");
        assert_eq!(
            report(&selected, at(day)).1,
            report(&certificates.in_use(), at(day)).1
        );
    }
}
