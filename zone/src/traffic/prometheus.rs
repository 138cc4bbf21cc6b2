//! Writes the traffic counters as Prometheus metrics.
//!
//! They bypass the `metrics` recorder, which cannot remove a series or add to a histogram's buckets.

use std::fmt::Write as _;

use torii_api_types::traffic::{DURATION_BOUNDS_US, OUTCOMES, RouteName, outcome_label};
use torii_status_proto::traffic::v1::{Counts, Outcome};
use torii_telemetry::metrics::{Description, Type, format_labels};

use super::TrafficCounters;

const REQUESTS: Description = Description::new(
    "torii_gateway_requests_total",
    Type::Counter,
    "Requests and TCP connections that the zone's gateways completed, by mesh, gateway, listener, route, backend and outcome.",
);
const DURATION: Description = Description::new(
    "torii_gateway_request_duration_seconds",
    Type::Histogram,
    "Time from the first byte of an HTTP request to the last byte of its response, by mesh, gateway, listener, route and backend.",
);
const RATE_LIMIT_REQUESTS: Description = Description::new(
    "torii_gateway_rate_limit_requests_total",
    Type::Counter,
    "Requests that a RateLimitPolicy checked, by mesh, gateway, policy and result (allowed, limited, shadowed).",
);
const RATE_LIMIT_MISSING_KEY: Description = Description::new(
    "torii_gateway_rate_limit_missing_key_total",
    Type::Counter,
    "Requests that lacked a part of the key of a RateLimitPolicy and so shared a counter, by mesh, gateway and policy.",
);
const RATE_LIMIT_UNANSWERED: Description = Description::new(
    "torii_gateway_rate_limit_unanswered_total",
    Type::Counter,
    "Requests that followed `onError` of a RateLimitPolicy because the zone did not answer, by mesh and gateway. Proxies report them when they reach the zone again.",
);

/// Descriptions of this module's metrics.
pub(crate) const DESCRIPTIONS: &[Description] = &[
    REQUESTS,
    DURATION,
    RATE_LIMIT_REQUESTS,
    RATE_LIMIT_MISSING_KEY,
    RATE_LIMIT_UNANSWERED,
];

impl TrafficCounters {
    /// Appends the metrics in the Prometheus text format.
    pub(crate) fn write_metrics(&self, text: &mut String) {
        let table = self.lock();
        let series: Vec<_> = table
            .totals()
            .map(|(gateway, key, counts)| {
                let route = RouteName::parse(&key.route);
                let labels = format_labels(&[
                    ("role", "zone"),
                    ("zone", &self.zone),
                    ("mesh", &gateway.mesh),
                    ("gateway_kind", gateway.kind),
                    ("gateway", &gateway.name),
                    ("listener", &key.port.to_string()),
                    ("route_kind", route.kind),
                    ("route", route.name),
                    ("rule", route.rule),
                    ("match", route.r#match),
                    ("backend", &key.backend),
                ]);
                (labels, counts.clone())
            })
            .collect();
        drop(table);
        // Writing to a string cannot fail.
        let _ = write_series(&series, text);
        let _ = self.write_rate_limits(text);
    }

    fn write_rate_limits(&self, text: &mut String) -> std::fmt::Result {
        // Copied, because requests wait for the lock.
        let gateways: Vec<_> = self
            .rate_limits()
            .0
            .iter()
            .map(|(gateway, limits)| {
                let labels = format_labels(&[
                    ("role", "zone"),
                    ("zone", &self.zone),
                    ("mesh", &gateway.mesh),
                    ("gateway_kind", gateway.kind),
                    ("gateway", &gateway.name),
                ]);
                let policies = limits.policies.iter();
                let totals: Vec<_> = policies
                    .map(|(name, policy)| (name.clone(), policy.totals, policy.missing_keys))
                    .collect();
                (labels, totals, limits.unanswered)
            })
            .collect();
        writeln!(text, "{RATE_LIMIT_REQUESTS}")?;
        for (labels, policies, _) in &gateways {
            for (policy, totals, _) in policies {
                for (result, count) in [
                    ("allowed", totals.allowed),
                    ("limited", totals.limited),
                    ("shadowed", totals.shadowed),
                ] {
                    let policy_labels = format_labels(&[("policy", policy), ("result", result)]);
                    writeln!(
                        text,
                        "{}{{{labels},{policy_labels}}} {count}",
                        RATE_LIMIT_REQUESTS.name
                    )?;
                }
            }
        }
        writeln!(text, "{RATE_LIMIT_MISSING_KEY}")?;
        for (labels, policies, _) in &gateways {
            for (policy, _, count) in policies {
                let label = format_labels(&[("policy", policy)]);
                writeln!(
                    text,
                    "{}{{{labels},{label}}} {count}",
                    RATE_LIMIT_MISSING_KEY.name
                )?;
            }
        }
        writeln!(text, "{RATE_LIMIT_UNANSWERED}")?;
        for (labels, _, count) in &gateways {
            writeln!(text, "{}{{{labels}}} {count}", RATE_LIMIT_UNANSWERED.name)?;
        }
        Ok(())
    }
}

fn write_series(series: &[(String, Counts)], text: &mut String) -> std::fmt::Result {
    let name = REQUESTS.name;
    writeln!(text, "{REQUESTS}")?;
    for (labels, counts) in series {
        for outcome in OUTCOMES {
            let count = counts.outcomes.get(outcome as usize).copied().unwrap_or(0);
            // `rate` misses the first errors unless their series starts at zero.
            if count > 0 || matches!(outcome, Outcome::ServerError | Outcome::Failed) {
                let outcome = outcome_label(outcome);
                writeln!(text, "{name}{{{labels},outcome=\"{outcome}\"}} {count}")?;
            }
        }
    }
    let name = DURATION.name;
    writeln!(text, "{DURATION}")?;
    for (labels, counts) in series
        .iter()
        .filter(|(_, counts)| !counts.durations.is_empty())
    {
        let mut count = 0_u64;
        for bucket in 0..=DURATION_BOUNDS_US.len() {
            count = count.saturating_add(counts.durations.get(bucket).copied().unwrap_or(0));
            let bound = DURATION_BOUNDS_US
                .get(bucket)
                .map_or_else(|| "+Inf".to_owned(), |us| seconds(*us).to_string());
            writeln!(text, "{name}_bucket{{{labels},le=\"{bound}\"}} {count}")?;
        }
        let sum = seconds(counts.duration_sum_us);
        writeln!(text, "{name}_sum{{{labels}}} {sum}")?;
        writeln!(text, "{name}_count{{{labels}}} {count}")?;
    }
    Ok(())
}

fn seconds(microseconds: u64) -> f64 {
    microseconds as f64 / 1e6
}

#[cfg(test)]
mod tests {
    use torii_api_types::traffic::count_request;
    use torii_status_proto::traffic::v1::{ProxySeries, ProxyTrafficReport};

    use super::*;
    use crate::traffic::table::CountedGateway;

    #[test]
    fn metrics_have_resource_names_and_cumulative_buckets() {
        let mut counts = Counts::default();
        count_request(&mut counts, Outcome::Success, Some(700));
        count_request(&mut counts, Outcome::RateLimited, Some(100));
        let gateway = CountedGateway {
            kind: "Gateway",
            mesh: "default".to_owned(),
            name: "edge.infra".to_owned(),
        };
        let report = ProxyTrafficReport {
            series: vec![ProxySeries {
                port: 443,
                route: "HTTPRoute/shop.web/rule/2/match/0".to_owned(),
                cluster: "a\"b".to_owned(),
                counts: Some(counts),
                ..ProxySeries::default()
            }],
            ..ProxyTrafficReport::default()
        };
        let counters = TrafficCounters::new("east", 10);
        let mut text = String::new();
        counters.lock().record(&gateway, report);
        counters.write_metrics(&mut text);
        let labels = r#"role="zone",zone="east",mesh="default",gateway_kind="Gateway",gateway="edge.infra",listener="443",route_kind="HTTPRoute",route="shop.web",rule="2",match="0",backend="a\"b""#;
        let text = text.replace(labels, "L");
        for line in [
            "requests_total{L,outcome=\"rate_limited\"} 1",
            "requests_total{L,outcome=\"failed\"} 0",
            "request_duration_seconds_bucket{L,le=\"0.0005\"} 1",
            "request_duration_seconds_bucket{L,le=\"+Inf\"} 2",
            "request_duration_seconds_sum{L} 0.0008",
        ] {
            assert!(
                text.contains(&format!("\ntorii_gateway_{line}\n")),
                "{line}: {text}"
            );
        }
        assert!(torii_telemetry::metrics::name_problems(DESCRIPTIONS).is_empty());
    }
}
