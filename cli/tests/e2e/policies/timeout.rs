//! Timeout: what ends when it takes too long.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use tokio::net::{TcpSocket, TcpStream};
use torii_local::wait_until;

use super::stage::{SERVICE, Stage};
use crate::DEADLINE;

pub(super) async fn each_kind_of_waiting_has_its_end(stage: &Stage) {
    stage.apply_example("timeout").await;
    let started = Instant::now();
    let answer = stage.ask("/hold").await;
    assert_eq!(answer.status.as_u16(), 504);
    assert_eq!(answer.body, "upstream request timeout");
    // Envoy's loop reads the clock once a round, so its timers may be a little early.
    assert!(started.elapsed() >= Duration::from_millis(900));

    stage.ask("/").await;
    wait_until("idle connections are closed", DEADLINE, || async {
        match stage.app.connections() {
            0 => Ok(()),
            open => Err(format!("{open} connections")),
        }
    })
    .await
    .unwrap();

    let long = ("requestTimeout: 1s", "requestTimeout: 30s");
    let silent = ("idleTimeout: 2s", "streamIdleTimeout: 300ms");
    stage.apply_changed("timeout", &[long, silent]).await;
    let answer = stage.ask("/hold").await;
    assert_eq!(answer.status.as_u16(), 504);
    assert_eq!(answer.body, "stream timeout");

    let whole = ("idleTimeout: 2s", "maxStreamDuration: 300ms");
    stage.apply_changed("timeout", &[long, whole]).await;
    let answer = stage.ask("/hold").await;
    assert_eq!(answer.body, "upstream max stream duration reached");
    stage.delete("timeout", "demo-app").await;
    stage.app.release();
}

/// Not even what the policy for all services says.
pub(super) async fn zero_is_no_limit(stage: &Stage) {
    let other = stage.backend(5016).await;
    stage.join("other", "other", "http", &other).await;
    stage
        .route("other", "/hold/other", &["kuma.io/service: other"])
        .await;
    let everybody = [(SERVICE, "'*'"), ("name: demo-app", "name: everybody")];
    stage.apply_changed("timeout", &everybody).await;
    let unlimited = [("requestTimeout: 1s", "requestTimeout: 0s")];
    stage.apply_changed("timeout", &unlimited).await;
    stage.answers("/hold/other", 504).await;

    let unlimited = stage.ask("/hold/unlimited");
    let limited = async {
        wait_until("the other has begun", DEADLINE, || async {
            let hits = stage.app.hits("GET /hold/unlimited");
            (hits > 0).then_some(()).ok_or_else(String::new)
        })
        .await
        .unwrap();
        let answer = stage.ask("/hold/other").await;
        assert_eq!(answer.status.as_u16(), 504);
        stage.app.release();
    };
    let (answer, ()) = tokio::join!(unlimited, limited);
    assert_eq!(answer.status.as_u16(), 200);
    stage.delete("timeout", "demo-app").await;
    stage.delete("timeout", "everybody").await;
    stage.delete("meshgatewayroute", "other").await;
    stage.leave("other").await;
}

/// A listener whose queue is full: nobody gets a connection any more, and nobody is told.
pub(super) struct Deaf {
    pub(super) address: SocketAddr,
    _listener: tokio::net::TcpListener,
    _queue: Vec<TcpStream>,
}

impl Deaf {
    pub(super) async fn start(address: SocketAddr) -> Self {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(address).unwrap();
        let listener = socket.listen(1).unwrap();
        let mut queue = Vec::new();
        while let Ok(stream) =
            tokio::time::timeout(Duration::from_millis(200), TcpStream::connect(address)).await
        {
            queue.push(stream.unwrap());
        }
        Self {
            address,
            _listener: listener,
            _queue: queue,
        }
    }
}

pub(super) async fn a_connection_that_is_not_made_in_time_is_given_up(stage: &Stage) {
    let deaf = Deaf::start(SocketAddr::from((stage.address(), 5009))).await;
    stage.join_at("deaf", "deaf", "http", deaf.address).await;
    stage
        .route("deaf", "/deaf", &["kuma.io/service: deaf"])
        .await;
    let words = [
        (SERVICE, "deaf"),
        ("connectTimeout: 500ms", "connectTimeout: 50ms"),
        ("requestTimeout: 1s", "requestTimeout: 30s"),
    ];
    stage.apply_changed("timeout", &words).await;
    // With the mesh's own 2 s for a connection the five retries would take as long as a probe waits.
    let given_up = wait_until("the connection is given up", DEADLINE, || async {
        let answer = stage.ask("/deaf").await;
        (answer.status.as_u16() == 503 && answer.body.contains("connection timeout"))
            .then_some(())
            .ok_or_else(|| format!("{} {}", answer.status, answer.body))
    });
    given_up.await.unwrap();
    stage.delete("timeout", "demo-app").await;
    stage.delete("meshgatewayroute", "deaf").await;
    stage.leave("deaf").await;
}
