//! What `torii run` does with bad input. `make test-hosts` follows its guide.

use std::fs;

use super::SimulatedHosts;

/// Prints the status and body of a request to the gateway on `$1`, for the path `$2`.
const GET: &str = "get() { curl -sk -m 20 -w ' %{http_code}\\n' --resolve shop.example.com:443:$1 https://shop.example.com$2 | tr -d '\\n'; }";

/// Starts the application, and gives the first host the certificates `shop` and `other`.
async fn prepare(test: &str) -> Option<SimulatedHosts> {
    let hosts = SimulatedHosts::create(&format!("one_command::{test}")).await?;
    for name in ["shop", "other"] {
        let pair = rcgen::generate_simple_self_signed(["shop.example.com".to_owned()]).unwrap();
        let path = format!("/run/hosts/global-a/home/{name}");
        fs::write(format!("{path}.crt"), pair.cert.pem()).unwrap();
        fs::write(format!("{path}.key"), pair.signing_key.serialize_pem()).unwrap();
    }
    let app = "torii demo-app --address 10.9.0.1:3000 --message hello > /dev/null 2>&1 &";
    hosts.run("workstation", app).await;
    Some(hosts)
}

async fn wait_for_response(hosts: &SimulatedHosts, address: &str, path: &str, expected: &str) {
    let wait = format!("{GET}; until get {address} {path} | grep '{expected}'; do sleep 0.2; done");
    hosts.run("workstation", &wait).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, root, nftables, curl"]
async fn bad_input_gives_one_message_and_changes_nothing() {
    let Some(hosts) = prepare("bad_input_gives_one_message_and_changes_nothing").await else {
        return;
    };
    let refuses = async |host: &str, command: &str, expected: &str| {
        let script =
            format!("if {command} --data-dir /tmp/data 2>&1; then exit 1; fi; test ! -e /tmp/data");
        let output = hosts.run(host, &script).await;
        let errors = output.lines().filter(|line| line.starts_with("error:"));
        assert!(
            errors.count() == 1 && output.contains(expected),
            "{command}: {output}"
        );
    };
    let site = "torii run --from shop.example.com --to 10.9.0.1:3000";
    for (command, expected) in [
        (
            format!("{site} --cert shop.crt --key other.key"),
            "--key must be",
        ),
        (format!("{site} --envoy /absent"), "Envoy not found"),
        (
            format!("{site} --gateway-address 10.0.0.99"),
            "Correct --gateway-address",
        ),
        (format!("{site} --address 10.0.0.99"), "Correct --address"),
        (format!("sudo -H -u torii {site}"), "needs privileges"),
        (
            "torii run --invitation torii-invitation-abc".to_owned(),
            "incomplete",
        ),
    ] {
        refuses("global-a", &command, expected).await;
    }
    let failed = format!(
        "TORII_GLOBAL_BACKUP_DIR=/tmp {site} --data-dir /tmp/data || test ! -e /tmp/data/host.json"
    );
    hosts.run("global-a", &failed).await;
    let in_use = format!("{site} --http-port 3000");
    refuses("workstation", &in_use, "0.0.0.0:3000: the port is in use").await;

    let start = format!(
        "mkdir files; {site} --cert shop.crt --key shop.key --print > files/edge.yaml
        torii create secret tls edge-tls --cert shop.crt --key shop.key --dry-run -o yaml > files/tls.yaml
        TORII_ZONE_DATAPLANE_PORT=15678 TORII_ZONE_API_PORT=15692 torii run -f files --address 10.0.0.11 > ../logs/run.log 2>&1 &"
    );
    hosts.run("global-a", &start).await;
    wait_for_response(&hosts, "10.0.0.11", "/", "hello 200").await;
    // The valid half of a change must not be applied either.
    let edit = "mkdir files/new; printf 'type: Mesh\\nname: a\\nmtsl: {}\\n' > files/new/bad.yaml
        until grep 'bad.yaml, line 3' ../logs/run.log; do sleep 0.1; done
        sed -i 's/port: 3000/port: 3001/' files/edge.yaml
        until [ $(grep -c 'bad.yaml, line 3' ../logs/run.log) -gt 1 ]; do sleep 0.1; done";
    hosts.run("global-a", edit).await;
    wait_for_response(&hosts, "10.0.0.11", "/", "hello 200").await;
    let refused = "if torii status --check > status; then exit 1; fi; grep bad.yaml status";
    hosts.run("global-a", refused).await;
    hosts.run("global-a", "rm -r files/new").await;
    wait_for_response(&hosts, "10.0.0.11", "/", " 503").await;
    let zone_resource = "while torii status | grep bad.yaml; do sleep 0.1; done
        echo '{type: BackendService, name: app.default, spec: {ports: [{port: 80}]}}' > files/app.yaml
        until torii get backendservice app.default --context local; do sleep 0.1; done
        rm files/app.yaml
        while torii get backendservice app.default --context local; do sleep 0.1; done";
    hosts.run("global-a", zone_resource).await;
    let logged = format!(
        "{GET}; until grep 'has failing endpoints.*10.9.0.1:3001' ../logs/run.log; do get 10.0.0.11 /; sleep 0.2; done"
    );
    hosts.run("global-a", &logged).await;

    let rollout = "echo '{type: RolloutStrategy, name: manual, spec: {stages: [{bake: 1h}], requiredFor: {namespaces: [default]}}}' > files/manual.yaml
        until grep 'RolloutStrategy manual created' ../logs/run.log; do sleep 0.1; done
        sed -i 's/port: 3001/port: 3000/' files/edge.yaml
        until grep 'rollout .* is Progressing' ../logs/run.log; do sleep 0.1; done
        torii rollout abort
        until torii status | grep 'are not applied.*rolled back'; do sleep 0.1; done
        sed -i 's/port: 3000/port: 3001/' files/edge.yaml; rm files/manual.yaml
        until grep 'RolloutStrategy manual deleted' ../logs/run.log; do sleep 0.1; done";
    hosts.run("global-a", rollout).await;

    // A killed proxy comes back, and a MeshGateway gets one too.
    let mesh_gateway = "echo '{type: MeshGateway, mesh: default, name: old, selectors: [{match: {kuma.io/service: old}}],
        conf: {listeners: [{port: 8080, protocol: HTTP}]}}' > files/old.yaml
        until curl -s 127.0.0.1:8080; do sleep 0.1; done
        kill -KILL $(grep -ls 'old-[p]roxy/dataplane' /proc/[0-9]*/cmdline | cut -d/ -f3)
        until grep 'old-proxy has exited' ../logs/run.log; do sleep 0.1; done
        until curl -s 127.0.0.1:8080; do sleep 0.1; done
        rm files/old.yaml
        while curl -s 127.0.0.1:8080; do sleep 0.1; done";
    hosts.run("global-a", mesh_gateway).await;

    let issue = "invite() { torii host invite --no-store \"$@\"; }
        invite > valid; invite --valid-for 1s > expired; scp valid expired shop.crt west-cp:; scp valid west-ingress:
        while [ $(torii tokens list | grep -c ' join ') = 2 ]; do sleep 0.2; done";
    hosts.run("global-a", issue).await;
    let join =
        |name: &str, file: &str| format!("torii run --name {name} --invitation $(cat {file})");
    refuses("west-cp", &join("west", "expired"), "expired").await;
    let other_ca = r#"sed s/^torii-invitation-// valid | basenc -d --base64url 2> /dev/null |
        sed "s|\"ca\":\"[^\"]*\"|\"ca\":\"$(tr -d '\r' < shop.crt | sed 's/$/\\\\n/' | tr -d '\n')\"|" |
        basenc -w0 --base64url | sed 's/^/torii-invitation-/; s/=*$//' > other"#;
    hosts.run("west-cp", other_ca).await;
    refuses("west-cp", &join("west", "other"), "certificate").await;
    let joins = format!(
        "{} --data-dir data > ../logs/run.log 2>&1 & until grep 'is ready' ../logs/run.log; do sleep 0.2; done",
        join("west", "valid")
    );
    hosts.run("west-cp", &joins).await;
    let is_listed = "until torii host list | grep 'west.* connected'; do sleep 0.2; done";
    hosts.run("global-a", is_listed).await;
    refuses("west-ingress", &join("west", "valid"), "is running at").await;

    let foreign = format!(
        "mkdir own; echo mine > own/token; {} --data-dir own || cat own/token",
        join("own", "valid")
    );
    assert_eq!(hosts.run("west-ingress", &foreign).await, "mine\n");
}
