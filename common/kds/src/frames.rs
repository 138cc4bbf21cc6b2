//! Writes sender responses as gRPC messages without encoding their resources again.
//!
//! Protobuf merges concatenated messages. A response is therefore its own fields, followed by the
//! bytes that each entry has already encoded for all streams. Messages are not compressed, because
//! that would be work for each stream.

use std::iter;

use bytes::{BufMut as _, Bytes, BytesMut};
use prost::Message;

use crate::kuma;
use crate::sender::SenderResponse;

/// Size in bytes of the chunks that small entries are joined into. Each chunk needs at least one
/// HTTP/2 frame, TLS record and system call.
const CHUNK_BYTES: usize = 32 << 10;

/// Returns the gRPC messages of `responses`, as chunks of a response body.
///
/// Chunks are produced on demand, so a stream never holds a copy of a whole response. Large entries
/// are not copied at all.
pub fn response_chunks(
    responses: Vec<SenderResponse>,
    identifier: &str,
) -> impl Iterator<Item = Bytes> {
    let mut parts = responses
        .into_iter()
        .flat_map(move |mut response| {
            let entries = std::mem::take(&mut response.entries);
            let length = entries.iter().map(|entry| entry.encoded().len()).sum();
            let head = message_start(&kuma::encode_response(&response, identifier), length);
            iter::once(head).chain(entries.into_iter().map(|entry| entry.encoded()))
        })
        .peekable();
    iter::from_fn(move || {
        let mut joined = vec![parts.next()?];
        let mut length = joined[0].len();
        while let Some(part) = parts.next_if(|part| length + part.len() <= CHUNK_BYTES) {
            length += part.len();
            joined.push(part);
        }
        match joined.len() {
            1 => joined.pop(),
            _ => Some(joined.concat().into()),
        }
    })
}

/// Encodes a whole gRPC message.
pub fn grpc_message(message: &impl Message) -> Bytes {
    message_start(message, 0)
}

/// Encodes the start of a gRPC message: `fields`, to be followed by `rest` bytes of other fields.
fn message_start(fields: &impl Message, rest: usize) -> Bytes {
    let fields = fields.encode_to_vec();
    let mut start = BytesMut::with_capacity(5 + fields.len());
    // The compression flag, and the length. The sender keeps messages below 1 GiB.
    start.put_u8(0);
    start.put_u32(u32::try_from(fields.len() + rest).unwrap_or(u32::MAX));
    start.put_slice(&fields);
    start.freeze()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Buf as _;
    use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryResponse;
    use torii_resource::KindName;

    use super::*;
    use crate::{SyncEntry, WireKey};

    fn response(nonce: &str, sizes: &[usize]) -> SenderResponse {
        let entries = sizes.iter().enumerate().map(|(index, size)| {
            let key = WireKey::new("default", &format!("r{index}"));
            Arc::new(SyncEntry::new(key, vec![index as u8; *size]))
        });
        SenderResponse {
            type_name: KindName::new("Secret"),
            nonce: nonce.to_owned(),
            entries: entries.collect(),
            removed: vec![WireKey::new("default", "gone")],
            checkpoint: Some("c/1/7".parse().unwrap()),
            full: false,
            comparison: None,
        }
    }

    #[test]
    fn chunks_decode_to_kuma_messages() {
        let sizes = [0, 1, 127, 128, 20_000, CHUNK_BYTES, 3, 200_000];
        let responses = vec![
            response("1", &sizes),
            response("2", &[]),
            response("3", &[500; 300]),
        ];
        let chunks: Vec<_> = response_chunks(responses.clone(), "global").collect();
        let mut body = Bytes::from(chunks.concat());
        for response in &responses {
            assert_eq!(body.get_u8(), 0);
            let length = body.get_u32() as usize;
            let decoded = DeltaDiscoveryResponse::decode(body.split_to(length)).unwrap();
            assert_eq!(decoded, kuma::encode_response(response, "global"));
        }
        assert!(body.is_empty());
        let bodies = responses[0].entries.iter().map(|entry| entry.body().len());
        assert_eq!(bodies.collect::<Vec<_>>(), sizes);
    }

    #[test]
    fn small_entries_are_joined_and_large_entries_are_shared() {
        let small: Vec<_> = response_chunks(vec![response("1", &[500; 1000])], "global").collect();
        assert!(small.len() < 25, "{} chunks", small.len());
        assert!(small.iter().all(|chunk| chunk.len() <= CHUNK_BYTES));

        let large = response("1", &[10, CHUNK_BYTES, 10]);
        let shared = large.entries[1].encoded();
        let mut chunks = response_chunks(vec![large], "global");
        assert!(chunks.any(|chunk| chunk.as_ptr() == shared.as_ptr()));
    }
}
