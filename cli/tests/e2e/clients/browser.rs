//! Chromium without a window: one page, which does everything and tells the service that it came from.

use std::process::Stdio;

use tokio::process::Command;
use torii_local::wait_until;

use super::facts::Fact;
use super::stage::Stage;
use crate::DEADLINE;

/// Before the facts of a page.
const HELPERS: &str = "
const text = async (url, options) => (await fetch(url, options)).text();
const talk = (url, words) => new Promise((got, failed) => {
    const socket = new WebSocket(url);
    socket.onopen = () => socket.send(words);
    socket.onmessage = message => { got(message.data); socket.close(); };
    socket.onerror = () => failed(Error('the WebSocket failed'));
});
";

/// Returns the answer that the page gets for each fact.
pub(super) async fn visit(stage: &Stage, facts: &[&Fact]) -> Vec<String> {
    let steps = facts
        .iter()
        .map(|fact| format!("async () => {},\n", fact.by));
    let steps: String = steps.collect();
    stage.shop.show(format!(
        "<!doctype html><script type=module>{HELPERS}const answers = [];\nfor (const step of [\n{steps}]) {{\n  \
         answers.push(await step().catch(String));\n}}\n\
         await fetch('/report', {{ method: 'POST', body: JSON.stringify(answers) }});</script>"
    ));
    let folder = tempfile::tempdir().unwrap();
    let resolver = format!("MAP *.example.com {}", stage.address());
    let log = std::fs::File::create(folder.path().join("log")).unwrap();
    let browser = Command::new("chromium")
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
        .arg(format!("--user-data-dir={}", folder.path().display()))
        .arg(format!("--host-resolver-rules={resolver}"))
        .arg(format!(
            "--ignore-certificate-errors-spki-list={}",
            stage.key_hash()
        ))
        .arg("https://shop.example.com:8443/page")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(log)
        .kill_on_drop(true)
        .spawn();
    let mut browser = browser.unwrap();
    let report = wait_until("the page reports", DEADLINE, || async {
        stage.shop.report().ok_or_else(String::new)
    });
    let report = report.await;
    browser.kill().await.unwrap();
    match report {
        Ok(report) => serde_json::from_str(&report).unwrap(),
        Err(error) => {
            let log = std::fs::read_to_string(folder.path().join("log")).unwrap();
            vec![format!("{error}\n{log}"); facts.len()]
        }
    }
}
