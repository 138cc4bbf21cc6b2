//! A listener's certificate that is renewed ahead of its start.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use tokio::process::Command;
use torii_local::{LocalDeployment, wait_until};

use crate::{DEADLINE, with_mesh_gateway};

const GATEWAYS: &str = "\
type: MeshGateway
mesh: default
name: edge-gateway
selectors: [{match: {kuma.io/service: edge-gateway}}]
conf: {listeners: [{port: 8443, protocol: HTTPS, tls: {mode: TERMINATE, certificates: [{secret: site}]}}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge, namespace: shop}
spec:
  gatewayClassName: torii-global
  listeners: [{name: https, port: 9443, protocol: HTTPS, tls: {certificateRefs: [{name: site}]}}]
";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, curl"]
async fn certificate_is_served_once_it_is_valid() {
    let options = with_mesh_gateway().nodes(1).zones(&["east"]);
    let deployment = LocalDeployment::start(options).await.unwrap();
    let address = deployment.layout().zone_address(0);
    let file = deployment.layout().file("site.crt");
    // Returns both kinds of Secret, with a certificate that is valid after this many seconds.
    let secrets = |offset: i64| {
        let start = jiff::Timestamp::now().as_second() + offset;
        let mut params = rcgen::CertificateParams::new([address.to_string()]).unwrap();
        params.not_before =
            rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(start.unsigned_abs());
        let key = rcgen::KeyPair::generate().unwrap();
        let certificate = params.self_signed(&key).unwrap().pem();
        let key = key.serialize_pem();
        std::fs::write(&file, &certificate).unwrap();
        let tls = json!({
            "apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls",
            "metadata": { "name": "site", "namespace": "shop" },
            "stringData": { "tls.crt": certificate, "tls.key": key },
        });
        let data = STANDARD.encode(certificate + &key);
        format!("{{type: Secret, mesh: default, name: site, data: {data}}}\n---\n{tls}\n")
    };
    let wait_until_served = async || {
        for port in [8443, 9443] {
            let url = format!("https://{address}:{port}/");
            wait_until(&url, DEADLINE, || async {
                let mut curl = Command::new("curl");
                curl.args(["-sS", "--noproxy", "*", &url, "--cacert"]);
                let output = curl.arg(&file).output().await.unwrap();
                output
                    .status
                    .success()
                    .then_some(())
                    .ok_or_else(|| String::from_utf8_lossy(&output.stderr).into_owned())
            })
            .await
            .unwrap();
        }
    };
    deployment
        .apply(&format!("{}---\n{GATEWAYS}", secrets(-60)))
        .await
        .unwrap();
    let dataplane = format!(
        "{{type: Dataplane, mesh: default, name: edge, networking: {{address: {address}, \
         gateway: {{type: BUILTIN, tags: {{torii.io/gateway: shop/edge, kuma.io/service: edge_shop_gateway}}}}}}}}"
    );
    let proxy = deployment.proxy("east", "edge", &dataplane).await.unwrap();
    wait_until_served().await;
    deployment.apply(&secrets(5)).await.unwrap();
    wait_until_served().await;
    proxy.stop().await;
    deployment.stop().await;
}
