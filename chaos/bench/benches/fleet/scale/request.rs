//! Counts the instructions that Envoy's worker thread needs for a request, with Callgrind. Other work on
//! the host does not change them, and neither does the way that Torii is compiled.

use std::fs::{self, Permissions};
use std::io::Write as _;
use std::net::{SocketAddr, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use torii_bench::envoy::{Envoy, minimal_bootstrap};
use torii_bench::probe::read_response;
use torii_bench::results::Results;
use torii_local::wait_until;
use torii_system_tests::route_api::RouteApi;
use torii_testing::proc_stats::child_id;

use super::{GATEWAY, ROUTES_PER_HOST, Site, TIMEOUT, ZONE};
use crate::{Fallible, median};

const HOSTS: usize = 50;
/// Number of requests in one round.
const REQUESTS: usize = 300;

/// Compares a default Gateway of `binary`, with its agent and traffic counters, with an Envoy that has
/// only the router.
pub(super) async fn measure(binary: &Path, rounds: usize, results: &mut Results) -> Fallible<()> {
    let callgrind = Callgrind::new()?;
    let site = Site::start(binary, RouteApi::HTTPRoute, 1, ROUTES_PER_HOST).await?;
    site.apply(0..HOSTS * ROUTES_PER_HOST, 0).await?;
    let (address, app_port) = site.local.layout().app_address(0);
    let dataplane = site.api.dataplane(GATEWAY, address).to_string();
    let agent = site.local.stopped_proxy(ZONE, GATEWAY, &dataplane).await?;
    agent.set_flag("--envoy", &callgrind.envoy().to_string_lossy());
    agent.start().await?;
    let route = HOSTS * ROUTES_PER_HOST / 2;
    site.wait_until_served(route, 0).await?;
    let (hostname, path) = site.location(route, 0);
    let request = format!("GET {path} HTTP/1.1\r\nhost: {hostname}\r\n\r\n");
    let envoy = child_id(agent.id().await.ok_or("the agent has exited")?);
    let envoy = envoy.map_err(|error| error.to_string())?;
    let gateway = callgrind.count(envoy, (address, 8080).into(), &request, rounds)?;

    let listen = SocketAddr::from((address, 8081));
    let bootstrap = minimal_bootstrap(listen, (address, app_port).into());
    let envoy = Envoy::with_bootstrap(&callgrind.envoy(), &bootstrap);
    let envoy = envoy.map_err(|error| error.to_string())?;
    let connect = || async { TcpStream::connect(listen).map_err(|error| error.to_string()) };
    wait_until("the minimal Envoy listens", TIMEOUT, connect).await?;
    let minimal = callgrind.count(envoy.child.id(), listen, &request, rounds)?;
    site.local.stop().await;

    results.add("gateway_api_request_instructions", gateway);
    results.add("minimal_request_instructions", minimal);
    results.add("gateway_api_request_ratio", gateway / minimal);
    Ok(())
}

/// A directory with a script that runs Envoy under Callgrind, and with its dumps.
struct Callgrind(tempfile::TempDir);

impl Callgrind {
    fn new() -> Fallible<Self> {
        let found = Command::new("valgrind").arg("--version").output();
        found.map_err(|error| format!("cannot run valgrind, which this part needs: {error}"))?;
        let this = Self(tempfile::tempdir()?);
        let (dir, envoy) = (this.0.path().display(), torii_testing::envoy());
        let envoy = envoy.display();
        // The program from PyPI is a Python script that starts the real one.
        let script = format!(
            r#"#!/bin/sh
for envoy in "$(dirname '{envoy}')"/../lib/*/site-packages/envoy/_bin/envoy '{envoy}'; do [ ! -x "$envoy" ] || break; done
[ "$1" != --version ] || exec "$envoy" "$@"
exec valgrind --tool=callgrind --instr-atstart=no --separate-threads=yes --callgrind-out-file='{dir}/dump.%p' "$envoy" "$@"
"#
        );
        fs::write(this.envoy(), script)?;
        fs::set_permissions(this.envoy(), Permissions::from_mode(0o700))?;
        Ok(this)
    }

    fn envoy(&self) -> PathBuf {
        self.0.path().join("envoy")
    }

    /// Returns the median number of instructions for one request on an open connection.
    fn count(&self, pid: u32, to: SocketAddr, request: &str, rounds: usize) -> Fallible<f64> {
        let control = |command: &[&str]| -> Fallible<()> {
            let mut vgdb = Command::new("vgdb");
            let output = vgdb.arg(format!("--pid={pid}")).args(command).output()?;
            if !output.status.success() {
                return Err(format!("vgdb failed: {output:?}").into());
            }
            Ok(())
        };
        control(&["instrumentation", "on"])?;
        let mut connection = TcpStream::connect(to)?;
        let mut counts = Vec::new();
        for _ in 0..=rounds {
            control(&["zero"])?;
            for _ in 0..REQUESTS {
                connection.write_all(request.as_bytes())?;
                let (response, _) = read_response(&mut connection)?;
                if response.status != 200 {
                    return Err(format!("unexpected response: {response:?}").into());
                }
            }
            control(&["dump"])?;
            counts.push(self.take_busiest_worker()? / REQUESTS as f64);
        }
        // The first round connects to the backend.
        Ok(median(counts.split_off(1)))
    }

    /// Deletes the dumps, one for each thread. Returns the largest count except that of the main thread.
    fn take_busiest_worker(&self) -> Fallible<f64> {
        let mut counts = Vec::new();
        for entry in fs::read_dir(self.0.path())? {
            let file = entry?.path();
            if file == self.envoy() {
                continue;
            }
            let dump = fs::read(&file)?;
            fs::remove_file(&file)?;
            let dump = String::from_utf8_lossy(&dump);
            let summary = dump.lines().find_map(|line| line.strip_prefix("summary: "));
            if let Some(count) = summary.filter(|_| !dump.contains("\nthread: 1\n")) {
                counts.push(count.trim().parse()?);
            }
        }
        let largest = counts.into_iter().reduce(f64::max);
        Ok(largest.ok_or("Callgrind wrote no dump")?)
    }
}
