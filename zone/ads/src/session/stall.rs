//! Limits how long a proxy can be pending without progress.
//!
//! The ACK timeout does not cover this: Envoy delays CDS ACKs while clusters warm, and requests no
//! listeners until its first clusters are warm.

use std::time::Duration;

use torii_render::{TypeUrl, XdsResource};

use super::Session;
use crate::message::{STALL_CHECK_INTERVAL, SessionAction, Timer};

/// The limit until the first sync, before which Envoy may have no active listener.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(8);
/// The limit for an update, during which Envoy serves its previous configuration.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a DNS lookup may keep the rest of a revision from counting as acknowledged.
const DNS_TIMEOUT: Duration = Duration::from_secs(6);
/// Maximum number of clusters that a reason names.
const MAX_NAMED_CLUSTERS: usize = 3;
/// What clusters wait for if they need nothing from their backends.
const XDS_DEPENDENCIES: &str = "the endpoints or certificates of its clusters: check its log";

/// How long a session has made no progress.
#[derive(Debug, Default)]
pub(super) struct StallState {
    /// A nonce that changes when Envoy makes progress. `None` if nothing is pending.
    position: Option<u64>,
    waited: Duration,
    is_timer_running: bool,
    has_synced: bool,
    /// The nonce of the CDS response that has exceeded [`DNS_TIMEOUT`], and a cluster that uses DNS.
    slow_dns: Option<(u64, String)>,
}

impl StallState {
    /// Handles the expiry of [`Timer::Stall`].
    pub(super) fn on_timer(&mut self) {
        self.is_timer_running = false;
        self.waited += STALL_CHECK_INTERVAL;
    }
}

impl Session {
    /// Returns a cluster that needs a DNS lookup, if Envoy is late with its answer for it. Envoy has
    /// applied the other clusters, but answers no CDS response until the lookup ends.
    pub(super) fn check_slow_dns(&mut self) -> Option<String> {
        let in_flight = &self.types[TypeUrl::Cluster as usize].in_flight;
        let oldest = in_flight.front().map(|response| response.nonce);
        let stall = &mut self.stall;
        stall.slow_dns.take_if(|(nonce, _)| Some(*nonce) != oldest);
        if stall.slow_dns.is_none() && stall.position == oldest && stall.waited >= DNS_TIMEOUT {
            let cluster = in_flight
                .iter()
                .flat_map(|response| &response.upserts)
                .find(|cluster| torii_render::waits_for_dns(&cluster.body))?;
            stall.slow_dns = Some((oldest?, cluster.name.as_str().to_owned()));
        }
        stall.slow_dns.as_ref().map(|(_, name)| name.clone())
    }

    /// Returns what Envoy waits for, if it is late. `oldest` is the oldest nonce in flight.
    pub(super) fn check_stall(
        &mut self,
        pending: bool,
        oldest: Option<u64>,
        out: &mut Vec<SessionAction>,
    ) -> Option<String> {
        // Updates that Envoy accepts before it requests listeners do not open a port.
        let position = if self.stall.has_synced || self.has_requested_listeners() {
            oldest.unwrap_or(self.last_nonce)
        } else {
            0
        };
        let stall = &mut self.stall;
        let position = pending.then_some(position);
        if stall.position != position {
            stall.position = position;
            stall.waited = Duration::ZERO;
        }
        if !pending {
            stall.has_synced = true;
            return None;
        }
        let limit = if stall.has_synced {
            UPDATE_TIMEOUT
        } else {
            STARTUP_TIMEOUT
        };
        if stall.waited >= limit {
            let reported = self.progress.stall_reason.clone();
            return reported.or_else(|| Some(self.describe_stall()));
        }
        if !std::mem::replace(&mut stall.is_timer_running, true) {
            out.push(SessionAction::SetTimer(Timer::Stall));
        }
        None
    }

    pub(super) fn has_requested_listeners(&self) -> bool {
        self.types[TypeUrl::Listener as usize]
            .subscription
            .has_requested()
    }

    fn describe_stall(&self) -> String {
        if self.desired.is_none() {
            return "Envoy waits for its configuration: check that its Mesh exists in the zone"
                .to_owned();
        }
        if !self.has_requested_listeners() {
            return format!(
                "Envoy has no active listener, because it waits for {XDS_DEPENDENCIES}"
            );
        }
        let cause = match self.types[TypeUrl::Cluster as usize].in_flight.front() {
            Some(response) => describe_warming(response.upserts.iter().map(|cluster| &**cluster)),
            None => "the routes, filters or secrets of a listener: check its log".to_owned(),
        };
        format!("Envoy has not applied its configuration, because it waits for {cause}")
    }
}

/// Lists what can keep these clusters from warming. xDS does not reveal which one does.
fn describe_warming<'a>(clusters: impl Iterator<Item = &'a XdsResource>) -> String {
    let causes = clusters.filter_map(|resource| {
        let cause = torii_render::backend_wait(&resource.body)?;
        Some(format!("the {cause} of {}", resource.name))
    });
    let causes: Vec<_> = causes.take(MAX_NAMED_CLUSTERS).collect();
    if causes.is_empty() {
        return XDS_DEPENDENCIES.to_owned();
    }
    format!("clusters to warm: check {}", causes.join(", "))
}
