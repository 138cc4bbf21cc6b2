//! Why a zone's configuration is invalid.

use torii_auth::tls::TlsError;
use torii_issuers::InvalidNetwork;
use torii_runtime::settings::SettingsError;
use torii_store::InvalidRaftTimeouts;
use torii_vip::VipCidrError;

/// An invalid zone configuration.
#[derive(Debug, thiserror::Error)]
pub enum ZoneConfigError {
    /// The configuration file cannot be read or parsed.
    #[error(transparent)]
    File(#[from] SettingsError),
    /// A value of `--tenant-networks` is invalid.
    #[error(transparent)]
    TenantNetworks(#[from] InvalidNetwork),
    /// No zone name was given.
    #[error("zone name is required: set --name ZONE")]
    MissingName,
    /// The zone name would be rejected by a Kuma or Torii global control plane.
    #[error(
        "invalid zone name {0:?}: must be a DNS label (lowercase letters, digits and '-', at most 63 characters)"
    )]
    InvalidName(String),
    /// A global address is malformed.
    #[error("invalid global address {0:?}: must be grpcs://HOST:PORT")]
    InvalidGlobalAddress(String),
    /// The zone token would be sent over the network unencrypted.
    #[error("invalid global address {0:?}: the zone token would be sent unencrypted. Use grpcs://")]
    PlaintextGlobalAddress(String),
    /// Invalid `--heartbeat-interval` or `--election-timeout` value.
    #[error("--heartbeat-interval and --election-timeout: {0}")]
    Timeouts(#[from] InvalidRaftTimeouts),
    /// Invalid `--san` value.
    #[error("--san: {0}")]
    San(#[from] TlsError),
    /// A VIP CIDR is invalid.
    #[error("invalid --vip-cidr: {0}")]
    InvalidVipCidr(#[from] VipCidrError),
    /// Envoy reports in whole seconds.
    #[error("invalid --load-report-interval: must be at least 1s")]
    ShortLoadReportInterval,
    /// Only one of the two files was given.
    #[error("--kuma-cert-file and --kuma-key-file must be set together")]
    IncompleteKumaCertificate,
    /// There is no default data directory.
    #[error("cannot determine the home directory: set --data-dir DIR")]
    NoHomeDir,
}
