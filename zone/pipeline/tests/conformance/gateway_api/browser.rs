//! CORS as Chromium enforces it.

use std::io::{BufReader, Write as _};
use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::sync::mpsc::channel;
use std::time::Duration;

use super::fixture::{HTTP, ServedGateway, gateway, route, rule};
use crate::echo;

#[test]
#[ignore = "run by `make test-clients`"]
fn chromium_sends_cross_origin_post_to_rule_with_method_match() {
    let site = TcpListener::bind("127.0.0.1:0").unwrap();
    let origin = format!("http://{}", site.local_addr().unwrap());
    let post = |path: &str, origin: &str| {
        let cors = format!(
            "{{allowOrigins: ['{origin}'], allowHeaders: [content-type], exposeHeaders: [x-echo-backend]}}"
        );
        let matches = format!("{{path: {{type: Exact, value: {path}}}, method: POST}}");
        rule(&matches, &format!("{{type: CORS, cors: {cors}}}"), "v1")
    };
    let rules = [post("/allowed", &origin), post("/denied", "https://a.com")];
    let mut served = ServedGateway::start(&[gateway(HTTP), route("r", "", &rules)]);
    served.check(&[("OPTIONS http://h/allowed", "404")]);
    let page = format!(
        "<!doctype html><script type=module>
        const options = {{method: 'POST', headers: {{'content-type': 'application/json'}}, body: '{{}}'}};
        const post = path => fetch('http://{}:8080' + path, options)
            .then(response => response.headers.get('x-echo-backend'), () => 'blocked');
        await fetch(`/report/${{await post('/allowed')}}/${{await post('/denied')}}`);</script>",
        served.address
    );
    let (sender, requests) = channel();
    std::thread::spawn(move || {
        for mut stream in site.incoming().map_while(Result::ok) {
            let sender = sender.clone();
            let page = page.clone();
            std::thread::spawn(move || {
                let lines = echo::read_lines(&mut BufReader::new(&stream))?;
                write!(
                    stream,
                    "HTTP/1.0 200 OK\r\ncontent-type: text/html\r\n\r\n{page}"
                )
                .ok()?;
                let report = lines.first()?.strip_prefix("GET /report/")?;
                sender.send(report.to_owned()).ok()
            });
        }
    });
    let profile = tempfile::tempdir().unwrap();
    let mut browser = Command::new("chromium")
        .args([
            "--headless",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-dev-shm-usage",
        ])
        .args([
            "--no-first-run",
            "--no-proxy-server",
            "--disable-background-networking",
        ])
        .arg(format!("--user-data-dir={}", profile.path().display()))
        .arg(&origin)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let report = requests.recv_timeout(Duration::from_secs(120));
    browser.kill().unwrap();
    browser.wait().unwrap();
    assert_eq!(report.unwrap(), "v1/blocked HTTP/1.1");
}
