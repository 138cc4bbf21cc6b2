//! Splits the body of a gRPC stream into its messages, and encodes and decodes those.

use bytes::{Bytes, BytesMut};
use futures::{Stream, StreamExt as _};
use http::Response;
use http::header::{CONTENT_TYPE, HeaderValue};
use http_body_util::StreamBody;
use hyper::body::Frame;
use prost::Message;
use tonic::body::Body;

/// Length of a gRPC message prefix: the compression flag and the message length.
const PREFIX_LEN: usize = 5;

/// The bytes of a stream that are not part of a complete message yet.
#[derive(Debug, Default)]
pub(crate) struct MessageBuffer(BytesMut);

impl MessageBuffer {
    pub(crate) fn push(&mut self, data: &[u8]) {
        self.0.extend_from_slice(data);
    }

    /// Returns the next message, including its prefix, once it is complete.
    pub(crate) fn take(&mut self) -> Option<BytesMut> {
        let length = message_length(&self.0).filter(|length| self.0.len() >= *length)?;
        if self.0.len() == length {
            // An empty remainder would keep the capacity of the largest message.
            return Some(std::mem::take(&mut self.0));
        }
        Some(self.0.split_to(length))
    }
}

/// Returns the length of the message at the start of `buffer`, including its prefix.
fn message_length(buffer: &[u8]) -> Option<usize> {
    let length = buffer.get(1..PREFIX_LEN)?.try_into().ok()?;
    usize::try_from(u32::from_be_bytes(length))
        .ok()
        .map(|length| PREFIX_LEN + length)
}

/// Decodes a message with its prefix. Neither Envoy nor a zone compresses xDS.
pub(crate) fn decode<T: Message + Default>(message: &[u8]) -> Option<T> {
    T::decode(message.get(PREFIX_LEN..)?).ok()
}

/// Encodes a message with its prefix.
pub(crate) fn encode(message: &impl Message) -> Bytes {
    let body = message.encode_to_vec();
    let length = u32::try_from(body.len()).unwrap_or(u32::MAX);
    [&[0_u8][..], &length.to_be_bytes()[..], &body[..]]
        .concat()
        .into()
}

/// Returns a gRPC response that streams [encoded](encode) messages.
pub(crate) fn stream_response(
    messages: impl Stream<Item = Bytes> + Send + 'static,
) -> Response<Body> {
    let frames = messages.map(|message| Ok::<_, !>(Frame::data(message)));
    let mut response = Response::new(Body::new(StreamBody::new(frames)));
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    response
}
