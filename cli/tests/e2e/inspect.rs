//! `torii inspect proxy`: the configuration of a running gateway.

use serde_json::Value;
use torii_local::{Playground, gateway, route_with_header};

use crate::with_envoy;

const PROXY: &str = "default/gateway-east";
const INSPECT: [&str; 6] = ["inspect", "proxy", PROXY, "--config", "-o", "json"];

#[tokio::test(flavor = "multi_thread")]
async fn a_running_gateway_has_what_is_translated_from_its_resources() {
    let Some(options) = with_envoy() else { return };
    let site = Playground::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    site.apply_and_wait(&route_with_header("x-change", "one"))
        .await
        .unwrap();

    let inspected = site.torii_in("east", &INSPECT, "").await.unwrap();
    assert!(inspected.contains("X-Change"), "{inspected}");
    let mut inspected: Value = serde_json::from_str(&inspected).unwrap();
    without_counters(&mut inspected);

    let mut documents = String::new();
    for kind in ["meshes", "dataplanes", "meshgateways", "meshgatewayroutes"] {
        let get = ["get", kind, "-o", "yaml"];
        documents += &site.torii_in("east", &get, "").await.unwrap();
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
    let translated = site.torii(&translate, &documents).await.unwrap();
    let translated: Value = serde_json::from_str(&translated).unwrap();
    assert_eq!(inspected, translated);

    let absent = ["inspect", "proxy", "default/nobody", "--config"];
    let error = site.torii_in("east", &absent, "").await.unwrap_err();
    assert!(error.to_string().contains("default/nobody"), "{error}");
    site.stop().await;
}

/// The caller at the global need not know which zone a proxy is in, nor which node that zone is connected to.
#[tokio::test(flavor = "multi_thread")]
async fn the_global_passes_questions_on_to_the_zone_that_knows() {
    let Some(options) = with_envoy() else { return };
    let site = Playground::start(options.nodes(3).zones(&["east", "west"]))
        .await
        .unwrap();
    site.apply_and_wait(&route_with_header("x-change", "one"))
        .await
        .unwrap();
    for node in 0..3 {
        let address = format!("https://{}:5682", site.layout().node_address(node));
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
            let inspected = site.torii(&inspect, "").await.unwrap();
            assert!(inspected.contains("X-Change"), "{inspected}");

            let explain = ["explain", "http://foo.example.com/", "--zone", zone];
            let explain = [&explain[..], &["--address", &address]].concat();
            let explained = site.torii(&explain, "").await.unwrap();
            assert!(explained.contains(&proxy), "{explained}");
            assert!(explained.contains("edge-gateway-route"), "{explained}");
        }
    }

    let asked = async |arguments: &[&str]| site.torii(arguments, "").await;
    let any = asked(&["explain", "http://foo.example.com/"])
        .await
        .unwrap();
    assert!(any.contains("default/gateway-east"), "{any}");
    let url = "http://foo.example.com/";
    for (arguments, told) in [
        (
            &["explain", url, "--gateway", "nobody"][..],
            "none of the zones east, west",
        ),
        (
            &["explain", url, "--zone", "north"],
            "there is no zone north",
        ),
        (
            &["inspect", "proxy", "default/nobody"],
            "there is no Dataplane default/nobody",
        ),
        (
            &["inspect", "proxy", "default/app-east"],
            "no Envoy of Dataplane default/app-east",
        ),
    ] {
        let error = asked(arguments).await.unwrap_err().to_string();
        assert!(error.contains(told), "{arguments:?}: {error}");
    }
    site.stop().await;
}

/// Takes away the filters that count for RateLimits, of which there are none: `translate` has the form without them.
fn without_counters(config: &mut Value) {
    let counters = config.as_object_mut().unwrap().remove("extensionConfigs");
    let counters = counters.expect("filters with configurations of their own");
    let manager = "/filterChains/0/filters/0/typedConfig/httpFilters";
    for listener in config["listeners"].as_object_mut().unwrap().values_mut() {
        let filters = listener.pointer_mut(manager).unwrap();
        let filters = filters.as_array_mut().unwrap();
        let before = filters.len();
        filters.retain(|filter| counters.get(filter["name"].as_str().unwrap()).is_none());
        let counting = counters.as_object().unwrap().len();
        assert_eq!(before - filters.len(), counting);
    }
}

/// A Secret with a key and its certificate.
const SECRET: &str = include_str!("../translate/cases/common/secrets.yaml");

#[tokio::test(flavor = "multi_thread")]
async fn private_keys_of_a_running_gateway_are_never_shown() {
    let Some(options) = with_envoy() else { return };
    let site = Playground::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let listener = "    - port: 8443
      protocol: HTTPS
      tls: {mode: TERMINATE, certificates: [{secret: shop}]}
";
    site.apply_and_wait(&format!("{SECRET}---\n{}{listener}", gateway()))
        .await
        .unwrap();

    let inspected = site.torii_in("east", &INSPECT, "").await.unwrap();
    assert!(!inspected.contains("PRIVATE KEY"), "{inspected}");
    let inspected: Value = serde_json::from_str(&inspected).unwrap();
    let certificate = &inspected["secrets"]["cert.rsa:secret:shop"]["tlsCertificate"];
    assert_eq!(certificate["privateKey"]["inlineString"], "<masked>");
    let chain = certificate["certificateChain"]["inlineString"].to_string();
    assert!(chain.contains("BEGIN CERTIFICATE"), "{chain}");
    assert!(inspected["listeners"]["edge-gateway:HTTPS:8443"].is_object());
    site.stop().await;
}
