//! Validates a MeshExternalService.

use torii_proto::kuma::system::v1alpha1::data_source::Type;

use super::{ExternalTls, ExternalVerification, ExternalVerificationMode, MeshExternalServiceSpec};
use crate::kinds::mesh_tls::MeshTlsVersion;
use crate::validation::{is_host, is_ip, port_in_range};
use crate::violation::Violations;

const INVALID_PORT: &str = "port must be a valid (1-65535)";
const MAX_PRIORITY: u32 = 128;
const VERIFICATION: &str = "spec.tls.verification";

pub(super) fn check(spec: &MeshExternalServiceSpec, violations: &mut Violations) {
    if !port_in_range(spec.r#match.port) {
        violations.add("spec.match.port", INVALID_PORT);
    }
    if let Some(extension) = &spec.extension {
        if extension.r#type.is_empty() {
            violations.add("spec.extension.type", "must not be empty");
        }
        // The extension defines what the other fields mean.
        return;
    }
    for (index, endpoint) in spec.endpoints.iter().enumerate() {
        let field = |name| format!("spec.endpoints[{index}].{name}");
        if !is_host(&endpoint.address) {
            violations.add(field("address"), "address has to be a valid IP or hostname");
        } else if !port_in_range(endpoint.port) {
            violations.add(field("port"), INVALID_PORT);
        }
        if endpoint.priority > Some(MAX_PRIORITY) {
            violations.add(field("priority"), format!("must be at most {MAX_PRIORITY}"));
        }
    }
    if let Some(tls) = &spec.tls {
        check_tls(tls, violations);
    }
}

fn check_tls(tls: &ExternalTls, violations: &mut Violations) {
    let versions = tls.version.unwrap_or_default();
    if versions.max != MeshTlsVersion::Auto && versions.min > versions.max {
        violations.add("spec.tls.version.min", "min version must be lower than max");
    }
    let Some(settings) = &tls.verification else {
        return;
    };
    let mut add =
        |name: &str, reason: &str| violations.add(format!("{VERIFICATION}.{name}"), reason);
    if (settings.server_name.as_deref()).is_some_and(|name| !is_host(name) || is_ip(name)) {
        add("serverName", "must be a valid DNS name");
    }
    match (&settings.client_cert, &settings.client_key) {
        (Some(_), None) => add("clientKey", "must be defined when clientCert is defined"),
        (None, Some(_)) => add("clientCert", "must be defined when clientKey is defined"),
        _ => {}
    }
}

/// Rejects empty values, with which no connection can succeed.
pub(super) fn check_strict(spec: &MeshExternalServiceSpec) -> Violations {
    let mut violations = Violations::new();
    let Some(settings) = verification(spec) else {
        return violations;
    };
    for (index, san) in settings.subject_alt_names.iter().enumerate() {
        if san.value.is_empty() {
            let field = format!("{VERIFICATION}.subjectAltNames[{index}].value");
            violations.add(field, "must not be empty");
        }
    }
    for (name, source) in [
        ("caCert", &settings.ca_cert),
        ("clientCert", &settings.client_cert),
        ("clientKey", &settings.client_key),
    ] {
        let is_empty = source
            .as_ref()
            .map(|source| match source.to_proto().r#type {
                Some(Type::Secret(text) | Type::InlineString(text)) => text.is_empty(),
                Some(Type::Inline(bytes)) => bytes.is_empty(),
                Some(Type::File(_)) | None => true,
            });
        if is_empty == Some(true) {
            violations.add(
                format!("{VERIFICATION}.{name}"),
                "must have a value in secret, inlineString, or inline as base64",
            );
        }
    }
    violations
}

pub(super) fn warnings(spec: &MeshExternalServiceSpec) -> Violations {
    let mut warnings = Violations::new();
    if spec.extension.is_some() {
        let reason = "has no effect in Torii zones, which use only spec.endpoints";
        warnings.add("spec.extension", reason);
    } else if spec.endpoints.is_empty() {
        warnings.add(
            "spec.endpoints",
            "is empty, so requests to the service fail",
        );
    }
    if verification(spec).is_some_and(|settings| settings.mode == ExternalVerificationMode::SkipCa)
    {
        warnings.add(
            format!("{VERIFICATION}.mode"),
            "SkipCA also skips the check of the certificate's names, so any server is accepted",
        );
    }
    warnings
}

fn verification(spec: &MeshExternalServiceSpec) -> Option<&ExternalVerification> {
    let tls = spec.tls.as_ref().filter(|tls| tls.enabled)?;
    tls.verification.as_ref()
}

#[cfg(test)]
mod tests {
    use crate::kinds::test_util::{kuma_fields, strict_fields};

    fn service(fields: &str) -> String {
        format!(
            "{{type: MeshExternalService, mesh: m, name: a, spec: {{match: {{port: 80}}, {fields}}}}}"
        )
    }

    #[test]
    fn violations_have_kuma_field_paths() {
        for (fields, expected) in [
            (
                "endpoints: [{address: example.com, port: 443, priority: 128}]",
                &[][..],
            ),
            (
                "endpoints: [{address: 'a b', port: 1}, {address: '::1'}, {address: a, port: 1, priority: 129}]",
                &[
                    "spec.endpoints[0].address",
                    "spec.endpoints[1].port",
                    "spec.endpoints[2].priority",
                ],
            ),
            (
                "extension: {type: ''}, endpoints: [{address: ''}]",
                &["spec.extension.type"],
            ),
            (
                "tls: {version: {min: TLS13, max: TLS12}}",
                &["spec.tls.version.min"],
            ),
            ("tls: {version: {min: TLS13, max: TLSAuto}}", &[]),
            (
                "tls: {verification: {mode: Skip}}",
                &["spec.tls.verification.mode"],
            ),
            (
                "tls: {verification: {serverName: 10.0.0.1, clientCert: {secret: a}}}",
                &[
                    "spec.tls.verification.serverName",
                    "spec.tls.verification.clientKey",
                ],
            ),
        ] {
            assert_eq!(kuma_fields(&service(fields)), expected, "{fields}");
        }
    }

    #[test]
    fn empty_values_are_rejected() {
        let tls = "tls: {enabled: true, verification: {subjectAltNames: [{type: Prefix}], caCert: {inline: '!'}}}";
        assert_eq!(
            strict_fields(&service(tls)),
            [
                "spec.tls.verification.subjectAltNames[0].value",
                "spec.tls.verification.caCert"
            ]
        );
    }
}
