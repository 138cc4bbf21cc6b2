//! `torii audit --events`: filters and merges the audit files of control plane processes.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use serde_json::Value;
use torii_resource::ResourceKey;

use super::{AuditFilter, CONTINUATION, INDENT, wrap};
use crate::error::{Exit, Failure};
use crate::output::{OutputFormat, Terminal, error, print, print_document};

/// An audit event. It stays JSON, so that the fields of later versions are kept.
struct Event {
    time: Timestamp,
    fields: Value,
}

impl Event {
    /// Returns `None` for a line that is not an audit event.
    fn parse(line: &[u8]) -> Option<Self> {
        let fields: Value = serde_json::from_slice(line).ok()?;
        let time = fields["time"].as_str()?.parse().ok()?;
        (fields["event"].is_string() && fields["server"].is_string())
            .then_some(Self { time, fields })
    }

    /// Returns a field as text, or `None` if it is absent.
    fn text(&self, name: &str) -> Option<String> {
        let value = self.fields.get(name)?;
        Some(
            value
                .as_str()
                .map_or_else(|| value.to_string(), str::to_owned),
        )
    }

    /// Returns each resource, and how it changed.
    fn resources(&self) -> impl Iterator<Item = (ResourceKey, Option<&str>)> {
        let resources = self.fields["resources"].as_array().into_iter().flatten();
        resources.map(|resource| {
            let field = |name: &str| resource[name].as_str().unwrap_or_default();
            let key = ResourceKey::new(field("type"), field("mesh"), field("name"));
            (key, resource["outcome"].as_str())
        })
    }

    fn matches(&self, filter: &AuditFilter) -> bool {
        // A backup reads every resource, and a restore replaces every one.
        let concerns_all = matches!(self.fields["event"].as_str(), Some("backup" | "restore"));
        (filter.kind.is_none()
            || concerns_all
            || self.resources().any(|(key, _)| filter.selects(&key)))
            && (filter.actor.is_none() || filter.actor == self.text("actor"))
            && filter.not_before.is_none_or(|from| self.time >= from)
    }

    fn render(&self, text: &mut String) {
        let join = |fields: &[(&str, &str)]| {
            let present = fields
                .iter()
                .filter_map(|(prefix, name)| Some(format!("{prefix}{}", self.text(name)?)));
            present.collect::<Vec<_>>().join(" ")
        };
        let time = self.time.strftime("%Y-%m-%d %H:%M:%SZ");
        let header = join(&[("", "event"), ("by ", "actor"), ("at ", "server")]);
        wrap(&format!("{time}  {header}"), ["", CONTINUATION], text);
        let details = [
            join(&[
                ("", "method"),
                ("", "path"),
                ("-> ", "status"),
                ("count ", "count"),
            ]),
            join(&[
                ("via ", "via"),
                ("from ", "source"),
                ("with token ", "tokenId"),
            ]),
            join(&[("", "reason")]),
        ];
        let resources = self
            .resources()
            .map(|(key, outcome)| format!("{key} {}", outcome.unwrap_or("read").to_lowercase()));
        for line in details.into_iter().chain(resources) {
            if !line.is_empty() {
                wrap(&line, [INDENT, CONTINUATION], text);
            }
        }
    }
}

/// Prints the newest `limit` events of `files` that match `filter`.
pub(super) fn show(
    files: &[PathBuf],
    filter: &AuditFilter,
    limit: usize,
    output: OutputFormat,
    terminal: Terminal,
) -> Result<Exit, Failure> {
    let mut events = Vec::new();
    let mut skipped = 0_usize;
    for path in files {
        let failed = |source| Failure::Read {
            path: path.clone(),
            source,
        };
        for line in open(path).map_err(failed)?.split(b'\n') {
            match Event::parse(&line.map_err(failed)?) {
                Some(event) if event.matches(filter) => events.push(event),
                Some(_) => {}
                None => skipped += 1,
            }
        }
    }
    events.sort_by_key(|event| event.time);
    let events = &events[events.len().saturating_sub(limit)..];
    match output {
        OutputFormat::Table if events.is_empty() => {
            error::print_stderr("no matching audit events found");
        }
        OutputFormat::Table => {
            let mut text = String::new();
            for event in events {
                event.render(&mut text);
            }
            print(&text)?;
        }
        format => {
            let fields: Vec<_> = events.iter().map(|event| &event.fields).collect();
            print_document(&fields, format)?;
        }
    }
    // `kubectl logs` mixes the events with the process's log.
    if skipped > 0 {
        error::note(
            &format!("skipped {skipped} lines that are not audit events"),
            terminal,
        );
    }
    Ok(Exit::Success)
}

fn open(path: &Path) -> io::Result<Box<dyn BufRead>> {
    if path == Path::new("-") {
        Ok(Box::new(io::stdin().lock()))
    } else {
        Ok(Box::new(BufReader::new(File::open(path)?)))
    }
}
