//! Defaults that hold without a policy (`docs/defaults.md`), and for what a policy leaves out: with services that are dead,
//! gone, slow.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use http::Method;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use torii_local::wait_until;

use super::stage::{SERVICE, Stage};
use super::timeout::Deaf;
use crate::DEADLINE;

/// Clients that ask at the same time: more than the three retries at a time that Envoy has by itself.
const CLIENTS: usize = 30;
/// More than a connection buffers.
const UPLOAD: usize = 100_000;

/// The status line of an answer to a request with a body of this many bytes, however long it takes.
async fn answer(gateway: SocketAddr, method: Method, path: &str, body: usize) -> String {
    let mut stream = TcpStream::connect(gateway).await.unwrap();
    let head = format!(
        "{method} {path} HTTP/1.1\r\nhost: foo.example.com\r\nconnection: close\r\ncontent-length: {body}\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    // An answer that comes before the end of the request may close the connection.
    let _ = stream.write_all(&vec![b'x'; body]).await;
    let mut answer = Vec::new();
    let _ = stream.read_to_end(&mut answer).await;
    let answer = String::from_utf8_lossy(&answer);
    answer.lines().next().unwrap_or_default().to_owned()
}

/// A service that takes a request, does the work, and dies before it answers. How often it did.
async fn dying(address: SocketAddr) -> Arc<AtomicUsize> {
    let listener = TcpListener::bind(address).await.unwrap();
    let done = Arc::new(AtomicUsize::new(0));
    let count = done.clone();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = [0; 4096];
            // A connection that was made and not needed is no work.
            if stream.read(&mut request).await.is_ok_and(|read| read > 0) {
                count.fetch_add(1, Ordering::SeqCst);
            }
        }
    });
    done
}

pub(super) async fn a_request_that_was_sent_is_repeated_only_if_it_is_safe(stage: &Stage) {
    let address = SocketAddr::from((stage.address(), 5011));
    let done = dying(address).await;
    stage.join_at("dying", "dying", "http", address).await;
    stage
        .route("dying", "/dying", &["kuma.io/service: dying"])
        .await;
    wait_until("the service is there", DEADLINE, || async {
        stage.ask("/dying").await;
        let done = done.swap(0, Ordering::SeqCst);
        (done > 0).then_some(()).ok_or_else(String::new)
    })
    .await
    .unwrap();
    for (method, times) in [(Method::POST, 1), (Method::PATCH, 1), (Method::GET, 6)] {
        let answer = stage.send(&method, "/dying", &[]).await.unwrap();
        assert_eq!(answer.status.as_u16(), 503, "{method}");
        assert_eq!(done.swap(0, Ordering::SeqCst), times, "{method}");
    }
    stage.delete("meshgatewayroute", "dying").await;
    stage.leave("dying").await;
}

/// A try that takes too long was sent all the same. The policy is for all services, so that Envoy is told once for a host.
pub(super) async fn slow_work_is_done_once_unless_the_policy_says_when(stage: &Stage) {
    let policy = |conditions: &str| {
        format!(
            "{{type: Retry, mesh: default, name: slow, sources: [{{match: {{kuma.io/service: '*'}}}}], destinations: [{{match: \
             {{kuma.io/service: '*'}}}}], conf: {{http: {{numRetries: 1, perTryTimeout: 1s{conditions}}}}}}}"
        )
    };
    for (conditions, rows) in [
        ("", &[(Method::POST, 1), (Method::GET, 2)][..]),
        (", retryOn: [gateway_error]", &[(Method::PUT, 2)]),
        (", retryOn: [connect_failure]", &[(Method::OPTIONS, 1)]),
    ] {
        stage.apply(&policy(conditions)).await;
        for (method, times) in rows {
            let answer = stage.send(method, "/hold/work", &[]).await.unwrap();
            assert_eq!(answer.status.as_u16(), 504, "{method}{conditions}");
            let done = stage.app.hits(&format!("{method} /hold/work"));
            assert_eq!(done, *times, "{method}{conditions}");
        }
    }
    stage.delete("retry", "slow").await;
    stage.app.release();
}

/// Requests that wait as long polls or WebSockets do: more than the 1,024 that Envoy allows by itself, and Kuma's policies.
pub(super) async fn many_who_wait_shut_nobody_out(stage: &Stage) {
    const MANY: usize = 1_100;
    torii_runtime::fd_limit::raise_limit();
    let gateway = SocketAddr::from((stage.address(), 8080));
    let mut waiting = JoinSet::new();
    for _ in 0..MANY {
        waiting.spawn(answer(gateway, Method::GET, "/hold/many", 0));
    }
    wait_until("all of them wait", DEADLINE, || async {
        match stage.app.hits("GET /hold/many") {
            MANY => Ok(()),
            some => Err(some.to_string()),
        }
    })
    .await
    .unwrap();
    assert_eq!(stage.ask("/").await.status.as_u16(), 200);
    stage.app.release();
    let answers = waiting.join_all().await;
    assert!(answers.iter().all(|answer| answer == "HTTP/1.1 200 OK"));
}

pub(super) async fn a_dead_instance_beside_a_good_one_costs_nobody(stage: &Stage) {
    let good = stage.backend(5012).await;
    stage.join("good", "half", "http", &good).await;
    stage
        .route("half", "/half", &["kuma.io/service: half"])
        .await;
    stage.answers("/half", 200).await;

    // Its process is dead: connections are refused.
    let dead = SocketAddr::from((stage.address(), 5013));
    stage.join_at("dead", "half", "http", dead).await;
    everybody_is_answered(stage, "a dead process").await;
    stage.leave("dead").await;

    // Its machine is gone: nobody refuses anything.
    let gone = Deaf::start(SocketAddr::from((stage.address(), 5014))).await;
    stage.join_at("gone", "half", "http", gone.address).await;
    everybody_is_answered(stage, "a machine that is gone").await;
    stage.leave("gone").await;
    stage.delete("meshgatewayroute", "half").await;
    stage.leave("good").await;
}

/// All clients at once, some times, with and without a body.
async fn everybody_is_answered(stage: &Stage, beside: &str) {
    let gateway = SocketAddr::from((stage.address(), 8080));
    for round in 0..4 {
        let mut clients = JoinSet::new();
        for _ in 0..CLIENTS / 2 {
            clients.spawn(answer(gateway, Method::GET, "/half", 0));
            clients.spawn(answer(gateway, Method::POST, "/half", UPLOAD));
        }
        for answer in clients.join_all().await {
            assert_eq!(answer, "HTTP/1.1 200 OK", "{beside}, round {round}");
        }
    }
}

pub(super) async fn an_instance_that_is_taken_away_gets_nothing_although_its_health_is_checked(
    stage: &Stage,
) {
    stage.apply_example("health-check").await;
    let other = stage.backend(5015).await;
    stage.join("other", SERVICE, "http", &other).await;
    let share = || async {
        let before = other.hits("GET /");
        for _ in 0..10 {
            stage.ask("/").await;
        }
        other.hits("GET /") - before
    };
    wait_until("it gets its share", DEADLINE, || async {
        (share().await > 0).then_some(()).ok_or_else(String::new)
    })
    .await
    .unwrap();
    stage.leave("other").await;
    wait_until("it gets nothing", DEADLINE, || async {
        match share().await {
            0 => Ok(()),
            more => Err(format!("{more} of 10 requests")),
        }
    })
    .await
    .unwrap();
    stage.delete("healthcheck", "demo-app").await;
}

/// Longer than the 5 s that gateways of Kuma let a page be computed, whatever the policy says.
pub(super) async fn a_page_may_take_as_long_as_the_request_timeout_says(stage: &Stage) {
    const PAGE: Duration = Duration::from_millis(5_500);
    let words = [
        ("requestTimeout: 1s", "requestTimeout: 60s"),
        ("  connectTimeout: 500ms\n", ""),
    ];
    stage.apply_changed("timeout", &words).await;
    let computed = async {
        tokio::time::sleep(PAGE).await;
        stage.app.release();
    };
    let gateway = SocketAddr::from((stage.address(), 8080));
    let page = answer(gateway, Method::GET, "/hold/page", 0);
    let (answer, ()) = tokio::join!(page, computed);
    assert_eq!(answer, "HTTP/1.1 200 OK");
    stage.delete("timeout", "demo-app").await;
}
