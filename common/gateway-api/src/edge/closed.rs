//! The requests that stay closed because they have lost a restriction (decision 050).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_ir::Source;
use torii_resource::edge::{Exemptions, MatchKind, PolicyFields, Requests, RetainedMatches};
use torii_resource::gateway_api::label::ALLOW_UNPROTECTED;
use torii_resource::hostname::covers;
use torii_resource::{ResourceKey, gateway_api::SourceMeta};

use super::table::stored_key;
use super::{AttachedPolicy, PolicyContent, PolicyFailure, PolicyLevel, ResolvedPolicy};
use crate::objects::ApiObjects;
use crate::reference::ApiFailure;
use crate::rule::widen;

/// How many matches a condition names.
const MAX_NAMED: usize = 5;

/// What one restriction keeps closed on one gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClosedRequests {
    /// The key of the Gateway or MeshGateway.
    pub gateway: ResourceKey,
    source: Source,
    requests: Vec<Requests>,
}

/// Returns the key that the policy of some retained matches has in this zone.
pub(crate) fn policy_key(retained: &RetainedMatches, meta: &SourceMeta) -> ResourceKey {
    stored_key(retained.policy(), meta)
}

impl ClosedRequests {
    /// Returns those of the policy at `source`. This zone and the global control plane can each have some.
    pub(crate) fn of_policy(source: &Source, objects: &ApiObjects) -> Vec<Self> {
        let mut by_gateway: BTreeMap<ResourceKey, Vec<Requests>> = BTreeMap::new();
        let keys = objects.retained_by_policy.get(&source.resource.key());
        for retained in keys.filter_map(|key| objects.retained.get(key)) {
            for entry in &retained.spec.matches {
                let gateway = match entry.closed_on.clone() {
                    None => continue,
                    Some(key) if key.mesh.is_empty() => stored_key(key, &retained.meta),
                    Some(key) => key,
                };
                by_gateway
                    .entry(gateway)
                    .or_default()
                    .push(entry.requests.clone());
            }
        }
        let all = by_gateway.into_iter().map(|(gateway, requests)| Self {
            gateway,
            source: source.resource.field("spec.targetRefs"),
            requests,
        });
        all.collect()
    }

    /// Returns what a listener with this port and normalized hostname must close, if anything.
    pub fn attach(&self, port: u32, hostname: &str) -> Option<AttachedPolicy> {
        let mut requests = self.requests.clone();
        requests.retain(|entry| entry.port.number == port && covers(hostname, &entry.hostname));
        let is_whole =
            |entry: &Requests| matches!(entry.kind, MatchKind::Listener | MatchKind::Connections);
        let content = if requests
            .iter()
            .any(|entry| is_whole(entry) && entry.hostname == hostname)
        {
            Err(PolicyFailure {
                message: "it has lost its target on this listener: see its status".to_owned(),
                is_pending: false,
            })
        } else {
            requests.retain(|entry| !is_whole(entry));
            if requests.is_empty() {
                return None;
            }
            // They may be those of a route that no budget admitted.
            for closed in &mut requests {
                widen::large_expressions(&mut closed.matcher);
            }
            Ok(PolicyContent::Closed(requests))
        };
        let policy = ResolvedPolicy {
            source: self.source.clone(),
            // No other policy replaces one of this kind.
            kind: "AuthorizationPolicy",
            fields: PolicyFields::default(),
            precedence: Default::default(),
            is_overridable: false,
            exemptions: Exemptions::default(),
            identity_headers: Vec::new(),
            credential_locations: Vec::new(),
            hidden_credentials: Vec::new(),
            check: None,
            content,
        };
        Some(AttachedPolicy {
            policy: Arc::new(policy),
            level: PolicyLevel::GatewayListener,
            backend: None,
        })
    }

    pub(crate) fn failure(&self) -> ApiFailure {
        let names: BTreeSet<_> = self.requests.iter().map(ToString::to_string).collect();
        let more = if names.len() > MAX_NAMED {
            " and more"
        } else {
            ""
        };
        let listed = names
            .into_iter()
            .take(MAX_NAMED)
            .collect::<Vec<_>>()
            .join(", ");
        let message = format!(
            "the requests to {listed}{more} are closed, because a route without this policy would serve them: restore the target or correct targetRefs. To open them, give the policy's label {ALLOW_UNPROTECTED} a new value"
        );
        ApiFailure::new("RequestsClosed", message)
    }
}
