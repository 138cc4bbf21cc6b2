//! Decides whether a change can have caused a problem in another namespace. Otherwise one team's mistake would
//! fail the wait of another that writes at the same time.

use std::collections::BTreeSet;

use torii_api_types::status::{ProblemCode, ReportedProblem};
use torii_resource::edge::is_restriction;
use torii_resource::gateway_api::{self, NamespacedName};

use super::{Change, WriteKind};
use crate::Evidence;
use crate::scope::api_gateway;

/// A change that can affect only its own namespaces, and the restrictions that its routes get around.
pub(super) struct ConfinedChange<'a> {
    change: &'a Change,
    namespaces: BTreeSet<&'a str>,
}

impl<'a> ConfinedChange<'a> {
    /// Returns `None` if the change has something that other namespaces can use, or its namespaces have a Gateway.
    pub(super) fn of(change: &'a Change, evidence: &Evidence) -> Option<Self> {
        let mut namespaces = BTreeSet::new();
        for (scope, write) in change.changed() {
            let is_confined = match scope.key.kind.as_str() {
                "OpaqueSecret" | "ConfigMapData" => true,
                // A problem names the Secret that has caused it, unless that is gone.
                "TLSSecret" => *write != WriteKind::Deleted,
                _ => scope.is_api_route() || scope.is_edge(),
            };
            if !is_confined {
                return None;
            }
            namespaces.insert(&*scope.object.as_ref()?.name.namespace);
        }
        let proxies = evidence.zones.iter().flat_map(|zone| &zone.proxies);
        let mut gateways = proxies.filter_map(|proxy| NamespacedName::parse(api_gateway(proxy)?));
        let has_gateway = gateways.any(|name| namespaces.contains(&*name.namespace));
        (!has_gateway).then_some(Self { change, namespaces })
    }

    /// Returns whether the change can have caused a problem.
    pub(super) fn reaches(&self, problem: &ReportedProblem) -> bool {
        let Some(key) = &problem.resource else {
            return true;
        };
        let kind = key.kind.as_str();
        if kind == gateway_api::HOST_KIND && problem.code == ProblemCode::InvalidConfiguration {
            return self.change.hosts.contains(&key.name);
        }
        let Some((_, namespace)) = gateway_api::original_name(kind, &key.name).rsplit_once('.')
        else {
            return true;
        };
        !gateway_api::is_kind(kind)
            || self.namespaces.contains(namespace)
            || self.change.changed().any(|(scope, _)| {
                problem.related.contains(&scope.reported_key)
                    || scope.is_route() && is_restriction(kind)
            })
    }
}
