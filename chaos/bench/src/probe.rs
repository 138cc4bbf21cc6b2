//! Polls a gateway every millisecond over one keep-alive connection and reports when the response
//! changes.

use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// The parts of a gateway response that the probe compares.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BenchResponse {
    /// HTTP status.
    pub status: u16,
    /// Value of the response header `x-torii-change`, or empty.
    pub header: String,
    /// Response body.
    pub body: String,
}

impl BenchResponse {
    pub fn ok(header: &str, body: &str) -> Self {
        Self {
            status: 200,
            header: header.to_owned(),
            body: body.to_owned(),
        }
    }
}

#[derive(Debug)]
struct Expected {
    old: BenchResponse,
    new: BenchResponse,
    seen_new: bool,
}

#[derive(Debug)]
struct Shared {
    expected: Mutex<Option<Expected>>,
    stop: AtomicBool,
    requests: AtomicU64,
    unexpected: AtomicU64,
    last_unexpected: Mutex<Option<BenchResponse>>,
}

/// A thread that polls one gateway.
#[derive(Debug)]
pub struct Probe {
    shared: Arc<Shared>,
    changed: mpsc::Receiver<Instant>,
    thread: Option<JoinHandle<()>>,
}

impl Probe {
    /// Starts requesting `/` from `address` with the given `host` header.
    pub fn start(address: SocketAddr, host: &str) -> Self {
        let shared = Arc::new(Shared {
            expected: Mutex::new(None),
            stop: AtomicBool::new(false),
            requests: AtomicU64::new(0),
            unexpected: AtomicU64::new(0),
            last_unexpected: Mutex::new(None),
        });
        let (changed_tx, changed) = mpsc::channel();
        let request = format!("GET / HTTP/1.1\r\nhost: {host}\r\n\r\n");
        let thread = std::thread::spawn({
            let shared = Arc::clone(&shared);
            move || run(address, request.as_bytes(), &shared, &changed_tx)
        });
        Self {
            shared,
            changed,
            thread: Some(thread),
        }
    }

    /// Expects only `old` or `new` from now on, and only `new` once it has been seen.
    pub fn expect(&self, old: BenchResponse, new: BenchResponse) {
        while self.changed.try_recv().is_ok() {}
        *lock(&self.shared.expected) = Some(Expected {
            old,
            new,
            seen_new: false,
        });
    }

    /// Waits for the first new response and returns its arrival time, or `None` after `limit`.
    pub fn wait(&self, limit: Duration) -> Option<Instant> {
        self.changed.recv_timeout(limit).ok()
    }

    /// Returns the numbers of requests sent and of unexpected responses. A response is unexpected
    /// if it is neither the old nor the new one, or if it is the old one after the new one.
    pub fn counts(&self) -> (u64, u64) {
        (
            self.shared.requests.load(Ordering::Relaxed),
            self.shared.unexpected.load(Ordering::Relaxed),
        )
    }

    /// Returns the last unexpected response, for diagnosing a failed run.
    pub fn last_unexpected(&self) -> Option<BenchResponse> {
        lock(&self.shared.last_unexpected).clone()
    }
}

impl Drop for Probe {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn run(address: SocketAddr, request: &[u8], shared: &Shared, changed_tx: &mpsc::Sender<Instant>) {
    const PERIOD: Duration = Duration::from_millis(1);
    let mut connection: Option<TcpStream> = None;
    let mut next = Instant::now();
    while !shared.stop.load(Ordering::Relaxed) {
        let response = send_request(address, &mut connection, request);
        let now = Instant::now();
        shared.requests.fetch_add(1, Ordering::Relaxed);
        check_response(shared, response, now, changed_tx);
        next += PERIOD;
        match next.checked_duration_since(Instant::now()) {
            Some(remaining) => std::thread::sleep(remaining),
            None => next = Instant::now(),
        }
    }
}

fn check_response(
    shared: &Shared,
    response: io::Result<BenchResponse>,
    now: Instant,
    changed_tx: &mpsc::Sender<Instant>,
) {
    let response = response.unwrap_or_else(|error| BenchResponse {
        status: 0,
        header: String::new(),
        body: error.to_string(),
    });
    let mut expected = lock(&shared.expected);
    let Some(expected) = expected.as_mut() else {
        return;
    };
    if response == expected.new {
        if !expected.seen_new {
            expected.seen_new = true;
            let _ = changed_tx.send(now);
        }
    } else if response != expected.old || expected.seen_new {
        shared.unexpected.fetch_add(1, Ordering::Relaxed);
        *lock(&shared.last_unexpected) = Some(response);
    }
}

fn send_request(
    address: SocketAddr,
    connection: &mut Option<TcpStream>,
    request: &[u8],
) -> io::Result<BenchResponse> {
    let stream = match connection {
        Some(stream) => stream,
        None => {
            let stream = TcpStream::connect(address)?;
            stream.set_nodelay(true)?;
            stream.set_read_timeout(Some(Duration::from_secs(5)))?;
            connection.insert(stream)
        }
    };
    let response = stream
        .write_all(request)
        .and_then(|()| read_response(stream));
    if !matches!(&response, Ok((_, true))) {
        *connection = None;
    }
    response.map(|(response, _)| response)
}

/// Reads a response, and returns it and whether the connection stays open. Supports only what the
/// measured gateways send: a body with `content-length`, or no body.
///
/// # Errors
/// Fails if the connection fails or closes first.
pub fn read_response(stream: &mut TcpStream) -> io::Result<(BenchResponse, bool)> {
    let mut buffer = Vec::with_capacity(1024);
    let mut chunk = [0; 4096];
    let head_end = loop {
        if let Some(at) = find(&buffer, b"\r\n\r\n") {
            break at + 4;
        }
        let read = stream.read(&mut chunk)?;
        if read == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        buffer.extend_from_slice(chunk.get(..read).unwrap_or_default());
    };
    let head = String::from_utf8_lossy(buffer.get(..head_end).unwrap_or_default()).into_owned();
    let field = |name: &str| {
        head.lines()
            .filter_map(|line| line.split_once(':'))
            .find(|(key, _)| key.eq_ignore_ascii_case(name))
            .map(|(_, value)| value.trim().to_owned())
    };
    let length: usize = field("content-length")
        .and_then(|text| text.parse().ok())
        .unwrap_or(0);
    while buffer.len() < head_end + length {
        let read = stream.read(&mut chunk)?;
        if read == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        buffer.extend_from_slice(chunk.get(..read).unwrap_or_default());
    }
    let status = head
        .split(' ')
        .nth(1)
        .and_then(|text| text.parse().ok())
        .unwrap_or(0);
    let body = buffer.get(head_end..head_end + length).unwrap_or_default();
    let response = BenchResponse {
        status,
        header: field("x-torii-change").unwrap_or_default(),
        body: String::from_utf8_lossy(body).trim().to_owned(),
    };
    let keep_alive = field("connection").is_none_or(|value| !value.eq_ignore_ascii_case("close"));
    Ok((response, keep_alive))
}

fn find(haystack: &[u8], needle: &[u8]) -> Option<usize> {
    haystack
        .windows(needle.len())
        .position(|window| window == needle)
}
