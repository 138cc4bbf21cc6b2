//! Tests the rules of policies §4.13.

use crate::kinds::HostnameError;
use crate::kinds::test_util::{kuma_fields, kuma_violations, strict_violations};

fn conf(conf: &str) -> String {
    format!("type: VirtualOutbound\nname: v\nselectors: [{{match: {{v: '*'}}}}]\n{conf}")
}

const SERVICE: &str = "{name: service, tagKey: kuma.io/service}";

#[test]
fn templates_with_declared_parameters_are_valid() {
    for (host, port) in [
        ("'{{.service}}.mesh'", "'80'"),
        ("'{{.service}}.{{.v}}.mesh'", "'{{.v}}'"),
        ("'{{.service | lower}}.mesh'", "'80'"),
    ] {
        let yaml = conf(&format!(
            "conf: {{host: {host}, port: {port}, parameters: [{SERVICE}, {{name: v}}]}}"
        ));
        assert!(
            kuma_violations(&yaml).is_empty(),
            "{host}: {:?}",
            kuma_violations(&yaml)
        );
        assert!(strict_violations(&yaml).is_empty(), "{host}");
    }
}

#[test]
fn missing_and_invalid_fields_are_reported() {
    assert_eq!(kuma_violations(&conf("")), ["conf: cannot be empty"]);
    assert_eq!(
        kuma_fields(&conf("conf: {}")),
        ["conf.parameters", "conf.host", "conf.port"]
    );
    for (text, field) in [
        (
            format!("host: a, port: '0', parameters: [{SERVICE}]"),
            "conf.port",
        ),
        (
            format!("host: a, port: '{{{{.service}}}}x', parameters: [{SERVICE}]"),
            "conf.port",
        ),
        (
            format!("host: '{{{{.other}}}}', port: '1', parameters: [{SERVICE}]"),
            "conf.host",
        ),
        (
            format!("host: '{{{{.service', port: '1', parameters: [{SERVICE}]"),
            "conf.host",
        ),
        (
            format!("host: 10.0.0.1, port: '1', parameters: [{SERVICE}]"),
            "conf.host",
        ),
        (
            format!("host: a, port: '1', parameters: [{SERVICE}, {{name: a-b, tagKey: c}}]"),
            "conf.parameters[1].name",
        ),
        (
            format!("host: a, port: '1', parameters: [{SERVICE}, {{name: service}}]"),
            "conf.parameters[1].name",
        ),
        (
            format!("host: a, port: '1', parameters: [{SERVICE}, {{name: b, tagKey: 'a b'}}]"),
            "conf.parameters[1].tagKey",
        ),
        (
            "host: a, port: '1', parameters: [{name: service}]".to_owned(),
            "conf.parameters",
        ),
    ] {
        assert_eq!(
            kuma_fields(&conf(&format!("conf: {{{text}}}"))),
            [field],
            "{text}"
        );
    }
}

#[test]
fn hostname_is_generated_from_parameter_tags() {
    use torii_proto::kuma::mesh::v1alpha1::Selector;
    use torii_proto::kuma::mesh::v1alpha1::virtual_outbound::Conf;
    use torii_proto::kuma::mesh::v1alpha1::virtual_outbound::conf::TemplateParameter;

    use super::{Spec, VirtualOutbound};
    use crate::tags::Tags;

    let tags = |pairs: &[(&str, &str)]| -> Tags {
        pairs
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect()
    };
    let parameter = |name: &str, key: &str| TemplateParameter {
        name: name.to_owned(),
        tag_key: key.to_owned(),
    };
    let spec = Spec {
        selectors: vec![Selector {
            r#match: tags(&[("kuma.io/service", "*")]),
        }],
        conf: Some(Conf {
            host: "{{.version}}.{{.service}}.virtual".to_owned(),
            port: "{{.port}}".to_owned(),
            parameters: vec![
                parameter("service", "kuma.io/service"),
                parameter("version", ""),
                parameter("port", "port"),
            ],
        }),
    };
    let instance = tags(&[
        ("kuma.io/service", "web"),
        ("version", "v1"),
        ("port", "81"),
        ("team", "a"),
    ]);
    let (_, generated) = VirtualOutbound::generate_hostname(&spec, &instance).unwrap();
    let generated = generated.unwrap();
    assert_eq!(
        (generated.host.as_str(), generated.port),
        ("v1.web.virtual", 81)
    );
    let mut expected_tags = instance;
    expected_tags.remove("team");
    assert_eq!(generated.tags, expected_tags);
    // No hostname is generated if a parameter's tag is missing.
    let plain = tags(&[("kuma.io/service", "web"), ("port", "81")]);
    let (_, result) = VirtualOutbound::generate_hostname(&spec, &plain).unwrap();
    assert_eq!(result, Err(HostnameError::NoTag("version".to_owned())));
    // An unsupported template and an invalid port.
    for (host, port, reason) in [
        (
            "{{.service | lower}}",
            "80",
            HostnameError::Template("{{.service | lower}}".to_owned()),
        ),
        ("a", "{{.service}}", HostnameError::Port("web".to_owned())),
    ] {
        let mut other = spec.clone();
        let conf = other.conf.as_mut().unwrap();
        (conf.host, conf.port) = (host.to_owned(), port.to_owned());
        let (_, result) = VirtualOutbound::generate_hostname(&other, &plain).unwrap();
        assert_eq!(result, Err(reason));
    }
}

#[test]
fn undeclared_parameter_is_reported() {
    let yaml = conf(&format!(
        "conf: {{host: '{{{{.nope}}}}.mesh', port: '{{{{.port}}}}', parameters: [{SERVICE}]}}"
    ));
    let violations = kuma_violations(&yaml);
    assert!(
        violations[0].starts_with("conf.host: uses {{.nope}}"),
        "{violations:?}"
    );
    assert!(
        violations[1].starts_with("conf.port: uses {{.port}}"),
        "{violations:?}"
    );
}
