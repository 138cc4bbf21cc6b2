//! A real pipe, and destinations that come and go.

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
fn envoy(logs: &AccessLogs) -> pipe::Sender {
    pipe::OpenOptions::new().open_sender(logs.path()).unwrap()
}

async fn accept(listener: &TcpListener) -> TextLines<BufReader<TcpStream>> {
    let (stream, _) = listener.accept().await.unwrap();
    BufReader::new(stream).lines()
}

async fn next(lines: &mut TextLines<BufReader<TcpStream>>) -> Option<String> {
    lines.next_line().await.unwrap()
}

#[tokio::test]
async fn lines_go_to_the_address_at_their_beginning_in_order() {
    let folder = tempfile::tempdir().unwrap();
    let logs = AccessLogs::start(folder.path(), &proxy()).unwrap();
    let mode = fs::metadata(logs.path()).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    let [one, two] = [
        TcpListener::bind("127.0.0.1:0").await.unwrap(),
        TcpListener::bind("127.0.0.1:0").await.unwrap(),
    ];
    let [to_one, to_two] = [&one, &two].map(|listener| listener.local_addr().unwrap());
    let mut envoy = envoy(&logs);
    let text = format!("{to_one};a;1\nno address\n{to_two};b\n{to_one};c\n");
    envoy.write_all(text.as_bytes()).await.unwrap();
    let (mut at_one, mut at_two) = (accept(&one).await, accept(&two).await);
    assert_eq!(next(&mut at_one).await.as_deref(), Some("a;1"));
    assert_eq!(next(&mut at_one).await.as_deref(), Some("c"));
    assert_eq!(next(&mut at_two).await.as_deref(), Some("b"));
}

#[tokio::test]
async fn what_envoy_writes_last_is_sent_and_the_pipe_goes() {
    let folder = tempfile::tempdir().unwrap();
    let logs = AccessLogs::start(folder.path(), &proxy()).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let mut envoy = envoy(&logs);
    envoy
        .write_all(format!("{address};last\n").as_bytes())
        .await
        .unwrap();
    drop(envoy);
    let path = logs.path().to_owned();
    let (mut lines, ()) = tokio::join!(accept(&listener), logs.finish());
    assert_eq!(next(&mut lines).await.as_deref(), Some("last"));
    assert_eq!(next(&mut lines).await, None);
    assert!(!path.exists());
}

#[tokio::test]
async fn an_envoy_that_opens_the_pipe_again_is_read_again() {
    let folder = tempfile::tempdir().unwrap();
    let logs = AccessLogs::start(folder.path(), &proxy()).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    for text in ["first", "second"] {
        let line = format!("{address};{text}\n");
        envoy(&logs).write_all(line.as_bytes()).await.unwrap();
    }
    let mut lines = accept(&listener).await;
    assert_eq!(next(&mut lines).await.as_deref(), Some("first"));
    assert_eq!(next(&mut lines).await.as_deref(), Some("second"));
}

#[tokio::test]
async fn a_destination_that_comes_back_gets_lines_again() {
    let folder = tempfile::tempdir().unwrap();
    let logs = AccessLogs::start(folder.path(), &proxy()).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let mut envoy = envoy(&logs);
    let line = format!("{address};text\n");
    envoy.write_all(line.as_bytes()).await.unwrap();
    let mut lines = accept(&listener).await;
    assert_eq!(next(&mut lines).await.as_deref(), Some("text"));
    drop(lines);
    // Lines are dropped until it is connected again.
    let again = async {
        loop {
            envoy.write_all(line.as_bytes()).await.unwrap();
            tokio::task::yield_now().await;
        }
    };
    let mut lines = tokio::select! {
        lines = accept(&listener) => lines,
        () = again => panic!("never ends"),
    };
    assert_eq!(next(&mut lines).await.as_deref(), Some("text"));
}

#[tokio::test]
async fn no_line_is_lost_on_a_connection_that_a_collector_closes_while_it_is_idle() {
    let folder = tempfile::tempdir().unwrap();
    let logs = AccessLogs::start(folder.path(), &proxy()).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let mut envoy = envoy(&logs);
    for text in ["first", "second"] {
        let line = format!("{address};{text}\n");
        envoy.write_all(line.as_bytes()).await.unwrap();
        let accepted = tokio::time::timeout(Duration::from_secs(60), accept(&listener));
        let mut lines = accepted.await.expect("a new connection");
        assert_eq!(next(&mut lines).await.as_deref(), Some(text));
        lines.get_mut().get_mut().shutdown().await.unwrap();
        // The other end has seen it.
        assert_eq!(next(&mut lines).await, None);
    }
}

#[tokio::test]
async fn a_destination_that_does_not_read_never_stops_the_pipe() {
    let folder = tempfile::tempdir().unwrap();
    let logs = AccessLogs::start(folder.path(), &proxy()).unwrap();
    let deaf = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let [to_deaf, to_other] = [&deaf, &listener].map(|listener| listener.local_addr().unwrap());
    let mut envoy = envoy(&logs);
    let line = format!("{to_deaf};{}\n", "x".repeat(32 * 1024));
    // More than sockets and queue hold.
    for _ in 0..2_000 {
        envoy.write_all(line.as_bytes()).await.unwrap();
    }
    let line = format!("{to_other};through\n");
    envoy.write_all(line.as_bytes()).await.unwrap();
    let mut lines = accept(&listener).await;
    assert_eq!(next(&mut lines).await.as_deref(), Some("through"));
}

/// A collector that is named by an address gets another one whenever it is started anew.
#[tokio::test]
async fn however_many_destinations_there_were_a_new_one_gets_its_lines() {
    let folder = tempfile::tempdir().unwrap();
    let logs = AccessLogs::start(folder.path(), &proxy()).unwrap();
    let mut envoy = envoy(&logs);
    let mut former = Vec::new();
    for n in 0..200 {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let line = format!("{};{n}\n", listener.local_addr().unwrap());
        envoy.write_all(line.as_bytes()).await.unwrap();
        let accepted = tokio::time::timeout(Duration::from_secs(60), accept(&listener)).await;
        let mut lines = accepted.expect("its line comes");
        assert_eq!(next(&mut lines).await, Some(n.to_string()));
        former.push((listener, lines));
    }
    // Nothing is kept open for those that nobody names any more.
    let (_, first) = &mut former[0];
    assert_eq!(next(first).await, None);
}

#[test]
fn the_name_is_cut_and_stays_in_the_folder() {
    let long = StartingProxy {
        name: "n".repeat(200),
        ..proxy()
    };
    let cut = path(Path::new("/w"), &long).unwrap();
    assert_eq!(cut.as_os_str().len(), 98 + ".sock".len());
    assert_eq!(cut.parent(), Some(Path::new("/w")));
    let deep = PathBuf::from(format!("/{}", "d".repeat(97)));
    assert!(path(&deep, &proxy()).is_err());
}
