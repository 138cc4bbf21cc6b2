//! The flags with which a write becomes a rollout, or skips a required one.

use clap::Args;
use http::HeaderValue;
use torii_api_types::rollout::{Expectation, RolloutParameters};

/// `--rollout` and `--expect`.
#[derive(Args, Debug)]
pub(crate) struct RolloutArgs {
    /// Serve the change in the stages of a RolloutStrategy, and store it only if they pass (without a
    /// value: the strategy that the resources require, or else `default`)
    #[arg(
        long,
        value_name = "STRATEGY",
        require_equals = true,
        conflicts_with = "dry_run"
    )]
    #[allow(clippy::option_option, reason = "clap's type for an optional value")]
    rollout: Option<Option<String>>,

    /// With --rollout, allow signals that the change is meant to raise, up to a ceiling as in refused=20%:
    /// failed, refused, noRoute, clientErrors, redirects, handshakes or unhealthy (50% by default), and
    /// slow or silent (100%), separated by commas
    #[arg(
        long,
        value_name = "SIGNAL[=CEILING]",
        value_delimiter = ',',
        requires = "rollout"
    )]
    expect: Vec<Expectation>,
}

impl RolloutArgs {
    /// Returns `None` without `--rollout`.
    pub(crate) fn parameters(self) -> Option<RolloutParameters> {
        let names: Vec<_> = self.expect.iter().map(ToString::to_string).collect();
        Some(RolloutParameters {
            strategy: self.rollout?,
            expect: (!names.is_empty()).then(|| names.join(",")),
        })
    }
}

/// `--emergency`.
#[derive(Args, Debug)]
pub(crate) struct EmergencyArg {
    /// Skip the rollout that a RolloutStrategy requires; the audit log records the reason
    #[arg(id = "emergency", long = "emergency", value_name = "REASON", value_parser = parse_reason)]
    pub(crate) reason: Option<HeaderValue>,
}

fn parse_reason(text: &str) -> Result<HeaderValue, &'static str> {
    let value = HeaderValue::from_bytes(text.trim().as_bytes())
        .ok()
        .filter(|value| !value.is_empty());
    value.ok_or("must be one line of text, such as 'incident 42'")
}
