//! TCP collector for the gateway's access log.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::TcpListener;

/// Stores the lines received on a TCP address.
pub(crate) struct Collector(Arc<Mutex<Vec<String>>>);

impl Collector {
    pub(crate) async fn start(address: SocketAddr) -> Self {
        let listener = TcpListener::bind(address).await.unwrap();
        let lines = Arc::<Mutex<Vec<String>>>::default();
        let collector = Self(Arc::clone(&lines));
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let lines = Arc::clone(&lines);
                tokio::spawn(async move {
                    let mut incoming = BufReader::new(stream).lines();
                    while let Ok(Some(line)) = incoming.next_line().await {
                        lines.lock().unwrap().push(line);
                    }
                });
            }
        });
        collector
    }

    /// Returns whether a received line contains `text`.
    pub(crate) fn contains(&self, text: &str) -> bool {
        let lines = self.0.lock().unwrap();
        lines.iter().any(|line| line.contains(text))
    }
}
