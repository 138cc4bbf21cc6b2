//! Rewrites the encoded virtual hosts of route configurations, in time proportional to the hosts
//! that changed.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::resource::{TypeUrl, XdsResource, XdsResourceVersion, XdsSnapshot};
use crate::wire::{self, tag};

/// The result for each encoded virtual host of a route configuration. `None` means unchanged.
type RewrittenHosts = BTreeMap<Bytes, Option<Vec<u8>>>;

/// Caches the results of one rewrite function, by route configuration and by virtual host.
#[derive(Clone, Debug, Default)]
pub(crate) struct HostRewriter {
    /// The route configurations before and after the previous call.
    input: XdsSnapshot,
    output: XdsSnapshot,
    hosts: BTreeMap<Arc<str>, RewrittenHosts>,
}

impl HostRewriter {
    /// Returns `snapshot` with each virtual host replaced by the result of `change`, if it returns
    /// one, in the route configurations that `applies` accepts. Both functions must be the same in
    /// every call.
    pub(crate) fn rewrite(
        &mut self,
        snapshot: &XdsSnapshot,
        applies: impl Fn(&XdsResource) -> bool,
        change: impl Fn(&Bytes) -> Option<Vec<u8>>,
    ) -> XdsSnapshot {
        for name in snapshot.changed_since(TypeUrl::Route, &self.input) {
            let mut previous = self.hosts.remove(name).unwrap_or_default();
            let Some(resource) = snapshot.get(TypeUrl::Route, name) else {
                self.output.remove(TypeUrl::Route, name);
                continue;
            };
            let mut hosts = RewrittenHosts::new();
            let body = applies(resource).then(|| {
                wire::rewrite_fields(&resource.body, &[tag::table::VIRTUAL_HOSTS], |host| {
                    let result = previous.remove(host).unwrap_or_else(|| change(host));
                    // The old key would keep the whole previous body in memory.
                    hosts.insert(host.clone(), result.clone());
                    result
                })
            });
            // When a route configuration with one host changes, that host has usually changed too.
            if hosts.len() > 1 {
                self.hosts.insert(name.clone(), hosts);
            }
            let rewritten = match body.flatten() {
                None => resource.clone(),
                Some(body) => Arc::new(XdsResource {
                    version: XdsResourceVersion::from_body(&body),
                    body: Bytes::from(body),
                    ..XdsResource::clone(resource)
                }),
            };
            self.output.insert(TypeUrl::Route, rewritten);
        }
        self.input.copy_type_from(TypeUrl::Route, snapshot);
        let mut output = snapshot.clone();
        output.copy_type_from(TypeUrl::Route, &self.output);
        output
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    fn snapshot(hosts: &[&str]) -> XdsSnapshot {
        let mut body = Vec::new();
        for host in hosts {
            wire::append(&mut body, tag::table::VIRTUAL_HOSTS, host.as_bytes());
        }
        let mut snapshot = XdsSnapshot::new();
        snapshot.insert(TypeUrl::Route, XdsResource::from_body("t", body.into()));
        snapshot
    }

    #[test]
    fn rewriter_visits_only_changed_hosts() {
        let mut rewriter = HostRewriter::default();
        let visited = RefCell::new(Vec::new());
        let mut rewrite = |snapshot: &XdsSnapshot| {
            let change = |host: &Bytes| {
                visited.borrow_mut().push(host.clone());
                (host != "b").then(|| host.to_ascii_uppercase())
            };
            rewriter.rewrite(snapshot, |_| true, change)
        };
        assert_eq!(rewrite(&snapshot(&["a", "b"])), snapshot(&["A", "b"]));
        let three = snapshot(&["c", "a", "b"]);
        assert_eq!(rewrite(&three), snapshot(&["C", "A", "b"]));
        assert!(rewrite(&XdsSnapshot::new()).is_empty());
        assert_eq!(*visited.borrow(), ["a", "b", "c"]);
    }
}
