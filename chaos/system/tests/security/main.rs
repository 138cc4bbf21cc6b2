//! Callers who prove nothing, at the real processes: who gets in, and what the others can do from outside.
//!
//! Each test starts a site of its own on loopback addresses that nobody else uses.

#![expect(clippy::unwrap_used, reason = "tests, their functions included")]

mod access;
mod collector;
mod scene;

use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use torii_local::wait_until;

use scene::{Effect, Scene};
use torii_system_tests::attacks::{ATTACKS, MARK};
use torii_system_tests::support::{DEADLINE, with_envoy};

/// MiB that a control plane's machine has.
const MEMORY: f64 = 512.0;
/// Longest time until an operator's new connection is served, whoever else is there: a debug build on busy cores.
const ENTRY: Duration = Duration::from_secs(3);
/// Bytes of log that an attack may cause. An operator's change causes some too.
const LOG: u64 = 64 << 10;

/// `TORII_HOSTILE=long` (`make test-hostile`): three nodes and larger counts.
#[tokio::test(flavor = "multi_thread")]
async fn a_site_on_small_machines_goes_on_serving_whatever_strangers_do() {
    let Some(options) = with_envoy() else { return };
    let long = std::env::var("TORII_HOSTILE").is_ok_and(|form| form == "long");
    let (nodes, files) = if long { (3, 1024) } else { (1, 512) };
    // The attackers have more files than the attacked.
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: limit.maximum,
        ..limit
    };
    setrlimit(Resource::Nofile, raised).unwrap();
    let mut scene = Scene::start(options.nodes(nodes), files).await;
    let mut effects = Vec::new();
    println!("{}", Effect::HEAD);
    for attack in ATTACKS {
        let mut effect = scene.suffer(attack, attack.counts[usize::from(long)]).await;
        println!("{effect} {:>6}", effect.held.open());
        effects.push((attack, effect));
    }
    // Who has not proved who he is has an eighth of the files for 30 s; the short form does not wait for that.
    let left = if long { 0 } else { files as usize / 8 };
    let mut wrong = Vec::new();
    for (attack, effect) in &mut effects {
        let name = attack.name;
        if effect.growth > attack.memory || effect.peak > MEMORY {
            let (growth, peak) = (effect.growth, effect.peak);
            wrong.push(format!("{name}: {growth:.0} MiB more, {peak:.0} MiB"));
        }
        if let Ok(entry) = effect.entry
            && entry > ENTRY
        {
            wrong.push(format!("{name}: an operator got in after {entry:?}"));
        }
        let served = [&effect.health, &effect.entry, &effect.change];
        wrong.extend(served.into_iter().filter_map(|served| {
            let error = served.as_ref().err()?;
            Some(format!("{name}: {error}"))
        }));
        if effect.log > LOG {
            wrong.push(format!("{name}: {} bytes of log", effect.log));
        }
        let closed = wait_until("connections are closed", DEADLINE, || {
            let open = effect.held.open();
            async move { (open <= left).then_some(()).ok_or_else(|| open.to_string()) }
        });
        if let Err(error) = closed.await {
            wrong.push(format!("{name}: {error}"));
        }
    }
    if let Err(error) = scene.logs().await {
        wrong.push(error.to_string());
    }
    if scene.has_line(MARK) {
        wrong.push("a stranger has written a line of the log".to_owned());
    }
    scene.site.check().await.unwrap();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    scene.site.stop().await;
}
