//! Kuma error texts that clients match on.

/// Error for modifying a zone-owned kind on the global control plane. The exact text of Kuma
/// 2.13.9.
pub const READ_ONLY_ON_GLOBAL: &str = "On global control plane you can not modify dataplane resources with 'kumactl apply' or via the HTTP API. You can still use 'kumactl' or the HTTP API to modify them on the zone control plane.\n";

/// Error for modifying a global-owned kind on a zone control plane. The exact text of Kuma 2.13.9.
pub const READ_ONLY_ON_ZONE: &str = "On zone control plane you can only modify zone resources with 'kumactl apply' or via the HTTP API. You can still use 'kumactl' or the HTTP API to modify the rest of the resource on the global control plane.\n";

/// Response body for an unknown path. `kuma-dp` matches this text.
pub const PAGE_NOT_FOUND: &str = "404: Page Not Found";
