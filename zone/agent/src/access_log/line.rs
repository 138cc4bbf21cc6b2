//! Bytes of a pipe as lines `<address>;<text>`. No I/O.

/// Longest line: what is longer is not one of Envoy's.
const LONGEST: usize = 64 * 1024;

/// A line for a destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Line<'a> {
    /// `host:port`.
    pub(super) address: &'a str,
    /// Text to send, with its newline.
    pub(super) text: &'a [u8],
}

/// Why a line goes nowhere.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DropReason {
    /// Line that does not begin with an address and a semicolon.
    NoAddress,
    /// Line that is longer than any that Envoy writes.
    TooLong,
}

/// Puts lines together.
#[derive(Debug, Default)]
pub(super) struct LineSplitter {
    /// The beginning of a line whose end has not come yet.
    begun: Vec<u8>,
    /// Whether the line is too long: the rest of it is skipped.
    skipping: bool,
}

impl LineSplitter {
    /// Takes the next bytes; `each` gets every line that ends in them.
    pub(super) fn push(
        &mut self,
        bytes: &[u8],
        mut each: impl FnMut(Result<Line<'_>, DropReason>),
    ) {
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            let ends = piece.ends_with(b"\n");
            if !self.skipping && self.begun.len() + piece.len() > LONGEST {
                self.skipping = true;
                self.begun = Vec::new();
                each(Err(DropReason::TooLong));
            }
            if self.skipping {
                self.skipping = !ends;
            } else if !ends {
                self.begun.extend_from_slice(piece);
            } else if self.begun.is_empty() {
                each(parse(piece));
            } else {
                self.begun.extend_from_slice(piece);
                each(parse(&self.begun));
                self.begun.clear();
            }
        }
    }
}

/// `<address>;<text>`
fn parse(line: &[u8]) -> Result<Line<'_>, DropReason> {
    let end = line
        .iter()
        .position(|byte| *byte == b';')
        .ok_or(DropReason::NoAddress)?;
    let (address, text) = line.split_at(end);
    let address = str::from_utf8(address).map_err(|_| DropReason::NoAddress)?;
    match address.rsplit_once(':') {
        Some((host, port)) if !host.is_empty() && port.parse::<u16>().is_ok() => Ok(Line {
            address,
            text: &text[1..],
        }),
        _ => Err(DropReason::NoAddress),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads the lines of these pieces.
    fn read(pieces: &[&[u8]]) -> Vec<Result<(String, String), DropReason>> {
        let mut lines = LineSplitter::default();
        let mut read = Vec::new();
        for piece in pieces {
            lines.push(piece, |line| {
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
    fn the_address_ends_at_the_first_semicolon() {
        assert_eq!(
            read(&[b"logs:5000;a;b\n[::1]:80;\n"]),
            [line("logs:5000", "a;b\n"), line("[::1]:80", "\n")]
        );
    }

    #[test]
    fn pieces_of_a_line_are_put_together_however_they_come() {
        let whole = b"a:1;one\nb:2;two\n";
        for at in 0..whole.len() {
            let (first, second) = whole.split_at(at);
            let wanted = [line("a:1", "one\n"), line("b:2", "two\n")];
            assert_eq!(read(&[first, second]), wanted, "{at}");
        }
        assert_eq!(read(&[b"a:1;no end"]), []);
    }

    #[test]
    fn lines_without_an_address_are_bad() {
        for bad in [
            "\n",
            "text\n",
            ";text\n",
            "a;text\n",
            ":1;text\n",
            "a:x;text\n",
            "a:65536;t\n",
        ] {
            assert_eq!(
                read(&[bad.as_bytes()]),
                [Err(DropReason::NoAddress)],
                "{bad}"
            );
        }
        assert_eq!(read(&[b"\xff:1;t\n"]), [Err(DropReason::NoAddress)]);
    }

    #[test]
    fn a_line_that_never_ends_takes_no_memory_and_the_next_is_read() {
        let piece = [b'x'; LONGEST];
        let mut lines = LineSplitter::default();
        let mut read = Vec::new();
        for _ in 0..100 {
            lines.push(&piece, |line| {
                read.push(line.map(|line| line.text.to_vec()))
            });
            assert!(lines.begun.len() <= LONGEST);
        }
        lines.push(b"end\na:1;next\n", |line| {
            read.push(line.map(|line| line.text.to_vec()))
        });
        assert_eq!(read, [Err(DropReason::TooLong), Ok(b"next\n".to_vec())]);
    }
}
