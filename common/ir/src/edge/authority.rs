//! The authorities that a gateway routes. It refuses all others, before any policy (decision 052).

/// The RE2 expression for a DNS name or IP literal with at most one numeric port, after Envoy has removed one
/// final dot. The hostnames of mesh services have underscores.
pub const PATTERN: &str = r"(?:[\w-]+(?:\.[\w-]+)*|\[[0-9A-Fa-f:.]+\])(?::[0-9]+)?";

/// The status of a refusal.
pub const STATUS: u16 = 400;

/// The body of a refusal.
pub const REASON: &str =
    "the Host header must be a DNS name or IP address, with at most one numeric port";
