//! Requests whose answers must not change, and the results of the migration tests.

use std::fs::{self, File};
use std::time::{Duration, Instant};

use serde_json::{Map, Value};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use torii_local::wait_until;

use super::site::KumaSite;
use crate::DEADLINE;
use crate::examples::runner::repository_root;

/// Each URL with the status and the body that it must always answer.
pub(super) type Answers = Vec<(String, &'static str)>;

/// Sends requests in turn, each on a new connection.
pub(super) struct Traffic {
    answers: watch::Sender<Answers>,
    task: JoinHandle<TrafficCounts>,
}

#[derive(Debug, Default)]
pub(super) struct TrafficCounts {
    pub(super) sent: usize,
    /// Requests that must succeed and did not.
    pub(super) failed: usize,
    /// Requests that must not succeed and did.
    pub(super) denied_allowed: usize,
    /// Every unexpected answer, also one error in place of another.
    pub(super) wrong: Vec<String>,
}

impl Traffic {
    pub(super) fn start(site: &KumaSite, answers: Answers) -> Self {
        let (answers, current) = watch::channel(answers);
        let ca = gateway_ca(site);
        let task = tokio::spawn(async move {
            let mut counts = TrafficCounts::default();
            while current.has_changed().is_ok() {
                let (url, expected) = {
                    let answers = current.borrow();
                    answers[counts.sent % answers.len()].clone()
                };
                let answer = answer(&url, &ca).await;
                counts.sent += 1;
                if answer != expected {
                    // Next to the step during which it happened.
                    println!("wrong answer: {url}: {answer}");
                    if expected.starts_with('2') {
                        counts.failed += 1;
                    } else if answer.starts_with('2') {
                        counts.denied_allowed += 1;
                    }
                    counts.wrong.push(format!("{url}: {answer}"));
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            counts
        });
        Self { answers, task }
    }

    pub(super) fn replace(&self, answers: Answers) {
        self.answers.send_replace(answers);
    }

    pub(super) async fn stop(self) -> TrafficCounts {
        drop(self.answers);
        self.task.await.unwrap()
    }
}

/// Returns the CA of the gateway's HTTPS listener, if it has one.
fn gateway_ca(site: &KumaSite) -> String {
    fs::read_to_string(site.runner.file("shop-ca.crt")).unwrap_or_default()
}

/// Returns the status and the body of a response, or the error. `shop.test` is Kuma's gateway.
async fn answer(url: &str, ca: &str) -> String {
    let client = torii_client::direct_client(ca).unwrap().timeout(DEADLINE);
    let client = client.resolve("shop.test", ([10, 1, 0, 20], 0).into());
    let response = async {
        let response = client.build()?.get(url).send().await?;
        let status = response.status().as_u16();
        reqwest::Result::Ok(format!("{status} {}", response.text().await?.trim()))
    };
    response.await.unwrap_or_else(|error| format!("{error:?}"))
}

/// Waits until all URLs give the expected answers ten times in a row, and for at least `period`.
pub(super) async fn wait_for_answers(
    site: &KumaSite,
    answers: &[(String, &str)],
    period: Duration,
) {
    let ca = gateway_ca(site);
    let settled = wait_until("the expected answers", 3 * DEADLINE, || async {
        let start = Instant::now();
        let mut rounds = 0;
        while rounds < 10 || start.elapsed() < period {
            for (url, expected) in answers {
                let answer = answer(url, &ca).await;
                if answer != *expected {
                    return Err(format!("{url}: {answer}"));
                }
            }
            rounds += 1;
            tokio::time::sleep(period / 50).await;
        }
        Ok(())
    });
    if let Err(error) = settled.await {
        panic!("{error}{}", site.runner.log_tails());
    }
}

pub(super) async fn wait_for_answer(site: &KumaSite, url: &str, expected: &str) {
    wait_for_answers(site, &[(url.to_owned(), expected)], Duration::ZERO).await;
}

/// Sets keys of `target/bench/migration.json`, which several tests write.
pub(super) fn record_results(results: &[(&str, usize)]) {
    let dir = repository_root().join("target/bench");
    fs::create_dir_all(&dir).unwrap();
    let path = dir.join("migration.json");
    let mut options = File::options();
    let file = options.read(true).append(true).create(true).open(&path);
    let file = file.unwrap();
    file.lock().unwrap();
    let mut all: Map<String, Value> = serde_json::from_reader(&file).unwrap_or_default();
    for &(key, value) in results {
        all.insert(key.to_owned(), value.into());
    }
    fs::write(path, format!("{:#}\n", Value::Object(all))).unwrap();
}
