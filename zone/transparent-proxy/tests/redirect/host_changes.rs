//! Tests how the rules follow the host's nameservers, and what the sidecar learns from them.

use torii_transparent_proxy::{
    Heartbeat, RedirectConfig, install, parse_port_ranges, redirected_nameservers,
};

use crate::network::{
    APPLICATION, LOCAL_IP, LOCAL_IPV6, PROXY, REMOTE_IP, as_user, run_in_namespace, udp_request,
};
use crate::{nameservers, send_heartbeat, start_servers, test_config};

#[test]
#[ignore = "needs root, nftables, IPv6"]
fn forwarder_on_any_local_address_is_recognized() {
    run_in_namespace(
        "host_changes::forwarder_on_any_local_address_is_recognized",
        || {
            let remote = format!("{REMOTE_IP}:53").parse().unwrap();
            for nonlocal_bind in ["0", "1"] {
                std::fs::write("/proc/sys/net/ipv4/ip_nonlocal_bind", nonlocal_bind).unwrap();
                for forwarder in [format!("{LOCAL_IP}:53"), format!("[{LOCAL_IPV6}]:53")] {
                    let forwarder = forwarder.parse().unwrap();
                    assert_eq!(redirected_nameservers(&[forwarder, remote]), [forwarder]);
                }
            }
        },
    );
}

#[test]
#[ignore = "needs root, nftables, IPv6"]
fn withdrawn_nameserver_is_no_longer_redirected() {
    run_in_namespace(
        "host_changes::withdrawn_nameserver_is_no_longer_redirected",
        || {
            start_servers();
            for fail_open in [true, false] {
                install(&RedirectConfig {
                    fail_open,
                    ..test_config()
                })
                .unwrap();
                for (withdrawn, expected) in [(0, ["world", "proxy"]), (1, ["proxy", "world"])] {
                    as_user(PROXY, send_heartbeat);
                    as_user(PROXY, move || {
                        Heartbeat::new()
                            .unwrap()
                            .withdraw_nameservers(&[nameservers()[withdrawn]])
                    });
                    std::thread::sleep(Heartbeat::WITHDRAWAL_DELAY);
                    let responses: Vec<_> = nameservers()
                        .into_iter()
                        .map(|server| udp_request(APPLICATION, &server.to_string()))
                        .collect();
                    assert_eq!(responses, expected, "fail_open: {fail_open}");
                }
            }
        },
    );
}

#[test]
#[ignore = "needs root, nftables, IPv6"]
fn sidecar_lists_excluded_inbound_ports() {
    run_in_namespace("host_changes::sidecar_lists_excluded_inbound_ports", || {
        let excluded = || as_user(PROXY, || Heartbeat::new().unwrap().excluded_inbound_ports());
        assert_eq!(excluded(), []);
        let mut config = test_config();
        config.exclusions.inbound_ports = parse_port_ranges("1,22,5680-5682,65000-65535").unwrap();
        install(&config).unwrap();
        assert_eq!(excluded(), config.exclusions.inbound_ports);
        config.inbound_port = None;
        install(&config).unwrap();
        assert_eq!(excluded(), parse_port_ranges("1-65535").unwrap());
    });
}
