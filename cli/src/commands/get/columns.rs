//! Columns that a table shows, kind by kind: those that fit 80 characters, and with `-o wide` the rest. PURE.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use jiff::Timestamp;
use serde_json::Value;
use torii_auth::Validity;
use torii_resource::kind::Descriptor;
use torii_resource::{Access, Scope};

use crate::output::age::{left, since};
use crate::output::table::TextTable;

/// Field with the zones that have a Secret; added for a table alone.
pub(super) const ZONES: &str = "torii.io/in-zones";

/// A column that only some kinds have.
struct Column {
    head: &'static str,
    /// Only with `-o wide`.
    wide: bool,
    of: fn(&Value) -> String,
}

const fn column(head: &'static str, of: fn(&Value) -> String) -> Column {
    Column {
        head,
        wide: false,
        of,
    }
}

const fn wide(head: &'static str, of: fn(&Value) -> String) -> Column {
    Column {
        head,
        wide: true,
        of,
    }
}

/// The columns of a kind, between its name and its age.
fn columns(kind: &str) -> &'static [Column] {
    match kind {
        "Dataplane" => {
            &const {
                [
                    column("SERVICE", services),
                    column("ADDRESS", |dataplane| {
                        text(&dataplane["networking"]["address"])
                    }),
                    wide("TAGS", |dataplane| every_tag(dataplane).join(" ")),
                ]
            }
        }
        "MeshGateway" => &const { [column("LISTENERS", listeners), wide("SELECTS", selects)] },
        "MeshGatewayRoute" => {
            &const {
                [
                    column("HOSTS", hosts),
                    column("RULES", rules),
                    wide("SELECTS", selects),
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
        "Mesh" => &const { [column("MTLS", |mesh| text(&mesh["mtls"]["enabledBackend"]))] },
        _ => &[],
    }
}

/// Resources of one kind as a table.
pub(super) fn table(
    kind: &Descriptor,
    resources: &[Value],
    is_wide: bool,
    now: Timestamp,
) -> String {
    let own = || {
        let columns = columns(kind.name).iter();
        columns.filter(move |column| is_wide || !column.wide)
    };
    let mut heads = match kind.scope {
        Scope::Mesh => vec!["MESH", "NAME"],
        Scope::Global => vec!["NAME"],
    };
    heads.extend(own().map(|column| column.head));
    heads.push("AGE");
    let secrets = kind.access == Access::Admin;
    if secrets {
        heads.push("ENDS IN");
    }
    let located = resources.iter().any(|resource| resource[ZONES].is_array());
    if located {
        heads.push("ZONES");
    }
    let mut grid = TextTable::new(&heads, false);
    for resource in resources {
        let mut cells = Vec::with_capacity(heads.len());
        if kind.scope == Scope::Mesh {
            cells.push(text(&resource["mesh"]));
        }
        cells.push(text(&resource["name"]));
        cells.extend(own().map(|column| (column.of)(resource)));
        cells.push(since(&text(&resource["creationTime"]), now));
        if secrets {
            cells.push(certificate(resource, now));
        }
        if located {
            cells.push(few(each(&resource[ZONES]).map(text).collect()));
        }
        grid.plain(cells.iter().map(String::as_str));
    }
    grid.render()
}

/// Remaining validity of the certificate in a Secret; nothing for other Secrets.
fn certificate(secret: &Value, now: Timestamp) -> String {
    let data = BASE64.decode(text(&secret["data"])).unwrap_or_default();
    Validity::of_pem(&data).map_or_else(String::new, |validity| left(validity.until, now))
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn each(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// `a, b`, or how many there are when that would be long.
fn few(mut texts: Vec<String>) -> String {
    const FITS: usize = 36;
    texts.dedup();
    let joined = texts.join(", ");
    match texts.first() {
        Some(first) if joined.chars().count() > FITS && texts.len() > 1 => {
            format!("{first} +{}", texts.len() - 1)
        }
        _ => joined,
    }
}

/// `https://foo.example.com:8443`
fn listeners(gateway: &Value) -> String {
    let listener = |listener: &Value| {
        let protocol = text(&listener["protocol"]).to_lowercase();
        let host = match listener["hostname"].as_str() {
            None | Some("") => "*",
            Some(host) => host,
        };
        format!("{protocol}://{host}:{}", listener["port"])
    };
    few(each(&gateway["conf"]["listeners"]).map(listener).collect())
}

fn selects(resource: &Value) -> String {
    let matches = each(&resource["selectors"]).filter_map(|selector| selector["match"].as_object());
    let tags = matches.flatten();
    let tags = tags.map(|(key, value)| format!("{key}={}", text(value)));
    tags.collect::<Vec<_>>().join(" ")
}

fn hosts(route: &Value) -> String {
    let hosts: Vec<String> = each(&route["conf"]["http"]["hostnames"])
        .map(text)
        .collect();
    if hosts.is_empty() {
        return "*".to_owned();
    }
    few(hosts)
}

fn rules(route: &Value) -> String {
    let count = |protocol: &str| each(&route["conf"][protocol]["rules"]).count();
    (count("http") + count("tcp")).to_string()
}

fn services(dataplane: &Value) -> String {
    let tags = every_tag(dataplane);
    let services = tags
        .iter()
        .filter_map(|tag| tag.strip_prefix("kuma.io/service="));
    few(services.map(str::to_owned).collect())
}

/// All tags of a Dataplane's inbounds and gateway, once each, in order.
fn every_tag(dataplane: &Value) -> Vec<String> {
    let networking = &dataplane["networking"];
    let mut tags: Vec<String> = each(&networking["inbound"])
        .chain([&networking["gateway"]])
        .filter_map(|part| part["tags"].as_object())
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

    fn shown(name: &str, resource: Value, is_wide: bool) -> String {
        let now = "2026-03-01T12:00:00Z".parse().unwrap();
        table(kind_arg::find(name).unwrap(), &[resource], is_wide, now)
    }

    #[test]
    fn a_kind_without_columns_of_its_own_shows_name_and_age() {
        let retry = json!({"mesh": "default", "name": "r", "creationTime": "2026-03-01T11:00:00Z"});
        assert_eq!(
            shown("Retry", retry, true),
            "MESH     NAME  AGE\ndefault  r     60m\n"
        );
        let zone = json!({"type": "Zone", "name": "east", "creationTime": "2026-03-01T11:59:30Z"});
        assert_eq!(shown("Zone", zone, false), "NAME  AGE\neast  30s\n");
    }

    #[test]
    fn gateways_show_where_they_listen() {
        let gateway = json!({
            "mesh": "default", "name": "edge",
            "selectors": [{"match": {"kuma.io/service": "edge"}}],
            "conf": {"listeners": [
                {"port": 80, "protocol": "HTTP"},
                {"port": 443, "protocol": "HTTPS", "hostname": "a.example.com"},
            ]},
        });
        assert_eq!(
            shown("MeshGateway", gateway.clone(), false),
            "MESH     NAME  LISTENERS       AGE\ndefault  edge  http://*:80 +1  -\n"
        );
        assert!(shown("MeshGateway", gateway, true).contains("kuma.io/service=edge"));
    }

    #[test]
    fn routes_show_hosts_and_rules() {
        let route = json!({
            "mesh": "default", "name": "r",
            "conf": {"http": {"hostnames": ["a.example.com"], "rules": [{}, {}]}},
        });
        assert_eq!(
            shown("MeshGatewayRoute", route, false),
            "MESH     NAME  HOSTS          RULES  AGE\ndefault  r     a.example.com  2      -\n"
        );
    }

    #[test]
    fn secrets_show_which_zones_have_them() {
        let mut secret = json!({"mesh": "default", "name": "site"});
        let alone = shown("Secret", secret.clone(), false);
        assert_eq!(
            alone,
            "MESH     NAME  AGE  ENDS IN\ndefault  site  -    -\n"
        );
        secret[ZONES] = json!(["east", "west"]);
        assert_eq!(
            shown("Secret", secret, false),
            "MESH     NAME  AGE  ENDS IN  ZONES\ndefault  site  -    -        east, west\n"
        );
    }

    #[test]
    fn dataplanes_show_services_and_only_wide_every_tag() {
        let dataplane = json!({
            "mesh": "default", "name": "app", "creationTime": "",
            "networking": {"address": "10.0.0.1", "inbound": [
                {"port": 1, "tags": {"kuma.io/service": "app", "a": "b"}},
                {"port": 2, "tags": {"kuma.io/service": "app"}},
            ]},
        });
        assert_eq!(
            shown("Dataplane", dataplane.clone(), false),
            "MESH     NAME  SERVICE  ADDRESS   AGE\ndefault  app   app      10.0.0.1  -\n"
        );
        assert!(shown("Dataplane", dataplane, true).contains("a=b kuma.io/service=app"));
    }
}
