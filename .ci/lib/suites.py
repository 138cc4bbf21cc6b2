"""The suites that are too long to run for every commit. Each is described only here.

`make test-NAME`, `make help`, the table in docs/internals/testing.md, `.ci/run` and `.ci/suites` all read this list.
After a change, run `.ci/suites docs`.
"""

from .suite import Suite

CLUSTER = ("a cluster host", "Go")
EDGE = ("root", "chromium", "Go", "micromamba", "npm")
FAULTS = ("root", "iptables", "libfaketime")

# The suites of this lane share the images, the installed programs and target/cluster.
CLUSTER_LANE = "cluster"
# Most suites of this lane share target/edge and target/tools/edge.
PROCESS_LANE = "processes"

# The build of the version from which a suite upgrades: about 12 minutes with cached dependencies, plus a margin.
OLD_VERSION_SECONDS = 900

# This file changes with the version of Envoy.
ENVOY = "deploy/package/download-envoy.sh"
RUST = "*.rs *Cargo.toml Cargo.lock .cargo"
STORE = "common/store common/core chaos/src"
KDS = "common/kds zone/src/kds_client* global/src/zones*"
ROUTING = "zone/index common/ir zone/translate zone/render zone/pipeline/src"
STATUS = "common/status common/api-types/src/status* common/api/src/status* global/src/status*"
FAULT_TESTS = "chaos/system/src chaos/system/tests/faults deploy/local"
HARNESS = "chaos/run chaos/requirements.txt chaos/pytest.ini chaos/__init__.py chaos/conftest.py chaos/harness"
LOCAL_HARNESS = f"{HARNESS} chaos/local"
EDGE_POLICIES = "common/resource/src/edge* common/gateway-api/src/edge* zone/translate/src/edge* zone/render/src/slot* common/ir/src/edge*"
FAILOVER = "common/gateway-api/src/failover.rs common/ir/src/failover.rs zone/src/reconcilers/failover_ports.rs zone/src/cross_zone*"
ROLLOUTS = "common/rollout common/api/src/rollouts* zone/src/rollouts* zone/src/engine/rollouts* cli/src/commands/rollout*"
KUBERNETES = f"zone/kube/src deploy/helm deploy/container chaos/kubernetes {HARNESS}"
GATEWAY_API = "common/gateway-api/src docs/tutorials/gateway-api.md"
PACKAGES = "deploy/package deploy/systemd cli/Cargo.toml zone/kube/Cargo.toml"
HOSTS = "deploy/host cli/src/commands/run* cli/src/commands/host*"

BUILD_PACKAGES = '$BUILD -p torii-kube && PROFILE=dev TEST_ENVOY="$TORII_ENVOY" deploy/package/dist.sh'
TEST = "$CARGO test --workspace --test"
NEXTEST = ".ci/test --workspace"
# The tests that `make test` leaves out, and the parts into which the suites divide them.
LEFT_OUT = f"{NEXTEST} --ignore-default-filter -E 'not default() & "
RENDERING_TESTS = "(package(/^torii-(pipeline|index|vip|gateway-api)$/) | binary(translate))"
END_TO_END_TESTS = "(binary(e2e) & not test(/^(docs::guides|scale)::/))"
RUN_PYTHON = 'chaos/run "${BIN_DIR:-$OUT/debug}"'
BUILD_UNLESS_BIN_DIR = '{ [ -n "$BIN_DIR" ] || $BUILD; }'
RUN_ON_CLUSTERS = f'{{ [ -n "$BIN_DIR" ] || $BUILD -p torii-kube; }} && {RUN_PYTHON}'
RUN_SCENARIOS = f"{RUN_ON_CLUSTERS} chaos/kubernetes --capture=no --scenarios"
RUN_EDGE = f'{BUILD_UNLESS_BIN_DIR} && env ${{MINUTES:+TORII_EDGE_MINUTES="$MINUTES"}} {RUN_PYTHON} chaos/edge -k'
RUN_ROLLOUTS = f'{BUILD_UNLESS_BIN_DIR} && env ${{MINUTES:+TORII_ROLLOUT_MINUTES="$MINUTES"}} {RUN_PYTHON} chaos/rollout -k'
PRODUCT = f"{LOCAL_HARNESS} chaos/product"
RUN_PRODUCT = (
    "chaos/product/run.py ${SEED:+--seed=$SEED} ${HISTORIES:+--histories=$HISTORIES} ${MINUTES:+--minutes=$MINUTES} "
    "${HISTORY:+--history $HISTORY} ${KNOWN:+--known $KNOWN} $ARGS"
)
RUN_MANIFESTS = f"TORII_GATEWAY_API_SOURCE=$(chaos/kubernetes/install-gateway-api source) {TEST} conformance gateway_api::manifests -- --ignored"
# Naming the binary keeps `make` from using an Envoy on PATH.
OLDEST_ENVOY = 'ENVOY_VERSION=1.40.0 TORII_ENVOY="$PWD/.envoy/bin/envoy"'


def scenarios(name, groups, subject, inputs="", seconds=480, needs=CLUSTER, lane=CLUSTER_LANE, **options):
    """Returns a suite of the Kubernetes scenarios that `groups` names."""
    command = f"{RUN_SCENARIOS}='{groups}'"
    return Suite(f"kubernetes-{name}", f"on real clusters: {subject}", command, f"{KUBERNETES} {inputs}", seconds, needs, lane=lane, **options)


def rollouts(name, case, subject):
    """Returns a suite of the tests in chaos/rollout that `case` selects."""
    return Suite(
        f"rollout-{name}",
        f"staged rollouts with real Envoys: {subject}",
        f"{RUN_ROLLOUTS} '{case}'",
        inputs=f"{ROLLOUTS} chaos/rollout {LOCAL_HARNESS}",
        seconds=480,
        needs=("root", "nftables"),
        short="MINUTES=0",
        lane=PROCESS_LANE,
    )


# Of two suites with the same age, the earlier one runs first. Those for one area come before those that most changes make stale.
SUITES = [
    Suite(
        "simulation",
        "simulate the store, with seeds derived from the commit (MINUTES=3 of CPU time; RANDOM_SEEDS=1 runs `make chaos`)",
        # The limit is CPU time, so a busy host completes as many runs as an idle one. The first seed is derived from the
        # committed tree, so a failure is reproducible. Building like `make test` reuses its artifacts, whereas `cargo run`
        # would select other features and recompile half of the workspace.
        'if [ -n "$RANDOM_SEEDS" ]; then make chaos; else $CARGO build --workspace --bins --tests && '
        "seed=$(git rev-parse 'HEAD^{tree}' | cksum | cut -d' ' -f1) && "
        '"$OUT/debug/chaos" --seed "${seed}000" --busy-minutes "${MINUTES:-3}" --jobs 2; fi',
        inputs=f"{STORE} Cargo.lock",
        seconds=200,
        full="RANDOM_SEEDS=1 MINUTES=30",
        make_target="chaos-ci",
    ),
    Suite(
        "kubernetes-api",
        "torii-kube against a real API server, whose cluster has no node",
        '$BUILD && TORII_CLUSTER_PROGRAMS="$(chaos/kubernetes/install)" && export TORII_CLUSTER_PROGRAMS && '
        f"{NEXTEST} --profile all -E 'binary_id(torii-kube::real)'",
        inputs="zone/kube deploy/helm common/resource/src/schema* chaos/kubernetes/install chaos/kubernetes/install-gateway-api",
        seconds=360,
        needs=("Kubernetes", "Go"),
    ),
    Suite(
        "containment",
        "input that a real Envoy rejects, with Torii's own checks turned off (CASE=expression for `pytest -k`)",
        f'{BUILD_UNLESS_BIN_DIR} && {RUN_PYTHON} chaos/containment -k "$CASE"',
        inputs="zone/pipeline/src/containment* zone/src/engine/containment* zone/render/src/trial.rs zone/ads/src/session* "
        f"chaos/containment {LOCAL_HARNESS} {ENVOY}",
        seconds=180,
        needs=("root",),
        lane=PROCESS_LANE,
    ),
    Suite(
        "edge",
        "the edge policies with Chromium, an OpenID Connect provider, oauth2-proxy and Pebble (CASE=expression for `pytest -k`)",
        f'{RUN_EDGE} "$CASE"',
        inputs=f"{EDGE_POLICIES} common/gateway-api/src/resolver/edge.rs zone/agent/src/policy_services* zone/src/traffic/rate_limit* "
        f"common/issuers chaos/edge {LOCAL_HARNESS} docs/guides/security/login.md {ENVOY}",
        seconds=480,
        needs=EDGE,
        short="CASE='not (test_certificates or test_providers)'",
        full="CASE='not (test_certificates or test_providers)'",
        lane=PROCESS_LANE,
    ),
    Suite(
        "login",
        "only the tests of test-edge that log in at oidc-provider and Django OAuth Toolkit with each of their behaviors (CASE=expression)",
        f'{RUN_EDGE} "test_providers${{CASE:+ and ($CASE)}}"',
        inputs=f"{EDGE_POLICIES} common/issuers/src/keys* chaos/edge/conftest.py chaos/edge/*provider* {LOCAL_HARNESS} "
        f"docs/guides/security/login.md {ENVOY}",
        seconds=180,
        needs=EDGE,
        lane=PROCESS_LANE,
    ),
    # It is exclusive because it runs four groups at once.
    scenarios(
        "main",
        "main",
        "the chart, both tutorials, a shared Gateway, two zones and the mesh",
        "zone/transparent-proxy zone/dns common/vip docs/tutorials/kubernetes.md docs/install/kubernetes.md docs/install/containers.md "
        f"{GATEWAY_API} docs/guides/security/share-a-gateway.md",
        seconds=840,
        lane="",
    ),
    Suite(
        "product",
        "generated histories of all features and faults (SEED=n; HISTORIES=n or MINUTES=n; HISTORY=file; KNOWN=ID; ARGS=--help; BIN_DIR=directory)",
        f"{BUILD_UNLESS_BIN_DIR} && {RUN_PYTHON} chaos/product -q -k 'not can_fail' && {RUN_PYTHON} {RUN_PRODUCT}",
        inputs=f"{PRODUCT} {ROUTING} {KDS} {ROLLOUTS} {STATUS} common/api/src common/protection common/reconcile common/store deploy/host cli/src cli/migrate cli/offline common/cluster global/src zone/src "
        "zone/ads/src zone/agent common/gateway-api/src",
        seconds=300,
        needs=("root", "nftables"),
        short="SEED=1 HISTORIES=4 ARGS='--episodes=2 --shrink-minutes=0'",
        full="HISTORIES=50 ARGS=--min-pairs=0.95",
    ),
    Suite(
        "product-known",
        "check that test-product notices the violation of each property, and still sees each known failure",
        f"{BUILD_UNLESS_BIN_DIR} && {RUN_PYTHON} chaos/product -k can_fail && "
        f"{RUN_PYTHON} chaos/product/run.py --histories=0 --shrink-minutes=0 --results=target/bench/product-known.json",
        inputs=f"{PRODUCT} {ROUTING} {ROLLOUTS} common/resource/src common/api/src cli/src cli/migrate cli/offline common/cluster global/src zone/src zone/agent",
        seconds=780,
        needs=("root", "nftables"),
        not_in_ci="takes most of the time that CI has for suites",
    ),
    Suite(
        "product-kubernetes",
        "test-product on a real cluster, with the same variables",
        f"{RUN_ON_CLUSTERS} {RUN_PRODUCT} --cluster --results=target/bench/product-kubernetes.json",
        inputs=f"{PRODUCT} {KUBERNETES} common/gateway-api/src",
        seconds=600,
        needs=CLUSTER,
        short="SEED=1",
        not_in_ci="too few seeds have run to rule out false alarms",
    ),
    Suite(
        "upgrade",
        "upgrade and roll back a deployment under writes and traffic (OLD=commit or TORII_UPGRADE_FROM=binary; the default is the previous release)",
        'CARGO="$CARGO" cli/tests/e2e/upgrade/run.sh $OLD',
        inputs=f"{KDS} common/store common/api-types proto zone/src/storage* cli/tests/e2e/upgrade*",
        seconds=300,
        setup_seconds=OLD_VERSION_SECONDS,
    ),
    Suite(
        "rendering",
        "the parity of the route APIs, the effect of every field, and the property tests of the index and the renderer",
        f"{LEFT_OUT}{RENDERING_TESTS}'",
        inputs=f"{ROUTING} zone/pipeline/tests common/gateway-api zone/explain common/protection common/resource/src common/vip cli/tests/translate {ENVOY} "
        ".config/nextest.toml",
        seconds=270,
    ),
    Suite(
        "end-to-end",
        "the costlier tests of whole deployments: examples, policies, members, credentials and zones of three nodes",
        f"{LEFT_OUT}{END_TO_END_TESTS}'",
        inputs=f"cli/src cli/migrate cli/offline cli/tests/e2e common/api/src common/auth common/store {KDS} common/cluster global/src zone/src zone/ads/src zone/agent "
        f"{ROUTING} deploy/host deploy/local deploy/examples {ENVOY} .config/nextest.toml",
        seconds=400,
        needs=("root", "nftables", "a memory cgroup", "chromium", "curl", "nginx", "openssl", "python3"),
    ),
    Suite(
        "slow",
        "the guides, the simulation's fixed scenarios, and a short form of chaos-system",
        f"{LEFT_OUT}not (binary_id(torii-kube::real) | {RENDERING_TESTS} | {END_TO_END_TESTS})'",
        inputs=f"cli/src cli/migrate cli/offline common/client common/store common/cluster global/src zone/src {STATUS} {FAULT_TESTS} {ENVOY} .config/nextest.toml "
        "cli/tests/e2e/docs* cli/tests/e2e/scale.rs chaos/tests/chaos/scenarios.rs deploy/examples "
        "docs/guides/*.md docs/tutorials/kuma.md docs/tutorials/quickstart.md docs/tutorials/rollouts.md",
        seconds=840,
        needs=(*FAULTS, "nftables", "curl", "openssl", "PowerDNS"),
    ),
    Suite(
        "clippy",
        "Clippy for tests, benchmarks and examples",
        "$CARGO clippy --workspace --all-targets -- -D warnings",
        inputs=f"{RUST} *clippy.toml",
        seconds=240,
    ),
    Suite(
        "rustdoc",
        "rustdoc, with warnings as errors",
        "RUSTDOCFLAGS='-D warnings' $CARGO doc --workspace $AS_TESTS --lib --no-deps --document-private-items",
        inputs=RUST,
        seconds=120,
    ),
    Suite(
        "conformance",
        "compare the route engine with Envoy: 500 gateways, 30,000 requests (TORII_CONFORMANCE_SEED=n)",
        'TORII_CONFORMANCE_GATEWAYS="${TORII_CONFORMANCE_GATEWAYS:-500}" TORII_CONFORMANCE_REQUESTS="${TORII_CONFORMANCE_REQUESTS:-30000}" '
        f"{TEST} conformance -- --include-ignored --nocapture --skip gateway_api::manifests --skip gateway_api::browser",
        inputs=f"{ROUTING} zone/explain common/gateway-api/src zone/pipeline/tests/conformance {ENVOY}",
        seconds=230,
        short="TORII_CONFORMANCE_GATEWAYS=150 TORII_CONFORMANCE_REQUESTS=10000",
    ),
    Suite(
        "gateway-api",
        "the conformance suite of Gateway API on a real cluster (TESTS='A B'; BIN_DIR=directory)",
        f'{{ [ -n "$BIN_DIR$TESTS" ] || {RUN_MANIFESTS}; }} && {RUN_ON_CLUSTERS} chaos/kubernetes/conformance/run.py $TESTS',
        inputs=f"{KUBERNETES} common/gateway-api/src zone/translate/src/gateway_api* common/resource/src/gateway_api*",
        seconds=450,
        needs=CLUSTER,
        lane=CLUSTER_LANE,
    ),
    Suite(
        "gateway-api-manifests",
        "the manifests of that conformance suite, without a cluster",
        RUN_MANIFESTS,
        inputs="common/gateway-api/src zone/translate/src/gateway_api* zone/pipeline/tests/conformance chaos/kubernetes/conformance/go.mod",
        seconds=30,
        needs=("Go",),
    ),
    Suite(
        "console",
        "drive Chromium through the web console and single sign-on; screenshots go to target/console",
        '$BUILD && common/console/browser/run test.js "$OUT/debug/torii"',
        inputs="common/console common/api/src/login* cli/src/commands/console* docs/guides/security/single-sign-on.md",
        seconds=240,
        needs=("npm", "chromium"),
    ),
    Suite(
        "openapi",
        "schemathesis against a global and a zone (EXAMPLES=n per operation)",
        f'env ${{EXAMPLES:+TORII_OPENAPI_EXAMPLES="$EXAMPLES"}} {TEST} e2e openapi::control_planes -- --ignored --nocapture',
        inputs="common/api/src common/api-types global/src/routes* zone/src/api* cli/tests/e2e/openapi*",
        seconds=390,
        full="EXAMPLES=50",
    ),
    Suite(
        "security",
        "check access control, and attack three nodes as an unauthenticated client",
        f"$BUILD && TORII_SECURITY=long {TEST} security -- --include-ignored --nocapture",
        inputs="common/auth common/audit common/runtime common/api/src zone/src/proxies* chaos/system/src chaos/system/tests/security",
        seconds=120,
    ),
    Suite(
        "telemetry",
        "scrape proxies with Prometheus, receive their OTLP traces and logs, and evaluate the dashboard and the alerts",
        "cli/tests/e2e/policies/telemetry/install.sh && promtool test rules deploy/alerts/torii.test.yaml && "
        f"{TEST} e2e -- --include-ignored --nocapture policies::telemetry:: traffic::prometheus::",
        inputs="common/telemetry */src/metrics* common/ir/src/telemetry* zone/render/src/stats* deploy/alerts deploy/grafana "
        "cli/tests/e2e/policies/telemetry* cli/tests/e2e/traffic/prometheus*",
        seconds=120,
        needs=("prometheus",),
    ),
    Suite(
        "package",
        "package the debug binaries, and install the Debian package",
        f'{BUILD_PACKAGES} && deploy/package/check.sh "$OUT/package"',
        inputs=f"{PACKAGES} {HOSTS}",
        seconds=150,
        needs=("root", "dpkg", "nftables"),
    ),
    Suite(
        "hosts",
        "grow three hosts with systemd from the Debian package, and disrupt them, counted in target/bench/hosts.json "
        "(EVENTS=60, or their names; SEED=1; PACKAGE=file; OTHER_PACKAGE=file of another build)",
        f'{{ [ -n "$PACKAGE" ] || {{ {BUILD_PACKAGES}; }}; }} && {RUN_PYTHON} chaos/hosts/run.py "${{PACKAGE:-$(echo "$OUT"/package/torii_*.deb)}}" '
        '--seed="${SEED:-1}" ${OTHER_PACKAGE:+--other-package="$OTHER_PACKAGE"} --events ${EVENTS:-60}',
        inputs=f"{PACKAGES} {HOSTS} global/src/hosts* common/cluster chaos/hosts {HARNESS} deploy/alerts docs/install/one-command.md",
        seconds=420,
        needs=("root", "dpkg", "Go", "a cluster host"),
        short="EVENTS='power-loss upgrade wipe'",
    ),
    Suite(
        "complexity",
        "check that the slowest parsers take linear time and memory",
        f"{TEST} resource complexity:: -- --ignored",
        inputs="common/resource/src common/resource/tests/resource/complexity.rs common/testing/complexity",
        seconds=60,
    ),
    Suite(
        "load",
        "apply changes under load (TORII_LOAD_SECONDS=60)",
        f'TORII_LOAD_SECONDS="${{TORII_LOAD_SECONDS:-60}}" {TEST} e2e load:: -- --include-ignored --nocapture',
        inputs=f"zone/ads/src zone/src/engine* zone/render/src/warming* cli/tests/e2e/load.rs {ENVOY}",
        seconds=90,
    ),
    Suite(
        "clients",
        "browsers, mail clients, gRPC and nginx against a gateway",
        f"cli/tests/e2e/clients/install.sh && {TEST} e2e clients::all_clients -- --ignored --nocapture && "
        f"{TEST} conformance gateway_api::browser -- --ignored",
        inputs="zone/render/src/gateway* zone/render/src/http* zone/render/src/tls* zone/render/src/filters* cli/tests/e2e/clients* "
        f"zone/pipeline/tests/conformance/gateway_api/browser* {ENVOY}",
        seconds=150,
        needs=("chromium", "nginx", "Go"),
    ),
    Suite(
        "mutants",
        "reintroduce known bugs into the store; the simulation must find each one",
        "$CARGO test -p torii-chaos --features mutants --test chaos mutants -- --nocapture",
        inputs=f"{STORE} chaos/tests/chaos/mutants.rs",
        seconds=240,
        make_target="chaos-mutants",
    ),
    Suite(
        "oldest-envoy",
        "test-all with the oldest supported Envoy (SHORT=1 runs only the tests of rendering and xDS)",
        f'if [ -z "$SHORT" ]; then make test-all {OLDEST_ENVOY}; '
        f"else make test {OLDEST_ENVOY} ARGS=\"--workspace --profile all -E 'package(torii-pipeline) | package(torii-ads)'\"; fi",
        inputs="zone/render zone/ads proto/envoy*",
        seconds=560,
        short="SHORT=1",
    ),
    Suite(
        "unattended",
        "expire credentials, reboot hosts, reload a gateway and rotate CAs under traffic, and run bench-unattended (SHORT=1)",
        # The short form has longer lifetimes for a slow host, fewer of them, and no release build.
        "env ${SHORT:+TORII_UNATTENDED_LIFETIME=150 TORII_UNATTENDED_LIFETIMES=1 TORII_UNATTENDED_RELOADS=3} "
        f"{TEST} e2e docs::install::unattended:: -- --ignored --nocapture && "
        'if [ -z "$SHORT" ]; then make bench-unattended && '
        'export TORII_UNATTENDED_FAULTS=100 TORII_BENCH_BINARY="$(realpath "$OUT/release/torii")"; fi && '
        f"{TEST} e2e zone_nodes::measure_ -- --ignored --nocapture --test-threads=1",
        inputs="zone/agent common/auth zone/src/pki* zone/src/start* zone/src/proxies/token* "
        "cli/tests/e2e/docs/install* cli/tests/e2e/docs/hosts.sh docs/install/vms.md docs/install/zone-nodes.md zone/src/cluster* common/cluster",
        seconds=600,
        needs=("root", "nftables", "curl"),
        short="SHORT=1",
        lane=PROCESS_LANE,
    ),
    Suite(
        "acme",
        "only the tests of test-edge that get certificates from Pebble (MINUTES=n)",
        f"{RUN_EDGE} test_certificates",
        inputs=f"common/issuers global/src/reconcilers/acme* {LOCAL_HARNESS} chaos/edge/conftest.py chaos/edge/test_certificates.py "
        "docs/guides/security/automatic-certificates.md",
        seconds=480,
        needs=EDGE,
        short="MINUTES=2",
        lane=PROCESS_LANE,
    ),
    Suite(
        "failover",
        "health endpoints, drains and failover in three zones (CASE=expression; MINUTES=10 without the global control plane; BIN_DIR=directory)",
        f'{BUILD_UNLESS_BIN_DIR} && env ${{MINUTES:+TORII_FAILOVER_MINUTES="$MINUTES"}} {RUN_PYTHON} chaos/failover -k "$CASE"',
        inputs=f"{FAILOVER} common/ir/src/health_endpoint* zone/agent/src/zone_drain* global/src/reconcilers/drains* chaos/failover "
        f"{LOCAL_HARNESS} docs/guides/traffic/global-traffic.md",
        seconds=480,
        needs=("root", "nftables", "chromium"),
        short="MINUTES=0",
        lane=PROCESS_LANE,
    ),
    # It is exclusive because it starts many servers at once.
    Suite(
        "applications",
        "real applications behind `torii run` and behind Caddy, and failover between two hosts (CASE=expression; BIN_DIR=directory)",
        f'{BUILD_UNLESS_BIN_DIR} && {RUN_PYTHON} chaos/applications -k "$CASE"',
        inputs=f"{HOSTS} common/gateway-api/src zone/translate zone/render {FAILOVER} chaos/applications {LOCAL_HARNESS} {ENVOY} "
        "README.md docs/guides/traffic/failover.md",
        seconds=240,
        needs=("root", "IPv6", "chromium", "dpkg", "micromamba", "npm"),
    ),
    rollouts("gate", "test_gate", "bad changes"),
    rollouts("changes", "test_changes", "good changes"),
    rollouts("faults", "not (test_gate or test_changes)", "faults and commands"),
    Suite(
        "kubernetes-nodes",
        "on real clusters: random disruptions of three nodes behind a load balancer, counted in target/bench/kubernetes-nodes.json "
        "(EVENTS=20 for each installation, or their names; SEED=1; INSTALLATIONS='nodes zone_nodes'; BIN_DIR=directory)",
        'export TORII_NODES_EVENTS="${EVENTS:-20}" TORII_NODES_SEED="$SEED" TORII_NODES_RESULTS="$PWD/target/bench/kubernetes-nodes.json" && '
        f'rm -f "$TORII_NODES_RESULTS" && {RUN_SCENARIOS}="${{INSTALLATIONS:-nodes zone_nodes}}"',
        inputs=f"{KUBERNETES} {GATEWAY_API}",
        seconds=480,
        needs=CLUSTER,
        short="EVENTS=2 INSTALLATIONS=nodes",
        lane=CLUSTER_LANE,
    ),
    scenarios("shared", "shared join", "a global control plane and a zone in one cluster, a zone without a quorum, and a cluster that joins", GATEWAY_API),
    scenarios("faults", "faults", "a chart upgrade, an API server outage and crashes"),
    scenarios("gateways", "gateways", "Kuma's gateways, dual stack and autoscaling"),
    scenarios("ingress", "ingress", "Gateway API as an ingress", GATEWAY_API),
    # It is exclusive because it runs two groups of three clusters at once.
    scenarios(
        "zones",
        "zones global",
        "several zones, and Gateways of the global control plane",
        "global/src/gateway_api* zone/src/start* docs/install/kubernetes.md docs/tutorials/gateway-api-multi-cluster.md",
        lane="",
    ),
    scenarios("volumes", "install volumes", "installation, and the loss of volumes", "common/cluster"),
    scenarios("failover", "gateway_api_failover", "failover between zones", FAILOVER),
    scenarios("rollouts", "rollouts", "staged rollouts", ROLLOUTS),
    scenarios("scale", "scale", "many gateway instances (TORII_INSTANCES=n)", seconds=240, lane="", short="TORII_INSTANCES=250"),
    Suite(
        "gateway-api-scale",
        "restart torii-kube and a zone with 5,000 routes, on a real API server (CASE=prefix)",
        '$BUILD && TORII_CLUSTER_PROGRAMS="$(chaos/kubernetes/install)" '
        f'{TEST} real -- --ignored --test-threads=1 "gateway_api::scale::$CASE"',
        inputs="zone/kube common/gateway-api/src zone/src/gateway_api*",
        seconds=120,
        needs=("Kubernetes", "Go"),
        short="CASE=routes_survive",
    ),
    Suite(
        "release",
        "build the packages and images, sign them with a temporary key, and push them to a temporary registry",
        "$BUILD -p torii-kube && .ci/install buildah jq mmdebstrap && export PROFILE=dev && "
        'TEST_ENVOY="$TORII_ENVOY" deploy/package/release.sh build && deploy/package/try-release.sh',
        inputs=f"{PACKAGES} deploy/container deploy/helm/torii/Chart.yaml",
        seconds=480,
        needs=("root", "dpkg", "micromamba"),
    ),
    Suite(
        "kuma",
        "Kuma 2.14.3's programs against Torii (TORII_KUMA_BIN=directory; SEED=n migrates only that generated installation)",
        f'{{ [ -n "$SEED" ] || {NEXTEST} --test e2e --profile all kuma_programs::; }} && '
        f"{BUILD_UNLESS_BIN_DIR} && {RUN_PYTHON} chaos/kuma/run.py $SEED",
        inputs=f"{KDS} proto/kuma cli/migrate cli/src/commands/migrate* zone/transparent-proxy zone/src/proxies* global/src/adoption* "
        f"cli/tests/e2e/kuma_programs* docs/guides/migrate-from-kuma.md chaos/kuma {LOCAL_HARNESS}",
        seconds=3600,
        needs=("Kuma", "root", "nftables", "iptables", "IPv6", "curl", "openssl", "PostgreSQL"),
    ),
    scenarios(
        "kuma",
        "kuma",
        "replace a Kuma zone (TORII_KUMA_BIN=directory)",
        f"{KDS} cli/migrate cli/src/commands/migrate* docs/guides/migrate-from-kuma-kubernetes.md",
        seconds=600,
        needs=(*CLUSTER, "Kuma", "iptables"),
    ),
    scenarios(
        "production",
        "production gateway_api_global_dns",
        "the production guide, cert-manager and external-dns",
        f"{GATEWAY_API} docs/guides/traffic/kubernetes-production.md docs/guides/traffic/cert-manager-and-external-dns.md "
        "docs/guides/traffic/global-traffic.md",
        seconds=1200,
        lane="",
        not_in_ci="first builds cert-manager and external-dns",
    ),
    Suite(
        "isolation",
        "check that generated objects of one namespace change no other (CASES=400 per kind; SEED=n)",
        f'TORII_ISOLATION_CASES="${{CASES:-400}}" TORII_ISOLATION_SEED="${{SEED:-$(date +%s)}}" {TEST} render isolation:: -- --nocapture',
        inputs=f"{ROUTING} common/gateway-api/src common/resource/src zone/pipeline/tests/render/isolation*",
        seconds=480,
        short="CASES=40",
        not_in_ci="`make test-rendering` has a short form",
    ),
    Suite(
        "system",
        "kill, partition and fill the disks of real processes (MINUTES=2 per test; TORII_FAULTS_SEED=n)",
        '$BUILD && TORII_FAULTS_MINUTES="${TORII_FAULTS_MINUTES:-${MINUTES:-2}}" '
        f"{TEST} faults -- --include-ignored --nocapture --skip soak::",
        inputs=f"{KDS} common/store {FAULT_TESTS}",
        seconds=900,
        needs=FAULTS,
        full="MINUTES=5",
        not_in_ci="`make test-slow` has a short form",
        make_target="chaos-system",
    ),
    Suite(
        "advisories",
        "check the dependencies against the RustSec database",
        ".ci/tool cargo deny check advisories",
        inputs="Cargo.lock deny.toml",
        seconds=30,
        # Its result can change without a commit, so it must not stop an unrelated one on any host.
        needs=("the RustSec database",),
    ),
    Suite(
        "soak",
        "check that memory, file descriptors, threads and disk use level off (MINUTES=60; RATE=15 rounds of churn per minute)",
        '$BUILD && env TORII_SOAK_MINUTES="${MINUTES:-60}" ${RATE:+TORII_SOAK_RATE="$RATE"} '
        f"{TEST} faults soak:: -- --ignored --nocapture",
        inputs=f"{KDS} common/store common/cluster global/src zone/src zone/ads/src zone/agent {FAULT_TESTS}",
        seconds=3700,
        needs=("root",),
        not_in_ci="takes an hour",
    ),
    Suite(
        "dist",
        "check that `make dist` succeeds",
        'TEST_ENVOY="$TORII_ENVOY" make dist',
        inputs=f"{PACKAGES} Cargo.toml Cargo.lock .cargo",
        seconds=3600,
        needs=("dpkg",),
        not_in_ci="needs a release build",
    ),
    Suite(
        "fuzz",
        "`make fuzz` for every target (MINUTES=2 each; SHORT=1 only shows that they run)",
        'for file in chaos/fuzz/fuzz_targets/*.rs; do make fuzz TARGET="$(basename "$file" .rs)" || exit; done',
        inputs="chaos/fuzz common/resource/src common/auth/src zone/src/fuzzing.rs",
        seconds=900,
        needs=("cargo-fuzz",),
        short="SHORT=1",
    ),
]

# Other selections of the tests of those suites and of `make test`. They have no record, and CI does not choose them.
SELECTIONS = [
    Suite("all", "`make test`, test-rendering, test-end-to-end, test-slow and test-kubernetes-api", f"{NEXTEST} --profile all && $CARGO test --workspace --doc"),
    Suite("guides", "the commands in every how-to guide", f"{NEXTEST} --test e2e --profile all docs::guides::"),
    Suite(
        "policies",
        "each field of each policy, and random sites, counted in target/bench/policies.json "
        "(SITES=500; CLUSTER_SITES=10; LEVELS=3; KINDS='a b'; SEED=1; BIN_DIR=directory)",
        '{ [ -n "$BIN_DIR" ] || $BUILD -p torii-kube; } || exit; '
        'export TORII_POLICY_SITES="${SITES:-500}" TORII_POLICY_CLUSTER_SITES="${CLUSTER_SITES:-10}" TORII_POLICY_LEVELS="${LEVELS:-3}" '
        'TORII_POLICY_KINDS="$KINDS" TORII_POLICY_SEED="${SEED:-1}" TORII_POLICY_RESULTS="$PWD/target/bench/policies.json"; '
        # A part that fails must not keep the others from adding their counts.
        f'rm -f "$TORII_POLICY_RESULTS"; code=0; {RUN_PYTHON} chaos/edge/test_fields.py || code=1; '
        f"{RUN_PYTHON} chaos/edge/test_generated.py || code=1; "
        f'{RUN_PYTHON} chaos/kubernetes --capture=no --scenarios=policies || code=1; exit "$code"',
        needs=(*EDGE, "a cluster host"),
    ),
    Suite(
        "targetref",
        "Kuma's recorded answers for the `Mesh*` policies, with real Envoys (CASES=directory; CASE=text)",
        'env ${CASES:+TORII_TARGETREF_CASES="$(realpath -ms "$CASES")"} ${CASE:+TORII_TARGETREF_CASE="$CASE"} '
        f"{TEST} e2e recorded_cases:: -- --include-ignored --nocapture",
    ),
    Suite(
        "kubernetes",
        "all scenarios on real clusters, except Kuma's (SCENARIOS='a b' selects scenarios or groups; BIN_DIR=directory)",
        f'{RUN_SCENARIOS}="$SCENARIOS"',
        needs=CLUSTER,
    ),
    Suite("kubernetes-tenants", "the part of test-kubernetes-main that uses Gateway API", f"{RUN_SCENARIOS}=tenants", needs=CLUSTER),
    Suite(
        "rollout",
        "route tests, plans and staged rollouts (CASE=expression; MINUTES=2 of backend outage; BIN_DIR=directory)",
        f'{{ [ -n "$CASE" ] || {TEST} e2e rollout:: -- --include-ignored --nocapture; }} && '
        f'{RUN_ROLLOUTS} "$CASE"',
        needs=("root", "nftables"),
    ),
]
