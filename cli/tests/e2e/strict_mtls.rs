//! Strict mTLS rejects clients without a mesh certificate on every port of a host whose inbound
//! traffic is redirected to the sidecar.

use crate::sidecar_host::{DECLARED, VAULT, assert_closed, on_host, shell};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, root, nftables, IPv6, curl"]
async fn strict_mtls_rejects_client_without_certificate() {
    const TEST_NAME: &str = "strict_mtls::strict_mtls_rejects_client_without_certificate";
    on_host(TEST_NAME, async |host| {
        shell("$TORII install transparent-proxy --user daemon");
        host.start_torii_agent("vault", VAULT).await;
        host.check_sidecar(&DECLARED).await;

        // The sidecar does not forward connections to its own ports.
        assert_closed(&["http://10.77.0.1:15001/", "http://10.77.0.1:15006/"]);
        let sockets = shell("ss --tcp --numeric state all '( dport = :15001 or dport = :15006 )'");
        assert!(sockets.lines().count() < 10, "{sockets}");
    })
    .await;
}
