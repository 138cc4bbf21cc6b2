//! Envoy's admin interface on its socket file.

use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use http::{Method, Request};
use http_body_util::Empty;

use super::drain::Load;
use super::unix_http::ask;

/// An Envoy's admin interface.
#[derive(Clone, Debug)]
pub struct Admin {
    socket: PathBuf,
}

impl Admin {
    /// The interface at this socket file.
    pub fn at(socket: &Path) -> Self {
        Self {
            socket: socket.to_owned(),
        }
    }

    /// Lets answers close their connections, and `/ready` say no.
    ///
    /// # Errors
    /// When Envoy does not do it.
    pub(crate) async fn fail_health_check(&self) -> io::Result<()> {
        self.ask(Method::POST, "/healthcheck/fail").await.map(drop)
    }

    /// Closes all listeners; open connections go on.
    ///
    /// # Errors
    /// When Envoy does not do it.
    pub(crate) async fn close_listeners(&self) -> io::Result<()> {
        self.ask(Method::POST, "/drain_listeners").await.map(drop)
    }

    /// Work that Envoy has now.
    ///
    /// # Errors
    /// When Envoy does not tell.
    pub(crate) async fn load(&self) -> io::Result<Load> {
        let path = "/stats?filter=downstream_(rq|cx)_(active|total)$";
        Ok(Load::read(&self.get(path).await?))
    }

    /// Whether Envoy answers at all, whatever it says. Costs it next to nothing.
    pub(crate) async fn answers(&self) -> bool {
        let request = Request::get("/ready").body(Empty::<Bytes>::new());
        match request {
            Ok(request) => ask(&self.socket, request).await.is_ok(),
            Err(_) => false,
        }
    }

    /// Reads a page, e.g. `/clusters`.
    ///
    /// # Errors
    /// When it says nothing.
    pub async fn get(&self, path: &str) -> io::Result<String> {
        self.ask(Method::GET, path).await
    }

    async fn ask(&self, method: Method, path: &str) -> io::Result<String> {
        let request = Request::builder()
            .method(method)
            .uri(path)
            .body(Empty::<Bytes>::new())
            .map_err(io::Error::other)?;
        let answer = ask(&self.socket, request).await?;
        let text = String::from_utf8_lossy(answer.body()).into_owned();
        match answer.status() {
            status if status.is_success() => Ok(text),
            status => Err(io::Error::other(format!("{status}: {text}"))),
        }
    }
}
