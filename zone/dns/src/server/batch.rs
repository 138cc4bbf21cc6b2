//! Sends UDP responses in batches. A response that is sent alone wakes its client, which preempts
//! the server. That context switch costs more than reading a query and writing its response.

use std::io::IoSlice;
use std::net::SocketAddr;

use rustix::net::{MMsgHdr, SendAncillaryBuffer, SendFlags, SocketAddrAny, sendmmsg};
use tokio::io::Interest;
use tokio::net::UdpSocket;

/// Pending responses with their destination addresses.
#[derive(Debug, Default)]
pub(super) struct ResponseBatch(Vec<(SocketAddrAny, Vec<u8>)>);

impl ResponseBatch {
    /// Maximum number of queries to read before sending their responses.
    pub(super) const MAX_LEN: usize = 32;

    /// Adds a response to the batch.
    pub(super) fn push(&mut self, to: SocketAddr, answer: Vec<u8>) {
        self.0.push((to.into(), answer));
    }

    /// Sends all responses and leaves the batch empty.
    pub(super) async fn send(&mut self, socket: &UdpSocket) {
        while !self.0.is_empty() {
            let sent = socket.async_io(Interest::WRITABLE, || self.try_send(socket));
            // An error refers to the first response. Drop that one and send the rest.
            let done = sent.await.unwrap_or(1);
            self.0.drain(..done);
        }
    }

    /// Returns the number of responses sent, counted from the start of the batch.
    fn try_send(&self, socket: &UdpSocket) -> std::io::Result<usize> {
        let answers = self.0.iter();
        let mut parts: Vec<_> = answers
            .map(|(to, answer)| (to, [IoSlice::new(answer)], SendAncillaryBuffer::default()))
            .collect();
        let mut messages: Vec<_> = (parts.iter_mut())
            .map(|(to, answer, control)| MMsgHdr::new_with_addr(to, answer, control))
            .collect();
        Ok(sendmmsg(socket, &mut messages, SendFlags::empty())?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn send_delivers_remaining_responses_after_error() {
        let bind = || UdpSocket::bind("127.0.0.1:0");
        let (server, first, second) = tokio::try_join!(bind(), bind(), bind()).unwrap();
        let mut batch = ResponseBatch::default();
        batch.push(first.local_addr().unwrap(), b"one".to_vec());
        // Exceeds the maximum datagram size.
        batch.push(second.local_addr().unwrap(), vec![0; 70_000]);
        batch.push(second.local_addr().unwrap(), b"other".to_vec());
        batch.send(&server).await;
        assert!(batch.0.is_empty());
        for (client, expected) in [(first, &b"one"[..]), (second, b"other")] {
            let mut answer = [0; 16];
            let length = client.recv(&mut answer).await.unwrap();
            assert_eq!(&answer[..length], expected);
        }
    }
}
