//! Answers Envoy's on-demand requests for the certificate of a server name, over delta SDS.
//!
//! Envoy opens a stream for each name, and keeps it for as long as the certificate. The first request has
//! Envoy's node with the list of all its extensions. A generated tonic server would decode that list for each
//! name, and keep a buffer of its size for each stream.

use std::collections::VecDeque;
use std::future::{Ready, ready};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};

use http::{Request, Response};
use http_body_util::BodyExt as _;
use prost::Message;
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::Status;
use tonic::body::Body;
use tonic::server::NamedService;

use torii_ir::name::{PORT_METADATA, on_demand_certificate};
use torii_proto::envoy::extensions::transport_sockets::tls::v3::Secret;
use torii_proto::envoy::google::protobuf::Any;
use torii_proto::envoy::google::rpc;
use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryResponse, Resource};
use torii_render::TypeUrl;
use torii_runtime::rejection_log::untrusted_message;

use crate::xds_cache::{Certificate, Certificates};
use crate::xds_proxy::messages::{MessageBuffer, decode, encode, stream_response};

const PATH: &str = "/envoy.service.secret.v3.SecretDiscoveryService/DeltaSecrets";
/// Number of server names with uppercase letters that Envoy keeps. It loads a certificate again for each
/// spelling, and clients choose those.
const MAX_SPELLINGS: usize = 256;

/// The relevant fields of a `DeltaDiscoveryRequest`.
#[derive(Message)]
struct SecretRequest {
    #[prost(string, repeated, tag = "3")]
    resource_names_subscribe: Vec<String>,
    #[prost(string, tag = "6")]
    response_nonce: String,
    #[prost(message, optional, tag = "7")]
    error_detail: Option<rpc::Status>,
}

/// The secret discovery service. It keeps nothing for a name that has no certificate.
#[derive(Clone)]
pub(super) struct SecretService {
    certificates: Arc<Certificates>,
    /// The streams of names with uppercase letters, oldest first. Dropping an entry evicts the name.
    spellings: Arc<Mutex<VecDeque<DropGuard>>>,
}

impl SecretService {
    pub(super) fn new(certificates: &Arc<Certificates>) -> Self {
        Self {
            certificates: Arc::clone(certificates),
            spellings: Arc::default(),
        }
    }

    /// Returns `None` if the port has no certificate for the name.
    fn subscribe(&self, port: u32, server_name: &str) -> Option<Subscription> {
        let hostname = server_name.to_ascii_lowercase();
        let certificate = self
            .certificates
            .watch(&on_demand_certificate(port, &hostname))?;
        let evicted = CancellationToken::new();
        if hostname != server_name {
            let mut spellings = self
                .spellings
                .lock()
                .unwrap_or_else(PoisonError::into_inner);
            if spellings.len() == MAX_SPELLINGS {
                spellings.pop_front();
            }
            spellings.push_back(evicted.clone().drop_guard());
        }
        Some(Subscription {
            certificate,
            evicted,
            is_loaded: false,
        })
    }
}

impl NamedService for SecretService {
    const NAME: &'static str = "envoy.service.secret.v3.SecretDiscoveryService";
}

impl tower::Service<Request<Body>> for SecretService {
    type Response = Response<Body>;
    type Error = !;
    type Future = Ready<Result<Response<Body>, !>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), !>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        if request.uri().path() != PATH {
            return ready(Ok(
                Status::unimplemented("only delta SDS is served").into_http()
            ));
        }
        let header = request.headers().get(PORT_METADATA);
        let Some(port) = header.and_then(|value| value.to_str().ok()?.parse::<u32>().ok()) else {
            let reason = format!("invalid metadata: {PORT_METADATA} must be the listener's port");
            return ready(Ok(Status::invalid_argument(reason).into_http()));
        };
        let stream = SecretStream {
            service: self.clone(),
            port,
            body: request.into_body(),
            messages: MessageBuffer::default(),
            server_name: String::new(),
            subscription: None,
            last_nonce: 0,
        };
        let messages = futures::stream::unfold(stream, |mut stream| async move {
            stream.wait_for_change().await?;
            Some((encode(&stream.response()), stream))
        });
        ready(Ok(stream_response(messages)))
    }
}

struct Subscription {
    certificate: watch::Receiver<Certificate>,
    evicted: CancellationToken,
    /// Whether Envoy has accepted any version.
    is_loaded: bool,
}

/// Waits for a renewal, or ends the subscription at a removal or an eviction. Cancel safe.
async fn follow(subscription: &mut Option<Subscription>) {
    let Some(current) = subscription else {
        return std::future::pending().await;
    };
    let changed = current
        .evicted
        .run_until_cancelled(current.certificate.changed())
        .await;
    if !matches!(changed, Some(Ok(()))) {
        *subscription = None;
    }
}

struct SecretStream {
    service: SecretService,
    port: u32,
    body: Body,
    messages: MessageBuffer,
    /// In the client's letter case.
    server_name: String,
    subscription: Option<Subscription>,
    last_nonce: u64,
}

impl SecretStream {
    /// Waits until Envoy needs a response. Returns `None` at the end of the stream.
    async fn wait_for_change(&mut self) -> Option<()> {
        loop {
            while let Some(message) = self.messages.take() {
                if self.record_request(decode(&message)?) {
                    return Some(());
                }
            }
            tokio::select! {
                frame = self.body.frame() => self.messages.push(frame?.ok()?.data_ref()?),
                () = follow(&mut self.subscription) => return Some(()),
            }
        }
    }

    /// Returns whether the request needs a response.
    fn record_request(&mut self, mut request: SecretRequest) -> bool {
        if let Some(name) = request.resource_names_subscribe.pop() {
            self.subscription = self.service.subscribe(self.port, &name);
            self.server_name = name;
            return true;
        }
        let Some(subscription) = &mut self.subscription else {
            return false;
        };
        let Some(status) = request.error_detail else {
            subscription.is_loaded |= !request.response_nonce.is_empty();
            return false;
        };
        let name = on_demand_certificate(self.port, &self.server_name.to_ascii_lowercase());
        // Any client can cause another rejection, so only the first is logged.
        if self
            .service
            .certificates
            .rejected
            .send_if_modified(|rejected| rejected.insert(name))
        {
            let error = untrusted_message(&status.message);
            tracing::warn!(port = self.port, hostname = self.server_name, %error, "Envoy rejected a certificate");
        }
        if subscription.is_loaded {
            return false;
        }
        // Otherwise the handshakes would wait until they time out.
        self.subscription = None;
        true
    }

    /// Returns the current certificate or its removal, after which Envoy closes the stream.
    fn response(&mut self) -> DeltaDiscoveryResponse {
        self.last_nonce += 1;
        let mut response = DeltaDiscoveryResponse {
            type_url: TypeUrl::Secret.to_string(),
            nonce: self.last_nonce.to_string(),
            ..DeltaDiscoveryResponse::default()
        };
        match self.resource() {
            Some(resource) => response.resources.push(resource),
            None => response.removed_resources.push(self.server_name.clone()),
        }
        response
    }

    fn resource(&mut self) -> Option<Resource> {
        let certificate = self.subscription.as_mut()?.certificate.borrow_and_update();
        let mut secret = Secret::decode(certificate.secret.as_slice()).ok()?;
        secret.name.clone_from(&self.server_name);
        Some(Resource {
            name: self.server_name.clone(),
            version: certificate.version.clone(),
            resource: Some(Any {
                type_url: TypeUrl::Secret.to_string(),
                value: secret.encode_to_vec(),
            }),
            ..Resource::default()
        })
    }
}

#[cfg(test)]
mod tests;
