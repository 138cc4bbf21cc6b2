"""Installs the Kuma zone `east` in a cluster, from the programs in TORII_KUMA_BIN.

Its global control plane and the zone `west` are Torii processes on the router, which is cheaper than two more clusters.
"""

import json
import os
import pathlib
import shlex
import subprocess

from chaos.kubernetes import registry
from chaos.kubernetes.chart import apply_when_available
from chaos.kubernetes.cluster import ENVOY
from chaos.kubernetes.zones import run_script

NAMESPACE = "kuma-system"
GLOBAL_RESOURCES, OBJECTS = pathlib.Path(__file__).with_name("kuma.yaml").read_text().split("# Kubernetes objects\n")
# Kuma's init container needs iptables, which Torii's image does not have.
BUILD_IMAGES = """
    export CONTAINERS_STORAGE_CONF=$PWD/storage.conf
    printf '[storage]\\ndriver = "overlay"\\ngraphroot = "%s/graph"\\nrunroot = "%s/run"\\n' "$PWD" "$PWD" >storage.conf
    version=$(sed -n 's/^appVersion: //p' deploy/helm/torii/Chart.yaml)
    image=$(buildah from --quiet --tls-verify=false "localhost:80/test/torii-dp:$version")
    root=$(buildah mount "$image")
    cp "$TORII_KUMA_BIN"/{kuma-cp,kuma-dp,kumactl} "$root/usr/bin"
    cp -a --parents /usr/sbin/{xtables-nft-multi,ip{,6}tables-nft{,-save,-restore}} /usr/lib/*/{libxtables.so*,xtables} "$root"
    echo kuma-dp:x:5678:5678::/tmp:/bin/false >>"$root/etc/passwd"
    version=$(kuma-dp version | sed 's/.* //')
    for program in kuma-cp kuma-dp; do
        buildah config --entrypoint "[\\"/usr/bin/$program\\"]" "$image"
        buildah commit --quiet --tls-verify=false "$image" "docker://localhost:80/test/$program:$version"
    done
"""


class KumaZones:
    def __init__(self, clusters):
        # Kuma's sidecars request ephemeral storage, which a node has only with this setting.
        self.east = clusters.start(kubelet_settings={"localStorageCapacityIsolation": True})
        self.address, self.processes = self.east.network.router_ip, {}
        # The commands on the router use the context of the global control plane in this home directory.
        self.east.env["PATH"] = f"{clusters.images / 'bin'}:{os.environ['TORII_KUMA_BIN']}:{self.east.env['PATH']}"
        self.start_global()
        self.start_west()
        self.install_kuma()

    def sh(self, script):
        return run_script(self.east, script)

    def until(self, description, script):
        self.east.wait_until(description, lambda: self.sh(f"({script}) >&2 && echo yes || true"), interval=1)

    def spawn(self, name, command):
        directory = self.east.shared.dir
        with open(directory / f"{name}.log", "ab") as log:
            options = {"cwd": directory, "env": self.east.env, "stdout": log, "stderr": log}
            self.processes[name] = subprocess.Popen(shlex.split(command), **options)

    def start_global(self):
        self.spawn("global", f"torii global run --address {self.address} --kds-unauthenticated-zone east@10.0.0.0/8")
        self.until("the global control plane is ready", "torii get mesh default")
        self.east.run_command(["bash", "-c", "torii apply -f -"], GLOBAL_RESOURCES)
        self.sh("torii global ca --bundle > ca.crt")

    def start_west(self):
        """Starts a zone with the service `orders`, an ingress, and a gateway for the services of `east`."""
        self.sh(
            """torii generate zone-token --zone west > west.token
            torii generate zone-token --zone west --scope ingress > west-ingress.token
            torii generate dataplane-token --tag kuma.io/service=orders > west-orders.token
            torii generate dataplane-token --tag kuma.io/service=west-edge > west-gateway.token"""
        )
        self.spawn(
            "west",
            f"torii zone run --name west --token-file west.token --global-address grpcs://{self.address}:5685"
            " --global-ca-file ca.crt --data-dir west --context-file west.context --api-port 5692 --diagnostics-port 5670",
        )
        self.until("the zone west is ready", "torii get mesh default --config-file west.context")
        self.spawn("orders", "torii demo-app --address 127.0.0.1:7103 --message orders")
        tags = {"kuma.io/service": "orders", "kuma.io/protocol": "http"}
        proxies = {
            "orders": {"inbound": [{"port": 7003, "servicePort": 7103, "serviceAddress": "127.0.0.1", "tags": tags}]},
            "gateway": {"gateway": {"type": "BUILTIN", "tags": {"kuma.io/service": "west-edge"}}},
            "ingress": {"port": 10001, "advertisedAddress": self.address, "advertisedPort": 10001},
        }
        for name, networking in proxies.items():
            kind = {"type": "ZoneIngress"} if name == "ingress" else {"type": "Dataplane", "mesh": "default"}
            resource = {**kind, "name": f"west-{name}", "networking": {"address": self.address, **networking}}
            self.spawn(
                f"west-{name}",
                f"torii dp run --cp-address https://127.0.0.1:5678 --ca-cert-file west/ca.crt --envoy {ENVOY}"
                f" --concurrency 1 --dataplane-token-file west-{name}.token --dataplane '{json.dumps(resource)}'",
            )

    def install_kuma(self):
        self.sh(f"unshare --mount bash -euc {shlex.quote(BUILD_IMAGES)}")
        values = {
            "global.image.registry": f"{registry.PUBLIC}/test",
            "controlPlane.resources.requests.cpu": "50m",
            "controlPlane.resources.limits.memory": "1Gi",
            "controlPlane.envVars.KUMA_REPORTS_ENABLED": "false",
            "controlPlane.envVars.KUMA_RUNTIME_KUBERNETES_INJECTOR_SIDECAR_CONTAINER_DRAIN_TIME": "3s",
        }
        self.sh(
            f"""kubectl create namespace {NAMESPACE}
            kubectl create secret generic torii-ca -n {NAMESPACE} --from-file=ca.crt
            kumactl install control-plane --mode zone --zone east --kds-global-address grpcs://{self.address}:5685 \
                --tls-kds-zone-client-secret torii-ca --ingress-enabled --egress-enabled --dataplane-init-repository kuma-dp \
                --set {",".join(map("=".join, values.items()))} | kubectl apply --server-side -f -"""
        )
        self.until("Kuma has the mesh", "kubectl get mesh default")
        self.apply_objects()

    def apply_objects(self):
        apply_when_available(self.east, OBJECTS)
