//! Checks that the three route APIs and all forms of route table behave alike.
//!
//! `parity/table.yaml` lists the behaviors. Each row runs for each API in each form, and must have
//! the same result unless it gives the reason why an API differs. No form may differ.

mod matrix;
mod scenario;
mod table;

use std::collections::BTreeSet;

use serde_json::Value;

use self::scenario::{Scenario, TestCertificate};
use self::table::{Exchange, Expected, Given, Row, Table};
use super::app::App;
use super::gateway_api_tls;
use super::network::{Network, exchange};
use super::table_forms::{Api, FORMS, Form, HOSTS, SPELLINGS};

#[test]
#[ignore = "needs Envoy"]
fn mesh_gateway_route_behaves_as_table_says() {
    check(Api::MeshGatewayRoute);
}

#[test]
#[ignore = "needs Envoy"]
fn mesh_http_route_behaves_as_table_says() {
    check(Api::MeshHTTPRoute);
}

#[test]
#[ignore = "needs Envoy"]
fn http_route_behaves_as_table_says() {
    check(Api::HTTPRoute);
}

fn check(api: Api) {
    let table = Table::read();
    let failures = FORMS.map(|form| {
        // The combination of two forms takes longest to render, so it gets only one gateway.
        let is_run = |row: &&Row| !(form.scoped && form.tree) || row.given == Given::default();
        let rows = table.rows().filter(|row| row.applies_to(api));
        check_form(&rows.filter(is_run).collect::<Vec<_>>(), api, form)
    });
    let failures = failures.concat();
    assert!(failures.is_empty(), "{api:?}:\n{}", failures.join("\n"));
}

/// Returns the failures of `rows`. Rows with the same resources share a gateway, and one Envoy
/// serves all gateways that get requests.
fn check_form(rows: &[&Row], api: Api, form: Form) -> Vec<String> {
    let mut network = Network::new();
    let certificate = TestCertificate::issue(&network);
    let mut groups: Vec<(&Given, Vec<&Row>)> = Vec::new();
    for row in rows {
        match groups.iter_mut().find(|(given, _)| **given == row.given) {
            Some((_, group)) => group.push(row),
            None => groups.push((&row.given, vec![row])),
        }
    }
    let scenarios: Vec<_> = (0..)
        .zip(groups)
        .map(|(number, (given, rows))| {
            let scenario = Scenario::new(&network, &certificate, api, form, number, given);
            (scenario, rows)
        })
        .collect();
    let served = scenarios
        .iter()
        .filter(|(_, rows)| rows.iter().any(|row| row.sends_requests()));
    // Before Envoy, whose first health checks would fail otherwise.
    let apps: Vec<_> = scenarios
        .iter()
        .map(|(scenario, _)| App::start(network.address(scenario.app_port())))
        .collect();
    network.run(merge(served.map(|(scenario, _)| scenario.bootstrap())));

    let mut failures = Vec::new();
    for ((scenario, rows), app) in scenarios.iter().zip(apps) {
        let gateway = RunningGateway {
            network: &network,
            scenario,
            app,
        };
        for row in rows {
            let mut found = gateway.compare(&row.expect);
            if let Some(difference) = row.differs.get(&api) {
                let is_stale = found.is_empty();
                found = gateway.compare(difference.expect.as_ref().unwrap());
                found.extend(is_stale.then(|| "is marked as different, but is not".to_owned()));
            }
            let name = &row.name;
            failures.extend(found.iter().map(|text| format!("{name}, {form:?}: {text}")));
        }
    }
    failures
}

/// Returns one bootstrap with the resources of all. Those with the same name must be equal.
fn merge(mut bootstraps: impl Iterator<Item = Value>) -> Value {
    let mut merged = bootstraps.next().unwrap();
    for mut bootstrap in bootstraps {
        for (kind, resources) in bootstrap["staticResources"].as_object_mut().unwrap() {
            let all = merged["staticResources"][kind].as_array_mut().unwrap();
            for resource in resources.as_array_mut().unwrap() {
                match all.iter().find(|other| other["name"] == resource["name"]) {
                    Some(other) => assert_eq!(other, resource),
                    None => all.push(resource.take()),
                }
            }
        }
    }
    merged
}

/// A scenario with its backend.
struct RunningGateway<'a> {
    network: &'a Network,
    scenario: &'a Scenario,
    app: App,
}

impl RunningGateway<'_> {
    /// Describes each way in which the gateway does not behave as expected.
    fn compare(&self, expected: &Expected) -> Vec<String> {
        let mut failures = Vec::new();
        let reports = &self.scenario.reports;
        for text in &expected.reports {
            if !reports.iter().any(|report| report.contains(text)) {
                failures.push(format!("does not report {text:?}"));
            }
        }
        for report in reports {
            let mut allowed = expected.reports.iter().chain(&expected.may_report);
            if !allowed.any(|text| report.contains(text)) {
                failures.push(format!("reports {report:?}"));
            }
        }
        for (path, values) in &expected.config {
            let path: Vec<_> = path.split('.').collect();
            let mut found = BTreeSet::new();
            let mut wanted = BTreeSet::new();
            find_anywhere(self.scenario.config(), &path, &mut found);
            find(values, &[], &mut wanted);
            if found != wanted {
                failures.push(format!("{} is {found:?}, not {wanted:?}", path.join(".")));
            }
        }
        if expected.same_listeners && !self.scenario.has_same_listeners(self.network) {
            failures.push("replaces a listener".to_owned());
        }
        // Each host has its own path, so that no two share the counter of a rate limit.
        for (index, host) in HOSTS.into_iter().chain(SPELLINGS).enumerate() {
            let requests = expected.requests.iter();
            for request in requests.filter(|request| index == 0 || request.host.is_none()) {
                let host = request.host.as_deref().unwrap_or(host);
                let found = self.send(request, host, &format!("/{index}")).into_iter();
                failures.extend(found.map(|text| format!("{} to {host}: {text}", request.send)));
            }
        }
        failures
    }

    /// Sends a request, and describes each way in which its result is not as expected.
    fn send(&self, request: &Exchange, host: &str, path: &str) -> Vec<String> {
        let line = request.send.replace("$PATH", path);
        let headers: Vec<_> = request
            .headers
            .iter()
            .map(|header| header.replace("$61_KIB", &"a".repeat(61 << 10)))
            .chain([format!("host: {host}")])
            .collect();
        let headers: Vec<_> = headers.iter().map(String::as_str).collect();
        let counts = || request.backend.keys().map(|text| self.app.count(text));
        let before: Vec<_> = counts().collect();
        let port = self
            .scenario
            .port(if request.on_other { "other" } else { "main" });
        let response = if self.scenario.is_secure() {
            let stream = gateway_api_tls::connect(self.network, port, HOSTS[0], None);
            exchange(stream, &line, &headers)
        } else {
            self.network.send(port, &line, &headers)
        };

        let mut failures = Vec::new();
        let has_status = response.split(' ').nth(1) == Some(&request.status.to_string());
        let has_all = request.has.iter().all(|text| response.contains(text));
        let has_other = request.lacks.iter().any(|text| response.contains(text));
        if !has_status || !has_all || has_other {
            failures.push(format!("the response is {response:?}"));
        }
        let received = counts().zip(before).map(|(after, before)| after - before);
        for ((text, expected), count) in request.backend.iter().zip(received) {
            if count != *expected {
                failures.push(format!("the backend got {count} requests with {text:?}"));
            }
        }
        failures
    }
}

/// Collects the values at `path` below every object in `json`.
fn find_anywhere(json: &Value, path: &[&str], found: &mut BTreeSet<String>) {
    match json {
        Value::Object(fields) => {
            find(json, path, found);
            for value in fields.values() {
                find_anywhere(value, path, found);
            }
        }
        Value::Array(items) => items
            .iter()
            .for_each(|item| find_anywhere(item, path, found)),
        _ => {}
    }
}

/// Collects the values at `path` below `json`. A list stands for each of its items.
fn find(json: &Value, path: &[&str], found: &mut BTreeSet<String>) {
    match (json, path) {
        (Value::Null, _) => {}
        (Value::Array(items), _) => items.iter().for_each(|item| find(item, path, found)),
        (_, [first, rest @ ..]) => find(&json[first], rest, found),
        (Value::String(text), []) => found.extend([text.clone()]),
        (_, []) => found.extend([json.to_string()]),
    }
}
