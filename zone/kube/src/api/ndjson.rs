//! Splits a newline-delimited JSON stream into lines.

/// Maximum line length in bytes. An object is at most 1.5 MiB, and JSON encoding can double that.
const MAX_LINE_BYTES: usize = 16 << 20;

/// Buffers response frames and yields complete lines.
#[derive(Debug, Default)]
pub(crate) struct WatchDecoder {
    buffer: Vec<u8>,
}

impl WatchDecoder {
    /// Appends `bytes` and returns the non-blank lines that are now complete.
    ///
    /// # Errors
    /// Fails if an unterminated line exceeds `MAX_LINE_BYTES`.
    pub(crate) fn push(&mut self, bytes: &[u8]) -> Result<Vec<Vec<u8>>, &'static str> {
        let mut lines = Vec::new();
        let mut pieces = bytes.split(|byte| *byte == b'\n').peekable();
        while let Some(piece) = pieces.next() {
            self.buffer.extend_from_slice(piece);
            if pieces.peek().is_some() {
                let line = std::mem::take(&mut self.buffer);
                if !line.iter().all(u8::is_ascii_whitespace) {
                    lines.push(line);
                }
            }
        }
        if self.buffer.len() > MAX_LINE_BYTES {
            return Err("watch event exceeds the maximum line length");
        }
        Ok(lines)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decoder_joins_lines_across_frames() {
        let mut decoder = WatchDecoder::default();
        assert_eq!(decoder.push(b"{\"a\""), Ok(vec![]));
        assert_eq!(
            decoder.push(b":1}\n\n{}\n{"),
            Ok(vec![b"{\"a\":1}".to_vec(), b"{}".to_vec()])
        );
        assert_eq!(decoder.push(b"}\n"), Ok(vec![b"{}".to_vec()]));
        assert!(decoder.push(&vec![b'x'; MAX_LINE_BYTES + 1]).is_err());
    }
}
