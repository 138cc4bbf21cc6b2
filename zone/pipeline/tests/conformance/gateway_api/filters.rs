//! The filters, timeouts and retries of a rule.

use std::collections::BTreeSet;
use std::io::{BufReader, Write as _};
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use serde_json::Value;

use super::fixture::{HTTP, ServedGateway, gateway, object, prefix, request, route, rule};
use crate::echo;

fn path(prefix: &str) -> String {
    format!("{{path: {{type: PathPrefix, value: {prefix}}}}}")
}

/// Starts a Service that responds with `status`, or never if it is `None`. Also returns the first
/// lines of the requests that it receives.
fn recording_service(name: &str, status: Option<u16>) -> (Value, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let (sender, receiver) = channel();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map_while(Result::ok) {
            let sender = sender.clone();
            let mut reader = BufReader::new(stream.try_clone().unwrap());
            std::thread::spawn(move || {
                while let Some(mut lines) = echo::read_lines(&mut reader) {
                    let _ = sender.send(lines.remove(0));
                    if let Some(status) = status {
                        let _ = write!(stream, "HTTP/1.1 {status} X\r\ncontent-length: 0\r\n\r\n");
                    }
                }
            });
        }
    });
    let spec =
        format!("{{ports: [{{port: 80, endpoints: [{{address: 127.0.0.1, port: {port}}}]}}]}}");
    (object("BackendService", name, &spec), receiver)
}

#[test]
#[ignore = "needs Envoy"]
fn redirect_has_port_of_listener_or_scheme() {
    let redirect = |prefix: &str, fields: &str| {
        let filter = format!("{{type: RequestRedirect, requestRedirect: {{{fields}}}}}");
        rule(&path(prefix), &filter, "")
    };
    let rules = [
        redirect("/host", "hostname: b.com"),
        redirect("/scheme", "scheme: https, statusCode: 308"),
        redirect("/both", "scheme: https, hostname: b.com, port: 443"),
        redirect("/default", "port: 80"),
        redirect("/port", "scheme: https, port: 80"),
        redirect(
            "/strip",
            "path: {type: ReplacePrefixMatch, replacePrefixMatch: /}",
        ),
        redirect(
            "/full",
            "scheme: http, path: {type: ReplaceFullPath, replaceFullPath: /new}",
        ),
    ];
    ServedGateway::start(&[gateway(HTTP), route("r", "", &rules)]).check(&[
        ("http://a.com/host", "302 http://b.com:8080/host"),
        ("http://a.com:8080/scheme?q", "308 https://a.com/scheme?q"),
        ("http://a.com:8080/both", "302 https://b.com/both"),
        ("http://a.com:8080/default", "302 http://a.com/default"),
        ("http://a.com:8080/port", "302 https://a.com:80/port"),
        ("http://a.com/strip/x?q", "302 http://a.com:8080/x?q"),
        ("http://a.com/strip", "302 http://a.com:8080/"),
        ("http://a.com:8080/full/x?q", "302 http://a.com/new?q"),
    ]);
}

#[test]
#[ignore = "needs Envoy"]
fn rewrite_replaces_whole_path_elements() {
    let rewrite = |prefix: &str, replacement: &str| {
        let modifier = format!("{{type: ReplacePrefixMatch, replacePrefixMatch: '{replacement}'}}");
        let filter =
            format!("{{type: URLRewrite, urlRewrite: {{hostname: b.com, path: {modifier}}}}}");
        rule(&path(prefix), &filter, "v1")
    };
    let rules = [
        rewrite("/a/", "/x/"),
        rewrite("/b", ""),
        rewrite("/c", "/"),
        rewrite("/", "/y"),
    ];
    let mut served = ServedGateway::start(&[gateway(HTTP), route("r", "", &rules)]);
    served.check(&[
        ("http://h/a/1?q", "v1 /x/1?q"),
        ("http://h/a", "v1 /x"),
        ("http://h/a/", "v1 /x/"),
        ("http://h/b/1", "v1 /1"),
        ("http://h/b", "v1 /"),
        ("http://h/c/", "v1 /"),
        ("http://h/d", "v1 /y/d"),
    ]);
    let (_, response) = served.send(&request("http://h/a"));
    assert!(echo::unescape(&response.headers["x-echo-headers"]).contains("host: b.com"));
}

#[test]
#[ignore = "needs Envoy"]
fn backend_header_filters_apply_after_those_of_rule() {
    let edits = |edits: &str| {
        format!(
            "[{{type: RequestHeaderModifier, requestHeaderModifier: {edits}}}, \
             {{type: ResponseHeaderModifier, responseHeaderModifier: {edits}}}]"
        )
    };
    let rule = format!(
        "{{filters: {}, backendRefs: [{{name: v1, port: 80, filters: {}}}, {{name: v2, port: 80}}]}}",
        edits(
            "{set: [{name: x-a, value: '%HOSTNAME%'}, {name: x-c, value: rule}], add: [{name: x-b, value: rule}, {name: server, value: own}]}"
        ),
        edits("{set: [{name: X-B, value: v1}], remove: [x-a], add: [{name: x-c, value: v1}]}"),
    );
    let mut served = ServedGateway::start(&[gateway(HTTP), route("r", "", &[rule])]);
    let mut seen = BTreeSet::new();
    while seen.len() < 2 {
        let (backend, response) = served.send(&request("http://h/"));
        let sent = echo::unescape(&response.headers["x-echo-headers"]);
        let names = [
            "x-a",
            "x-b",
            "x-c",
            "server",
            "x-kuma-tags",
            "x-torii-table",
        ];
        let in_request = names.map(|name| {
            let values = sent
                .lines()
                .filter_map(|line| line.strip_prefix(&format!("{name}: ")));
            values.collect::<Vec<_>>().join(",")
        });
        let in_response = names.map(|name| response.headers.get(name).cloned().unwrap_or_default());
        let expected = match &*backend {
            "v1" => ["", "v1", "rule,v1", "own", "", ""],
            _ => ["%HOSTNAME%", "rule", "rule", "own", "", ""],
        };
        assert_eq!(in_request, expected, "{backend}");
        assert_eq!(in_response, expected, "{backend}");
        seen.insert(backend);
    }
}

#[test]
#[ignore = "needs Envoy"]
fn every_mirror_gets_request() {
    let [first, second] = ["first", "second"].map(|name| recording_service(name, Some(200)));
    let mirror = |name: &str| {
        format!(
            "{{type: RequestMirror, requestMirror: {{backendRef: {{name: {name}, port: 80}}}}}}"
        )
    };
    let filters = ["first", "missing", "second"].map(mirror).join(", ");
    let route = route("r", "", &[rule(&path("/"), &filters, "v1")]);
    let mut served = ServedGateway::start(&[gateway(HTTP), route, first.0, second.0]);
    served.check(&[("http://h/a", "v1")]);
    for requests in [first.1, second.1] {
        let received = requests.recv_timeout(Duration::from_secs(60));
        assert_eq!(received.unwrap(), "GET /a HTTP/1.1");
    }
}

#[test]
#[ignore = "needs Envoy"]
fn sent_request_is_repeated_only_if_rule_has_retry() {
    let (failing, failed) = recording_service("failing", Some(503));
    let (silent, _) = recording_service("silent", None);
    let with = |prefix_path: &str, service: &str, fields: &str| {
        format!("{{{fields}, {}", &prefix(prefix_path, service)[1..])
    };
    let rules = [
        prefix("/plain", "failing"),
        with("/listed", "failing", "retry: {codes: [503], attempts: 2}"),
        with("/other", "failing", "retry: {codes: [500], attempts: 2}"),
        with("/request", "silent", "timeouts: {request: 50ms}"),
        with(
            "/backend",
            "silent",
            "timeouts: {request: 0s, backendRequest: 50ms}",
        ),
    ];
    let policy = serde_json::json!({"type": "Retry", "mesh": "default", "name": "all",
        "sources": [{"match": {"kuma.io/service": "*"}}], "destinations": [{"match": {"kuma.io/service": "*"}}],
        "conf": {"http": {"numRetries": 5}}});
    let route = route("r", "", &rules);
    let mut served = ServedGateway::start(&[gateway(HTTP), route, failing, silent, policy]);
    for (path, attempts) in [("plain", 1), ("listed", 3), ("other", 1)] {
        let response = served.exchange(&request(&format!("http://h/{path}")));
        assert_eq!(
            (response.status, failed.try_iter().count()),
            (503, attempts),
            "{path}"
        );
    }
    for path in ["request", "backend"] {
        let response = served.exchange(&request(&format!("http://h/{path}")));
        assert_eq!(response.status, 504, "{path}");
    }
}

#[test]
#[ignore = "needs Envoy"]
fn retry_repeats_received_request_only_if_it_is_idempotent() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let (sender, closed) = channel();
    std::thread::spawn(move || {
        for stream in listener.incoming().map_while(Result::ok) {
            let mut reader = BufReader::new(stream);
            if let Some(mut lines) = echo::read_lines(&mut reader) {
                let _ = sender.send(lines.remove(0));
            }
        }
    });
    let spec =
        format!("{{ports: [{{port: 80, endpoints: [{{address: 127.0.0.1, port: {port}}}]}}]}}");
    let closing = object("BackendService", "closing", &spec);
    let (failing, failed) = recording_service("failing", Some(503));
    let rules = ["closing", "failing"].map(|name| {
        prefix(&format!("/{name}"), name).replacen('{', "{retry: {codes: [503], attempts: 1}, ", 1)
    });
    let mut served =
        ServedGateway::start(&[gateway(HTTP), route("r", "", &rules), closing, failing]);
    for (name, received) in [("closing", closed), ("failing", failed)] {
        for (method, attempts) in [("GET", 2), ("POST", 1), ("PATCH", 1)] {
            served.exchange(&request(&format!("{method} http://h/{name}")));
            assert_eq!(received.try_iter().count(), attempts, "{method} {name}");
        }
    }
}

#[test]
#[ignore = "needs Envoy"]
fn cors_answers_preflights_of_rule_with_method_and_header_match() {
    let cors = |fields: &str| format!("{{type: CORS, cors: {{{fields}}}}}");
    let listed = cors("allowOrigins: ['https://*.a.com'], allowMethods: [POST, PUT], maxAge: 60");
    let any = cors(
        "allowOrigins: ['*'], allowMethods: ['*'], allowHeaders: ['*'], allowCredentials: true",
    );
    let rules = [
        rule(
            "{path: {type: Exact, value: /post}, method: POST}",
            &listed,
            "v1",
        ),
        rule(
            "{path: {type: Exact, value: /key}, headers: [{name: X-Key, value: k}]}",
            &any,
            "v2",
        ),
    ];
    // With and without a route table of the host's own.
    for hostnames in ["h", ""] {
        let mut served = ServedGateway::start(&[gateway(HTTP), route("r", hostnames, &rules)]);
        let origin = "origin=https://x.y.a.com";
        let method = "access-control-request-method";
        let allowed = "allow-origin=https://x.y.a.com";
        for (line, expected) in [
            (
                format!("OPTIONS http://h/post {origin} {method}=POST"),
                format!("200 allow-methods=POST, PUT {allowed} max-age=60"),
            ),
            (
                format!("OPTIONS http://h/post origin=https://a.com {method}=POST"),
                "200 allow-methods=POST, PUT max-age=60".to_owned(),
            ),
            (
                format!("OPTIONS http://h/post {origin} {method}=PUT"),
                "404".to_owned(),
            ),
            (format!("OPTIONS http://h/post {origin}"), "404".to_owned()),
            ("OPTIONS http://h/post".to_owned(), "404".to_owned()),
            (
                format!("POST http://h/post {origin}"),
                format!("v1 {allowed}"),
            ),
            (
                "POST http://h/post origin=https://b.com".to_owned(),
                "v1".to_owned(),
            ),
            (
                format!("OPTIONS http://h/key {origin} {method}=PUT"),
                "404".to_owned(),
            ),
            (
                format!(
                    "OPTIONS http://h/key {origin} {method}=PUT access-control-request-headers=a,x-key"
                ),
                format!(
                    "200 allow-credentials=true allow-headers=a,x-key allow-methods=PUT {allowed} max-age=5"
                ),
            ),
        ] {
            let (mut actual, response) = served.send(&request(&line));
            for (name, value) in &response.headers {
                if let Some(name) = name.strip_prefix("access-control-") {
                    actual += &format!(" {name}={value}");
                }
            }
            assert_eq!(actual, expected, "{line}");
        }
    }
}
