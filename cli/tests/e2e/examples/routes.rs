//! Examples of routes: what they match, change and choose.

use std::net::SocketAddr;

use torii_local::{Playground, wait_until};

use super::backend::Witness;
use super::reader::Reader;
use super::{end, site};
use crate::DEADLINE;

#[tokio::test(flavor = "multi_thread")]
async fn requests_are_matched_changed_and_shared_out_as_the_examples_say() {
    let Some((site, mut reader)) = site().await else {
        return;
    };
    for example in [
        "http-routes",
        "headers",
        "redirect",
        "rewrite",
        "host-rewrite",
        "hostnames",
        "unserved-backend",
    ] {
        reader.follow(example).await;
    }
    every_request_is_copied(&site, &mut reader).await;
    weights_are_shares(&site, &mut reader).await;
    end(site, reader).await;
}

async fn every_request_is_copied(site: &Playground, reader: &mut Reader) {
    let address = site.layout().zone_address(0);
    let shadow = Witness::start(SocketAddr::from((address, 5104))).await;
    reader.follow("mirror").await;
    wait_until("the copy arrives", DEADLINE, || async {
        let seen = shadow.seen();
        (seen == ["shop.example.com/cart"])
            .then_some(())
            .ok_or_else(|| format!("{seen:?}"))
    })
    .await
    .unwrap();
}

async fn weights_are_shares(site: &Playground, reader: &mut Reader) {
    reader.follow("weights").await;
    let mut second = 0;
    for _ in 0..300 {
        let answer = site.ask("east", "/").await.unwrap();
        second += usize::from(answer.body == "v2");
    }
    // 30 are expected; these bounds are missed once in some ten million times.
    assert!((6..=60).contains(&second), "{second} of 300");
}
