//! Tests the rules in a real kernel. One network namespace holds the applications and a fake
//! sidecar, and a second one acts as a remote host.
//!
//! The tests need root and nftables.

#![allow(clippy::unwrap_used, reason = "test helpers")]

mod host_changes;
mod network;

use std::net::{SocketAddrV6, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use torii_transparent_proxy::{
    DnsRedirect, Exclusions, Heartbeat, RedirectConfig, RedirectError, RulesPresence, install,
    uninstall,
};

use network::{
    APPLICATION, LOCAL_IP, LOCAL_IPV6, PROXY, REMOTE_IP, REMOTE_IPV6, as_user, in_netns,
    on_remote_host, run_in_namespace, serve, tcp_request, udp_request,
};

const INBOUND: u16 = 15006;
const OUTBOUND: u16 = 15001;
const DNS: u16 = 15053;
/// VIPs of a mesh hostname.
const VIPS: [&str; 2] = ["240.0.0.5:80", "[fd00:240::f000:5]:80"];

fn test_config() -> RedirectConfig {
    RedirectConfig {
        proxy_uid: PROXY,
        inbound_port: Some(INBOUND),
        outbound_port: OUTBOUND,
        dns_port: DNS,
        dns_redirect: DnsRedirect::ResolvConf,
        nameservers: vec![REMOTE_IP.parse().unwrap(), REMOTE_IPV6.parse().unwrap()],
        fail_open: true,
        ipv6: true,
        vip_cidrs: vec![
            "240.0.0.0/4".parse().unwrap(),
            "fd00:240::/64".parse().unwrap(),
        ],
        exclusions: Exclusions {
            inbound_ports: vec![22.into()],
            outbound_ports: vec![81.into()],
            users: vec!["tcp:80:1001".parse().unwrap()],
            ..Exclusions::default()
        },
    }
}

/// Starts the fake servers on both hosts. Each responds with its own name.
fn start_servers() {
    // `[::]` accepts both IPv4 and IPv6.
    serve(&format!("[::]:{INBOUND}"), "inbound");
    serve(&format!("[::]:{OUTBOUND}"), "proxy");
    serve("[::]:8080", "application");
    serve("[::]:22", "application");
    for host in ["127.0.0.1", "[::1]"] {
        serve(&format!("{host}:{DNS}"), "proxy");
    }
    on_remote_host(|| {
        for port in [53, 80, 81] {
            serve(&format!("[::]:{port}"), "world");
        }
    });
}

fn connect_as_app(address: &str) -> String {
    let address = address.to_owned();
    as_user(APPLICATION, move || tcp_request(&address))
}

fn list_ruleset() -> String {
    let output = std::process::Command::new("nft")
        .args(["list", "ruleset"])
        .output()
        .unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    // Remove the expiry timers, which change between listings.
    let words = text.split_inclusive(char::is_whitespace);
    words
        .filter(|word| !word.contains("ms") && !word.ends_with("s\n"))
        .collect()
}

fn nameservers() -> Vec<std::net::SocketAddr> {
    vec![
        format!("{REMOTE_IP}:53").parse().unwrap(),
        format!("[{REMOTE_IPV6}]:53").parse().unwrap(),
    ]
}

/// A fake sidecar that sends heartbeats until it is dropped. Like a killed process, it sends no
/// shutdown signal.
struct FakeSidecar {
    stopped: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl FakeSidecar {
    fn start() -> Self {
        assert_eq!(
            as_user(PROXY, send_heartbeat),
            (RulesPresence::Installed, RulesPresence::Installed)
        );
        let stopped = Arc::new(AtomicBool::new(false));
        let stop_flag = stopped.clone();
        let thread = std::thread::spawn(move || {
            as_user(PROXY, move || {
                while !stop_flag.load(Ordering::Relaxed) {
                    send_heartbeat();
                    std::thread::sleep(Duration::from_millis(100));
                }
            });
        });
        Self {
            stopped,
            thread: Some(thread),
        }
    }
}

impl Drop for FakeSidecar {
    fn drop(&mut self) {
        self.stopped.store(true, Ordering::Relaxed);
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

fn send_heartbeat() -> (RulesPresence, RulesPresence) {
    let heartbeat = Heartbeat::new().unwrap();
    (
        heartbeat.signal_outbound_ready(),
        heartbeat.signal_dns_ready(&nameservers()),
    )
}

/// Returns whether connections to the IPv6 VIP are redirected.
fn is_ipv6_vip_redirected() -> bool {
    let vip = VIPS[1].parse::<SocketAddrV6>().unwrap();
    Heartbeat::new().unwrap().is_redirected(*vip.ip())
}

#[test]
#[ignore = "needs root, nftables, IPv6"]
fn sidecar_detects_when_ipv6_is_not_redirected() {
    run_in_namespace("sidecar_detects_when_ipv6_is_not_redirected", || {
        assert!(
            as_user(PROXY, is_ipv6_vip_redirected),
            "redirection is assumed when other software may own the rules"
        );
        let without_ipv6 = RedirectConfig {
            ipv6: false,
            ..test_config()
        };
        install(&without_ipv6).unwrap();
        assert!(
            !as_user(PROXY, is_ipv6_vip_redirected),
            "the rules exclude IPv6"
        );
        install(&test_config()).unwrap();
        assert!(as_user(PROXY, is_ipv6_vip_redirected));
        let mut flush = std::process::Command::new("ip");
        flush.args(["-6", "route", "delete", "default"]);
        assert!(flush.status().unwrap().success());
        assert!(!as_user(PROXY, is_ipv6_vip_redirected), "no IPv6 route");
    });
}

#[test]
#[ignore = "needs root, nftables, IPv6"]
fn sidecar_detects_outbound_and_dns_port_mismatch() {
    run_in_namespace("sidecar_detects_outbound_and_dns_port_mismatch", || {
        let mismatches = || {
            let heartbeat = Heartbeat::new().unwrap();
            (
                heartbeat.mismatched_outbound_port(OUTBOUND),
                heartbeat.mismatched_dns_port(DNS),
            )
        };
        assert_eq!(
            as_user(PROXY, mismatches),
            (None, None),
            "no rules are installed"
        );
        for (outbound, dns, dns_redirect, fail_open, expected) in [
            (OUTBOUND, DNS, DnsRedirect::ResolvConf, true, (None, None)),
            (
                15002,
                DNS,
                DnsRedirect::ResolvConf,
                true,
                (Some(15002), None),
            ),
            (OUTBOUND, 15054, DnsRedirect::All, true, (None, Some(15054))),
            (OUTBOUND, 15054, DnsRedirect::None, true, (None, None)),
            (
                65535,
                1,
                DnsRedirect::ResolvConf,
                false,
                (Some(65535), Some(1)),
            ),
        ] {
            install(&RedirectConfig {
                outbound_port: outbound,
                dns_port: dns,
                dns_redirect,
                fail_open,
                ..test_config()
            })
            .unwrap();
            assert_eq!(as_user(PROXY, mismatches), expected);
            assert_eq!(as_user(APPLICATION, mismatches), (None, None));
        }
    });
}

#[test]
#[ignore = "needs root, nftables, IPv6"]
fn sidecar_detects_inbound_port_mismatch() {
    run_in_namespace("sidecar_detects_inbound_port_mismatch", || {
        let mismatch = || Heartbeat::new().unwrap().mismatched_inbound_port(INBOUND);
        for (inbound, expected) in [
            (Some(INBOUND), None),
            (Some(15007), Some(15007)),
            (None, None),
        ] {
            install(&RedirectConfig {
                inbound_port: inbound,
                ..test_config()
            })
            .unwrap();
            assert_eq!(as_user(PROXY, mismatch), expected);
        }
    });
}

#[test]
#[ignore = "needs root, nftables, IPv6"]
fn outbound_port_exclusion_does_not_apply_to_vips() {
    run_in_namespace("outbound_port_exclusion_does_not_apply_to_vips", || {
        start_servers();
        install(&test_config()).unwrap();
        let _proxy = FakeSidecar::start();
        assert_eq!(connect_as_app(&format!("{REMOTE_IP}:81")), "world");
        for vip in ["240.0.0.2:81", "[fd00:240::2]:81"] {
            assert_eq!(connect_as_app(vip), "proxy", "{vip}");
        }
    });
}

#[test]
#[ignore = "needs root, nftables, IPv6"]
fn changing_redirect_port_discards_heartbeat() {
    run_in_namespace("changing_redirect_port_discards_heartbeat", || {
        start_servers();
        for (outbound, dns, expected) in [
            (15002, DNS, ["world", "proxy"]),
            (OUTBOUND, 15054, ["proxy", "world"]),
        ] {
            install(&test_config()).unwrap();
            as_user(PROXY, send_heartbeat);
            install(&RedirectConfig {
                outbound_port: outbound,
                dns_port: dns,
                ..test_config()
            })
            .unwrap();
            let connection = connect_as_app(&format!("{REMOTE_IP}:80"));
            let name = udp_request(APPLICATION, &format!("{REMOTE_IP}:53"));
            assert_eq!([connection, name], expected);
        }
    });
}

#[test]
#[ignore = "needs root, nftables, IPv6"]
fn fail_open_redirects_only_while_sidecar_is_alive() {
    run_in_namespace("fail_open_redirects_only_while_sidecar_is_alive", || {
        start_servers();
        let before = list_ruleset();
        install(&test_config()).unwrap();
        let remote = format!("{REMOTE_IP}:80");
        let remote_v6 = format!("[{REMOTE_IPV6}]:80");
        let server = format!("{REMOTE_IP}:53");
        let server_v6 = format!("[{REMOTE_IPV6}]:53");

        // Without a sidecar, the host keeps its connectivity and connections to VIPs fail
        // immediately.
        assert_eq!(connect_as_app(&remote), "world");
        assert_eq!(udp_request(APPLICATION, &server), "world");
        for vip in VIPS {
            let started = Instant::now();
            assert_eq!(connect_as_app(vip), "refused", "{vip}");
            assert!(started.elapsed() < Duration::from_secs(1));
        }

        // The broadcast address is inside the VIP CIDR but must not be rejected.
        let sent = as_user(APPLICATION, || {
            let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
            socket.set_broadcast(true).unwrap();
            socket.send_to(b"ping", "255.255.255.255:67")
        });
        assert!(sent.is_ok(), "{sent:?}");

        // Heartbeats from other users are ignored.
        assert_eq!(
            as_user(APPLICATION, send_heartbeat),
            (RulesPresence::Missing, RulesPresence::Missing)
        );
        assert_eq!(connect_as_app(&remote), "world");
        let proxy = FakeSidecar::start();

        for address in [&remote, &remote_v6, &server, &server_v6] {
            assert_eq!(connect_as_app(address), "proxy", "{address}");
            let address = address.clone();
            assert_eq!(as_user(PROXY, move || tcp_request(&address)), "world");
        }
        for name in VIPS {
            assert_eq!(connect_as_app(name), "proxy", "{name}");
        }
        for server in [&server, &server_v6] {
            assert_eq!(udp_request(APPLICATION, server), "proxy", "{server}");
            assert_eq!(udp_request(PROXY, server), "world", "{server}");
        }
        assert_eq!(connect_as_app(&format!("{REMOTE_IP}:81")), "world");
        assert_eq!(as_user(1001, move || tcp_request(&remote)), "world");

        // The sidecar can detect which addresses the rules treat as VIPs.
        for (vip, is_vip) in [("240.0.0.5", true), ("198.18.0.5", false)] {
            let is_covered = as_user(PROXY, move || {
                Heartbeat::new()
                    .unwrap()
                    .is_vip_covered(vip.parse().unwrap())
            });
            assert_eq!(is_covered, is_vip, "{vip}");
        }
        assert!(as_user(PROXY, is_ipv6_vip_redirected), "IPv6 is redirected");
        drop(proxy);

        // Reinstalling changes nothing and keeps the recorded heartbeats.
        let installed = list_ruleset();
        install(&test_config()).unwrap();
        assert_eq!(list_ruleset(), installed);

        // Redirection stops immediately after a shutdown signal, and after the heartbeat timeout if
        // the sidecar is killed.
        let wait_for_bypass = || {
            let started = Instant::now();
            while connect_as_app(&remote_v6) != "world"
                || udp_request(APPLICATION, &server) != "world"
            {
                assert!(
                    started.elapsed() < Duration::from_secs(60),
                    "traffic is still redirected"
                );
                std::thread::sleep(Duration::from_millis(50));
            }
            started.elapsed()
        };
        as_user(PROXY, || {
            Heartbeat::new().unwrap().signal_shutdown(&nameservers())
        });
        assert!(wait_for_bypass() < Duration::from_secs(9));
        let proxy = FakeSidecar::start();
        assert_eq!(connect_as_app(&remote_v6), "proxy");
        drop(proxy);
        assert!(wait_for_bypass() > Duration::from_secs(1));

        assert!(uninstall().unwrap());
        assert_eq!(list_ruleset(), before);
        assert!(!uninstall().unwrap());
    });
}

#[test]
#[ignore = "needs root, nftables, IPv6"]
fn inbound_traffic_is_redirected_without_heartbeat() {
    run_in_namespace("inbound_traffic_is_redirected_without_heartbeat", || {
        start_servers();
        let connect_inbound = |address: String| on_remote_host(move || tcp_request(&address));
        assert_eq!(connect_inbound(format!("{LOCAL_IP}:8080")), "application");
        install(&test_config()).unwrap();
        assert_eq!(connect_inbound(format!("{LOCAL_IP}:8080")), "inbound");
        assert_eq!(connect_inbound(format!("[{LOCAL_IPV6}]:8080")), "inbound");
        assert_eq!(connect_inbound(format!("{LOCAL_IP}:22")), "application");
        // The sidecar's connection to its own service is redirected like any inbound
        // connection. An application's connection to the local host is not.
        assert_eq!(
            as_user(PROXY, || tcp_request(&format!("{LOCAL_IP}:8080"))),
            "inbound"
        );
        assert_eq!(
            as_user(PROXY, || tcp_request("127.0.0.1:8080")),
            "application"
        );
        assert_eq!(connect_as_app(&format!("{LOCAL_IP}:8080")), "application");

        // Gateways bind their ports directly.
        let gateway = RedirectConfig {
            inbound_port: None,
            ..test_config()
        };
        install(&gateway).unwrap();
        assert_eq!(connect_inbound(format!("{LOCAL_IP}:8080")), "application");
    });
}

#[test]
#[ignore = "needs root, nftables, IPv6"]
fn fail_closed_redirects_without_heartbeat() {
    run_in_namespace("fail_closed_redirects_without_heartbeat", || {
        start_servers();
        let closed = RedirectConfig {
            fail_open: false,
            ..test_config()
        };
        install(&closed).unwrap();
        assert_eq!(connect_as_app(&format!("{REMOTE_IP}:80")), "proxy");
        assert_eq!(
            udp_request(APPLICATION, &format!("{REMOTE_IP}:53")),
            "proxy"
        );
        // Not every DNS proxy supports TCP, so TCP queries are redirected only after a heartbeat.
        assert_eq!(connect_as_app(&format!("{REMOTE_IP}:53")), "world");
        let _proxy = FakeSidecar::start();
        assert_eq!(connect_as_app(&format!("{REMOTE_IP}:53")), "proxy");
    });
}

#[test]
#[ignore = "needs root, nftables, IPv6"]
fn redirect_all_dns_covers_any_nameserver() {
    run_in_namespace("redirect_all_dns_covers_any_nameserver", || {
        start_servers();
        let all = RedirectConfig {
            dns_redirect: DnsRedirect::All,
            ..test_config()
        };
        install(&all).unwrap();
        // A nameserver that is neither configured nor in a heartbeat.
        assert_eq!(udp_request(APPLICATION, "9.9.9.9:53"), "nothing");
        let _proxy = FakeSidecar::start();
        assert_eq!(udp_request(APPLICATION, "9.9.9.9:53"), "proxy");
    });
}

#[test]
#[ignore = "needs root, nftables, IPv6"]
fn rejected_rules_leave_table_unchanged() {
    run_in_namespace("rejected_rules_leave_table_unchanged", || {
        // One set is over its size limit, so the whole transaction fails and the old rules remain.
        install(&test_config()).unwrap();
        let installed = list_ruleset();
        let oversized = RedirectConfig {
            fail_open: false,
            nameservers: (0..2000)
                .map(|n| std::net::Ipv4Addr::from(n).into())
                .collect(),
            ..test_config()
        };
        let result = install(&oversized);
        assert!(
            matches!(result, Err(RedirectError::Rejected(_))),
            "{result:?}"
        );
        assert_eq!(list_ruleset(), installed);
    });
}

/// Sets up a masqueraded container and a stateful firewall that accepts only established traffic.
const CONTAINER_SETUP: &str = "\
ip netns add container
ip link add c0 type veth peer name eth0 netns container
ip address add 10.88.0.1/24 dev c0
ip link set c0 up
ip -n container address add 10.88.0.2/24 dev eth0
ip -n container link set eth0 up
ip -n container route add default via 10.88.0.1
echo 1 > /proc/sys/net/ipv4/ip_forward
nft -f - <<END
table inet others {
  chain out { type nat hook postrouting priority 100; oifname eth0 ip saddr 10.88.0.0/24 masquerade; }
  chain in { type filter hook input priority 0; policy drop; iifname lo accept; ct state established accept; }
}
END";

#[test]
#[ignore = "needs root, nftables, IPv6"]
fn dns_queries_that_bypass_sidecar_get_responses() {
    run_in_namespace("dns_queries_that_bypass_sidecar_get_responses", || {
        start_servers();
        let mut setup = std::process::Command::new("sh");
        assert!(
            setup
                .args(["-ec", CONTAINER_SETUP])
                .status()
                .unwrap()
                .success()
        );
        let server = format!("{REMOTE_IP}:53");
        let excluded_uid = 1001;
        let query_as = |uid: u32| udp_request(uid, &server);
        let container = || {
            let server = format!("{REMOTE_IP}:53");
            in_netns("container", move || udp_request(APPLICATION, &server))
        };
        assert_eq!(container(), "world");
        for dns_redirect in [DnsRedirect::ResolvConf, DnsRedirect::All] {
            let mut config = test_config();
            config.dns_redirect = dns_redirect;
            config.exclusions.users = vec!["udp:53:1001".parse().unwrap()];
            install(&config).unwrap();
            assert_eq!(
                query_as(APPLICATION),
                "world",
                "{dns_redirect:?}: no proxy yet"
            );
            let _proxy = FakeSidecar::start();
            assert_eq!(query_as(APPLICATION), "proxy", "{dns_redirect:?}");
            assert_eq!(container(), "world", "{dns_redirect:?}");
            for uid in [PROXY, excluded_uid] {
                assert_eq!(query_as(uid), "world", "{dns_redirect:?}: {uid}");
            }
            uninstall().unwrap();
        }
    });
}
