//! The kubelet's HTTP check. It uses hyper, because reqwest rewrites the path.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use bytes::Bytes;
use http::header::{HOST, LOCATION};
use http::uri::PathAndQuery;
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode, Uri};
use http_body_util::{BodyExt as _, Empty, LengthLimitError, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use reqwest::Url;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, SignatureScheme};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;

use super::connect;

/// The kubelet's limits: requests in a chain of redirects, and bytes that it reads of a body.
const MAX_REQUESTS: usize = 10;
const MAX_BODY_BYTES: usize = 10 << 10;

/// A URL of the application.
pub(super) struct HttpTarget {
    pub(super) is_tls: bool,
    pub(super) address: SocketAddr,
    pub(super) path: PathAndQuery,
}

impl HttpTarget {
    /// Returns the status code after following redirects to the same host.
    pub(super) async fn get(mut self, mut headers: HeaderMap) -> io::Result<StatusCode> {
        for _ in 0..MAX_REQUESTS {
            let response = self.send(headers.clone()).await?;
            let is_redirect = matches!(response.status().as_u16(), 301..=303 | 307 | 308);
            if !is_redirect {
                return Ok(response.status());
            }
            let location = response
                .headers()
                .get(LOCATION)
                .map(|value| String::from_utf8_lossy(value.as_bytes()));
            let Some((next, location)) =
                location.and_then(|location| Some((self.follow(&location)?, location)))
            else {
                return Ok(response.status());
            };
            if Url::parse(&location).is_ok() {
                // The probe's own Host header applies only to relative redirects.
                headers.remove(HOST);
            }
            self = next;
        }
        Err(io::Error::other("too many redirects"))
    }

    /// Returns the target of a redirect, or `None` if it is on another host.
    fn follow(&self, location: &str) -> Option<Self> {
        let scheme = if self.is_tls { "https" } else { "http" };
        let base = Url::parse(&format!("{scheme}://{}{}", self.address, self.path)).ok()?;
        let url = base.join(location).ok()?;
        let uri: Uri = url.as_str().parse().ok()?;
        (url.host() == base.host()).then_some(Self {
            is_tls: url.scheme() == "https",
            address: SocketAddr::new(self.address.ip(), url.port_or_known_default()?),
            path: uri.into_parts().path_and_query?,
        })
    }

    async fn send(&self, mut headers: HeaderMap) -> io::Result<Response<()>> {
        let authority = HeaderValue::try_from(self.address.to_string());
        headers
            .entry(HOST)
            .or_insert(authority.map_err(io::Error::other)?);
        let mut request = Request::new(Empty::new());
        (*request.uri_mut(), *request.headers_mut()) = (self.path.clone().into(), headers);
        let stream = connect(self.address).await?;
        if self.is_tls {
            exchange(start_tls(self.address.ip(), stream).await?, request).await
        } else {
            exchange(stream, request).await
        }
    }
}

async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: Request<Empty<Bytes>>,
) -> io::Result<Response<()>> {
    let mut builder = http1::Builder::new();
    // Go sends header names in this form, and some servers compare them exactly.
    let handshake = builder
        .title_case_headers(true)
        .handshake(TokioIo::new(stream));
    let (mut sender, connection) = handshake.await.map_err(io::Error::other)?;
    let response = async move {
        let response = sender.send_request(request).await;
        let (head, body) = response.map_err(io::Error::other)?.into_parts();
        match Limited::new(body, MAX_BODY_BYTES).collect().await {
            // Some servers close a TLS connection without an alert, which Go accepts.
            Err(error) if !error.is::<LengthLimitError>() && !is_unframed(&head.headers) => {
                Err(io::Error::other(error))
            }
            _ => Ok(Response::from_parts(head, ())),
        }
    };
    // The connection ends when `response` completes and drops the sender and the body.
    tokio::join!(response, connection).0
}

/// Returns whether the end of the connection marks the end of the body.
fn is_unframed(headers: &HeaderMap) -> bool {
    !headers.contains_key(http::header::CONTENT_LENGTH)
        && !headers.contains_key(http::header::TRANSFER_ENCODING)
}

async fn start_tls(
    ip: IpAddr,
    stream: tokio::net::TcpStream,
) -> io::Result<impl AsyncRead + AsyncWrite + Unpin> {
    let config = ClientConfig::builder_with_provider(torii_auth::tls::provider())
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyCertificate))
        .with_no_client_auth();
    let connector = TlsConnector::from(Arc::new(config));
    connector.connect(ip.into(), stream).await
}

/// Accepts every certificate, as the kubelet does. The connection does not leave the host.
#[derive(Debug)]
struct AnyCertificate;

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        torii_auth::tls::provider()
            .signature_verification_algorithms
            .supported_schemes()
    }
}
