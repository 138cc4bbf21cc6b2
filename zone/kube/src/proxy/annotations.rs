//! Annotations by which people configure a proxy.

use std::collections::BTreeMap;

use torii_resource::duration;

/// Seconds that a proxy drains unless an annotation says otherwise.
const DRAIN: u64 = 30;

/// Settings of a proxy, from the annotations of an instance or a pod (kubernetes §1.8).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ProxyAnnotations {
    pub(super) concurrency: Option<u32>,
    /// Seconds.
    pub(crate) drain: u64,
    pub(super) log_level: Option<String>,
    pub(super) variables: BTreeMap<String, String>,
}

impl ProxyAnnotations {
    /// # Errors
    /// A sentence that names the annotation.
    pub(crate) fn read<'a>(annotation: impl Fn(&str) -> Option<&'a str>) -> Result<Self, String> {
        const CONCURRENCY: &str = "kuma.io/sidecar-proxy-concurrency";
        const DRAIN_TIME: &str = "kuma.io/sidecar-drain-time";
        const VARIABLES: &str = "kuma.io/sidecar-env-vars";
        let wrong = |key: &str, value: &str, form: &str| {
            format!("the annotation {key} is {value:?}: it must be {form}")
        };
        let concurrency = annotation(CONCURRENCY).map(|text| {
            text.parse()
                .map_err(|_| wrong(CONCURRENCY, text, "a number of threads; 0 for one a CPU"))
        });
        let drain = annotation(DRAIN_TIME).map(|text| {
            let nanoseconds = duration::nanoseconds(text)
                .ok()
                .and_then(|time| u64::try_from(time).ok());
            nanoseconds
                .map(|time| time.div_ceil(1_000_000_000))
                .ok_or_else(|| wrong(DRAIN_TIME, text, "a length of time, e.g. 30s"))
        });
        let mut variables = BTreeMap::new();
        let text = annotation(VARIABLES).unwrap_or_default();
        for pair in text.split(';').filter(|pair| !pair.trim().is_empty()) {
            match pair.split_once('=') {
                Some((name, value)) if !name.trim().is_empty() && !value.contains('=') => {
                    variables.insert(name.trim().to_owned(), value.to_owned());
                }
                _ => return Err(wrong(VARIABLES, text, "of the form A=1;B=2")),
            }
        }
        Ok(Self {
            concurrency: concurrency.transpose()?.filter(|threads| *threads > 0),
            drain: drain.transpose()?.unwrap_or(DRAIN),
            log_level: annotation("kuma.io/envoy-log-level").map(str::to_owned),
            variables,
        })
    }
}
