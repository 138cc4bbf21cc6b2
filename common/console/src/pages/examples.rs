//! The text that a new resource starts from.

use serde_json::{Value, json};
use torii_api_types::resources::ResourceList;
use torii_resource::format::gateway_api::to_manifest;
use torii_resource::format::yaml;
use torii_resource::gateway_api::{GLOBAL_CLASS, LOCAL_CLASS, original_name};
use torii_resource::{Descriptor, Scope};

use crate::page::{ConsoleError, PageRequest};

/// Returns a working example of an HTTPRoute or a Gateway, and the first fields of any other kind.
pub(super) async fn for_kind(
    request: &PageRequest,
    kind: &Descriptor,
) -> Result<String, ConsoleError> {
    Ok(match kind.name {
        "HTTPRoute" => http_route(first_gateway(request).await?.as_deref()),
        "Gateway" if request.is_zone() => gateway(LOCAL_CLASS),
        "Gateway" => gateway(GLOBAL_CLASS),
        _ => {
            let name = if kind.namespaced {
                "example.default"
            } else {
                "example"
            };
            match to_manifest(&json!({"type": kind.name, "name": name, "spec": {}})) {
                Some(object) => yaml::to_text(&object).map_err(ConsoleError::internal)?,
                None if kind.scope == Scope::Mesh => {
                    format!("type: {}\nmesh: default\nname: \n", kind.name)
                }
                None => format!("type: {}\nname: \n", kind.name),
            }
        }
    })
}

/// Returns the `NAME.NAMESPACE` of the first Gateway that the user can read.
async fn first_gateway(request: &PageRequest) -> Result<Option<String>, ConsoleError> {
    if !request.can_read("Gateway") {
        return Ok(None);
    }
    let list: ResourceList<Value> = request
        .rest
        .get("/gateways?size=1&consistency=stale")
        .await?;
    let name = list.items.first().and_then(|item| item["name"].as_str());
    Ok(name.map(|name| original_name("Gateway", name).to_owned()))
}

/// The rule needs no backend, so it is served as it is, and it takes only one path from other routes.
fn http_route(gateway: Option<&str>) -> String {
    let parent = gateway.and_then(|gateway| gateway.rsplit_once('.'));
    let (name, namespace) = parent.unwrap_or(("example", "default"));
    let note = if parent.is_some() {
        ""
    } else {
        "  # Create this Gateway, or name an existing one."
    };
    format!(
        r#"apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: example
  namespace: "{namespace}"
spec:
  parentRefs:
    - name: "{name}"{note}
  # hostnames: [shop.example.com]
  rules:
    - matches:
        - path: {{type: PathPrefix, value: /example}}
      # To forward requests, replace the filter with:
      # backendRefs: [{{name: shop, port: 80}}]
      filters:
        - type: RequestRedirect
          requestRedirect:
            path: {{type: ReplaceFullPath, replaceFullPath: /}}
"#
    )
}

fn gateway(class: &str) -> String {
    format!(
        "\
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: example
  namespace: default
spec:
  gatewayClassName: {class}
  listeners:
    - name: http
      port: 8080
      protocol: HTTP
    # For HTTPS, first run `torii create secret tls example --cert FILE --key FILE`.
    # - name: https
    #   port: 8443
    #   protocol: HTTPS
    #   tls: {{certificateRefs: [{{name: example}}]}}
"
    )
}

#[cfg(test)]
mod tests {
    use torii_resource::format::{ReadOptions, from_text};

    use super::*;

    #[test]
    fn examples_are_valid_without_warnings() {
        for (text, key) in [
            (http_route(None), "HTTPRoute example.default"),
            (http_route(Some("edge.v2.123")), "HTTPRoute example.123"),
            (gateway(GLOBAL_CLASS), "Gateway example.default"),
        ] {
            let documents = from_text(&text, "", &ReadOptions::default()).unwrap();
            assert_eq!(documents[0].resource.key.to_string(), key);
            assert!(documents[0].warnings.is_empty(), "{text}");
        }
    }
}
