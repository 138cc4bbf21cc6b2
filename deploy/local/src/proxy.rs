//! More proxies on a site that stands.

use std::path::Path;

use torii_runtime::process::Launcher;

use super::layout::text;
use super::start::{add, words, write};
use super::{Layout, Playground, PlaygroundError, Server};

/// `torii dp run` for the Dataplane, ZoneIngress or ZoneEgress in the file of this name, which has its token beside it.
pub(super) fn arguments(layout: &Layout, zone: usize, name: &str, envoy: &Path) -> Vec<String> {
    let mut arguments = words(["dp", "run", "--dns-enabled=false", "--concurrency", "1"]);
    let ca = layout.zones.get(zone).map(|name| layout.zone_ca(name));
    let address = format!("https://{}:5678", layout.zone_address(zone));
    add(&mut arguments, "--cp-address", address);
    let ca = ca.as_deref().map(text).unwrap_or_default();
    add(&mut arguments, "--ca-cert-file", ca);
    let file = layout.file(&format!("{name}.yaml"));
    add(&mut arguments, "--dataplane-file", text(&file));
    let token = layout.file(&format!("{name}.token"));
    add(&mut arguments, "--dataplane-token-file", text(&token));
    add(&mut arguments, "--envoy", text(envoy));
    // A gateway that is killed leaves its bootstrap file: where the site's other files are.
    let folder = layout.data_dir(name);
    add(&mut arguments, "--work-dir", text(&folder));
    arguments
}

impl Playground {
    /// Starts one more proxy in a zone, from its document. It runs for as long as it is kept.
    ///
    /// # Errors
    /// When the site has no such zone or no Envoy, or the document is none of a proxy.
    pub async fn proxy(
        &self,
        zone: &str,
        name: &str,
        document: &str,
    ) -> Result<Server, PlaygroundError> {
        let index = self.zone(zone)?.index;
        let missing = || PlaygroundError::Broken("the site has no Envoy".to_owned());
        let envoy = self.envoy.as_deref().ok_or_else(missing)?;
        // The global's word: a zone alone cannot bring another mesh to itself.
        let of_zone = document.contains("type: ZoneIngress");
        let asked: &[&str] = match of_zone {
            true => &[
                "generate",
                "zone-token",
                "--scope",
                "ingress",
                "--zone",
                zone,
            ],
            false => &["generate", "dataplane-token", "--dataplane-file", "-"],
        };
        let token = self
            .torii(asked, if of_zone { "" } else { document })
            .await?;
        write(&self.layout.file(&format!("{name}.token")), &token)?;
        write(&self.layout.file(&format!("{name}.yaml")), document)?;
        let server = Server::new(
            name,
            Launcher::through(&self.binary),
            &self.binary,
            arguments(&self.layout, index, name, envoy),
            self.layout.log(name),
            self.layout.global_context(),
        );
        server.start().await?;
        Ok(server)
    }
}
