//! `torii inspect proxy` shows the configuration of a running gateway.

use serde_json::Value;
use torii_local::kuma::{gateway, route_with_header};
use torii_local::{LocalDeployment, wait_until};

use crate::{DEADLINE, with_mesh_gateway};

const PROXY: &str = "default/gateway-east";
const INSPECT: [&str; 5] = ["inspect", "proxy", PROXY, "-o", "json"];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn inspected_config_matches_offline_translation() {
    let options = with_mesh_gateway();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    deployment
        .apply_and_wait(&route_with_header("x-change", "one"))
        .await
        .unwrap();

    let inspected = deployment.torii_in("east", &INSPECT, "").await.unwrap();
    assert!(inspected.contains("X-Change"), "{inspected}");
    let mut inspected: Value = serde_json::from_str(&inspected).unwrap();
    remove_rate_limit_filters(&mut inspected);
    // Offline, there is no agent that counts the traffic.
    let chain = &mut inspected["listeners"]["edge-gateway:HTTP:8080"]["filterChains"][0];
    let manager = chain["filters"][0]["typedConfig"].as_object_mut().unwrap();
    let logs = manager.remove("accessLog").unwrap();
    assert!(logs.to_string().contains("traffic.pipe"), "{logs}");

    let mut documents = String::new();
    for kind in ["meshes", "dataplanes", "meshgateways", "meshgatewayroutes"] {
        let get = ["get", kind, "-o", "yaml"];
        documents += &deployment.torii_in("east", &get, "").await.unwrap();
    }
    let translate = [
        "translate",
        "-f",
        "-",
        "--proxy",
        PROXY,
        "--zone",
        "east",
        "-o",
        "json",
    ];
    let translated = deployment.torii(&translate, &documents).await.unwrap();
    let translated: Value = serde_json::from_str(&translated).unwrap();
    assert_eq!(inspected, translated);

    let absent = ["inspect", "proxy", "default/unknown"];
    let error = deployment.torii_in("east", &absent, "").await.unwrap_err();
    assert!(error.to_string().contains("default/unknown"), "{error}");
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn global_returns_live_stats_clusters_and_config_dump_without_keys() {
    let deployment = LocalDeployment::start(with_mesh_gateway().nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let now = jiff::Timestamp::now();
    let ca = torii_auth::tls::Ca::generate("test", now).unwrap();
    let issued = ca
        .issue("a", ["a.test"], torii_auth::token::TEN_YEARS, now)
        .unwrap();
    let pem = format!("{}{}", issued.certificate_pem, issued.key_pem);
    let data = base64::Engine::encode(&base64::engine::general_purpose::STANDARD, pem);
    let https = format!(
        "{{type: Secret, mesh: default, name: site, data: {data}}}\n---\n{}    - {{port: 8443, protocol: HTTPS, hostname: a.test, \
         tls: {{mode: TERMINATE, certificates: [{{secret: site}}]}}}}\n",
        gateway()
    );
    deployment.apply(&https).await.unwrap();
    let generate = ["generate", "user-token", "--name", "viewer"];
    let viewer = deployment.torii(&generate, "").await.unwrap();
    let inspect = async |proxy: &str, arguments: &[&str]| {
        let command = [
            "inspect",
            "proxy",
            proxy,
            "--token",
            viewer.trim(),
            "--type",
        ];
        let output = deployment.torii(&[&command, arguments].concat(), "").await;
        output.map_err(|error| error.to_string())
    };

    let dump = wait_until("Envoy has the certificate", DEADLINE, || async {
        let dump = inspect(PROXY, &["config-dump", "-o", "json"]).await?;
        let is_complete = dump.contains("BootstrapConfigDump") && dump.contains("private_key");
        is_complete
            .then_some(dump)
            .ok_or_else(|| "no key".to_owned())
    })
    .await
    .unwrap();
    let key = base64::Engine::encode(&base64::engine::general_purpose::STANDARD, &issued.key_pem);
    assert!(!dump.contains("PRIVATE KEY") && !dump.contains(&key[..120]));
    assert!(dump.contains("EndpointsConfigDump"));

    let filter = ["stats", "--filter", r"^server\.(live|nothing)$"];
    assert_eq!(inspect(PROXY, &filter).await.unwrap(), "server.live: 1\n");
    let stats = inspect(PROXY, &["stats", "-o", "json"]).await.unwrap();
    assert!(serde_json::from_str::<Value>(&stats).unwrap()["stats"].is_array());
    let clusters = inspect(PROXY, &["clusters"]).await.unwrap();
    let (address, port) = deployment.layout().app_address(0);
    assert!(
        clusters.contains(&format!("{address}:{port}::rq_total")),
        "{clusters}"
    );

    let invalid = inspect(PROXY, &["stats", "--filter", "("])
        .await
        .unwrap_err();
    assert!(invalid.contains("400 Bad Request"), "{invalid}");
    let absent = inspect("default/app-east", &["stats"]).await.unwrap_err();
    assert!(absent.contains("is not connected to zone east"), "{absent}");
    deployment.stop().await;
}

/// The client does not need to know the proxy's zone, or which global node that zone is connected
/// to.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn global_forwards_queries_to_proxy_zone() {
    let options = with_mesh_gateway();
    let deployment = LocalDeployment::start(options.nodes(3).zones(&["east", "west"]))
        .await
        .unwrap();
    // `--wait` skips a zone whose status has not reached the node yet.
    deployment.wait_for_proxies().await.unwrap();
    deployment
        .apply_and_wait(&route_with_header("x-change", "one"))
        .await
        .unwrap();
    for node in 0..3 {
        let address = format!("https://{}:5682", deployment.layout().node_address(node));
        for zone in ["east", "west"] {
            let proxy = format!("default/gateway-{zone}");
            let inspect = [
                "inspect",
                "proxy",
                &proxy,
                "-o",
                "json",
                "--address",
                &address,
            ];
            let inspected = deployment.torii(&inspect, "").await.unwrap();
            assert!(inspected.contains("X-Change"), "{inspected}");

            let explain = ["explain", "http://foo.example.com/", "--zone", zone];
            let explain = [&explain[..], &["--address", &address]].concat();
            let explained = deployment.torii(&explain, "").await.unwrap();
            assert!(explained.contains(&proxy), "{explained}");
            assert!(explained.contains("edge-gateway-route"), "{explained}");
        }
    }

    let run = async |arguments: &[&str]| deployment.torii(arguments, "").await;
    let explanation = run(&["explain", "http://foo.example.com/"]).await.unwrap();
    assert!(
        explanation.contains("default/gateway-east"),
        "{explanation}"
    );
    let url = "http://foo.example.com/";
    for (arguments, expected) in [
        (
            &["explain", url, "--gateway", "unknown"][..],
            "gateway not found in zones east, west",
        ),
        (&["explain", url, "--zone", "north"], "zone north not found"),
        (
            &["inspect", "proxy", "default/unknown"],
            "Dataplane default/unknown not found",
        ),
        (
            &["inspect", "proxy", "default/app-east"],
            "Dataplane default/app-east is not connected to zone east",
        ),
    ] {
        let error = run(arguments).await.unwrap_err().to_string();
        assert!(error.contains(expected), "{arguments:?}: {error}");
    }
    deployment.stop().await;
}

/// Removes the ECDS resources and the unused rate limit filters, which `torii translate` omits. It prints
/// the contents of the slots in their filters.
fn remove_rate_limit_filters(config: &mut Value) {
    let extensions = config
        .as_object_mut()
        .unwrap()
        .remove("extensionConfigs")
        .expect("the config should have ECDS resources");
    let http_filters_pointer = "/filterChains/0/filters/0/typedConfig/httpFilters";
    for listener in config["listeners"].as_object_mut().unwrap().values_mut() {
        let filters = listener.pointer_mut(http_filters_pointer).unwrap();
        let filters = filters.as_array_mut().unwrap();
        filters.retain_mut(|filter| {
            let name = filter["name"].as_str().unwrap();
            let extension = extensions.get(name);
            let is_slot = name.starts_with("policies:");
            if let Some(slot) = extension.filter(|_| is_slot) {
                filter.as_object_mut().unwrap().remove("configDiscovery");
                filter["typedConfig"] = slot["typedConfig"].clone();
            }
            extension.is_none() || is_slot
        });
    }
}

/// A Secret with a private key and its certificate.
const SECRET: &str = include_str!("../translate/cases/common/secrets.yaml");

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn inspect_masks_private_keys() {
    let options = with_mesh_gateway();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let listener = "    - port: 8443
      protocol: HTTPS
      tls: {mode: TERMINATE, certificates: [{secret: shop}]}
";
    deployment
        .apply_and_wait(&format!("{SECRET}---\n{}{listener}", gateway()))
        .await
        .unwrap();

    let inspected = deployment.torii_in("east", &INSPECT, "").await.unwrap();
    assert!(!inspected.contains("PRIVATE KEY"), "{inspected}");
    let inspected: Value = serde_json::from_str(&inspected).unwrap();
    let certificate = &inspected["secrets"]["cert.rsa:secret:shop"]["tlsCertificate"];
    assert_eq!(certificate["privateKey"]["inlineString"], "<masked>");
    let chain = certificate["certificateChain"]["inlineString"].to_string();
    assert!(chain.contains("BEGIN CERTIFICATE"), "{chain}");
    assert!(inspected["listeners"]["edge-gateway:HTTPS:8443"].is_object());
    deployment.stop().await;
}
