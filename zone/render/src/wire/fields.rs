//! Reads and edits encoded protobuf messages field by field. Unchanged fields are copied byte for
//! byte without being decoded.

use bytes::Bytes;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

use super::append;

/// A field of an encoded message.
pub(crate) struct EncodedField<'a> {
    pub(crate) tag: u32,
    /// The complete field, including its key.
    pub(crate) raw: &'a [u8],
    /// The payload of a length-delimited field. Empty for other wire types.
    pub(crate) content: &'a [u8],
}

/// Iterates over the fields of an encoded message. Stops at the first malformed field.
pub(super) fn fields(message: &[u8]) -> impl Iterator<Item = EncodedField<'_>> {
    let mut rest = message;
    std::iter::from_fn(move || {
        let start = message.len() - rest.len();
        let (tag, kind) = decode_key(&mut rest).ok()?;
        let content = if kind == WireType::LengthDelimited {
            let length = usize::try_from(decode_varint(&mut rest).ok()?).ok()?;
            rest.split_off(..length)?
        } else {
            skip_field(kind, tag, &mut rest, DecodeContext::default()).ok()?;
            &[]
        };
        let raw = &message[start..message.len() - rest.len()];
        Some(EncodedField { tag, raw, content })
    })
}

/// Returns a copy of `message` in which each field in `tags` is replaced by the result of `change`,
/// if it returns one. Returns `None` if nothing was replaced.
pub(crate) fn rewrite_fields(
    message: &Bytes,
    tags: &[u32],
    mut change: impl FnMut(&Bytes) -> Option<Vec<u8>>,
) -> Option<Vec<u8>> {
    let mut output = Vec::new();
    // Offset up to which `message` has been copied.
    let mut copied = 0;
    let mut end = 0;
    for field in fields(message) {
        let start = end;
        end += field.raw.len();
        if tags.contains(&field.tag)
            && let Some(content) = change(&message.slice_ref(field.content))
        {
            output.extend_from_slice(&message[copied..start]);
            append(&mut output, field.tag, &content);
            copied = end;
        }
    }
    (copied > 0).then(|| {
        output.extend_from_slice(&message[copied..]);
        output
    })
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::{append, fields, rewrite_fields};

    #[test]
    fn rewrite_replaces_only_changed_fields() {
        let mut message = Vec::new();
        for (tag, content) in [(1, "a"), (2, "b"), (1, "c"), (3, "d")] {
            append(&mut message, tag, content.as_bytes());
        }
        let message = Bytes::from(message);
        let rewritten = rewrite_fields(&message, &[1, 3], |content| {
            (**content != *b"a").then(|| [content, &b"!"[..]].concat())
        });
        let rewritten = Bytes::from(rewritten.unwrap());
        let contents: Vec<_> = fields(&rewritten).map(|field| field.content).collect();
        assert_eq!(contents, ["a", "b", "c!", "d!"].map(str::as_bytes));
        assert_eq!(rewrite_fields(&message, &[1, 2, 3], |_| None), None);
    }
}
