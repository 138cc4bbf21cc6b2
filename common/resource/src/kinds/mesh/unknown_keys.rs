//! Warns about unknown keys in the free-form `conf` of a Mesh's backends, which no schema checks.

use prost_types::Struct;
use torii_proto::kuma::mesh::v1alpha1::Mesh as Spec;

use crate::format::proto_struct;
use crate::validation::FieldChecker;

pub(super) fn check(spec: &Spec, checker: &mut FieldChecker<'_>) {
    let cas = spec.mtls.iter().flat_map(|mtls| &mtls.backends);
    checker.each("mtls.backends", cas, |backend, checker| {
        check_backend(&backend.r#type, backend.conf.as_ref(), checker);
    });
    let tracers = spec.tracing.iter().flat_map(|tracing| &tracing.backends);
    checker.each("tracing.backends", tracers, |backend, checker| {
        check_backend(&backend.r#type, backend.conf.as_ref(), checker);
    });
    let logs = spec.logging.iter().flat_map(|logging| &logging.backends);
    checker.each("logging.backends", logs, |backend, checker| {
        check_backend(&backend.r#type, backend.conf.as_ref(), checker);
    });
}

fn check_backend(backend_type: &str, conf: Option<&Struct>, checker: &mut FieldChecker<'_>) {
    let mut checker = checker.at("conf");
    let known: &[&str] = match backend_type {
        "builtin" => {
            let ca = proto_struct::get_object(conf, "caCert").unwrap_or_default();
            check_keys(ca, &["RSAbits", "expiration"], &mut checker.at("caCert"));
            &["caCert"]
        }
        "provided" => &["cert", "key"],
        "zipkin" => &["url", "apiVersion", "traceId128bit", "sharedSpanContext"],
        "datadog" => &["address", "port", "splitService"],
        "file" => &["path"],
        "tcp" => &["address"],
        // Validation rejects other types.
        _ => return,
    };
    check_keys(conf, known, &mut checker);
}

fn check_keys(object: Option<&Struct>, known: &[&str], checker: &mut FieldChecker<'_>) {
    for key in object.iter().flat_map(|object| object.fields.keys()) {
        if !known.contains(&key.as_str()) {
            let known = known.join(", ");
            let reason = format_args!("unknown field has no effect; known fields: {known}");
            checker.reject(key, reason);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::kinds::test_util::warned_fields;

    #[test]
    fn unknown_key_causes_warning() {
        let mesh = "type: Mesh\nname: default
mtls: {backends: [{name: ca, type: builtin, conf: {caCert: {rsaBits: 4096, expiration: 1y}}}]}
logging: {backends: [{name: log, type: file, conf: {path: /dev/null, address: 'a:1'}}]}";
        assert_eq!(
            warned_fields(mesh),
            [
                "mtls.backends[0].conf.caCert.rsaBits",
                "logging.backends[0].conf.address"
            ]
        );
    }
}
