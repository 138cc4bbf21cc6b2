//! Table columns of the edge policies and of the data that they read. None shows a credential.

use serde_json::Value;
use torii_resource::edge;

use super::column::{Column, abbreviate, column, items, text, wide_column};
use super::columns::{LIVE, STATUS};

const TARGETS: Column = column("TARGETS", |policy| {
    let target = |target: &Value| {
        let object = format!("{}/{}", text(&target["kind"]), text(&target["name"]));
        match target["sectionName"].as_str() {
            Some(section) => format!("{object}/{section}"),
            None => object,
        }
    };
    abbreviate(items(&policy["spec"]["targetRefs"]).map(target).collect())
});

/// Returns the columns of a kind that appear between its name and its age. Other kinds have none.
pub(super) fn columns(kind: &str) -> &'static [Column] {
    match kind {
        "AuthenticationPolicy" => {
            &const {
                [
                    STATUS,
                    TARGETS,
                    column("METHOD", |policy| {
                        present(policy, &["jwt", "oidc", "apiKey", "basic", "anyOf", "none"])
                    }),
                    wide_column("OVERRIDABLE", |policy| {
                        (policy["spec"]["overridable"] == true).to_string()
                    }),
                ]
            }
        }
        "AuthorizationPolicy" => {
            &const {
                [
                    STATUS,
                    TARGETS,
                    column("CHECKS", |policy| {
                        present(policy, &["sourceIPs", "allow", "external"])
                    }),
                ]
            }
        }
        "RateLimitPolicy" => {
            &const {
                [
                    STATUS,
                    TARGETS,
                    column("LIMIT", |policy| {
                        let spec = &policy["spec"];
                        format!("{} per {}", spec["requests"], text(&spec["interval"]))
                    }),
                ]
            }
        }
        "ACMECertificate" => {
            &const {
                [
                    column("STATUS", |certificate| text(&certificate[LIVE]["state"])),
                    column("EXPIRES", |certificate| text(&certificate[LIVE]["expires"])),
                    column("HOSTNAMES", |certificate| {
                        let spec = &certificate["spec"];
                        abbreviate(
                            items(&spec["dnsNames"])
                                .chain(items(&spec["routeHostnames"]))
                                .map(text)
                                .collect(),
                        )
                    }),
                    column("SECRET", |certificate| {
                        text(&certificate["spec"]["secretName"])
                    }),
                    wide_column("DIRECTORY", |certificate| {
                        text(&certificate["spec"]["directory"])
                    }),
                ]
            }
        }
        "ACMEStatus" => {
            &const {
                [
                    column("EXPIRES", |certificate| {
                        text(&certificate["spec"]["notAfter"])
                    }),
                    column("ERROR", |certificate| text(&certificate["spec"]["error"])),
                ]
            }
        }
        "RetainedMatches" => {
            &const {
                [
                    column("KIND", |retained| text(&retained["spec"]["policyKind"])),
                    column("POLICY", |retained| text(&retained["spec"]["policyName"])),
                    column("CLOSED", |retained| retained_requests(retained, true)),
                    column("UNSERVED", |retained| retained_requests(retained, false)),
                ]
            }
        }
        "IssuerMetadata" => {
            &const {
                [column("ISSUER", |metadata| {
                    text(&metadata["spec"]["issuer"])
                })]
            }
        }
        "OpaqueSecret" | "ConfigMapData" => {
            &const {
                [column("KEYS", |resource| {
                    let entries = resource["spec"]["data"].as_object().into_iter().flatten();
                    abbreviate(entries.map(|(key, _)| key.clone()).collect())
                })]
            }
        }
        kind if edge::policy_kind(kind).is_some() => &[STATUS, TARGETS],
        _ => &[],
    }
}

/// Lists the requests that answer 500, or else those that no route serves.
fn retained_requests(retained: &Value, is_closed: bool) -> String {
    let spec: edge::RetainedMatches =
        serde_json::from_value(retained["spec"].clone()).unwrap_or_default();
    let selected = spec
        .matches
        .iter()
        .filter(|entry| entry.closed_on.is_some() == is_closed);
    abbreviate(selected.map(|entry| entry.requests.to_string()).collect())
}

/// Lists those of `fields` that the spec sets.
fn present(policy: &Value, fields: &[&str]) -> String {
    let is_set = |field: &&&str| !policy["spec"][**field].is_null();
    fields
        .iter()
        .filter(is_set)
        .copied()
        .collect::<Vec<_>>()
        .join(", ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn retained_matches_show_their_requests() {
        let gateway = json!({"kind": "Gateway", "mesh": "", "name": "edge.shop"});
        let entry = |path: &str, closed_on: &Value| {
            let port = json!({"gateway": gateway, "number": 80, "protocol": "HTTP"});
            let requests = json!({"port": port, "hostname": "a.com", "routeHostname": "a.com", "kind": "HttpRoute", "match": {"path": {"prefix": path}}});
            json!({"requests": requests, "closedOn": closed_on, "since": 0, "awaitsTarget": false})
        };
        let matches = [entry("/admin", &gateway), entry("/old", &Value::Null)];
        let retained = json!({"spec": {"matches": matches}});
        assert_eq!(retained_requests(&retained, true), "a.com:80/admin");
        assert_eq!(retained_requests(&retained, false), "a.com:80/old");
    }
}
