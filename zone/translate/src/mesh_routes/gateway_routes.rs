//! Tracks the MeshHTTPRoutes and MeshTCPRoutes of a gateway's listeners across translations
//! (targetref §3.1).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_index::{GatewayGroupView, ListenerView};
use torii_ir::Diagnostics;
use torii_resource::targetref::TargetRefPolicy;
use torii_resource::{ResourceKey, hostname};

use crate::diagnostics::CachedDiagnostics;
use crate::mesh_routes::backend::RouteBackend;
use crate::mesh_routes::listener_rules::ListenerRules;
use crate::mesh_routes::selection::{is_http, selecting, strongest_item};
use crate::mesh_routes::{gateway_warnings, tcp_route};

/// The routes of all listeners as of the previous translation.
#[derive(Clone, Debug, Default)]
pub(crate) struct GatewayRoutes {
    /// In the order of the view's listeners.
    listeners: Vec<ListenerState>,
    /// By route.
    diagnostics: CachedDiagnostics<ResourceKey>,
}

#[derive(Clone, Debug, Default)]
struct ListenerState {
    /// `None` unless the listener is a valid HTTP or HTTPS listener.
    http_hostname: Option<String>,
    /// The MeshHTTPRoutes and the MeshTCPRoutes that select the listener, whatever its protocol.
    policies: [Vec<Arc<TargetRefPolicy>>; 2],
    /// `None` unless a MeshHTTPRoute takes the listener over.
    http: Option<ListenerRules>,
    /// `None` unless a MeshTCPRoute takes the listener over.
    tcp: Option<Vec<RouteBackend>>,
}

impl GatewayRoutes {
    /// Updates the routes for `view`, and adds their diagnostics to `report`. `previous` is the view
    /// of the last call.
    pub(crate) fn update(
        &mut self,
        previous: Option<&GatewayGroupView>,
        view: &GatewayGroupView,
        report: &mut Diagnostics,
    ) {
        let upstreams = &view.upstreams;
        let has_same_services =
            previous.is_none_or(|old| old.upstreams.catalog == upstreams.catalog);
        let has_same_listeners = previous.is_some_and(|old| old.gateway == view.gateway);
        let mut changed = BTreeMap::new();
        if !has_same_listeners {
            self.diagnostics.clear();
        }
        self.listeners
            .resize_with(view.listeners.len(), ListenerState::default);
        for (state, listener) in self.listeners.iter_mut().zip(&view.listeners) {
            if let Some(rules) = state.http.as_mut()
                && !has_same_services
            {
                rules.resolve_backends(upstreams);
            }
            let mut changes = state.update(listener, view, report);
            if !has_same_listeners {
                let all = state.policies.iter().flatten();
                changes = all.map(|policy| (policy.clone(), true)).collect();
            }
            for (policy, is_added) in changes {
                // A route can move between listeners. Its current version is the one to report.
                if is_added || !changed.contains_key(&policy.key) {
                    changed.insert(policy.key.clone(), policy);
                }
            }
        }
        for (key, policy) in changed {
            let mut found = Diagnostics::default();
            gateway_warnings::report_route(view, &policy, &mut found);
            self.diagnostics.set(key, found);
        }
        self.diagnostics.report(report);
        gateway_warnings::report_replaced(view, report);
    }

    /// Returns the rules of the listener at `index`, or `None` if it serves MeshGatewayRoutes.
    pub(crate) fn http(&self, index: usize) -> Option<&ListenerRules> {
        self.listeners.get(index)?.http.as_ref()
    }

    /// Returns the backends of the listener at `index`, or `None` if it serves MeshGatewayRoutes.
    pub(crate) fn tcp(&self, index: usize) -> Option<&[RouteBackend]> {
        self.listeners.get(index)?.tcp.as_deref()
    }
}

impl ListenerState {
    /// Updates the rules, and returns the changed versions of routes as [`replace`] does.
    fn update(
        &mut self,
        listener: &ListenerView,
        view: &GatewayGroupView,
        report: &mut Diagnostics,
    ) -> Vec<(Arc<TargetRefPolicy>, bool)> {
        let http_hostname = if is_http(listener) {
            hostname::normalize(&listener.spec.hostname)
        } else {
            None
        };
        if self.http_hostname != http_hostname {
            *self = Self {
                http_hostname,
                ..Self::default()
            };
        }
        let mut changes = Vec::new();
        for (old, new) in self.policies.iter_mut().zip(selecting(listener)) {
            changes.extend(replace(old, new));
        }
        let winner = strongest_item(listener);
        match (&self.http_hostname, winner) {
            (Some(hostname), Some(_)) => {
                let rules = self.http.get_or_insert_default();
                for (policy, is_added) in &changes {
                    rules.update(policy, *is_added, hostname, &view.upstreams);
                }
            }
            _ => self.http = None,
        }
        self.tcp = match winner {
            Some((policy, item)) if !is_http(listener) => Some(
                tcp_route::backends(policy, item, &view.upstreams, "all listeners", report)
                    .unwrap_or_default(),
            ),
            _ => None,
        };
        changes
    }
}

/// Makes `old` equal to `new`. Returns the policies that were removed, each with `false`, followed
/// by those that were added, each with `true`.
fn replace(
    old: &mut Vec<Arc<TargetRefPolicy>>,
    new: &[Arc<TargetRefPolicy>],
) -> Vec<(Arc<TargetRefPolicy>, bool)> {
    let is_same = |(old, new): &(&Arc<_>, &Arc<_>)| Arc::ptr_eq(old, new);
    let start = old.iter().zip(new).take_while(is_same).count();
    let ends = old[start..].iter().rev().zip(new[start..].iter().rev());
    let end = ends.take_while(is_same).count();
    let range = start..old.len() - end;
    let added = &new[start..new.len() - end];
    let removed: Vec<_> = old.splice(range, added.iter().cloned()).collect();
    let only_in = |these: &[Arc<TargetRefPolicy>], others: &[Arc<TargetRefPolicy>], is_added| {
        let others: BTreeSet<_> = others.iter().map(Arc::as_ptr).collect();
        let unique = these
            .iter()
            .filter(|policy| !others.contains(&Arc::as_ptr(policy)));
        unique
            .map(|policy| (policy.clone(), is_added))
            .collect::<Vec<_>>()
    };
    [
        only_in(&removed, added, false),
        only_in(added, &removed, true),
    ]
    .concat()
}
