//! A transparent sidecar beside other software on its host: containers and DNS forwarders.

use torii_local::wait_until;

use crate::DEADLINE;
use crate::sidecar_host::VAULT;
use crate::sidecar_host::{UNDECLARED, assert_closed, on_host, shell, wait_for_response};
use crate::transparent_proxy::curl;

/// The NAT rules of `docker run -p 7001:8066 -p 7009:8066`, with the neighbor as the container. The
/// host's servers on these ports stand in for Docker's userland proxy.
const DOCKER_RULES: &str = "\
iptables -t nat -N DOCKER
iptables -t nat -A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER
iptables -t nat -A OUTPUT ! -d 127.0.0.0/8 -m addrtype --dst-type LOCAL -j DOCKER
for port in 7001 7009; do
    iptables -t nat -A DOCKER -p tcp --dport $port -j DNAT --to-destination 10.77.0.2:8066
done";
const CONTAINERS: &str = "\
{type: Dataplane, mesh: default, name: containers, networking: {address: 10.77.0.1,
  transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001},
  inbound: [
    {port: 7001, tags: {kuma.io/service: hanging}},
    {port: 7009, serviceAddress: 127.0.0.1, tags: {kuma.io/service: working}},
    {port: 7010, tags: {kuma.io/service: excluded}}]}}";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, root, nftables, iptables, IPv6, curl"]
async fn published_and_excluded_inbounds_are_reported_with_fix() {
    const TEST_NAME: &str = "host_conflicts::published_and_excluded_inbounds_are_reported_with_fix";
    on_host(TEST_NAME, async |host| {
        shell(DOCKER_RULES);
        let advice =
            shell("$TORII install transparent-proxy --user daemon --exclude-inbound-ports 7010");
        assert!(advice.contains("port 7001,7009 is published"), "{advice}");
        host.start_torii_agent("containers", CONTAINERS).await;
        let fix = "`serviceAddress: 127.0.0.1` in networking.inbound[0]";
        host.wait_for_log("containers", fix).await;
        wait_for_response(curl, &["http://working.mesh/"], "admin").await;
        assert_closed(&UNDECLARED);
        host.wait_for_log("containers", "exclude port 7010").await;
        host.wait_for_status("exclude port 7010").await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, root, nftables, IPv6, curl"]
async fn upstream_of_new_local_forwarder_is_not_redirected() {
    const TEST_NAME: &str = "host_conflicts::upstream_of_new_local_forwarder_is_not_redirected";
    on_host(TEST_NAME, async |host| {
        let redirected_with = async |nameserver: &str| {
            let listed = wait_until("the nameserver is redirected", DEADLINE, || async {
                let set = shell("nft list set inet torii servers4");
                if set.contains(nameserver) { Ok(set) } else { Err(set) }
            });
            listed.await.unwrap()
        };
        shell("echo nameserver 10.77.0.2 > /etc/resolv.conf; $TORII install transparent-proxy --user daemon");
        host.start_torii_agent("vault", VAULT).await;
        redirected_with("10.77.0.2").await;
        shell("printf 'nameserver 10.77.0.1\\nnameserver 10.77.0.2\\n' > /etc/resolv.conf");
        let set = redirected_with("10.77.0.1").await;
        assert!(!set.contains("10.77.0.2"), "{set}");
    })
    .await;
}
