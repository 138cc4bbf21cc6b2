//! Splits a byte stream into lines, which are `<address>;<text>` or JSON objects with an
//! `address` and a `message`.

use serde::Deserialize;
use serde_json::Value;

/// Maximum line length in bytes. Envoy does not write longer lines.
const MAX_LINE_BYTES: usize = 64 * 1024;

/// A log line and its destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Line<'a> {
    /// `host:port`.
    pub(super) address: &'a str,
    /// Text to send, including its newline.
    pub(super) text: &'a [u8],
}

/// Why a line is dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DropReason {
    /// The line has no valid address.
    NoAddress,
    /// The line exceeds the maximum length.
    TooLong,
}

/// Reassembles lines from chunks of bytes.
#[derive(Debug, Default)]
pub(super) struct LineSplitter {
    /// The incomplete line read so far.
    partial: Vec<u8>,
    /// Whether the rest of an oversized line is being skipped.
    skipping: bool,
}

impl LineSplitter {
    /// Consumes `bytes` and calls `on_line` for each completed line.
    pub(super) fn push(
        &mut self,
        bytes: &[u8],
        mut on_line: impl FnMut(Result<Line<'_>, DropReason>),
    ) {
        for chunk in bytes.split_inclusive(|byte| *byte == b'\n') {
            let is_complete = chunk.ends_with(b"\n");
            if !self.skipping && self.partial.len() + chunk.len() > MAX_LINE_BYTES {
                self.skipping = true;
                self.partial = Vec::new();
                on_line(Err(DropReason::TooLong));
            }
            if self.skipping {
                self.skipping = !is_complete;
            } else if !is_complete {
                self.partial.extend_from_slice(chunk);
            } else if self.partial.is_empty() {
                emit(chunk, &mut on_line);
            } else {
                self.partial.extend_from_slice(chunk);
                emit(&self.partial, &mut on_line);
                self.partial.clear();
            }
        }
    }
}

/// The line of a MeshAccessLog (targetref §4.7).
#[derive(Deserialize)]
struct JsonLine {
    address: String,
    /// Text that ends with a newline, or the fields of a JSON entry.
    #[serde(default)]
    message: Value,
}

/// Parses a line of either form and passes it to `on_line`.
fn emit(line: &[u8], on_line: &mut impl FnMut(Result<Line<'_>, DropReason>)) {
    if !line.starts_with(b"{") {
        return on_line(parse(line));
    }
    let Ok(JsonLine { address, message }) = serde_json::from_slice(line) else {
        return on_line(Err(DropReason::NoAddress));
    };
    let text = match message {
        Value::String(text) => text,
        fields => format!("{fields}\n"),
    };
    on_line(checked(&address, text.as_bytes()));
}

/// Parses `<address>;<text>`.
fn parse(line: &[u8]) -> Result<Line<'_>, DropReason> {
    let end = line
        .iter()
        .position(|byte| *byte == b';')
        .ok_or(DropReason::NoAddress)?;
    let (address, text) = line.split_at(end);
    let address = str::from_utf8(address).map_err(|_| DropReason::NoAddress)?;
    checked(address, &text[1..])
}

/// Returns the line if `address` is `host:port`.
fn checked<'a>(address: &'a str, text: &'a [u8]) -> Result<Line<'a>, DropReason> {
    match address.rsplit_once(':') {
        Some((host, port)) if !host.is_empty() && port.parse::<u16>().is_ok() => {
            Ok(Line { address, text })
        }
        _ => Err(DropReason::NoAddress),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the lines parsed from the given chunks.
    fn read(chunks: &[&[u8]]) -> Vec<Result<(String, String), DropReason>> {
        let mut lines = LineSplitter::default();
        let mut read = Vec::new();
        for chunk in chunks {
            lines.push(chunk, |line| {
                read.push(line.map(|line| {
                    let text = String::from_utf8_lossy(line.text).into_owned();
                    (line.address.to_owned(), text)
                }));
            });
        }
        read
    }

    fn line(address: &str, text: &str) -> Result<(String, String), DropReason> {
        Ok((address.to_owned(), text.to_owned()))
    }

    #[test]
    fn address_ends_at_first_semicolon() {
        assert_eq!(
            read(&[b"logs:5000;a;b\n[::1]:80;\n"]),
            [line("logs:5000", "a;b\n"), line("[::1]:80", "\n")]
        );
    }

    #[test]
    fn json_line_has_text_or_fields() {
        let text = br#"{"address":"a:1","message":"x;y\n"}"#;
        let fields = br#"{"address":"a:1","message":{"code":200}}"#;
        assert_eq!(
            read(&[text, b"\n", fields, b"\n{\n"]),
            [
                line("a:1", "x;y\n"),
                line("a:1", "{\"code\":200}\n"),
                Err(DropReason::NoAddress)
            ]
        );
    }

    #[test]
    fn lines_are_reassembled_at_any_split() {
        let input = b"a:1;one\nb:2;two\n";
        for at in 0..input.len() {
            let (first, second) = input.split_at(at);
            let expected = [line("a:1", "one\n"), line("b:2", "two\n")];
            assert_eq!(read(&[first, second]), expected, "{at}");
        }
        assert_eq!(read(&[b"a:1;no end"]), []);
    }

    #[test]
    fn line_without_address_is_dropped() {
        for invalid in [
            "\n",
            "text\n",
            ";text\n",
            "a;text\n",
            ":1;text\n",
            "a:x;text\n",
            "a:65536;t\n",
        ] {
            assert_eq!(
                read(&[invalid.as_bytes()]),
                [Err(DropReason::NoAddress)],
                "{invalid}"
            );
        }
        assert_eq!(read(&[b"\xff:1;t\n"]), [Err(DropReason::NoAddress)]);
    }

    #[test]
    fn oversized_line_is_skipped_with_bounded_memory() {
        let chunk = [b'x'; MAX_LINE_BYTES];
        let mut lines = LineSplitter::default();
        let mut read = Vec::new();
        for _ in 0..100 {
            lines.push(&chunk, |line| {
                read.push(line.map(|line| line.text.to_vec()))
            });
            assert!(lines.partial.len() <= MAX_LINE_BYTES);
        }
        lines.push(b"end\na:1;next\n", |line| {
            read.push(line.map(|line| line.text.to_vec()))
        });
        assert_eq!(read, [Err(DropReason::TooLong), Ok(b"next\n".to_vec())]);
    }
}
