//! Builds zone overviews.

use serde_json::{Map, json};
use torii_api_types::inspect::{
    ResourceMetadata, ZoneInsight, ZoneOverview, ZoneSubscription, ZoneSubscriptionStatus,
    ZoneVersionInfo, ZoneVersions,
};
use torii_api_types::status::{ReportedZone, ZoneKind};
use torii_resource::ResourceKey;
use torii_resource::kinds::Zone;
use torii_store::View;

use super::document::{self, to_time};

/// Returns the Zone resource, if there is one, with its connection state.
pub(super) fn overview(view: &View, zone: &ReportedZone) -> ZoneOverview {
    let (metadata, spec) = match view.get(&ResourceKey::of::<Zone>("", &zone.name)) {
        Some(resource) => document::overview(resource),
        // A zone control plane has no Zone resource for itself.
        None => {
            let metadata = ResourceMetadata {
                r#type: "ZoneOverview".to_owned(),
                name: zone.name.clone(),
                creation_time: to_time(zone.connected_at_unix_ms),
                modification_time: to_time(zone.connected_at_unix_ms),
                ..ResourceMetadata::default()
            };
            (metadata, Map::new())
        }
    };
    ZoneOverview {
        metadata,
        zone: spec,
        zone_insight: insight(zone),
    }
}

/// Returns `None` if the zone is not known to have ever connected.
fn insight(zone: &ReportedZone) -> Option<ZoneInsight> {
    if zone.connected_at_unix_ms == 0 {
        return None;
    }
    // kumactl reads the store type from this field.
    let config = match zone.kind {
        ZoneKind::Torii => json!({"store": {"type": "torii"}}),
        _ => json!({}),
    };
    let disconnected_at = zone.disconnected_at_unix_ms.max(zone.connected_at_unix_ms);
    let subscription = ZoneSubscription {
        id: format!("{}-{}", zone.name, zone.connected_at_unix_ms),
        global_instance_id: zone.node.clone(),
        connect_time: to_time(zone.connected_at_unix_ms),
        disconnect_time: (zone.connected != Some(true)).then(|| to_time(disconnected_at)),
        status: ZoneSubscriptionStatus::default(),
        version: ZoneVersions {
            kuma_cp: ZoneVersionInfo {
                version: zone.version.clone(),
                kuma_cp_global_compatible: true,
            },
        },
        config: config.to_string(),
        auth_token_provided: zone.authenticated,
    };
    Some(ZoneInsight {
        subscriptions: vec![subscription],
    })
}
