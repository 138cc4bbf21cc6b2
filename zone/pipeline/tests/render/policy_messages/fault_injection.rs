//! Tests for the tables in policies §4.3.

use serde_json::{Value, json};

use torii_proto::kuma::mesh::v1alpha1::FaultInjection;
use torii_resource::kinds;
use torii_translate::policy::fault_injection::legacy::translate;

use crate::policy_messages::{json as message, policy, with_spec};
use torii_render::filters::fault_injection::{config, filter};

fn rendered(conf: &str) -> Result<Option<Value>, String> {
    let faults =
        translate(&policy::<kinds::FaultInjection>(conf)).map_err(|error| error.to_string())?;
    Ok(faults.map(|faults| message(&config(&faults))))
}

#[test]
fn route_has_all_faults_and_no_header_matcher() {
    assert_eq!(
        rendered(
            "{delay: {percentage: 50, value: 5s}, abort: {percentage: 0.5, httpStatus: 503}, \
             responseBandwidth: {percentage: 12.345, limit: 50 mbps}}"
        )
        .unwrap()
        .unwrap(),
        json!({
            "delay": { "fixedDelay": "5s", "percentage": { "numerator": 50 } },
            "abort": {
                "httpStatus": 503,
                "percentage": { "numerator": 50, "denominator": "TEN_THOUSAND" },
            },
            "responseRateLimit": {
                "fixedLimit": { "limitKbps": "50000" },
                "percentage": { "numerator": 123_450, "denominator": "MILLION" },
            },
        })
    );
}

#[test]
fn bandwidth_units_are_powers_of_1000() {
    for (limit, kbps) in [
        ("7 kbps", "7"),
        ("7mbps", "7000"),
        ("7 gbps", "7000000"),
        // Would overflow in Envoy, so it is clamped.
        ("18446744073709551615kbps", "4294967295"),
    ] {
        let conf = format!("{{responseBandwidth: {{percentage: 1, limit: {limit}}}}}");
        assert_eq!(
            rendered(&conf).unwrap().unwrap()["responseRateLimit"]["fixedLimit"]["limitKbps"],
            kbps,
            "{limit}"
        );
    }
}

#[test]
fn faults_with_zero_probability_are_omitted() {
    assert_eq!(
        rendered(
            "{delay: {percentage: 0, value: 5s}, abort: {percentage: -1, httpStatus: 503}, \
             responseBandwidth: {limit: 1 kbps}}"
        ),
        Ok(None)
    );
    assert_eq!(rendered("{}"), Ok(None));
    assert_eq!(translate(&with_spec(FaultInjection::default())), Ok(None));
}

#[test]
fn invalid_fault_is_reported_and_disables_all_faults() {
    for (fault, field) in [
        ("delay: {percentage: 1}", "conf.delay.value: "),
        ("delay: {percentage: 1, value: 0s}", "conf.delay.value: "),
        ("delay: {percentage: 1, value: -1s}", "conf.delay.value: "),
        ("abort: {percentage: 1}", "conf.abort.httpStatus: "),
        (
            "abort: {percentage: 1, httpStatus: 199}",
            "conf.abort.httpStatus: ",
        ),
        (
            "abort: {percentage: 1, httpStatus: 600}",
            "conf.abort.httpStatus: ",
        ),
        (
            "responseBandwidth: {percentage: 1}",
            "conf.responseBandwidth.limit: ",
        ),
        (
            "responseBandwidth: {percentage: 1, limit: 0 kbps}",
            "conf.responseBandwidth.limit: ",
        ),
        (
            "responseBandwidth: {percentage: 1, limit: about 5 mbps}",
            "conf.responseBandwidth.limit: ",
        ),
    ] {
        let other = if fault.starts_with("abort") {
            "delay: {percentage: 1, value: 1s}"
        } else {
            "abort: {percentage: 1, httpStatus: 200}"
        };
        let conf = format!("{{{fault}, {other}}}");
        let reason = rendered(&conf).unwrap_err();
        assert!(reason.starts_with(field), "{fault}: {reason}");
    }
}

#[test]
fn filter_has_no_faults_by_default() {
    assert_eq!(
        message(&filter()),
        json!({
            "name": "envoy.filters.http.fault",
            "disabled": true,
            "typedConfig": { "@type": "type.googleapis.com/envoy.extensions.filters.http.fault.v3.HTTPFault" },
        })
    );
}
