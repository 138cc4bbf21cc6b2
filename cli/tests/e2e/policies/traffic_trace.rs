//! TrafficTrace: spans are sent to fake Zipkin and Datadog collectors.

use torii_local::wait_until;

use super::backend::Backend;
use super::fixture::PolicyFixture;
use crate::DEADLINE;

pub(super) async fn spans_reach_selected_collector(fixture: &PolicyFixture) {
    let zipkin = fixture.start_backend(9411).await;
    let datadog = fixture.start_backend(8126).await;
    let zipkin_url = format!("http://{}", zipkin.address);
    let address = fixture.address().to_string();
    let replacements = [
        ("http://127.0.0.1:9411", zipkin_url.as_str()),
        ("address: 127.0.0.1", &format!("address: {address}")),
    ];
    fixture.apply_modified("traffic-trace", &replacements).await;
    wait_for_spans(fixture, &zipkin, "POST /api/v2/spans").await;
    assert_eq!(datadog.requests(), [""; 0]);

    let mut to_datadog = replacements.to_vec();
    to_datadog.push(("conf:\n  backend: zipkin", "conf:\n  backend: datadog"));
    fixture.apply_modified("traffic-trace", &to_datadog).await;
    wait_for_spans(fixture, &datadog, "/traces").await;
    fixture.delete("traffictrace", "edge").await;
}

/// Sends requests through the gateway until the collector receives a request that contains
/// `expected`.
async fn wait_for_spans(fixture: &PolicyFixture, collector: &Backend, expected: &str) {
    wait_until(expected, DEADLINE, || async {
        fixture.get("/").await;
        let requests = collector.requests();
        requests
            .iter()
            .any(|request| request.contains(expected))
            .then_some(())
            .ok_or_else(|| format!("{requests:?}"))
    })
    .await
    .unwrap();
}
