//! Config: internal control plane data, e.g. `kuma-cluster-id`. Any spec is valid.

use torii_proto::kuma::system::v1alpha1::Config as Spec;

use crate::kind::{Access, AdmissionContext, Descriptor, Kind, Scope, SyncFlags};
use crate::violation::Violations;

/// Name of the Config that lists a Torii cluster's CAs. It exists after the first CA rotation.
pub const TRUST_BUNDLE_CONFIG: &str = "torii-authorities";
/// Name prefix of the Configs that each record the owner of one VIP. The address follows the
/// prefix.
pub const VIP_CONFIG_PREFIX: &str = "torii-address-";
/// Name prefix of the Configs that each tell all zones that one is drained. Its name follows.
pub const DRAIN_CONFIG_PREFIX: &str = "torii-drain-";
/// Name of the Config with the value of `--token-grace-period`, in seconds.
pub const TOKEN_GRACE_PERIOD_CONFIG: &str = "torii-token-grace-period";
/// Name prefix of the Configs that each list the tokens that one zone has revoked. Its name follows.
pub const ZONE_REVOCATIONS_CONFIG_PREFIX: &str = "torii-revoked-in-";
/// Name prefix of the Configs that each tell a zone that it replaces a Kuma zone. Its name follows.
pub const TAKEOVER_CONFIG_PREFIX: &str = "torii-takeover-";

/// The `Config` kind.
#[derive(Clone, Copy, Debug)]
pub struct Config;

impl Kind for Config {
    type Spec = Spec;

    const DESCRIPTOR: Descriptor = Descriptor {
        name: "Config",
        plural: "configs",
        aliases: &[],
        short_names: &[],
        scope: Scope::Global,
        sync: SyncFlags::GLOBAL_TO_ZONE_AND_LOCAL,
        access: Access::Internal,
        message: "kuma.system.v1alpha1.Config",
        hashed: false,
        namespaced: true,
    };

    fn validate(_spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        Violations::new()
    }
}
