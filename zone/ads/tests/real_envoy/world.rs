//! A zone's ADS server with one Envoy, two backends, and requests that never stop.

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
use torii_mesh::ProxyId;
use torii_resource::Revision;

use crate::backend::{self, Answer, Client};
use crate::config::{One, cluster, endpoints, listener, route, runtime, state};
use crate::process::{self, Envoy};
/// Longer than anything takes; a test that waits so long has failed.
pub(crate) const DEADLINE: Duration = Duration::from_secs(60);

/// The only proxy that there is.
pub(crate) struct OneProxy {
    desired: Mutex<watch::Sender<Option<Arc<DesiredConfig>>>>,
}

impl OneProxy {
    pub(crate) fn sender(
        &self,
    ) -> std::sync::MutexGuard<'_, watch::Sender<Option<Arc<DesiredConfig>>>> {
        self.desired.lock().expect("nobody panics with it")
    }
}

impl Admission for OneProxy {
    type Proof = ();

    fn prove(&self, head: &Parts) -> Result<(), Status> {
        if head
            .headers
            .get("authorization")
            .is_none_or(|value| value != "the-token")
        {
            return Err(Status::unauthenticated("who are you?"));
        }
        Ok(())
    }

    async fn admit(&self, (): (), first: &FirstRequest) -> Result<ProxyStream, Status> {
        assert_eq!(first.node_id, "default.gateway");
        Ok(ProxyStream {
            key: key(),
            desired: self.sender().subscribe(),
            ended: Box::pin(std::future::pending()),
            left: CancellationToken::new(),
            guard: Box::new(()),
        })
    }
}

/// The proxy of the Envoy.
pub(crate) fn key() -> ProxyId {
    ProxyId {
        mesh: "default".to_owned(),
        name: "gateway".to_owned(),
    }
}

/// An ADS server, an Envoy, two backends, and two listeners of the Envoy.
pub(crate) struct World {
    pub(crate) proxy: Arc<OneProxy>,
    pub(crate) reports: ProxyStatusTable,
    pub(crate) revision: u64,
    pub(crate) gateway: SocketAddr,
    pub(crate) second: SocketAddr,
    blue: SocketAddr,
    green: SocketAddr,
    pub(crate) envoy: Envoy,
    _stop: DropGuard,
}

impl World {
    /// Everything runs, with both listeners sent to `blue`; none when there is no Envoy.
    pub(crate) async fn start(address: Ipv4Addr, api: &str) -> Option<Self> {
        let binary = torii_testing::envoy()?;
        let (blue, green) = (
            backend::serve(address, "blue").await,
            backend::serve(address, "green").await,
        );
        let listener = tokio::net::TcpListener::bind((address, 0))
            .await
            .expect("the address is local");
        let server = listener.local_addr().expect("it is bound");
        let proxy = Arc::new(OneProxy {
            desired: Mutex::new(watch::Sender::new(None)),
        });
        let (reports, stop) = (ProxyStatusTable::new(), CancellationToken::new());
        let ads = AdsServer::new(
            Arc::clone(&proxy),
            reports.clone(),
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
        let (gateway, second) = (port(), port());
        let envoy = Envoy::start(&binary, server, api);
        let mut world = Self {
            proxy,
            reports,
            revision: 0,
            gateway,
            second,
            blue,
            green,
            envoy,
            _stop: stop.drop_guard(),
        };
        world.apply(&world.two_routes("blue", "0", "blue"));
        world.acknowledged().await;
        Some(world)
    }

    /// Both listeners, the first one's route to `backend` with `header`, the second's to `blue`, and `blue` itself.
    pub(crate) fn two_routes(&self, backend: &str, header: &str, second_backend: &str) -> Vec<One> {
        let mut parts = self.listeners();
        parts.extend([
            route("first", header, backend),
            route("second", header, second_backend),
        ]);
        parts.extend(self.backend("blue"));
        parts
    }

    pub(crate) fn listeners(&self) -> Vec<One> {
        vec![
            runtime(),
            listener("first", self.gateway, "first"),
            listener("second", self.second, "second"),
        ]
    }

    pub(crate) fn backend(&self, name: &str) -> [One; 2] {
        let at = if name == "green" {
            self.green
        } else {
            self.blue
        };
        [cluster(name, 5), endpoints(name, at)]
    }

    pub(crate) fn apply(&mut self, parts: &[One]) {
        self.revision += 1;
        self.proxy
            .sender()
            .send_replace(Some(state(self.revision, parts)));
    }

    /// Waits for a status of the proxy.
    pub(crate) async fn status(&self, wanted: impl Fn(&ProxyStatus) -> bool) -> ProxyStatus {
        let mut changes = self.reports.changes();
        let wait = async {
            loop {
                changes.borrow_and_update();
                if let Some(status) = self.reports.get(&key()).filter(&wanted) {
                    return status;
                }
                changes.changed().await.expect("the reports live");
            }
        };
        timeout(DEADLINE, wait).await.unwrap_or_else(|_| {
            panic!(
                "never so: {:?}\n{}",
                self.reports.get(&key()),
                self.envoy.log()
            )
        })
    }

    pub(crate) async fn acknowledged(&self) -> ProxyStatus {
        let revision = Revision(self.revision);
        self.status(|status| status.acknowledged == revision && !status.pending)
            .await
    }

    /// Waits until the gateway at `at` answers so.
    pub(crate) async fn answers(&self, at: SocketAddr, wanted: impl Fn(&Answer) -> bool) {
        let until = Instant::now() + DEADLINE;
        let mut last = None;
        while Instant::now() < until {
            if let Some(mut client) = Client::connect(at).await
                && let Ok(answer) = client.get().await
            {
                if wanted(&answer) {
                    return;
                }
                last = Some(answer);
            }
            tokio::task::yield_now().await;
        }
        panic!("never answered so, last {last:?}");
    }
}

/// Requests on one connection, one a millisecond.
pub(crate) struct Load {
    count: Arc<AtomicUsize>,
    stop: CancellationToken,
    answers: tokio::task::JoinHandle<Vec<Answer>>,
}

impl Load {
    pub(crate) fn start(at: SocketAddr) -> Self {
        Self::of_host(at, "gateway")
    }

    pub(crate) fn of_host(at: SocketAddr, host: &'static str) -> Self {
        let (count, stop) = (Arc::new(AtomicUsize::new(0)), CancellationToken::new());
        let (counter, stopped) = (Arc::clone(&count), stop.clone());
        let answers = tokio::spawn(async move {
            let mut client = Client::connect(at).await.expect("the gateway listens");
            let mut answers = Vec::new();
            let mut pace = tokio::time::interval(Duration::from_millis(1));
            while !stopped.is_cancelled() {
                pace.tick().await;
                answers.push(
                    client
                        .get_of(host)
                        .await
                        .expect("every request is answered"),
                );
                counter.fetch_add(1, Ordering::Relaxed);
            }
            answers
        });
        Self {
            count,
            stop,
            answers,
        }
    }

    /// Waits for that many further answers.
    pub(crate) async fn more(&self, number: usize) {
        let until = Instant::now() + DEADLINE;
        let wanted = self.count.load(Ordering::Relaxed) + number;
        while self.count.load(Ordering::Relaxed) < wanted {
            assert!(
                Instant::now() < until && !self.answers.is_finished(),
                "the load stopped"
            );
            tokio::task::yield_now().await;
        }
    }

    pub(crate) async fn end(self) -> Vec<Answer> {
        self.stop.cancel();
        self.answers.await.expect("the load ends")
    }
}
