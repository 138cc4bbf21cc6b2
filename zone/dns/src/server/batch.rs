//! Answers over UDP that leave together. Each that leaves alone wakes its client, who takes the processor from the server: that costs
//! more than to read a question and write its answer.

use std::io::IoSlice;
use std::net::SocketAddr;

use rustix::net::{MMsgHdr, SendAncillaryBuffer, SendFlags, SocketAddrAny, sendmmsg};
use tokio::io::Interest;
use tokio::net::UdpSocket;

/// Answers, each with its client.
#[derive(Debug, Default)]
pub(super) struct ResponseBatch(Vec<(SocketAddrAny, Vec<u8>)>);

impl ResponseBatch {
    /// Most questions that are read before the first of them is answered.
    pub(super) const MOST: usize = 32;

    /// Adds an answer.
    pub(super) fn push(&mut self, to: SocketAddr, answer: Vec<u8>) {
        self.0.push((to.into(), answer));
    }

    /// Sends all, and is empty then.
    pub(super) async fn send(&mut self, socket: &UdpSocket) {
        while !self.0.is_empty() {
            let sent = socket.async_io(Interest::WRITABLE, || self.try_send(socket));
            // An error is about the first. Who does not wait for it any more misses nothing.
            let done = sent.await.unwrap_or(1);
            self.0.drain(..done);
        }
    }

    /// Returns how many were sent, from the first on.
    fn try_send(&self, socket: &UdpSocket) -> std::io::Result<usize> {
        let answers = self.0.iter();
        let mut parts: Vec<_> = answers
            .map(|(to, answer)| (to, [IoSlice::new(answer)], SendAncillaryBuffer::default()))
            .collect();
        let mut messages: Vec<_> = (parts.iter_mut())
            .map(|(to, answer, nothing)| MMsgHdr::new_with_addr(to, answer, nothing))
            .collect();
        Ok(sendmmsg(socket, &mut messages, SendFlags::empty())?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn each_gets_his_own_though_one_between_them_cannot_be_sent() {
        let bind = || UdpSocket::bind("127.0.0.1:0");
        let (server, one, other) = tokio::try_join!(bind(), bind(), bind()).unwrap();
        let mut batch = ResponseBatch::default();
        batch.push(one.local_addr().unwrap(), b"one".to_vec());
        // No datagram is so long.
        batch.push(other.local_addr().unwrap(), vec![0; 70_000]);
        batch.push(other.local_addr().unwrap(), b"other".to_vec());
        batch.send(&server).await;
        assert!(batch.0.is_empty());
        for (client, expected) in [(one, &b"one"[..]), (other, b"other")] {
            let mut answer = [0; 16];
            let length = client.recv(&mut answer).await.unwrap();
            assert_eq!(&answer[..length], expected);
        }
    }
}
