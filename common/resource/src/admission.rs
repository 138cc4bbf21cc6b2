//! Admission of parsed resources: validates the name, labels and spec, and applies defaults.
//!
//! Every REST and CLI write goes through here. Resources received over KDS do not, because a peer
//! applies its own rules.

pub(crate) mod admitted;

use crate::format::ParsedResource;
use crate::kind::{AdmissionContext, Mode};
use crate::meta::Resource;
use crate::violation::Violations;
use crate::{gateway_api, labels, name, service_state};
pub use admitted::{Admitted, MAX_SPEC_BYTES};
use admitted::{check_not_masked, check_size};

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
