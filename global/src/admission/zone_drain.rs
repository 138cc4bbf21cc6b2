//! Refuses a drain that would leave a hostname without a healthy zone, or a route without a backend (decision 046).

use std::collections::BTreeSet;

use prost::Message as _;

use torii_api::resources::system_change;
use torii_api::{PlannedWrite, Problem};
use torii_api_types::status::{
    ControlPlaneRole, HostnameState, ProxyState, ReportedProxyType, ReportedZone,
};
use torii_proto::kuma::system::v1alpha1::Zone as ZoneSpec;
use torii_proto::kuma::system::v1alpha1::zone::Drain;
use torii_resource::kinds::Zone;
use torii_resource::text::short_list;
use torii_resource::{Kind as _, ResourceKey};
use torii_status::{backends_only_in, hostname_table, hostnames_only_in, why_not_drainable};
use torii_store::Change;

use crate::status::gossip::SharedStatus;

const MAX_NAMED: usize = 10;

fn list(names: &[&str]) -> String {
    short_list(names, ", ", MAX_NAMED)
}

fn drain_of(spec: &[u8]) -> Option<Drain> {
    ZoneSpec::decode(spec).ok()?.drain
}

/// A zone that has restarted knows no hostnames until one of its gateways reconnects.
fn knows_hostnames(zone: &ReportedZone) -> bool {
    let proxies = zone.proxies.iter();
    let mut gateways = proxies.filter(|proxy| proxy.r#type == ReportedProxyType::BuiltinGateway);
    let has_none = gateways.clone().next().is_none();
    zone.hostnames.as_ref().is_some_and(|reported| {
        !reported.is_empty()
            || has_none
            || gateways.any(|proxy| proxy.state != ProxyState::Disconnected)
    })
}

/// Checks the write of a Zone. Returns the changes that make it fail if another drain commits first.
pub(super) fn check(
    write: &PlannedWrite<'_>,
    status: &SharedStatus,
) -> Result<Vec<Change>, Problem> {
    let was_drained = write
        .stored
        .is_some_and(|old| drain_of(&old.spec).is_some());
    if was_drained {
        return Ok(Vec::new());
    }
    let Some(drain) = drain_of(&write.resource.spec) else {
        return Ok(Vec::new());
    };
    let name = write.resource.key.name.as_str();
    let specs = write.after.list_in(Zone::DESCRIPTOR.name, "");
    let zones = status.zones(specs.keys().map(|key| key.name.as_str()));
    let found = zones.iter().find(|zone| zone.name == name);
    if let Some(cause) = found.and_then(why_not_drainable) {
        return Err(Problem::conflict(format!(
            "zone {name} cannot be drained: {cause}. Take its addresses out of DNS, and set `enabled: false` to stop the traffic from other zones"
        )));
    }
    if drain.force {
        return Ok(Vec::new());
    }
    let Some(target) = found.filter(|zone| knows_hostnames(zone)) else {
        return Err(Problem::conflict(format!(
            "zone {name} has not reported which hostnames it serves, so one may have no healthy zone left: wait until it and its gateways are connected, or use --force (drain.force)"
        )));
    };
    let table = hostname_table(&zones, ControlPlaneRole::Global);
    let remaining: BTreeSet<&str> = specs
        .iter()
        .filter(|(_, spec)| drain_of(spec).is_none())
        .map(|(key, _)| key.name.as_str())
        .collect();
    let lost = hostnames_only_in(&table, target, |zone| remaining.contains(zone));
    if !lost.is_empty() {
        let names = list(&lost);
        return Err(Problem::conflict(format!(
            "zone {name} was not drained, because {names} would have no healthy zone left: see `torii status`, undrain or repair another zone, or use --force (drain.force)"
        )));
    }
    let backends = backends_only_in(&table, &zones, target, |zone| remaining.contains(zone));
    if !backends.is_empty() {
        let names = list(&backends);
        return Err(Problem::conflict(format!(
            "zone {name} was not drained, because {names} would have no endpoint left: run the backend in another zone, take it out of the route, or use --force (drain.force)"
        )));
    }
    let healthy = table
        .iter()
        .filter(|entry| entry.state == HostnameState::Healthy && entry.zone != name);
    let mut relied_on: BTreeSet<&str> = healthy.map(|entry| &*entry.zone).collect();
    for backend in zones.iter().flat_map(|zone| &zone.remote_backends) {
        relied_on.extend(backend.zones.iter().map(String::as_str));
    }
    relied_on.remove(name);
    let stored = relied_on
        .into_iter()
        .filter_map(|zone| write.after.stored(&ResourceKey::of::<Zone>("", zone)));
    Ok(stored.map(system_change::assert_unchanged).collect())
}
