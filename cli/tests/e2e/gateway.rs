//! Gateway lifecycle: serving, updating and deleting routes, and reporting errors.

use torii_api_types::status::ProxyState;
use torii_local::kuma::{gateway, route_with_header};
use torii_local::{LocalDeployment, wait_until};

use crate::{DEADLINE, wait_for_change_header, with_mesh_gateway};

/// A listener on the zone's REST API port, which Envoy cannot bind.
const CONFLICTING_LISTENER: &str = "
    - port: 5682
      protocol: HTTP
      tags:
        port: taken
";

const UNKNOWN_SERVICE_ROUTE: &str = "
type: MeshGatewayRoute
mesh: default
name: to-unknown
selectors:
  - match:
      kuma.io/service: edge-gateway
conf:
  http:
    rules:
      - matches:
          - path:
              match: EXACT
              value: /unknown
        backends:
          - destination:
              kuma.io/service: no-such-service
";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn route_is_served_updated_and_deleted() {
    let options = with_mesh_gateway();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let response = deployment.request("east", "/").await.unwrap();
    assert_eq!(
        (response.status.as_u16(), response.body.as_str()),
        (200, "east")
    );

    deployment
        .apply_and_wait(&route_with_header("x-change", "one"))
        .await
        .unwrap();
    let response = deployment.request("east", "/").await.unwrap();
    assert_eq!(
        response.header("x-change"),
        "one",
        "the change must be served when --wait returns"
    );

    deployment
        .torii(&["delete", "meshgatewayroute", "edge-gateway-route"], "")
        .await
        .unwrap();
    wait_until("the route returns 404", DEADLINE, || async {
        let response = deployment.request("east", "/").await?;
        (response.status.as_u16() == 404)
            .then_some(())
            .ok_or_else(|| format!("{}", response.status))
    })
    .await
    .unwrap();

    deployment
        .torii(&["delete", "meshgateway", "edge-gateway"], "")
        .await
        .unwrap();
    wait_until("the listener is closed", DEADLINE, || async {
        match deployment.request("east", "/").await {
            Err(_) => Ok(()),
            Ok(response) => Err(format!("{}", response.status)),
        }
    })
    .await
    .unwrap();
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn unknown_service_returns_503_and_is_reported_in_status() {
    let options = with_mesh_gateway();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let apply = ["apply", "-f", "-", "--wait=2s"];
    let applied = deployment.torii(&apply, UNKNOWN_SERVICE_ROUTE).await;
    crate::wait_status::expect_exit_code(3, applied);
    deployment.wait_for_proxies().await.unwrap();
    assert_eq!(
        deployment
            .request("east", "/unknown")
            .await
            .unwrap()
            .status
            .as_u16(),
        503
    );
    assert_eq!(
        deployment
            .request("east", "/")
            .await
            .unwrap()
            .status
            .as_u16(),
        200,
        "other routes must still be served"
    );
    wait_until(
        "status reports the route and the service",
        DEADLINE,
        || async {
            let status = deployment
                .status()
                .await
                .map_err(|error| error.to_string())?;
            let problems: Vec<_> = status
                .zones
                .into_iter()
                .flat_map(|zone| zone.problems)
                .collect();
            problems
                .iter()
                .any(|problem| {
                    problem.title().contains("to-unknown")
                        && problem.reason.contains("no-such-service")
                })
                .then_some(())
                .ok_or_else(|| format!("{problems:?}"))
        },
    )
    .await
    .unwrap();
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn envoy_nack_is_reported_and_other_updates_still_apply() {
    let options = with_mesh_gateway();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let conflicting = format!("{}{}", gateway().trim_end(), CONFLICTING_LISTENER);
    let error = deployment
        .torii(&["apply", "-f", "-", "--wait=30s"], &conflicting)
        .await
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("Address already in use") || error.contains("cannot bind"),
        "{error}"
    );

    assert_eq!(
        deployment
            .request("east", "/")
            .await
            .unwrap()
            .status
            .as_u16(),
        200,
        "the valid listener must keep serving"
    );
    deployment
        .apply(&route_with_header("x-change", "after"))
        .await
        .unwrap();
    wait_for_change_header(&deployment, "a route change is still served", "after").await;
    // The proxy is pending until its ACK of the route is reported.
    wait_until("status still reports the NACK", DEADLINE, || async {
        let status = deployment.status().await.unwrap();
        let proxies: Vec<_> = status.zones.iter().flat_map(|zone| &zone.proxies).collect();
        proxies
            .iter()
            .any(|proxy| proxy.state == ProxyState::Rejected && !proxy.rejections.is_empty())
            .then_some(())
            .ok_or_else(|| format!("{proxies:?}"))
    })
    .await
    .unwrap();

    deployment.apply_and_wait(&gateway()).await.unwrap();
    let status = deployment.status().await.unwrap();
    assert!(
        status
            .zones
            .iter()
            .flat_map(|zone| &zone.proxies)
            .all(|proxy| proxy.state == ProxyState::Acknowledged),
        "{status:?}"
    );
    deployment.stop().await;
}
