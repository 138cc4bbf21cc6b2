//! A minimal HTTP/1.1 application that records its requests.

use std::io::{BufRead as _, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

/// Responds to `/503` with that status, and to all other paths with 200. The response has a body
/// only if the request accepts `text/plain`.
#[derive(Clone, Default)]
pub(super) struct App {
    requests: Arc<Mutex<Vec<String>>>,
    relays_failure: bool,
}

impl App {
    pub(super) fn start(address: SocketAddr) -> Self {
        Self::default().listen(address, |stream| stream)
    }

    /// Returns an application whose responses claim that it did not receive the request.
    pub(super) fn relaying_failures() -> Self {
        Self {
            relays_failure: true,
            ..Self::default()
        }
    }

    /// Serves the connections that `wrap` returns.
    pub(super) fn listen<S: Read + Write + Send + 'static>(
        self,
        address: SocketAddr,
        wrap: impl Fn(TcpStream) -> S + Send + 'static,
    ) -> Self {
        let listener = TcpListener::bind(address).unwrap();
        let app = self.clone();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let app = app.clone();
                let stream = wrap(stream);
                thread::spawn(move || app.serve(BufReader::new(stream)));
            }
        });
        self
    }

    /// Returns the number of requests whose head contains `text`.
    pub(super) fn count(&self, text: &str) -> usize {
        let requests = self.requests.lock().unwrap();
        requests.iter().filter(|head| head.contains(text)).count()
    }

    fn serve(&self, mut stream: BufReader<impl Read + Write>) -> Option<()> {
        loop {
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                stream.read_line(&mut head).ok().filter(|read| *read > 0)?;
            }
            let status = if head.contains(" /503 ") { 503 } else { 200 };
            let length = if head.contains("accept: text/plain") {
                100
            } else {
                0
            };
            if !head.contains(torii_ir::ProbeRequest::RESPONSE_PATH) {
                self.requests.lock().unwrap().push(head);
            }
            let relayed = if self.relays_failure {
                "x-torii-unsent: true\r\n"
            } else {
                ""
            };
            let response = format!(
                "HTTP/1.1 {status} -\r\n{relayed}content-length: {length}\r\n\r\n{}",
                "a".repeat(length)
            );
            stream.get_mut().write_all(response.as_bytes()).ok()?;
        }
    }
}
