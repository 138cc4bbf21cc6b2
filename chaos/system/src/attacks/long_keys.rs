//! Small documents that a careless parser takes long to read, or makes large: long keys above many items, keys that come
//! again, merges of merges.

use http::Method;
use serde_json::json;

use super::Held;
use crate::targets::Targets;
use crate::visitor::{Visit, whole};

const LENGTH: usize = 64 << 10;

pub(super) async fn run(targets: &Targets, count: usize) -> Held {
    let documents = [many_items(), repeated_keys(), merges()];
    let strangers = [
        targets.proxies.from(targets.stranger(0)),
        targets.global.from(targets.stranger(0)),
    ];
    for number in 0..count {
        let document = &documents[number % documents.len()];
        // A connection that was refused something may be closed.
        let Ok(visit) = strangers[number % 2].enter().await else {
            continue;
        };
        let request = match number % 2 {
            0 => bootstrap(&visit, document),
            _ => visit
                .request(&Method::PUT, "/torii/resources")
                .body(whole(document.clone())),
        };
        // What is answered, and whether at all, is for others to judge.
        let _ = visit.ask(request.unwrap()).await;
    }
    Held::default()
}

fn bootstrap(visit: &Visit, document: &str) -> http::Result<http::Request<crate::visitor::Body>> {
    let body = json!({
        "mesh": "default",
        "name": "app-east",
        "dataplaneToken": "x",
        "dataplaneResource": document,
    });
    let request = visit.request(&Method::POST, "/bootstrap");
    request.body(whole(body.to_string()))
}

fn key() -> String {
    "k".repeat(LENGTH / 2)
}

fn many_items() -> String {
    format!("{{\"{}\":[{}0]}}", key(), "0,".repeat(LENGTH / 4))
}

fn repeated_keys() -> String {
    format!(
        "{{\"{}\":{{{}\"a\":0}}}}",
        key(),
        "\"a\":0,".repeat(LENGTH / 12)
    )
}

fn merges() -> String {
    let mut text = "a0: &a0 {k: v}\n".to_owned();
    for level in 1..12 {
        let below = format!("*a{}", level - 1);
        text += &format!(
            "a{level}: &a{level} {{<<: [{}]}}\n",
            [below.as_str(); 4].join(", ")
        );
    }
    text
}
