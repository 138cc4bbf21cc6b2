//! TLSRoutes, client certificates and BackendTLSPolicies.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use rcgen::{Certificate, KeyPair, SanType};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{
    ClientConfig, ClientConnection, RootCertStore, ServerConfig, ServerConnection, StreamOwned,
};

use super::app::App;
use super::gateway_api_streams::start;
use super::network::Network;
use crate::gateway_api_updates::{bundle, ca_refs, gateway, route, secret, service, tls_policy};

type Identity = (Certificate, KeyPair);

const CERTIFICATE: &str = "tls: {certificateRefs: [{name: cert}]}";
const UNVERIFIED: &str = "wellKnownCACertificates: torii.io/insecure-skip-verify";
const SPIFFE_ID: &str = "spiffe://example.com/a";

fn issue(network: &Network) -> Identity {
    let names = ["*.example.com", "*.sub.example.com", "example.org"]
        .map(|name| SanType::DnsName(name.try_into().unwrap()));
    let uri = SanType::URI(SPIFFE_ID.try_into().unwrap());
    network.issue(names.into_iter().chain([uri]).collect())
}

fn der((certificate, key): &Identity) -> (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>) {
    let key = PrivatePkcs8KeyDer::from(key.serialize_der());
    (vec![certificate.der().clone()], key.into())
}

fn cert_secret(network: &Network) -> String {
    let (certificate, key) = issue(network);
    secret("cert", &certificate.pem(), &key.serialize_pem())
}

fn roots(network: &Network) -> Arc<RootCertStore> {
    let mut roots = RootCertStore::empty();
    roots.add(network.ca().der().clone()).unwrap();
    Arc::new(roots)
}

/// Starts an HTTPS application.
fn https_app(network: &Network, port: u16, requires_certificate: bool) -> App {
    let provider = torii_auth::tls::provider();
    let verifier = WebPkiClientVerifier::builder_with_provider(roots(network), provider.clone());
    let verifier = if requires_certificate {
        verifier.build().unwrap()
    } else {
        WebPkiClientVerifier::no_client_auth()
    };
    let (chain, key) = der(&issue(network));
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(verifier)
        .with_single_cert(chain, key);
    let config = Arc::new(config.unwrap());
    App::default().listen(network.address(port), move |stream| {
        StreamOwned::new(ServerConnection::new(config.clone()).unwrap(), stream)
    })
}

/// Opens a TLS connection with the server name `host`.
pub(super) fn connect(
    network: &Network,
    port: u16,
    host: &str,
    client: Option<&Identity>,
) -> StreamOwned<ClientConnection, TcpStream> {
    let config = ClientConfig::builder_with_provider(torii_auth::tls::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots(network));
    let config = match client.map(der) {
        Some((chain, key)) => config.with_client_auth_cert(chain, key).unwrap(),
        None => config.with_no_client_auth(),
    };
    let connection = ClientConnection::new(Arc::new(config), host.to_owned().try_into().unwrap());
    let stream = TcpStream::connect(network.address(port)).unwrap();
    stream
        .set_read_timeout(Some(Duration::from_secs(60)))
        .unwrap();
    StreamOwned::new(connection.unwrap(), stream)
}

/// Sends an HTTPS request and returns the status.
fn get(network: &Network, port: u16, host: &str, client: Option<&Identity>) -> io::Result<String> {
    let mut stream = connect(network, port, host, client);
    stream.write_all(format!("GET / HTTP/1.1\r\nhost: {host}\r\n\r\n").as_bytes())?;
    let mut head = [0; 12];
    stream.read_exact(&mut head)?;
    Ok(String::from_utf8_lossy(&head[9..]).into_owned())
}

/// Asserts what the conformance suite calls a rejection: the connection is accepted and then closed.
fn assert_closed(network: &Network, port: u16, host: &str) {
    let error = get(network, port, host, None).unwrap_err();
    let closed = [
        ErrorKind::UnexpectedEof,
        ErrorKind::ConnectionReset,
        ErrorKind::BrokenPipe,
    ];
    assert!(closed.contains(&error.kind()), "{host}: {error}");
}

#[test]
#[ignore = "needs Envoy"]
fn server_name_selects_listener_and_then_route() {
    let mut network = Network::new();
    let [exact, wildcard, any] = [7000, 7001, 7002].map(|port| https_app(&network, port, false));
    let plain = App::start(network.address(7003));
    let listeners = format!(
        "listeners: [\
         {{name: any, port: 8443, protocol: TLS, tls: {{mode: Passthrough}}}}, \
         {{name: wildcard, port: 8443, protocol: TLS, hostname: '*.example.com', tls: {{mode: Passthrough}}}}, \
         {{name: empty, port: 8443, protocol: TLS, hostname: '*.sub.example.com', tls: {{mode: Passthrough}}}}, \
         {{name: terminate, port: 8443, protocol: TLS, hostname: tls.example.com, {CERTIFICATE}}}, \
         {{name: https, port: 8443, protocol: HTTPS, hostname: web.example.com, {CERTIFICATE}}}, \
         {{name: idle, port: 8444, protocol: TLS, tls: {{mode: Passthrough}}}}]"
    );
    let documents = [
        gateway(&listeners),
        cert_secret(&network),
        service("exact", &["7000"]),
        service("wildcard", &["7001"]),
        service("any", &["7002"]),
        service("plain", &["7003"]),
        route(
            "TLSRoute",
            "any",
            "any",
            "example.org, other.example.com, a.sub.example.com",
            &["any"],
        ),
        route("TLSRoute", "a-broad", "wildcard", "'*.com'", &["any"]),
        route(
            "TLSRoute",
            "b-wildcard",
            "wildcard",
            "'*.example.com'",
            &["wildcard"],
        ),
        route(
            "TLSRoute",
            "c-exact",
            "wildcard",
            "abc.example.com",
            &["exact"],
        ),
        route(
            "TLSRoute",
            "invalid",
            "wildcard",
            "bad.example.com",
            &["x, kind: Bad"],
        ),
        route(
            "TLSRoute",
            "terminate",
            "terminate",
            "tls.example.com",
            &["plain"],
        ),
        route("HTTPRoute", "web", "https", "", &["plain"]),
    ];
    start(&mut network, &documents);
    for (host, app) in [
        ("abc.example.com", &exact),
        ("other.example.com", &wildcard),
        ("example.org", &any),
        ("tls.example.com", &plain),
        ("web.example.com", &plain),
    ] {
        assert_eq!(get(&network, 8443, host, None).unwrap(), "200", "{host}");
        assert_eq!(app.count(host), 1, "{host}");
    }
    for host in ["a.sub.example.com", "bad.example.com", "example.net"] {
        assert_closed(&network, 8443, host);
    }
    assert_closed(&network, 8444, "example.org");
}

#[test]
#[ignore = "needs Envoy"]
fn client_certificates_are_validated_per_port() {
    let mut network = Network::new();
    let other = Network::new();
    App::start(network.address(7000));
    let ports = [8443, 8444, 8445];
    let listeners = ports
        .map(|port| format!("{{name: p{port}, port: {port}, protocol: HTTPS, {CERTIFICATE}}}"));
    let own_ca = ca_refs("own");
    let other_ca = ca_refs("other");
    let spec = format!(
        "listeners: [{}], tls: {{frontend: {{default: {{validation: {{{own_ca}}}}}, perPort: [\
         {{port: 8444, tls: {{validation: {{{other_ca}}}}}}}, \
         {{port: 8445, tls: {{validation: {{{own_ca}, mode: AllowInsecureFallback}}}}}}]}}}}",
        listeners.join(", ")
    );
    let mut documents = vec![
        gateway(&spec),
        cert_secret(&network),
        bundle("own", &network.ca().pem()),
        bundle("other", &other.ca().pem()),
        service("app", &["7000"]),
    ];
    let names = ports.map(|port| format!("p{port}"));
    documents.extend(names.map(|name| route("HTTPRoute", &name, &name, "", &["app"])));
    start(&mut network, &documents);
    let clients = [Some(issue(&network)), Some(issue(&other)), None];
    let accepted = ports.map(|port| {
        let results = clients
            .each_ref()
            .map(|client| get(&network, port, "example.org", client.as_ref()));
        results.map(|result| result.is_ok_and(|status| status == "200"))
    });
    assert_eq!(
        accepted,
        [[true, false, false], [false, true, false], [true; 3]]
    );
}

#[test]
#[ignore = "needs Envoy"]
fn external_name_service_needs_label_of_class() {
    for (is_allowed, expected) in [(true, [200, 200, 503, 500]), (false, [500; 4])] {
        let mut network = Network::new();
        let _plain = App::start(network.address(7000));
        https_app(&network, 7001, false);
        let label =
            format!("name: torii\nlabels: {{torii.io/allow-external-name: '{is_allowed}'}}");
        let mut documents = vec![
            gateway("listeners: [{name: http, port: 8080, protocol: HTTP}]").replacen(
                "name: torii",
                &label,
                1,
            ),
            bundle("own", &network.ca().pem()),
            tls_policy(
                "s1",
                &format!("hostname: a.example.com, {}", ca_refs("own")),
            ),
            tls_policy(
                "s2",
                &format!("hostname: a.example.net, {}", ca_refs("own")),
            ),
        ];
        let backends = [("$IP", 7000), ("$IP", 7001), ("$IP", 7001), ("a b", 7000)];
        for (n, (host, port)) in backends.into_iter().enumerate() {
            let name = &format!("s{n}");
            documents.extend([
                format!("type: BackendService\nname: {name}.ns\nspec: {{externalName: '{host}'}}"),
                route("HTTPRoute", name, "http", &format!("{name}.test"), &[name])
                    .replace("port: 80", &format!("port: {port}")),
            ]);
        }
        start(&mut network, &documents);
        let statuses =
            [0, 1, 2, 3].map(|n| network.status(8080, "GET /", &[&format!("host: s{n}.test")]));
        assert_eq!(statuses, expected);
    }
}

#[test]
#[ignore = "needs Envoy"]
fn host_backend_of_tenant_needs_label_of_class() {
    for (is_allowed, expected) in [(true, [200, 200]), (false, [200, 500])] {
        let mut network = Network::new();
        let _app = App::start(network.address(7000));
        let label =
            format!("name: torii\nlabels: {{torii.io/allow-external-name: '{is_allowed}'}}");
        let class = gateway("listeners: [{name: http, port: 8080, protocol: HTTP}]");
        let routes = [("admin", ""), ("team", "torii.io/tenant: 'true'")].map(|(name, labels)| {
            format!(
                "type: HTTPRoute\nname: {name}.ns\nlabels: {{{labels}}}\nspec: {{parentRefs: [{{name: edge}}], hostnames: [{name}.test],
                  rules: [{{backendRefs: [{{group: torii.io, kind: Host, name: '$IP', port: 7000}}]}}]}}"
            )
        });
        let mut documents = vec![class.replacen("name: torii", &label, 1)];
        documents.extend(routes);
        start(&mut network, &documents);
        let statuses = ["admin", "team"]
            .map(|name| network.status(8080, "GET /", &[&format!("host: {name}.test")]));
        assert_eq!(statuses, expected);
    }
}

#[test]
#[ignore = "needs Envoy"]
fn label_of_class_gives_tenant_no_unix_socket() {
    let mut network = Network::new();
    let label = "name: torii\nlabels: {torii.io/allow-external-name: 'true'}";
    let class = gateway("listeners: [{name: http, port: 8080, protocol: HTTP}]");
    let mut documents = vec![class.replacen("name: torii", label, 1)];
    for (name, labels) in [("admin", ""), ("team", "torii.io/tenant: 'true'")] {
        documents.push(format!(
            "type: HTTPRoute\nname: {name}.ns\nlabels: {{{labels}}}\nspec: {{parentRefs: [{{name: edge}}], hostnames: [{name}.test],
              rules: [{{backendRefs: [{{group: torii.io, kind: Host, name: 'unix:/missing.sock'}}]}}]}}"
        ));
    }
    start(&mut network, &documents);
    let statuses = ["admin", "team"]
        .map(|name| network.status(8080, "GET /", &[&format!("host: {name}.test")]));
    // Only the first request gets as far as a connection attempt.
    assert_eq!(statuses, [503, 500]);
}

#[test]
#[ignore = "needs Envoy"]
fn backend_tls_policy_verifies_server_and_presents_client_certificate() {
    let mut network = Network::new();
    https_app(&network, 7000, true);
    let trusted = ca_refs("own");
    let alt_name =
        |name: &str| format!("hostname: no.test, {trusted}, subjectAltNames: [{{{name}}}]");
    let cases = [
        (format!("hostname: a.example.com, {trusted}"), 200),
        (format!("hostname: a.example.net, {trusted}"), 503),
        (
            format!("hostname: a.example.com, {}", ca_refs("other")),
            503,
        ),
        (
            format!("hostname: a.example.com, {}", ca_refs("empty")),
            500,
        ),
        (
            "hostname: a.example.com, wellKnownCACertificates: System".to_owned(),
            200,
        ),
        (
            "hostname: a.example.net, wellKnownCACertificates: System".to_owned(),
            503,
        ),
        (format!("hostname: a.example.net, {UNVERIFIED}"), 200),
        (
            format!(
                "hostname: a.example.net, {UNVERIFIED}, subjectAltNames: [{{type: URI, uri: '{SPIFFE_ID}'}}]"
            ),
            500,
        ),
        (alt_name("type: Hostname, hostname: example.org"), 200),
        (alt_name("type: Hostname, hostname: example.net"), 503),
        (alt_name(&format!("type: URI, uri: '{SPIFFE_ID}'")), 200),
        (alt_name(&format!("type: URI, uri: '{SPIFFE_ID}b'")), 503),
    ];
    let mut documents = vec![
        gateway(
            "listeners: [{name: http, port: 8080, protocol: HTTP}], tls: {backend: {clientCertificateRef: {name: cert}}}",
        ),
        cert_secret(&network),
        bundle("own", &network.ca().pem()),
        bundle("other", &Network::new().ca().pem()),
        bundle("empty", ""),
    ];
    for (n, (validation, _)) in cases.iter().enumerate() {
        let name = &format!("s{n}");
        documents.extend([
            service(name, &["7000"]),
            tls_policy(name, validation),
            route("HTTPRoute", name, "http", &format!("{name}.test"), &[name]),
        ]);
    }
    start(&mut network, &documents);
    for (n, (validation, expected)) in cases.iter().enumerate() {
        let status = network.status(8080, "GET /", &[&format!("host: s{n}.test")]);
        assert_eq!(status, *expected, "{validation}");
    }
}
