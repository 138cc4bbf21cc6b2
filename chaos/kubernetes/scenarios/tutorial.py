"""The commands of the Kubernetes tutorial work as printed, and so does installing images without a registry."""

import pytest

from chaos.harness.files import REPO_ROOT, code_blocks
from chaos.kubernetes.chart import SYSTEM_NAMESPACE, remove_installation
from chaos.kubernetes.cluster import ENVOY
from chaos.kubernetes.registry import PUBLIC

# The tests already run as root. The private mount namespace gives the registry its name, and removes buildah's mounts.
PRELUDE = """
sudo() { "$@"; }
mount --bind hosts /etc/hosts
"""


@pytest.mark.group("install", order=2)
@pytest.mark.main
def test_tutorial(cluster):
    create_checkout(cluster)
    compile_block, *blocks = code_blocks("docs/tutorials/kubernetes.md", "sh")
    # An optimized build takes most of an hour, so the checkout has the binaries under test instead.
    assert compile_block.startswith("cargo build --release"), compile_block
    output = run_script(cluster, "".join(blocks))
    (response,) = code_blocks("docs/tutorials/kubernetes.md", "text")
    assert response.strip() in output.splitlines(), output
    remove_installation(cluster)
    print("  the tutorial's request succeeds", flush=True)

    (load,) = (block for block in code_blocks("docs/install/containers.md", "sh") if "images import" in block)
    install = next(block for block in code_blocks("docs/install/kubernetes.md", "sh") if "mode=standalone" in block)
    run_script(cluster, load + install)
    cluster.kubectl(f"rollout status deployment torii-control-plane -n {SYSTEM_NAMESPACE} --timeout=5m")
    print("  the chart's default image names match the loaded images", flush=True)
    cluster.helm("uninstall", "torii", "--namespace", SYSTEM_NAMESPACE)
    remove_installation(cluster)


def create_checkout(cluster):
    """Turns the cluster's directory into a checkout in which `cargo build` and `download-envoy.sh` have run."""
    links = {"deploy": REPO_ROOT / "deploy", "target/release": cluster.shared.images / "bin", "target/envoy/envoy": ENVOY}
    for name, target in links.items():
        (cluster.dir / name).parent.mkdir(parents=True, exist_ok=True)
        (cluster.dir / name).symlink_to(target)
    files = {
        "hosts": f"127.0.0.1 localhost {PUBLIC}\n",
        "registries.conf": f'[[registry]]\nlocation = "{PUBLIC}"\ninsecure = true\n',
        "storage.conf": f'[storage]\ndriver = "overlay"\ngraphroot = "{cluster.dir}/graph"\nrunroot = "{cluster.dir}/run"\n',
    }
    for name, text in files.items():
        (cluster.dir / name).write_text(text)


def run_script(cluster, script):
    environment = [
        f"CONTAINERS_REGISTRIES_CONF={cluster.dir}/registries.conf",
        f"CONTAINERS_STORAGE_CONF={cluster.dir}/storage.conf",
        f"CONTAINERD_ADDRESS=/proc/{cluster.node.namespaces.pid}/root/run/containerd/containerd.sock",
    ]
    return cluster.run_command(["env", *environment, "unshare", "--mount", "bash", "-euxc", PRELUDE + script]).stdout
