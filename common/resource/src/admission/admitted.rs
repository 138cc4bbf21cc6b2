//! The result of admission, and the checks that Kuma's kinds and those of Gateway API share.

use std::fmt;

use bytes::Bytes;

use crate::format::ParsedResource;
use crate::violation::Violations;
use crate::{CompactMap, redact};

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
