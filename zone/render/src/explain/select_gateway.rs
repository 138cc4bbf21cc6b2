//! Gateway that a question is about: a proxy by its name, or any proxy of a MeshGateway, for they serve alike.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use torii_mesh::{GatewayView, Index, ProxyId};

use crate::explain::request::GatewayRequest;

/// Facts that are known of the proxy; nothing: there is only one MeshGateway.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct GatewaySelector {
    /// Mesh of the proxy.
    pub mesh: Option<String>,
    /// MeshGateway of the proxy.
    pub gateway: Option<String>,
    /// Name of its Dataplane.
    pub proxy: Option<String>,
}

/// A question to whoever has an index, as it goes over REST.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ExplainRequest {
    /// Gateway that the request goes to.
    #[serde(default)]
    pub which: GatewaySelector,
    /// The request to it.
    pub request: GatewayRequest,
}

/// Why no proxy was chosen.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GatewaySelectorError {
    /// Nothing fits.
    #[error(
        "there is no builtin gateway{0}; a Dataplane with networking.gateway of type BUILTIN has to select it"
    )]
    Nobody(GatewaySelector),
    /// Several MeshGateways fit.
    #[error("several gateways could be meant: name one of {} with --gateway and --mesh", .0.join(", "))]
    Several(Vec<String>),
}

impl fmt::Display for GatewaySelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (what, value) in [
            ("proxy", &self.proxy),
            ("MeshGateway", &self.gateway),
            ("mesh", &self.mesh),
        ] {
            if let Some(value) = value {
                write!(f, ", {what} {value}")?;
            }
        }
        Ok(())
    }
}

impl GatewaySelector {
    /// The view of the proxy, of several the first by mesh and name.
    ///
    /// # Errors
    /// When nothing fits, or proxies of several MeshGateways do.
    pub fn view(&self, index: &Index) -> Result<GatewayView, GatewaySelectorError> {
        let mut found: BTreeMap<String, GatewayView> = BTreeMap::new();
        for id in index.proxies().filter(|id| self.fits(id)) {
            let Some(view) = index.view(id) else { continue };
            let gateway = view.shape.gateway.as_ref().map(|gateway| &gateway.key);
            let wanted = self.gateway.as_ref();
            if wanted.is_some_and(|name| gateway.is_none_or(|key| key.name != *name)) {
                continue;
            }
            let name = gateway.map(|key| format!("{}/{}", key.mesh, key.name));
            // A proxy that selects no MeshGateway is an answer only where it is named.
            if let Some(name) = name.or_else(|| self.proxy.clone()) {
                found.entry(name).or_insert(view);
            }
        }
        if found.len() > 1 {
            return Err(GatewaySelectorError::Several(found.into_keys().collect()));
        }
        let view = found.into_values().next();
        view.ok_or_else(|| GatewaySelectorError::Nobody(self.clone()))
    }

    fn fits(&self, id: &ProxyId) -> bool {
        let is = |wanted: &Option<String>, own: &str| wanted.as_ref().is_none_or(|one| one == own);
        is(&self.mesh, &id.mesh) && is(&self.proxy, &id.name)
    }
}

#[cfg(test)]
mod tests {
    use torii_mesh::Index;

    use super::{GatewaySelector, GatewaySelectorError};
    use crate::explain::tests::resource;

    fn index() -> Index {
        let documents = [
            ("proxy-b", "one"),
            ("proxy-a", "one"),
            ("other", "two"),
            ("alone", "nothing"),
        ];
        let proxies = documents.map(|(name, service)| {
            resource(&format!(
                "{{type: Dataplane, name: {name}, networking: {{address: 127.0.0.1, gateway: {{type: BUILTIN, tags: \
                 {{kuma.io/service: {service}}}}}}}}}"
            ))
        });
        let gateways = ["one", "two"].map(|name| {
            resource(&format!(
                "{{type: MeshGateway, name: {name}, selectors: [{{match: {{kuma.io/service: {name}}}}}], conf: \
                 {{listeners: [{{port: 80, protocol: HTTP}}]}}}}"
            ))
        });
        let mut index = Index::new("");
        let all = proxies.into_iter().chain(gateways);
        index.apply(all.map(|one| (one.key.clone(), Some(one))));
        index
    }

    fn chosen(
        mesh: Option<&str>,
        gateway: Option<&str>,
        proxy: Option<&str>,
    ) -> Result<String, GatewaySelectorError> {
        let which = GatewaySelector {
            mesh: mesh.map(str::to_owned),
            gateway: gateway.map(str::to_owned),
            proxy: proxy.map(str::to_owned),
        };
        which.view(&index()).map(|view| view.proxy.id.name.clone())
    }

    #[test]
    fn a_gateway_is_meant_by_its_name_and_a_proxy_by_its_own() {
        assert_eq!(chosen(None, Some("one"), None).as_deref(), Ok("proxy-a"));
        assert_eq!(chosen(None, None, Some("other")).as_deref(), Ok("other"));
        assert_eq!(chosen(None, None, Some("alone")).as_deref(), Ok("alone"));
    }

    #[test]
    fn nobody_and_several_are_errors_that_say_what_to_do() {
        let several = chosen(None, None, None).unwrap_err().to_string();
        assert!(several.contains("default/one, default/two"), "{several}");
        for error in [
            chosen(Some("other"), None, None),
            chosen(None, Some("three"), None),
            chosen(None, Some("two"), Some("proxy-a")),
        ] {
            assert!(
                matches!(error, Err(GatewaySelectorError::Nobody(_))),
                "{error:?}"
            );
        }
    }
}
