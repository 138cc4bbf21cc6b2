//! The codec of every gRPC service and client, which limits the memory of a message before it
//! decodes it.
//!
//! A limit on the encoded size is not enough: an empty entry of a list is encoded in two bytes, and
//! can take hundreds.

use std::marker::PhantomData;

use bytes::Buf as _;
use prost::Message;
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder};
use tonic_prost::{ProstDecoder, ProstEncoder};

mod layout;

pub use layout::{Field, HasLayout, Layout, Limit, MessageError, Storage, Value};

#[allow(deprecated, unused_imports, unused_qualifications, clippy::all)]
mod generated {
    use crate::{codec, kuma, torii};

    /// The types that prost uses for the well-known messages in lists and maps.
    mod google {
        pub(crate) mod protobuf {
            pub(crate) use prost_types::Value;
            pub(crate) type BytesValue = Vec<u8>;
            pub(crate) type UInt32Value = u32;
        }
    }

    include!(concat!(env!("OUT_DIR"), "/layouts.rs"));
}

/// Returns the layout of a Kuma message by its full name, such as `kuma.mesh.v1alpha1.Dataplane`.
pub fn kuma_layout(name: &str) -> Option<&'static Layout> {
    let index = generated::ALL.binary_search_by(|layout| layout.name.cmp(name));
    Some(generated::ALL[index.ok()?])
}

/// Encodes `T`, and decodes `U` with a [`LimitedDecoder`].
#[derive(Debug)]
pub struct LimitedCodec<T, U>(PhantomData<(T, U)>);

impl<T, U> Default for LimitedCodec<T, U> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<T, U> Codec for LimitedCodec<T, U>
where
    T: Message + Send + 'static,
    U: HasLayout + Send + 'static,
{
    type Encode = T;
    type Decode = U;
    type Encoder = ProstEncoder<T>;
    type Decoder = LimitedDecoder<U>;

    fn encoder(&mut self) -> Self::Encoder {
        ProstEncoder::new(BufferSettings::default())
    }

    fn decoder(&mut self) -> Self::Decoder {
        LimitedDecoder::new(BufferSettings::default())
    }
}

/// Decodes the messages that pass [`Layout::check`]. It fails with `RESOURCE_EXHAUSTED` for a
/// message over its limit, and with `INTERNAL` for a malformed one, as gRPC specifies.
#[derive(Debug)]
pub struct LimitedDecoder<U>(ProstDecoder<U>);

impl<U> LimitedDecoder<U> {
    /// Creates the decoder of one stream.
    pub fn new(settings: BufferSettings) -> Self {
        Self(ProstDecoder::new(settings))
    }
}

impl<U: HasLayout> Decoder for LimitedDecoder<U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        // tonic collects the whole message in one chunk.
        debug_assert_eq!(buffer.chunk().len(), buffer.remaining());
        match U::layout().check(buffer.chunk()) {
            Ok(()) => self.0.decode(buffer),
            Err(error @ MessageError::Malformed(_)) => Err(Status::internal(error.to_string())),
            Err(error) => Err(Status::resource_exhausted(error.to_string())),
        }
    }

    fn buffer_settings(&self) -> BufferSettings {
        self.0.buffer_settings()
    }
}
