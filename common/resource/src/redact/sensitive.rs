//! Fields that Envoy marks as sensitive in its API (`udpa.annotations.sensitive`), and redacts itself in its admin interface.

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

/// Whether a field of a message of Envoy's is marked.
pub(super) fn is(field: &FieldDescriptor) -> bool {
    FIELDS.contains(field.full_name())
}

#[cfg(test)]
mod tests {
    use super::FIELDS;

    #[test]
    fn envoys_own_marks_are_known() {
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
