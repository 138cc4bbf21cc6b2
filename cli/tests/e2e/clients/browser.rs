//! Runs cases in headless Chromium. A single page runs them all and posts the results to its
//! origin.

use std::process::Stdio;

use tokio::process::Command;
use torii_local::wait_until;

use super::cases::Case;
use super::fixture::ClientFixture;
use crate::DEADLINE;

/// JavaScript helpers available to every case.
const HELPERS: &str = "
const text = async (url, options) => (await fetch(url, options)).text();
const echo = (url, payload) => new Promise((resolve, reject) => {
    const socket = new WebSocket(url);
    socket.onopen = () => socket.send(payload);
    socket.onmessage = message => { resolve(message.data); socket.close(); };
    socket.onerror = () => reject(Error('WebSocket error'));
});
";

/// Returns the page's result for each case.
pub(super) async fn run_in_browser(fixture: &ClientFixture, cases: &[&Case]) -> Vec<String> {
    let steps: String = cases
        .iter()
        .map(|case| format!("async () => {},\n", case.script))
        .collect();
    fixture.shop.set_page(format!(
        "<!doctype html><script type=module>{HELPERS}const results = [];\nfor (const step of [\n{steps}]) {{\n  \
         results.push(await step().catch(String));\n}}\n\
         await fetch('/report', {{ method: 'POST', body: JSON.stringify(results) }});</script>"
    ));
    let dir = tempfile::tempdir().unwrap();
    let resolver = format!("MAP *.example.com {}", fixture.address());
    let log = std::fs::File::create(dir.path().join("log")).unwrap();
    let mut browser = Command::new("chromium")
        .args([
            "--headless",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-dev-shm-usage",
        ])
        .args([
            "--no-first-run",
            "--disable-background-networking",
            "--disable-sync",
        ])
        .arg(format!("--user-data-dir={}", dir.path().display()))
        .arg(format!("--host-resolver-rules={resolver}"))
        .arg(format!(
            "--ignore-certificate-errors-spki-list={}",
            fixture.key_hash()
        ))
        .arg("https://shop.example.com:8443/page")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(log)
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let report = wait_until("the page posts its results", DEADLINE, || async {
        fixture.shop.report().ok_or_else(String::new)
    })
    .await;
    browser.kill().await.unwrap();
    match report {
        Ok(report) => serde_json::from_str(&report).unwrap(),
        Err(error) => {
            let log = std::fs::read_to_string(dir.path().join("log")).unwrap();
            vec![format!("{error}\n{log}"); cases.len()]
        }
    }
}
