//! Encodes responses as gRPC frames made of several chunks.
//!
//! A large resource becomes its own chunk that shares the renderer's buffer, so it is not copied
//! for each stream.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::{BufMut as _, Bytes, BytesMut};
use hyper::body::{Body, Frame};
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint, key_len};
use tokio::sync::mpsc;
use tonic::Status;
use tonic::codegen::http::HeaderMap;

/// Minimum size in bytes at which a field is shared instead of copied. Smaller fields are cheaper
/// to copy into the surrounding chunk.
const MIN_SHARED_BYTES: usize = 4096;
/// Size of the gRPC frame header: compression flag and message length.
const FRAME_HEADER_BYTES: usize = 5;

/// A gRPC-framed message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FramedMessage {
    chunks: Vec<Bytes>,
}

impl FramedMessage {
    /// Encodes and frames `message`.
    pub(crate) fn encode(message: &impl Message) -> Self {
        let mut writer = FrameWriter::new(message.encoded_len(), []);
        writer.raw(&message.encode_to_vec());
        writer.finish()
    }

    /// Returns the message as contiguous bytes, without the frame header.
    #[cfg(test)]
    pub(crate) fn message(&self) -> Bytes {
        let all: Vec<u8> = self.chunks.iter().flatten().copied().collect();
        Bytes::from(all).slice(FRAME_HEADER_BYTES..)
    }
}

/// Writes a message of known length, field by field.
#[derive(Debug)]
pub(crate) struct FrameWriter {
    chunks: Vec<Bytes>,
    buffer: BytesMut,
}

impl FrameWriter {
    /// Starts a frame for a message of `length` bytes. `values` are those that [`Self::bytes`] will
    /// get.
    pub(crate) fn new<'a>(length: usize, values: impl IntoIterator<Item = &'a Bytes>) -> Self {
        let sizes = values.into_iter().map(Bytes::len);
        let shared: usize = sizes.filter(|size| *size >= MIN_SHARED_BYTES).sum();
        let mut buffer = BytesMut::with_capacity(FRAME_HEADER_BYTES + length - shared);
        buffer.put_u8(0);
        // gRPC cannot frame longer messages, and Envoy's own limit is far lower.
        buffer.put_u32(u32::try_from(length).unwrap_or(u32::MAX));
        Self {
            chunks: Vec::new(),
            buffer,
        }
    }

    /// Appends fields that are already encoded.
    pub(crate) fn raw(&mut self, fields: &[u8]) {
        self.buffer.put_slice(fields);
    }

    /// Writes the key and length of field `tag`. The caller must write `length` bytes next.
    pub(crate) fn begin(&mut self, tag: u32, length: usize) {
        encode_key(tag, WireType::LengthDelimited, &mut self.buffer);
        encode_varint(length as u64, &mut self.buffer);
    }

    /// Writes a string field.
    pub(crate) fn string(&mut self, tag: u32, string: &str) {
        self.begin(tag, string.len());
        self.buffer.put_slice(string.as_bytes());
    }

    /// Writes a bytes field. Large values are shared instead of copied.
    pub(crate) fn bytes(&mut self, tag: u32, bytes: &Bytes) {
        self.begin(tag, bytes.len());
        if bytes.len() < MIN_SHARED_BYTES {
            self.buffer.put_slice(bytes);
            return;
        }
        self.chunks.push(self.buffer.split().freeze());
        self.chunks.push(bytes.clone());
    }

    /// Returns the framed message.
    pub(crate) fn finish(mut self) -> FramedMessage {
        if !self.buffer.is_empty() {
            self.chunks.push(self.buffer.freeze());
        }
        FramedMessage {
            chunks: self.chunks,
        }
    }
}

/// Returns the encoded length of a length-delimited field with `length` bytes of payload.
pub(crate) fn field_len(tag: u32, length: usize) -> usize {
    key_len(tag) + encoded_len_varint(length as u64) + length
}

/// HTTP response body of a stream: the messages, followed by the gRPC status trailers.
#[derive(Debug)]
pub(crate) struct ResponseBody {
    messages: mpsc::Receiver<Result<FramedMessage, Status>>,
    chunks: VecDeque<Bytes>,
    ended: bool,
}

impl ResponseBody {
    pub(crate) fn new(messages: mpsc::Receiver<Result<FramedMessage, Status>>) -> Self {
        Self {
            messages,
            chunks: VecDeque::new(),
            ended: false,
        }
    }

    fn end(&mut self, status: &Status) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        self.ended = true;
        let mut trailers = HeaderMap::with_capacity(2);
        Poll::Ready(Some(
            status
                .add_header(&mut trailers)
                .map(|()| Frame::trailers(trailers)),
        ))
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        loop {
            if let Some(chunk) = self.chunks.pop_front() {
                return Poll::Ready(Some(Ok(Frame::data(chunk))));
            }
            if self.ended {
                return Poll::Ready(None);
            }
            // Idle streams should not hold a buffer.
            self.chunks.shrink_to_fit();
            match self.messages.poll_recv(context) {
                Poll::Pending => return Poll::Pending,
                Poll::Ready(Some(Ok(message))) => self.chunks = message.chunks.into(),
                Poll::Ready(Some(Err(status))) => return self.end(&status),
                Poll::Ready(None) => return self.end(&Status::ok("")),
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.ended && self.chunks.is_empty()
    }
}
