//! Reads recordings of real Kuma processes.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost::Message;
use serde_json::Value;

/// Parses a JSON Lines recording.
pub(crate) fn load_recording(file: &str) -> Vec<Value> {
    let path = torii_testing::shared().join("recordings").join(file);
    let text = std::fs::read_to_string(&path).unwrap();
    text.lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

/// Returns a string field, or an empty string if it is absent.
pub(crate) fn text<'a>(event: &'a Value, field: &str) -> &'a str {
    event[field].as_str().unwrap_or_default()
}

/// Returns the messages of `method` in one direction (`client->server` or `server->client`), in
/// order.
pub(crate) fn messages<'a>(
    events: &'a [Value],
    method: &'a str,
    direction: &'a str,
) -> impl Iterator<Item = &'a Value> {
    events.iter().filter(move |event| {
        event["event"] == "message"
            && event["dir"] == direction
            && text(event, "method").ends_with(method)
    })
}

/// Decodes the protobuf message of a recorded event.
pub(crate) fn message<M: Message + Default>(event: &Value) -> M {
    let raw = STANDARD.decode(text(event, "raw")).unwrap();
    M::decode(raw.as_slice()).unwrap()
}
