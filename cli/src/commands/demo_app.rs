//! `torii demo-app`: a web server with a fixed response.

use std::net::SocketAddr;

use bytes::Bytes;
use clap::Args;
use tokio::net::TcpListener;
use torii_local::demo_app::{Responder, serve};

use crate::error::{Exit, Failure};
use crate::output::error::print_stderr;

/// Run a minimal web server with a fixed response (for the demo and tests)
#[derive(Args, Debug)]
#[command(hide = true)]
#[command(after_help = "Example:\n  torii demo-app --address 127.0.0.21:5000 --message hello")]
pub(crate) struct DemoApp {
    /// Address and port to listen on
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:5000")]
    address: SocketAddr,

    /// Response body
    #[arg(long, value_name = "TEXT", default_value = "hello")]
    message: String,

    /// Append the request's method, target, version and headers to the response
    #[arg(long)]
    echo: bool,
}

impl DemoApp {
    pub(crate) async fn run(self) -> Result<Exit, Failure> {
        let listener = TcpListener::bind(self.address).await.map_err(|error| {
            Failure::Other(format!(
                "failed to listen on {}: {error}; choose another address with --address",
                self.address
            ))
        })?;
        print_stderr(&format!("listening on {}", self.address));
        let responder = Responder {
            message: Bytes::from(format!("{}\n", self.message)),
            echo: self.echo,
        };
        match serve(listener, responder).await {}
    }
}
