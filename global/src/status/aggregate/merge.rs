//! Applies a zone's partial report to its previous one.

use torii_status_proto::status::v1::{ProxyReport, ZoneReport};

pub(super) fn merge_reports(existing: Option<ZoneReport>, mut new: ZoneReport) -> ZoneReport {
    new.proxies.sort_by(|left, right| left.id.cmp(&right.id));
    if new.full {
        return new;
    }
    let Some(existing) = existing else {
        return new;
    };
    new.policy_effects = new.policy_effects.or(existing.policy_effects);
    new.hostnames = new.hostnames.or(existing.hostnames);
    // Update the sorted list in place, because most reports list only a few of many proxies.
    let mut proxies = existing.proxies;
    let find = |proxies: &[ProxyReport], id: &str| {
        proxies.binary_search_by(|proxy| proxy.id.as_str().cmp(id))
    };
    for id in &new.removed {
        if let Ok(index) = find(&proxies, id) {
            proxies.remove(index);
        }
    }
    for proxy in new.proxies {
        match find(&proxies, &proxy.id) {
            Ok(index) => proxies[index] = proxy,
            Err(index) => proxies.insert(index, proxy),
        }
    }
    new.proxies = proxies;
    new.removed = Vec::new();
    new.full = true;
    new
}
