//! TrafficTrace: collectors in the test get spans.

use torii_local::wait_until;

use super::backend::Backend;
use super::stage::Stage;
use crate::DEADLINE;

pub(super) async fn spans_arrive_at_the_collector(stage: &Stage) {
    let zipkin = stage.backend(9411).await;
    let datadog = stage.backend(8126).await;
    let (at_zipkin, address) = (
        format!("http://{}", zipkin.address),
        stage.address().to_string(),
    );
    let places = [
        ("http://127.0.0.1:9411", at_zipkin.as_str()),
        ("address: 127.0.0.1", &format!("address: {address}")),
    ];
    stage.apply_changed("traffic-trace", &places).await;
    gets(stage, &zipkin, "POST /api/v2/spans").await;
    assert_eq!(datadog.asked(), [""; 0]);

    let mut to_datadog = places.to_vec();
    to_datadog.push(("conf:\n  backend: zipkin", "conf:\n  backend: datadog"));
    stage.apply_changed("traffic-trace", &to_datadog).await;
    gets(stage, &datadog, "/traces").await;
    stage.delete("traffictrace", "edge").await;
}

/// Sends requests until a collector was told of some.
async fn gets(stage: &Stage, collector: &Backend, what: &str) {
    wait_until(what, DEADLINE, || async {
        stage.ask("/").await;
        let asked = collector.asked();
        asked
            .iter()
            .any(|one| one.contains(what))
            .then_some(())
            .ok_or_else(|| format!("{asked:?}"))
    })
    .await
    .unwrap();
}
