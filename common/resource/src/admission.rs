//! Admission of parsed resources: validates the name, labels and spec, and applies defaults.
//!
//! Every REST and CLI write goes through here. Resources received over KDS do not, because a peer
//! applies its own rules.

use std::fmt;

use bytes::Bytes;

use crate::CompactMap;
use crate::format::ParsedResource;
use crate::kind::{AdmissionContext, Mode};
use crate::meta::Resource;
use crate::violation::Violations;
use crate::{gateway_api, labels, name, redact, service_state};

/// Maximum size of an encoded spec, in bytes. Together with its metadata, a spec must fit in one
/// store command and in one KDS message (10 MiB, kds §1.1).
pub const MAX_SPEC_BYTES: usize = 7 << 20;

/// A resource's labels and spec after admission, ready to be stored.
#[derive(Clone, PartialEq, Eq)]
pub struct Admitted {
    /// User-supplied and computed labels.
    pub labels: CompactMap,
    /// The canonically encoded spec, with defaults applied.
    pub spec: Bytes,
}

impl fmt::Debug for Admitted {
    /// Omits the spec, which may be a secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Admitted")
            .field("labels", &self.labels)
            .field("spec_bytes", &self.spec.len())
            .finish()
    }
}

/// Validates a resource and applies its defaults and computed labels. `existing` is the resource
/// currently stored under the same key.
///
/// Does not check permissions, read-only kinds and copies, or rules that depend on other resources.
///
/// # Errors
/// Returns all violations, ordered by name, labels and spec.
pub fn admit(
    parsed: &ParsedResource,
    existing: Option<&Resource>,
    mode: &Mode,
) -> Result<Admitted, Violations> {
    let kind = parsed.kind;
    if gateway_api::is_kind(kind.descriptor.name) {
        return gateway_api::admit(parsed, existing, mode);
    }
    let context = AdmissionContext {
        mode,
        mesh: &parsed.key.mesh,
        name: &parsed.key.name,
        create: existing.is_none(),
    };
    let mut violations = name::check(&kind.descriptor, &parsed.key, mode, context.create);
    violations.extend(labels::check(
        &kind.descriptor,
        &parsed.key,
        &parsed.labels,
        mode,
    ));

    violations.extend(check_not_masked(parsed));

    let validated = match kind.validate(&parsed.spec, &context) {
        Ok(validated) => validated,
        Err(error) => {
            violations.add("", format!("invalid {}: {error}", kind.descriptor.message));
            return Err(violations);
        }
    };
    violations.extend(validated.violations);
    violations.extend(validated.strict_violations);
    let spec = match existing {
        Some(existing) if kind.descriptor.name == "MeshService" => {
            service_state::keep_observed(validated.spec, &existing.spec)
        }
        _ => validated.spec,
    };
    let labels = labels::compute(kind, &parsed.key, &parsed.labels, validated.labels, mode);
    violations.extend(check_size(&spec));
    if let Some(existing) = existing {
        violations.extend(labels::check_immutable(&existing.labels, &labels));
    }
    if violations.is_empty() {
        Ok(Admitted {
            labels,
            spec: spec.into(),
        })
    } else {
        Err(violations)
    }
}

/// Rejects an encoded spec that is larger than [`MAX_SPEC_BYTES`].
pub(crate) fn check_size(spec: &[u8]) -> Violations {
    let mut violations = Violations::new();
    if spec.len() > MAX_SPEC_BYTES {
        let size = spec.len();
        violations.add(
            "",
            format!("the spec is {size} bytes, and specs larger than {MAX_SPEC_BYTES} bytes cannot be sent to zones. Reduce its size"),
        );
    }
    violations
}

/// Rejects masked private keys. Writing back a redacted document would overwrite the real keys.
pub(crate) fn check_not_masked(parsed: &ParsedResource) -> Violations {
    let mut violations = Violations::new();
    for field in redact::scan_spec(parsed.kind, &parsed.spec).already_masked {
        violations.add(
            field,
            "is masked because the document was read without permission to view private keys. Read it as an admin, or reference a Secret",
        );
    }
    violations
}

#[cfg(test)]
mod tests {
    use crate::format::universal;

    use super::*;

    #[test]
    fn oversized_spec_is_rejected() {
        let text = |size: usize| {
            let data = "QUFB".repeat(size / 3);
            format!("type: Secret\nname: s\nmesh: default\ndata: {data}")
        };
        for (size, accepted) in [(MAX_SPEC_BYTES - 100, true), (MAX_SPEC_BYTES + 100, false)] {
            let documents = universal::parse(&text(size), "test").unwrap();
            let admitted = admit(&documents[0].resource, None, &Mode::Global);
            assert_eq!(admitted.is_ok(), accepted, "{size}");
            if let Err(violations) = admitted {
                assert!(violations.to_string().contains("cannot be sent to zones"));
            }
        }
    }
}
