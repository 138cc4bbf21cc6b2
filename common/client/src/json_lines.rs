//! Reads streamed responses that have one JSON document per line.

use bytes::BytesMut;
use serde::de::DeserializeOwned;

use super::nodes::CHECK_GRACE;
use super::rest::RestResponse;
use super::{ClientError, HttpRequest, RestClient, TransportError};

/// An open stream of JSON lines from one node.
pub(super) struct JsonLines<'a> {
    client: &'a RestClient,
    response: RestResponse,
    buffer: LineBuffer,
    max_line_bytes: usize,
}

impl<'a> JsonLines<'a> {
    /// Requests `path` from the first node that responds.
    pub(super) async fn open(client: &'a RestClient, path: String) -> Result<Self, ClientError> {
        Self::send(client, HttpRequest::get(path)).await
    }

    /// Like [`Self::open`], for any request that changes nothing.
    pub(super) async fn send(
        client: &'a RestClient,
        request: HttpRequest,
    ) -> Result<Self, ClientError> {
        let request = HttpRequest {
            streaming: true,
            idempotent: true,
            ..request
        };
        Ok(Self {
            client,
            response: client.request(&request).await?,
            buffer: LineBuffer::default(),
            max_line_bytes: request.max_response_bytes,
        })
    }

    /// Returns the next document, or `None` if the stream ends or breaks, or the node hangs. The
    /// caller can then open a new stream to resume.
    pub(super) async fn next<T: DeserializeOwned>(&mut self) -> Result<Option<T>, ClientError> {
        loop {
            if let Some(line) = self.buffer.next_line() {
                let document = serde_json::from_slice(&line);
                return document.map_err(|error| self.response.invalid(error));
            }
            if self.buffer.bytes.len() > self.max_line_bytes {
                let error = TransportError::TooLarge(self.max_line_bytes);
                return Err(self.response.invalid(error));
            }
            let nodes = &self.client.nodes;
            let node = self.response.node;
            let chunk = tokio::select! {
                biased;
                chunk = self.response.http.unread.chunk() => chunk,
                _ = nodes.wait_until_hung(node, CHECK_GRACE) => return Ok(None),
            };
            match chunk {
                Ok(Some(chunk)) => self.buffer.bytes.extend_from_slice(&chunk),
                Ok(None) | Err(_) => return Ok(None),
            }
        }
    }

    /// Passes each document to `on_event`, until that yields `false` or the stream ends.
    pub(super) async fn forward<T: DeserializeOwned, F: Future<Output = bool>>(
        mut self,
        mut on_event: impl FnMut(T) -> F,
    ) -> Result<(), ClientError> {
        while let Some(event) = self.next().await? {
            if !on_event(event).await {
                break;
            }
        }
        Ok(())
    }

    /// Returns the URL of the node.
    pub(super) fn address(&self) -> &str {
        &self.response.address
    }
}

/// Buffers bytes until a line is complete.
#[derive(Default)]
struct LineBuffer {
    bytes: BytesMut,
    /// Length of the prefix of `bytes` that is known to have no newline.
    searched: usize,
}

impl LineBuffer {
    /// Removes and returns the next complete line that is not blank.
    fn next_line(&mut self) -> Option<BytesMut> {
        loop {
            let Some(offset) = memchr::memchr(b'\n', &self.bytes[self.searched..]) else {
                self.searched = self.bytes.len();
                return None;
            };
            let line = self.bytes.split_to(self.searched + offset + 1);
            self.searched = 0;
            if !line.trim_ascii().is_empty() {
                return Some(line);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_reassembled_across_chunks() {
        let mut buffer = LineBuffer::default();
        let mut push = |chunk: &str| {
            buffer.bytes.extend_from_slice(chunk.as_bytes());
            Vec::from_iter(std::iter::from_fn(|| buffer.next_line()))
        };
        assert!(push("{\"a\"").is_empty());
        assert_eq!(push(":1}\n\n{}\n{"), ["{\"a\":1}\n", "{}\n"]);
        assert_eq!(push("}\n"), ["{}\n"]);
    }
}
