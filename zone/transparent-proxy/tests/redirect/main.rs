//! The rules in a kernel: a machine with applications and a stand-in for the proxy, and the world behind a cable.
//!
//! Only root can have such networks; without that, or without nftables, the tests are skipped.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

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
    APPLICATION, HERE, HERE_6, PROXY, WORLD, WORLD_6, as_user, ask, in_a_network, inside, outside,
    question, serve,
};

const INBOUND: u16 = 15006;
const OUTBOUND: u16 = 15001;
const DNS: u16 = 15053;
/// Stands for a name.
const VIRTUAL: [&str; 2] = ["240.0.0.5:80", "[fd00:240::f000:5]:80"];

fn redirection() -> RedirectConfig {
    RedirectConfig {
        proxy: PROXY,
        inbound: Some(INBOUND),
        outbound: OUTBOUND,
        dns: DNS,
        questions: DnsRedirect::Own,
        servers: vec![WORLD.parse().unwrap(), WORLD_6.parse().unwrap()],
        open: true,
        ipv6: true,
        virtual_addresses: vec![
            "240.0.0.0/4".parse().unwrap(),
            "fd00:240::/64".parse().unwrap(),
        ],
        spared: Exclusions {
            inbound_ports: vec![22.into()],
            outbound_ports: vec![81.into()],
            users: vec!["tcp:80:1001".parse().unwrap()],
            ..Exclusions::default()
        },
    }
}

/// Starts whatever answers on the machine and in the world: each says its name.
fn everybody() {
    // Both families.
    serve(&format!("[::]:{INBOUND}"), "inbound");
    serve(&format!("[::]:{OUTBOUND}"), "proxy");
    serve("[::]:8080", "application");
    serve("[::]:22", "application");
    for host in ["127.0.0.1", "[::1]"] {
        serve(&format!("{host}:{DNS}"), "proxy");
    }
    outside(|| {
        for port in [53, 80, 81] {
            serve(&format!("[::]:{port}"), "world");
        }
    });
}

fn application(address: &str) -> String {
    let address = address.to_owned();
    as_user(APPLICATION, move || ask(&address))
}

fn listing() -> String {
    let output = std::process::Command::new("nft")
        .args(["list", "ruleset"])
        .output()
        .unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    // Times run.
    let words = text.split_inclusive(char::is_whitespace);
    words
        .filter(|word| !word.contains("ms") && !word.ends_with("s\n"))
        .collect()
}

fn servers() -> Vec<std::net::SocketAddr> {
    vec![
        format!("{WORLD}:53").parse().unwrap(),
        format!("[{WORLD_6}]:53").parse().unwrap(),
    ]
}

/// A proxy that tells that it lives until it is dropped, which is as if it were killed: it says no goodbye.
struct Living {
    gone: Arc<AtomicBool>,
    teller: Option<JoinHandle<()>>,
}

impl Living {
    fn start() -> Self {
        assert_eq!(
            as_user(PROXY, tell),
            (RulesPresence::Yes, RulesPresence::Yes)
        );
        let gone = Arc::new(AtomicBool::new(false));
        let seen = gone.clone();
        let teller = std::thread::spawn(move || {
            as_user(PROXY, move || {
                while !seen.load(Ordering::Relaxed) {
                    tell();
                    std::thread::sleep(Duration::from_millis(100));
                }
            });
        });
        Self {
            gone,
            teller: Some(teller),
        }
    }
}

impl Drop for Living {
    fn drop(&mut self) {
        self.gone.store(true, Ordering::Relaxed);
        let _ = self.teller.take().map(JoinHandle::join);
    }
}

fn tell() -> (RulesPresence, RulesPresence) {
    let beat = Heartbeat::new().unwrap();
    (beat.takes_connections(), beat.answers_questions(&servers()))
}

/// Whether applications get to the IPv6 address of a name.
fn leads() -> bool {
    let name = VIRTUAL[1].parse::<SocketAddrV6>().unwrap();
    Heartbeat::new().unwrap().leads(*name.ip())
}

#[test]
fn a_proxy_knows_that_ipv6_does_not_come_to_it() {
    in_a_network("a_proxy_knows_that_ipv6_does_not_come_to_it", || {
        assert!(as_user(PROXY, leads), "the rules may be somebody else's");
        let spared = RedirectConfig {
            ipv6: false,
            ..redirection()
        };
        install(&spared).unwrap();
        assert!(!as_user(PROXY, leads), "the rules spare IPv6");
        install(&redirection()).unwrap();
        assert!(as_user(PROXY, leads));
        let mut flush = std::process::Command::new("ip");
        flush.args(["-6", "route", "delete", "default"]);
        assert!(flush.status().unwrap().success());
        assert!(!as_user(PROXY, leads), "there is no way");
    });
}

#[test]
fn a_proxy_knows_which_other_ports_the_rules_have() {
    in_a_network("a_proxy_knows_which_other_ports_the_rules_have", || {
        let others = || {
            let beat = Heartbeat::new().unwrap();
            (
                beat.other_port_of_connections(OUTBOUND),
                beat.other_port_of_questions(DNS),
            )
        };
        assert_eq!(as_user(PROXY, others), (None, None), "there are no rules");
        for (outbound, dns, questions, open, found) in [
            (OUTBOUND, DNS, DnsRedirect::Own, true, (None, None)),
            (15002, DNS, DnsRedirect::Own, true, (Some(15002), None)),
            (OUTBOUND, 15054, DnsRedirect::All, true, (None, Some(15054))),
            (OUTBOUND, 15054, DnsRedirect::None, true, (None, None)),
            (65535, 1, DnsRedirect::Own, false, (Some(65535), Some(1))),
        ] {
            install(&RedirectConfig {
                outbound,
                dns,
                questions,
                open,
                ..redirection()
            })
            .unwrap();
            assert_eq!(as_user(PROXY, others), found);
            assert_eq!(as_user(APPLICATION, others), (None, None));
        }
    });
}

#[test]
fn a_proxy_knows_where_else_the_rules_lead_what_arrives() {
    in_a_network(
        "a_proxy_knows_where_else_the_rules_lead_what_arrives",
        || {
            let other = || Heartbeat::new().unwrap().other_port_of_arrivals(INBOUND);
            for (inbound, found) in [
                (Some(INBOUND), None),
                (Some(15007), Some(15007)),
                (None, None),
            ] {
                install(&RedirectConfig {
                    inbound,
                    ..redirection()
                })
                .unwrap();
                assert_eq!(as_user(PROXY, other), found);
            }
        },
    );
}

#[test]
fn a_port_that_is_spared_is_not_spared_for_names() {
    in_a_network("a_port_that_is_spared_is_not_spared_for_names", || {
        everybody();
        install(&redirection()).unwrap();
        let _proxy = Living::start();
        assert_eq!(application(&format!("{WORLD}:81")), "world");
        for name in ["240.0.0.2:81", "[fd00:240::2]:81"] {
            assert_eq!(application(name), "proxy", "{name}");
        }
    });
}

#[test]
fn rules_with_another_port_forget_that_a_proxy_lives() {
    in_a_network("rules_with_another_port_forget_that_a_proxy_lives", || {
        everybody();
        for (outbound, dns, answers) in [
            (15002, DNS, ["world", "proxy"]),
            (OUTBOUND, 15054, ["proxy", "world"]),
        ] {
            install(&redirection()).unwrap();
            as_user(PROXY, tell);
            install(&RedirectConfig {
                outbound,
                dns,
                ..redirection()
            })
            .unwrap();
            let connection = application(&format!("{WORLD}:80"));
            let name = question(APPLICATION, &format!("{WORLD}:53"));
            assert_eq!([connection, name], answers);
        }
    });
}

#[test]
fn a_machine_is_led_to_a_proxy_as_long_as_it_lives() {
    in_a_network("a_machine_is_led_to_a_proxy_as_long_as_it_lives", || {
        everybody();
        let before = listing();
        install(&redirection()).unwrap();
        let (world, world_6) = (format!("{WORLD}:80"), format!("[{WORLD_6}]:80"));
        let (server, server_6) = (format!("{WORLD}:53"), format!("[{WORLD_6}]:53"));

        // No proxy yet: the machine has a network all the same, and names that only a proxy knows fail at once.
        assert_eq!(application(&world), "world");
        assert_eq!(question(APPLICATION, &server), "world");
        for name in VIRTUAL {
            let started = Instant::now();
            assert_eq!(application(name), "refused", "{name}");
            assert!(started.elapsed() < Duration::from_secs(1));
        }

        // The last address of the names' network is everybody's.
        let told = as_user(APPLICATION, || {
            let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
            socket.set_broadcast(true).unwrap();
            socket.send_to(b"who is there?", "255.255.255.255:67")
        });
        assert!(told.is_ok(), "{told:?}");

        // Only the proxy's user is believed.
        assert_eq!(
            as_user(APPLICATION, tell),
            (RulesPresence::No, RulesPresence::No)
        );
        assert_eq!(application(&world), "world");
        let proxy = Living::start();

        for address in [&world, &world_6, &server, &server_6] {
            assert_eq!(application(address), "proxy", "{address}");
            let address = address.clone();
            assert_eq!(as_user(PROXY, move || ask(&address)), "world");
        }
        for name in VIRTUAL {
            assert_eq!(application(name), "proxy", "{name}");
        }
        for server in [&server, &server_6] {
            assert_eq!(question(APPLICATION, server), "proxy", "{server}");
            assert_eq!(question(PROXY, server), "world", "{server}");
        }
        assert_eq!(application(&format!("{WORLD}:81")), "world");
        assert_eq!(as_user(1001, move || ask(&world)), "world");

        // It finds out which addresses they take for names'.
        for (name, is_known) in [("240.0.0.5", true), ("198.18.0.5", false)] {
            let asked = as_user(PROXY, move || {
                Heartbeat::new().unwrap().refuses(name.parse().unwrap())
            });
            assert_eq!(asked, is_known, "{name}");
        }
        assert!(as_user(PROXY, leads), "IPv6 comes to it");
        drop(proxy);

        // A second time changes nothing, and does not forget who lives.
        let installed = listing();
        install(&redirection()).unwrap();
        assert_eq!(listing(), installed);

        // One that is killed says no goodbye, and is forgotten after a while.
        let gone = || {
            let started = Instant::now();
            while application(&world_6) != "world" || question(APPLICATION, &server) != "world" {
                assert!(
                    started.elapsed() < Duration::from_secs(60),
                    "still taken for alive"
                );
                std::thread::sleep(Duration::from_millis(50));
            }
            started.elapsed()
        };
        as_user(PROXY, || Heartbeat::new().unwrap().leaves(&servers()));
        assert!(gone() < Duration::from_secs(9));
        let proxy = Living::start();
        assert_eq!(application(&world_6), "proxy");
        drop(proxy);
        assert!(gone() > Duration::from_secs(1));

        assert!(uninstall().unwrap());
        assert_eq!(listing(), before);
        assert!(!uninstall().unwrap());
    });
}

#[test]
fn what_comes_from_outside_goes_through_the_proxy_whatever_happens() {
    in_a_network(
        "what_comes_from_outside_goes_through_the_proxy_whatever_happens",
        || {
            everybody();
            let visit = |address: String| outside(move || ask(&address));
            assert_eq!(visit(format!("{HERE}:8080")), "application");
            install(&redirection()).unwrap();
            assert_eq!(visit(format!("{HERE}:8080")), "inbound");
            assert_eq!(visit(format!("[{HERE_6}]:8080")), "inbound");
            assert_eq!(visit(format!("{HERE}:22")), "application");
            // A service that calls itself comes in as everybody does; an application that asks its neighbour does not.
            assert_eq!(as_user(PROXY, || ask(&format!("{HERE}:8080"))), "inbound");
            assert_eq!(as_user(PROXY, || ask("127.0.0.1:8080")), "application");
            assert_eq!(application(&format!("{HERE}:8080")), "application");

            // Gateways listen themselves.
            let gateway = RedirectConfig {
                inbound: None,
                ..redirection()
            };
            install(&gateway).unwrap();
            assert_eq!(visit(format!("{HERE}:8080")), "application");
        },
    );
}

#[test]
fn a_closed_machine_has_no_way_past_its_proxy() {
    in_a_network("a_closed_machine_has_no_way_past_its_proxy", || {
        everybody();
        let closed = RedirectConfig {
            open: false,
            ..redirection()
        };
        install(&closed).unwrap();
        assert_eq!(application(&format!("{WORLD}:80")), "proxy");
        assert_eq!(question(APPLICATION, &format!("{WORLD}:53")), "proxy");
        // Not every proxy answers over TCP: one that does says so.
        assert_eq!(application(&format!("{WORLD}:53")), "world");
        let _proxy = Living::start();
        assert_eq!(application(&format!("{WORLD}:53")), "proxy");
    });
}

#[test]
fn every_question_can_be_the_proxys() {
    in_a_network("every_question_can_be_the_proxys", || {
        everybody();
        let all = RedirectConfig {
            questions: DnsRedirect::All,
            ..redirection()
        };
        install(&all).unwrap();
        // A server that nobody told of.
        assert_eq!(question(APPLICATION, "9.9.9.9:53"), "nothing");
        let _proxy = Living::start();
        assert_eq!(question(APPLICATION, "9.9.9.9:53"), "proxy");
    });
}

#[test]
fn rules_that_the_kernel_does_not_take_change_nothing() {
    in_a_network("rules_that_the_kernel_does_not_take_change_nothing", || {
        // One part is refused, and none is taken: what was there stays.
        install(&redirection()).unwrap();
        let installed = listing();
        let wrong = RedirectConfig {
            open: false,
            servers: (0..2000)
                .map(|one| std::net::Ipv4Addr::from(one).into())
                .collect(),
            ..redirection()
        };
        let refused = install(&wrong);
        assert!(
            matches!(refused, Err(RedirectError::Refused(_))),
            "{refused:?}"
        );
        assert_eq!(listing(), installed);
    });
}

/// A container behind the machine's own address, and a firewall that knows answers by their questions.
const CONTAINER: &str = "\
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
fn answers_reach_whoever_asks_past_the_proxy() {
    in_a_network("answers_reach_whoever_asks_past_the_proxy", || {
        everybody();
        let mut lay = std::process::Command::new("sh");
        assert!(lay.args(["-ec", CONTAINER]).status().unwrap().success());
        let server = format!("{WORLD}:53");
        let spared = 1001;
        let asked = |who: u32| question(who, &server);
        let container = || {
            let server = format!("{WORLD}:53");
            inside("container", move || question(APPLICATION, &server))
        };
        assert_eq!(container(), "world");
        for questions in [DnsRedirect::Own, DnsRedirect::All] {
            let mut redirection = redirection();
            redirection.questions = questions;
            redirection.spared.users = vec!["udp:53:1001".parse().unwrap()];
            install(&redirection).unwrap();
            assert_eq!(asked(APPLICATION), "world", "{questions:?}: no proxy yet");
            let _proxy = Living::start();
            assert_eq!(asked(APPLICATION), "proxy", "{questions:?}");
            assert_eq!(container(), "world", "{questions:?}");
            for who in [PROXY, spared] {
                assert_eq!(asked(who), "world", "{questions:?}: {who}");
            }
            uninstall().unwrap();
        }
    });
}
