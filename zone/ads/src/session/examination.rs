//! Holds back the NACKs whose cause the zone has yet to look for, and reports the answers to its trials.

use std::sync::Arc;

use torii_render::slot::{SlotFilters, close_protected_routes};
use torii_render::trial::{Trial, is_trial};
use torii_render::{TypeUrl, XdsResource, close_all_hosts};

use super::Session;
use super::in_flight::InFlightResponse;
use crate::message::{Examination, Feedback, TrialOutcome};

impl Session {
    fn examination(&self) -> Option<&Examination> {
        self.desired.as_ref()?.examination.as_ref()
    }

    /// Notes the resources of a NACKed response for the zone.
    pub(super) fn add_unexamined(
        &mut self,
        type_url: TypeUrl,
        response: &InFlightResponse,
        is_batch: bool,
    ) {
        let Some(desired) = &self.desired else { return };
        let Some(examination) = &desired.examination else {
            return;
        };
        for resource in &response.upserts {
            let is_desired = desired.snapshot.get(type_url, &resource.name) == Some(resource);
            // The resources of a batch are sent again one by one, unless they keep changing.
            let is_suspect = !is_batch || !is_desired && type_url == TypeUrl::Route;
            if is_suspect
                && !is_trial(&resource.name)
                && !examination.unexplained.contains(&resource.version)
                && !self.types[type_url as usize].is_fallback(resource)
            {
                self.unexamined
                    .insert((type_url, resource.shared_name()), resource.version.clone());
            }
        }
    }

    /// Forgets the NACKs that no longer matter, and closes the tables for which the zone found no cause.
    pub(super) fn update_unexamined(&mut self) {
        let Some(desired) = &self.desired else { return };
        let Some(examination) = &desired.examination else {
            return self.unexamined.clear();
        };
        self.unexamined.retain(|(type_url, name), version| {
            let state = &mut self.types[*type_url as usize];
            let Some(resource) = desired.snapshot.get(*type_url, name) else {
                return false;
            };
            if !examination.unexplained.contains(version) {
                return !state.has_acked(resource);
            }
            if *type_url == TypeUrl::Route
                && let Some(rejected) = state.quarantine.get_mut(name)
            {
                rejected.fallback =
                    close_protected_routes(resource, SlotFilters::ALL).map(Arc::new);
            }
            false
        });
    }

    /// Returns what to send in place of a NACKed route table, because Envoy would keep an earlier one that
    /// may be less protected.
    pub(super) fn closed_table(&self, table: &XdsResource) -> Option<XdsResource> {
        if self.hides_rejection(TypeUrl::Route, &table.shared_name()) {
            None
        } else if self.types[TypeUrl::Route as usize].is_fallback(table) {
            close_all_hosts(table).filter(|closed| closed.version != table.version)
        } else {
            close_protected_routes(table, SlotFilters::ALL)
        }
    }

    /// Returns whether the NACK of a resource is not, or not yet, a problem of the proxy.
    pub(super) fn hides_rejection(&self, type_url: TypeUrl, name: &Arc<str>) -> bool {
        is_trial(name) || self.unexamined.contains_key(&(type_url, name.clone()))
    }

    /// Returns whether the zone will send another configuration for the same revision.
    pub(super) fn is_interim(&self) -> bool {
        self.examination()
            .is_some_and(|examination| examination.interim.is_some())
    }

    /// Returns whether Envoy is being asked about a trial, so that NACKs are expected.
    pub(crate) fn has_trial(&self) -> bool {
        self.examination()
            .is_some_and(|examination| examination.trial.is_some())
    }

    pub(super) fn feedback(&self) -> Option<Box<Feedback>> {
        let examination = self.examination()?;
        let is_answered = |type_url: TypeUrl| {
            self.types[type_url as usize].in_flight.is_empty() && self.are_upserts_sent(type_url)
        };
        Some(Box::new(Feedback {
            sequence: examination.sequence,
            unexamined: self.unexamined.clone(),
            trial: examination
                .trial
                .as_ref()
                .and_then(|trial| self.outcome(trial)),
            has_answered_routes: self.is_interim()
                && [TypeUrl::Listener, TypeUrl::ScopedRoute, TypeUrl::Route]
                    .into_iter()
                    .all(is_answered),
        }))
    }

    fn outcome(&self, trial: &Trial) -> Option<TrialOutcome> {
        let mut outcome = None;
        for (type_url, resource) in trial.resources.iter() {
            let state = &self.types[type_url as usize];
            let name = resource.name.as_str();
            if let Some(rejected) = state
                .quarantine
                .get(name)
                .or_else(|| state.retrying.get(name))
            {
                let has_reason = !state.awaits_reason(name, rejected);
                return has_reason.then(|| TrialOutcome::Rejected(rejected.message.clone()));
            }
            if type_url == trial.subject && state.has_acked(resource) {
                outcome = Some(TrialOutcome::Accepted);
            }
        }
        outcome
    }
}
