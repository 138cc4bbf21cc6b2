//! The streams that an Envoy has beside ADS. One layer for all of them: whose a stream is, whether it still may have it, and what
//! the client is told at its end. What is said on it is the affair of each service.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Response, Status, Streaming};

use torii_auth::ProxyToken;
use torii_mesh::ProxyId;
use torii_proto::envoy::config::core::v3::Node;
use torii_resource::{ParsedResource, Resource};
use torii_runtime::rejection_log::words;

use crate::proxies::admission::{ProxyAdmission, proof, who};
use crate::proxies::authn::{AuthenticatedProxy, may_be};
use crate::proxies::instance_id::ProxyInstanceId;
use crate::proxies::registration::{SubmittedDataplane, address};
use crate::storage::replica;

/// Time that a client has to say who it is, and then until its Dataplane is there: its other stream may just bring it.
const BEGINNING: Duration = Duration::from_secs(10);
/// Answers that may wait for the connection.
const QUEUE: usize = 2;

/// Answers to a client.
pub(crate) type AuxSender<T> = mpsc::Sender<Result<T, Status>>;
/// The same, as the service returns it.
pub(crate) type AuxResponse<T> = Response<ReceiverStream<Result<T, Status>>>;

/// Resolves when a proxy may not have a stream any more, to what it is told then.
type Ended = Pin<Box<dyn Future<Output = Status> + Send>>;

/// A stream of a proxy that is known.
pub(crate) struct AuxStream<T> {
    door: ProxyAdmission,
    token: ProxyToken,
    id: ProxyId,
    inbound: Streaming<T>,
}

impl<T> AuxStream<T> {
    /// Proxy that the stream belongs to.
    pub(crate) fn id(&self) -> &ProxyId {
        &self.id
    }

    /// The next message; none when the client has gone. Cancel-safe.
    ///
    /// # Errors
    /// When the Dataplane is gone, or has become one that the token does not fit.
    pub(crate) async fn next(&mut self) -> Result<Option<T>, Status> {
        let Ok(Some(message)) = self.inbound.message().await else {
            return Ok(None);
        };
        self.stored()?;
        Ok(Some(message))
    }

    /// The Dataplane as it is now.
    ///
    /// # Errors
    /// When it is gone, or has become one that the token does not fit.
    pub(crate) fn stored(&self) -> Result<Arc<Resource>, Status> {
        let view = self.door.store.view();
        self.door.prove_stored(&self.token, &self.id, &view)?;
        let stored = view.get(&self.id.key()).cloned();
        stored.ok_or_else(|| absent(&self.id))
    }
}

impl ProxyAdmission {
    /// Serves a stream beside ADS. `node` finds in the first message who calls; `follow` has the stream from then on, and ends
    /// with what the client is told. It is dropped, whatever it waits for, when the proxy may not have the stream any more.
    /// `name` is for the log.
    ///
    /// # Errors
    /// When the call came past the door.
    pub(crate) fn serve_beside<In, Out, Followed>(
        &self,
        name: &'static str,
        request: Request<Streaming<In>>,
        node: impl FnOnce(In) -> Result<Node, Status> + Send + 'static,
        follow: impl FnOnce(AuxStream<In>, AuxSender<Out>) -> Followed + Send + 'static,
    ) -> Result<AuxResponse<Out>, Status>
    where
        In: Send + 'static,
        Out: Send + 'static,
        Followed: Future<Output = Result<(), Status>> + Send,
    {
        let token = proof(request.extensions())?;
        let (answers, receiver) = mpsc::channel(QUEUE);
        let door = self.clone();
        tokio::spawn(async move {
            let served = async {
                let mut inbound = request.into_inner();
                let Some(first) = beginning(&mut inbound).await? else {
                    return Ok(());
                };
                let (stream, ended) = door.clone().begin(token, &node(first)?, inbound).await?;
                tokio::select! {
                    biased;
                    _ = door.shutdown.stopping() => Err(going()),
                    status = ended => Err(status),
                    followed = follow(stream, answers.clone()) => followed,
                }
            };
            if let Err(status) = served.await {
                tracing::info!(stream = name, code = ?status.code(), reason = %words(status.message()), "a stream beside ADS ends");
                // The client may be gone, or not reading: nobody waits for that.
                let _ = answers.try_send(Err(status));
            }
        });
        Ok(Response::new(ReceiverStream::new(receiver)))
    }

    async fn begin<T>(
        self,
        token: ProxyToken,
        node: &Node,
        inbound: Streaming<T>,
    ) -> Result<(AuxStream<T>, Ended), Status> {
        let (id, proxy) = self.known(&token, node).await?;
        self.is_where_stored(&id, node).await?;
        let process = ProxyInstanceId::of(node.metadata.as_ref());
        self.until_free(&proxy, &process).await?;
        let ended = self.lasting(&proxy, self.slots.entitle(&proxy))?;
        let stream = AuxStream {
            door: self,
            token,
            id,
            inbound,
        };
        Ok((stream, ended))
    }

    /// The proxy that calls, once there is its Dataplane.
    pub(crate) async fn known(
        &self,
        token: &ProxyToken,
        node: &Node,
    ) -> Result<(ProxyId, AuthenticatedProxy), Status> {
        let id = who(&node.id, node.metadata.as_ref())?;
        // Before anything is looked up: the answer must not tell whether there is such a proxy.
        may_be(token, &id).map_err(|error| Status::unauthenticated(error.told()))?;
        let mut generated = self.engine.generated();
        let there = async {
            loop {
                match self.prove_stored(token, &id, &self.store.view()) {
                    Err(status) if status.code() == Code::NotFound => {}
                    judged => return judged,
                }
                if generated.changed().await.is_err() {
                    return Err(going());
                }
            }
        };
        let proxy = tokio::time::timeout(BEGINNING, there)
            .await
            .map_err(|_| absent(&id))??;
        Ok((id, proxy))
    }

    /// Refuses a proxy that has the name of another one: what it finds on its own machine says nothing of that one's, and what it
    /// sends to nobody says nothing of the backends.
    async fn is_where_stored(&self, id: &ProxyId, node: &Node) -> Result<(), Status> {
        let brought = self.brought(id, node.metadata.as_ref()).await?;
        match self.elsewhere(id, brought.as_ref()) {
            Some((there, here)) => Err(Status::already_exists(format!(
                "{id} is the proxy at {there}, and this one is at {here}"
            ))),
            None => Ok(()),
        }
    }

    /// The address of the stored proxy, and that of one which brings itself, if they are two. An operator may have written
    /// another address since it was brought last: then they are one.
    pub(crate) fn elsewhere(
        &self,
        id: &ProxyId,
        brought: Option<&ParsedResource>,
    ) -> Option<(String, String)> {
        let brought = brought?;
        let view = self.store.view();
        if SubmittedDataplane::new(brought, 0).is_known(&replica::brought(&view, id)) {
            return None;
        }
        let there = address(id, &view.get(&id.key())?.spec).ok()?;
        let here = address(id, &brought.spec).ok()?;
        (there != here).then_some((there, here))
    }
}

/// First message of a client; none: it has gone.
async fn beginning<T>(inbound: &mut Streaming<T>) -> Result<Option<T>, Status> {
    let late = |_| Status::deadline_exceeded("no first request within 10 s");
    let first = tokio::time::timeout(BEGINNING, inbound.message());
    first.await.map_err(late)?
}

fn absent(id: &ProxyId) -> Status {
    Status::unavailable(format!("{} does not exist in this zone", id.key()))
}

/// Status for a client when this process ends.
pub(crate) fn going() -> Status {
    Status::unavailable("the zone stops, connect again")
}

#[cfg(test)]
mod tests;
