//! Builds zone overviews.

use serde_json::{Map, Value, json};
use torii_resource::ResourceKey;
use torii_resource::kinds::Zone as ZoneKind;
use torii_store::View;

use torii_api_types::status::ReportedZone;

use super::document::{self, format_time};

/// Returns the Zone resource, if there is one, with its connection state.
pub(super) fn overview(view: &View, zone: &ReportedZone) -> Value {
    let insight = insight(zone);
    match view.get(&ResourceKey::of::<ZoneKind>("", &zone.name)) {
        Some(resource) => document::overview(resource, "zone", insight),
        // A zone control plane has no Zone resource for itself.
        None => json!({
            "type": "ZoneOverview",
            "name": zone.name,
            "creationTime": format_time(zone.connected_at_unix_ms),
            "modificationTime": format_time(zone.connected_at_unix_ms),
            "zone": {},
            "zoneInsight": insight,
        }),
    }
}

/// Returns `None` if the zone is not known to have ever connected.
fn insight(zone: &ReportedZone) -> Option<Value> {
    if zone.connected_at_unix_ms == 0 {
        return None;
    }
    let mut subscription = Map::new();
    let mut put = |field: &str, value: Value| subscription.insert(field.to_owned(), value);
    put(
        "id",
        format!("{}-{}", zone.name, zone.connected_at_unix_ms).into(),
    );
    put("globalInstanceId", zone.node.as_str().into());
    put("connectTime", format_time(zone.connected_at_unix_ms));
    if zone.connected != Some(true) {
        put(
            "disconnectTime",
            format_time(zone.disconnected_at_unix_ms.max(zone.connected_at_unix_ms)),
        );
    }
    put("status", json!({"total": {}, "stat": {}}));
    put(
        "version",
        json!({"kumaCp": {"version": zone.version, "kumaCpGlobalCompatible": true}}),
    );
    // kumactl reads the store type from this field.
    let config = match zone.kind.as_str() {
        "torii" => json!({"store": {"type": "torii"}}),
        _ => json!({}),
    };
    put("config", config.to_string().into());
    put("authTokenProvided", zone.authenticated.into());
    Some(json!({"subscriptions": [subscription]}))
}
