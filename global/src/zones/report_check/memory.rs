//! Estimates the bytes that the lists and maps of a decoded report take, without their text. An empty entry
//! is encoded in two bytes, but can take hundreds.

use std::collections::BTreeMap;

use torii_status_proto::status::v1::{ProxyReport, ZoneReport};

/// The first node of a map of strings, which has room for 11 entries.
const MAP_NODE_BYTES: usize = 11 * size_of::<(String, String)>();
/// The estimates for an object of a JSON status, and for each further item or field.
const JSON_OBJECT_BYTES: usize = 64;
const JSON_ITEM_BYTES: usize = 16;

/// Leaves out the Gateway API statuses, which are kept in another form.
pub(super) fn of_report(report: &ZoneReport) -> usize {
    let effects = report.policy_effects.as_ref();
    let gateways = report
        .hostnames
        .as_ref()
        .map_or(&[][..], |all| &all.gateways);
    report.proxies.iter().map(of_proxy).sum::<usize>()
        + list(&report.removed)
        + nested(&report.problems, |problem| list(&problem.related))
        + effects.map_or(0, |effects| list(&effects.policies))
        + nested(gateways, |gateway| {
            let hostnames = &gateway.hostnames;
            list(&gateway.proxies)
                + nested(hostnames, |own| {
                    list(&own.failover_zones) + list(&own.resources)
                })
        })
}

pub(super) fn of_proxy(proxy: &ProxyReport) -> usize {
    let listeners = proxy.gateway.as_ref().map_or(&[][..], |own| &own.listeners);
    size_of_val(proxy)
        + list(&proxy.services)
        + nested(&proxy.rejections, |rejection| list(&rejection.resources))
        + nested(&proxy.tags, |set| map(&set.tags))
        + nested(listeners, |own| map(&own.tags) + list(&own.secrets))
}

pub(super) fn of_status(json: &[u8]) -> usize {
    let sizes = json.iter().map(|byte| match byte {
        b'{' => JSON_OBJECT_BYTES,
        b',' => JSON_ITEM_BYTES,
        _ => 0,
    });
    sizes.sum()
}

fn list<T>(items: &[T]) -> usize {
    size_of_val(items)
}

fn nested<T>(items: &[T], contents: impl Fn(&T) -> usize) -> usize {
    list(items) + items.iter().map(contents).sum::<usize>()
}

fn map(entries: &BTreeMap<String, String>) -> usize {
    (entries.len() * size_of::<(String, String)>()).next_multiple_of(MAP_NODE_BYTES)
}
