//! Generated MeshServices and their hostnames, with a transparent sidecar.

use serde_json::{Value, json};

use crate::sidecar_host::{SidecarHost, VAULT, ZONE, on_host, shell, wait_for_response};
use crate::transparent_proxy::curl;

pub(crate) async fn set_services_mode(host: &SidecarHost, mode: &str) {
    let mesh = format!(
        "{{type: Mesh, name: default, meshServices: {{mode: {mode}}}, mtls: {{enabledBackend: ca, backends: [{{name: ca, type: builtin}}]}}}}"
    );
    host.deployment.apply(&mesh).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, root, nftables, IPv6, curl"]
async fn hostnames_follow_mode_and_generators() {
    on_host("service_hostnames::hostnames_follow_mode_and_generators", async |host| {
        const TAGGED: &str = "http://vault.mesh/";
        const GENERATED: [&str; 3] = [
            "http://vault.svc.mesh.local:7001/",
            "http://vault.east.internal:7001/",
            "http://safe.mzsvc.mesh.local:7001/",
        ];
        shell("$TORII install transparent-proxy --user daemon");
        host.start_torii_agent("vault", VAULT).await;
        set_services_mode(host, "Everywhere").await;
        let resources = "\
{type: HostnameGenerator, name: internal, spec: {selector: {meshService: {}}, template: '{{ .DisplayName }}.{{ .Zone }}.internal'}}
---
{type: MeshMultiZoneService, mesh: default, name: safe,
  spec: {selector: {meshService: {matchLabels: {kuma.io/display-name: vault}}}, ports: [{port: 7001, appProtocol: http}]}}";
        host.deployment.apply(resources).await.unwrap();
        wait_for_response(curl, &[&GENERATED[..], &[TAGGED]].concat(), "secret").await;

        let context = host.deployment.layout().zone_context(ZONE);
        let service = shell(&format!("TORII_CONFIG={context:?} $TORII get meshservice vault -o json"));
        let service: Value = serde_json::from_str(&service).unwrap();
        let status = &service["status"];
        assert_eq!(status["addresses"][1]["hostname"], "vault.svc.mesh.local", "{service}");
        assert_eq!(status["dataplaneProxies"], json!({ "healthy": 1, "total": 1 }));
        let by_vip = format!("http://{}:7001/", status["vips"][0]["ip"].as_str().unwrap());
        wait_for_response(curl, &[&by_vip], "secret").await;

        set_services_mode(host, "Exclusive").await;
        wait_for_response(curl, &[TAGGED], "esolv").await;
        wait_for_response(curl, &GENERATED, "secret").await;

        // The tag's hostname has only port 80.
        set_services_mode(host, "Everywhere").await;
        wait_for_response(curl, &[TAGGED], "secret").await;
        let generator = "{type: HostnameGenerator, name: old, spec: {selector: {meshService: {}}, template: '{{ .Name }}.mesh'}}";
        host.deployment.apply(generator).await.unwrap();
        wait_for_response(curl, &["http://vault.mesh:7001/"], "secret").await;
    })
    .await;
}
