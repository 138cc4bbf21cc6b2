//! The differences in how requests move between endpoints and zones. They apply after those
//! of the parent module.

use serde_json::{Value, json};

use super::Difference;

pub(crate) const FAILOVER: &[Difference] = &[
    Difference {
        case: "",
        path: "routes/*",
        required_field: "name",
        field: "responseHeadersToRemove",
        kuma: "",
        torii: r#"["x-torii-unsent"]"#,
        reason: "defaults: the header of a sidecar whose application is down",
    },
    Difference {
        case: "",
        path: "routes/*/virtualHosts/*/routes/*/route/retryPolicy",
        required_field: "retryOn",
        field: "retryOn",
        kuma: r#""connect-failure,refused-stream""#,
        torii: r#""connect-failure,refused-stream,retriable-headers""#,
        reason: "defaults: retries when the application behind a sidecar is down",
    },
    Difference {
        case: "",
        path: "routes/*/virtualHosts/*/routes/*/route/retryPolicy",
        required_field: "retryOn",
        field: "retriableHeaders",
        kuma: "",
        torii: r#"[{"name": "x-torii-unsent", "presentMatch": true}]"#,
        reason: "defaults: the response of a sidecar whose application is down",
    },
    Difference {
        case: "/retry-policy",
        path: "routes/*/virtualHosts/*/routes/*/route/retryPolicy",
        required_field: "retryOn",
        field: "retriableHeaders",
        kuma: "",
        torii: "",
        reason: "this policy does not list connect_failure",
    },
    Difference {
        case: "",
        path: "routes/*/virtualHosts/*/routes/*/route/retryPolicy",
        required_field: "retryOn",
        field: "retryPriority",
        kuma: "",
        torii: r#"{"name": "envoy.retry_priorities.previous_priorities", "typedConfig": {"@type": "type.googleapis.com/envoy.extensions.retry.priority.previous_priorities.v3.PreviousPrioritiesConfig", "updateFrequency": 2}}"#,
        reason: "defaults: retries move to other zones",
    },
    Difference {
        case: "/26-gateway-route",
        path: "clusters/*/typedExtensionProtocolOptions/*/commonHttpProtocolOptions",
        required_field: "idleTimeout",
        field: "maxConnectionDuration",
        kuma: "",
        torii: r#""30s""#,
        reason: "defaults: HTTP connections between proxies in an mTLS mesh",
    },
];

/// Makes the default outlier detection of HTTP clusters in the mesh count the header.
pub(crate) fn eject_on_unsent_requests(expected: &mut Value) {
    for cluster in expected["clusters"].as_object_mut().unwrap().values_mut() {
        let options =
            "/typedExtensionProtocolOptions/envoy.extensions.upstreams.http.v3.HttpProtocolOptions";
        if cluster["type"] == "EDS"
            && cluster["outlierDetection"]["maxEjectionTime"] == "30s"
            && let Some(options) = cluster.pointer_mut(options)
        {
            let headers = json!({"headers": [{"name": "x-torii-unsent", "presentMatch": true}]});
            options["outlierDetection"] =
                json!({"errorMatcher": {"httpResponseHeadersMatch": headers}});
            cluster["outlierDetection"]["consecutive5xx"] = json!(3);
            cluster["outlierDetection"]["enforcingConsecutive5xx"] = json!(100);
        }
    }
}
