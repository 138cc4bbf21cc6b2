//! Explains a gateway request in all zones, and answers for one in which it fails.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use futures::future::join_all;
use serde_json::Value;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

use torii_api::Problem;
use torii_api_types::explain::{Explanation, RequestOutcome};
use torii_api_types::status::{ReportedProxyType, ReportedZone, ZoneKind};
use torii_status_proto::status::v1::query::Subject;

use super::select_zone::{ERROR_TITLE, new_query};
use super::{MAX_CONCURRENT_ZONES, QUERY_TIMEOUT, ZoneQueryRouter, bad_gateway};

/// The answer of each zone, by name.
type Answers = BTreeMap<String, Result<Explanation, Problem>>;

impl ZoneQueryRouter {
    /// Queries every zone that has a builtin gateway, within one [`QUERY_TIMEOUT`].
    pub(super) async fn explain_in_all_zones(
        &self,
        subject: &Subject,
    ) -> Result<Response, Problem> {
        let deadline = Instant::now() + QUERY_TIMEOUT;
        let permits = &Semaphore::new(MAX_CONCURRENT_ZONES);
        let mut queries = Vec::new();
        let mut disconnected = Vec::new();
        for zone in self.zones().into_iter().filter(has_gateway) {
            if zone.connected != Some(true) {
                disconnected.push(format!("zone {}: unknown: it is not connected", zone.name));
                continue;
            }
            queries.push(async move {
                let _permit = permits.acquire().await;
                let answer = timeout_at(deadline, self.explain_in(&zone, subject)).await;
                let timed_out = |_| {
                    Err(bad_gateway(format!(
                        "query to zone {} timed out",
                        zone.name
                    )))
                };
                let answer = answer.unwrap_or_else(timed_out);
                (zone.name, answer)
            });
        }
        let answers = Answers::from_iter(join_all(queries).await);
        let mut explanation = combine(&answers)?;
        explanation.notes.extend(disconnected);
        torii_audit::note::zone(&explanation.zone);
        Ok(Json(explanation).into_response())
    }

    async fn explain_in(
        &self,
        zone: &ReportedZone,
        subject: &Subject,
    ) -> Result<Explanation, Problem> {
        let result = self.query_zone(zone, new_query(subject.clone())).await?;
        let invalid = || bad_gateway(format!("invalid response from zone {}", zone.name));
        let status = u16::try_from(result.status).map_err(|_| invalid())?;
        let status = StatusCode::from_u16(status).map_err(|_| invalid())?;
        if status.is_success() {
            return serde_json::from_slice(&result.body).map_err(|_| invalid());
        }
        let error: Value = serde_json::from_slice(&result.body).map_err(|_| invalid())?;
        let text = |field: &str| error[field].as_str().unwrap_or_default().to_owned();
        Err(Problem::new(status, text("title"), text("detail")))
    }
}

fn has_gateway(zone: &ReportedZone) -> bool {
    let mut proxies = zone.proxies.iter();
    zone.kind == ZoneKind::Torii
        && proxies.any(|proxy| matches!(proxy.r#type, ReportedProxyType::BuiltinGateway))
}

/// The most specific part of a gateway that matches a request.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Matched {
    Nothing,
    Listener,
    Host,
    TcpRoute,
    HttpRoute,
}

fn matched(explanation: &Explanation) -> Matched {
    let Explanation {
        listener,
        filter_chain,
        virtual_host,
        route,
        outcome,
        ..
    } = explanation;
    // The outcome is not `Connected` if the proxy is down or its certificate is invalid.
    let is_http = !virtual_host.others.is_empty() || matches!(outcome, RequestOutcome::Answered(_));
    if route.chosen.is_some() {
        Matched::HttpRoute
    } else if virtual_host.chosen.is_some() {
        Matched::Host
    } else if filter_chain.chosen.is_some() && !is_http {
        Matched::TcpRoute
    } else if listener.chosen.is_some() {
        Matched::Listener
    } else {
        Matched::Nothing
    }
}

/// Returns the explanation that matches the request best, preferring one that fails, with notes
/// about the other zones.
fn combine(answers: &Answers) -> Result<Explanation, Problem> {
    let best = answers
        .iter()
        .filter_map(|(zone, answer)| Some((zone, answer.as_ref().ok()?)))
        .min_by_key(|(_, answer)| (Reverse(matched(answer)), answer.outcome.is_served()));
    let mut errors = answers.values().filter_map(|answer| answer.as_ref().err());
    // A zone that did not answer may have the route.
    if best.is_none_or(|(_, best)| matched(best) < Matched::TcpRoute)
        && let Some(error) = errors.find(|error| error.status != StatusCode::NOT_FOUND)
    {
        return Err(error.clone());
    }
    let (zone, best) = best.ok_or_else(|| not_found(answers))?;
    let mut others: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (other, answer) in answers.iter().filter(|(other, _)| *other != zone) {
        let text = match answer {
            Ok(answer) if summary(answer) == summary(best) => "the same outcome".to_owned(),
            Ok(answer) => summary(answer),
            Err(error) if error.status == StatusCode::NOT_FOUND => continue,
            Err(error) => format!("unknown: {}", error.detail),
        };
        others.entry(text).or_default().push(other.as_str());
    }
    let mut notes = Vec::new();
    if !others.is_empty() {
        notes.push(format!(
            "this is the answer of zone {zone}; select another with --zone"
        ));
    }
    for (text, zones) in others {
        notes.push(format!("zone {}: {text}", zones.join(", ")));
    }
    let mut explanation = best.clone();
    notes.append(&mut explanation.notes);
    Ok(Explanation {
        zone: zone.clone(),
        notes,
        ..explanation
    })
}

fn not_found(answers: &Answers) -> Problem {
    let zones = answers
        .keys()
        .map(String::as_str)
        .collect::<Vec<_>>()
        .join(", ");
    let detail = match answers.values().next() {
        None => "no connected zone has a builtin gateway".to_owned(),
        Some(Err(error)) if answers.len() == 1 => return error.clone(),
        Some(_) => format!(
            "gateway not found in zones {zones}: it must be selected by a Dataplane with networking.gateway of type BUILTIN"
        ),
    };
    Problem::new(StatusCode::NOT_FOUND, ERROR_TITLE, detail)
}

/// Describes the route and the outcome in one line.
fn summary(explanation: &Explanation) -> String {
    let outcome = match &explanation.outcome {
        RequestOutcome::Closed { reason } | RequestOutcome::NotServed { reason } => {
            format!("fails: {reason}")
        }
        RequestOutcome::Answered(reply) => {
            let detail = reply.location.as_ref().unwrap_or(&reply.reason);
            format!("responds with {} ({detail})", reply.status)
        }
        RequestOutcome::Unknown => "has an outcome that this version does not know".to_owned(),
        RequestOutcome::Forwarded(_) | RequestOutcome::Connected { .. } => {
            let backends =
                explanation
                    .outcome
                    .backends()
                    .iter()
                    .map(|backend| match &backend.problem {
                        Some(problem) => {
                            format!("{}, which fails ({})", backend.service, problem.reason)
                        }
                        None => backend.service.clone(),
                    });
            format!("forwards to {}", Vec::from_iter(backends).join(" and "))
        }
    };
    match &explanation.route.chosen {
        Some(chosen) => format!("{}, rules[{}] {outcome}", chosen.route, chosen.rule),
        None => outcome,
    }
}

#[cfg(test)]
mod tests {
    use torii_api_types::explain::{BackendTrace, Choice};

    use super::*;

    fn answer(state: &str) -> Result<Explanation, Problem> {
        let reason = state.to_owned();
        let outcome = match state {
            "no gateway" => return Err(Problem::not_found(ERROR_TITLE)),
            "timeout" => return Err(bad_gateway(reason)),
            "no port" => RequestOutcome::Closed { reason },
            "down" => RequestOutcome::NotServed { reason },
            _ => RequestOutcome::Connected {
                backends: vec![BackendTrace::default()],
            },
        };
        let mut explanation = Explanation {
            outcome,
            ..Explanation::default()
        };
        explanation.filter_chain.chosen = (state != "no port").then(|| Choice {
            name: "*".to_owned(),
            reason: String::new(),
        });
        Ok(explanation)
    }

    fn combined(east: &str, west: &str) -> Result<Explanation, Problem> {
        combine(&Answers::from([
            ("east".to_owned(), answer(east)),
            ("west".to_owned(), answer(west)),
        ]))
    }

    #[test]
    fn failing_zone_is_preferred_only_if_it_has_route() {
        for (east, west, zone, note) in [
            ("up", "up", "east", "zone west: the same outcome"),
            ("up", "down", "west", "zone east: forwards to"),
            ("no port", "up", "west", "zone east: fails: no port"),
            ("timeout", "up", "west", "zone east: unknown: timeout"),
        ] {
            let explanation = combined(east, west).unwrap();
            assert_eq!(explanation.zone, zone, "{east}, {west}");
            assert!(explanation.notes[1].starts_with(note), "{explanation:?}");
        }
        assert!(combined("no gateway", "up").unwrap().notes.is_empty());
    }

    #[test]
    fn error_is_returned_if_no_zone_has_route() {
        let status = |east, west| combined(east, west).unwrap_err().status;
        assert_eq!(status("no port", "timeout"), StatusCode::BAD_GATEWAY);
        assert_eq!(status("no gateway", "no gateway"), StatusCode::NOT_FOUND);
    }
}
