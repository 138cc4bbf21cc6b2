//! Table columns of the Gateway API kinds.

use serde_json::Value;
use torii_resource::meta::label;

use super::column::{Column, abbreviate, column, items, text, wide_column};

const LISTENERS: Column = column("LISTENERS", listeners);
const PARENTS: Column = column("PARENTS", |route| names(&route["spec"]["parentRefs"]));
const BACKENDS: Column = wide_column("BACKENDS", |route| {
    let backends = items(&route["spec"]["rules"]).flat_map(|rule| items(&rule["backendRefs"]));
    abbreviate(backends.map(name).collect())
});

/// Returns the columns of a kind that appear between its name and its age. Other kinds have none.
pub(super) fn columns(kind: &str) -> &'static [Column] {
    match kind {
        "GatewayClass" => {
            &const {
                [column("CONTROLLER", |class| {
                    text(&class["spec"]["controllerName"])
                })]
            }
        }
        "Gateway" => {
            &const {
                [
                    column("CLASS", |gateway| {
                        text(&gateway["spec"]["gatewayClassName"])
                    }),
                    LISTENERS,
                    wide_column("ZONES", |gateway| text(&gateway["labels"][label::ZONES])),
                ]
            }
        }
        "ListenerSet" => {
            &const {
                [
                    column("PARENT", |set| name(&set["spec"]["parentRef"])),
                    LISTENERS,
                ]
            }
        }
        "HTTPRoute" | "GRPCRoute" | "TLSRoute" => {
            &const { [PARENTS, column("HOSTNAMES", hostnames), BACKENDS] }
        }
        "TCPRoute" | "UDPRoute" => &[PARENTS, BACKENDS],
        "BackendTLSPolicy" => {
            &const {
                [column("TARGETS", |policy| {
                    names(&policy["spec"]["targetRefs"])
                })]
            }
        }
        "BackendService" => &const { [column("PORTS (ENDPOINTS)", ports)] },
        kind => super::edge_columns::columns(kind),
    }
}

/// Returns the cells that identify a namespaced object.
pub(super) fn namespace_and_name(resource: &Value) -> [String; 2] {
    [label::NAMESPACE, label::DISPLAY_NAME].map(|key| text(&resource["labels"][key]))
}

/// Formats a reference as `NAME`, or `NAMESPACE/NAME` if it has a namespace.
fn name(reference: &Value) -> String {
    match reference["namespace"].as_str() {
        Some(namespace) => format!("{namespace}/{}", text(&reference["name"])),
        None => text(&reference["name"]),
    }
}

fn names(references: &Value) -> String {
    abbreviate(items(references).map(name).collect())
}

fn hostnames(route: &Value) -> String {
    let all: Vec<String> = items(&route["spec"]["hostnames"]).map(text).collect();
    if all.is_empty() {
        "*".to_owned()
    } else {
        abbreviate(all)
    }
}

/// Formats listeners as `https://foo.example.com:443`.
fn listeners(owner: &Value) -> String {
    let listener = |listener: &Value| {
        let protocol = text(&listener["protocol"]).to_lowercase();
        let host = listener["hostname"].as_str().unwrap_or("*");
        format!("{protocol}://{host}:{}", listener["port"])
    };
    abbreviate(items(&owner["spec"]["listeners"]).map(listener).collect())
}

fn ports(service: &Value) -> String {
    let port = |port: &Value| format!("{} ({})", port["port"], items(&port["endpoints"]).count());
    abbreviate(items(&service["spec"]["ports"]).map(port).collect())
}
