//! Stores how long after its expiry a token can be renewed. Zones receive the Config over KDS, so one
//! value applies everywhere, also while the global control plane is away.

use std::time::Duration;

use torii_auth::token::renewal::DEFAULT_GRACE_PERIOD;
use torii_proto::kuma::system::v1alpha1::Config as ConfigSpec;
use torii_resource::kinds::{Config, TOKEN_GRACE_PERIOD_CONFIG};
use torii_resource::{Resource, ResourceKey};
use torii_store::View;

/// Returns the key of the Config, which exists only if an operator has set the period.
pub fn key() -> ResourceKey {
    ResourceKey::of::<Config>("", TOKEN_GRACE_PERIOD_CONFIG)
}

/// Returns the operator's value or the default. An unreadable value counts as zero.
pub fn load(view: &View) -> Duration {
    let Some(stored) = view.get(&key()) else {
        return DEFAULT_GRACE_PERIOD;
    };
    let spec = stored.decode::<Config>().unwrap_or_default();
    Duration::from_secs(spec.config.parse().unwrap_or(0))
}

/// Returns the Config that holds `period`, in whole seconds.
pub fn to_resource(period: Duration) -> Resource {
    let config = period.as_secs().to_string();
    Resource::new::<Config>("", TOKEN_GRACE_PERIOD_CONFIG, &ConfigSpec { config })
}
