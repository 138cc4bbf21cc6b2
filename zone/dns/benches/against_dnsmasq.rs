//! Compares the DNS proxy with Debian's `dnsmasq` on 10,000 hostnames. Each server runs in its own
//! process, and they get the same queries in alternating order.
//!
//! Run it with `make bench-dns`. It prints one line per round and adds the Torii/dnsmasq ratios to
//! `target/bench/names.json`. A p99 ratio below 1 or a throughput ratio above 1 means that Torii is
//! faster. `TORII_BENCH_ROUNDS` sets the number of rounds (default 7).

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write as _;
use std::io::{BufRead as _, BufReader};
use std::net::{Ipv4Addr, UdpSocket};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::watch;
use torii_dns::{DnsServer, DnsSources, DnsTable, Suffix};

const HOSTNAME_COUNT: u32 = 10_000;
/// Number of sequential queries in the latency measurement.
const LATENCY_QUERIES: u32 = 20_000;
/// Number of queries in flight per client in the throughput measurement.
const QUERIES_IN_FLIGHT: u32 = 32;
const CLIENTS: u32 = 2;
const THROUGHPUT_DURATION: Duration = Duration::from_secs(1);
/// Argument that makes this binary run the Torii DNS server.
const SERVE_FLAG: &str = "--serve";

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    let has_flag = |flag: &str| arguments.iter().any(|argument| argument == flag);
    if has_flag(SERVE_FLAG) {
        return serve();
    }
    // `cargo test --benches` and `cargo bench -- --list` must not run the benchmark.
    if has_flag("--list") || has_flag("--test") {
        return Ok(());
    }
    let hosts = std::env::temp_dir().join(format!("torii-bench-names-{}", std::process::id()));
    std::fs::write(&hosts, hosts_file()?)?;
    let dnsmasq = ServerProcess::dnsmasq(&hosts);
    let (dnsmasq, dnsmasq_port) = match dnsmasq {
        Ok(running) => running,
        Err(error) => {
            println!(
                "skipping the comparison: failed to start dnsmasq: {error}; install it with `apt-get install dnsmasq-base`"
            );
            return Ok(());
        }
    };
    let (torii, torii_port) = ServerProcess::torii()?;
    for port in [torii_port, dnsmasq_port] {
        wait_until_ready(port)?;
    }
    let rounds = std::env::var("TORII_BENCH_ROUNDS")
        .ok()
        .and_then(|text| text.parse().ok())
        .unwrap_or(7);
    let mut p99 = Vec::new();
    let mut per_second = Vec::new();
    println!("round  p99 µs: torii dnsmasq  answers/s: torii dnsmasq");
    for round in 0..rounds {
        // Alternate the order, because the first server runs with colder caches.
        let order = if round % 2 == 0 {
            [torii_port, dnsmasq_port]
        } else {
            [dnsmasq_port, torii_port]
        };
        let mut times = BTreeMap::new();
        let mut rates = BTreeMap::new();
        for port in order {
            times.insert(port, p99_latency(port)?);
        }
        for port in order {
            rates.insert(port, throughput(port)?);
        }
        println!(
            "{round:>5} {:>14.1} {:>7.1} {:>17.0} {:>7.0}",
            times[&torii_port], times[&dnsmasq_port], rates[&torii_port], rates[&dnsmasq_port]
        );
        p99.push(times[&torii_port] / times[&dnsmasq_port]);
        per_second.push(rates[&torii_port] / rates[&dnsmasq_port]);
    }
    drop((torii, dnsmasq));
    std::fs::remove_file(&hosts)?;
    write_results(&[
        ("dns_p99_ratio", median(p99)),
        ("dns_per_s_ratio", median(per_second)),
    ])
}

fn name(number: u32) -> String {
    format!("service-{number}.mesh")
}

fn address(number: u32) -> Ipv4Addr {
    Ipv4Addr::from(u32::from(Ipv4Addr::new(240, 0, 0, 1)) + number)
}

/// Runs the DNS server as `torii dp run` does and prints its port.
fn serve() -> Result<(), Box<dyn Error>> {
    let records: Vec<String> = (0..HOSTNAME_COUNT)
        .map(|number| {
            format!(
                "{{\"name\":\"{}\",\"ips\":[\"{}\"]}}",
                name(number),
                address(number)
            )
        })
        .collect();
    let table = DnsTable::parse(format!("{{\"records\":[{}]}}", records.join(",")).as_bytes())?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let server = DnsServer::bind(0).await?;
        println!("{}", server.port()?);
        let (_table_tx, table) = watch::channel(Some(Arc::new(table)));
        let (_servers, servers) = watch::channel(Vec::new());
        let suffix = Suffix::default();
        server
            .serve(DnsSources {
                table,
                refresh: tokio::sync::mpsc::channel(1).0,
                servers,
                suffix,
                is_reachable: |_| true,
            })
            .await;
        Ok(())
    })
}

fn hosts_file() -> Result<String, Box<dyn Error>> {
    let mut text = String::new();
    for number in 0..HOSTNAME_COUNT {
        writeln!(text, "{} {}", address(number), name(number))?;
    }
    Ok(text)
}

/// A server process that is killed on drop.
struct ServerProcess(Child);

impl Drop for ServerProcess {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl ServerProcess {
    fn torii() -> Result<(Self, u16), Box<dyn Error>> {
        let program = std::env::current_exe()?;
        let mut child = Command::new(program)
            .arg(SERVE_FLAG)
            .stdout(Stdio::piped())
            .spawn()?;
        let stdout = child
            .stdout
            .take()
            .ok_or("failed to capture the server's stdout")?;
        let running = Self(child);
        let mut port = String::new();
        BufReader::new(stdout).read_line(&mut port)?;
        Ok((running, port.trim().parse()?))
    }

    fn dnsmasq(hosts: &Path) -> Result<(Self, u16), Box<dyn Error>> {
        let port = UdpSocket::bind("127.0.0.1:0")?.local_addr()?.port();
        let child = Command::new("dnsmasq")
            .args([
                "--keep-in-foreground",
                "--conf-file=/dev/null",
                "--pid-file=",
            ])
            .args([
                "--no-resolv",
                "--no-hosts",
                "--bind-interfaces",
                "--listen-address=127.0.0.1",
            ])
            .args(["--local-ttl=30", "--user="])
            .arg(format!("--port={port}"))
            .arg(format!("--addn-hosts={}", hosts.display()))
            .stderr(Stdio::null())
            .spawn()?;
        Ok((Self(child), port))
    }
}

fn wait_until_ready(port: u16) -> Result<(), Box<dyn Error>> {
    let client = Client::new(port)?;
    for _ in 0..200 {
        client.send_query(0)?;
        if client.recv_response().is_ok() {
            return Ok(());
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    Err("timed out waiting for the DNS server".into())
}

struct Client(UdpSocket);

impl Client {
    fn new(port: u16) -> std::io::Result<Self> {
        let socket = UdpSocket::bind("127.0.0.1:0")?;
        socket.connect(("127.0.0.1", port))?;
        socket.set_read_timeout(Some(Duration::from_millis(500)))?;
        Ok(Self(socket))
    }

    /// Sends a query for a hostname that is derived from `sequence`.
    fn send_query(&self, sequence: u32) -> std::io::Result<()> {
        // A step that is coprime with the number of hostnames visits all of them.
        let number = sequence.wrapping_mul(7919) % HOSTNAME_COUNT;
        let mut packet = vec![0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
        for label in name(number).split('.') {
            packet.extend(u8::try_from(label.len()));
            packet.extend(label.bytes());
        }
        packet.extend([0, 0, 1, 0, 1]);
        match self.0.send(&packet) {
            // The server is not listening yet.
            Err(error) if error.kind() == std::io::ErrorKind::ConnectionRefused => Ok(()),
            sent => sent.map(drop),
        }
    }

    fn recv_response(&self) -> std::io::Result<()> {
        let mut response = [0; 512];
        let length = self.0.recv(&mut response)?;
        // Expect NOERROR and exactly one answer record.
        let is_valid = length > 12 && response[3] & 0x0f == 0 && response[6..8] == [0, 1];
        is_valid
            .then_some(())
            .ok_or_else(|| std::io::Error::other("DNS response has no address"))
    }
}

/// Returns the 99th percentile query latency in microseconds.
fn p99_latency(port: u16) -> Result<f64, Box<dyn Error>> {
    let client = Client::new(port)?;
    let mut times = Vec::new();
    for sequence in 0..LATENCY_QUERIES {
        let start = Instant::now();
        client.send_query(sequence)?;
        client.recv_response()?;
        times.push(start.elapsed());
    }
    times.sort_unstable();
    Ok(times[times.len() * 99 / 100].as_secs_f64() * 1e6)
}

/// Returns the responses per second for clients that keep a window of queries in flight.
fn throughput(port: u16) -> Result<f64, Box<dyn Error>> {
    let start = Instant::now();
    let clients: Vec<_> = (0..CLIENTS)
        .map(|first| {
            std::thread::spawn(move || {
                let client = Client::new(port)?;
                let mut sequence = first * 5000;
                for _ in 0..QUERIES_IN_FLIGHT {
                    client.send_query(sequence)?;
                    sequence += 1;
                }
                let mut answers = 0_u32;
                while start.elapsed() < THROUGHPUT_DURATION {
                    client.recv_response()?;
                    client.send_query(sequence)?;
                    sequence += 1;
                    answers += 1;
                }
                Ok::<_, std::io::Error>(answers)
            })
        })
        .collect();
    let mut answers = 0;
    for client in clients {
        answers += client.join().map_err(|_| "client thread panicked")??;
    }
    Ok(f64::from(answers) / start.elapsed().as_secs_f64())
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
}

/// Merges `results` into the file that the other DNS benchmarks also write.
fn write_results(results: &[(&str, f64)]) -> Result<(), Box<dyn Error>> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/bench");
    let path = dir.join("names.json");
    let existing = std::fs::read(&path).unwrap_or_default();
    let mut merged: BTreeMap<String, f64> = serde_json::from_slice(&existing).unwrap_or_default();
    for (name, value) in results {
        println!("{name}: {value:.3}");
        merged.insert((*name).to_owned(), *value);
    }
    std::fs::create_dir_all(&dir)?;
    std::fs::write(path, serde_json::to_vec_pretty(&merged)?)?;
    Ok(())
}
