//! Replaces protected routes with ones that answer 500, for a proxy that cannot enforce their policies.

use bytes::Bytes;
use prost::Message as _;

use torii_proto::envoy::config::route::v3::route::Action;
use torii_proto::envoy::config::route::v3::{DirectResponseAction, Route, VirtualHost};

use super::SlotFilters;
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
        if is_protected(Node::Host, &HostView::new(host).settings) {
            let host = VirtualHost::decode(host.clone()).ok()?;
            let closed = VirtualHost {
                name: host.name,
                domains: host.domains,
                metadata: host.metadata,
                routes: vec![catch_all_route("not-enforced", STATUS, None)],
                ..VirtualHost::default()
            };
            return Some(closed.encode_to_vec());
        }
        wire::rewrite_fields(host, &[tag::host::ROUTES], |route| {
            let route =
                Route::decode(is_protected(Node::Route, route).then(|| route.clone())?).ok()?;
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
            Some(closed.encode_to_vec())
        })
    })?;
    Some(XdsResource {
        version: XdsResourceVersion::from_body(&body),
        filters: SlotFilters::configured_by(Node::Table, &body),
        body: Bytes::from(body),
        ..table.clone()
    })
}
