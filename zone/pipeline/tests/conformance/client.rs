//! An HTTP/1.1 client that sends requests byte for byte, without normalization, and reuses
//! connections.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use torii_api_types::explain::GatewayRequest;

use crate::{echo, tls};

/// A connection, with or without TLS.
trait Stream: Read + Write + Send {}

impl<T: Read + Write + Send> Stream for T {}

/// Connection key: address, whether TLS is used, and SNI.
type Peer = (SocketAddr, bool, Option<String>);

/// A parsed HTTP response.
#[derive(Clone, Debug, Default)]
pub(crate) struct Response {
    pub(crate) status: u16,
    /// Headers by lowercase name. Repeated headers are joined with commas.
    pub(crate) headers: BTreeMap<String, String>,
    pub(crate) body: String,
}

/// A client with a pool of keep-alive connections.
#[derive(Default)]
pub(crate) struct Client {
    connections: BTreeMap<Peer, BufReader<Box<dyn Stream>>>,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.connections.keys()).finish()
    }
}

impl Client {
    /// Sends a request. Retries on a new connection if the pooled one was closed.
    pub(crate) fn send(
        &mut self,
        to: SocketAddr,
        request: &GatewayRequest,
    ) -> Result<Response, String> {
        let peer = (to, request.tls, request.server_name.clone());
        if let Some(connection) = self.connections.remove(&peer)
            && let Some(response) = self.exchange(&peer, connection, request)
        {
            return Ok(response);
        }
        let stream = TcpStream::connect(to)
            .map_err(|error| format!("failed to connect to {to}: {error}"))?;
        stream.set_nodelay(true).unwrap();
        stream
            .set_read_timeout(Some(Duration::from_secs(10)))
            .unwrap();
        let stream: Box<dyn Stream> = if request.tls {
            Box::new(tls::connect(
                stream,
                request.server_name.as_deref(),
                to.ip(),
            ))
        } else {
            Box::new(stream)
        };
        self.exchange(&peer, BufReader::new(stream), request)
            .ok_or_else(|| "connection closed".to_owned())
    }

    fn exchange(
        &mut self,
        peer: &Peer,
        mut connection: BufReader<Box<dyn Stream>>,
        request: &GatewayRequest,
    ) -> Option<Response> {
        connection
            .get_mut()
            .write_all(&encode_request(request))
            .ok()?;
        let lines = echo::read_lines(&mut connection)?;
        let mut response = Response {
            status: lines.first()?.split(' ').nth(1)?.parse().ok()?,
            ..Response::default()
        };
        for line in &lines[1..] {
            let (name, value) = line.split_once(':')?;
            let value = value.trim();
            let entry = response.headers.entry(name.to_ascii_lowercase());
            entry
                .and_modify(|joined| {
                    joined.push(',');
                    joined.push_str(value);
                })
                .or_insert_with(|| value.to_owned());
        }
        let length = response
            .headers
            .get("content-length")
            .map(|value| value.parse().unwrap());
        if request.method != "HEAD" {
            let mut body = vec![0; length.unwrap_or(0)];
            connection.read_exact(&mut body).ok()?;
            response.body = String::from_utf8_lossy(&body).into_owned();
        }
        if response
            .headers
            .get("connection")
            .is_none_or(|value| value != "close")
        {
            self.connections.insert(peer.clone(), connection);
        }
        Some(response)
    }
}

fn encode_request(request: &GatewayRequest) -> Vec<u8> {
    let mut text = format!(
        "{} {} HTTP/1.1\r\nHost: {}\r\n",
        request.method, request.target, request.authority
    );
    for (name, value) in &request.headers {
        text += &format!("{name}: {value}\r\n");
    }
    text += "\r\n";
    text.into_bytes()
}
