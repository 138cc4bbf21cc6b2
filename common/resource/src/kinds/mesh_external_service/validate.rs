//! Validates a MeshExternalService.

use torii_proto::kuma::system::v1alpha1::data_source::Type;

use super::{ExternalTls, ExternalVerification, ExternalVerificationMode, MeshExternalServiceSpec};
use crate::kinds::mesh_tls::MeshTlsVersions;
use crate::validation::{FieldChecker, MUST_NOT_BE_EMPTY, is_host, is_ip};

const MAX_PRIORITY: u32 = 128;

pub(super) fn check(spec: &MeshExternalServiceSpec, checker: &mut FieldChecker<'_>) {
    checker.json_port("match.port", Some(spec.r#match.port));
    if let Some(extension) = &spec.extension {
        let is_empty = extension.r#type.is_empty();
        checker.reject_if(is_empty, "extension.type", MUST_NOT_BE_EMPTY);
        // The extension defines what the other fields mean.
        return;
    }
    checker.each("endpoints", &spec.endpoints, |endpoint, checker| {
        if is_host(&endpoint.address) {
            checker.json_port("port", Some(endpoint.port));
        } else {
            checker.reject("address", "address has to be a valid IP or hostname");
        }
        let reason = format_args!("must be at most {MAX_PRIORITY}");
        checker.reject_if(endpoint.priority > Some(MAX_PRIORITY), "priority", reason);
    });
    checker.optional("tls", spec.tls.as_ref(), check_tls);
}

fn check_tls(tls: &ExternalTls, checker: &mut FieldChecker<'_>) {
    checker.optional("version", tls.version, MeshTlsVersions::check);
    let Some(settings) = &tls.verification else {
        return;
    };
    let mut checker = checker.at("verification");
    if let Some(name) = &settings.server_name {
        let is_invalid = !is_host(name) || is_ip(name);
        checker.reject_if(is_invalid, "serverName", "must be a valid DNS name");
    }
    match (&settings.client_cert, &settings.client_key) {
        (Some(_), None) => {
            checker.reject("clientKey", "must be defined when clientCert is defined")
        }
        (None, Some(_)) => {
            checker.reject("clientCert", "must be defined when clientKey is defined")
        }
        _ => {}
    }
}

/// Rejects empty values, with which no connection can succeed.
pub(super) fn check_strict(spec: &MeshExternalServiceSpec, checker: &mut FieldChecker<'_>) {
    let Some(settings) = verification(spec) else {
        return;
    };
    let mut checker = checker.at("tls.verification");
    let names = &settings.subject_alt_names;
    checker.each("subjectAltNames", names, |name, checker| {
        checker.reject_if(name.value.is_empty(), "value", MUST_NOT_BE_EMPTY)
    });
    for (field, source) in [
        ("caCert", &settings.ca_cert),
        ("clientCert", &settings.client_cert),
        ("clientKey", &settings.client_key),
    ] {
        let Some(source) = source else { continue };
        let is_empty = match source.to_proto().r#type {
            Some(Type::Secret(text) | Type::InlineString(text)) => text.is_empty(),
            Some(Type::Inline(bytes)) => bytes.is_empty(),
            Some(Type::File(_)) | None => true,
        };
        let reason = "must have a value in secret, inlineString, or inline as base64";
        checker.reject_if(is_empty, field, reason);
    }
}

pub(super) fn warn(spec: &MeshExternalServiceSpec, checker: &mut FieldChecker<'_>) {
    if spec.extension.is_none() && spec.endpoints.is_empty() {
        checker.reject("endpoints", "is empty, so requests to the service fail");
    }
    let mode = verification(spec).map(|settings| settings.mode);
    if mode == Some(ExternalVerificationMode::SkipCa) {
        let reason =
            "SkipCA also skips the check of the certificate's names, so any server is accepted";
        checker.reject("tls.verification.mode", reason);
    }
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
