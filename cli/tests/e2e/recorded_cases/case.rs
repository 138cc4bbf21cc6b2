//! The files of a recorded case.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use serde::Deserialize;
use serde_json::Value;

/// The fields of an answer that are compared even if the case does not list them, because their
/// absence has a meaning.
const ALWAYS_COMPARED: [&str; 3] = ["backend", "x-rule", "location"];

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RecordedCase {
    #[serde(skip)]
    pub(super) name: String,
    /// The documents to apply.
    #[serde(skip)]
    pub(super) resources: String,
    /// Resources of the fixture to delete first, as `KIND/NAME`.
    #[serde(default)]
    pub(super) delete: Vec<String>,
    pub(super) requests: Vec<CaseStep>,
}

impl RecordedCase {
    /// Reads the cases of a directory, sorted by name.
    pub(super) fn load_all(dir: &Path) -> Vec<Self> {
        let files = std::fs::read_dir(dir)
            .unwrap_or_else(|error| panic!("{dir:?}: {error}"))
            .map(|entry| entry.unwrap().file_name().into_string().unwrap());
        let mut names: Vec<_> = files
            .filter_map(|file| Some(file.strip_suffix(".requests.yaml")?.to_owned()))
            .collect();
        names.sort();
        let cases = names.into_iter().map(|name| {
            let read = |part| std::fs::read_to_string(dir.join(format!("{name}.{part}.yaml")));
            let case = serde_saphyr::from_str(&read("requests").unwrap());
            let case: Self = case.unwrap_or_else(|error| panic!("{name}: {error}"));
            Self {
                resources: read("resources").unwrap(),
                name,
                ..case
            }
        });
        cases.collect()
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct CaseStep {
    pub(super) send: CaseRequest,
    pub(super) expect: Option<CaseAnswer>,
    #[serde(default)]
    pub(super) expect_each: Vec<CaseAnswer>,
    /// Why Kuma's answer looks like a defect.
    pub(super) kuma_quirk: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct CaseRequest {
    /// `GATEWAY:PORT` or `CLIENT:SERVICE`.
    pub(super) via: String,
    pub(super) method: String,
    pub(super) host: String,
    pub(super) path: String,
    pub(super) headers: BTreeMap<String, String>,
    pub(super) reply: ApplicationReply,
}

impl Default for CaseRequest {
    fn default() -> Self {
        Self {
            via: String::new(),
            method: "GET".to_owned(),
            host: "test.local".to_owned(),
            path: "/".to_owned(),
            headers: BTreeMap::new(),
            reply: ApplicationReply::default(),
        }
    }
}

impl fmt::Display for CaseRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} {}{} via {}",
            self.method, self.host, self.path, self.via
        )?;
        self.headers
            .iter()
            .try_for_each(|(name, value)| write!(f, ", {name}: {value}"))
    }
}

/// What the application does on every attempt.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct ApplicationReply {
    pub(super) status: Option<u16>,
    /// In seconds.
    pub(super) delay: f64,
}

/// The status, the response headers, and what the application saw.
#[derive(Debug, Default, Deserialize)]
pub(super) struct CaseAnswer(pub(super) BTreeMap<String, Value>);

impl CaseAnswer {
    /// Describes how `actual` differs from this expected answer, if it does.
    pub(super) fn difference(&self, actual: &Self) -> Option<String> {
        let text = |answer: &Self, name: &str| match answer.0.get(name) {
            Some(Value::String(text)) => text.clone(),
            None | Some(Value::Null) => "(none)".to_owned(),
            Some(other) => other.to_string(),
        };
        let unlisted = ALWAYS_COMPARED
            .into_iter()
            .filter(|name| !self.0.contains_key(*name));
        let names = self.0.keys().map(String::as_str).chain(unlisted);
        let differences: Vec<_> = names
            .filter_map(|name| {
                let expected = text(self, name);
                let actual = text(actual, name);
                (expected != actual).then(|| format!("{name} is {actual}, not {expected}"))
            })
            .collect();
        (!differences.is_empty()).then(|| differences.join("; "))
    }
}
