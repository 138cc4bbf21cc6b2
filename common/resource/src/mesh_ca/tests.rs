use prost::Message as _;

use super::*;
use crate::format::universal;
use crate::{Mode, admit};

fn spec(fields: &str) -> Spec {
    let yaml = format!("type: Mesh\nname: m\n{fields}");
    let documents = universal::parse(&yaml, "test.yaml").unwrap();
    let parsed = &documents[0].resource;
    Spec::decode(parsed.spec.clone()).unwrap()
}

fn backend(fields: &str) -> CertificateAuthorityBackend {
    spec(&format!("mtls: {{backends: [{{name: ca-1, {fields}}}]}}"))
        .mtls
        .unwrap()
        .backends
        .remove(0)
}

fn fields(result: Result<CaBackend, Violations>) -> Vec<String> {
    result.unwrap_err().into_iter().map(|v| v.field).collect()
}

#[test]
fn builtin_ca_uses_kuma_names_and_defaults() {
    let ca = parse_backend("m", 0, &backend("type: builtin")).unwrap();
    let builtin = ca.builtin.unwrap();
    assert_eq!(
        (builtin.bits, builtin.validity),
        (2048, DEFAULT_CA_VALIDITY)
    );
    assert_eq!(
        ca.certificate.to_string(),
        "Secret m/m.ca-builtin-cert-ca-1"
    );
    assert_eq!(ca.key.to_string(), "Secret m/m.ca-builtin-key-ca-1");
    let custom = backend("type: builtin, conf: {caCert: {RSAbits: 4096, expiration: 2y}}");
    let builtin = parse_backend("m", 0, &custom).unwrap().builtin.unwrap();
    assert_eq!((builtin.bits, builtin.validity), (4096, YEAR * 2));
    assert_eq!(referenced_secrets("m", &custom).len(), 2);
}

#[test]
fn provided_ca_uses_secrets_or_inline_data() {
    let ca = parse_backend(
        "m",
        0,
        &backend("type: provided, conf: {cert: {secret: c}, key: {inline: a2V5}}"),
    )
    .unwrap();
    assert_eq!(ca.builtin, None);
    assert_eq!(ca.certificate.to_string(), "Secret m/c");
    assert_eq!(ca.key, CaDataSource::Inline(b"key".to_vec()));
    assert!(!format!("{ca:?}").contains("107"), "{ca:?}");
    let text = backend("type: provided, conf: {cert: {inlineString: abc}, key: {secret: k}}");
    let keys: Vec<_> = referenced_secrets("m", &text)
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(keys, ["Secret m/k"]);
}

#[test]
fn violations_use_kuma_paths() {
    let cases: [(&str, &[&str]); 9] = [
        ("type: nope", &["mtls.backends[3].type"]),
        (
            "type: builtin, conf: {caCert: 1}",
            &["mtls.backends[3].conf"],
        ),
        (
            "type: builtin, conf: {caCert: {RSAbits: big}}",
            &["mtls.backends[3].conf"],
        ),
        (
            "type: builtin, conf: {caCert: {RSAbits: 1024, expiration: 0d}}",
            &[
                "mtls.backends[3].conf.caCert.RSAbits",
                "mtls.backends[3].conf.caCert.expiration",
            ],
        ),
        (
            "type: builtin, conf: {caCert: {expiration: 99999999999999y}}",
            &["mtls.backends[3].conf.caCert.expiration"],
        ),
        (
            "type: provided",
            &["mtls.backends[3].conf.cert", "mtls.backends[3].conf.key"],
        ),
        (
            "type: provided, conf: {cert: {}, key: {secret: ''}}",
            &[
                "mtls.backends[3].conf.cert",
                "mtls.backends[3].conf.key.secret",
            ],
        ),
        (
            "type: provided, conf: {cert: {file: /a}, key: {inline: '%'}}",
            &[
                "mtls.backends[3].conf.cert.file",
                "mtls.backends[3].conf.key.inline",
            ],
        ),
        (
            "type: provided, conf: {cert: 1, key: {inline: ''}}",
            &[
                "mtls.backends[3].conf.cert",
                "mtls.backends[3].conf.key.inline",
            ],
        ),
    ];
    for (text, expected) in cases {
        assert_eq!(
            fields(parse_backend("m", 3, &backend(text))),
            expected,
            "{text}"
        );
    }
    let mut long = backend("type: builtin");
    long.name = "A".to_owned();
    assert_eq!(
        fields(parse_backend("m", 0, &long)),
        ["mtls.backends[0].conf.mtls.backends.name"]
    );
}

#[test]
fn only_enabled_backend_is_returned() {
    let backends = "backends: [{name: ca-1, type: builtin}]";
    assert!(enabled_backend(&spec("")).is_none());
    assert!(enabled_backend(&spec(&format!("mtls: {{{backends}}}"))).is_none());
    let enabled = spec(&format!("mtls: {{enabledBackend: ca-1, {backends}}}"));
    assert_eq!(enabled_backend(&enabled).unwrap().name, "ca-1");
}

#[test]
fn certificate_lifetime_defaults_to_one_day() {
    let lifetime = |expiration: &str| {
        certificate_lifetime(&backend(&format!(
            "type: builtin, dpCert: {{rotation: {{expiration: '{expiration}'}}}}"
        )))
    };
    assert_eq!(
        certificate_lifetime(&backend("type: builtin")),
        DEFAULT_PROXY_CERT_LIFETIME
    );
    assert_eq!(lifetime("90s"), Duration::from_secs(90));
    assert_eq!(lifetime("2w"), Duration::from_secs(14 * 24 * 3600));
    for unusable in ["", "0", "1h30m", "101y", "99999999999999999999y"] {
        assert_eq!(
            lifetime(unusable),
            DEFAULT_PROXY_CERT_LIFETIME,
            "{unusable}"
        );
    }
}

#[test]
fn admission_rejects_invalid_ca_unless_validation_is_skipped() {
    let admit_mesh = |fields: &str| {
        let yaml = format!("type: Mesh\nname: m\n{fields}");
        let documents = universal::parse(&yaml, "test.yaml").unwrap();
        admit(&documents[0].resource, None, &Mode::Global)
    };
    let invalid = "backends: [{name: ca-1, type: provided, dpCert: {rotation: {expiration: '0'}}}]";
    let violations = admit_mesh(&format!("mtls: {{{invalid}}}")).unwrap_err();
    assert_eq!(violations.iter().count(), 3, "{violations}");
    let overflowing = "backends: [{name: ca-1, type: builtin, dpCert: {rotation: {expiration: 99999999999999999999y}}}]";
    assert!(admit_mesh(&format!("mtls: {{{overflowing}}}")).is_err());
    assert!(admit_mesh(&format!("mtls: {{skipValidation: true, {invalid}}}")).is_ok());
}
