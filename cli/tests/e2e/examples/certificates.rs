//! Replaces certificates of the "https" example while connections are open, including with an
//! invalid one.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use torii_local::{LocalDeployment, wait_until};

use super::runner::ExampleRunner;
use super::tls::Connection;
use super::{start_deployment, stop_deployment};
use crate::DEADLINE;
use crate::wait_status::expect_exit_code;

const SHOP: &str = "shop.example.com";
const BLOG: &str = "blog.example.com";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, curl, openssl"]
async fn certificate_updates_do_not_disrupt_traffic() {
    let (deployment, mut runner) = start_deployment().await;
    runner.run_example("https").await;
    let gateway = SocketAddr::from((deployment.layout().zone_address(0), 8443));
    check_rotation_fails_no_requests(gateway, &runner).await;
    check_invalid_certificate_keeps_last_known_good(gateway, &deployment, &runner).await;
    check_inline_certificates(gateway, &deployment, &runner).await;
    stop_deployment(deployment, runner).await;
}

async fn check_rotation_fails_no_requests(gateway: SocketAddr, runner: &ExampleRunner) {
    let mut old = Connection::open(gateway, BLOG).await.unwrap();
    old.send_request().await.unwrap();
    let done = Arc::new(AtomicBool::new(false));
    let client = tokio::spawn({
        let done = done.clone();
        async move {
            let mut requests = 0;
            while !done.load(Ordering::Relaxed) {
                let mut connection = Connection::open(gateway, BLOG).await?;
                connection.send_request().await?;
                requests += 1;
            }
            Ok::<_, String>(requests)
        }
    });
    runner
        .run("sh deploy/examples/certificate.sh blog blog.example.com ecdsa | torii apply -f - --wait")
        .await;
    let mut new = Connection::open(gateway, BLOG).await.unwrap();
    assert_ne!(new.certificate(), old.certificate());
    old.send_request().await.unwrap();
    new.send_request().await.unwrap();
    done.store(true, Ordering::Relaxed);
    let requests = client.await.unwrap().unwrap();
    assert!(requests > 0, "no requests were sent during the rotation");
}

async fn check_invalid_certificate_keeps_last_known_good(
    gateway: SocketAddr,
    deployment: &LocalDeployment,
    runner: &ExampleRunner,
) {
    let last_known_good = Connection::open(gateway, BLOG).await.unwrap();
    // The PEM data is well formed, but the key belongs to another certificate.
    runner
        .run(
            "echo \"{type: Secret, mesh: default, name: blog, data: $(cat blog.crt shop-ecdsa.key | base64 -w0)}\" | torii \
             apply -f -",
        )
        .await;
    wait_until(
        "status reports the invalid certificate",
        DEADLINE,
        || async {
            let status = deployment
                .status()
                .await
                .map_err(|error| error.to_string())?;
            let problems = status.zones.iter().flat_map(|zone| &zone.problems);
            let is_reported = problems.clone().any(|problem| {
                problem.title() == "MeshGateway default/edge-gateway"
                    && problem.field == "conf.listeners[1].tls.certificates[0]"
                    && problem.reason.contains("last known good")
            });
            is_reported
                .then_some(())
                .ok_or_else(|| format!("{:?}", problems.collect::<Vec<_>>()))
        },
    )
    .await
    .unwrap();

    runner
        .run("sh deploy/examples/certificate.sh shop-ecdsa shop.example.com ecdsa | torii apply -f - --wait")
        .await;
    let file = runner.file("deploy/examples/https/gateway.yaml");
    let text = std::fs::read_to_string(file).unwrap();
    let changed = text.replace("value: /\n", "value: /new\n");
    assert_ne!(changed, text);
    // The written certificate of one listener is still not in effect.
    let stderr = expect_exit_code(3, deployment.apply_and_wait(&changed).await);
    assert!(stderr.contains("last known good"), "{stderr}");
    for host in [SHOP, BLOG] {
        let mut connection = Connection::open(gateway, host).await.unwrap();
        let error = connection.send_request().await.unwrap_err();
        assert!(
            error.contains("404"),
            "{host}: expected the new route to apply: {error}"
        );
        if host == BLOG {
            assert_eq!(connection.certificate(), last_known_good.certificate());
        }
    }
}

async fn check_inline_certificates(
    gateway: SocketAddr,
    deployment: &LocalDeployment,
    runner: &ExampleRunner,
) {
    let script = "sh deploy/examples/certificate.sh";
    runner
        .run(&format!("{script} bytes {BLOG} rsa > /dev/null && {script} text '*.example.com' ecdsa > /dev/null"))
        .await;
    let bytes = runner.run("cat bytes.key bytes.crt | base64 -w0").await;
    let text = runner.run("cat text.key text.crt").await;
    let file = runner.file("deploy/examples/https/gateway.yaml");
    let listeners = std::fs::read_to_string(file).unwrap();
    let changed = listeners
        .replace("secret: blog", &format!("inline: {bytes}"))
        .replace("secret: wildcard", &format!("inlineString: {text:?}"));
    deployment.apply_and_wait(&changed).await.unwrap();
    for (host, file) in [(BLOG, "bytes.crt"), ("any.example.com", "text.crt")] {
        let mut connection = Connection::open(gateway, host).await.unwrap();
        connection.send_request().await.unwrap();
        let expected = CertificateDer::from_pem_file(runner.file(file)).unwrap();
        assert_eq!(connection.certificate(), expected, "{host}");
    }
}
