//! Describes an alarm in the terms of its clients, for the CLI and the console.

use std::fmt;

use super::{Signal, SignalEvidence};

impl SignalEvidence {
    /// Returns what the author of a change can do if this alarm failed it.
    pub fn advice(&self) -> String {
        let signal = self.signal;
        let fix = match signal {
            Signal::Failed => "Check the route's backends and timeouts with `torii explain`",
            Signal::Refused => "Check the credentials, address rules and limits of its policies",
            Signal::NoRoute => "`torii plan` shows which paths lose their route",
            Signal::ClientErrors => "Check the route's backend, rewrites and header changes",
            Signal::Redirects => "Check the route's redirects and logins",
            Signal::Slow => "Check the latency of the route's backends, and its retries",
            Signal::Silent => {
                "Check whether a backend hangs. `torii plan` shows whether a listener or a health endpoint turns clients away"
            }
            Signal::Handshakes => {
                "Check the listener's TLS settings, and that clients trust its certificate"
            }
            Signal::Unhealthy => {
                "`torii plan` shows which required path loses its route or backend"
            }
            Signal::Lost => return "Check the proxy's log".to_owned(),
        };
        format!("{fix}. If this is intended, allow its share with `--expect {signal}=PERCENT%`")
    }
}

impl fmt::Display for SignalEvidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seen = match self.signal {
            Signal::Failed => "requests got a server error or no answer",
            Signal::Refused => "requests were refused by the gateway",
            Signal::NoRoute => "requests got 404, because no route matched",
            Signal::ClientErrors => "requests got a client error from the backend",
            Signal::Redirects => "requests were redirected",
            Signal::Slow => "requests were slow, or their clients gave up",
            Signal::Silent => "expected requests did not arrive, or got no answer",
            Signal::Handshakes => "connections failed in the TLS handshake",
            Signal::Unhealthy => {
                "health checks failed, which makes load balancers send clients away"
            }
            Signal::Lost => return write!(f, "{} stopped or disconnected", self.scope),
        };
        write!(
            f,
            "{}: {} of {} {seen} (`{}` in {} s; {} before the change",
            self.scope,
            self.candidate,
            self.requests,
            self.signal,
            self.window_seconds,
            self.baseline
        )?;
        if let Some(control) = self.control {
            write!(f, ", {control} on other replicas")?;
        }
        if let Some(ceiling) = self.ceiling {
            write!(f, ", up to {ceiling} expected")?;
        }
        f.write_str(")")
    }
}
