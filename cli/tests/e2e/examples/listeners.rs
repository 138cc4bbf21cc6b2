//! Examples of listeners: HTTPS, TLS, TCP, and how many connections they have.

use std::net::SocketAddr;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use torii_local::{Playground, wait_until};

use super::reader::Reader;
use super::{end, site};
use crate::DEADLINE;

#[tokio::test(flavor = "multi_thread")]
async fn listeners_of_every_protocol_serve_as_the_examples_say() {
    let Some((site, mut reader)) = site().await else {
        return;
    };
    for example in ["https", "tls-passthrough", "tls-terminate", "tcp"] {
        reader.follow(example).await;
    }
    no_more_connections_than_allowed(&site, &mut reader).await;
    reader.follow("behind-a-balancer").await;
    reader.follow("external-service").await;
    // The last: whoever waits for a later change may still be told of what this one breaks.
    a_partner_is_trusted_by_its_own_certificate_only(&site, &reader).await;
    end(site, reader).await;
}

/// After "external-service".
async fn a_partner_is_trusted_by_its_own_certificate_only(site: &Playground, reader: &Reader) {
    let gateway = format!("{}:8080", site.layout().zone_address(0));
    let answers = async |path: &str| {
        let ask = format!("curl -s -o /dev/null -w '%{{http_code}}' http://{gateway}/{path}");
        reader.run(&ask).await
    };
    // What failed before a change may be told while it is waited for: then the partner takes no connections, says `--wait`, and
    // ends with 3.
    let trust = async |file: &str| {
        let secret = "{type: Secret, mesh: default, name: partner-ca, data: $(base64 -w0 ";
        let apply = format!("echo \"{secret}{file})}}\" | torii apply -f - --wait || test $? = 3");
        reader.run(&apply).await;
    };
    reader
        .run("sh deploy/examples/certificate.sh other partner.example.com rsa > /dev/null")
        .await;
    for file in ["other.crt", "partner.key"] {
        trust(file).await;
        assert_eq!(answers("secure/partner").await, "503", "{file}");
        assert_eq!(answers("plain").await, "200", "{file}");
    }
    let status = reader.run("torii status").await;
    assert!(
        status.contains("ExternalService default/partner: networking.tls.caCert"),
        "{status}"
    );
    trust("partner.crt").await;
    assert_eq!(answers("secure/partner").await, "200");
}

async fn no_more_connections_than_allowed(site: &Playground, reader: &mut Reader) {
    reader.follow("connection-limit").await;
    let gateway = SocketAddr::from((site.layout().zone_address(0), 8082));
    // The request of the example has ended, but Envoy may not have counted that yet.
    let mut first = wait_until("a connection", DEADLINE, || ask(gateway))
        .await
        .unwrap();
    let second = wait_until("another one", DEADLINE, || ask(gateway))
        .await
        .unwrap();
    assert!(ask(gateway).await.is_err(), "a third one is closed");
    drop(second);
    let third = wait_until("there is room again", DEADLINE, || ask(gateway))
        .await
        .unwrap();
    drop(third);
    request(&mut first).await.unwrap();
}

/// A connection that has answered a request.
async fn ask(gateway: SocketAddr) -> Result<TcpStream, String> {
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
        let mut answer = Vec::new();
        while !answer.ends_with(b"\r\n\r\n") {
            answer.push(stream.read_u8().await?);
        }
        std::io::Result::Ok(answer)
    };
    let answer = exchange.await.map_err(|error| error.to_string())?;
    let answer = String::from_utf8_lossy(&answer);
    answer
        .starts_with("HTTP/1.1 200")
        .then_some(())
        .ok_or_else(|| answer.into_owned())
}
