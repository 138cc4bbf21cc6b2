//! Shared handling of Envoy's streams other than ADS (LRS and HDS): authentication, continued
//! authorization, and the final status. Each service handles its own messages.

use std::error::Error as _;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Response, Status, Streaming};

use torii_auth::ProxyToken;
use torii_index::ProxyId;
use torii_proto::envoy::config::core::v3::Node;
use torii_resource::{ParsedResource, Resource};
use torii_runtime::grpc_limits::StreamPermit;
use torii_runtime::rejection_log::untrusted_message;

use crate::proxies::admission::{ProxyAdmission, parse_node_id, verified_token};
use crate::proxies::authn::{AuthenticatedProxy, check_token_subject};
use crate::proxies::instance_id::ProxyInstanceId;
use crate::proxies::registration::{SubmittedDataplane, spec_address};
use crate::storage::replica;

/// Timeout for the first message, and then for the proxy's Dataplane to exist. The ADS stream may
/// still be registering it.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Number of responses that can be queued for a client.
const RESPONSE_QUEUE_SIZE: usize = 2;

/// Sends responses to a client.
pub(crate) type AuxSender<T> = mpsc::Sender<Result<T, Status>>;
/// The response stream that a service returns.
pub(crate) type AuxResponse<T> = Response<ReceiverStream<Result<T, Status>>>;

/// Resolves to an error status when the proxy is no longer authorized to hold the stream.
type Unauthorized = Pin<Box<dyn Future<Output = Status> + Send>>;

/// The request stream of an authenticated proxy.
pub(crate) struct AuxStream<T> {
    admission: ProxyAdmission,
    token: ProxyToken,
    id: ProxyId,
    inbound: Streaming<T>,
    /// The addresses of the proxy's host, if it reports them.
    pub(crate) host_addresses: Arc<[std::net::IpAddr]>,
}

impl<T> AuxStream<T> {
    /// Returns the id of the proxy.
    pub(crate) fn id(&self) -> &ProxyId {
        &self.id
    }

    /// Returns the next message, or `None` if the client disconnected. Cancel safe.
    ///
    /// # Errors
    /// Fails if the message is malformed or too large, or if the Dataplane was deleted or no longer
    /// matches the token.
    pub(crate) async fn next(&mut self) -> Result<Option<T>, Status> {
        let Some(message) = self.next_even_if_deleted().await? else {
            return Ok(None);
        };
        self.current_dataplane()?;
        Ok(Some(message))
    }

    /// Like [`next`](Self::next), but does not require that the Dataplane still exists.
    pub(crate) async fn next_even_if_deleted(&mut self) -> Result<Option<T>, Status> {
        match self.inbound.message().await {
            // Only an error of the connection has a source.
            Err(status) if status.source().is_some() => Ok(None),
            result => result,
        }
    }

    /// Returns the proxy's current Dataplane.
    ///
    /// # Errors
    /// Fails if the Dataplane was deleted or no longer matches the token.
    pub(crate) fn current_dataplane(&self) -> Result<Arc<Resource>, Status> {
        let view = self.admission.view();
        self.admission
            .authorize_stored(&self.token, &self.id, &view)?;
        let stored = view.get(&self.id.key()).cloned();
        stored.ok_or_else(|| not_found(&self.id))
    }
}

impl ProxyAdmission {
    /// Serves an auxiliary stream. `extract_node` reads the node from the first message. `handler`
    /// then runs the stream, and its error is sent to the client. It is cancelled when the proxy is
    /// no longer authorized. `name` is used in logs.
    ///
    /// # Errors
    /// Fails if the request did not pass through the authentication middleware.
    pub(crate) fn serve_aux_stream<In, Out, Fut>(
        &self,
        name: &'static str,
        request: Request<Streaming<In>>,
        extract_node: impl FnOnce(In) -> Result<Node, Status> + Send + 'static,
        handler: impl FnOnce(AuxStream<In>, AuxSender<Out>) -> Fut + Send + 'static,
    ) -> Result<AuxResponse<Out>, Status>
    where
        In: Send + 'static,
        Out: Send + 'static,
        Fut: Future<Output = Result<(), Status>> + Send,
    {
        let token = verified_token(request.extensions())?;
        let permit = request.extensions().get::<StreamPermit>().cloned();
        let (sender, receiver) = mpsc::channel(RESPONSE_QUEUE_SIZE);
        let admission = self.clone();
        tokio::spawn(async move {
            let served = async {
                let mut inbound = request.into_inner();
                let Some(first) = first_message(&mut inbound).await? else {
                    return Ok(());
                };
                let (stream, unauthorized) = admission
                    .clone()
                    .open_aux_stream(token, &extract_node(first)?, inbound)
                    .await?;
                if let Some(permit) = &permit {
                    permit.assign(&stream.id.to_string())?;
                }
                tokio::select! {
                    biased;
                    _ = admission.shutdown.stopping() => Err(shutdown_status()),
                    status = unauthorized => Err(status),
                    result = handler(stream, sender.clone()) => result,
                }
            };
            if let Err(status) = served.await {
                tracing::info!(stream = name, code = ?status.code(), reason = %untrusted_message(status.message()), "auxiliary xDS stream closed");
                // Do not wait, because the client may have disconnected or stopped reading.
                let _ = sender.try_send(Err(status));
            }
        });
        Ok(Response::new(ReceiverStream::new(receiver)))
    }

    async fn open_aux_stream<T>(
        self,
        token: ProxyToken,
        node: &Node,
        inbound: Streaming<T>,
    ) -> Result<(AuxStream<T>, Unauthorized), Status> {
        let (id, proxy) = self.authorize_node(&token, node).await?;
        self.check_address(&id, node).await?;
        let instance = ProxyInstanceId::from_metadata(node.metadata.as_ref());
        self.wait_for_name(&proxy, &instance).await?;
        let unauthorized =
            self.watch_authorization(&proxy, self.snapshots.authorize_stream(&proxy))?;
        let stream = AuxStream {
            admission: self,
            token,
            id,
            inbound,
            host_addresses: torii_ads::host_addresses(node.metadata.as_ref()),
        };
        Ok((stream, unauthorized))
    }

    /// Authorizes the proxy, waiting for its Dataplane to exist.
    pub(crate) async fn authorize_node(
        &self,
        token: &ProxyToken,
        node: &Node,
    ) -> Result<(ProxyId, AuthenticatedProxy), Status> {
        let id = parse_node_id(&node.id, node.metadata.as_ref())?;
        // Check before any lookup, so that the response does not reveal whether the proxy exists.
        check_token_subject(token, &id)
            .map_err(|error| Status::unauthenticated(error.client_message()))?;
        let mut progress = self.engine.progress();
        let authorized = async {
            loop {
                match self.authorize_stored(token, &id, &self.view()) {
                    Err(status) if status.code() == Code::NotFound => {}
                    result => return result,
                }
                if progress.changed().await.is_err() {
                    return Err(shutdown_status());
                }
            }
        };
        let proxy = tokio::time::timeout(HANDSHAKE_TIMEOUT, authorized)
            .await
            .map_err(|_| not_found(&id))??;
        Ok((id, proxy))
    }

    /// Rejects a proxy that has the same name as one at another address. Its probe results and load
    /// reports would be attributed to the wrong proxy.
    async fn check_address(&self, id: &ProxyId, node: &Node) -> Result<(), Status> {
        let submitted = self.parse_submitted(id, node.metadata.as_ref()).await?;
        match self.address_conflict(id, submitted.as_ref()) {
            Some((stored_address, submitted_address)) => Err(Status::already_exists(format!(
                "{id} is registered at {stored_address}, but this proxy is at {submitted_address}"
            ))),
            None => Ok(()),
        }
    }

    /// Returns the stored and submitted addresses if they belong to different proxies. An unchanged
    /// submission is the same proxy, even if an operator has since edited the address.
    pub(crate) fn address_conflict(
        &self,
        id: &ProxyId,
        submitted: Option<&ParsedResource>,
    ) -> Option<(String, String)> {
        let submitted = submitted?;
        let view = self.view();
        if SubmittedDataplane::new(submitted, 0).is_same_as(&replica::last_submitted(&view, id)) {
            return None;
        }
        let stored_address = spec_address(id, &view.get(&id.key())?.spec).ok()?;
        let submitted_address = spec_address(id, &submitted.spec).ok()?;
        (stored_address != submitted_address).then_some((stored_address, submitted_address))
    }
}

/// Returns the client's first message, or `None` if it disconnected.
async fn first_message<T>(inbound: &mut Streaming<T>) -> Result<Option<T>, Status> {
    let timed_out =
        |_| Status::deadline_exceeded("timed out after 10s waiting for the first request");
    let first = tokio::time::timeout(HANDSHAKE_TIMEOUT, inbound.message());
    first.await.map_err(timed_out)?
}

fn not_found(id: &ProxyId) -> Status {
    Status::unavailable(format!("{} not found in this zone", id.key()))
}

/// Returns the status sent to clients during shutdown.
pub(crate) fn shutdown_status() -> Status {
    Status::unavailable("the zone control plane is shutting down; reconnect")
}

#[cfg(test)]
mod tests;
