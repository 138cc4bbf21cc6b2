//! Renders a gateway explanation as text: the request's path first, then why the alternatives did
//! not match.

mod outbound;

use std::fmt::Write as _;

use torii_api_types::explain::{
    BackendTrace, Choice, EditKind, EditTrace, EndpointTrace, Explanation, Forwarded, LocalReply,
    MirrorTrace, PolicyResult, PolicyTrace, RequestLimits, RequestOutcome, ResponseSource,
    RouteChoice, TraceStep,
};

use super::terminal::TextStyle;

pub(crate) use outbound::render as render_client;

/// Width of the first column.
const LABEL_WIDTH: usize = 15;

/// Maximum number of endpoints listed per backend.
const MAX_ENDPOINTS: usize = 10;

/// Maximum number of listeners, filter chains or hosts listed as not selected.
const MAX_ALTERNATIVES: usize = 20;

/// Shown for a value that a newer control plane returned.
const UNKNOWN_VALUE: &str = "unknown to this version of the CLI";

/// Renders the explanation.
pub(crate) fn render(explanation: &Explanation, color: bool) -> String {
    let mut writer = ExplanationWriter {
        out: String::new(),
        color,
    };
    let request = &explanation.request;
    let url = format!("{}://{}{}", request.scheme, request.host, request.path);
    writer.line("request", &format!("{} {url}", request.method), None);
    let gateway = explanation.gateway.as_deref().unwrap_or("none");
    let proxy = format!("as served by {}", explanation.proxy);
    let has_proxy = !explanation.proxy.is_empty();
    writer.line("gateway", gateway, has_proxy.then_some(&proxy));
    if let Some(rollout) = &explanation.rollout {
        let version = format!("the candidate of rollout {rollout}");
        writer.line("version", &version, Some("not stored yet"));
    }
    writer.step("listener", &explanation.listener);
    writer.step("filter chain", &explanation.filter_chain);
    writer.step("virtual host", &explanation.virtual_host);
    if let Some(route) = &explanation.route.chosen {
        writer.line("route", &format_route_location(route), Some(&route.reason));
        writer.line("", &format!("if {}", route.condition), None);
    }
    writer.policies(&explanation.policies);
    writer.outcome(&explanation.outcome);
    writer.alternatives(explanation);
    writer.list("notes", explanation.notes.iter().cloned());
    writer.out
}

fn format_route_location(route: &RouteChoice) -> String {
    format!(
        "{}, rules[{}].matches[{}]",
        route.route, route.rule, route.r#match
    )
}

struct ExplanationWriter {
    out: String,
    color: bool,
}

impl ExplanationWriter {
    /// Writes a label, a value and an optional remark.
    fn line(&mut self, label: &str, value: &str, remark: Option<&str>) {
        let remark =
            remark.map(|remark| TextStyle::Faint.apply(&format!("  ({remark})"), self.color));
        // Writing to a string cannot fail.
        let _ = writeln!(
            self.out,
            "{label:LABEL_WIDTH$}{value}{}",
            remark.unwrap_or_default()
        );
    }

    fn step(&mut self, label: &str, step: &TraceStep) {
        if let Some(chosen) = &step.chosen {
            self.line(label, &chosen.name, Some(&chosen.reason));
        }
    }

    fn policies(&mut self, policies: &[PolicyTrace]) {
        for (index, trace) in policies.iter().enumerate() {
            let style = match trace.result {
                PolicyResult::Passes => TextStyle::Good,
                PolicyResult::Denies => TextStyle::Bad,
                PolicyResult::NotChecked | PolicyResult::Unknown => TextStyle::Warning,
                PolicyResult::Applies | PolicyResult::NotReached | PolicyResult::Overridden => {
                    TextStyle::Faint
                }
            };
            let result = style.apply(&format!("{:13}", trace.result), self.color);
            let separator = if trace.policy.is_empty() { "" } else { ": " };
            self.line(
                if index == 0 { "policies" } else { "" },
                &format!("{result}{}{separator}{}", trace.policy, trace.effect),
                Some(trace.reason.as_str()).filter(|reason| !reason.is_empty()),
            );
        }
    }

    fn list(&mut self, heading: &str, items: impl Iterator<Item = String>) {
        let mut items = items.peekable();
        if items.peek().is_some() {
            let _ = writeln!(self.out, "\n{heading}:");
        }
        for item in items {
            let _ = writeln!(self.out, "  {item}");
        }
    }

    fn outcome(&mut self, outcome: &RequestOutcome) {
        match outcome {
            RequestOutcome::Closed { reason } => {
                let summary = TextStyle::Bad.apply("no connection", self.color);
                self.line("outcome", &summary, Some(reason));
            }
            RequestOutcome::NotServed { reason } => {
                let summary = TextStyle::Bad.apply("not served", self.color);
                self.line("outcome", &summary, Some(reason));
            }
            RequestOutcome::Unknown => self.line("outcome", UNKNOWN_VALUE, None),
            RequestOutcome::Answered(reply) => self.local_reply(reply),
            RequestOutcome::Forwarded(forwarded) => {
                self.line(
                    "outcome",
                    &self.summary("forwarded", outcome.is_served()),
                    None,
                );
                self.forwarded(forwarded);
            }
            RequestOutcome::Connected { backends } => {
                let summary = self.summary("connected", outcome.is_served());
                self.line("outcome", &summary, Some("TCP proxy to a backend"));
                self.backends(backends);
            }
        }
    }

    /// Returns `success` if a backend can respond.
    fn summary(&self, success: &str, is_served: bool) -> String {
        if is_served {
            TextStyle::Good.apply(success, self.color)
        } else {
            TextStyle::Bad.apply("no backend can respond", self.color)
        }
    }

    fn local_reply(&mut self, local_reply: &LocalReply) {
        let (source, style) = match local_reply.by {
            ResponseSource::Route if local_reply.status >= 500 => {
                ("direct response from the route", TextStyle::Bad)
            }
            ResponseSource::Route => ("direct response from the route", TextStyle::Good),
            ResponseSource::Policy => ("denied", TextStyle::Bad),
            ResponseSource::Gateway => ("the gateway's default response", TextStyle::Bad),
            ResponseSource::Unknown => (UNKNOWN_VALUE, TextStyle::Warning),
            ResponseSource::Envoy => ("empty local reply from Envoy", TextStyle::Bad),
        };
        let status = style.apply(&local_reply.status.to_string(), self.color);
        let remark = format!("{source}: {}", local_reply.reason);
        self.line("response", &status, Some(&remark));
        if let Some(location) = &local_reply.location {
            self.line("location", location, None);
        }
        self.list(
            "response header changes",
            local_reply.response_edits.iter().map(format_edit),
        );
    }

    fn forwarded(&mut self, forwarded: &Forwarded) {
        self.line("upstream host", &forwarded.host, None);
        self.line("upstream path", &forwarded.path, None);
        self.backends(&forwarded.backends);
        self.limits(&forwarded.limits);
        self.list("mirrored to", forwarded.mirror.iter().map(format_mirror));
        self.list(
            "request header changes",
            forwarded.request_edits.iter().map(format_edit),
        );
        self.list(
            "response header changes",
            forwarded.response_edits.iter().map(format_edit),
        );
    }

    /// Lists the backends with the endpoints that have health information, unreachable ones first.
    fn backends(&mut self, backends: &[BackendTrace]) {
        self.endpoints(backends, |endpoint| !endpoint.health.is_empty());
    }

    /// Lists the backends with the endpoints that `include` accepts.
    fn endpoints(&mut self, backends: &[BackendTrace], include: fn(&EndpointTrace) -> bool) {
        let color = self.color;
        let lines = backends.iter().flat_map(|trace| {
            let mut listed: Vec<_> = trace
                .addresses
                .iter()
                .filter(|address| include(address))
                .collect();
            listed.sort_by_key(|endpoint| endpoint.answers != Some(false));
            let more = listed.len().saturating_sub(MAX_ENDPOINTS);
            let more = (more > 0).then(|| format!("{:9}and {more} more", ""));
            let listed = listed.into_iter().take(MAX_ENDPOINTS);
            std::iter::once(format_backend(trace))
                .chain(listed.map(move |address| format_endpoint(address, color)))
                .chain(more)
        });
        self.list("backends", lines);
    }

    fn alternatives(&mut self, explanation: &Explanation) {
        let describe = |kind: &'static str, step: &'_ TraceStep| {
            let listed = step
                .others
                .iter()
                .take(MAX_ALTERNATIVES)
                .map(|Choice { name, reason }| format!("{kind} {name}: {reason}"));
            let omitted = step.others.len().saturating_sub(MAX_ALTERNATIVES);
            let note =
                (omitted > 0).then(|| format!("and {omitted} more; `-o yaml` lists each {kind}"));
            listed.chain(note).collect::<Vec<_>>()
        };
        let mut lines = describe("listener", &explanation.listener);
        lines.extend(describe("filter chain", &explanation.filter_chain));
        lines.extend(describe("virtual host", &explanation.virtual_host));
        lines.extend(explanation.route.others.iter().map(|route| {
            format!(
                "{} ({}): {}",
                format_route_location(route),
                route.condition,
                route.reason
            )
        }));
        self.list("not selected", lines.into_iter());
    }

    fn limits(&mut self, limits: &RequestLimits) {
        self.list("limits", format_limits(limits).into_iter());
        self.list("upstream", limits.upstream.iter().cloned());
        self.list("set by", limits.set_by.iter().cloned());
    }
}

fn format_limits(limits: &RequestLimits) -> Vec<String> {
    let or_none = |timeout: &Option<String>| timeout.as_deref().unwrap_or("none").to_owned();
    let mut lines = vec![
        format!("request timeout {}", or_none(&limits.request_timeout)),
        format!(
            "stream idle timeout {}",
            or_none(&limits.stream_idle_timeout)
        ),
        format!("connect timeout {}", or_none(&limits.connect_timeout)),
    ];
    lines.push(match limits.retries {
        0 => "no retries".to_owned(),
        retries => format!("{retries} retries on {}", limits.retry_on.join(", ")),
    });
    let per_try = limits.per_try_timeout.iter();
    lines.extend(per_try.map(|per_try| format!("per-try timeout {per_try}")));
    lines.extend(limits.rate.iter().map(|rate| format!("rate limit: {rate}")));
    lines.extend(
        limits
            .faults
            .iter()
            .map(|faults| format!("fault injection: {faults}")),
    );
    lines
}

fn format_backend(backend: &BackendTrace) -> String {
    let service = if backend.service.is_empty() {
        &backend.cluster
    } else {
        &backend.service
    };
    let mut text = format!("{} {service}", format_percent(backend.percentage));
    if !backend.tags.is_empty() {
        text += &format!(" {}", backend.tags.join(" "));
    }
    let endpoints = match backend.endpoints {
        1 => "1 endpoint registered".to_owned(),
        count => format!("{count} endpoints registered"),
    };
    text += &format!("  (weight {}, {endpoints})", backend.weight);
    if !backend.zone.is_empty() {
        text += &format!(": fails over to zone {}", backend.zone);
    }
    if let Some(problem) = &backend.problem {
        let response = problem
            .status
            .map_or_else(|| "fails".to_owned(), |status| status.to_string());
        text += &format!(": {response}, {}", problem.reason);
    }
    text
}

fn format_endpoint(endpoint: &EndpointTrace, color: bool) -> String {
    let health = match endpoint.answers {
        Some(false) => TextStyle::Bad.apply(&endpoint.health, color),
        _ => endpoint.health.clone(),
    };
    let zone = match &*endpoint.zone {
        "" => String::new(),
        zone => format!(" in zone {zone}"),
    };
    format!("{:9}{}{zone}  {health}", "", endpoint.address)
        .trim_end()
        .to_owned()
}

fn format_mirror(mirror: &MirrorTrace) -> String {
    format!("{} {}", format_percent(mirror.percentage), mirror.service)
}

/// Formats a right-aligned percentage without trailing zeros.
fn format_percent(percentage: f64) -> String {
    let digits = format!("{percentage:.2}");
    let digits = digits.trim_end_matches('0').trim_end_matches('.');
    format!("{digits:>6} %")
}

fn format_edit(edit: &EditTrace) -> String {
    let value = edit.value.as_deref().unwrap_or_default();
    match edit.kind {
        EditKind::Remove => format!("remove {}", edit.name),
        EditKind::Set => format!("set {}: {value}", edit.name),
        EditKind::Add => format!("add {}: {value}", edit.name),
        EditKind::Default => format!("add {}: {value} if absent", edit.name),
        EditKind::Unknown => format!("change {}: {UNKNOWN_VALUE}", edit.name),
        EditKind::Skip => format!("skip {}: the value is empty", edit.name),
    }
}
