//! `torii demo-app`: a web server that says where it is.

use std::net::SocketAddr;

use bytes::Bytes;
use clap::Args;
use tokio::net::TcpListener;
use torii_local::demo_app::{AppAnswer, serve};

use crate::error::{Exit, Failure};
use crate::output::error::tell;

/// Run a tiny web server that answers every request with the same words (for the demo and for tests)
#[derive(Args, Debug)]
#[command(hide = true)]
pub(crate) struct DemoApp {
    /// Address and port to listen on
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:5000")]
    address: SocketAddr,

    /// What to answer
    #[arg(long, alias = "say", value_name = "WORDS", default_value = "hello")]
    say: String,

    /// Say after it what was asked: method, target, version and headers
    #[arg(long)]
    echo: bool,
}

impl DemoApp {
    pub(crate) async fn run(self) -> Result<Exit, Failure> {
        let listener = TcpListener::bind(self.address).await.map_err(|error| {
            Failure::Other(format!(
                "cannot listen on {}: {error}; choose another address with --address",
                self.address
            ))
        })?;
        tell(&format!("listening on {}", self.address));
        let answer = AppAnswer {
            words: Bytes::from(format!("{}\n", self.say)),
            echo: self.echo,
        };
        match serve(listener, answer).await {}
    }
}
