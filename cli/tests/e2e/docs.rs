//! Runs the commands in the README, the tutorials, the installation and how-to guides, and `--help`.

mod guides;
mod help;
mod install;

use std::collections::BTreeSet;
use std::fs;
use std::net::TcpListener;

use torii_local::wait_until;

use crate::DEADLINE;
use crate::examples::runner::{ExampleRunner, find_files, repository_root};

/// Pages that start their own control planes.
pub(crate) const TUTORIALS: [&str; 2] = ["README.md", "docs/tutorials/quickstart.md"];

/// Reserves the addresses 127.0.0.x until the socket is dropped, with the same lock as
/// `torii demo`. Waits if another test process holds it.
async fn lock_default_addresses() -> TcpListener {
    let condition = "no other test or `torii demo` uses the addresses 127.0.0.x";
    wait_until(condition, 5 * DEADLINE, || async {
        TcpListener::bind("127.0.0.1:5699").map_err(|error| error.to_string())
    })
    .await
    .unwrap()
}

/// These all use the same addresses, so they run in sequence, each with an empty home directory.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, curl"]
async fn readme_tutorials_and_help_work_as_printed() {
    let envoy = torii_testing::envoy();
    let _lock = lock_default_addresses().await;
    for page in TUTORIALS {
        let mut runner = ExampleRunner::without_deployment(&envoy);
        runner.run_page(page).await;
        runner.stop().await;
    }
    help::run_quick_start(&envoy).await;
    help::run_zone_example_on_same_host(&envoy).await;
}

#[test]
fn every_guide_and_tutorial_with_commands_has_a_test() {
    let root = repository_root();
    let mut tested: BTreeSet<_> = guides::PAGES.iter().chain(&TUTORIALS).copied().collect();
    tested.extend(guides::one_host::PAGES.iter().copied());
    tested.insert(crate::kuma_programs::migration::PAGE);
    for dir in ["docs/guides", "docs/tutorials"] {
        for file in find_files(&root.join(dir), "md") {
            let page = file.strip_prefix(root).unwrap().to_str().unwrap();
            let has_commands = fs::read_to_string(&file).unwrap().contains("```console");
            assert!(
                !has_commands || tested.contains(page),
                "no test runs {page}; add it to `guides!` in docs/guides.rs or to `TUTORIALS` in docs.rs"
            );
        }
    }
}
