//! Replaces protected routes with ones that answer 500, for a proxy that cannot enforce their policies.

use bytes::Bytes;
use prost::Message as _;

use torii_proto::envoy::config::route::v3::route::Action;
use torii_proto::envoy::config::route::v3::{DirectResponseAction, Route, VirtualHost};

use super::{SlotFilters, shared};
use crate::gateway::route::catch_all_route;
use crate::resource::{XdsResource, XdsResourceVersion};
use crate::wire::view::{HostView, Node};
use crate::wire::{self, tag};

const STATUS: u32 = 500;

/// Returns a route table in which the routes that need one of `filters` to refuse requests answer 500,
/// or `None` if it has no such route. Otherwise Envoy would keep serving an earlier table, which may be
/// less protected. A virtual host that has such a policy itself, or a matcher tree, fails as a whole.
pub fn close_protected_routes(table: &XdsResource, filters: SlotFilters) -> Option<XdsResource> {
    let is_protected =
        |node, encoded: &[u8]| (SlotFilters::configured_by(node, encoded) & filters).restricts();
    let body = wire::rewrite_fields(&table.body, &[tag::table::VIRTUAL_HOSTS], |host| {
        if !is_protected(Node::Host, host) {
            return None;
        }
        let view = HostView::new(host);
        let mut host = view.decode_settings();
        // The routes that select these values are closed below, and Envoy may be rejecting one of them.
        host.typed_per_filter_config.retain(|name, config| {
            !((SlotFilters::of_filter(name.as_bytes()) & filters).restricts()
                && shared::serves_only_marked_routes(name, config))
        });
        let mut output = host.encode_to_vec();
        if is_protected(Node::Host, &output) {
            let closed = VirtualHost {
                name: host.name,
                domains: host.domains,
                metadata: host.metadata,
                routes: vec![catch_all_route("not-enforced", STATUS, None)],
                ..VirtualHost::default()
            };
            return Some(closed.encode_to_vec());
        }
        for route in view.routes {
            if !is_protected(Node::Route, &route) {
                wire::append(&mut output, tag::host::ROUTES, &route);
                continue;
            }
            let route = Route::decode(route).ok()?;
            let response = DirectResponseAction {
                status: STATUS,
                ..DirectResponseAction::default()
            };
            let closed = Route {
                name: route.name,
                r#match: route.r#match,
                action: Some(Action::DirectResponse(response)),
                ..Route::default()
            };
            wire::append(&mut output, tag::host::ROUTES, &closed.encode_to_vec());
        }
        Some(output)
    })?;
    Some(XdsResource {
        version: XdsResourceVersion::from_body(&body),
        filters: SlotFilters::configured_by(Node::Table, &body),
        body: Bytes::from(body),
        ..table.clone()
    })
}
