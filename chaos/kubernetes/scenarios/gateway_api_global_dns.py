"""With the guide's flags, one external-dns in the global cluster publishes all zones, except a drained one."""

import re

import pytest

from chaos.harness.files import code_blocks
from chaos.kubernetes.chart import torii
from chaos.kubernetes.global_gateway import serve_shop
from chaos.kubernetes.scenarios.gateway_api_integrations import start_external_dns


@pytest.mark.group("failover", order=2)
@pytest.mark.integrations
def test_gateway_api_global_dns(zones):
    global_cluster = zones.global_cluster
    in_east, in_west = serve_shop(zones)
    _, flags = code_blocks("docs/guides/traffic/global-traffic.md", "text")
    program = start_external_dns(global_cluster, flags)

    def record():
        log = (global_cluster.dir / "external-dns.log").read_text()
        return set(re.findall(r'msg="(?:CREATE|UPDATE \(new\)): foo.example.com \d+ IN A +([\d.;]+)', log)[-1].split(";"))

    try:
        global_cluster.wait_until("the record has both zones", lambda: record() == {in_east, in_west})
        torii(global_cluster, "zone drain east --force")
        global_cluster.wait_until("the drained zone leaves the record", lambda: record() == {in_west})
        torii(global_cluster, "zone undrain east")
        global_cluster.wait_until("it returns", lambda: record() == {in_east, in_west})
    finally:
        program.kill()
        program.wait()
