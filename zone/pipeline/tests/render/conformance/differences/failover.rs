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

/// Makes the virtual hosts whose routes have the default retry conditions also retry safe methods.
pub(crate) fn retry_safe_methods(expected: &mut Value) {
    for host in expected["routes"]
        .as_object_mut()
        .unwrap()
        .values_mut()
        .flat_map(|config| config["virtualHosts"].as_array_mut().unwrap())
    {
        let mut routes = host["routes"].as_array().unwrap().iter();
        let default = "connect-failure,refused-stream,retriable-headers";
        if routes.any(|route| route["route"]["retryPolicy"]["retryOn"] == default) {
            let cluster = |method| {
                let headers = json!([{"name": ":method", "stringMatch": {"exact": method}}]);
                json!({"name": "gateway-error", "headers": headers})
            };
            host["virtualClusters"] = json!(["GET", "HEAD", "OPTIONS"].map(cluster));
            let header = json!({"key": "x-envoy-retry-on", "value": "%VIRTUAL_CLUSTER_NAME%"});
            host["requestHeadersToAdd"] =
                json!([{"appendAction": "ADD_IF_ABSENT", "header": header}]);
        }
    }
}
