//! Reads the description of the proxy from the agent's flags and files.

use std::collections::BTreeMap;

use crate::{AgentFlags, DataplaneError, ProxyType, StartingProxy, read_input_async};

impl AgentFlags {
    /// Fails if the first process has read an input from a pipe.
    pub(super) fn check_inputs_can_be_reread(&self) -> Result<(), DataplaneError> {
        for (flag, path) in [
            ("--ca-cert-file", Some(&self.ca_cert_file)),
            ("--dataplane-token-file", self.dataplane_token_file.as_ref()),
            ("--dataplane-file", self.dataplane_file.as_ref()),
        ] {
            if let Some(path) = path.filter(|path| !path.is_file()) {
                let reason = format!(
                    "{} is not a regular file, so it cannot be read again",
                    path.display()
                );
                return Err(DataplaneError::Flag { flag, reason });
            }
        }
        Ok(())
    }

    /// Describes the proxy that the flags define or name.
    pub(super) async fn load_proxy(&self) -> Result<StartingProxy, DataplaneError> {
        let variables: BTreeMap<String, String> = self.variables.iter().cloned().collect();
        let proxy = match (&self.dataplane_file, &self.dataplane, &self.name) {
            (Some(path), ..) => StartingProxy::parse(
                &read_input_async("--dataplane-file", path).await?,
                &path.display().to_string(),
                &variables,
            )?,
            (None, Some(text), _) => StartingProxy::parse(text, "--dataplane", &variables)?,
            (None, None, name) => self.existing_proxy(name.clone().unwrap_or_default())?,
        };
        match self.proxy_type {
            Some(requested) if requested != proxy.proxy_type => Err(DataplaneError::Flag {
                flag: "--proxy-type",
                reason: format!(
                    "{} does not match the file, which defines a proxy of type {}; remove the flag",
                    requested.as_str(),
                    proxy.proxy_type.as_str()
                ),
            }),
            _ => Ok(proxy),
        }
    }

    /// Describes a proxy whose resource already exists in the zone.
    fn existing_proxy(&self, name: String) -> Result<StartingProxy, DataplaneError> {
        let proxy_type = self.proxy_type.unwrap_or_default();
        let (flag, reason) = match (proxy_type, &self.mesh) {
            (ProxyType::Dataplane, Some(_)) | (ProxyType::Ingress | ProxyType::Egress, None) => {
                return Ok(StartingProxy {
                    proxy_type,
                    mesh: self.mesh.clone().unwrap_or_default(),
                    name,
                    outbound_port: self.redirect_outbound_port,
                    ..StartingProxy::default()
                });
            }
            (ProxyType::Dataplane, None) => ("--mesh", "required with --name for a Dataplane"),
            (ProxyType::Ingress | ProxyType::Egress, Some(_)) => (
                "--mesh",
                "a ZoneIngress or ZoneEgress has no mesh; remove the flag",
            ),
        };
        Err(DataplaneError::Flag {
            flag,
            reason: reason.to_owned(),
        })
    }
}
