//! Merges the status of all zones as seen by this node. Pure: no I/O, clock or randomness.
//!
//! A zone without a report is shown as unknown, never as healthy.

mod gateway_api;
mod merge;
mod report_errors;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use torii_api_types::gateway_api::ReportedObjects;
use torii_api_types::status as document;
use torii_api_types::status::{ProblemCode, ZoneKind, wire_name};
use torii_auth::Validity;
use torii_kds::Checkpoint;
use torii_kds::kuma::ZoneInstanceId;
use torii_resource::ResourceKey;
use torii_status_proto::status::v1::{
    KumaSupport, NodeStatus, Problem, ProxyReport, Severity, ZoneReport, ZoneState,
};

use super::zone_document::{unknown_zone, zone_document};

pub(crate) use gateway_api::SentStatuses;
use merge::merge_reports;
pub(crate) use report_errors::ReportStream;

/// Returns whether two instance IDs belong to the same zone deployment: the same process, or the
/// same data directory at the same address.
///
/// Kuma zones have no instance ID and always count as the same, so their newest stream wins.
pub(crate) fn is_same_instance(
    left: Option<&ZoneInstanceId>,
    right: Option<&ZoneInstanceId>,
) -> bool {
    match (left, right) {
        (Some(left), Some(right)) => {
            left.instance == right.instance
                || (&left.data_dir_id, left.address) == (&right.data_dir_id, right.address)
        }
        (None, None) => true,
        _ => false,
    }
}

/// Names a control plane after "the zone" in a message. A Kuma zone has no instance ID.
pub(crate) fn describe_instance(instance: Option<&ZoneInstanceId>) -> String {
    instance.map_or_else(
        || "that runs Kuma".to_owned(),
        |instance| format!("at {}", instance.address),
    )
}

/// A zone's connection to this node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Connection {
    /// Sequence number that distinguishes the zone's connections to this node.
    pub(crate) number: u64,
    /// The product that the zone runs.
    pub(crate) kind: ZoneKind,
    /// The version that the zone reports.
    pub(crate) version: String,
    /// Whether the zone authenticated with a token.
    pub(crate) authenticated: bool,
    /// Connection time, in Unix milliseconds.
    pub(crate) at_unix_ms: u64,
    /// Instance ID of the zone process. `None` for a Kuma zone.
    pub(crate) process: Option<ZoneInstanceId>,
    /// Validity period of the zone's token.
    pub(crate) token: Option<Validity>,
}

/// The reason and time of a disconnect or a rejected connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Disconnect<'a> {
    pub(crate) reason: &'a str,
    /// Unix time in milliseconds.
    pub(crate) at_unix_ms: u64,
}

/// A zone that is or was connected to this node.
#[derive(Clone, Debug, Default)]
struct LocalZone {
    connection_number: u64,
    state: ZoneState,
    /// `None` if the zone does not support Gateway API.
    objects: Option<ReportedObjects>,
    /// The zone's latest NACK message, by resource type.
    nacks: BTreeMap<String, String>,
    /// The sequence number of the newest stream of each type, and its error.
    report_errors: BTreeMap<ReportStream, (u64, Option<String>)>,
    /// Number of rejected connections from other zones with the same name.
    conflict_count: u64,
    /// Value of the change counter at the last change.
    changed_at: u64,
}

/// The status of all zones, both connected to this node and reported by other nodes.
#[derive(Clone, Debug, Default)]
pub(crate) struct StatusAggregate {
    local: BTreeMap<String, LocalZone>,
    /// Incremented on every change to `local`.
    change_counter: u64,
    /// The zones in `local` by `changed_at`, so that finding the changes does not visit every zone.
    by_change: BTreeMap<u64, String>,
    remote: BTreeMap<String, BTreeMap<String, ZoneState>>,
    /// Like `remote`, for the zones that support Gateway API.
    remote_objects: BTreeMap<String, BTreeMap<String, ReportedObjects>>,
    /// When this node lost the peer that had a zone's connection, in Unix milliseconds.
    lost_at: BTreeMap<String, u64>,
    /// Whether the status stream from each peer is currently up.
    peer_connected: BTreeMap<String, bool>,
    /// The Torii version and newest supported cluster version of each connected peer.
    peer_versions: BTreeMap<String, (String, u32)>,
}

impl StatusAggregate {
    /// Records a new stream from a zone. Returns `false` and changes nothing if a newer stream was
    /// recorded first.
    pub(crate) fn record_connect(&mut self, zone: &str, connection: Connection) -> bool {
        let current = self.local.get(zone).map(|local| local.connection_number);
        if current.is_some_and(|newest| newest > connection.number) {
            return false;
        }
        let local = self.zone_mut(zone);
        if connection.kind == ZoneKind::Kuma {
            // A Kuma zone sends no reports, and any report from its time as a Torii zone is
            // obsolete.
            local.state.report = None;
            local.state.report_error.clear();
            local.report_errors.clear();
        } else {
            local.state.kuma_proxies.clear();
            if local.state.kind == ZoneKind::Kuma.as_str() {
                // The revision is that of the zone's predecessor.
                local.state.report = None;
            }
        }
        local.state.kuma_support = None;
        local.connection_number = connection.number;
        connection.kind.as_str().clone_into(&mut local.state.kind);
        local.state.connected = true;
        local.state.authenticated = connection.authenticated;
        local.state.connected_at_unix_ms = connection.at_unix_ms;
        // A replacement is rejected until its predecessor's connection times out.
        if describe_instance(connection.process.as_ref()) == local.state.conflicting_zone {
            local.state.conflicting_zone.clear();
        }
        local.state.process = connection
            .process
            .map(|process| process.to_string())
            .unwrap_or_default();
        let token = connection.token.as_ref();
        local.state.token_from_unix_s = token.map_or(0, |token| token.from.as_second());
        local.state.token_until_unix_s = token.map_or(0, |token| token.until.as_second());
        local.state.disconnect_reason.clear();
        // A Torii zone also includes its version in reports, but a Kuma zone sends none.
        local.state.report.get_or_insert_default().version = connection.version;
        // A new stream resends all resources, so the zone will ACK or NACK them again.
        local.nacks.clear();
        true
    }

    /// Records the rejection of a second zone with the same name at `address`. Returns the
    /// rejection's sequence number and whether the conflict is new.
    pub(crate) fn record_name_conflict(&mut self, zone: &str, address: &str) -> (u64, bool) {
        let current = self
            .local
            .get(zone)
            .is_some_and(|local| local.state.conflicting_zone == address);
        let local = if current {
            self.local.entry(zone.to_owned()).or_default()
        } else {
            self.zone_mut(zone)
        };
        local.conflict_count += 1;
        address.clone_into(&mut local.state.conflicting_zone);
        (local.conflict_count, !current)
    }

    /// Clears the name conflict if rejection `number` is still the latest. Returns whether it did.
    pub(crate) fn clear_name_conflict(&mut self, zone: &str, number: u64) -> bool {
        let is_latest = self
            .local
            .get(zone)
            .is_some_and(|local| local.conflict_count == number);
        if is_latest {
            self.zone_mut(zone).state.conflicting_zone.clear();
        }
        is_latest
    }

    /// Returns a different instance with the zone's name that connected to another node before
    /// `process` connected here. Ties are broken by instance ID, so that both nodes agree. The
    /// instance is `None` for a Kuma zone.
    pub(crate) fn conflicting_instance(
        &self,
        zone: &str,
        process: Option<&ZoneInstanceId>,
    ) -> Option<Option<ZoneInstanceId>> {
        let order = |state: &ZoneState| (state.connected_at_unix_ms, state.process.clone());
        let local_state = self
            .local
            .get(zone)
            .map(|local| &local.state)
            .filter(|state| {
                state.connected && is_same_instance(state.process.parse().ok().as_ref(), process)
            });
        let remote_states = self.remote.values().filter_map(|zones| zones.get(zone));
        remote_states
            .filter(|state| state.connected)
            .filter(|state| local_state.is_none_or(|local_state| order(state) < order(local_state)))
            .map(|state| state.process.parse().ok())
            .find(|instance| !is_same_instance(instance.as_ref(), process))
    }

    /// Returns the address of a Torii zone that is connected to any node.
    pub(crate) fn zone_address(&self, zone: &str) -> Option<IpAddr> {
        let local = self.local.get(zone).map(|local| &local.state);
        let remote = self.remote.values().filter_map(|zones| zones.get(zone));
        let connected = local
            .into_iter()
            .chain(remote)
            .find(|state| state.connected)?;
        Some(connected.process.parse::<ZoneInstanceId>().ok()?.address)
    }

    /// Records that a zone rejected resources of a type.
    pub(crate) fn record_nack(&mut self, zone: &str, type_name: &str, message: &str) {
        let nacks = &mut self.zone_mut(zone).nacks;
        nacks.insert(type_name.to_owned(), message.to_owned());
    }

    /// Records that a zone accepted the last response for a type. Returns whether this cleared a
    /// NACK.
    pub(crate) fn record_ack(&mut self, zone: &str, type_name: &str) -> bool {
        let has_nack = |local: &LocalZone| local.nacks.contains_key(type_name);
        self.local.get(zone).is_some_and(has_nack)
            && self.zone_mut(zone).nacks.remove(type_name).is_some()
    }

    /// Marks a zone as disconnected and keeps its last report, unless it has reconnected on a newer
    /// stream. Returns whether the state changed.
    pub(crate) fn record_disconnect(
        &mut self,
        zone: &str,
        number: u64,
        disconnect: Disconnect<'_>,
    ) -> bool {
        let current =
            |local: &LocalZone| local.connection_number == number && local.state.connected;
        let was_current = self.local.get(zone).is_some_and(current);
        if was_current {
            self.zone_mut(zone).state.connected = false;
            self.record_rejection(zone, disconnect);
        }
        was_current
    }

    /// Records why a disconnected zone was rejected. Returns whether the state changed.
    pub(crate) fn record_rejection(&mut self, zone: &str, disconnect: Disconnect<'_>) -> bool {
        let current = self.local.get(zone).map(|local| &local.state);
        if current
            .is_some_and(|state| state.connected || state.disconnect_reason == disconnect.reason)
        {
            return false;
        }
        let state = &mut self.zone_mut(zone).state;
        disconnect.reason.clone_into(&mut state.disconnect_reason);
        state.disconnected_at_unix_ms = disconnect.at_unix_ms;
        true
    }

    /// Applies a report from a zone. A partial report updates only the proxies that it lists.
    pub(crate) fn apply_report(&mut self, zone: &str, mut apply_report: ZoneReport) {
        let LocalZone { state, objects, .. } = self.zone_mut(zone);
        match apply_report.gateway_api.take() {
            Some(changes) => objects.get_or_insert_default().apply(changes),
            None if apply_report.sequence == 1 => *objects = None,
            None => {}
        }
        state.report = Some(merge_reports(state.report.take(), apply_report));
    }

    /// Records the checkpoint up to which a Kuma zone has replied to all changes of what it supports.
    pub(crate) fn record_kuma_progress(
        &mut self,
        zone: &str,
        checkpoint: &Checkpoint,
        support: KumaSupport,
    ) {
        let state = &mut self.zone_mut(zone).state;
        if state.kind == ZoneKind::Kuma.as_str() {
            state.kuma_support = Some(support);
            let report = state.report.get_or_insert_default();
            report.epoch = checkpoint.epoch;
            report.revision = checkpoint.revision.0;
        }
    }

    /// Replaces the proxies that a Kuma zone reports as insights.
    pub(crate) fn set_kuma_proxies(&mut self, zone: &str, proxies: Vec<ProxyReport>) {
        self.zone_mut(zone).state.kuma_proxies = proxies;
    }

    /// Applies a status update from another node.
    pub(crate) fn apply_peer_status(&mut self, mut status: NodeStatus) {
        self.peer_connected.insert(status.node.clone(), true);
        let versions = (status.version, status.max_cluster_version);
        self.peer_versions.insert(status.node.clone(), versions);
        let objects = self.remote_objects.entry(status.node.clone()).or_default();
        let zones = self.remote.entry(status.node).or_default();
        if status.full {
            zones.clear();
            objects.clear();
        }
        for zone in status.zones {
            match status.gateway_api.remove(&zone.zone) {
                Some(changes) => objects.entry(zone.zone.clone()).or_default().apply(changes),
                None => drop(objects.remove(&zone.zone)),
            }
            zones.insert(zone.zone.clone(), zone);
        }
    }

    /// Records that the status stream from `node` is down. Its zones are unknown until a node
    /// reports them again.
    pub(crate) fn record_peer_disconnect(&mut self, node: &str, at_unix_ms: u64) {
        let zones = self.remote.remove(node).unwrap_or_default();
        let connected = zones.into_values().filter(|state| state.connected);
        self.lost_at
            .extend(connected.map(|state| (state.zone, at_unix_ms)));
        self.remote_objects.remove(node);
        self.peer_versions.remove(node);
        self.peer_connected.insert(node.to_owned(), false);
    }

    /// Records the zones that exist when this node starts. Any of them may be about to reconnect.
    pub(crate) fn record_start(&mut self, zones: impl Iterator<Item = String>, at_unix_ms: u64) {
        self.lost_at.extend(zones.map(|zone| (zone, at_unix_ms)));
    }

    /// Drops everything reported by a node that is no longer a member.
    pub(crate) fn remove_peer(&mut self, node: &str) {
        self.remote.remove(node);
        self.remote_objects.remove(node);
        self.peer_connected.remove(node);
        self.peer_versions.remove(node);
    }

    /// Returns the Torii version of a connected peer and the newest cluster version that it supports.
    pub(crate) fn peer_versions(&self, node: &str) -> Option<(String, u32)> {
        self.peer_versions.get(node).cloned()
    }

    /// Drops the last reports of the disconnected zones for which `exists` is false.
    pub(crate) fn forget_deleted_zones(&mut self, exists: impl Fn(&str) -> bool) {
        self.local
            .retain(|zone, local| local.state.connected || exists(zone));
        self.by_change
            .retain(|_, zone| self.local.contains_key(zone.as_str()));
        self.lost_at.retain(|zone, _| exists(zone));
        for zones in self.remote.values_mut() {
            zones.retain(|zone, state| state.connected || exists(zone));
        }
    }

    /// Returns whether the status stream from `node` is up, or `None` before the first attempt.
    pub(crate) fn is_peer_connected(&self, node: &str) -> Option<bool> {
        self.peer_connected.get(node).copied()
    }

    /// Returns the current change counter and the local zones that changed after `counter`. A
    /// `counter` of 0 selects all of them.
    pub(crate) fn local_changes_since(&self, counter: u64) -> (u64, Vec<ZoneState>) {
        let changed = self
            .by_change
            .range(counter.saturating_add(1)..)
            .filter_map(|(_, zone)| self.local.get(zone));
        (
            self.change_counter,
            changed.map(LocalZone::to_zone_state).collect(),
        )
    }

    /// Returns the connected zones and the zones in `names`, sorted by name. Each status comes from
    /// the node with the zone's newest connection.
    pub(crate) fn zones<'a>(
        &self,
        local_node: &str,
        names: impl Iterator<Item = &'a str>,
    ) -> Vec<document::ReportedZone> {
        let mut zones: BTreeMap<&str, Option<(&str, ZoneState)>> =
            names.map(|name| (name, None)).collect();
        // Track the latest disconnect across all nodes, because another node may have rejected the
        // zone more recently.
        let mut last_disconnect: BTreeMap<String, (u64, String)> = BTreeMap::new();
        // The node that rejects a duplicate may not be the one that the zone is connected to.
        let mut duplicates: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
        let local = self.local.iter();
        let local = local.map(|(zone, local)| (local_node, zone, local.to_zone_state()));
        let remote = self.remote.iter().flat_map(|(node, reported)| {
            reported
                .iter()
                .map(|(zone, state)| (node.as_str(), zone, state.clone()))
        });
        for (node, zone, state) in local.chain(remote) {
            let disconnect = (
                state.disconnected_at_unix_ms,
                state.disconnect_reason.clone(),
            );
            let latest = last_disconnect.entry(zone.clone()).or_default();
            *latest = disconnect.max(std::mem::take(latest));
            if !state.conflicting_zone.is_empty() {
                let addresses = duplicates.entry(zone).or_default();
                addresses.insert(state.conflicting_zone.clone());
            }
            let existing = zones.get(zone.as_str());
            let newer = match existing {
                Some(Some((_, existing))) => precedence(existing) < precedence(&state),
                Some(None) => true,
                // The Zone resource was deleted, so show the zone only while it is connected.
                None => state.connected,
            };
            if newer {
                zones.insert(zone, Some((node, state)));
            }
        }
        let document = |(name, reported): (&str, Option<(&str, ZoneState)>)| match reported {
            Some((node, mut state)) => {
                if let Some((at, reason)) = last_disconnect.remove(name)
                    && !state.connected
                {
                    (state.disconnected_at_unix_ms, state.disconnect_reason) = (at, reason);
                }
                for address in duplicates.remove(name).unwrap_or_default() {
                    add_name_conflict(&mut state, &address);
                }
                zone_document(node, state)
            }
            None => unknown_zone(name),
        };
        let mut zones: Vec<_> = zones.into_iter().map(document).collect();
        for zone in zones.iter_mut().filter(|zone| zone.connected != Some(true)) {
            let lost_at = self.lost_at.get(&zone.name).copied().unwrap_or_default();
            zone.disconnected_at_unix_ms = zone.disconnected_at_unix_ms.max(lost_at);
        }
        zones
    }

    fn zone_mut(&mut self, zone: &str) -> &mut LocalZone {
        self.change_counter += 1;
        let local = self.local.entry(zone.to_owned()).or_default();
        self.by_change.remove(&local.changed_at);
        self.by_change.insert(self.change_counter, zone.to_owned());
        local.changed_at = self.change_counter;
        zone.clone_into(&mut local.state.zone);
        local
    }
}

impl LocalZone {
    /// Returns the zone's state, with NACKs added as problems.
    fn to_zone_state(&self) -> ZoneState {
        let mut state = self.state.clone();
        if !self.nacks.is_empty() {
            let nacks = self.nacks.iter().map(|(type_name, message)| Problem {
                code: ProblemCode::SyncRejected.into(),
                resource: Some(wire_name(&ResourceKey::new(type_name, "", ""))),
                reason: format!("rejected by the zone: {message}"),
                severity: Severity::Error.into(),
                ..Problem::default()
            });
            let report = state.report.get_or_insert_default();
            report.problems.extend(nacks);
        }
        state
    }
}

/// Reports that a zone with the same name was rejected. `rejected` is from [`describe_instance`].
fn add_name_conflict(state: &mut ZoneState, rejected: &str) {
    let location = describe_instance(state.process.parse().ok().as_ref());
    let problem = Problem {
        code: ProblemCode::DuplicateZoneName.into(),
        resource: Some(wire_name(&ResourceKey::new("Zone", "", &state.zone))),
        reason: format!(
            "duplicate zone name: the zone {location} is connected, and the zone {rejected} is rejected. Give each zone its own name and token, or stop the one that is a clone or is being replaced"
        ),
        // The rejected zone serves stale configuration, or none.
        severity: Severity::Error.into(),
        ..Problem::default()
    };
    state.report.get_or_insert_default().problems.push(problem);
}

/// Returns the sort key for competing states: connected first, then the most recent connection.
fn precedence(state: &ZoneState) -> (bool, u64) {
    (state.connected, state.connected_at_unix_ms)
}

#[cfg(test)]
mod tests;
