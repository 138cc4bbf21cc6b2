//! Derives safe requests from an access log: Kuma's or Envoy's default format, the common or combined
//! log format, or JSON lines.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde_json::Value;

use super::requests::{RequestList, SAFE_METHODS, SafeRequest};

/// Maximum number of different requests that are counted. It bounds the memory for a large log.
const MAX_REQUESTS: usize = 100_000;

/// Returns the different safe requests of a log, the most frequent first.
pub fn from_lines(lines: impl Iterator<Item = String>) -> RequestList {
    let mut counts: BTreeMap<SafeRequest, usize> = BTreeMap::new();
    let mut ignored: BTreeMap<&str, usize> = BTreeMap::new();
    for line in lines.filter(|line| !line.trim().is_empty()) {
        let request = parse_line(&line).and_then(|request| {
            let fits = counts.len() < MAX_REQUESTS || counts.contains_key(&request);
            fits.then_some(request).ok_or("too many different requests")
        });
        match request {
            Ok(request) => *counts.entry(request).or_default() += 1,
            Err(reason) => *ignored.entry(reason).or_default() += 1,
        }
    }
    let mut requests: Vec<_> = counts.into_iter().collect();
    requests.sort_by_key(|(_, count)| Reverse(*count));
    let ignored = ignored
        .into_iter()
        .map(|(reason, lines)| format!("{lines} of the log's lines: {reason}"));
    let requests = requests.into_iter().map(|(request, _)| request);
    RequestList::new(requests.collect(), ignored.collect())
}

fn parse_line(line: &str) -> Result<SafeRequest, &'static str> {
    let json: Option<Value> = serde_json::from_str(line).ok();
    let fields = json.as_ref().map_or_else(|| text_fields(line), json_fields);
    let (method, path, host) = fields
        .filter(|(_, path, _)| path.starts_with('/'))
        .ok_or("no HTTP request found")?;
    let method = SAFE_METHODS.into_iter().find(|safe| *safe == method);
    Ok(SafeRequest {
        method: method.ok_or("not a safe method")?,
        host: host.filter(|host| *host != "-").unwrap_or_default().into(),
        path: path.to_owned(),
        headers: Vec::new(),
    })
}

/// Returns the method, path and host.
fn json_fields(entry: &Value) -> Option<(&str, &str, Option<&str>)> {
    let field = |names: &[&str]| names.iter().find_map(|name| entry[name].as_str());
    let host = field(&["authority", "host"]);
    Some((field(&["method"])?, field(&["path", "uri"])?, host))
}

/// Returns the method, path and host. The request line is the first quoted field. The authority is
/// followed by one more in Envoy's format, and by four in Kuma's (policies §6.5).
fn text_fields(line: &str) -> Option<(&str, &str, Option<&str>)> {
    let quoted: Vec<_> = line.split('"').skip(1).step_by(2).collect();
    let host = match quoted[..] {
        [_, _, _, _, host, _] | [_, _, _, _, .., host, _, _, _, _] => Some(host),
        _ => None,
    };
    let mut words = quoted.first()?.split(' ');
    Some((words.next()?, words.next()?, host))
}
