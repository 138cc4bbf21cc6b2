//! Listener examples: HTTPS, TLS, TCP and connection limits.

use std::net::SocketAddr;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use torii_local::{LocalDeployment, wait_until};

use super::runner::ExampleRunner;
use super::{start_deployment, stop_deployment};
use crate::DEADLINE;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, curl, openssl"]
async fn listener_examples_match_readmes() {
    let (deployment, mut runner) = start_deployment().await;
    for example in ["https", "tls-passthrough", "tls-terminate", "tcp"] {
        runner.run_example(example).await;
    }
    check_connection_limit(&deployment, &mut runner).await;
    runner.run_example("behind-a-load-balancer").await;
    runner.run_example("external-service").await;
    // Must run last, because a later `--wait` could still report the failures that this check
    // causes.
    check_external_service_verifies_ca(&deployment, &runner).await;
    stop_deployment(deployment, runner).await;
}

/// Requires the "external-service" example to be applied.
async fn check_external_service_verifies_ca(deployment: &LocalDeployment, runner: &ExampleRunner) {
    let gateway = format!("{}:8080", deployment.layout().zone_address(0));
    let status_of = async |path: &str| {
        let curl = format!("curl -s -o /dev/null -w '%{{http_code}}' http://{gateway}/{path}");
        runner.run(&curl).await
    };
    // Failures from before the change can still be reported during the wait. `--wait` then reports
    // the partner as unreachable and exits with 3.
    let trust = async |file: &str| {
        let secret = "{type: Secret, mesh: default, name: partner-ca, data: $(base64 -w0 ";
        let apply = format!("echo \"{secret}{file})}}\" | torii apply -f - --wait || test $? = 3");
        runner.run(&apply).await;
    };
    runner
        .run("sh deploy/examples/certificate.sh other partner.example.com rsa > /dev/null")
        .await;
    for file in ["other.crt", "partner.key"] {
        trust(file).await;
        assert_eq!(status_of("secure/partner").await, "503", "{file}");
        assert_eq!(status_of("plain").await, "200", "{file}");
    }
    let status = runner.run("torii status").await;
    assert!(
        status.contains("ExternalService default/partner: networking.tls.caCert"),
        "{status}"
    );
    trust("partner.crt").await;
    assert_eq!(status_of("secure/partner").await, "200");
}

async fn check_connection_limit(deployment: &LocalDeployment, runner: &mut ExampleRunner) {
    runner.run_example("connection-limit").await;
    let gateway = SocketAddr::from((deployment.layout().zone_address(0), 8082));
    // The example's request has finished, but Envoy may still count its connection.
    let mut first = wait_until("the first connection is accepted", DEADLINE, || {
        connect(gateway)
    })
    .await
    .unwrap();
    let second = wait_until("the second connection is accepted", DEADLINE, || {
        connect(gateway)
    })
    .await
    .unwrap();
    assert!(
        connect(gateway).await.is_err(),
        "the third connection must be closed"
    );
    drop(second);
    let third = wait_until(
        "a new connection is accepted after one is closed",
        DEADLINE,
        || connect(gateway),
    )
    .await
    .unwrap();
    drop(third);
    request(&mut first).await.unwrap();
}

/// Opens a connection and completes one request on it.
async fn connect(gateway: SocketAddr) -> Result<TcpStream, String> {
    let mut stream = TcpStream::connect(gateway)
        .await
        .map_err(|error| error.to_string())?;
    request(&mut stream).await?;
    Ok(stream)
}

async fn request(stream: &mut TcpStream) -> Result<(), String> {
    let exchange = async {
        stream
            .write_all(b"HEAD / HTTP/1.1\r\nhost: a.example.com\r\n\r\n")
            .await?;
        let mut response = Vec::new();
        while !response.ends_with(b"\r\n\r\n") {
            response.push(stream.read_u8().await?);
        }
        std::io::Result::Ok(response)
    };
    let response = exchange.await.map_err(|error| error.to_string())?;
    let response = String::from_utf8_lossy(&response);
    response
        .starts_with("HTTP/1.1 200")
        .then_some(())
        .ok_or_else(|| response.into_owned())
}
