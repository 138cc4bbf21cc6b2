//! Kuma error texts that clients match on.

/// The refusal of what a zone owns, at a global: the words of Kuma 2.13.9, as recorded.
pub const AT_GLOBAL: &str = "On global control plane you can not modify dataplane resources with 'kumactl apply' or via the HTTP API. You can still use 'kumactl' or the HTTP API to modify them on the zone control plane.\n";

/// The refusal of what the global owns, in a zone: as [`AT_GLOBAL`].
pub const IN_ZONE: &str = "On zone control plane you can only modify zone resources with 'kumactl apply' or via the HTTP API. You can still use 'kumactl' or the HTTP API to modify the rest of the resource on the global control plane.\n";

/// The answer for a path that is not served. `kuma-dp` compares these words.
pub const NO_PAGE: &str = "404: Page Not Found";
