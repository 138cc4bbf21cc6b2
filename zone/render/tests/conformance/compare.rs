//! Comparison of what the engine says with what came back.

use std::collections::{BTreeMap, BTreeSet};

use torii_render::{
    EditKind, EditTrace, Explanation, Forwarded, GatewayRequest, LocalReply, RequestOutcome,
    ResponseSource,
};

use crate::client::Response;
use crate::echo;
use crate::world::Backends;

/// Headers that Envoy writes by itself, and what carries the echo.
const NOT_COMPARED: [&str; 3] = ["host", "x-forwarded-proto", "x-route"];

/// All differences.
pub(crate) fn differences(
    request: &GatewayRequest,
    said: &Explanation,
    got: &Response,
) -> Vec<String> {
    let mut all = Vec::new();
    match &said.outcome {
        RequestOutcome::Closed { reason } => all.push(format!("closed: {reason}, and it answered")),
        RequestOutcome::Connected { .. } => all.push("no listener is TCP".to_owned()),
        RequestOutcome::Answered(answered) => compare_answer(answered, got, &mut all),
        RequestOutcome::Forwarded(forwarded) => {
            compare_forwarded(request, forwarded, got, &mut all)
        }
    }
    let route = said.route.chosen.as_ref().map(|chosen| {
        let name = chosen.route.rsplit('/').next().unwrap_or_default();
        format!("{name}/{}", chosen.rule)
    });
    same(
        "route",
        route.as_ref(),
        got.headers.get("x-route"),
        &mut all,
    );
    all
}

fn same<T: PartialEq + std::fmt::Debug>(what: &str, said: T, got: T, all: &mut Vec<String>) {
    if said != got {
        all.push(format!("{what}: the engine says {said:?}, Envoy {got:?}"));
    }
}

fn compare_answer(said: &LocalReply, got: &Response, all: &mut Vec<String>) {
    same("status", said.status, got.status, all);
    same(
        "location",
        said.location.as_ref(),
        got.headers.get("location"),
        all,
    );
    let page = got.body.contains("This is a Kuma MeshGateway");
    let head = got
        .headers
        .get("content-length")
        .is_some_and(|length| length != "0")
        && got.body.is_empty();
    if !head {
        same("page", said.by == ResponseSource::Gateway, page, all);
    }
    same("backend", None, got.headers.get("x-echo-backend"), all);
    compare_response_edits(&said.response_edits, &BTreeMap::new(), got, all);
}

fn compare_forwarded(
    request: &GatewayRequest,
    said: &Forwarded,
    got: &Response,
    all: &mut Vec<String>,
) {
    let possible = said.backends.iter().filter(|backend| backend.weight > 0);
    let statuses: BTreeSet<u16> = possible
        .clone()
        .map(|backend| {
            backend
                .problem
                .as_ref()
                .map_or(200, |problem| problem.status.unwrap())
        })
        .collect();
    if !statuses.contains(&got.status) {
        all.push(format!(
            "status: the engine says one of {statuses:?}, Envoy {}",
            got.status
        ));
    }
    let Some(backend) = got.headers.get("x-echo-backend") else {
        let problems = possible.filter_map(|backend| backend.problem.as_ref());
        if let Some(problem) = problems
            .clone()
            .find(|problem| problem.status == Some(got.status))
        {
            compare_response_edits(&problem.response_edits, &BTreeMap::new(), got, all);
        }
        return;
    };
    let names: BTreeSet<&str> = possible
        .flat_map(|one| Backends::meant(&one.service, &one.tags))
        .collect();
    if !names.contains(backend.as_str()) {
        all.push(format!(
            "backend: the engine says one of {names:?}, Envoy {backend}"
        ));
    }
    let path = echo::unescape(&got.headers["x-echo-path"]);
    same("path", &said.path, &path, all);
    let echoed = echo::unescape(&got.headers["x-echo-headers"]);
    let mut seen: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (name, value) in echoed.lines().filter_map(|line| line.split_once(':')) {
        seen.entry(name.to_ascii_lowercase())
            .or_default()
            .push(value.trim());
    }
    same(
        "host",
        Some(&vec![said.host.as_str()]),
        seen.get("host"),
        all,
    );
    compare_request_headers(request, said, &seen, all);
    let own = echo::own_headers(backend).into_iter().collect();
    compare_response_edits(&said.response_edits, &own, got, all);
}

/// All headers that the client sent or the gateway edits.
fn compare_request_headers(
    request: &GatewayRequest,
    said: &Forwarded,
    seen: &BTreeMap<String, Vec<&str>>,
    all: &mut Vec<String>,
) {
    let sent = request
        .headers
        .iter()
        .map(|(name, _)| name.to_ascii_lowercase());
    let edited = said
        .request_edits
        .iter()
        .map(|edit| edit.name.to_ascii_lowercase());
    let names: BTreeSet<String> = sent.chain(edited).collect();
    for name in names
        .iter()
        .filter(|name| !NOT_COMPARED.contains(&name.as_str()))
    {
        let lines = said.headers.iter().filter(|line| line.name == *name);
        let wanted: Vec<&str> = lines.map(|line| line.value.as_str()).collect();
        let got = seen.get(name).cloned().unwrap_or_default();
        same(&format!("header {name} at the backend"), wanted, got, all);
    }
}

/// All headers of the response that the gateway edits; `own` are those that the backend sent.
fn compare_response_edits(
    edits: &[EditTrace],
    own: &BTreeMap<&str, &str>,
    got: &Response,
    all: &mut Vec<String>,
) {
    let mut wanted: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (name, value) in own {
        wanted.insert((*name).to_owned(), vec![(*value).to_owned()]);
    }
    for edit in edits {
        let lines = wanted.entry(edit.name.to_ascii_lowercase()).or_default();
        if matches!(edit.kind, EditKind::Remove | EditKind::Set) {
            lines.clear();
        }
        let default = edit.kind == EditKind::Default && lines.is_empty();
        if default || matches!(edit.kind, EditKind::Add | EditKind::Set) {
            lines.extend(edit.value.clone());
        }
    }
    for (name, lines) in wanted {
        let wanted = (!lines.is_empty()).then(|| lines.join(","));
        let got = got.headers.get(&name).map(|value| {
            // Read byte by byte.
            let bytes: Vec<u8> = value
                .chars()
                .map(|c| u8::try_from(u32::from(c)).unwrap())
                .collect();
            String::from_utf8_lossy(&bytes).into_owned()
        });
        same(&format!("header {name} of the response"), wanted, got, all);
    }
}
