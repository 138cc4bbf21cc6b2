//! Explanation of a request, as text: its way through the gateway first, then why everything else lost.

mod outbound;

use std::fmt::Write as _;

use torii_render::{
    BackendTrace, Choice, EditKind, EditTrace, EndpointTrace, Explanation, Forwarded, LocalReply,
    MirrorTrace, RequestLimits, RequestOutcome, ResponseSource, RouteChoice, TraceStep,
};

use super::terminal::TextStyle;

pub(crate) use outbound::render as render_client;

/// Width of the first column.
const LABEL: usize = 15;

/// Endpoints of a backend that are told of.
const ENDPOINTS: usize = 10;

/// The whole explanation.
pub(crate) fn render(explanation: &Explanation, paint: bool) -> String {
    let mut text = Text {
        out: String::new(),
        paint,
    };
    let request = &explanation.request;
    let url = format!("{}://{}{}", request.scheme, request.host, request.path);
    text.line("request", &format!("{} {url}", request.method), None);
    let gateway = explanation.gateway.as_deref().unwrap_or("none");
    text.line(
        "gateway",
        gateway,
        Some(&format!("as {} serves it", explanation.proxy)),
    );
    text.step("listener", &explanation.listener);
    text.step("filter chain", &explanation.filter_chain);
    text.step("virtual host", &explanation.virtual_host);
    if let Some(route) = &explanation.route.chosen {
        text.line("route", &place(route), Some(&route.reason));
        text.line("", &format!("if {}", route.condition), None);
    }
    text.outcome(&explanation.outcome);
    text.losers(explanation);
    text.list("notes", explanation.notes.iter().cloned());
    text.out
}

fn place(route: &RouteChoice) -> String {
    format!(
        "{}, rules[{}].matches[{}]",
        route.route, route.rule, route.r#match
    )
}

struct Text {
    out: String,
    paint: bool,
}

impl Text {
    /// A label, what there is to say, and a remark.
    fn line(&mut self, label: &str, what: &str, remark: Option<&str>) {
        let remark = remark.map(|remark| TextStyle::Faint.on(&format!("  ({remark})"), self.paint));
        // Writing to a string cannot fail.
        let _ = writeln!(
            self.out,
            "{label:LABEL$}{what}{}",
            remark.unwrap_or_default()
        );
    }

    fn step(&mut self, label: &str, step: &TraceStep) {
        if let Some(chosen) = &step.chosen {
            self.line(label, &chosen.name, Some(&chosen.reason));
        }
    }

    fn list(&mut self, head: &str, items: impl Iterator<Item = String>) {
        let mut items = items.peekable();
        if items.peek().is_some() {
            let _ = writeln!(self.out, "\n{head}:");
        }
        for item in items {
            let _ = writeln!(self.out, "  {item}");
        }
    }

    fn outcome(&mut self, outcome: &RequestOutcome) {
        match outcome {
            RequestOutcome::Closed { reason } => {
                let word = TextStyle::Bad.on("no connection", self.paint);
                self.line("outcome", &word, Some(reason));
            }
            RequestOutcome::Answered(answered) => self.answered(answered),
            RequestOutcome::Forwarded(forwarded) => self.forwarded(forwarded),
            RequestOutcome::Connected { backends } => {
                let word = TextStyle::Good.on("connected", self.paint);
                self.line("outcome", &word, Some("to a backend, whatever is said"));
                self.backends(backends);
            }
        }
    }

    fn answered(&mut self, answered: &LocalReply) {
        let (by, tone) = match answered.by {
            ResponseSource::Route => ("by the route", TextStyle::Good),
            ResponseSource::Gateway => ("the gateway's page", TextStyle::Bad),
            ResponseSource::Envoy => ("by Envoy, empty", TextStyle::Bad),
        };
        let status = tone.on(&answered.status.to_string(), self.paint);
        let remark = format!("{by}: {}", answered.reason);
        self.line("answer", &status, Some(&remark));
        if let Some(location) = &answered.location {
            self.line("location", location, None);
        }
        self.list(
            "edits of the answer",
            answered.response_edits.iter().map(edit),
        );
    }

    fn forwarded(&mut self, forwarded: &Forwarded) {
        let word = TextStyle::Good.on("forwarded", self.paint);
        self.line("outcome", &word, None);
        self.line("to host", &forwarded.host, None);
        self.line("to path", &forwarded.path, None);
        self.backends(&forwarded.backends);
        self.list("limits", limits(&forwarded.limits).into_iter());
        self.list("a copy goes to", forwarded.mirror.iter().map(mirror));
        self.list(
            "edits of the request",
            forwarded.request_edits.iter().map(edit),
        );
        self.list(
            "edits of the answer",
            forwarded.response_edits.iter().map(edit),
        );
    }

    /// Backends, each with what is known of its endpoints; those that take no connections first.
    fn backends(&mut self, backends: &[BackendTrace]) {
        self.endpoints(backends, |endpoint| !endpoint.health.is_empty());
    }

    /// Backends, each with those of its endpoints that are worth telling.
    fn endpoints(&mut self, backends: &[BackendTrace], worth: fn(&EndpointTrace) -> bool) {
        let paint = self.paint;
        let lines = backends.iter().flat_map(|one| {
            let told = one.addresses.iter().filter(|at| worth(at));
            let mut told: Vec<_> = told.collect();
            told.sort_by_key(|endpoint| endpoint.answers != Some(false));
            let more = told.len().saturating_sub(ENDPOINTS);
            let more = (more > 0).then(|| format!("{:9}and {more} more", ""));
            let told = told.into_iter().take(ENDPOINTS);
            std::iter::once(backend(one))
                .chain(told.map(move |at| endpoint(at, paint)))
                .chain(more)
        });
        self.list("backends", lines);
    }

    fn losers(&mut self, explanation: &Explanation) {
        let named = |what: &'static str, step: &'_ TraceStep| {
            let others = step.others.iter();
            let told = others.map(|Choice { name, reason }| format!("{what} {name}: {reason}"));
            told.collect::<Vec<_>>()
        };
        let mut losers = named("listener", &explanation.listener);
        losers.extend(named("filter chain", &explanation.filter_chain));
        losers.extend(named("virtual host", &explanation.virtual_host));
        losers.extend(
            explanation
                .route
                .others
                .iter()
                .map(|route| format!("{} ({}): {}", place(route), route.condition, route.reason)),
        );
        self.list("not chosen", losers.into_iter());
    }
}

fn limits(limits: &RequestLimits) -> Vec<String> {
    let time = |time: &Option<String>| time.as_deref().unwrap_or("no limit").to_owned();
    let mut lines = vec![
        format!(
            "{} from the end of the request to the end of the answer",
            time(&limits.request_timeout)
        ),
        format!("{} without any byte", time(&limits.stream_idle_timeout)),
        format!(
            "{} to connect to an endpoint",
            time(&limits.connect_timeout)
        ),
    ];
    lines.push(match limits.retries {
        0 => "no retries".to_owned(),
        retries => format!("{retries} retries, on {}", limits.retry_on.join(", ")),
    });
    let each = limits.per_try_timeout.iter();
    lines.extend(each.map(|each| format!("{each} for each try")));
    lines.extend(limits.rate.iter().map(|rate| format!("rate: {rate}")));
    lines.extend(
        limits
            .faults
            .iter()
            .map(|faults| format!("faults: {faults}")),
    );
    lines
}

fn backend(backend: &BackendTrace) -> String {
    let service = if backend.service.is_empty() {
        &backend.cluster
    } else {
        &backend.service
    };
    let mut text = format!("{} {service}", percent(backend.percentage));
    if !backend.tags.is_empty() {
        text += &format!(" {}", backend.tags.join(" "));
    }
    let endpoints = match backend.endpoints {
        1 => "1 endpoint registered".to_owned(),
        several => format!("{several} endpoints registered"),
    };
    text += &format!("  (weight {}, {endpoints})", backend.weight);
    if let Some(problem) = &backend.problem {
        let answer = problem
            .status
            .map_or_else(|| "closed".to_owned(), |status| status.to_string());
        text += &format!(": {answer}, {}", problem.reason);
    }
    text
}

fn endpoint(endpoint: &EndpointTrace, paint: bool) -> String {
    let health = match endpoint.answers {
        Some(false) => TextStyle::Bad.on(&endpoint.health, paint),
        _ => endpoint.health.clone(),
    };
    let zone = match &*endpoint.zone {
        "" => String::new(),
        zone => format!(" to zone {zone}"),
    };
    format!("{:9}{}{zone}  {health}", "", endpoint.address)
        .trim_end()
        .to_owned()
}

fn mirror(mirror: &MirrorTrace) -> String {
    format!("{} {}", percent(mirror.percentage), mirror.service)
}

/// A share in a column of its own, with no more digits than it needs.
fn percent(percentage: f64) -> String {
    let digits = format!("{percentage:.2}");
    let digits = digits.trim_end_matches('0').trim_end_matches('.');
    format!("{digits:>6} %")
}

fn edit(edit: &EditTrace) -> String {
    let value = edit.value.as_deref().unwrap_or_default();
    match edit.kind {
        EditKind::Remove => format!("remove {}", edit.name),
        EditKind::Set => format!("set {}: {value}", edit.name),
        EditKind::Add => format!("add {}: {value}", edit.name),
        EditKind::Default => format!("add {}: {value}, where there is none", edit.name),
        EditKind::Skip => format!("leave {} alone: the value is empty", edit.name),
    }
}
