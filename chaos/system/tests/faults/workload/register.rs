//! A resource that stores the number of its latest change.
//!
//! Each write first reads the resource and is conditional on that version. A later write therefore
//! cannot hide a lost one, and a write with an unknown outcome cannot overwrite a later one.

use std::sync::Mutex;

use serde_json::{Value, json};

use super::Observations;
use super::oracle::{BrokenPromise, ChangeHistory};
use crate::DEADLINE;
use crate::rest::{Condition, Reply, Rest};
use crate::site::{self, ALTERNATING_SERVICES, NODES, TwoZoneSite, ZONES};

pub(super) const CHANGING_ROUTE: &str = "changing";
/// The label, and for the route also the response header, with the number of the change.
pub(super) const CHANGE_HEADER: &str = "x-change";
/// Number of writes that go to one node before the next, unless one fails.
const WRITES_PER_NODE: usize = 8;

pub(super) struct Register {
    rest: Rest,
    /// The zone that owns the Dataplane, or `None` for the route.
    zone: Option<usize>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    history: ChangeHistory,
    /// Selects the node of the next write.
    turn: usize,
    last_attempt: u64,
    acknowledged: u64,
}

impl Register {
    /// Returns the route, which is written to each global node in turn.
    pub(super) fn route(site: &TwoZoneSite) -> Self {
        let rest = Rest::for_deployment(&site.deployment);
        Self::new(rest.for_http_routes(), None)
    }

    /// Returns a Dataplane without a proxy, which is written to a zone.
    pub(super) fn dataplane(site: &TwoZoneSite, zone: usize) -> Self {
        let layout = site.deployment.layout();
        let address = std::iter::once(layout.zone_address(zone));
        let rest = Rest::new(layout.zone_context(ZONES[zone]), address);
        Self::new(rest.for_dataplanes(), Some(zone))
    }

    fn new(rest: Rest, zone: Option<usize>) -> Self {
        Self {
            rest: rest.with_timeout(DEADLINE),
            zone,
            state: Mutex::default(),
        }
    }

    pub(super) fn acknowledged(&self) -> u64 {
        self.state.lock().unwrap().acknowledged
    }

    /// Checks the stored change, attempts the next one, and returns its number if it was
    /// acknowledged. Cancel-safe.
    pub(super) async fn write(&self, observations: &Observations) -> Result<u64, String> {
        let name = self.name();
        let observe = |change| {
            let observed = self.state.lock().unwrap().history.observe(change);
            if let Err(message) = observed {
                observations.report(BrokenPromise::LostWrite, format!("{name}: {message}"));
            }
        };
        let turn = {
            let mut state = self.state.lock().unwrap();
            // If this write fails or is canceled, the next one goes to the next node.
            let next = (state.turn + 1).next_multiple_of(WRITES_PER_NODE);
            std::mem::replace(&mut state.turn, next)
        };
        let node = turn / WRITES_PER_NODE % self.rest.node_count();
        let stored = match self.rest.get(node, &name).await {
            Reply::Response(response) if response.status == 200 => Some(response),
            Reply::Response(response) if response.status == 404 => None,
            other => return Err(format!("failed to read {name}: {other:?}")),
        };
        observe(
            stored
                .as_ref()
                .map_or(0, |stored| stored_change(&stored.body)),
        );
        let condition = stored
            .as_ref()
            .map(|stored| Condition::Etag(&stored.etag))
            .unwrap_or(Condition::Absent);
        let change = {
            let mut state = self.state.lock().unwrap();
            state.last_attempt += 1;
            state.last_attempt
        };
        let resource = self.resource(change);
        match self.rest.put(node, &name, condition, &resource).await {
            Reply::Response(response) if matches!(response.status, 200 | 201) => {
                observe(change);
                let mut state = self.state.lock().unwrap();
                state.acknowledged += 1;
                state.turn = turn + 1;
                Ok(change)
            }
            other => Err(format!("failed to write {name}: {other:?}")),
        }
    }

    /// Checks that every global node has this change of a zone's Dataplane.
    pub(super) async fn check_global_copy(
        &self,
        site: &TwoZoneSite,
        change: u64,
    ) -> Result<(), String> {
        let rest = Rest::for_deployment(&site.deployment).for_dataplanes();
        let rest = rest.with_timeout(DEADLINE);
        // The name of a copy has a suffix.
        let query = format!("?name={}", self.name());
        for node in 0..NODES {
            match rest.get(node, &query).await {
                Reply::Response(list) if stored_change(&list.body["items"][0]) == change => {}
                other => return Err(format!("expected change {change}, got {other:?}")),
            }
        }
        Ok(())
    }

    fn name(&self) -> String {
        match self.zone {
            Some(zone) => format!("changing-{}", ZONES[zone]),
            None => format!("{CHANGING_ROUTE}.{}", site::NAMESPACE),
        }
    }

    fn resource(&self, change: u64) -> Value {
        let value = change.to_string();
        let labels = json!({CHANGE_HEADER: value});
        if self.zone.is_some() {
            let inbound = json!({"port": 80, "tags": {"kuma.io/service": "unused"}});
            return json!({
                "type": "Dataplane", "mesh": "default", "name": self.name(), "labels": labels,
                "networking": {"address": "192.0.2.1", "inbound": [inbound]},
            });
        }
        let mut route = site::route(CHANGING_ROUTE, service_of_change(change));
        route["metadata"]["labels"] = labels;
        route["spec"]["rules"][0]["filters"] = json!([{
            "type": "ResponseHeaderModifier",
            "responseHeaderModifier": {"set": [{"name": CHANGE_HEADER, "value": value}]},
        }]);
        route
    }
}

/// Returns the backend of a change to the route. Every second change switches the service, so that
/// the gateways add and remove a cluster.
pub(super) fn service_of_change(change: u64) -> &'static str {
    ALTERNATING_SERVICES[usize::from(change / 2 % 2 == 1)]
}

fn stored_change(resource: &Value) -> u64 {
    let label = resource["labels"][CHANGE_HEADER].as_str();
    label.map_or(0, |label| label.parse().unwrap())
}
