//! Answers for 10,000 names beside Debian's `dnsmasq`, on the same questions, each server a process of its own, in turns.
//!
//! `make bench-names`. Prints a line for each round and adds ratios to `target/bench/names.json`: below 1 our 99th percentile
//! is the shorter one, above 1 we answer more in a second. `TORII_BENCH_ROUNDS` changes how many rounds there are (7).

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

const NAMES: u32 = 10_000;
/// Questions one after the other, for how long an answer takes.
const SINGLE: u32 = 20_000;
/// Questions that a client has on their way, for how many answers there are in a second.
const WINDOW: u32 = 32;
const CLIENTS: u32 = 2;
const FLOOD: Duration = Duration::from_secs(1);
/// The word by which this program is our server.
const SERVE: &str = "--serve";

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    let has = |word: &str| arguments.iter().any(|argument| argument == word);
    if has(SERVE) {
        return serve();
    }
    // `cargo test --benches` and `cargo bench -- --list` only look at what there is.
    if has("--list") || has("--test") {
        return Ok(());
    }
    let hosts = std::env::temp_dir().join(format!("torii-bench-names-{}", std::process::id()));
    std::fs::write(&hosts, hosts_file()?)?;
    let dnsmasq = Running::dnsmasq(&hosts);
    let (dnsmasq, theirs) = match dnsmasq {
        Ok(running) => running,
        Err(error) => {
            println!(
                "there is nothing to compare with: {error}; `apt-get install dnsmasq-base` installs it"
            );
            return Ok(());
        }
    };
    let (torii, ours) = Running::torii()?;
    for port in [ours, theirs] {
        until_there(port)?;
    }
    let rounds = std::env::var("TORII_BENCH_ROUNDS").ok();
    let rounds = rounds.and_then(|text| text.parse().ok()).unwrap_or(7);
    let (mut p99, mut per_second) = (Vec::new(), Vec::new());
    println!("round  p99 µs: torii dnsmasq  answers/s: torii dnsmasq");
    for round in 0..rounds {
        // Whoever is first has a colder machine.
        let order = if round % 2 == 0 {
            [ours, theirs]
        } else {
            [theirs, ours]
        };
        let mut times = BTreeMap::new();
        let mut rates = BTreeMap::new();
        for port in order {
            times.insert(port, slowest(port)?);
        }
        for port in order {
            rates.insert(port, rate(port)?);
        }
        println!(
            "{round:>5} {:>14.1} {:>7.1} {:>17.0} {:>7.0}",
            times[&ours], times[&theirs], rates[&ours], rates[&theirs]
        );
        p99.push(times[&ours] / times[&theirs]);
        per_second.push(rates[&ours] / rates[&theirs]);
    }
    drop((torii, dnsmasq));
    std::fs::remove_file(&hosts)?;
    write(&[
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

/// Our server, as `torii dp run` has it; says its port.
fn serve() -> Result<(), Box<dyn Error>> {
    let records = (0..NAMES).map(|number| {
        format!(
            "{{\"name\":\"{}\",\"ips\":[\"{}\"]}}",
            name(number),
            address(number)
        )
    });
    let records: Vec<String> = records.collect();
    let names = DnsTable::parse(format!("{{\"records\":[{}]}}", records.join(",")).as_bytes())?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let server = DnsServer::bind(0).await?;
        println!("{}", server.port()?);
        let (_names, names) = watch::channel(Some(Arc::new(names)));
        let (_servers, servers) = watch::channel(Vec::new());
        let suffix = Suffix::default();
        server
            .serve(DnsSources {
                names,
                servers,
                suffix,
                leads: |_| true,
            })
            .await;
        Ok(())
    })
}

fn hosts_file() -> Result<String, Box<dyn Error>> {
    let mut text = String::new();
    for number in 0..NAMES {
        writeln!(text, "{} {}", address(number), name(number))?;
    }
    Ok(text)
}

/// A server; it ends when this is dropped.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Running {
    fn torii() -> Result<(Self, u16), Box<dyn Error>> {
        let program = std::env::current_exe()?;
        let mut child = Command::new(program)
            .arg(SERVE)
            .stdout(Stdio::piped())
            .spawn()?;
        let said = child.stdout.take().ok_or("our server says nothing")?;
        let running = Self(child);
        let mut port = String::new();
        BufReader::new(said).read_line(&mut port)?;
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

fn until_there(port: u16) -> Result<(), Box<dyn Error>> {
    let client = Client::new(port)?;
    for _ in 0..200 {
        client.ask(0)?;
        if client.answer().is_ok() {
            return Ok(());
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    Err("a server does not answer".into())
}

struct Client(UdpSocket);

impl Client {
    fn new(port: u16) -> std::io::Result<Self> {
        let socket = UdpSocket::bind("127.0.0.1:0")?;
        socket.connect(("127.0.0.1", port))?;
        socket.set_read_timeout(Some(Duration::from_millis(500)))?;
        Ok(Self(socket))
    }

    /// Asks for a name, another one each time.
    fn ask(&self, turn: u32) -> std::io::Result<()> {
        // A step that has no divisor in common with the number of names visits all of them.
        let number = turn.wrapping_mul(7919) % NAMES;
        let mut packet = vec![0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
        for label in name(number).split('.') {
            packet.extend(u8::try_from(label.len()));
            packet.extend(label.bytes());
        }
        packet.extend([0, 0, 1, 0, 1]);
        match self.0.send(&packet) {
            // Not there yet.
            Err(error) if error.kind() == std::io::ErrorKind::ConnectionRefused => Ok(()),
            sent => sent.map(drop),
        }
    }

    fn answer(&self) -> std::io::Result<()> {
        let mut answer = [0; 512];
        let length = self.0.recv(&mut answer)?;
        // One record, without an error.
        let good = length > 12 && answer[3] & 0x0f == 0 && answer[6..8] == [0, 1];
        good.then_some(())
            .ok_or_else(|| std::io::Error::other("an answer without an address"))
    }
}

/// The 99th percentile of how long an answer takes, in microseconds.
fn slowest(port: u16) -> Result<f64, Box<dyn Error>> {
    let client = Client::new(port)?;
    let mut times = Vec::new();
    for turn in 0..SINGLE {
        let start = Instant::now();
        client.ask(turn)?;
        client.answer()?;
        times.push(start.elapsed());
    }
    times.sort_unstable();
    Ok(times[times.len() * 99 / 100].as_secs_f64() * 1e6)
}

/// Answers in a second to clients that always have some questions on their way.
fn rate(port: u16) -> Result<f64, Box<dyn Error>> {
    let start = Instant::now();
    let clients = (0..CLIENTS).map(|first| {
        std::thread::spawn(move || {
            let client = Client::new(port)?;
            let mut turn = first * 5000;
            for _ in 0..WINDOW {
                client.ask(turn)?;
                turn += 1;
            }
            let mut answers = 0_u32;
            while start.elapsed() < FLOOD {
                client.answer()?;
                client.ask(turn)?;
                turn += 1;
                answers += 1;
            }
            Ok::<_, std::io::Error>(answers)
        })
    });
    let clients: Vec<_> = clients.collect();
    let mut answers = 0;
    for client in clients {
        answers += client.join().map_err(|_| "a client has failed")??;
    }
    Ok(f64::from(answers) / start.elapsed().as_secs_f64())
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
}

/// Adds figures to those that other parts of the benchmark have written.
fn write(figures: &[(&str, f64)]) -> Result<(), Box<dyn Error>> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/bench");
    let path = folder.join("names.json");
    let known = std::fs::read(&path).unwrap_or_default();
    let mut all: BTreeMap<String, f64> = serde_json::from_slice(&known).unwrap_or_default();
    for (name, value) in figures {
        println!("{name}: {value:.3}");
        all.insert((*name).to_owned(), *value);
    }
    std::fs::create_dir_all(&folder)?;
    std::fs::write(path, serde_json::to_vec_pretty(&all)?)?;
    Ok(())
}
