//! Table columns for each kind. `-o wide` adds the less important ones.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use jiff::Timestamp;
use serde_json::Value;
use torii_auth::Validity;
use torii_resource::kind::Descriptor;
use torii_resource::meta::label;
use torii_resource::{Access, Scope};

use super::column::{Column, abbreviate, column, items, text, wide_column};
use super::gateway_columns;
use crate::commands::kind_arg::has_namespace;
use crate::output::age::{remaining, since};
use crate::output::table::TextTable;

/// Synthetic field with the zones that receive a Secret. Added only for table output.
pub(super) const ZONES: &str = "torii.io/in-zones";

/// Synthetic field with the current state of a proxy or zone. Added only for table output.
pub(super) const LIVE: &str = "torii.io/live";

const ZONE: Column = column("ZONE", zone_of);
pub(super) const STATUS: Column = column("STATUS", |resource| text(&resource[LIVE]["state"]));

fn version(resource: &Value) -> String {
    text(&resource[LIVE]["version"])
}

fn required_for(strategy: &Value) -> String {
    let names = [("meshes", "mesh"), ("namespaces", "namespace")].map(|(field, noun)| {
        let names = items(&strategy["spec"]["requiredFor"][field]);
        names.map(move |name| format!("{noun}/{}", text(name)))
    });
    abbreviate(names.into_iter().flatten().collect())
}

/// Returns the columns of a kind that appear between its name and its age.
fn columns(kind: &str) -> &'static [Column] {
    match kind {
        "AccessRoleBinding" => {
            &const {
                [
                    column("SUBJECTS", |binding| {
                        let name = |subject: &Value| {
                            format!("{}/{}", text(&subject["type"]), text(&subject["name"]))
                        };
                        abbreviate(items(&binding["subjects"]).map(name).collect())
                    }),
                    column("ROLES", |binding| {
                        abbreviate(items(&binding["roles"]).map(text).collect())
                    }),
                    column("NAMESPACES", |binding| {
                        abbreviate(items(&binding["scope"]["namespaces"]).map(text).collect())
                    }),
                    column("HOSTNAMES", |binding| {
                        abbreviate(items(&binding["scope"]["hostnames"]).map(text).collect())
                    }),
                ]
            }
        }
        "Dataplane" => {
            &const {
                [
                    ZONE,
                    column("TYPE", dataplane_type),
                    STATUS,
                    column("SERVICE", services),
                    column("ADDRESS", |dataplane| {
                        text(&dataplane["networking"]["address"])
                    }),
                    wide_column("ENVOY", version),
                    wide_column("TAGS", |dataplane| all_tags(dataplane).join(" ")),
                ]
            }
        }
        "Zone" => {
            &const {
                [
                    STATUS,
                    column("VERSION", version),
                    column("SERVICES", |zone| text(&zone[LIVE]["services"])),
                    column("INGRESS", |zone| {
                        abbreviate(items(&zone[LIVE]["ingresses"]).map(text).collect())
                    }),
                    wide_column("KIND", |zone| text(&zone[LIVE]["kind"])),
                    wide_column("NODE", |zone| text(&zone[LIVE]["node"])),
                ]
            }
        }
        "ZoneIngress" => {
            &const {
                [
                    ZONE,
                    STATUS,
                    column("ADVERTISED", advertised_address),
                    column("SERVICES", available_services),
                    column("ENVOY", version),
                    wide_column("ADDRESS", listen_address),
                ]
            }
        }
        "ZoneEgress" => {
            &const {
                [
                    ZONE,
                    STATUS,
                    column("ADDRESS", listen_address),
                    column("ENVOY", version),
                ]
            }
        }
        "MeshGateway" => {
            &const {
                [
                    column("LISTENERS", listeners),
                    wide_column("SELECTORS", selectors),
                ]
            }
        }
        "MeshGatewayRoute" => {
            &const {
                [
                    column("HOSTS", hosts),
                    column("RULES", rules),
                    wide_column("SELECTORS", selectors),
                ]
            }
        }
        "MeshHTTPRoute" | "MeshTCPRoute" => {
            &const {
                [
                    column("TARGET", route_target),
                    column("TO", route_destinations),
                    column("RULES", route_rules),
                ]
            }
        }
        "ExternalService" => {
            &const {
                [
                    column("SERVICE", |service| {
                        text(&service["tags"]["kuma.io/service"])
                    }),
                    column("ADDRESS", |service| text(&service["networking"]["address"])),
                ]
            }
        }
        "RolloutStrategy" => {
            &const {
                [
                    column("STAGES", |strategy| {
                        items(&strategy["spec"]["stages"]).count().to_string()
                    }),
                    column("REQUIRED FOR", required_for),
                ]
            }
        }
        "Mesh" => &const { [column("MTLS", |mesh| text(&mesh["mtls"]["enabledBackend"]))] },
        kind => gateway_columns::columns(kind),
    }
}

/// Renders resources of one kind as a table.
pub(super) fn render_table(
    kind: &Descriptor,
    resources: &[Value],
    is_wide: bool,
    now: Timestamp,
) -> String {
    let kind_columns = || {
        columns(kind.name)
            .iter()
            .filter(move |column| is_wide || !column.wide)
    };
    let mut headers = match kind.scope {
        Scope::Mesh => vec!["MESH", "NAME"],
        Scope::Global if has_namespace(kind) => vec!["NAMESPACE", "NAME"],
        Scope::Global => vec!["NAME"],
    };
    headers.extend(kind_columns().map(|column| column.header));
    headers.push("AGE");
    let is_secret = kind.access == Access::Admin && kind.name != "OpaqueSecret";
    if is_secret {
        headers.push("EXPIRES IN");
    }
    let has_zones = resources.iter().any(|resource| resource[ZONES].is_array());
    if has_zones {
        headers.push("ZONES");
    }
    // A zone can have an object of its own with the same name.
    let has_origin = has_namespace(kind)
        && resources
            .iter()
            .any(|resource| resource["labels"][label::ORIGIN] == "global");
    if has_origin {
        headers.push("ORIGIN");
    }
    let mut output = TextTable::new(&headers, false);
    for resource in resources {
        let mut cells = Vec::with_capacity(headers.len());
        if kind.scope == Scope::Mesh {
            cells.push(text(&resource["mesh"]));
        }
        if has_namespace(kind) {
            cells.extend(gateway_columns::namespace_and_name(resource))
        } else {
            cells.push(text(&resource["name"]))
        }
        cells.extend(kind_columns().map(|column| (column.value)(resource)));
        cells.push(since(&text(&resource["creationTime"]), now));
        if is_secret {
            cells.push(certificate_validity(resource, now));
        }
        if has_zones {
            cells.push(abbreviate(items(&resource[ZONES]).map(text).collect()));
        }
        if has_origin {
            cells.push(text(&resource["labels"][label::ORIGIN]));
        }
        output.plain_row(cells.iter().map(String::as_str));
    }
    output.render()
}

/// Returns the remaining validity of the certificate in a Secret, or an empty string if it has
/// none.
fn certificate_validity(secret: &Value, now: Timestamp) -> String {
    let data = match secret["spec"]["certificate"].as_str() {
        Some(pem) => pem.into(),
        None => BASE64.decode(text(&secret["data"])).unwrap_or_default(),
    };
    Validity::from_pem(&data).map_or_else(String::new, |validity| remaining(validity.until, now))
}

/// Returns the zone that owns a proxy.
pub(super) fn zone_of(proxy: &Value) -> String {
    text(
        proxy["labels"]
            .get(label::ZONE)
            .unwrap_or_else(|| &proxy["zone"]),
    )
}

fn dataplane_type(dataplane: &Value) -> String {
    let name = match &dataplane["networking"]["gateway"] {
        Value::Null => "sidecar",
        gateway if gateway["type"] == "BUILTIN" => "builtin-gateway",
        _ => "delegated-gateway",
    };
    name.to_owned()
}

/// Returns the `HOST:PORT` that other zones connect to, or an empty string if there is none.
pub(super) fn advertised_address(ingress: &Value) -> String {
    let networking = &ingress["networking"];
    host_port(
        &networking["advertisedAddress"],
        &networking["advertisedPort"],
    )
}

fn listen_address(proxy: &Value) -> String {
    host_port(
        &proxy["networking"]["address"],
        &proxy["networking"]["port"],
    )
}

fn host_port(host: &Value, port: &Value) -> String {
    match (host.as_str(), port.as_u64()) {
        (Some(host), Some(port)) if host.contains(':') => format!("[{host}]:{port}"),
        (Some(host), Some(port)) => format!("{host}:{port}"),
        _ => String::new(),
    }
}

/// Counts the services of an ingress, which lists each service once per tag set.
fn available_services(ingress: &Value) -> String {
    let services = items(&ingress["availableServices"]).map(|service| {
        (
            text(&service["mesh"]),
            text(&service["tags"]["kuma.io/service"]),
        )
    });
    services.collect::<BTreeSet<_>>().len().to_string()
}

/// Formats listeners as `https://foo.example.com:8443`.
fn listeners(gateway: &Value) -> String {
    let listener = |listener: &Value| {
        let protocol = text(&listener["protocol"]).to_lowercase();
        let host = match listener["hostname"].as_str() {
            None | Some("") => "*",
            Some(host) => host,
        };
        format!("{protocol}://{host}:{}", listener["port"])
    };
    abbreviate(items(&gateway["conf"]["listeners"]).map(listener).collect())
}

fn selectors(resource: &Value) -> String {
    let matches =
        items(&resource["selectors"]).filter_map(|selector| selector["match"].as_object());
    let tags = matches
        .flatten()
        .map(|(key, value)| format!("{key}={}", text(value)));
    tags.collect::<Vec<_>>().join(" ")
}

fn hosts(route: &Value) -> String {
    let hosts: Vec<String> = items(&route["conf"]["http"]["hostnames"])
        .map(text)
        .collect();
    if hosts.is_empty() {
        return "*".to_owned();
    }
    abbreviate(hosts)
}

fn rules(route: &Value) -> String {
    let count = |protocol: &str| items(&route["conf"][protocol]["rules"]).count();
    (count("http") + count("tcp")).to_string()
}

/// Returns the kind and name of a route's top-level reference.
fn route_target(route: &Value) -> String {
    let target = &route["spec"]["targetRef"];
    let kind = target["kind"].as_str().unwrap_or("Mesh");
    match target["name"].as_str() {
        Some(name) => format!("{kind}/{name}"),
        None => kind.to_owned(),
    }
}

/// Returns the hostnames or services that a route has rules for.
fn route_destinations(route: &Value) -> String {
    let all = items(&route["spec"]["to"]).flat_map(|item| {
        let hostnames: Vec<String> = items(&item["hostnames"]).map(text).collect();
        let target = &item["targetRef"];
        let other = match (target["name"].as_str(), target["kind"].as_str()) {
            (Some(name), _) => name,
            (None, Some("Mesh") | None) => "*",
            (None, Some(kind)) => kind,
        };
        if hostnames.is_empty() {
            vec![other.to_owned()]
        } else {
            hostnames
        }
    });
    abbreviate(all.collect())
}

fn route_rules(route: &Value) -> String {
    let rules = items(&route["spec"]["to"]).flat_map(|item| items(&item["rules"]));
    rules.count().to_string()
}

fn services(dataplane: &Value) -> String {
    let tags = all_tags(dataplane);
    let services = tags
        .iter()
        .filter_map(|tag| tag.strip_prefix("kuma.io/service="));
    abbreviate(services.map(str::to_owned).collect())
}

/// Returns the sorted, deduplicated tags of a Dataplane's inbounds and gateway.
fn all_tags(dataplane: &Value) -> Vec<String> {
    let networking = &dataplane["networking"];
    let mut tags: Vec<String> = items(&networking["inbound"])
        .chain([&networking["gateway"]])
        .filter_map(|section| section["tags"].as_object())
        .flatten()
        .map(|(key, value)| format!("{key}={}", text(value)))
        .collect();
    tags.sort_unstable();
    tags.dedup();
    tags
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::commands::kind_arg;

    fn render(name: &str, resource: Value, is_wide: bool) -> String {
        let now = "2026-03-01T12:00:00Z".parse().unwrap();
        render_table(kind_arg::find(name).unwrap(), &[resource], is_wide, now)
    }

    #[test]
    fn kind_without_extra_columns_shows_name_and_age() {
        let retry = json!({"mesh": "default", "name": "r", "creationTime": "2026-03-01T11:00:00Z"});
        assert_eq!(
            render("Retry", retry, true),
            "MESH     NAME  AGE\ndefault  r     60m\n"
        );
    }

    #[test]
    fn ingresses_show_advertised_address_and_distinct_services() {
        let service = |mesh, version| json!({"mesh": mesh, "tags": {"kuma.io/service": "web", "version": version}});
        let ingress = json!({
            "name": "in", "zone": "west", LIVE: {"state": "pending", "version": "1.40.2"},
            "networking": {"advertisedAddress": "fd00::1", "advertisedPort": 10001},
            "availableServices": [service("a", "1"), service("a", "2"), service("b", "1")],
        });
        assert_eq!(
            render("ZoneIngress", ingress, false),
            "NAME  ZONE  STATUS   ADVERTISED       SERVICES  ENVOY   AGE\n\
             in    west  pending  [fd00::1]:10001  2         1.40.2  -\n"
        );
    }

    #[test]
    fn gateways_show_listeners() {
        let gateway = json!({
            "mesh": "default", "name": "edge",
            "selectors": [{"match": {"kuma.io/service": "edge"}}],
            "conf": {"listeners": [
                {"port": 80, "protocol": "HTTP"},
                {"port": 443, "protocol": "HTTPS", "hostname": "a.example.com"},
            ]},
        });
        assert_eq!(
            render("MeshGateway", gateway.clone(), false),
            "MESH     NAME  LISTENERS       AGE\ndefault  edge  http://*:80 +1  -\n"
        );
        assert!(render("MeshGateway", gateway, true).contains("kuma.io/service=edge"));
    }

    #[test]
    fn routes_show_hosts_and_rules() {
        let route = json!({
            "mesh": "default", "name": "r",
            "conf": {"http": {"hostnames": ["a.example.com"], "rules": [{}, {}]}},
        });
        assert_eq!(
            render("MeshGatewayRoute", route, false),
            "MESH     NAME  HOSTS          RULES  AGE\ndefault  r     a.example.com  2      -\n"
        );
    }

    #[test]
    fn secrets_show_zones() {
        let mut secret = json!({"mesh": "default", "name": "site"});
        let without_zones = render("Secret", secret.clone(), false);
        assert_eq!(
            without_zones,
            "MESH     NAME  AGE  EXPIRES IN\ndefault  site  -    -\n"
        );
        secret[ZONES] = json!(["east", "west"]);
        assert_eq!(
            render("Secret", secret, false),
            "MESH     NAME  AGE  EXPIRES IN  ZONES\ndefault  site  -    -           east, west\n"
        );
    }

    #[test]
    fn dataplanes_show_tags_only_in_wide_output() {
        let dataplane = json!({
            "mesh": "default", "name": "app", "creationTime": "",
            "networking": {"address": "10.0.0.1", "inbound": [
                {"port": 1, "tags": {"kuma.io/service": "app", "a": "b"}},
                {"port": 2, "tags": {"kuma.io/service": "app"}},
            ]},
        });
        assert_eq!(
            render("Dataplane", dataplane.clone(), false),
            "MESH     NAME  ZONE  TYPE     STATUS  SERVICE  ADDRESS   AGE\n\
             default  app   -     sidecar  -       app      10.0.0.1  -\n"
        );
        assert!(render("Dataplane", dataplane, true).contains("a=b kuma.io/service=app"));
    }
}
