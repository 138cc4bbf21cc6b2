//! Compares what the health endpoints of two versions of a gateway answer. Probes have no samples.

use std::collections::{BTreeMap, BTreeSet};

use torii_api_types::plan::ClientEffect;
use torii_api_types::status::{HostnameInZone, HostnameState};
use torii_ir as ir;

use crate::engine::hostnames::hostnames;

/// Returns the hostnames whose health changes, assuming that all ready endpoints work.
pub(super) fn changes(before: &ir::Gateway, after: &ir::Gateway) -> Vec<ClientEffect> {
    use HostnameState::{FailingOver, Healthy, Unhealthy};
    let mut effects = Vec::new();
    if let Some(old) = endpoint(before)
        && endpoint(after).is_none_or(|new| new.path != old.path)
    {
        effects.push(ClientEffect {
            zone: before.zone.to_string(),
            message: format!(
                "{} would no longer answer health checks at {}: change the load balancers that probe it",
                old.source.resource, old.path
            ),
            breaking: true,
            resources: vec![old.source.resource.key()],
        });
        return effects;
    }
    let tables = [before, after].map(worst_by_hostname);
    let names: BTreeSet<&String> = tables.iter().flat_map(BTreeMap::keys).collect();
    for name in names {
        let old = answering(&tables[0], name);
        let new = answering(&tables[1], name);
        let [old_state, new_state] = [old, new].map(|entry| entry.map(|entry| entry.state));
        if old_state == new_state {
            continue;
        }
        let describe = |entry: Option<&HostnameInZone>| {
            entry.map_or_else(|| "absent".to_owned(), HostnameInZone::summary)
        };
        let mut message = format!(
            "the health endpoint of {name} would go from {} to {}",
            describe(old),
            describe(new)
        );
        let breaking = matches!(old_state, Some(Healthy | FailingOver))
            && matches!(new_state, None | Some(Unhealthy));
        if breaking {
            message += ", and load balancers would send its clients away";
        }
        if let Some(new) = new
            && !new.reason.is_empty()
        {
            message += &format!(": {}", new.reason);
        }
        effects.push(ClientEffect {
            zone: before.zone.to_string(),
            message,
            breaking,
            resources: new
                .or(old)
                .map(|entry| entry.resources.clone())
                .unwrap_or_default(),
        });
    }
    effects
}

/// Returns one of the health endpoints, which all come from the same policy.
fn endpoint(gateway: &ir::Gateway) -> Option<&ir::HealthEndpoint> {
    let mut hosts = gateway
        .route_tables
        .values()
        .flat_map(|table| table.all_hosts());
    hosts.find_map(|host| host.health.as_deref())
}

fn worst_by_hostname(gateway: &ir::Gateway) -> BTreeMap<String, HostnameInZone> {
    let mut table = BTreeMap::<String, HostnameInZone>::new();
    for health in hostnames(gateway, |_, _| false, |_| None) {
        let entry = HostnameInZone::from_report(&health, &gateway.zone);
        if table
            .get(&health.hostname)
            .is_none_or(|other| other.state < entry.state)
        {
            table.insert(health.hostname, entry);
        }
    }
    table
}

/// Returns the entry of a hostname, or that of the most specific wildcard that covers it.
fn answering<'a>(
    table: &'a BTreeMap<String, HostnameInZone>,
    name: &str,
) -> Option<&'a HostnameInZone> {
    if let Some(entry) = table.get(name) {
        return Some(entry);
    }
    name.match_indices('.')
        .find_map(|(dot, _)| table.get(&format!("*{}", &name[dot..])))
        .or_else(|| table.get(ir::name::ANY_HOST))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::hostnames::tests::gateway_with;

    #[test]
    fn change_breaks_hostname_that_loses_its_health_endpoint() {
        let before = gateway_with(&[]);
        for (edit, expected) in [
            (("value: /}", "value: /v1}"), Some("no route serves /")),
            (
                ("name: web}", "name: gone}"),
                Some("from healthy to unhealthy"),
            ),
            (
                ("health: {}", "health: {path: /up}"),
                Some("no longer answer"),
            ),
            (
                ("[shop.example]", "[blog.example]"),
                Some("from healthy to absent"),
            ),
            (("[shop.example]", "['*.example']"), None),
            (("name: web}", "name: stock}"), None),
        ] {
            let effects = changes(&before, &gateway_with(&[edit]));
            match (effects.iter().find(|effect| effect.breaking), expected) {
                (Some(effect), Some(part)) => assert!(effect.message.contains(part), "{effect}"),
                (None, None) => {}
                _ => panic!("{edit:?}: {effects:?}"),
            }
        }
    }
}
