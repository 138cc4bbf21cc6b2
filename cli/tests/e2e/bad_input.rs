//! The CLI rejects invalid input with the resource, field and reason, and stores none of it.

use http::{StatusCode, Version};
use torii_local::LocalDeployment;

use crate::wait_status::expect_exit_code;
use crate::without_envoy;

fn gateway_with(listener: &str) -> String {
    format!(
        "type: MeshGateway\nmesh: default\nname: bad\nselectors:\n- match:\n    kuma.io/service: x\nconf:\n  listeners:\n  - {listener}\n"
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_input_is_rejected_atomically_with_field_path() {
    let deployment = LocalDeployment::start(without_envoy().nodes(1).zones(&[]))
        .await
        .unwrap();
    let before = deployment.status().await.unwrap().revision;
    let long = "n".repeat(254);
    let rows = [
        ("malformed YAML", "type: Mesh\nname: [\n".to_owned(), vec!["line"]),
        ("unknown kind", "type: MeshGatewey\nmesh: default\nname: a\n".to_owned(), vec!["MeshGatewey"]),
        (
            "unknown field",
            gateway_with("{port: 8080, protocol: HTTP, hostnam: a.b}"),
            vec!["conf.listeners[0].hostnam"],
        ),
        (
            "missing service tag",
            "type: MeshGateway\nmesh: default\nname: bad\nselectors:\n- match:\n    a: b\nconf:\n  listeners:\n  - {port: 1, protocol: HTTP}\n"
                .to_owned(),
            vec!["selectors[0].match", "kuma.io/service"],
        ),
        ("wrong port", gateway_with("{port: 70000, protocol: HTTP}"), vec!["conf.listeners[0].port"]),
        (
            "name too long",
            format!("type: MeshGateway\nmesh: default\nname: {long}\nselectors:\n- match:\n    kuma.io/service: x\nconf:\n  listeners:\n  - {{port: 1, protocol: HTTP}}\n"),
            vec!["name"],
        ),
        (
            "one invalid document among valid ones",
            format!("{}---\n{}", gateway_with("{port: 1, protocol: HTTP}"), gateway_with("{port: 0, protocol: HTTP}").replace("name: bad", "name: worse")),
            vec!["worse", "conf.listeners[0].port"],
        ),
    ];
    for (case, document, fragments) in rows {
        let error = deployment.apply(&document).await.unwrap_err().to_string();
        for fragment in fragments {
            assert!(
                error.contains(fragment),
                "{case}: {fragment:?} not found in\n{error}"
            );
        }
    }
    assert_eq!(
        deployment.status().await.unwrap().revision,
        before,
        "nothing must be stored"
    );
    deployment.stop().await;
}

/// Covers the only exit code in decision 008 that does not depend on propagation status: nothing
/// was stored.
#[tokio::test(flavor = "multi_thread")]
async fn failed_write_exits_with_1_despite_wait() {
    let deployment = LocalDeployment::start(without_envoy().nodes(1).zones(&[]))
        .await
        .unwrap();
    let before = deployment.status().await.unwrap().revision;
    let apply = ["apply", "-f", "-", "--wait=30s"];
    let invalid = gateway_with("{port: 0, protocol: HTTP}");
    let output = expect_exit_code(1, deployment.torii(&apply, &invalid).await);
    assert!(output.contains("conf.listeners[0].port"), "{output}");
    assert_eq!(deployment.status().await.unwrap().revision, before);

    deployment.global(0).unwrap().stop().await;
    let valid = gateway_with("{port: 1, protocol: HTTP}");
    expect_exit_code(1, deployment.torii(&apply, &valid).await);
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn large_upload_without_a_valid_token_gets_its_401() {
    let deployment = LocalDeployment::start(without_envoy().nodes(1).zones(&[]))
        .await
        .unwrap();
    let layout = deployment.layout();
    let ca = std::fs::read_to_string(layout.global_ca()).unwrap();
    let url = format!("https://{}:5682/torii/resources", layout.node_address(0));
    let body = bytes::Bytes::from(vec![b'#'; 12 << 20]);
    for (protocol, version) in [("http/1.1", Version::HTTP_11), ("h2", Version::HTTP_2)] {
        for token in [None, Some("invalid")] {
            let mut tls = torii_client::tls_config(&ca).unwrap();
            tls.alpn_protocols = vec![protocol.into()];
            let client = reqwest::Client::builder().tls_backend_preconfigured(tls);
            let mut request = client.no_proxy().build().unwrap().put(&url);
            if let Some(token) = token {
                request = request.bearer_auth(token);
            }
            let response = request.body(body.clone()).send().await.unwrap();
            assert_eq!(
                (response.status(), response.version()),
                (StatusCode::UNAUTHORIZED, version)
            );
            assert!(response.text().await.unwrap().contains("token"));
        }
    }
    deployment.stop().await;
}
