//! A running Kuma with a global control plane and the zones `east` and `west`, and the steps of the
//! guide that move its global control plane.

use std::fs;
use std::time::Duration;

use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::watch;

use super::migration::PAGE;
use super::site::KumaSite;
use super::traffic::{Answers, wait_for_answers};
use crate::examples::runner::repository_root;

const KUMA_GLOBAL: &str = "127.0.0.1:6585";
const TORII_GLOBAL: &str = "10.0.0.11:5685";
pub(super) const POSTGRES: &str = "KUMA_STORE_TYPE=postgres KUMA_STORE_POSTGRES_HOST=127.0.0.1 KUMA_STORE_POSTGRES_PORT=5432 \
                        KUMA_STORE_POSTGRES_USER=kuma KUMA_STORE_POSTGRES_DB_NAME=postgres";
/// Kuma counts a new Dataplane as ready. If Envoy is still starting at its first health report, Kuma
/// withdraws the service until the next one. The reports come every 5 s.
const HEALTH_REPORTS: Duration = Duration::from_secs(15);

/// Creates the Secret of the HTTPS listener, and its CA in `shop-ca.crt`.
const CERTIFICATE: &str = "\
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=ca -keyout shop-ca.key -out shop-ca.crt &&
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=shop.test -CA shop-ca.crt -CAkey shop-ca.key -keyout shop.key -out shop.crt \
  -addext subjectAltName=DNS:shop.test -addext basicConstraints=CA:FALSE &&
echo \"{type: Secret, mesh: default, name: shop, data: $(cat shop.key shop.crt | base64 -w0)}\" | kumactl apply -f -";

/// Zone, name, address and the rest of `networking`. Kuma reads a config dump from the address, so
/// each has its own.
pub(super) type Proxy<'a> = (&'a str, &'a str, &'a str, &'a str);

pub(super) const GATEWAY: &str = "gateway: {type: BUILTIN, tags: {kuma.io/service: edge}}";
pub(super) const WEB: &str = "inbound: [\
    {port: 7001, servicePort: 7101, tags: {kuma.io/service: web, kuma.io/protocol: http}}, \
    {port: 7002, servicePort: 7102, tags: {kuma.io/service: admin, kuma.io/protocol: http}}]";
pub(super) const ORDERS: &str = "inbound: [\
    {port: 7003, servicePort: 7103, tags: {kuma.io/service: orders, kuma.io/protocol: http}}, \
    {port: 7004, servicePort: 7104, tags: {kuma.io/service: billing, kuma.io/protocol: http}}]";
pub(super) const INGRESS: &str = "port: 10001, advertisedAddress: ADDRESS, advertisedPort: 10001";
pub(super) const EGRESS: &str = "port: 10002";

/// Returns the answers of a gateway with the resources in `migration.yaml`.
pub(super) fn gateway_answers(address: &str) -> Answers {
    let answers = [
        ("/web", "200 web"),
        ("/orders/1", "200 orders"),
        ("/orders/private", "401 log in"),
        ("/admin", "403 RBAC: access denied"),
        ("/billing", "403 RBAC: access denied"),
        ("/other", "404 "),
    ]
    .map(|(path, answer)| (format!("http://{address}:8080{path}"), answer));
    answers.into()
}

/// Returns the first three bytes of a zone's addresses, and the base of its control plane's ports.
pub(super) fn network_and_ports(zone: &str) -> (&'static str, u16) {
    match zone {
        "east" => ("10.1.0", 6600),
        _ => ("10.2.0", 6700),
    }
}

/// Reads a YAML file next to this one.
pub(super) fn read_resources(file: &str) -> String {
    let dir = repository_root().join("cli/tests/e2e/kuma_programs");
    fs::read_to_string(dir.join(file)).unwrap()
}

/// Writes the resource of a proxy to `ZONE-NAME.yaml`.
pub(super) fn write_proxy(site: &KumaSite, (zone, name, address, networking): Proxy<'_>) {
    let header = match name {
        "ingress" => "ZoneIngress, labels: {kuma.io/origin: zone}",
        "egress" => "ZoneEgress",
        _ => "Dataplane, mesh: default",
    };
    let networking = networking.replace("ADDRESS", address);
    site.write(
        &format!("{zone}-{name}.yaml"),
        &format!(
            "{{type: {header}, name: {zone}-{name}, networking: {{address: {address}, {networking}}}}}"
        ),
    );
}

/// Returns the section of a page whose second-level heading starts with `title`.
pub(super) fn section(page: &str, title: &str) -> String {
    let text = fs::read_to_string(repository_root().join(page)).unwrap();
    let section = text.split("\n## ").find(|part| part.starts_with(title));
    section.expect(title).to_owned()
}

/// Runs the commands in a part of a guide. Returns their number, without `torii migrate status`.
pub(super) async fn run_commands(site: &mut KumaSite, text: &str) -> usize {
    site.runner.run_markdown("guide", text).await;
    text.matches("\n$ ").count() - text.matches("\n$ torii migrate status").count()
}

/// Waits until the output of `torii migrate status` matches a regular expression.
pub(super) async fn wait_for_status(site: &KumaSite, pattern: &str) {
    site.until(&format!(
        "torii migrate status > status.txt; cat status.txt; grep -q -E '{pattern}' status.txt"
    ))
    .await;
}

/// Kuma's control planes. `kumactl` selects the global one, and `--config-file ZONE.kumactl` a zone.
/// Dropping it disconnects the zones.
#[must_use]
pub(super) struct KumaInstallation {
    /// The KDS address of the global control plane that the zones connect to.
    global: watch::Sender<&'static str>,
    /// Whether east is prepared for the way back: it has PostgreSQL, and its ingress is applied.
    can_go_back: bool,
}

impl KumaInstallation {
    /// Starts the applications, the control planes and the proxies. The documents of `resources` go to
    /// the global control plane, unless they have the comment `Written in ZONE.`
    pub(super) async fn start(
        site: &mut KumaSite,
        resources: &str,
        proxies: &[Proxy<'_>],
        can_go_back: bool,
    ) -> Self {
        for (port, name) in (7101..).zip(["web", "admin", "orders", "billing", "mail"]) {
            site.start_app(name, port).await;
        }
        site.start_kuma("global", 6500, 5681, "KUMA_MODE=global")
            .await;
        site.until("kumactl get mesh default").await;
        site.runner.run(CERTIFICATE).await;
        let select = |is_selected: &dyn Fn(&str) -> bool| {
            let documents = resources.split("---\n").filter(|text| is_selected(text));
            documents.collect::<Vec<_>>().join("---\n")
        };
        site.write("global.yaml", &select(&|text| !text.contains("Written in")));
        site.runner.run("kumactl apply -f global.yaml").await;
        if can_go_back {
            start_postgres(site).await;
        }
        let installation = Self {
            global: watch::Sender::new(KUMA_GLOBAL),
            can_go_back,
        };
        for zone in ["east", "west"] {
            let (network, base) = network_and_ports(zone);
            let global = installation.global.subscribe();
            tokio::spawn(forward_kds(base + 90, network, global));
            // Kuma's certificate has the addresses of the host.
            let add_address = format!("ip address add {network}.10 dev lo");
            site.runner.run(&add_address).await;
            installation.start_zone(site, zone).await;
            let kumactl = format!("kumactl --config-file {zone}.kumactl");
            let address = format!("http://localhost:{}", base + 81);
            let add = format!(
                "echo {{}} > {zone}.kumactl; {kumactl} config control-planes add --name {zone} --address {address}"
            );
            site.runner.run(&add).await;
            let zone_documents = select(&|text| text.contains(&format!("Written in {zone}.")));
            if !zone_documents.is_empty() {
                site.write(&format!("{zone}-own.yaml"), &zone_documents);
                let apply = format!("{kumactl} apply -f {zone}-own.yaml");
                site.runner.run(&apply).await;
            }
        }
        for proxy in proxies {
            installation.start_proxy(site, *proxy).await;
        }
        installation
    }

    pub(super) async fn start_zone(&self, site: &mut KumaSite, zone: &str) {
        let base = network_and_ports(zone).1;
        let store = if self.is_durable(zone) { POSTGRES } else { "" };
        let settings = format!(
            "KUMA_MODE=zone KUMA_MULTIZONE_ZONE_NAME={zone} KUMA_MULTIZONE_ZONE_KDS_TLS_SKIP_VERIFY=true \
             KUMA_MULTIZONE_ZONE_GLOBAL_ADDRESS=grpcs://localhost:{} {store}",
            base + 90
        );
        site.start_kuma(zone, base, base + 81, &settings).await;
        site.until(&format!("curl -sf localhost:{}/meshes/default", base + 81))
            .await;
    }

    fn is_durable(&self, zone: &str) -> bool {
        self.can_go_back && zone == "east"
    }

    /// Starts `kuma-dp` with a token from Kuma in `ZONE-NAME.token`.
    async fn start_proxy(&self, site: &mut KumaSite, proxy: Proxy<'_>) {
        let (zone, name, _, networking) = proxy;
        write_proxy(site, proxy);
        let tags = networking.split("kuma.io/service: ").skip(1);
        let services: Vec<_> = tags
            .filter_map(|rest| rest.split([',', '}']).next())
            .collect();
        let (kind, token) = match name {
            "ingress" | "egress" => (name, format!("zone-token --zone {zone} --scope {name}")),
            _ => (
                "dataplane",
                format!(
                    "dataplane-token --tag kuma.io/service={}",
                    services.join(",")
                ),
            ),
        };
        let generate = format!("kumactl generate {token} --valid-for 1h > {zone}-{name}.token");
        site.runner.run(&generate).await;
        let resource = if name == "ingress" && self.is_durable(zone) {
            let apply = format!("kumactl --config-file {zone}.kumactl apply -f {zone}-{name}.yaml");
            site.runner.run(&apply).await;
            format!("--name {zone}-{name}")
        } else {
            format!("--dataplane-file {zone}-{name}.yaml")
        };
        let (network, base) = network_and_ports(zone);
        site.start_kuma_dp(&format!(
            "{resource} --proxy-type {kind} --cp-address https://{network}.10:{} --ca-cert-file kuma-{zone}/kuma-cp.crt \
             --dataplane-token-file {zone}-{name}.token",
            base + 78
        ))
        .await;
    }

    /// Waits until the proxies that have just started keep giving these answers.
    pub(super) async fn wait_until_settled(site: &KumaSite, answers: &[(String, &str)]) {
        wait_for_answers(site, answers, HEALTH_REPORTS).await;
    }

    /// Runs step 1 of the guide, and returns the number of commands.
    pub(super) async fn start_torii(site: &mut KumaSite) -> usize {
        let commands = run_commands(site, &section(PAGE, "1.")).await;
        wait_for_status(site, "Next: import").await;
        commands
    }

    /// Runs steps 2 and 3 of the guide, and returns the number of commands.
    pub(super) async fn move_global(&self, site: &mut KumaSite) -> usize {
        let import = section(PAGE, "2.");
        let adopt = section(PAGE, "3.");
        let mut commands = run_commands(site, &import).await;
        // Each step can be run again.
        run_commands(site, &import).await;
        wait_for_status(site, "Next: allow each Kuma zone").await;
        self.global.send_replace(TORII_GLOBAL);
        wait_for_status(site, "Next: .*adopt-zone east west").await;
        commands += run_commands(site, &adopt).await;
        run_commands(site, &adopt).await;
        wait_for_sync(site, "torii", "from-torii").await;
        wait_for_status(site, "Next: export zone east").await;
        commands
    }

    /// Moves the zones back to Kuma's global control plane, and then to Torii's again.
    pub(super) async fn visit_kuma_global(&self, site: &KumaSite) {
        println!("going back to Kuma's global control plane");
        self.global.send_replace(KUMA_GLOBAL);
        wait_for_sync(site, "kumactl", "from-kuma").await;
        self.global.send_replace(TORII_GLOBAL);
        wait_for_sync(site, "torii", "from-torii-again").await;
    }
}

pub(super) async fn start_postgres(site: &mut KumaSite) {
    site.runner.install_fake_sudo();
    // Debian keeps the programs outside PATH, and they refuse to run as root.
    let run = "sudo -u daemon $(ls -d /usr/lib/postgresql/*/bin | tail -1)";
    let init = format!(
        "chmod 755 . && mkdir pg && chown daemon pg && {run}/initdb -D pg -U kuma -A trust --no-sync"
    );
    site.runner.run(&init).await;
    site.runner
        .start(&format!("{run}/postgres -D pg -F -k '' -p 5432"))
        .await;
    site.until(&format!("env {POSTGRES} kuma-cp migrate up"))
        .await;
}

/// Forwards a Kuma zone's KDS connections from its network to the current global control plane. This
/// stands in for the restart with another address, in which the zone would lose its in-memory store.
async fn forward_kds(port: u16, network: &'static str, global: watch::Receiver<&'static str>) {
    let listener = TcpListener::bind(("127.0.0.1", port)).await.unwrap();
    while let Ok((mut zone, _)) = listener.accept().await {
        let mut global = global.clone();
        tokio::spawn(async move {
            let address = global.borrow_and_update().parse().unwrap();
            let socket = TcpSocket::new_v4().unwrap();
            let source = format!("{network}.1:0").parse().unwrap();
            socket.bind(source).unwrap();
            if let Ok(mut upstream) = socket.connect(address).await {
                tokio::select! {
                    _ = tokio::io::copy_bidirectional(&mut zone, &mut upstream) => {}
                    _ = global.changed() => {}
                }
            }
        });
    }
}

/// Waits until both Kuma zones get their configuration from the global control plane of `program`.
async fn wait_for_sync(site: &KumaSite, program: &str, marker: &str) {
    let secret = format!("{{type: Secret, mesh: default, name: {marker}, data: YQ==}}");
    site.runner
        .run(&format!("echo '{secret}' | {program} apply -f -"))
        .await;
    for port in [6681, 6781] {
        site.until(&format!(
            "curl -sf localhost:{port}/meshes/default/secrets | grep {marker}"
        ))
        .await;
    }
}
