//! CircuitBreaker: limits and outlier detection of a cluster (policies §4.1, gateway-xds §4.8).

use torii_proto::envoy::config::cluster::v3::circuit_breakers::Thresholds;
use torii_proto::envoy::config::cluster::v3::{CircuitBreakers, Cluster, OutlierDetection};
use torii_proto::envoy::google::protobuf::{BoolValue, Duration, UInt32Value};
use torii_proto::kuma::mesh::v1alpha1::CircuitBreaker;
use torii_proto::kuma::mesh::v1alpha1::circuit_breaker::Conf;
use torii_proto::kuma::mesh::v1alpha1::circuit_breaker::conf::detectors::{
    Errors, Failure, StandardDeviation,
};
use torii_proto::kuma::mesh::v1alpha1::circuit_breaker::conf::{Detectors, Thresholds as Limits};
use torii_resource::defaults;

use crate::policy::{duration, panic_threshold};
use crate::wire;

/// Hundred percent: whoever is detected is ejected.
const ALWAYS: u32 = 100;
/// A detector that the policy does not have.
const NEVER: u32 = 0;

/// Connections in a row that an endpoint does not take, after which others get its share: a machine that is gone costs the
/// connect timeout each time it is asked, and an upload that is longer than what is kept for retries.
const DEAD_AFTER: u32 = 3;
/// Time for which a dead endpoint gets nothing; the second time twice as long, and so on. Also the interval at which Envoy looks
/// whose time is up.
const DEAD_FOR: Duration = Duration {
    seconds: 5,
    nanos: 0,
};
/// The longest such time: an instance that is back is wanted.
const DEAD_FOR_MOST: Duration = Duration {
    seconds: 30,
    nanos: 0,
};

/// Sets the limits and the outlier detection of a cluster. Each number comes from the first of the policies, the most specific
/// first, that has it; limits that none of them has, from the defaults. The detectors are those of the first policy that has
/// any; without one, endpoints that take no connections are found.
pub(crate) fn apply(policies: &[&CircuitBreaker], cluster: &mut Cluster) {
    let confs: Vec<&Conf> = policies
        .iter()
        .filter_map(|spec| spec.conf.as_ref())
        .collect();
    let limits = confs.iter().filter_map(|conf| conf.thresholds);
    cluster.circuit_breakers = Some(breakers(limits));
    cluster.outlier_detection = Some(outliers(&confs));
    panic_threshold::only_without_anybody(cluster);
}

/// For the default priority, which is the only one that is used.
pub(crate) fn breakers(limits: impl Iterator<Item = Limits> + Clone) -> CircuitBreakers {
    let limits = limits.chain([defaults::LIMITS]);
    let number = |of: fn(&Limits) -> Option<u32>| {
        let mut numbers = limits.clone().filter_map(|one| of(&one));
        numbers.next().and_then(wire::number)
    };
    CircuitBreakers {
        thresholds: vec![Thresholds {
            max_connections: number(|one| one.max_connections),
            max_pending_requests: number(|one| one.max_pending_requests),
            max_requests: number(|one| one.max_requests),
            max_retries: number(|one| one.max_retries),
            ..Thresholds::default()
        }],
        ..CircuitBreakers::default()
    }
}

fn outliers(confs: &[&Conf]) -> OutlierDetection {
    let detecting = confs
        .iter()
        .find_map(|conf| Some((conf.detectors?, conf.split_external_and_local_errors)));
    let mut out = match detecting {
        Some((detectors, split)) => found_by(detectors, split),
        None => takes_no_connections(),
    };
    let mut times = confs.iter();
    if let Some(interval) = times.find_map(|conf| duration::positive(conf.interval)) {
        out.interval = Some(interval);
    }
    let mut times = confs.iter();
    if let Some(time) = times.find_map(|conf| duration::positive(conf.base_ejection_time)) {
        out.base_ejection_time = Some(time);
        // Envoy refuses a cluster whose longest time is shorter than the first.
        let longer = |most| {
            [most, time]
                .into_iter()
                .max_by_key(|one| (one.seconds, one.nanos))
        };
        out.max_ejection_time = out.max_ejection_time.and_then(longer);
    }
    if let Some(most) = confs.iter().find_map(|conf| conf.max_ejection_percent) {
        out.max_ejection_percent = percent(most);
    }
    out
}

/// Outlier detection for when nobody says anything. Requests that are too late count as well, when several in a row are.
fn takes_no_connections() -> OutlierDetection {
    OutlierDetection {
        split_external_local_origin_errors: true,
        consecutive_local_origin_failure: wire::number(DEAD_AFTER),
        interval: Some(DEAD_FOR),
        base_ejection_time: Some(DEAD_FOR),
        max_ejection_time: Some(DEAD_FOR_MOST),
        max_ejection_percent: wire::number(ALWAYS),
        enforcing_consecutive_5xx: wire::number(NEVER),
        enforcing_consecutive_gateway_failure: wire::number(NEVER),
        enforcing_success_rate: wire::number(NEVER),
        enforcing_local_origin_success_rate: wire::number(NEVER),
        ..OutlierDetection::default()
    }
}

fn found_by(detectors: Detectors, split: bool) -> OutlierDetection {
    let mut out = OutlierDetection {
        // Envoy's 10 % would be nobody where there are fewer than ten.
        always_eject_one_host: Some(BoolValue { value: true }),
        split_external_local_origin_errors: split,
        ..OutlierDetection::default()
    };
    (out.consecutive_5xx, out.enforcing_consecutive_5xx) = consecutive(detectors.total_errors);
    (
        out.consecutive_gateway_failure,
        out.enforcing_consecutive_gateway_failure,
    ) = consecutive(detectors.gateway_errors);
    (
        out.consecutive_local_origin_failure,
        out.enforcing_consecutive_local_origin_failure,
    ) = consecutive(detectors.local_errors);
    deviation(detectors.standard_deviation, &mut out);
    failure(detectors.failure, &mut out);
    out
}

/// Converts a detector of errors in a row: their number, and whether that ejects.
fn consecutive(errors: Option<Errors>) -> (Option<UInt32Value>, Option<UInt32Value>) {
    let count = errors.and_then(|errors| errors.consecutive);
    let enforcing = if errors.is_some() { ALWAYS } else { NEVER };
    (count.and_then(wire::number), wire::number(enforcing))
}

/// Kuma's asymmetry, kept: without the detector, the enforcement for local errors stays unset, which is Envoy's 100 and
/// takes effect when local errors are told apart. The same in [`failure`], where Envoy's default is 0.
fn deviation(detector: Option<StandardDeviation>, out: &mut OutlierDetection) {
    let Some(detector) = detector else {
        out.enforcing_success_rate = wire::number(NEVER);
        return;
    };
    out.success_rate_request_volume = detector.request_volume.and_then(wire::number);
    out.success_rate_minimum_hosts = detector.minimum_hosts.and_then(wire::number);
    out.success_rate_stdev_factor = detector.factor.and_then(thousandths);
    out.enforcing_success_rate = wire::number(ALWAYS);
    out.enforcing_local_origin_success_rate = wire::number(ALWAYS);
}

fn failure(detector: Option<Failure>, out: &mut OutlierDetection) {
    let Some(detector) = detector else {
        out.enforcing_failure_percentage = wire::number(NEVER);
        return;
    };
    out.failure_percentage_request_volume = detector.request_volume.and_then(wire::number);
    out.failure_percentage_minimum_hosts = detector.minimum_hosts.and_then(wire::number);
    out.failure_percentage_threshold = detector.threshold.and_then(percent);
    out.enforcing_failure_percentage = wire::number(ALWAYS);
    out.enforcing_failure_percentage_local_origin = wire::number(ALWAYS);
}

/// Envoy refuses more than all of it.
fn percent(value: u32) -> Option<UInt32Value> {
    wire::number(value.min(100))
}

/// The factor as Envoy has it, truncated; none for one that is no number of thousandths, so that Envoy takes its own.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "in the range of 32 bits"
)]
fn thousandths(factor: f64) -> Option<UInt32Value> {
    let thousandths = factor * 1_000.0;
    if !(0.0..=f64::from(u32::MAX)).contains(&thousandths) {
        return None;
    }
    wire::number(thousandths as u32)
}

#[cfg(test)]
mod tests;
