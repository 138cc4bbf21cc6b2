//! Measures how much a change adds to the route tables, without holding the result. The IR shares a large
//! value between its hosts and routes, but the tables have a copy for each.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_ir as ir;

use super::action::HostContext;
use super::route;
use crate::slot::SharedValues;

/// Returns the encoded bytes by which the virtual hosts of `after` are larger than in `before`, or `None`
/// as soon as that exceeds `limit`.
pub fn added_bytes(before: &ir::Gateway, after: &ir::Gateway, limit: usize) -> Option<usize> {
    let mut added = 0;
    for (name, table) in &after.route_tables {
        let old_table = before.route_tables.get(name);
        if old_table.is_some_and(|old| Arc::ptr_eq(old, table)) {
            continue;
        }
        let old_hosts: BTreeMap<_, _> = old_table
            .iter()
            .flat_map(|old| old.all_hosts())
            .map(|host| (&host.domain, host))
            .collect();
        for host in table.all_hosts() {
            let old_size = match old_hosts.get(&host.domain) {
                Some(old) if Arc::ptr_eq(old, host) => continue,
                Some(old) => size(name, old, usize::MAX)?,
                None => 0,
            };
            added += size(name, host, old_size + limit - added)?.saturating_sub(old_size);
        }
    }
    Some(added)
}

fn size(table: &str, host: &ir::VirtualHost, limit: usize) -> Option<usize> {
    let context = HostContext {
        shared: &SharedValues::new(host),
        tags: "",
        retry: None,
        host,
        method_retry: None,
        may_add_retries: false,
        removes_aliases: host.guards.removes_aliases,
    };
    let mut buffer = route::encode_host_head(table, host, context);
    let mut size = buffer.len();
    for node in &host.routes {
        if size > limit {
            break;
        }
        buffer.clear();
        route::write(node, context, &mut buffer);
        size += buffer.len();
    }
    (size <= limit).then_some(size)
}
