//! In-process echo backends, each on its own port. A backend returns the request that it received
//! in response headers.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;

/// Headers in every response, for the response filters to modify.
const RESPONSE_HEADERS: [(&str, &str); 2] = [("x-up-1", "one"), ("x-up-2", "two")];

/// A backend that sets a header that gateways also add.
const HSTS_BACKEND: &str = "red-1";

/// Returns the fixed response headers of `backend`.
pub(crate) fn response_headers(backend: &str) -> Vec<(&'static str, &'static str)> {
    let hsts = (backend == HSTS_BACKEND).then_some(("strict-transport-security", "max-age=0"));
    RESPONSE_HEADERS.into_iter().chain(hsts).collect()
}

/// Starts a backend and returns its port.
pub(crate) fn start(name: &'static str) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    thread::spawn(move || {
        for stream in listener.incoming() {
            let Ok(stream) = stream else { return };
            thread::Builder::new()
                .stack_size(128 << 10)
                .spawn(move || serve(name, &stream))
                .unwrap();
        }
    });
    port
}

/// Serves one connection until it is closed.
fn serve(name: &str, stream: &TcpStream) -> Option<()> {
    stream.set_nodelay(true).ok()?;
    let mut reader = BufReader::new(stream);
    loop {
        let request = read_lines(&mut reader)?;
        let (first, headers) = request.split_first()?;
        let path = first.split(' ').nth(1)?;
        let length = header(headers, "content-length").and_then(|value| value.parse().ok());
        std::io::copy(
            &mut std::io::Read::take(&mut reader, length.unwrap_or(0)),
            &mut std::io::sink(),
        )
        .ok()?;
        let mut response = format!("HTTP/1.1 200 OK\r\nx-echo-backend: {name}\r\n");
        response += &format!("x-echo-path: {}\r\n", escape(path));
        response += &format!("x-echo-headers: {}\r\n", escape(&headers.join("\n")));
        for (name, value) in response_headers(name) {
            response += &format!("{name}: {value}\r\n");
        }
        response += "content-length: 0\r\n\r\n";
        let mut stream = stream;
        stream.write_all(response.as_bytes()).ok()?;
    }
}

fn header<'a>(headers: &'a [String], name: &str) -> Option<&'a str> {
    let values = headers.iter().filter_map(|line| line.split_once(": "));
    values
        .filter(|(key, _)| *key == name)
        .map(|(_, value)| value)
        .next()
}

/// Reads lines up to the first empty one, decoding the bytes as Latin-1.
pub(crate) fn read_lines(reader: &mut impl BufRead) -> Option<Vec<String>> {
    let mut lines = Vec::new();
    loop {
        let mut line = Vec::new();
        if reader.read_until(b'\n', &mut line).ok()? == 0 {
            return None;
        }
        let line: String = line.iter().copied().map(char::from).collect();
        let line = line.trim_end_matches(['\r', '\n']);
        if line.is_empty() {
            return Some(lines);
        }
        lines.push(line.to_owned());
    }
}

/// Percent-encodes `text` for use as a header value.
fn escape(text: &str) -> String {
    let mut out = String::new();
    for c in text.chars() {
        if c.is_ascii_graphic() && c != '%' {
            out.push(c);
        } else {
            out += &format!("%{:02X}", u32::from(c));
        }
    }
    out
}

/// Decodes a value written by [`escape`] and interprets the bytes as UTF-8.
pub(crate) fn unescape(value: &str) -> String {
    let mut out = Vec::new();
    let mut rest = value.as_bytes();
    while let Some((first, after)) = rest.split_first() {
        if *first == b'%' {
            let digits = std::str::from_utf8(&after[..2]).unwrap();
            out.push(u8::from_str_radix(digits, 16).unwrap());
            rest = &after[2..];
        } else {
            out.push(*first);
            rest = after;
        }
    }
    String::from_utf8_lossy(&out).into_owned()
}
