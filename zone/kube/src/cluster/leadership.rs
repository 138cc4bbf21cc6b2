//! Tells the controllers whether they may write, and stops the writes that they have begun.

use http::{Method, Request};
use kube::Client;
use kube::client::Body;
use tokio::sync::watch::{self, Receiver, Sender};
use tower::{BoxError, service_fn};

/// Error of a write that was not sent, or not awaited, because the Lease is lost.
#[derive(Debug, thiserror::Error)]
#[error("this replica does not hold the Lease")]
pub(crate) struct NotLeader;

/// Whether this replica holds the Lease. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Leadership(Receiver<bool>);

impl Leadership {
    /// Returns a leadership that is not held yet, and the sender that changes it.
    pub(crate) fn new() -> (Sender<bool>, Self) {
        let (sender, receiver) = watch::channel(false);
        (sender, Self(receiver))
    }

    /// Returns a leadership that is always held, for work that is dropped when it must stop.
    pub(crate) fn permanent() -> Self {
        Self(watch::channel(true).1)
    }

    pub(crate) fn is_held(&self) -> bool {
        *self.0.borrow()
    }

    /// Waits until the Lease is held. Read the inputs of a write only afterward, because another
    /// replica may have been the leader meanwhile.
    pub(crate) async fn acquired(&self) {
        self.wait_until(true).await;
    }

    async fn wait_until(&self, is_held: bool) {
        let mut state = self.0.clone();
        let is_final = state.wait_for(|state| *state == is_held).await.is_err();
        if is_final {
            std::future::pending::<()>().await;
        }
    }

    /// Runs `write` only while the Lease is held.
    ///
    /// # Errors
    /// Fails as soon as the Lease is lost. Waiting for it instead would send an outdated write later.
    pub(crate) async fn fence<T>(&self, write: impl Future<Output = T>) -> Result<T, NotLeader> {
        tokio::select! {
            biased;
            () = self.wait_until(false) => Err(NotLeader),
            result = write => Ok(result),
        }
    }

    /// Returns a client that shares the connections of `client`, and [fences](Self::fence) all
    /// requests except reads.
    pub(crate) fn fence_client(&self, client: &Client) -> Client {
        let leadership = self.clone();
        let inner = client.clone();
        let send = move |request: Request<Body>| {
            let leadership = leadership.clone();
            let inner = inner.clone();
            async move {
                let response = if request.method() == Method::GET {
                    inner.send(request).await
                } else {
                    leadership.fence(inner.send(request)).await?
                };
                response.map_err(BoxError::from)
            }
        };
        Client::new(service_fn(send), client.default_namespace())
    }
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::routing::get;
    use tokio::sync::mpsc;

    use super::*;
    use crate::cluster::{ApiError, stub_client};

    #[tokio::test]
    async fn lost_lease_ends_pending_write_and_permits_only_reads() {
        let (received, mut writes) = mpsc::unbounded_channel();
        let hang = move || {
            received.send(()).unwrap();
            std::future::pending::<()>()
        };
        let router = Router::new().route("/", get(async || "read").put(hang));
        let (is_leader, leadership) = Leadership::new();
        let client = leadership.fence_client(&stub_client(router));
        let send = async |method| {
            let request = Request::builder().method(method).body(Vec::new());
            let response = client.request_text(request.unwrap()).await;
            response.map_err(|error| ApiError::from(error).to_string())
        };
        is_leader.send_replace(true);
        let (pending, _) = tokio::join!(send(Method::PUT), async {
            writes.recv().await;
            is_leader.send_replace(false)
        });
        assert!(pending.unwrap_err().ends_with("does not hold the Lease"));
        assert!(send(Method::PUT).await.is_err());
        assert_eq!(send(Method::GET).await.unwrap(), "read");
        assert!(writes.is_empty());
    }
}
