//! Timers: a silent Envoy, and a rejection whose reason has gone.

use super::*;

/// An Envoy that rejected the route of revision 2, and the state that it rejected.
fn refusing() -> (Script, Arc<DesiredConfig>) {
    let mut envoy = Script::started(&gateway(1, "", "blue", &["blue"]));
    let desired = gateway(2, "taken", "blue", &["blue"]);
    envoy.desired(&desired);
    let routes = envoy.only("R+r");
    envoy.nack(&routes);
    envoy.nothing();
    (envoy, desired)
}

impl Script {
    /// Lets the last timer that is like this run out.
    #[track_caller]
    fn expires(&mut self, is: impl Fn(&Timer) -> bool) -> Duration {
        let at = self.wake.iter().rposition(is).expect("such a timer is set");
        let timer = self.wake.remove(at);
        self.event(SessionEvent::Expired(timer));
        timer.runs(Duration::ZERO)
    }
}

fn retry(timer: &Timer) -> bool {
    matches!(timer, Timer::Retry { .. })
}

fn answer(timer: &Timer) -> bool {
    matches!(timer, Timer::Answer(_))
}

#[test]
fn what_was_rejected_is_offered_again_with_growing_pauses_until_it_is_taken() {
    let (mut envoy, _) = refusing();
    let mut pauses = Vec::new();
    for _ in 0..8 {
        pauses.push(envoy.expires(retry).as_secs());
        let routes = envoy.only("R+r");
        assert!(envoy.standing().pending);
        assert_eq!(envoy.standing().rejections.len(), 1, "not taken yet");
        envoy.nack(&routes);
        assert_eq!(envoy.standing().rejections.len(), 1);
        assert!(!envoy.standing().pending);
    }
    assert_eq!(pauses, [5, 10, 20, 40, 80, 160, 300, 300]);
    envoy.expires(retry);
    let routes = envoy.only("R+r");
    envoy.ack(&routes);
    assert!(envoy.standing().rejections.is_empty(), "no old reasons");
    assert_eq!(envoy.standing().acknowledged, Revision(2));
    envoy.expires(retry);
    envoy.nothing();
}

#[test]
fn what_was_rejected_is_offered_with_the_next_change_but_not_with_every_one_of_many() {
    let (mut envoy, _) = refusing();
    let changed = |revision, endpoint: &str| {
        let parts = [
            listener("l", "", &["r"]),
            route("r", "taken", &["blue"]),
            cluster("blue", ""),
            endpoints("blue"),
            secret(endpoint),
        ];
        state(revision, &parts)
    };
    envoy.desired(&changed(3, "one"));
    let routes = envoy.only("R+r");
    envoy.nack(&routes);
    envoy.desired(&changed(4, "two"));
    envoy.nothing();
    assert_eq!(envoy.expires(retry).as_secs(), 5, "the pauses begin anew");
    let routes = envoy.only("R+r");
    envoy.nack(&routes);
    envoy.desired(&changed(5, "three"));
    let routes = envoy.only("R+r");
    envoy.ack(&routes);
    assert_eq!(envoy.standing().acknowledged, Revision(5));
}

#[test]
fn a_route_does_not_wait_for_a_cluster_that_is_only_offered_again() {
    let mut envoy = Script::started(&gateway(1, "", "blue", &["blue"]));
    let with_bad = |revision, header: &str| {
        let parts = [
            listener("l", "", &["r"]),
            route("r", header, &["blue", "bad"]),
            cluster("blue", ""),
            endpoints("blue"),
            slow("bad", ""),
        ];
        state(revision, &parts)
    };
    envoy.desired(&with_bad(2, ""));
    let clusters = envoy.only("C+bad");
    envoy.nack(&clusters);
    let routes = envoy.only("R+r");
    envoy.ack(&routes);
    envoy.desired(&with_bad(3, "header"));
    envoy.all(["C+bad", "R+r"]);
}

#[test]
fn a_pause_that_a_change_cut_short_means_nothing_when_it_is_over() {
    let (mut envoy, _) = refusing();
    let old = *envoy
        .wake
        .iter()
        .find(|timer| retry(timer))
        .expect("it is set");
    envoy.desired(&gateway(3, "taken", "blue", &["blue", "green"]));
    let sent = envoy.sent();
    assert!(sent.iter().any(|response| response.of == R));
    for response in &sent {
        envoy.answer(response, (response.of == R).then_some("still taken"));
    }
    envoy.sent();
    envoy.event(SessionEvent::Expired(old));
    envoy.nothing();
}

#[test]
fn an_envoy_that_does_not_answer_is_silent_until_it_does() {
    let mut envoy = Script::started(&gateway(1, "", "blue", &["blue"]));
    while envoy.wake.iter().any(answer) {
        envoy.expires(answer);
    }
    assert!(!envoy.standing().silent);
    envoy.desired(&gateway(2, "new", "blue", &["blue"]));
    let routes = envoy.only("R+r");
    assert_eq!(envoy.expires(answer).as_secs(), 5);
    assert!(envoy.standing().silent && envoy.standing().pending);
    envoy.ack(&routes);
    assert!(!envoy.standing().silent && !envoy.standing().pending);
}

#[test]
fn a_cluster_that_takes_its_time_makes_no_envoy_silent() {
    let mut envoy = Script::started(&gateway(1, "", "blue", &["blue"]));
    while envoy.wake.iter().any(answer) {
        envoy.expires(answer);
    }
    let parts = [
        listener("l", "", &["r"]),
        route("r", "", &["blue"]),
        cluster("blue", ""),
        endpoints("blue"),
        slow("slow", ""),
    ];
    envoy.desired(&state(2, &parts));
    envoy.only("C+slow");
    assert!(!envoy.wake.iter().any(answer));
    assert!(!envoy.standing().silent);
}
