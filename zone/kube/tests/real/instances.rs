//! The MeshGatewayInstance controller.

use crate::fixture::{Fixture, KUBE, condition, gateway};

fn instance(name: &str, service_type: &str) -> String {
    format!(
        "---
apiVersion: kuma.io/v1alpha1
kind: MeshGatewayInstance
metadata: {{ name: {name}, namespace: default }}
spec: {{ replicas: 1, serviceType: {service_type}, tags: {{ kuma.io/service: edge }} }}
"
    )
}

#[test]
#[ignore = "needs Kubernetes"]
fn instance_objects_are_created_restored_and_cleaned_up() {
    let mut fixture = Fixture::running(1);
    fixture.start_controller_manager();
    fixture.apply(&instance("edge", "LoadBalancer"));
    let reason = |name: &str| condition(&format!("mgi {name}"), "Ready", "reason");
    fixture.wait_for_output(&reason("edge"), "NoGatewayMatched");
    fixture.wait_for_events("edge", &["Warning NoGatewayMatched"]);
    fixture.apply(&gateway("edge", 8080, ""));

    // The controller manager creates a pod, so the Deployment is valid.
    let pods = || fixture.kubectl("get pods -l app=edge -o name", "");
    fixture.wait_for(pods, |stdout| stdout.lines().count() == 1);
    fixture.wait_for_output(&reason("edge"), "DeploymentNotAvailable");
    let port = "get service edge -o jsonpath={.spec.type}:{.spec.ports[*].port}";
    fixture.wait_for_output(port, "LoadBalancer:8080");

    // Another writer changes the port number but keeps the port's name.
    fixture.run(r#"patch service edge --type=json -p [{"op":"replace","path":"/spec/ports/0/port","value":99}]"#);
    fixture.wait_for_output(port, "LoadBalancer:8080");
    fixture.run("delete service edge");
    fixture.wait_for_output(port, "LoadBalancer:8080");

    // A deleted token Secret is recreated when new pods need it.
    fixture.run("delete secret edge-torii-proxy");
    fixture.run("rollout restart deployment edge");
    let token = || fixture.kubectl("get secret edge-torii-proxy -o jsonpath={.data.token}", "");
    fixture.wait_for(token, |token| !token.is_empty());

    // A Service with the instance's name already exists and has another owner.
    fixture.run("create service clusterip taken --tcp=1");
    fixture.apply(&instance("taken", "ClusterIP"));
    fixture.wait_for_output(&reason("taken"), "NameConflict");
    let shared = condition("mgi edge", "GatewayShared", "status");
    fixture.wait_for_output(&shared, "True");
    fixture.run("delete mgi taken");
    fixture.wait_for_output(&shared, "");

    // The namespace selects the mesh.
    fixture.run("label namespace default kuma.io/mesh=other");
    fixture.wait_for_output(&reason("edge"), "NoGatewayMatched");
    fixture.run("label namespace default kuma.io/mesh-");
    fixture.wait_for_output(&reason("edge"), "DeploymentNotAvailable");

    // This returns only if the controller does not recreate the owned objects.
    fixture.run("delete mgi edge --cascade=foreground --timeout=120s");
    let objects = || fixture.kubectl("get deployments,services,pods -o name", "");
    fixture.wait_for(objects, |stdout| !stdout.contains("edge"));
}

#[test]
#[ignore = "needs Kubernetes"]
fn instances_cause_no_requests_at_rest_and_change_one_by_one() {
    const INSTANCES: usize = 100;
    let fixture = Fixture::running(2);
    fixture.apply(&gateway("edge", 8080, ""));
    let instances = (0..INSTANCES).map(|number| instance(&format!("i-{number}"), "ClusterIP"));
    fixture
        .kubectl("create -f -", &instances.collect::<String>())
        .unwrap();
    let deployments = || fixture.kubectl("get deployments -o name", "");
    fixture.wait_for(deployments, |names| names.lines().count() == INSTANCES);

    let metric = |name, labels| fixture.metric(KUBE, name, labels);
    let reconciles = || metric("reconciles_total", "instances").unwrap();
    // The Lease is renewed with `replace`. Watches resume and `get` checks the webhook
    // configurations once a minute.
    let requests = || {
        let routine = [r#""replace""#, r#""watch""#, r#""get""#];
        let text = fixture.diagnostics(KUBE, "/metrics").unwrap();
        let prefix = "torii_kube_api_requests_total";
        let series = text.lines().filter(|line| {
            line.starts_with(prefix) && !routine.iter().any(|verb| line.contains(verb))
        });
        series
            .map(str::to_owned)
            .collect::<std::collections::BTreeSet<_>>()
    };
    let is_at_rest_until_next_renewals = || {
        let before = (reconciles(), requests());
        let renewals = || metric("api_requests_total", "replace");
        let first = renewals()?;
        fixture.wait_for(renewals, |count| *count >= first + 2.0);
        Ok(before == (reconciles(), requests()))
    };
    fixture.wait_for(is_at_rest_until_next_renewals, |at_rest| *at_rest);
    assert_eq!(metric("queue_depth", ""), Ok(0.0));
    assert_eq!(metric("reconciles_total", "error"), Ok(0.0));

    let before = reconciles();
    fixture.run("scale mgi i-7 --replicas=3");
    fixture.wait_for_output("get mgi i-7 -o jsonpath={.status.serving}", "0/3");
    let caused = reconciles() - before;
    assert!(caused < 10.0, "{caused} reconciles");
}
