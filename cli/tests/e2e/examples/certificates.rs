//! Certificates that change, and one that turns bad, under the connections of the example "https".

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use torii_local::{Playground, wait_until};

use super::reader::Reader;
use super::tls::Connection;
use super::{end, site};
use crate::DEADLINE;

const SHOP: &str = "shop.example.com";
const BLOG: &str = "blog.example.com";

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_changes_under_open_connections_and_a_bad_one_harms_nobody() {
    let Some((site, mut reader)) = site().await else {
        return;
    };
    reader.follow("https").await;
    let gateway = SocketAddr::from((site.layout().zone_address(0), 8443));
    new_connections_get_the_new_certificate_and_no_request_fails(gateway, &reader).await;
    a_bad_certificate_is_told_and_the_last_good_one_stays(gateway, &site, &reader).await;
    certificates_may_be_in_the_listener_itself(gateway, &site, &reader).await;
    end(site, reader).await;
}

async fn new_connections_get_the_new_certificate_and_no_request_fails(
    gateway: SocketAddr,
    reader: &Reader,
) {
    let mut old = Connection::open(gateway, BLOG).await.unwrap();
    old.ask().await.unwrap();
    let done = Arc::new(AtomicBool::new(false));
    let visitor = tokio::spawn({
        let done = done.clone();
        async move {
            let mut requests = 0;
            while !done.load(Ordering::Relaxed) {
                let mut connection = Connection::open(gateway, BLOG).await?;
                connection.ask().await?;
                requests += 1;
            }
            Ok::<_, String>(requests)
        }
    });
    reader
        .run("sh deploy/examples/certificate.sh blog blog.example.com ecdsa | torii apply -f - --wait")
        .await;
    let mut new = Connection::open(gateway, BLOG).await.unwrap();
    assert_ne!(new.certificate(), old.certificate());
    old.ask().await.unwrap();
    new.ask().await.unwrap();
    done.store(true, Ordering::Relaxed);
    let requests = visitor.await.unwrap().unwrap();
    assert!(requests > 0, "somebody asked meanwhile");
}

async fn a_bad_certificate_is_told_and_the_last_good_one_stays(
    gateway: SocketAddr,
    site: &Playground,
    reader: &Reader,
) {
    let good = Connection::open(gateway, BLOG).await.unwrap();
    // Whole in itself, but the key is of another certificate.
    reader
        .run(
            "echo \"{type: Secret, mesh: default, name: blog, data: $(cat blog.crt shop-ecdsa.key | base64 -w0)}\" | torii \
             apply -f -",
        )
        .await;
    wait_until("status names the certificate", DEADLINE, || async {
        let status = site.status().await.map_err(|error| error.to_string())?;
        let problems = status.zones.iter().flat_map(|zone| &zone.problems);
        let told = problems.clone().any(|problem| {
            problem.resource == "MeshGateway default/edge-gateway"
                && problem.field == "conf.listeners[1].tls.certificates[0]"
                && problem.reason.contains("last good one")
        });
        told.then_some(())
            .ok_or_else(|| format!("{:?}", problems.collect::<Vec<_>>()))
    })
    .await
    .unwrap();

    reader
        .run("sh deploy/examples/certificate.sh shop-ecdsa shop.example.com ecdsa | torii apply -f - --wait")
        .await;
    let file = reader.file("deploy/examples/https/gateway.yaml");
    let text = std::fs::read_to_string(file).unwrap();
    let changed = text.replace("value: /\n", "value: /new\n");
    assert_ne!(changed, text);
    site.apply_and_wait(&changed).await.unwrap();
    for host in [SHOP, BLOG] {
        let mut connection = Connection::open(gateway, host).await.unwrap();
        let answer = connection.ask().await.unwrap_err();
        assert!(answer.contains("404"), "{host}: the new route: {answer}");
        if host == BLOG {
            assert_eq!(connection.certificate(), good.certificate());
        }
    }
}

async fn certificates_may_be_in_the_listener_itself(
    gateway: SocketAddr,
    site: &Playground,
    reader: &Reader,
) {
    let script = "sh deploy/examples/certificate.sh";
    reader
        .run(&format!("{script} bytes {BLOG} rsa > /dev/null && {script} text '*.example.com' ecdsa > /dev/null"))
        .await;
    let bytes = reader.run("cat bytes.key bytes.crt | base64 -w0").await;
    let text = reader.run("cat text.key text.crt").await;
    let file = reader.file("deploy/examples/https/gateway.yaml");
    let listeners = std::fs::read_to_string(file).unwrap();
    let changed = listeners
        .replace("secret: blog", &format!("inline: {bytes}"))
        .replace("secret: wildcard", &format!("inlineString: {text:?}"));
    site.apply_and_wait(&changed).await.unwrap();
    for (host, file) in [(BLOG, "bytes.crt"), ("any.example.com", "text.crt")] {
        let mut connection = Connection::open(gateway, host).await.unwrap();
        connection.ask().await.unwrap();
        let given = CertificateDer::from_pem_file(reader.file(file)).unwrap();
        assert_eq!(connection.certificate(), given, "{host}");
    }
}
