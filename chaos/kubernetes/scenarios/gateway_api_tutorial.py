"""The commands of the Gateway API quickstart work as printed."""

import pytest

from chaos.harness.files import code_blocks
from chaos.kubernetes.gateway_api import download
from chaos.kubernetes.registry import PUBLIC

PAGE = "docs/tutorials/gateway-api.md"


@pytest.mark.group("tenants", order=1)
@pytest.mark.main
def test_gateway_api_tutorial(cluster):
    crds, chart, *blocks = code_blocks(PAGE, "sh")
    # The group's fixture has done the same, with the CRDs from the Go module because the cluster has no network.
    version = download("crds").parents[2].name.partition("@")[2]
    assert f"/{version}/standard-install.yaml" in crds and "helm install torii" in chart, (crds, chart)
    script = f"REGISTRY={PUBLIC}/test\n{''.join(blocks)}"
    output = cluster.run_command(["bash", "-euxc", script]).stdout
    (response,) = code_blocks(PAGE, "text")
    assert response.strip() in output.splitlines(), output
