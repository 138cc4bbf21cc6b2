//! Runs test cases with real clients.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use tokio::process::Command;

use super::browser;
use super::cases::Case;
use super::fixture::ClientFixture;
use crate::DEADLINE;

/// Prelude for Python cases. Resolves every host under `example.com` to the gateway.
const PYTHON_PRELUDE: &str = "
import os, socket, ssl
gateway, ca = os.environ['GATEWAY'], os.environ['CA']
tls = ssl.create_default_context(cafile=ca)
resolve = socket.getaddrinfo
def getaddrinfo(host, *rest, **named):
    return resolve(gateway if str(host).endswith('.example.com') else host, *rest, **named)
socket.getaddrinfo = getaddrinfo
";
const WEBSOCKETS_PRELUDE: &str = "from websockets.sync.client import connect\n";
const GRPC_PRELUDE: &str = "
import grpc
options = [('grpc.ssl_target_name_override', 'shop.example.com'), ('grpc.default_authority', 'shop.example.com:8443')]
channel = grpc.secure_channel(gateway + ':8443', grpc.ssl_channel_credentials(open(ca, 'rb').read()), options)
";

/// A client used to run test cases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Client {
    Curl,
    /// nginx as a reverse proxy between `curl` and the gateway.
    Nginx,
    /// Python with only its standard library.
    Python,
    WebSockets,
    Grpc,
    /// HTTP/2 conformance tester.
    H2spec,
    /// Chromium. Runs all its cases in one page on shop.example.com.
    Browser,
}

impl Client {
    /// Returns the name of the client's program or Python package.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Curl => "curl",
            Self::Nginx => "nginx",
            Self::Python => "python3",
            Self::WebSockets => "websockets",
            Self::Grpc => "grpcio",
            Self::H2spec => "h2spec",
            Self::Browser => "chromium",
        }
    }

    /// Runs the cases and returns the output of each.
    pub(super) async fn run(self, fixture: &ClientFixture, cases: &[&Case]) -> Vec<String> {
        if self == Self::Browser {
            return browser::run_in_browser(fixture, cases).await;
        }
        let mut outputs = Vec::new();
        for case in cases {
            let mut command = match self {
                Self::Curl | Self::Nginx | Self::H2spec | Self::Browser => {
                    let mut shell = Command::new("sh");
                    shell.args(["-c", case.script]);
                    shell
                }
                Self::Python => python_command("", case.script),
                Self::WebSockets => python_command(WEBSOCKETS_PRELUDE, case.script),
                Self::Grpc => python_command(GRPC_PRELUDE, case.script),
            };
            command.envs(fixture.environment()).stdin(Stdio::null());
            let output = tokio::time::timeout(DEADLINE, command.kill_on_drop(true).output());
            outputs.push(match output.await {
                Ok(Ok(output)) => {
                    let out = output.stdout;
                    let err = output.stderr;
                    String::from_utf8_lossy(&[out, err].concat()).into_owned()
                }
                Ok(Err(error)) => error.to_string(),
                Err(_) => "timed out".to_owned(),
            });
        }
        outputs
    }
}

fn python_command(prelude: &str, script: &str) -> Command {
    let mut command = Command::new(python());
    command.args(["-c", &[PYTHON_PRELUDE, prelude, script].concat()]);
    command
}

/// Returns the directory that `make test-clients` installs clients into.
pub(super) fn tools_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/tools/clients/bin")
}

/// Returns the Python environment created by `make test-clients`, or the system Python if there is
/// none.
fn python() -> PathBuf {
    let installed = tools_dir().join("python3");
    if installed.is_file() {
        installed
    } else {
        PathBuf::from("python3")
    }
}
