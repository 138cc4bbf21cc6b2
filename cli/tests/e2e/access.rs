//! Every port rejects requests that have no token or a token issued to another client.

use std::net::SocketAddr;
use std::sync::Arc;

use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint};
use tonic::{Code, Request, Status};
use torii_local::{LocalDeployment, wait_until};
use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryRequest;
use torii_proto::envoy::service::discovery::v3::aggregated_discovery_service_client::AggregatedDiscoveryServiceClient;
use torii_proto::kuma::mesh::v1alpha1::sync::client::KDSSyncServiceClient;

use crate::{DEADLINE, binary, without_envoy};

pub(crate) async fn channel(address: SocketAddr, ca: &std::path::Path) -> Channel {
    let tls = ClientTlsConfig::new()
        .ca_certificate(Certificate::from_pem(std::fs::read(ca).unwrap()))
        .domain_name(address.ip().to_string());
    Endpoint::from_shared(format!("https://{address}"))
        .unwrap()
        .tls_config(tls)
        .unwrap()
        .connect()
        .await
        .unwrap()
}

pub(crate) fn request_with_headers<T>(
    message: T,
    zone: Option<&str>,
    token: Option<&str>,
) -> Request<T> {
    let mut request = Request::new(message);
    let metadata = request.metadata_mut();
    if let Some(zone) = zone {
        metadata.insert("client-id", zone.parse().unwrap());
    }
    if let Some(token) = token {
        metadata.insert("authorization", token.trim().parse().unwrap());
    }
    request
}

#[tokio::test(flavor = "multi_thread")]
async fn kds_rejects_missing_token_and_token_of_other_zone() {
    let deployment = LocalDeployment::start(without_envoy().nodes(1).zones(&[]))
        .await
        .unwrap();
    let address = SocketAddr::from((deployment.layout().node_address(0), 5685));
    let channel = channel(address, &deployment.layout().global_ca()).await;
    let west = deployment
        .torii(&["generate", "zone-token", "--zone", "west"], "")
        .await
        .unwrap();
    let connect = |zone, token| {
        let mut client = KDSSyncServiceClient::new(channel.clone());
        let request = request_with_headers(
            tokio_stream::pending::<DeltaDiscoveryRequest>(),
            zone,
            token,
        );
        async move { client.global_to_zone_sync(request).await.map(drop) }
    };
    let code = |result: Result<(), Status>| result.err().map(|status| status.code());
    assert_eq!(code(connect(Some("west"), Some(&west)).await), None);
    assert_eq!(
        code(connect(Some("east"), None).await),
        Some(Code::Unauthenticated)
    );
    assert_eq!(
        code(connect(Some("east"), Some(&west)).await),
        Some(Code::PermissionDenied)
    );
    assert_eq!(
        code(connect(None, Some(&west)).await),
        Some(Code::InvalidArgument)
    );
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ads_rejects_missing_token_and_token_of_other_proxy() {
    let deployment = LocalDeployment::start(without_envoy().nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let address = SocketAddr::from((deployment.layout().zone_address(0), 5678));
    let channel = channel(address, &deployment.layout().zone_ca("east")).await;
    let token = |name: &'static str| {
        let deployment = &deployment;
        async move {
            deployment
                .torii(&["generate", "dataplane-token", "--name", name], "")
                .await
                .unwrap()
        }
    };
    // The demo application is a Dataplane in this zone.
    let own_token = token("app-east").await;
    let other_token = token("other-proxy").await;
    let connect = |token: Option<String>| {
        let mut client = AggregatedDiscoveryServiceClient::new(channel.clone());
        let first = DeltaDiscoveryRequest {
            node: Some(Node {
                id: "default.app-east".to_owned(),
                ..Node::default()
            }),
            type_url: "type.googleapis.com/envoy.config.cluster.v3.Cluster".to_owned(),
            ..DeltaDiscoveryRequest::default()
        };
        let stream =
            tokio_stream::StreamExt::chain(tokio_stream::once(first), tokio_stream::pending());
        let request = request_with_headers(stream, None, token.as_deref());
        async move {
            let mut responses = client
                .delta_aggregated_resources(request)
                .await?
                .into_inner();
            // An accepted stream gets no response while there is nothing to send, so a timeout
            // means success.
            match tokio::time::timeout(std::time::Duration::from_secs(3), responses.message()).await
            {
                Ok(Err(status)) => Err(status),
                _ => Ok(()),
            }
        }
    };
    let code = |result: Result<(), Status>| result.err().map(|status| status.code());
    assert_eq!(code(connect(Some(own_token)).await), None);
    assert_eq!(code(connect(None).await), Some(Code::Unauthenticated));
    assert_eq!(
        code(connect(Some(other_token)).await),
        Some(Code::Unauthenticated).or(Some(Code::PermissionDenied))
    );
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rest_rejects_invalid_token_on_global_and_zone() {
    let deployment = LocalDeployment::start(without_envoy().nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let deployment = Arc::new(deployment);
    let endpoints = [
        (
            deployment.layout().node_address(0),
            deployment.layout().global_ca(),
        ),
        (
            deployment.layout().zone_address(0),
            deployment.layout().zone_ca("east"),
        ),
    ];
    for (address, ca) in endpoints {
        let url = format!("https://{address}:5682");
        let ca = ca.display().to_string();
        for arguments in [
            vec!["get", "meshes"],
            vec!["status"],
            vec!["generate", "user-token", "--name", "x", "--valid-for", "1h"],
        ] {
            let mut full_arguments = arguments.clone();
            full_arguments.extend([
                "--config-file",
                "/nonexistent",
                "--address",
                &url,
                "--ca-file",
                &ca,
                "--token",
                "nonsense",
            ]);
            let error = deployment
                .torii(&full_arguments, "")
                .await
                .unwrap_err()
                .to_string();
            assert!(
                error.contains("401") || error.to_lowercase().contains("token"),
                "{arguments:?}: {error}"
            );
        }
    }
    wait_until(
        "the global control plane still responds",
        DEADLINE,
        || async {
            deployment
                .status()
                .await
                .map(drop)
                .map_err(|error| error.to_string())
        },
    )
    .await
    .unwrap();
    Arc::into_inner(deployment).unwrap().stop().await;
}

#[test]
fn context_flag_overrides_address_environment_variable() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let context = "contexts:\n  here:\n    address: http://127.0.0.1:2\n";
    std::fs::write(file.path(), context).unwrap();
    let stderr_of = |arguments: &[&str]| {
        let mut torii = std::process::Command::new(binary());
        torii.args(["get", "meshes"]).args(arguments);
        torii.env("TORII_CONFIG", file.path());
        torii.env("TORII_ADDRESS", "http://127.0.0.1:3");
        String::from_utf8(torii.output().unwrap().stderr).unwrap()
    };
    let with_context = stderr_of(&["--context", "here"]);
    let without_context = stderr_of(&[]);
    assert!(
        with_context.contains("http://127.0.0.1:2"),
        "{with_context}"
    );
    assert!(
        without_context.contains("http://127.0.0.1:3"),
        "{without_context}"
    );
}
