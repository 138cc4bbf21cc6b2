//! Answers that come line by line.

/// Longest line, in bytes: an object has 1.5 MiB at most, and JSON may double that.
const LONGEST: usize = 16 << 20;

/// Bytes into lines.
#[derive(Debug, Default)]
pub(crate) struct WatchDecoder {
    rest: Vec<u8>,
}

impl WatchDecoder {
    /// The lines that are whole now.
    ///
    /// # Errors
    /// When one has no end.
    pub(crate) fn push(&mut self, bytes: &[u8]) -> Result<Vec<Vec<u8>>, &'static str> {
        let mut lines = Vec::new();
        let mut pieces = bytes.split(|byte| *byte == b'\n').peekable();
        while let Some(piece) = pieces.next() {
            self.rest.extend_from_slice(piece);
            if pieces.peek().is_some() {
                let line = std::mem::take(&mut self.rest);
                if !line.iter().all(u8::is_ascii_whitespace) {
                    lines.push(line);
                }
            }
        }
        if self.rest.len() > LONGEST {
            return Err("a line without an end");
        }
        Ok(lines)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_put_together_across_frames() {
        let mut lines = WatchDecoder::default();
        assert_eq!(lines.push(b"{\"a\""), Ok(vec![]));
        assert_eq!(
            lines.push(b":1}\n\n{}\n{"),
            Ok(vec![b"{\"a\":1}".to_vec(), b"{}".to_vec()])
        );
        assert_eq!(lines.push(b"}\n"), Ok(vec![b"{}".to_vec()]));
        assert!(lines.push(&vec![b'x'; LONGEST + 1]).is_err());
    }
}
