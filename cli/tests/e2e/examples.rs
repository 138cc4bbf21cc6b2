//! The folders of `deploy/examples`: each is applied as it stands, and its README's commands say what it says.
//!
//! A file of tests has one site, on which its examples are tried in turn, each in place of the one before it. What a
//! shell cannot ask for is asked here.

mod backend;
mod certificates;
mod listeners;
mod machine;
mod mesh;
mod protocols;
mod reader;
mod routes;
mod tls;
mod tunnel;
mod zones;

use std::path::{Path, PathBuf};

use reader::Reader;
use torii_local::Playground;

use crate::{with_envoy, without_envoy};

/// A site of one zone, `east`, with somebody who reads examples, and the services that most of them need; none when
/// there is no Envoy.
async fn site() -> Option<(Playground, Reader)> {
    let options = with_envoy()?;
    let envoy = options.envoy.clone().unwrap();
    let site = Playground::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let mut reader = Reader::new(&site, &envoy);
    reader.follow("services").await;
    Some((site, reader))
}

async fn end(site: Playground, reader: Reader) {
    reader.stop().await;
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rest_api_answers_as_its_page_says() {
    let site = Playground::start(without_envoy().nodes(1).zones(&[])).await;
    let site = site.unwrap();
    let mut reader = Reader::new(&site, Path::new("envoy"));
    reader.study("rest-api.md", site.layout()).await;
    end(site, reader).await;
}

/// Every file of Rust below a folder.
fn sources(folder: &Path, into: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            sources(&path, into);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            into.push(path);
        }
    }
}

#[test]
fn every_example_is_used_by_a_test() {
    let cli = Path::new(env!("CARGO_MANIFEST_DIR"));
    let root = cli.parent().unwrap();
    let mut files = vec![root.join("common/resource/tests/resource/examples.rs")];
    sources(&cli.join("tests/e2e"), &mut files);
    let tests: String = files
        .iter()
        .map(|file| std::fs::read_to_string(file).unwrap())
        .collect();
    // Its commands are run by a test too.
    let readme = std::fs::read_to_string(root.join("README.md")).unwrap();
    for entry in std::fs::read_dir(root.join("deploy/examples")).unwrap() {
        let entry = entry.unwrap();
        if !entry.path().is_dir() {
            continue;
        }
        let name = entry.file_name().into_string().unwrap();
        // The tests of policies name theirs without the prefix.
        let short = name.strip_prefix("policy-").unwrap_or(&name);
        let named = tests.contains(&format!("\"{short}\""))
            || tests.contains(&format!("deploy/examples/{name}"))
            || readme.contains(&format!("deploy/examples/{name}/"));
        assert!(named, "no test uses deploy/examples/{name}");
    }
}
