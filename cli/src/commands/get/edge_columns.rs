//! Table columns of the edge policies and of the data that they read. None shows a credential.

use serde_json::Value;
use torii_resource::edge;

use super::column::{Column, abbreviate, column, items, text, wide_column};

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
                    TARGETS,
                    column("METHOD", |policy| {
                        present(policy, &["jwt", "oidc", "apiKey", "basic", "none"])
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
                    column("HOSTNAMES", |own| {
                        abbreviate(items(&own["spec"]["dnsNames"]).map(text).collect())
                    }),
                    column("SECRET", |own| text(&own["spec"]["secretName"])),
                    wide_column("DIRECTORY", |own| text(&own["spec"]["directory"])),
                ]
            }
        }
        "ACMEStatus" => {
            &const {
                [
                    column("EXPIRES", |own| text(&own["spec"]["notAfter"])),
                    column("ERROR", |own| text(&own["spec"]["error"])),
                ]
            }
        }
        "RetainedMatches" => {
            &const {
                [
                    column("KIND", |retained| text(&retained["spec"]["policyKind"])),
                    column("POLICY", |retained| text(&retained["spec"]["policyName"])),
                ]
            }
        }
        "IssuerMetadata" => &const { [column("ISSUER", |own| text(&own["spec"]["issuer"]))] },
        "OpaqueSecret" | "ConfigMapData" => {
            &const {
                [column("KEYS", |own| {
                    let entries = own["spec"]["data"].as_object().into_iter().flatten();
                    abbreviate(entries.map(|(key, _)| key.clone()).collect())
                })]
            }
        }
        kind if edge::policy_kind(kind).is_some() => &[TARGETS],
        _ => &[],
    }
}

/// Lists those of `fields` that the spec sets.
fn present(policy: &Value, fields: &[&str]) -> String {
    let is_set = |field: &&&str| !policy["spec"][**field].is_null();
    Vec::from_iter(fields.iter().filter(is_set).copied()).join(", ")
}
