//! Computes the memory that decoding a message takes, in one pass that allocates nothing.

use std::fmt;

use prost::Message;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

/// A shorter message has the limit of one with this many bytes.
const MIN_COUNTED_BYTES: usize = 1 << 20;
/// Maximum memory of a message of any length, in bytes.
const MAX_DECODED_BYTES: usize = 256 << 20;
/// prost's limit on nested messages.
const MAX_DEPTH: usize = 100;
/// Allocators round sizes up to a multiple of this many bytes.
const ALLOCATION_UNIT: usize = 16;

/// A message whose layout is known. The build script implements it.
pub trait HasLayout: Message + Default {
    /// Returns the layout of this type.
    fn layout() -> &'static Layout;
}

/// How a type of message is stored once it is decoded.
pub struct Layout {
    /// Full protobuf name.
    pub name: &'static str,
    /// The limit of a message that is not part of another.
    pub limit: Limit,
    /// The known fields. Others take no memory.
    pub fields: &'static [Field],
}

/// How much memory a message may take. It counts as at least 1 MiB long, and gets at most 256 MiB.
#[derive(Clone, Copy, Debug)]
pub enum Limit {
    /// 8 times its length.
    Standard,
    /// 24 times its length, for long lists of records that consist of small numbers and short names.
    Report,
    /// 64 times its length, for Kuma's resources and for reports whose records contain short lists
    /// and maps. An ordinary load report counts as 36 times its length.
    Nested,
    /// Any amount, for the reports that a global node has accepted and passes on to the others.
    /// Refusing their sum would let one zone hide the status of all.
    Relayed,
}

/// A field of a [`Layout`].
#[derive(Debug)]
pub struct Field {
    /// Protobuf field number.
    pub number: u32,
    /// How a value is encoded.
    pub value: Value,
    /// Where a decoded value is stored.
    pub storage: Storage,
}

/// The encoding of a value.
#[derive(Clone, Copy, Debug)]
pub enum Value {
    /// A number of variable length.
    Varint,
    /// A number of this many bytes.
    Fixed(usize),
    /// A string or bytes.
    Bytes,
    /// A message, or an entry of a map.
    Message(&'static Layout),
}

/// The container of a field's values, with the size of one value in bytes.
#[derive(Clone, Copy, Debug)]
pub enum Storage {
    /// The parent message.
    Inline,
    /// A `Box`.
    Boxed(usize),
    /// A `Vec`.
    List(usize),
    /// A `BTreeMap`. The size includes the key.
    Map(usize),
}

impl Storage {
    /// Returns the most bytes that `count` more values take. `is_new` says that the container may
    /// have been empty.
    fn bytes(self, count: usize, is_new: bool) -> usize {
        match self {
            Self::Inline => 0,
            Self::Boxed(size) => size,
            // A list starts with room for four. While it doubles, both of its buffers exist.
            Self::List(size) => size * (3 * count + usize::from(is_new)),
            // A node has a header and room for eleven entries, and all but the first hold at least five.
            Self::Map(size) if is_new => size * 12,
            Self::Map(size) => size * 5 / 2,
        }
    }
}

/// Why a message must not be decoded.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum MessageError {
    /// The bytes are not a message of the named type.
    #[error("failed to decode {0}: invalid protobuf")]
    Malformed(&'static str),
    /// The message exceeds its [`Limit`].
    #[error(
        "{name} is too large: decoding it would take {decoded} bytes, and the limit for its length is {limit}. Send fewer entries"
    )]
    TooLarge {
        /// Full protobuf name.
        name: &'static str,
        /// Its [`Layout::decoded_bytes`].
        decoded: usize,
        /// The limit, in bytes.
        limit: usize,
    },
}

impl Layout {
    /// Checks that a message may be decoded.
    ///
    /// # Errors
    /// Fails if it exceeds its [`Limit`], or is too malformed to tell.
    pub fn check(&self, encoded: &[u8]) -> Result<(), MessageError> {
        let factor: usize = match self.limit {
            Limit::Standard => 8,
            Limit::Report => 24,
            Limit::Nested => 64,
            Limit::Relayed => return Ok(()),
        };
        let limit = MAX_DECODED_BYTES.min(factor * encoded.len().max(MIN_COUNTED_BYTES));
        let decoded = self.decoded_bytes(encoded)?;
        if decoded > limit {
            return Err(MessageError::TooLarge {
                name: self.name,
                decoded,
                limit,
            });
        }
        Ok(())
    }

    /// Returns an upper bound of the heap memory of a message while it is decoded, in bytes.
    ///
    /// # Errors
    /// Fails if the message is malformed.
    pub fn decoded_bytes(&self, encoded: &[u8]) -> Result<usize, MessageError> {
        self.measure(encoded, MAX_DEPTH)
            .ok_or(MessageError::Malformed(self.name))
    }

    fn measure(&self, mut encoded: &[u8], depth_left: usize) -> Option<usize> {
        let mut total = 0;
        let mut previous = 0;
        while !encoded.is_empty() {
            let (number, wire_type) = decode_key(&mut encoded).ok()?;
            let content = if wire_type == WireType::LengthDelimited {
                let length = usize::try_from(decode_varint(&mut encoded).ok()?).ok()?;
                let (content, rest) = encoded.split_at_checked(length)?;
                encoded = rest;
                Some(content)
            } else {
                skip_field(wire_type, number, &mut encoded, DecodeContext::default()).ok()?;
                None
            };
            let Some(field) = self.fields.iter().find(|field| field.number == number) else {
                continue;
            };
            let mut count = 1;
            match (field.value, content) {
                (Value::Message(layout), Some(content)) => {
                    total += layout.measure(content, depth_left.checked_sub(1)?)?;
                }
                (Value::Bytes, Some(content)) => {
                    total += content.len().next_multiple_of(ALLOCATION_UNIT)
                }
                (Value::Message(_) | Value::Bytes, None) => return None,
                (Value::Varint, Some(packed)) => {
                    count = packed.iter().filter(|byte| **byte < 0x80).count()
                }
                (Value::Fixed(width), Some(packed)) => count = packed.len() / width,
                (Value::Varint | Value::Fixed(_), None) => {}
            }
            total += field.storage.bytes(count, number != previous);
            previous = number;
        }
        Some(total)
    }
}

impl fmt::Debug for Layout {
    /// Omits the fields, through which a layout can contain itself.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}
