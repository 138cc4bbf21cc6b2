//! Parses the annotations that configure a proxy.

use std::collections::BTreeMap;

use torii_resource::duration;

/// Default drain time in seconds.
const DEFAULT_DRAIN_SECS: u64 = 30;
/// Values of Envoy's `--log-level`. Envoy exits on any other.
const ENVOY_LOG_LEVELS: [&str; 8] = [
    "trace", "debug", "info", "warning", "warn", "error", "critical", "off",
];

/// Proxy settings from the annotations of an instance or a pod (kubernetes §1.8).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ProxyAnnotations {
    pub(super) concurrency: Option<u32>,
    /// Drain time in seconds.
    pub(crate) drain_secs: u64,
    pub(super) log_level: Option<String>,
    pub(super) env_vars: BTreeMap<String, String>,
}

impl ProxyAnnotations {
    /// Parses the settings. `annotation` looks up an annotation by key.
    ///
    /// # Errors
    /// Returns a message that names the invalid annotation.
    pub(crate) fn parse<'a>(annotation: impl Fn(&str) -> Option<&'a str>) -> Result<Self, String> {
        const CONCURRENCY: &str = "kuma.io/sidecar-proxy-concurrency";
        const DRAIN_TIME: &str = "kuma.io/sidecar-drain-time";
        const ENV_VARS: &str = "kuma.io/sidecar-env-vars";
        const LOG_LEVEL: &str = "kuma.io/envoy-log-level";
        let invalid = |key: &str, value: &str, expected: &str| {
            format!("invalid {key} annotation {value:?}: expected {expected}")
        };
        let concurrency = annotation(CONCURRENCY).map(|text| {
            text.parse().map_err(|_| {
                invalid(
                    CONCURRENCY,
                    text,
                    "a number of threads, or 0 for one per CPU",
                )
            })
        });
        let drain_secs = annotation(DRAIN_TIME).map(|text| {
            let nanoseconds = duration::parse_nanos(text)
                .ok()
                .and_then(|time| u64::try_from(time).ok());
            nanoseconds
                .map(|time| time.div_ceil(1_000_000_000))
                // Envoy's drain time is a 32-bit number.
                .filter(|seconds| u32::try_from(*seconds).is_ok())
                .ok_or_else(|| invalid(DRAIN_TIME, text, "a duration, e.g. 30s"))
        });
        let log_level = annotation(LOG_LEVEL);
        if let Some(level) = log_level.filter(|level| !ENVOY_LOG_LEVELS.contains(level)) {
            let expected = format!("one of {}", ENVOY_LOG_LEVELS.join(", "));
            return Err(invalid(LOG_LEVEL, level, &expected));
        }
        let mut env_vars = BTreeMap::new();
        let text = annotation(ENV_VARS).unwrap_or_default();
        for pair in text.split(';').filter(|pair| !pair.trim().is_empty()) {
            match pair.split_once('=') {
                Some((name, value)) if !name.trim().is_empty() && !value.contains('=') => {
                    env_vars.insert(name.trim().to_owned(), value.to_owned());
                }
                _ => return Err(invalid(ENV_VARS, text, "the form A=1;B=2")),
            }
        }
        Ok(Self {
            concurrency: concurrency.transpose()?.filter(|threads| *threads > 0),
            drain_secs: drain_secs.transpose()?.unwrap_or(DEFAULT_DRAIN_SECS),
            log_level: log_level.map(str::to_owned),
            env_vars,
        })
    }
}
