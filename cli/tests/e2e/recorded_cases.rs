//! Runs the requests that were recorded from Kuma 2.14.3 for the targetRef policies against real
//! Envoys, and compares the answers. `cases/targetref/README.md` in the shared data describes the
//! format.
//!
//! `TORII_TARGETREF_CASES` selects another directory, and `TORII_TARGETREF_CASE` the cases whose
//! name contains its value. Without the former, the cases in `recorded_cases/derived` run too. Their
//! answers follow from Kuma's source code.

mod application;
mod case;
mod deployment;

use std::path::{Path, PathBuf};

use case::RecordedCase;
use deployment::CaseDeployment;

/// The page that must name each of our cases in which Torii deliberately differs.
const DIFFERENCES: &str = include_str!("../../../docs/reference/differences-from-kuma.md");

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, Kuma recordings"]
async fn answers_match_kuma() {
    let default_dir = torii_testing::shared().join("cases/targetref");
    let other = std::env::var_os("TORII_TARGETREF_CASES").map(PathBuf::from);
    let dir = other.unwrap_or_else(|| default_dir.clone());
    let filter = std::env::var("TORII_TARGETREF_CASE").unwrap_or_default();
    let mut cases = RecordedCase::load_all(&dir);
    if dir == default_dir {
        let package = Path::new(env!("CARGO_MANIFEST_DIR"));
        let derived = package.join("tests/e2e/recorded_cases/derived");
        cases.extend(RecordedCase::load_all(&derived));
    }
    cases.retain(|case| case.name.contains(&filter));
    assert!(!cases.is_empty(), "no cases in {}", dir.display());

    let setup = |name: &str| {
        let text = std::fs::read_to_string(dir.join(name));
        text.or_else(|_| std::fs::read_to_string(default_dir.join(name)))
            .unwrap()
    };
    let deployment = CaseDeployment::start(&setup("_fixture.yaml"), &setup("_proxies.yaml")).await;
    let mut failed = Vec::new();
    for case in &cases {
        let is_documented = dir != default_dir || DIFFERENCES.contains(&format!("`{}`", case.name));
        let mut errors = Vec::new();
        match deployment.set_up(case).await {
            Err(error) => errors.push(error),
            Ok(()) => {
                for request in &case.requests {
                    for expected in request.expect.iter().chain(&request.expect_each) {
                        let actual = deployment.send(&request.send).await;
                        let Some(difference) = expected.difference(&actual) else {
                            continue;
                        };
                        let line = format!("{}: {difference}", request.send);
                        match &request.kuma_quirk {
                            Some(quirk) if is_documented => {
                                println!("note {}: {line} (in Kuma: {quirk})", case.name);
                            }
                            Some(_) => errors.push(format!("{line} (undocumented difference)")),
                            None => errors.push(line),
                        }
                    }
                }
            }
        }
        println!(
            "{} {}",
            if errors.is_empty() { "ok  " } else { "FAIL" },
            case.name
        );
        for error in &errors {
            println!("       {error}");
        }
        failed.extend((!errors.is_empty()).then_some(&case.name));
        deployment.restore(case).await;
    }
    deployment.stop().await;
    assert!(
        failed.is_empty(),
        "{} of {} cases failed: {failed:?}",
        failed.len(),
        cases.len()
    );
}
