//! Keeps the merged rules of one gateway listener, by hostname (targetref §3.3, §3.4). A changed
//! route costs only the merging of its own rules.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_index::UpstreamView;
use torii_ir::Diagnostics;
use torii_ir::name::ANY_HOST;
use torii_resource::hostname;
use torii_resource::kinds::mesh_http_route::HttpRouteItem;
use torii_resource::targetref::{TargetKind, TargetRefPolicy};
use torii_resource::wildcard::covering;

use crate::mesh_routes::http_rule::{self, MergedRule, RuleOrigin};

/// The merged rule for one hostname and one list of matches.
#[derive(Debug, PartialEq)]
pub(crate) struct HostRule {
    /// Equal for equal matches.
    pub(crate) key: Arc<str>,
    /// The normalized hostname in the routes, or `*`.
    pub(crate) hostname: Arc<str>,
    pub(crate) merged: MergedRule,
    /// The rules that were merged, from strongest to weakest.
    origins: Vec<RuleOrigin>,
}

/// The rules of the MeshHTTPRoutes that select a listener.
#[derive(Clone, Debug, Default)]
pub(crate) struct ListenerRules {
    /// By hostname and key. Has only the hostnames that overlap the listener's, and no empty map.
    by_hostname: BTreeMap<Arc<str>, BTreeMap<Arc<str>, Arc<HostRule>>>,
}

impl ListenerRules {
    /// Adds or removes the rules of one version of a route. `listener` is the listener's normalized
    /// hostname.
    pub(crate) fn update(
        &mut self,
        policy: &Arc<TargetRefPolicy>,
        is_added: bool,
        listener: &str,
        upstreams: &UpstreamView,
    ) {
        for (index, item) in gateway_items(policy) {
            let hostnames: BTreeSet<_> = hostnames(item)
                .into_iter()
                .flatten()
                .filter(|name| overlaps(name, listener))
                .collect();
            if hostnames.is_empty() {
                continue;
            }
            // The gateway reports invalid rules once for all listeners.
            let report = &mut Diagnostics::default();
            for (key, origin) in http_rule::valid_rules(policy, index, true, "", report) {
                for hostname in &hostnames {
                    self.edit(hostname, &key, upstreams, |origins| {
                        if is_added {
                            let at = origins.partition_point(|o| o.cmp_strength(&origin).is_lt());
                            origins.insert(at, origin.clone());
                        } else {
                            origins.retain(|other| !Arc::ptr_eq(&other.policy, policy));
                        }
                    });
                }
            }
        }
    }

    /// Changes the rules that are merged for a hostname and key.
    fn edit(
        &mut self,
        hostname: &str,
        key: &str,
        upstreams: &UpstreamView,
        change: impl FnOnce(&mut Vec<RuleOrigin>),
    ) {
        let (hostname, key): (Arc<str>, Arc<str>) = (hostname.into(), key.into());
        let rules = self.by_hostname.entry(hostname.clone()).or_default();
        let old = rules.remove(&key);
        let mut origins = old.map(|old| old.origins.clone()).unwrap_or_default();
        change(&mut origins);
        if let Some(merged) = MergedRule::new(&origins, upstreams) {
            let rule = HostRule {
                key: key.clone(),
                hostname,
                merged,
                origins,
            };
            rules.insert(key, Arc::new(rule));
        } else if rules.is_empty() {
            self.by_hostname.remove(&hostname);
        }
    }

    /// Resolves the backends again. Rules whose backends are the same keep their `Arc`.
    pub(crate) fn resolve_backends(&mut self, upstreams: &UpstreamView) {
        for rule in self.by_hostname.values_mut().flat_map(BTreeMap::values_mut) {
            let mirrors = rule.merged.filters.mirrors.iter().map(|(mirror, _)| mirror);
            let mut backends = rule.merged.backends.iter().chain(mirrors);
            if backends.any(|backend| backend.is_resource)
                && let Some(merged) = MergedRule::new(&rule.origins, upstreams)
                && merged != rule.merged
            {
                *rule = Arc::new(HostRule {
                    key: rule.key.clone(),
                    hostname: rule.hostname.clone(),
                    merged,
                    origins: rule.origins.clone(),
                });
            }
        }
    }

    /// Returns the hostnames that have rules.
    pub(crate) fn hostnames(&self) -> impl Iterator<Item = &str> {
        self.by_hostname.keys().map(|hostname| &**hostname)
    }

    /// Returns the rules of all hostnames that cover `domain`, sorted by key. Of rules with equal
    /// matches, only that of the most specific hostname is included.
    pub(crate) fn for_domain(&self, domain: &str) -> Vec<&Arc<HostRule>> {
        let groups: Vec<_> = covering(domain)
            .filter_map(|hostname| self.by_hostname.get(&*hostname))
            .collect();
        let mut rules: Vec<_> = groups.iter().flat_map(|rules| rules.values()).collect();
        if groups.len() > 1 {
            rules.sort_by(|left, right| left.key.cmp(&right.key));
            rules.dedup_by(|next, kept| next.key == kept.key);
        }
        rules
    }
}

/// Returns the items of a MeshHTTPRoute that apply to gateways, with their indexes (targetref §3.1).
pub(crate) fn gateway_items(
    policy: &TargetRefPolicy,
) -> impl Iterator<Item = (usize, &HttpRouteItem)> {
    let items = http_rule::items(policy).iter().enumerate();
    items.filter(|(_, item)| item.target_ref.kind == TargetKind::Mesh)
}

/// Returns the normalized hostnames of an item, with `None` for each invalid one.
pub(crate) fn hostnames(item: &HttpRouteItem) -> Vec<Option<String>> {
    let configured = item.hostnames.iter().map(|name| hostname::normalize(name));
    let any = item.hostnames.is_empty().then(|| Some(ANY_HOST.to_owned()));
    configured.chain(any).collect()
}

/// Returns whether two normalized hostnames have a host in common.
pub(crate) fn overlaps(left: &str, right: &str) -> bool {
    hostname::covers(left, right) || hostname::covers(right, left)
}
