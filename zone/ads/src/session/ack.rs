//! Handles ACKs and NACKs, and finds the resource that caused a NACK.
//!
//! A NACK of a single resource quarantines that version. A NACK of several resources does not show
//! which ones Envoy applied: for CDS and LDS it applies all except those named in the error, and it
//! applies none if one fails to parse. Each resource is therefore resent on its own, and Envoy ACKs
//! the valid ones even if it already has them.
//!
//! A rejected resource is then tried without its logs, because a log file that cannot be opened
//! should not stop traffic. If Envoy truncated the error before the reason, a scoped listener is
//! also tried in its shorter, unscoped form, any listener then without its ECDS filters, and that
//! error is reported instead. A rejected route table is [closed](Session::closed_table).

use std::sync::Arc;

use torii_render::{TypeUrl, for_error_detail, without_logs};

use crate::message::{Acknowledgement, ProxyEvent, SessionAction};

use super::error_detail::{lacks_reason, sanitize_error_detail};
use super::in_flight::InFlightResponse;
use super::type_state::Quarantined;
use super::{Session, XdsVariant, is_wildcard_type, warming};

impl Session {
    /// Handles an ACK or NACK. Ignores stale nonces, which match no in-flight response.
    pub(super) fn on_ack_or_nack(
        &mut self,
        type_url: TypeUrl,
        ack: &Acknowledgement,
        out: &mut Vec<SessionAction>,
    ) {
        let Some(response) = self.types[type_url as usize].in_flight.take(ack.nonce) else {
            return;
        };
        self.timers.on_response();
        let error = ack
            .error
            .as_ref()
            .map(|message| sanitize_error_detail(type_url, message));
        out.push(SessionAction::Report(ProxyEvent::Responded {
            type_url,
            nonce: ack.nonce,
            error: error.clone(),
        }));
        match &error {
            None => {
                self.accept_older(type_url, ack.nonce);
                self.on_accepted(type_url, &response);
            }
            Some(message) => self.on_rejected(type_url, response, message),
        }
    }

    /// With state of the world, an ACK also covers all earlier responses of the type, because Envoy
    /// coalesces ACKs while CDS is paused.
    fn accept_older(&mut self, type_url: TypeUrl, nonce: u64) {
        if self.variant == XdsVariant::Delta {
            return;
        }
        while let Some(oldest) = self.types[type_url as usize]
            .in_flight
            .front()
            .map(|response| response.nonce)
            && oldest < nonce
            && let Some(response) = self.types[type_url as usize].in_flight.take(oldest)
        {
            self.on_accepted(type_url, &response);
        }
    }

    fn on_accepted(&mut self, type_url: TypeUrl, response: &InFlightResponse) {
        let had_scopes = type_url == TypeUrl::Listener && self.has_scopes();
        self.types[type_url as usize].on_ack(type_url, response);
        match type_url {
            TypeUrl::Cluster => {
                for resource in &response.upserts {
                    // If a removal is in flight, a cluster that is added again must warm again.
                    if !self.types[type_url as usize].is_removal_in_flight(&resource.name) {
                        let version = resource.version.shared();
                        self.warming.mark_warm(resource.shared_name(), version);
                    }
                }
            }
            TypeUrl::Endpoint => self.warm_by_endpoints(response),
            TypeUrl::Listener => {
                let scopes = &mut self.types[TypeUrl::ScopedRoute as usize];
                let is_first_scoped =
                    !had_scopes && response.upserts.iter().any(|resource| resource.scoped);
                // Envoy subscribes to scopes only once. It drops them with the last scoped
                // listener, and the next one waits for them without a new request (observed with
                // Envoy 1.40, delta xDS).
                if is_first_scoped && scopes.subscribed_at_nonce < response.nonce {
                    scopes.resend_all();
                }
            }
            TypeUrl::Route
            | TypeUrl::Secret
            | TypeUrl::Runtime
            | TypeUrl::ScopedRoute
            | TypeUrl::ExtensionConfig
            | TypeUrl::Certificate => {}
        }
    }

    /// Marks plain EDS clusters as warm when Envoy ACKs endpoints that were sent after them, even
    /// if other clusters in their response are still warming.
    fn warm_by_endpoints(&mut self, response: &InFlightResponse) {
        let names = response
            .upserts
            .iter()
            .map(|resource| resource.name.as_str())
            .chain(response.removals.iter().map(AsRef::as_ref));
        for name in names {
            let clusters = &self.types[TypeUrl::Cluster as usize];
            let Some((nonce, resource)) =
                clusters.newest_in_flight(name, warming::warms_on_endpoints)
            else {
                continue;
            };
            if nonce < response.nonce {
                let name = resource.shared_name();
                let version = resource.version.shared();
                self.warming.mark_warm(name, version);
            }
        }
    }

    fn on_rejected(&mut self, type_url: TypeUrl, response: InFlightResponse, message: &str) {
        self.tracker.on_rejected(response.nonce);
        let mut suspects = vec![response];
        if self.variant == XdsVariant::Sotw && is_wildcard_type(type_url) {
            // Every later response contains the same resource and any earlier one may, so all are
            // suspect.
            suspects.extend(self.types[type_url as usize].in_flight.take_all());
        }
        let count: usize = suspects.iter().map(|response| response.upsert_count).sum();
        let mut closed_table = None;
        for response in &suspects {
            self.add_unexamined(type_url, response, count > 1);
            if let (TypeUrl::Route, [table]) = (type_url, &response.upserts[..]) {
                closed_table = self.closed_table(table);
            }
        }
        let state = &mut self.types[type_url as usize];
        for response in &suspects {
            if count == 0 {
                // The response had no resources to reject, so resending it would loop forever.
                state.on_ack(type_url, response);
                continue;
            }
            for resource in &response.upserts {
                let name = resource.shared_name();
                let version = resource.version.shared();
                if count > 1 {
                    state.isolated.insert(name, version);
                    continue;
                }
                state.isolated.remove(&name);
                let earlier = state.retrying.remove(&name);
                self.warming.cancel_wait(&name, &version);
                let is_truncated = lacks_reason(message);
                let shorter = if is_truncated {
                    resource.unscoped.as_ref()
                } else {
                    None
                };
                let fallback = match type_url {
                    TypeUrl::Route => closed_table.take(),
                    _ => without_logs(type_url, shorter.unwrap_or(resource)),
                };
                let fallback = fallback
                    .map(Arc::new)
                    .or_else(|| shorter.cloned())
                    .or_else(|| {
                        let lacks_reason = is_truncated && type_url == TypeUrl::Listener;
                        for_error_detail(lacks_reason.then_some(resource)?).map(Arc::new)
                    });
                let earlier = earlier.filter(|earlier| is_truncated && earlier.version == version);
                let rejected = Quarantined {
                    version,
                    message: earlier.map_or_else(|| message.to_owned(), |earlier| earlier.message),
                    revision: response.revision,
                    fallback,
                };
                state.reject(type_url, name, rejected);
            }
        }
        for response in &suspects {
            state.roll_back(response, count > 1);
        }
        if let Some(desired) = &self.desired {
            state.prune_rejections(type_url, &desired.snapshot);
        }
        if type_url == TypeUrl::Cluster {
            // Envoy keeps the previous version, which is still warm.
            for resource in suspects.iter().flat_map(|response| &response.upserts) {
                match state.acked.get(resource.name.as_str()) {
                    Some(entry) if !state.is_removal_in_flight(&resource.name) => {
                        let version = entry.version.clone();
                        self.warming.mark_warm(resource.shared_name(), version);
                    }
                    _ => self.warming.mark_cold(&resource.name),
                }
            }
        }
    }
}
