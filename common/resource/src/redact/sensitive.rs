//! Fields that Envoy's API marks as sensitive (`udpa.annotations.sensitive`) and that its admin
//! interface redacts.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use prost_reflect::{FieldDescriptor, Value};

use torii_proto::descriptor;

const ANNOTATION: &str = "udpa.annotations.sensitive";

/// Full names of the marked fields.
static FIELDS: LazyLock<BTreeSet<String>> = LazyLock::new(|| {
    let pool = descriptor::envoy();
    let Some(annotation) = pool.get_extension_by_name(ANNOTATION) else {
        return BTreeSet::new();
    };
    let marked = |field: &FieldDescriptor| {
        let options = field.options();
        options.get_extension(&annotation).as_ref() == &Value::Bool(true)
    };
    pool.all_messages()
        .flat_map(|message| message.fields().filter(marked).collect::<Vec<_>>())
        .map(|field| field.full_name().to_owned())
        .collect()
});

/// Returns whether Envoy marks the field as sensitive.
pub(super) fn is_sensitive(field: &FieldDescriptor) -> bool {
    FIELDS.contains(field.full_name())
}

#[cfg(test)]
mod tests {
    use super::FIELDS;

    #[test]
    fn envoy_sensitive_annotations_are_loaded() {
        for field in [
            "envoy.extensions.transport_sockets.tls.v3.TlsCertificate.private_key",
            "envoy.extensions.transport_sockets.tls.v3.TlsCertificate.password",
            "envoy.extensions.transport_sockets.tls.v3.TlsSessionTicketKeys.keys",
            "envoy.extensions.transport_sockets.tls.v3.GenericSecret.secret",
            "envoy.extensions.filters.http.basic_auth.v3.BasicAuth.users",
        ] {
            assert!(FIELDS.contains(field), "{field}: {FIELDS:?}");
        }
    }
}
