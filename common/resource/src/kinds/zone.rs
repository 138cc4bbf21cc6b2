//! Zone: a zone registered with the global control plane. `enabled` defaults to true.

use serde::{Deserialize, Serialize};

use torii_proto::kuma::system::v1alpha1::{Config as ConfigSpec, Zone as Spec};

use super::{Config, DRAIN_CONFIG_PREFIX};
use crate::kind::{Access, AdmissionContext, Descriptor, Kind, Mode, Scope, SyncFlags};
use crate::meta::{Resource, ResourceKey};
use crate::validation::check_root;
use crate::violation::Violations;

const MAX_REASON_BYTES: usize = 256;
/// The default, the advised minimum and the maximum of `closeConnectionsAfter`, in seconds.
const DEFAULT_DELAY: i64 = 120;
const ADVISED_DELAY: i64 = 60;
const MAX_DELAY: i64 = 86_400;

/// The `Zone` kind.
#[derive(Clone, Copy, Debug)]
pub struct Zone;

impl Kind for Zone {
    type Spec = Spec;

    const DESCRIPTOR: Descriptor = Descriptor {
        name: "Zone",
        plural: "zones",
        aliases: &[],
        short_names: &[],
        scope: Scope::Global,
        sync: SyncFlags::LOCAL,
        access: Access::Open,
        message: "kuma.system.v1alpha1.Zone",
        hashed: false,
        namespaced: false,
    };

    fn validate(_spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        Violations::new()
    }

    fn validate_strict(spec: &Self::Spec, context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| {
            checker.optional("drain", spec.drain.as_ref(), |drain, checker| {
                if let Mode::Zone(local_zone) = context.mode {
                    let reason = format_args!(
                        "zone {local_zone} can drain only itself: drain other zones at the global control plane"
                    );
                    checker.reject_if(local_zone != context.name, "", reason);
                }
                checker.reject_if(
                    drain.reason.len() > MAX_REASON_BYTES || drain.reason.contains(char::is_control),
                    "reason",
                    format_args!(
                        "must have at most {MAX_REASON_BYTES} bytes, without control characters"
                    ),
                );
                let delay = drain.close_connections_after;
                checker.reject_if(
                    delay.is_some_and(|delay| !(0..=MAX_DELAY).contains(&delay.seconds)),
                    "closeConnectionsAfter",
                    "must be from 0s to 24h",
                );
            });
        })
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        check_root(|checker| {
            checker.optional("drain", spec.drain.as_ref(), |drain, checker| {
                let delay = drain.close_connections_after;
                checker.reject_if(
                    delay.is_some_and(|delay| delay.seconds < ADVISED_DELAY),
                    "closeConnectionsAfter",
                    "is below 1m: clients that reconnect before the balancer and DNS have dropped the zone return to it",
                );
            });
        })
    }
}

/// An order to drain a zone, with its defaults. Zones do not receive each other's Zone, so the global
/// control plane copies each order to a Config, which Kuma zones do not get.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ZoneDrain {
    /// May be empty.
    pub reason: String,
    /// In seconds.
    pub close_connections_after: i64,
}

impl ZoneDrain {
    /// Returns the zone that a resource with this key can drain.
    pub fn zone_of(key: &ResourceKey) -> Option<&str> {
        match key.kind.as_str() {
            kind if kind == Zone::DESCRIPTOR.name => Some(&key.name),
            kind if kind == Config::DESCRIPTOR.name => key.name.strip_prefix(DRAIN_CONFIG_PREFIX),
            _ => None,
        }
    }

    /// Returns the keys of the resources that can drain a zone in its own store.
    pub fn keys(zone: &str) -> [ResourceKey; 2] {
        [
            ResourceKey::of::<Zone>("", zone),
            ResourceKey::of::<Config>("", &format!("{DRAIN_CONFIG_PREFIX}{zone}")),
        ]
    }

    /// Returns the order in a Zone, or in a copy from [`Self::to_config`].
    pub fn of(resource: &Resource) -> Option<Self> {
        if resource.key.kind.as_str() == Config::DESCRIPTOR.name {
            return serde_json::from_str(&resource.decode::<Config>().ok()?.config).ok();
        }
        let drain = resource.decode::<Zone>().ok()?.drain?;
        let delay = drain.close_connections_after;
        Some(Self {
            reason: drain.reason,
            close_connections_after: delay.map_or(DEFAULT_DELAY, |delay| delay.seconds),
        })
    }

    /// Returns the copy that zones receive.
    pub fn to_config(&self, zone: &str) -> Resource {
        // The type has nothing that can fail to serialize.
        let config = serde_json::to_string(self).unwrap_or_default();
        let name = format!("{DRAIN_CONFIG_PREFIX}{zone}");
        Resource::new::<Config>("", &name, &ConfigSpec { config })
    }
}
