//! Snapshot tests. Each case is a file `cases/<name>.yaml` with a manually reviewed snapshot next
//! to it.
//!
//! A case starts with these comment lines:
//!
//! - `# shows:` the sections of the output to include in the snapshot.
//! - `# with:` files in `cases/common` to load before the case.
//! - `# proxy:` the proxy to translate for, if it is not `default/edge-1`.
//!
//! The complete output of each case is also validated by a real Envoy.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use crate::{envoy, json, stderr, translate, translate_ok};

const CASES_DIR: &str = "tests/translate/cases";

/// A test case.
pub(crate) struct Case {
    pub(crate) name: String,
    text: String,
}

impl Case {
    /// Reads the case with this name.
    pub(crate) fn read(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            text: std::fs::read_to_string(format!("{CASES_DIR}/{name}.yaml")).unwrap(),
        }
    }

    /// Returns a setting from the comment lines at the start of the case.
    fn setting(&self, key: &str) -> Option<&str> {
        let prefix = format!("# {key}:");
        let lines = self.text.lines().take_while(|line| line.starts_with('#'));
        lines
            .filter_map(|line| line.strip_prefix(&*prefix))
            .map(str::trim)
            .next()
    }

    fn common_files(&self) -> Vec<&str> {
        self.setting("with").unwrap().split_whitespace().collect()
    }

    /// Returns the command's arguments.
    pub(crate) fn arguments(&self) -> Vec<String> {
        self.arguments_with(&self.common_files())
    }

    fn arguments_with(&self, common_files: &[&str]) -> Vec<String> {
        let common = common_files
            .iter()
            .map(|file| format!("{CASES_DIR}/common/{file}.yaml"));
        let files = common
            .chain([format!("{CASES_DIR}/{}.yaml", self.name)])
            .flat_map(|file| ["-f".to_owned(), file]);
        let proxy = self.setting("proxy").unwrap_or("default/edge-1");
        files
            .chain(["--proxy".to_owned(), proxy.to_owned()])
            .collect()
    }

    /// Runs the case and returns its output.
    pub(crate) fn output(&self) -> Value {
        json(&as_strs(&self.arguments()), "")
    }

    /// Returns the sections of the output that the snapshot includes, which may include the
    /// warnings.
    fn snapshot_value(&self) -> Value {
        let arguments = self.arguments();
        let output = translate(&[&as_strs(&arguments)[..], &["-o", "json"]].concat(), "");
        let warnings = stderr(&output);
        assert_eq!(output.status.code(), Some(0), "{}: {warnings}", self.name);
        let config: Value = serde_json::from_slice(&output.stdout).unwrap();
        let section_names = self.setting("shows").unwrap().split_whitespace();
        let sections = section_names.map(|section| match section {
            "warnings" => (
                section.to_owned(),
                json!(warnings.lines().collect::<Vec<_>>()),
            ),
            section => (section.to_owned(), config[section].clone()),
        });
        Value::Object(sections.collect::<Map<_, _>>())
    }
}

/// Returns all cases, sorted by name.
fn cases() -> Vec<Case> {
    let mut names: Vec<String> = std::fs::read_dir(CASES_DIR)
        .unwrap()
        .filter_map(|entry| {
            let name = entry.unwrap().file_name().into_string().unwrap();
            name.strip_suffix(".yaml").map(str::to_owned)
        })
        .collect();
    names.sort();
    names.iter().map(|name| Case::read(name)).collect()
}

fn as_strs(arguments: &[String]) -> Vec<&str> {
    arguments.iter().map(String::as_str).collect()
}

#[test]
fn cases_match_snapshots() {
    let mut settings = insta::Settings::new();
    settings.set_snapshot_path("cases");
    settings.set_prepend_module_to_snapshot(false);
    settings.set_omit_expression(true);
    settings.set_sort_maps(true);
    for case in cases() {
        settings.set_description(case.text.clone());
        settings.bind(|| insta::assert_yaml_snapshot!(&*case.name, case.snapshot_value()));
    }
}

#[test]
#[ignore = "needs Envoy"]
fn cases_are_accepted_by_envoy() {
    let envoy = envoy::found();
    for case in cases() {
        let arguments = case.arguments();
        let arguments = [&as_strs(&arguments)[..], &["--show-secrets", "-o", "json"]].concat();
        let config = serde_json::from_str(&translate_ok(&arguments, "")).unwrap();
        assert_eq!(
            envoy::validation_error(&envoy, config),
            None,
            "{}",
            case.name
        );
    }
}

/// The configuration behind a listener does not depend on whether the listener uses TLS.
#[test]
fn https_listener_has_same_routes_clusters_and_endpoints_as_http() {
    let hosts = |config: &Value| {
        config["routes"]
            .as_object()
            .unwrap()
            .values()
            .flat_map(|table| table["virtualHosts"].as_array().unwrap())
            .map(|host| (host["name"].to_string(), host.clone()))
            .collect::<BTreeMap<String, Value>>()
    };
    let mut checked = 0;
    for case in cases()
        .into_iter()
        .filter(|case| case.common_files().contains(&"http"))
    {
        let common_files = ["services", "https", "secrets"];
        let https = json(&as_strs(&case.arguments_with(&common_files)), "");
        let http = case.output();
        let mut expected = hosts(&http);
        for host in expected.values_mut() {
            host["requireTls"] = json!("ALL");
            host["responseHeadersToAdd"] = json!([{
                "appendAction": "ADD_IF_ABSENT",
                "header": {
                    "key": "Strict-Transport-Security",
                    "value": "max-age=31536000",
                },
            }]);
        }
        // A request for another host must use a new connection.
        let mut https_hosts = hosts(&https);
        let catch_all = https_hosts.remove(r#""*""#).unwrap();
        assert_eq!(
            catch_all["routes"][0]["directResponse"],
            json!({"status": 421})
        );
        assert_eq!(https_hosts, expected, "{}", case.name);
        for section in ["clusters", "endpoints", "runtimes"] {
            assert_eq!(https[section], http[section], "{}: {section}", case.name);
        }
        let listener = &https["listeners"]["edge:HTTPS:8080"]["filterChains"][0];
        assert_eq!(
            listener["filterChainMatch"],
            json!({"transportProtocol": "tls", "serverNames": ["shop.example.com"]})
        );
        assert!(https["secrets"]["cert.rsa:secret:shop"].is_object());
        checked += 1;
    }
    assert!(checked >= 10, "{checked} cases");
}
