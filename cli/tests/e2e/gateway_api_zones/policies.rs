//! Policies in the namespace of a global Gateway that only the zone `east` serves.

use torii_local::{LocalDeployment, wait_until};

use super::{get, route};
use crate::DEADLINE;

fn policy(kind: &str, name: &str, target: &str, conf: &str) -> String {
    format!(
        "\
apiVersion: kuma.io/v1alpha1
kind: {kind}
metadata: {{name: {name}, namespace: kuma-demo}}
spec:
  targetRef: {{kind: {target}}}
  to: [{{targetRef: {{kind: Mesh}}, default: {{{conf}}}}}]
"
    )
}

/// Leaves a route `/limited` whose rate limit is used up.
pub(super) async fn apply_and_check(deployment: &LocalDeployment) {
    // First, because a patch of listeners changes the route tables, which refills the limit.
    check_unmatched_patch(deployment).await;
    let timeout = "http: {requestTimeout: 77s}";
    let limit = "local: {http: {requestRate: {num: 1, interval: 1h}}}";
    let documents = [
        route("limited", "{name: edge}", "demo-app"),
        policy(
            "MeshTimeout",
            "slow",
            "Gateway, name: edge, sectionName: http",
            timeout,
        ),
        policy("MeshTimeout", "typo", "Gateway, name: egde", timeout),
        policy("MeshRateLimit", "once", "HTTPRoute, name: limited", limit),
    ];
    let arguments = ["apply", "-f", "-", "--wait=100s"];
    deployment
        .torii(&arguments, &documents.join("---\n"))
        .await
        .unwrap();
    for (path, expected) in [("/limited", "east"), ("/limited", "429"), ("/shop", "east")] {
        assert_eq!(get(deployment, "east", path).await, expected, "{path}");
    }

    for command in [
        "explain http://example.com:8081/limited --zone east",
        "inspect proxy default/edge-east --type policies",
    ] {
        let arguments: Vec<_> = command.split(' ').collect();
        let output = deployment.torii(&arguments, "").await.unwrap();
        let names = ["slow.kuma-demo", "once.kuma-demo"];
        assert!(names.iter().all(|name| output.contains(name)), "{output}");
    }

    // The other references match nothing in `west`, which is no mistake.
    wait_until(
        "only the misspelled reference is reported",
        DEADLINE,
        || async {
            let status = deployment.torii(&["status"], "").await.unwrap();
            let mut reports = status
                .lines()
                .filter(|line| line.contains("matches nothing"));
            let is_expected =
                reports.clone().count() > 0 && reports.all(|line| line.contains("typo"));
            is_expected.then_some(()).ok_or(status)
        },
    )
    .await
    .unwrap();
}

/// A patch for the whole mesh is reported although `west`, which has no gateway, cannot try it.
async fn check_unmatched_patch(deployment: &LocalDeployment) {
    let patch = "{type: MeshProxyPatch, mesh: default, name: login, spec: {targetRef: {kind: Mesh, proxyTypes: [Gateway]}, \
        default: {appendModifications: [{cluster: {operation: Add, value: 'name: extra'}}, \
        {listener: {operation: Remove, match: {name: missing}}}]}}}";
    deployment.apply(patch).await.unwrap();
    let reported = wait_until("the modification is reported", DEADLINE, || async {
        let status = deployment.torii(&["status"], "").await.unwrap();
        let is_reported = |index| status.contains(&format!("appendModifications[{index}]"));
        let is_expected = !is_reported(0) && is_reported(1);
        is_expected.then_some(()).ok_or(status)
    });
    reported.await.unwrap();
    let delete = ["delete", "meshproxypatch", "login"];
    deployment.torii(&delete, "").await.unwrap();
}
