//! `torii-kube failover` with a real zone control plane.

use std::fs::{self, File};
use std::time::SystemTime;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::fixture::Fixture;
use crate::gateway_api::fixture::{gateway, route, service};

/// Two pods, and a Lease that `pod-1` released without removing its label.
const OBJECTS: &str = "
apiVersion: v1
kind: Pod
metadata: { name: pod-0, namespace: torii-system, labels: { app: torii } }
spec: { containers: [{ name: zone, image: torii }] }
---
apiVersion: v1
kind: Pod
metadata: { name: pod-1, namespace: torii-system, labels: { app: torii, torii.io/active: 'yes' } }
spec: { containers: [{ name: zone, image: torii }] }
---
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata: { name: torii-zone, namespace: torii-system }
spec: { holderIdentity: '', acquireTime: '2026-01-01T00:00:00.000000Z', renewTime: '2026-01-08T00:00:00.000000Z' }
";
const ACTIVE_PODS: &str = "get pods -n torii-system -l torii.io/active=yes -o name";
const SECRET: &str = "secret torii-zone -n torii-system";

#[test]
#[ignore = "needs Kubernetes"]
fn leader_saves_zone_identity_and_standby_takes_over() {
    let mut fixture = Fixture::new(9);
    fixture.apply(OBJECTS);
    fs::create_dir(fixture.path("pod-0")).unwrap();
    let snapshot = File::create(fixture.path("pod-0/standby.backup")).unwrap();
    snapshot.set_modified(SystemTime::UNIX_EPOCH).unwrap();
    fixture.start_failover(0);
    fixture.wait_for_output(ACTIVE_PODS, "pod/pod-0\n");
    assert!(fixture.log("pod-0").contains("discarding standby snapshot"));

    let file = |name: &str| fs::read(fixture.path(name)).map_err(|error| error.to_string());
    let wait_until_saved = || {
        let get = format!(r"get {SECRET} -o jsonpath={{.data.own\.backup}}");
        let both = || {
            Ok((
                fixture.kubectl(&get, "")?,
                BASE64.encode(file("pod-0/own.backup")?),
            ))
        };
        fixture.wait_for(both, |(saved, local)| saved == local).0
    };
    let first = wait_until_saved();
    // A new signing key changes the zone's own Secrets.
    fs::create_dir(fixture.path(".local/share/torii/zone-east")).unwrap();
    let context = fixture.path(".local/share/torii/zone-east/context.yaml");
    fs::copy(fixture.path("pod-0/lead.yaml"), context).unwrap();
    fixture
        .zone("tokens rotate dataplane --mesh default", "")
        .unwrap();
    fixture.wait_for(|| Ok(wait_until_saved()), |saved| *saved != first);
    // The Secret is deleted, emptied, and replaced with an old copy.
    fixture.run(&format!("delete {SECRET} --wait=false"));
    wait_until_saved();
    fixture.run(&format!(r#"patch {SECRET} -p {{"data":null}}"#));
    wait_until_saved();
    fixture.run(&format!(
        r#"patch {SECRET} -p {{"data":{{"own.backup":"{first}"}}}}"#
    ));
    wait_until_saved();

    fixture.start_failover(1);
    let read = |fixture: &Fixture, name: &str| {
        fs::read(fixture.path(name)).map_err(|error| error.to_string())
    };
    fixture.wait_for(|| read(&fixture, "pod-1/standby.backup"), |_| true);
    assert_eq!(fixture.run(ACTIVE_PODS), "pod/pod-0\n");
    fixture.stop("pod-0");
    fixture.wait_for_output(ACTIVE_PODS, "pod/pod-1\n");
    assert_eq!(
        read(&fixture, "pod-1/ca.crt").unwrap(),
        read(&fixture, "pod-0/ca.crt").unwrap()
    );
    assert!(!fixture.log("pod-1").contains("failed to delete Dataplanes"));
}

/// `torii-kube run` is not started, so only the supervisor can have written the objects.
#[test]
#[ignore = "needs Kubernetes"]
fn new_leader_has_gateway_api_objects_before_proxies_reach_it() {
    let mut fixture = Fixture::new(46);
    fixture.install_gateway_api("v1.6.3");
    fixture.apply(OBJECTS);
    fixture.apply(
        "{ apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, metadata: { name: torii },
           spec: { controllerName: torii.io/gateway-controller } }",
    );
    fixture.apply(&gateway("edge", "torii", ""));
    let add_route = |fixture: &Fixture, id| fixture.apply(&(service(id, 1) + &route(id, "edge")));
    add_route(&fixture, "default/first");
    fixture.start_failover(0);
    fixture.wait_for_output(ACTIVE_PODS, "pod/pod-0\n");
    fixture.start_failover(1);

    add_route(&fixture, "default/second");
    fixture.stop("pod-0");
    fixture.wait_for_output(ACTIVE_PODS, "pod/pod-1\n");
    fs::create_dir(fixture.path(".local/share/torii/zone-east")).unwrap();
    let context = fixture.path(".local/share/torii/zone-east/context.yaml");
    fs::copy(fixture.path("pod-1/lead.yaml"), context).unwrap();
    for resource in [
        "gateway edge.default",
        "httproute first.default",
        "httproute second.default",
        "backendservice second.default",
    ] {
        fixture.zone(&format!("get {resource}"), "").unwrap();
    }
}
