//! The fields of an audit event, and its encoding as JSON lines.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::SocketAddr;

use jiff::Timestamp;
use serde::Serialize;
use torii_auth::{Identity, Principal};
use torii_resource::Outcome;
use torii_resource::ResourceKey;
use torii_resource::edge::{Confirmations, OnUnprotected};
use torii_resource::redact::MASK;

/// Maximum number of characters of a text that a client can influence.
const MAX_TEXT_CHARS: usize = 512;
/// Maximum number of resources per line. Log collectors split or drop very long lines.
const MAX_RESOURCES_PER_LINE: usize = 100;

/// What happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum EventKind {
    /// A user logged in.
    Login,
    /// A user logged out.
    Logout,
    /// A zone or proxy opened the stream on which it receives its configuration and keys.
    Connected,
    /// A client sent no credentials, or invalid ones.
    AuthenticationFailed,
    /// An authenticated client was not allowed to do something.
    Denied,
    /// A response contained a Secret or an unmasked private key.
    SecretRead,
    /// A client read the Envoy configuration of a proxy, in which keys are masked.
    ProxyConfigRead,
    /// A client downloaded the whole store.
    Backup,
    /// A client replaced the whole store.
    Restore,
    /// A client received a token or another credential.
    TokenIssued,
    /// A client created, updated or deleted resources, or tried to.
    Write,
    /// A client sent any other request that can change something.
    Admin,
    /// The process started.
    Started,
    /// The process stopped.
    Stopped,
    /// Events were dropped, because the queue was full.
    Dropped,
}

impl EventKind {
    /// Returns whether the client receives a secret, which must not happen without a record.
    pub(crate) const fn discloses_secret(self) -> bool {
        matches!(
            self,
            Self::Login | Self::SecretRead | Self::Backup | Self::TokenIssued
        )
    }
}

/// How a request reached the control plane. As a request extension, it overrides the port's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Via {
    /// The REST API.
    Api,
    /// The web console.
    Console,
    /// The KDS port of the global control plane.
    Kds,
    /// The data plane port of a zone.
    Dataplane,
    /// The admin socket in the data directory.
    AdminSocket,
}

/// Who sent a request. Nothing is taken from an unverified token.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Caller {
    /// The caller as `torii audit` names it, such as `user ann` or `zone east`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub actor: Option<String>,
    /// Name of the user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Groups of the user.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<String>,
    /// ID of the caller's token, which `torii tokens revoke` accepts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_id: Option<String>,
    /// The reason that the caller gives for skipping a required rollout. It is not part of `actor`, because
    /// events are limited for each actor.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub emergency: Option<String>,
    /// What the caller chose for requests that would lose a restriction, unless it is the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unprotected: Option<OnUnprotected>,
    /// The losses of restrictions that the caller accepts.
    #[serde(default, skip_serializing_if = "Confirmations::is_empty")]
    pub confirmed: Confirmations,
}

impl From<&Identity> for Caller {
    fn from(identity: &Identity) -> Self {
        let (user, groups) = match identity {
            Identity::User { name, groups, .. } => (Some(name.clone()), groups.clone()),
            _ => (None, Vec::new()),
        };
        Self {
            actor: Some(identity.to_string()),
            user,
            groups,
            token_id: None,
            emergency: None,
            unprotected: None,
            confirmed: Confirmations::default(),
        }
    }
}

impl From<&Principal> for Caller {
    fn from(principal: &Principal) -> Self {
        Self {
            token_id: principal.token_id().map(str::to_owned),
            emergency: principal.emergency().map(str::to_owned),
            unprotected: Some(principal.on_unprotected())
                .filter(|choice| *choice != OnUnprotected::Refuse),
            confirmed: principal.confirmations().clone(),
            ..principal.identity().into()
        }
    }
}

/// A resource that an event concerns. It has no content, only a name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct AuditedResource {
    /// Kind name.
    pub r#type: String,
    /// Mesh name, or empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub mesh: String,
    /// Resource name.
    pub name: String,
    /// How the resource changed. `None` if it was read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outcome: Option<Outcome>,
}

impl AuditedResource {
    /// Names the resource with this key.
    pub fn new(key: &ResourceKey, outcome: Option<Outcome>) -> Self {
        Self {
            r#type: key.kind.as_str().to_owned(),
            mesh: key.mesh.clone(),
            name: key.name.clone(),
            outcome,
        }
    }
}

/// One audit event. `docs/reference/audit-events.md` describes its JSON form.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct AuditEvent {
    /// What happened.
    #[serde(rename = "event")]
    pub kind: EventKind,
    /// Who sent the request.
    #[serde(flatten)]
    pub caller: Caller,
    /// Address of the connection. Headers such as `X-Forwarded-For` are not trusted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<SocketAddr>,
    /// How the request arrived.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub via: Option<Via>,
    /// HTTP method.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub method: String,
    /// URL path, without the query.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub path: String,
    /// The query parameters that are known to hold no secret.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub query: BTreeMap<&'static str, String>,
    /// HTTP status of the response. `None` if the client left before there was one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// Why the request failed.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// Revision that the request created or read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// The zone to which the global control plane forwarded the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// ID of the token that the caller received.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub issued_token_id: Option<String>,
    /// Number of events that this one stands for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    /// The resources that were changed, or whose secrets were read.
    #[serde(skip)]
    pub resources: Vec<AuditedResource>,
}

#[derive(Serialize)]
struct Line<'a> {
    time: String,
    server: &'a str,
    #[serde(flatten)]
    event: &'a AuditEvent,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    resources: &'a [AuditedResource],
}

impl AuditEvent {
    /// Creates an event without details.
    pub fn new(kind: EventKind) -> Self {
        Self {
            kind,
            caller: Caller::default(),
            source: None,
            via: None,
            method: String::new(),
            path: String::new(),
            query: BTreeMap::new(),
            status: None,
            reason: String::new(),
            revision: None,
            zone: None,
            issued_token_id: None,
            count: None,
            resources: Vec::new(),
        }
    }

    /// Encodes the event as lines of printable ASCII. An event with many resources takes several
    /// lines, which differ only in their resources.
    pub(crate) fn encode(mut self, server: &str, time: Timestamp) -> String {
        let texts = [&mut self.method, &mut self.path, &mut self.reason];
        for text in texts.into_iter().chain(self.query.values_mut()) {
            *text = client_text(text);
        }
        let mut chunks = self.resources.chunks(MAX_RESOURCES_PER_LINE);
        let first = chunks.next().unwrap_or_default();
        let mut lines = String::new();
        for resources in std::iter::once(first).chain(chunks) {
            let line = Line {
                // A fixed precision makes the text sort by time.
                time: format!("{time:.6}"),
                server,
                event: &self,
                resources,
            };
            // Serializing strings and numbers cannot fail.
            push_ascii(
                &mut lines,
                &serde_json::to_string(&line).unwrap_or_default(),
            );
            lines.push('\n');
        }
        lines
    }
}

/// Appends JSON with `\u` escapes for all but printable ASCII, so that neither a terminal nor a
/// line-based tool interprets a client's text.
fn push_ascii(output: &mut String, json: &str) {
    for character in json.chars() {
        if matches!(character, ' '..='~') {
            output.push(character);
        } else {
            for unit in character.encode_utf16(&mut [0; 2]) {
                let _ = write!(output, "\\u{unit:04x}");
            }
        }
    }
}

/// Truncates a client's text, and masks a token that the client sent in the wrong place.
fn client_text(text: &str) -> String {
    let is_token_character =
        |character: char| character.is_ascii_alphanumeric() || "-_.".contains(character);
    let mut masked = String::new();
    let mut rest = text;
    // Every JWT starts with `{"` in base64.
    while let Some(start) = rest.find("eyJ") {
        let (before, candidate) = rest.split_at(start);
        let end = candidate.find(|character| !is_token_character(character));
        let (word, after) = candidate.split_at(end.unwrap_or(candidate.len()));
        masked.push_str(before);
        masked.push_str(if word.contains('.') { MASK } else { word });
        rest = after;
    }
    masked.push_str(rest);
    if let Some((end, _)) = masked.char_indices().nth(MAX_TEXT_CHARS) {
        masked.truncate(end);
        masked.push_str("...");
    }
    masked
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn decode(event: AuditEvent) -> Vec<Value> {
        let text = event.encode("node a", Timestamp::UNIX_EPOCH);
        let is_plain = |byte: u8| matches!(byte, b' '..=b'~' | b'\n');
        assert!(text.bytes().all(is_plain), "{text}");
        let lines = text.lines().map(|line| serde_json::from_str(line).unwrap());
        lines.collect()
    }

    #[test]
    fn client_text_cannot_forge_line_or_control_terminal() {
        let text = "a\"}\n{\"event\":\"login\u{1b}[2K\u{7f}\u{9b}\u{202e}\u{2028}\u{1f600}";
        let lines = decode(AuditEvent {
            caller: (&Identity::user(text.to_owned(), Vec::new())).into(),
            reason: text.to_owned(),
            ..AuditEvent::new(EventKind::Denied)
        });
        assert_eq!(lines.len(), 1);
        assert_eq!(lines[0]["user"], text);
        assert_eq!(lines[0]["reason"], text);
        assert_eq!(lines[0]["time"], "1970-01-01T00:00:00.000000Z");
    }

    #[test]
    fn tokens_are_masked_and_long_text_is_truncated() {
        let text = client_text("/tokens/eyJhbGc.eyJOYW1l.c2-ln/eyJust-a-name");
        assert_eq!(text, "/tokens/<masked>/eyJust-a-name");
        let long = client_text(&"é".repeat(10_000));
        assert_eq!(long.chars().count(), MAX_TEXT_CHARS + 3);
    }

    #[test]
    fn every_resource_of_large_event_is_listed() {
        let key = |number: usize| ResourceKey::new("Secret", "default", &number.to_string());
        let resources = (0..250).map(|number| AuditedResource::new(&key(number), None));
        let lines = decode(AuditEvent {
            resources: resources.collect(),
            ..AuditEvent::new(EventKind::SecretRead)
        });
        let counts = lines
            .iter()
            .map(|line| line["resources"].as_array().unwrap().len());
        assert_eq!(counts.collect::<Vec<_>>(), [100, 100, 50]);
    }
}
