//! Looking again: what was opened with a token, and has no end of its own, ends when the token is revoked.

use http::Method;
use http_body_util::BodyExt as _;
use tokio::task::JoinHandle;
use torii_local::Playground;

use super::Ports;
use super::callers::{PROXY, ZONE};
use super::places::{ADS, LOADS, PROBES, Place, Transport};
use super::questions::hello;
use torii_system_tests::support::{DEADLINE, without_envoy};
use torii_system_tests::visitor::{Port, message, unfinished, whole};

/// Holders of the tokens that are revoked: a user, a zone that does not run, and the demo's application.
const USER: &str = "leaver";
const LEAVING: &str = "west";

/// An answer that goes on.
struct Endless {
    what: String,
    /// Gives gRPC's status when it ends.
    end: JoinHandle<Option<String>>,
}

/// Opens it. `first` is what is said first to a gRPC method; nothing, where the other end begins.
async fn open(port: &Port, path: &str, token: &str, first: Option<Vec<u8>>) -> Endless {
    let visit = port.enter().await.unwrap();
    let token = token.trim();
    let request = match first {
        None => {
            let request = visit.request(&Method::GET, path);
            let request = request.header("authorization", format!("Bearer {token}"));
            request.body(whole("")).unwrap()
        }
        Some(first) => {
            let request = visit.call(path).header("client-id", LEAVING);
            let request = request.header("authorization", token);
            let said = (!first.is_empty()).then(|| message(&first, first.len()));
            request.body(unfinished(said.unwrap_or_default())).unwrap()
        }
    };
    let answer = tokio::time::timeout(DEADLINE, visit.send(request)).await;
    let answer = answer.unwrap().unwrap();
    assert_eq!(answer.status(), 200, "{path}: {answer:?}");
    let status = answer.headers().get("grpc-status");
    assert_eq!(status, None, "{path}: {answer:?}");
    Endless {
        what: path.to_owned(),
        end: tokio::spawn(async move {
            let ended = answer.into_body().collect().await;
            drop(visit);
            let trailers = ended.ok()?.trailers().cloned()?;
            let status = trailers.get("grpc-status")?.to_str().ok()?;
            Some(status.to_owned())
        }),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_has_no_end_of_its_own_ends_with_its_token() {
    let options = without_envoy().nodes(1).zones(&[ZONE]);
    let site = Playground::start(options).await.unwrap();
    let ports = Ports::of(&site);
    let user = [
        "generate",
        "user-token",
        "--name",
        USER,
        "--valid-for",
        "1h",
    ];
    let of_global = site.torii(&user, "").await.unwrap();
    let of_zone = site.torii_in(ZONE, &user, "").await.unwrap();
    let zone = ["generate", "zone-token", "--zone", LEAVING];
    let zone = site.torii(&zone, "").await.unwrap();
    let proxy = ["generate", "dataplane-token", "--name", PROXY];
    let proxy = site.torii(&proxy, "").await.unwrap();

    let mut all = Vec::new();
    for (place, path, token) in [
        (Place::Global(Transport::Secure), "/torii/watch", &of_global),
        (
            Place::Global(Transport::Secure),
            "/torii/receipts/1000000?timeout=10m",
            &of_global,
        ),
        (Place::Zone(Transport::Secure), "/torii/watch", &of_zone),
    ] {
        all.push(open(&ports.at(place), path, token, None).await);
    }
    for (service, method) in [
        (ADS, "DeltaAggregatedResources"),
        (ADS, "StreamAggregatedResources"),
        (LOADS, "StreamLoadStats"),
        (PROBES, "StreamHealthCheck"),
    ] {
        let path = format!("/{service}/{method}");
        let first = hello(&path, PROXY);
        all.push(open(&ports.at(Place::Proxies), &path, &proxy, Some(first)).await);
    }
    for method in [
        "kuma.mesh.v1alpha1.KDSSyncService/GlobalToZoneSync",
        "kuma.mesh.v1alpha1.KDSSyncService/ZoneToGlobalSync",
        "torii.status.v1.ZoneStatus/Report",
        "torii.status.v1.ZoneStatus/Answers",
    ] {
        let path = format!("/{method}");
        all.push(open(&ports.at(Place::Kds), &path, &zone, Some(Vec::new())).await);
    }

    let over = all.iter().filter(|one| one.end.is_finished());
    let over: Vec<_> = over.map(|one| &one.what).collect();
    assert!(over.is_empty(), "ended by themselves: {over:?}");
    for name in [LEAVING, USER, PROXY] {
        let revoke = ["tokens", "revoke", "--name", name];
        site.torii(&revoke, "").await.unwrap();
    }
    let revoke = ["tokens", "revoke", "--name", USER];
    site.torii_in(ZONE, &revoke, "").await.unwrap();
    for Endless { what, end } in all {
        let ended = tokio::time::timeout(DEADLINE, end).await;
        assert!(ended.is_ok(), "{what} goes on");
        let status = ended.unwrap().unwrap();
        // Those of REST say nothing at their end.
        let expected = (!what.starts_with("/torii/")).then_some("16");
        assert_eq!(status.as_deref(), expected, "{what}");
    }
    site.stop().await;
}
