//! Strict mTLS rejects clients without a mesh certificate on every port of a host whose inbound
//! traffic is redirected to the sidecar.

use crate::sidecar_host::{DECLARED, VAULT, assert_closed, on_host, shell};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, root, nftables, IPv6, curl"]
async fn strict_mtls_rejects_client_without_certificate() {
    const TEST_NAME: &str = "strict_mtls::strict_mtls_rejects_client_without_certificate";
    on_host(TEST_NAME, async |host| {
        shell("$TORII install transparent-proxy --user daemon");
        // This application is on the neighbor, as one in a container on a bridge would be.
        let remote = "inbound: [{port: 7002, serviceAddress: 10.77.0.2, servicePort: 8066, \
                      tags: {kuma.io/service: remote, kuma.io/protocol: http}}, ";
        host.start_torii_agent("vault", &VAULT.replace("inbound: [", remote))
            .await;
        host.check_sidecar(&DECLARED).await;
        crate::sidecar_host::wait_for_response(
            crate::transparent_proxy::curl,
            &["http://remote.mesh/"],
            "outside",
        )
        .await;

        // The sidecar does not forward connections to its own ports.
        assert_closed(&["http://10.77.0.1:15001/", "http://10.77.0.1:15006/"]);
        let sockets = shell("ss --tcp --numeric state all '( dport = :15001 or dport = :15006 )'");
        assert!(sockets.lines().count() < 10, "{sockets}");
    })
    .await;
}
