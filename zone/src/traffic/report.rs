//! Checks a proxy's traffic report. Its names become metric labels and reach terminals, so they must
//! be names that the zone gave to the gateway.

use std::collections::BTreeSet;

use torii_api_types::traffic::{OTHER_SERIES, STEP};
use torii_ir as ir;
use torii_ir::name::service_of_cluster;
use torii_status_proto::traffic::v1::{ProxySeries, ProxyTrafficReport};

/// More requests than one proxy serves in a week, for which an agent may hold back its counts.
const MAX_REQUESTS: u64 = 1 << 40;
/// Longer than any request: nine years, in microseconds.
const MAX_DURATION_US: u64 = 1 << 48;
/// The names that are not those of a route in the IR: none, and the routes that `zone/render` adds
/// to a virtual host.
const BUILTIN_ROUTES: [&str; 9] = [
    "",
    "no-routes",
    "no-match",
    "misdirected",
    "acme-challenge",
    "ambiguous-method",
    "ambiguous-path",
    "login",
    "not-enforced",
];

/// Checks that the counts of a report are possible.
///
/// # Errors
/// Returns the message for the proxy.
pub(super) fn check_counts(report: &ProxyTrafficReport) -> Result<(), String> {
    let sum = |counts: &[u64]| counts.iter().copied().fold(0, u64::saturating_add);
    let mut total = 0_u64;
    for (index, series) in report.series.iter().enumerate() {
        let Some(counts) = &series.counts else {
            continue;
        };
        let requests = sum(&counts.outcomes);
        let timed = sum(&counts.durations);
        total = total.saturating_add(requests);
        let reason = if total > MAX_REQUESTS {
            "has more requests than a proxy can serve"
        } else if timed > requests {
            "has more durations than requests"
        } else if counts.duration_sum_us > timed.saturating_mul(MAX_DURATION_US) {
            "has a longer total duration than its requests can have"
        } else {
            continue;
        };
        return Err(format!("invalid traffic report: series[{index}] {reason}"));
    }
    Ok(())
}

/// Returns whether a report describes the present, unlike one that was held up.
pub(super) fn is_recent(report: &ProxyTrafficReport) -> bool {
    u128::from(report.age_ms) <= STEP.as_millis()
}

/// What a proxy's gateway serves now, and what it served at the previous report.
#[derive(Debug, Default)]
pub(super) struct ServedNames {
    current: Option<ir::Gateway>,
    previous: Option<ir::Gateway>,
}

impl ServedNames {
    pub(super) const fn current(&self) -> Option<&ir::Gateway> {
        self.current.as_ref()
    }

    pub(super) fn update(&mut self, gateway: ir::Gateway) {
        self.previous = self.current.replace(gateway);
    }

    /// Replaces each route and cluster that the gateway does not serve with `(other)`, and each such
    /// port with 0. Takes time proportional to the gateway's routes, unless `series` is empty.
    pub(super) fn replace_unserved(&self, mut series: Vec<&mut ProxySeries>) {
        let gateways = || self.current.iter().chain(&self.previous);
        let routes = series
            .iter()
            .map(|series| series.route.clone())
            .filter(|route| !BUILTIN_ROUTES.contains(&route.as_str()));
        let served = gateways().flat_map(ir::Gateway::routes);
        let routes = unserved(routes, served.map(|route| route.id.to_string()));

        let services = series
            .iter()
            .filter(|series| !series.cluster.is_empty())
            .map(|series| service_of_cluster(&series.cluster).to_owned());
        let served = gateways()
            .flat_map(ir::Gateway::backends)
            .map(|backend| service_of_cluster(backend.target.cluster()));
        let services = unserved(services, served);

        let listeners = gateways().flat_map(|gateway| gateway.listeners.iter());
        let ports: BTreeSet<_> = listeners.map(|listener| listener.port).collect();
        for series in &mut series {
            if routes.contains(&series.route) {
                OTHER_SERIES.clone_into(&mut series.route);
            }
            if services.contains(service_of_cluster(&series.cluster)) {
                OTHER_SERIES.clone_into(&mut series.cluster);
            }
            if !ports.contains(&series.port) {
                series.port = 0;
            }
        }
    }
}

/// Returns the reported names that are not served. Reads `served` only as far as necessary.
fn unserved(
    reported: impl Iterator<Item = String>,
    mut served: impl Iterator<Item = impl AsRef<str>>,
) -> BTreeSet<String> {
    let mut names: BTreeSet<_> = reported.filter(|name| name != OTHER_SERIES).collect();
    while !names.is_empty()
        && let Some(name) = served.next()
    {
        names.remove(name.as_ref());
    }
    names
}
