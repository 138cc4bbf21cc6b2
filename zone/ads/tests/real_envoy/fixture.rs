//! Test fixture: an ADS server with one Envoy, two backends and a load generator.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tokio_stream::wrappers::TcpListenerStream;
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::Status;
use tonic::codegen::http::request::Parts;
use tonic::transport::Server;

use torii_ads::{
    Admission, AdsServer, DesiredConfig, FirstRequest, ProxyStatus, ProxyStatusTable, ProxyStream,
};
use torii_core::Revision;
use torii_ir::ProxyId;
use torii_testing::{Client, EchoServer, Envoy, Response};

use crate::config::{TypedResource, cluster, desired_config, endpoints, listener, route, runtime};
use crate::process;

/// Generous timeout that only a failing test reaches.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// `Admission` implementation for a single proxy.
pub(crate) struct SingleProxyAdmission {
    desired: Mutex<watch::Sender<Option<Arc<DesiredConfig>>>>,
}

impl SingleProxyAdmission {
    pub(crate) fn sender(
        &self,
    ) -> std::sync::MutexGuard<'_, watch::Sender<Option<Arc<DesiredConfig>>>> {
        self.desired.lock().expect("lock is not poisoned")
    }
}

impl Admission for SingleProxyAdmission {
    type Principal = ();

    fn authenticate(&self, head: &Parts) -> Result<(), Status> {
        if head
            .headers
            .get("authorization")
            .is_none_or(|value| value != "the-token")
        {
            return Err(Status::unauthenticated("invalid token"));
        }
        Ok(())
    }

    async fn admit(&self, (): (), first: &FirstRequest) -> Result<ProxyStream, Status> {
        assert_eq!(first.node_id, "default.gateway");
        Ok(ProxyStream {
            key: key(),
            desired: self.sender().subscribe(),
            revoked: Box::pin(std::future::pending()),
            client_closed: CancellationToken::new(),
            guard: Box::new(()),
        })
    }
}

/// Returns the ID of the test proxy.
pub(crate) fn key() -> ProxyId {
    ProxyId {
        mesh: "default".to_owned(),
        name: "gateway".to_owned(),
    }
}

/// An ADS server, an Envoy with two listeners, and two backends.
pub(crate) struct Fixture {
    pub(crate) proxy: Arc<SingleProxyAdmission>,
    pub(crate) status_table: ProxyStatusTable,
    pub(crate) revision: u64,
    pub(crate) gateway: SocketAddr,
    pub(crate) second: SocketAddr,
    blue: SocketAddr,
    green: SocketAddr,
    pub(crate) envoy: Envoy,
    _stop: DropGuard,
}

impl Fixture {
    /// Starts the fixture with both listeners routing to `blue`.
    pub(crate) async fn start(address: Ipv4Addr, api: &str) -> Self {
        let mut fixture = Self::unconfigured(address, api).await;
        fixture.apply(&fixture.two_routes("blue", "0", "blue"));
        fixture.wait_for_ack().await;
        fixture
    }

    /// Starts the fixture with an Envoy that waits for its first configuration.
    pub(crate) async fn unconfigured(address: Ipv4Addr, api: &str) -> Self {
        let binary = torii_testing::envoy();
        let blue = EchoServer::start((address, 0), "blue").await.address;
        let green = EchoServer::start((address, 0), "green").await.address;
        let listener = tokio::net::TcpListener::bind((address, 0))
            .await
            .expect("failed to bind");
        let server = listener.local_addr().expect("listener has an address");
        let proxy = Arc::new(SingleProxyAdmission {
            desired: Mutex::new(watch::Sender::new(None)),
        });
        let status_table = ProxyStatusTable::new();
        let stop = CancellationToken::new();
        let ads = AdsServer::new(
            Arc::clone(&proxy),
            status_table.clone(),
            "zone-east",
            stop.clone(),
        );
        tokio::spawn(
            Server::builder()
                .add_service(ads.into_service())
                .serve_with_incoming_shutdown(
                    TcpListenerStream::new(listener),
                    stop.clone().cancelled_owned(),
                ),
        );
        let port = || SocketAddr::from((address, process::free_port(address)));
        let gateway = port();
        let second = port();
        let envoy = process::start_envoy(&binary, server, api);
        Self {
            proxy,
            status_table,
            revision: 0,
            gateway,
            second,
            blue,
            green,
            envoy,
            _stop: stop.drop_guard(),
        }
    }

    /// Builds both listeners, with routes to `backend` and `second_backend` that set `header`, and
    /// the `blue` cluster.
    pub(crate) fn two_routes(
        &self,
        backend: &str,
        header: &str,
        second_backend: &str,
    ) -> Vec<TypedResource> {
        let mut resources = self.listeners();
        resources.extend([
            route("first", header, backend),
            route("second", header, second_backend),
        ]);
        resources.extend(self.backend("blue"));
        resources
    }

    pub(crate) fn listeners(&self) -> Vec<TypedResource> {
        vec![
            runtime(),
            listener("first", self.gateway, "first"),
            listener("second", self.second, "second"),
        ]
    }

    pub(crate) fn backend(&self, name: &str) -> [TypedResource; 2] {
        let addr = if name == "green" {
            self.green
        } else {
            self.blue
        };
        [cluster(name, 5), endpoints(name, addr)]
    }

    pub(crate) fn apply(&mut self, resources: &[TypedResource]) {
        self.revision += 1;
        self.proxy
            .sender()
            .send_replace(Some(desired_config(self.revision, resources)));
    }

    /// Waits until the proxy's status satisfies `condition`.
    pub(crate) async fn wait_for_status(
        &self,
        condition: impl Fn(&ProxyStatus) -> bool,
    ) -> ProxyStatus {
        let mut changes = self.status_table.subscribe();
        let wait = async {
            loop {
                changes.borrow_and_update();
                if let Some(status) = self.status_table.get(&key()).filter(&condition) {
                    return status;
                }
                changes.changed().await.expect("status table is alive");
            }
        };
        timeout(TIMEOUT, wait).await.unwrap_or_else(|_| {
            panic!(
                "timed out waiting for proxy status; last: {:?}\n{}",
                self.status_table.get(&key()),
                self.envoy.log()
            )
        })
    }

    pub(crate) async fn wait_for_ack(&self) -> ProxyStatus {
        let revision = Revision(self.revision);
        self.wait_for_status(|status| status.acknowledged == revision && !status.pending)
            .await
    }

    /// Waits until the listener at `addr` returns a response that satisfies `condition`.
    pub(crate) async fn wait_for_response(
        &self,
        addr: SocketAddr,
        condition: impl Fn(&Response) -> bool,
    ) {
        let deadline = Instant::now() + TIMEOUT;
        let mut last = None;
        while Instant::now() < deadline {
            if let Ok(mut client) = Client::connect(addr).await
                && let Ok(response) = client.get("gateway", "/").await
            {
                if condition(&response) {
                    return;
                }
                last = Some(response);
            }
            tokio::task::yield_now().await;
        }
        panic!("timed out waiting for a matching response; last: {last:?}");
    }
}

/// Sends one request per millisecond on a single connection.
pub(crate) struct Load {
    count: Arc<AtomicUsize>,
    stop: CancellationToken,
    responses: tokio::task::JoinHandle<Vec<Response>>,
}

impl Load {
    pub(crate) fn start(addr: SocketAddr) -> Self {
        Self::for_host(addr, "gateway")
    }

    pub(crate) fn for_host(addr: SocketAddr, host: &'static str) -> Self {
        let count = Arc::new(AtomicUsize::new(0));
        let stop = CancellationToken::new();
        let counter = Arc::clone(&count);
        let stopped = stop.clone();
        let responses = tokio::spawn(async move {
            let mut client = Client::connect(addr).await.expect("failed to connect");
            let mut responses = Vec::new();
            let mut ticker = tokio::time::interval(Duration::from_millis(1));
            while !stopped.is_cancelled() {
                ticker.tick().await;
                responses.push(client.get(host, "/").await.expect("request failed"));
                counter.fetch_add(1, Ordering::Relaxed);
            }
            responses
        });
        Self {
            count,
            stop,
            responses,
        }
    }

    /// Waits for `number` more responses.
    pub(crate) async fn wait_for_more(&self, number: usize) {
        let deadline = Instant::now() + TIMEOUT;
        let target = self.count.load(Ordering::Relaxed) + number;
        while self.count.load(Ordering::Relaxed) < target {
            assert!(
                Instant::now() < deadline && !self.responses.is_finished(),
                "the load stopped"
            );
            tokio::task::yield_now().await;
        }
    }

    pub(crate) async fn finish(self) -> Vec<Response> {
        self.stop.cancel();
        self.responses.await.expect("load task panicked")
    }
}
