//! Explains how a proxy handles a request, by evaluating the [IR](torii_ir) that its configuration
//! is rendered from.
//!
//! This crate adds the behavior of Envoy 1.40 to the IR: path normalization, matching of hosts,
//! headers and query parameters, header mutation and redirects. The conformance tests check that
//! behavior against a real Envoy.
//!
//! [`Observations`] add what the IR does not show, such as a disconnected proxy or a failing backend.
//!
//! The model assumes HTTP/1.1, and does not cover headers that Envoy generates per connection or
//! request (`x-forwarded-for`, `x-request-id`, …). It verifies no credential and asks no service.
//!
//! Pure: no I/O, clock or randomness. This crate imports no Kuma or Envoy message. Only `view` and
//! `outbound` read the index.
//!
//! # Where decisions are made
//!
//! - Whether a plan changes the answer to a request (decision 048): `replay`.

mod action;
mod backend;
mod certificate;
mod client;
mod cors;
mod edge;
mod gateway;
mod header_mutation;
mod header_value;
mod headers;
mod health;
mod limits;
mod matching;
mod normalize;
mod observations;
mod other_policies;
mod outbound;
mod outcome;
mod pattern;
mod query;
mod replay;
mod route_list;
mod select;
mod telemetry;
#[cfg(test)]
mod tests;
mod traffic_policies;
mod truncate;
mod view;

pub use backend::failover_zone;
pub use observations::{Destination, EndpointFailure, Observations, PassedOver, RouteFailure};
pub use outbound::{OutboundContext, OutboundQueryError, explain_outbound};
pub use outcome::{Evaluation, RuleId, backend_name, evaluate_request, rules};
pub use replay::{Sample, lockouts, replay, sampled_routes};
pub use route_list::list_routes;
pub use view::{
    GatewaySelectorError, explain, explain_observed, matching_gateways, select_gateway,
    select_translated,
};
