//! Adds proxies to a running deployment.

use std::path::Path;

use super::layout::path_arg;
use super::start::{add_flag, to_args, write_private_file};
use super::{Layout, LocalDeployment, LocalError, Server};

/// Returns the `torii dp run` arguments for the resource in `<name>.yaml` and the token in
/// `<name>.token`.
pub(super) fn arguments(layout: &Layout, zone: usize, name: &str, envoy: &Path) -> Vec<String> {
    let mut arguments = to_args(["dp", "run", "--dns-enabled=false", "--concurrency", "1"]);
    let ca = layout.zones.get(zone).map(|name| layout.zone_ca(name));
    let address = format!("https://{}:5678", layout.zone_address(zone));
    add_flag(&mut arguments, "--cp-address", address);
    let ca = ca.as_deref().map(path_arg).unwrap_or_default();
    add_flag(&mut arguments, "--ca-cert-file", ca);
    let file = layout.file(&format!("{name}.yaml"));
    add_flag(&mut arguments, "--dataplane-file", path_arg(&file));
    let token = layout.file(&format!("{name}.token"));
    add_flag(&mut arguments, "--dataplane-token-file", path_arg(&token));
    add_flag(&mut arguments, "--envoy", path_arg(envoy));
    // A killed gateway leaves its bootstrap behind, so keep it with the deployment's other files.
    let work_dir = layout.data_dir(name);
    add_flag(&mut arguments, "--work-dir", path_arg(&work_dir));
    arguments
}

/// Keeps the proxy's state with its other files. An older binary would reject the flag for this.
pub(super) fn with_state_dir(server: Server, layout: &Layout) -> Server {
    server.set_variable(
        "TORII_DP_STATE_DIR",
        Some(&path_arg(&layout.data_dir(server.name()))),
    );
    server
}

impl LocalDeployment {
    /// Starts an additional proxy in a zone from its resource document. The proxy runs until the
    /// returned server is dropped.
    ///
    /// # Errors
    /// Fails if the zone does not exist, there is no Envoy binary, or the document is not a proxy.
    pub async fn proxy(
        &self,
        zone: &str,
        name: &str,
        document: &str,
    ) -> Result<Server, LocalError> {
        let server = self.stopped_proxy(zone, name, document).await?;
        server.start().await?;
        Ok(server)
    }

    /// Like [`proxy`](Self::proxy), but does not start the proxy, so that its flags can be changed.
    ///
    /// # Errors
    /// See [`proxy`](Self::proxy).
    pub async fn stopped_proxy(
        &self,
        zone: &str,
        name: &str,
        document: &str,
    ) -> Result<Server, LocalError> {
        let index = self.zone(zone)?.index;
        let missing = || LocalError::Unexpected("the deployment has no Envoy binary".to_owned());
        let envoy = self.envoy.as_deref().ok_or_else(missing)?;
        // The global control plane must issue the token, because a zone cannot place another mesh
        // in itself.
        let scopes = [
            ("type: ZoneIngress", "ingress"),
            ("type: ZoneEgress", "egress"),
        ];
        let token = match scopes.iter().find(|(kind, _)| document.contains(kind)) {
            Some((_, scope)) => {
                let arguments = ["generate", "zone-token", "--scope", scope, "--zone", zone];
                self.torii(&arguments, "").await?
            }
            None => {
                let arguments = ["generate", "dataplane-token", "--dataplane-file", "-"];
                self.torii(&arguments, document).await?
            }
        };
        write_private_file(&self.layout.file(&format!("{name}.token")), &token)?;
        write_private_file(&self.layout.file(&format!("{name}.yaml")), document)?;
        let server = Server::new(
            name,
            self.launcher.clone(),
            &self.binary,
            arguments(&self.layout, index, name, envoy),
            self.layout.log(name),
            self.layout.global_context(),
        );
        Ok(with_state_dir(server, &self.layout))
    }
}
