//! `torii test`, which needs neither a control plane nor Envoy.

use std::fs;

use serde_json::{Value, json};
use torii_system_tests::route_api::{RouteApi, RouteSpec, external_service};

use super::torii;

const TESTS: &str = "
- name: right
  request: {url: 'http://shop.example.com/cart/1?a=b'}
  expect: {route: cart, rule: 0, backend: cart, host: shop.example.com, path: '/cart/1?a=b'}
- name: wrong <backend> & \"header\"
  request: {url: 'http://shop.example.com/cart', headers: {x-user: jo}}
  expect: {backend: web, requestHeaders: {x-user: null}}
- request: {url: 'http://shop.example.com/other', method: POST}
  expect: {status: 404}
- request: {url: 'https://shop.example.com:8080/cart'}
  expect: {closed: true}
";

/// Prints the counts and the failure messages of a JUnit file, if it is well-formed.
const READ_JUNIT: &str = "
import xml.etree.ElementTree as tree
suite = tree.parse('junit.xml').find('testsuite')
print(*(suite.get(name) for name in ('tests', 'failures', 'skipped')))
print(*(case.get('name') for case in suite.findall('testcase[failure]')))
";

#[tokio::test]
async fn wrong_expectation_fails_and_rule_without_test_is_listed() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| fs::write(dir.path().join(name), text).unwrap();
    let run = async |line: &str| torii(dir.path(), &dir.path().join("none"), line).await;
    for api in RouteApi::ALL {
        let mut documents = vec![api.gateway("edge", false)];
        for name in ["cart", "web"] {
            documents.push(external_service(name, "192.0.2.7:80"));
            documents.push(api.route(&RouteSpec {
                name,
                gateway: "edge",
                hostname: "shop.example.com",
                prefix: &format!("/{name}"),
                backend: name,
            }));
        }
        let documents: Vec<_> = documents.iter().map(Value::to_string).collect();
        write("shop.yaml", &documents.join("\n---\n"));
        write("tests.yaml", TESTS);

        let failed = run("test -f shop.yaml tests.yaml --junit junit.xml").await;
        let expected = [
            "FAIL tests.yaml:5: wrong",
            "backend: expected web, got the backend cart",
            "requestHeaders.x-user: expected no such header, got jo",
            &format!("Rules that no test reaches:\n  {api:?} "),
            ", rule 0 (prefix /web)\n3 passed, 1 failed",
        ];
        failed.expect(3, &expected);
        let mut python = std::process::Command::new("python3");
        let junit = python.args(["-c", READ_JUNIT]).current_dir(dir.path());
        let junit = String::from_utf8(junit.output().unwrap().stdout).unwrap();
        assert_eq!(junit, "5 1 1\nwrong <backend> & \"header\"\n");

        let fixed = TESTS.replace("backend: web", "backends: {cart: 100}");
        write("tests.yaml", &fixed.replace("null", "jo"));
        let passed = run("test -f shop.yaml tests.yaml -o json").await;
        passed.expect(0, &[]);
        let report: Value = serde_json::from_str(&passed.stdout).unwrap();
        assert_eq!([&report["passed"], &report["failed"]], [4, 0]);
        assert_eq!(report["untestedRules"][0]["rule"], json!(0));
        let strict = run("test -f shop.yaml tests.yaml --require-all-rules").await;
        strict.expect(3, &["4 passed, 0 failed"]);
    }
    write("tests.yaml", &TESTS.replace("status:", "state:"));
    let invalid = run("test -f shop.yaml tests.yaml").await;
    invalid.expect(1, &["tests.yaml, line 9: tests[2].expect.state: unknown"]);
}

#[tokio::test]
async fn misspelled_service_causes_warning() {
    let dir = tempfile::tempdir().unwrap();
    let shop = include_str!("../../../../deploy/examples/route-tests/shop.yaml");
    let test = "- {request: {url: 'http://shop.example.com/'}, expect: {route: shop}}";
    fs::write(dir.path().join("tests.yaml"), test).unwrap();
    for name in ["web", "wbe"] {
        let shop = shop.replace("name: web, port", &format!("name: {name}, port"));
        fs::write(dir.path().join("shop.yaml"), shop).unwrap();
        let line = "test -f shop.yaml tests.yaml";
        let output = torii(dir.path(), &dir.path().join("none"), line).await;
        output.expect(0, &["1 passed"]);
        let warnings = output.stderr.matches("assumed to exist").count();
        assert_eq!(warnings, usize::from(name == "wbe"), "{}", output.stderr);
    }
}
