//! Splits newline-delimited JSON responses into lines.

/// Buffers bytes until a line is complete.
#[derive(Default)]
pub(super) struct NdjsonReader {
    partial: Vec<u8>,
}

impl NdjsonReader {
    /// Appends `bytes` and returns the completed lines, skipping blank ones.
    pub(super) fn push(&mut self, bytes: &[u8]) -> Vec<Vec<u8>> {
        let mut lines = Vec::new();
        for byte in bytes {
            if *byte == b'\n' {
                lines.push(std::mem::take(&mut self.partial));
            } else {
                self.partial.push(*byte);
            }
        }
        lines.retain(|line| !line.iter().all(u8::is_ascii_whitespace));
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_reassembled_across_frames() {
        let mut lines = NdjsonReader::default();
        assert!(lines.push(b"{\"a\"").is_empty());
        assert_eq!(
            lines.push(b":1}\n\n{}\n{"),
            [b"{\"a\":1}".to_vec(), b"{}".to_vec()]
        );
        assert_eq!(lines.push(b"}\n"), [b"{}".to_vec()]);
    }
}
