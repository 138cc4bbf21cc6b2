//! Presents the TCP and TLS listeners as route tables, so that they are compared with all other ways to a backend.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_ir::edge::Protection;
use torii_ir::{self as ir, Traffic};

use super::TableHosts;

/// Returns a table for each port that has such listeners, with a host for each server name.
pub(crate) fn tables(listeners: &[ir::Listener]) -> BTreeMap<Arc<str>, TableHosts> {
    let mut tables: BTreeMap<_, TableHosts> = BTreeMap::new();
    for listener in listeners {
        for chain in &listener.chains {
            if let Traffic::Tcp(route) = &chain.traffic
                && let Some(route) = for_all_requests(route)
            {
                let name = format!("{}:connections", listener.name);
                let table = tables.entry(name.into()).or_default();
                table.port = listener.port;
                let host = ir::VirtualHost {
                    routes: vec![Arc::new(route)],
                    ..ir::VirtualHost::new(chain.source.clone(), &chain.server_name)
                };
                table.hosts[1].insert(chain.server_name.as_str().into(), Arc::new(host));
            }
        }
    }
    tables
}

/// A connection can carry any request. Returns `None` for a route without backends.
fn for_all_requests(route: &ir::TcpRoute) -> Option<ir::Route> {
    let source = route.backends.first()?.source.clone();
    let rule = ir::Rule {
        request: ir::HeaderEdits::default(),
        response: ir::HeaderEdits::default(),
        policies: ir::HttpPolicies::none(),
        protection: Some(Arc::new(Protection {
            checks: route.checks.clone(),
            ..Protection::default()
        })),
        action: ir::Action::Forward(ir::Forward {
            backends: route.backends.clone(),
            mirrors: Vec::new(),
            host: None,
            traffic: Arc::default(),
            grpc: false,
        }),
    };
    Some(ir::Route {
        id: ir::RouteId {
            resource: source.resource.clone(),
            rule: 0,
            r#match: 0,
        },
        source,
        tie_break: ir::TieBreak::Listed,
        matcher: ir::HttpMatch {
            path: ir::PathMatch::Prefix(String::new()),
            method: None,
            headers: Vec::new(),
            query: Vec::new(),
        },
        text_prefix: false,
        rewrite: None,
        rule: Arc::new(rule),
    })
}
