//! The one way from a parsed resource to what may be proposed: names, labels, rules, defaults.
//!
//! For REST writes and the CLI. What comes by KDS does not pass here: a peer's rules are its own.

use std::fmt;

use bytes::Bytes;

use crate::compact_map::CompactMap;
use crate::format::ParsedResource;
use crate::kind::{AdmissionContext, Mode};
use crate::meta::Resource;
use crate::violation::Violations;
use crate::{labels, name, redact};

/// Largest encoded spec, in bytes: with its metadata it fits into one command of a store, and into one message to a zone
/// (10 MiB, kds §1.1).
pub const MAX_SPEC: usize = 7 << 20;

/// A spec that may be stored.
#[derive(Clone, PartialEq, Eq)]
pub struct Admitted {
    /// Given and computed labels.
    pub labels: CompactMap,
    /// The spec with its defaults, in its one encoding.
    pub spec: Bytes,
}

impl fmt::Debug for Admitted {
    /// Without the spec: it may be a secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Admitted")
            .field("labels", &self.labels)
            .field("spec_bytes", &self.spec.len())
            .finish()
    }
}

/// Checks a resource that somebody writes and completes it. `existing` is what is stored under its key.
///
/// Rights, read-only kinds and copies, and rules that need other resources are not looked at.
///
/// # Errors
/// Everything that is wrong, in the order name, labels, spec.
pub fn admit(
    parsed: &ParsedResource,
    existing: Option<&Resource>,
    mode: &Mode,
) -> Result<Admitted, Violations> {
    let kind = parsed.kind;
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

    violations.extend(masked(parsed));

    let judged = match kind.judge(&parsed.spec, &context) {
        Ok(judged) => judged,
        Err(error) => {
            violations.add("", format!("not a {}: {error}", kind.descriptor.message));
            return Err(violations);
        }
    };
    violations.extend(judged.violations);
    violations.extend(judged.strict);
    let spec = judged.spec;
    let labels = labels::compute(kind, &parsed.key, &parsed.labels, judged.labels, mode);
    if spec.len() > MAX_SPEC {
        let size = spec.len();
        violations.add(
            "",
            format!("it has {size} bytes, and a resource of more than {MAX_SPEC} cannot be sent to zones: make it smaller"),
        );
    }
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

/// A document that its writer has read without the right to see keys would destroy them.
fn masked(parsed: &ParsedResource) -> Violations {
    let mut violations = Violations::new();
    for place in redact::in_spec(parsed.kind, &parsed.spec).masks {
        violations.add(
            place,
            "is masked: the document was read by a user who may not see private keys; read it as an admin, or name a Secret",
        );
    }
    violations
}

#[cfg(test)]
mod tests {
    use crate::format::universal;

    use super::*;

    #[test]
    fn what_no_message_can_carry_is_refused_with_its_size() {
        let text = |size: usize| {
            let data = "QUFB".repeat(size / 3);
            format!("type: Secret\nname: s\nmesh: default\ndata: {data}")
        };
        for (size, good) in [(MAX_SPEC - 100, true), (MAX_SPEC + 100, false)] {
            let documents = universal::parse(&text(size), "test").unwrap();
            let admitted = admit(&documents[0].resource, None, &Mode::Global);
            assert_eq!(admitted.is_ok(), good, "{size}");
            if let Err(violations) = admitted {
                assert!(violations.to_string().contains("cannot be sent to zones"));
            }
        }
    }
}
