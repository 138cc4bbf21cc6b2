//! Tests log forwarding with a real pipe and TCP destinations.

use std::os::unix::fs::PermissionsExt as _;

use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines as TextLines};
use tokio::net::{TcpListener, TcpStream};

use super::*;

fn proxy() -> StartingProxy {
    StartingProxy {
        mesh: "default".to_owned(),
        name: "gw-1".to_owned(),
        ..StartingProxy::default()
    }
}

/// Opens the pipe as Envoy does.
fn open_pipe(logs: &AccessLogs) -> pipe::Sender {
    pipe::OpenOptions::new().open_sender(logs.path()).unwrap()
}

async fn accept(listener: &TcpListener) -> TextLines<BufReader<TcpStream>> {
    let (stream, _) = listener.accept().await.unwrap();
    BufReader::new(stream).lines()
}

async fn next_line(lines: &mut TextLines<BufReader<TcpStream>>) -> Option<String> {
    lines.next_line().await.unwrap()
}

#[tokio::test]
async fn lines_are_forwarded_in_order_by_address() {
    let dir = tempfile::tempdir().unwrap();
    let logs = AccessLogs::start(dir.path(), &proxy()).unwrap();
    let mode = fs::metadata(logs.path()).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    let [one, two] = [
        TcpListener::bind("127.0.0.1:0").await.unwrap(),
        TcpListener::bind("127.0.0.1:0").await.unwrap(),
    ];
    let [to_one, to_two] = [&one, &two].map(|listener| listener.local_addr().unwrap());
    let mut envoy = open_pipe(&logs);
    let text = format!("{to_one};a;1\nno address\n{to_two};b\n{to_one};c\n");
    envoy.write_all(text.as_bytes()).await.unwrap();
    let mut at_one = accept(&one).await;
    let mut at_two = accept(&two).await;
    assert_eq!(next_line(&mut at_one).await.as_deref(), Some("a;1"));
    assert_eq!(next_line(&mut at_one).await.as_deref(), Some("c"));
    assert_eq!(next_line(&mut at_two).await.as_deref(), Some("b"));
}

#[tokio::test]
async fn finish_flushes_lines_and_removes_pipe() {
    let dir = tempfile::tempdir().unwrap();
    let logs = AccessLogs::start(dir.path(), &proxy()).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let mut envoy = open_pipe(&logs);
    envoy
        .write_all(format!("{address};last\n").as_bytes())
        .await
        .unwrap();
    drop(envoy);
    let path = logs.path().to_owned();
    let (mut lines, ()) = tokio::join!(accept(&listener), logs.finish());
    assert_eq!(next_line(&mut lines).await.as_deref(), Some("last"));
    assert_eq!(next_line(&mut lines).await, None);
    assert!(!path.exists());
}

#[tokio::test]
async fn pipe_survives_reopening() {
    let dir = tempfile::tempdir().unwrap();
    let logs = AccessLogs::start(dir.path(), &proxy()).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    for text in ["first", "second"] {
        let line = format!("{address};{text}\n");
        open_pipe(&logs).write_all(line.as_bytes()).await.unwrap();
    }
    let mut lines = accept(&listener).await;
    assert_eq!(next_line(&mut lines).await.as_deref(), Some("first"));
    assert_eq!(next_line(&mut lines).await.as_deref(), Some("second"));
}

#[tokio::test]
async fn forwarding_resumes_after_reconnect() {
    let dir = tempfile::tempdir().unwrap();
    let logs = AccessLogs::start(dir.path(), &proxy()).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let mut envoy = open_pipe(&logs);
    let line = format!("{address};text\n");
    envoy.write_all(line.as_bytes()).await.unwrap();
    let mut lines = accept(&listener).await;
    assert_eq!(next_line(&mut lines).await.as_deref(), Some("text"));
    drop(lines);
    // Lines are dropped until the forwarder reconnects.
    let keep_writing = async {
        loop {
            envoy.write_all(line.as_bytes()).await.unwrap();
            tokio::task::yield_now().await;
        }
    };
    let mut lines = tokio::select! {
        lines = accept(&listener) => lines,
        () = keep_writing => panic!("the writer loop never returns"),
    };
    assert_eq!(next_line(&mut lines).await.as_deref(), Some("text"));
}

#[tokio::test]
async fn idle_connection_close_loses_no_lines() {
    let dir = tempfile::tempdir().unwrap();
    let logs = AccessLogs::start(dir.path(), &proxy()).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let mut envoy = open_pipe(&logs);
    for text in ["first", "second"] {
        let line = format!("{address};{text}\n");
        envoy.write_all(line.as_bytes()).await.unwrap();
        let accepted = tokio::time::timeout(Duration::from_secs(60), accept(&listener));
        let mut lines = accepted.await.expect("a new connection");
        assert_eq!(next_line(&mut lines).await.as_deref(), Some(text));
        lines.get_mut().get_mut().shutdown().await.unwrap();
        // Wait until the forwarder has noticed the close.
        assert_eq!(next_line(&mut lines).await, None);
    }
}

#[tokio::test]
async fn stalled_destination_does_not_block_pipe() {
    let dir = tempfile::tempdir().unwrap();
    let logs = AccessLogs::start(dir.path(), &proxy()).unwrap();
    let stalled = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let [stalled_address, other_address] =
        [&stalled, &listener].map(|listener| listener.local_addr().unwrap());
    let mut envoy = open_pipe(&logs);
    let line = format!("{stalled_address};{}\n", "x".repeat(32 * 1024));
    // Write more than the socket buffers and the queue can hold.
    for _ in 0..2_000 {
        envoy.write_all(line.as_bytes()).await.unwrap();
    }
    let line = format!("{other_address};through\n");
    envoy.write_all(line.as_bytes()).await.unwrap();
    let mut lines = accept(&listener).await;
    assert_eq!(next_line(&mut lines).await.as_deref(), Some("through"));
}

/// A collector that is configured by IP address may get a new one on every restart.
#[tokio::test]
async fn new_destination_evicts_oldest() {
    let dir = tempfile::tempdir().unwrap();
    let logs = AccessLogs::start(dir.path(), &proxy()).unwrap();
    let mut envoy = open_pipe(&logs);
    let mut previous = Vec::new();
    for n in 0..200 {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let line = format!("{};{n}\n", listener.local_addr().unwrap());
        envoy.write_all(line.as_bytes()).await.unwrap();
        let accepted = tokio::time::timeout(Duration::from_secs(60), accept(&listener)).await;
        let mut lines = accepted.expect("the forwarder connects");
        assert_eq!(next_line(&mut lines).await, Some(n.to_string()));
        previous.push((listener, lines));
    }
    // Connections to evicted destinations are closed.
    let (_, first) = &mut previous[0];
    assert_eq!(next_line(first).await, None);
}

#[test]
fn pipe_name_is_truncated_within_dir() {
    let long = StartingProxy {
        name: "n".repeat(200),
        ..proxy()
    };
    let truncated = pipe_path(Path::new("/w"), &long).unwrap();
    assert_eq!(truncated.as_os_str().len(), 98 + ".sock".len());
    assert_eq!(truncated.parent(), Some(Path::new("/w")));
    let deep = PathBuf::from(format!("/{}", "d".repeat(97)));
    assert!(pipe_path(&deep, &proxy()).is_err());
}
