//! What a writer chooses for the requests that lose a restriction as a side effect (decision 050).

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// Keeps the header, the audit event and the record of a rollout small.
const MAX_BYTES: usize = 4_096;

/// What a write does with the side effects that it has not [confirmed](Confirmations).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum OnUnprotected {
    /// It stores nothing.
    #[default]
    Refuse,
    /// It closes the requests where it can. An admin's write is never refused, because it may be a copy
    /// of what Kubernetes has already stored.
    Close,
    /// It closes the requests where it can, and otherwise stores nothing.
    Review,
    /// A dry run lists them as warnings. A write stores nothing.
    Warn,
}

impl OnUnprotected {
    /// The request header that has the choice.
    pub const HEADER: &str = "torii-unprotected";
    /// All choices.
    pub const ALL: [Self; 4] = [Self::Refuse, Self::Close, Self::Review, Self::Warn];

    /// Returns the value of the header.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Refuse => "refuse",
            Self::Close => "close",
            Self::Review => "review",
            Self::Warn => "warn",
        }
    }
}

/// The side effects that a writer accepts, written as `NAME[:PATH],...`. `NAME` is that of a policy, and
/// alone stands for all its paths. A refusal has the entries that a write needs.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Confirmations(BTreeSet<String>);

/// These need no quotes in a shell or a header.
fn is_plain(character: char) -> bool {
    character.is_ascii_alphanumeric() || "-._/".contains(character)
}

fn entry(name: &str, path: Option<&str>) -> String {
    let plain = |text: &str| text.replace(|character| !is_plain(character), "_");
    match path {
        Some("") => format!("{}:/", plain(name)),
        Some(path) => format!("{}:{}", plain(name), plain(path)),
        None => plain(name),
    }
}

impl Confirmations {
    /// The request header that has them.
    pub const HEADER: &str = "torii-confirm";

    /// Returns whether nothing is confirmed.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Confirms one path of `name`, or all.
    pub fn insert(&mut self, name: &str, path: Option<&str>) {
        self.0.insert(entry(name, path));
    }

    /// Returns whether one path of `name` is confirmed, or all are.
    pub fn contains(&self, name: &str, path: Option<&str>) -> bool {
        self.0.contains(&entry(name, None)) || self.0.contains(&entry(name, path))
    }
}

impl FromStr for Confirmations {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_valid = |entry: &str| {
            !entry.is_empty()
                && entry
                    .chars()
                    .all(|character| character == ':' || is_plain(character))
        };
        if text.len() > MAX_BYTES || !text.split(',').all(is_valid) {
            return Err(format!(
                "must be a list of at most {MAX_BYTES} bytes, such as login.shop:/docs,keys.shop: copy it from the refusal"
            ));
        }
        Ok(Self(text.split(',').map(str::to_owned).collect()))
    }
}

impl fmt::Display for Confirmations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entries: Vec<_> = self.0.iter().map(String::as_str).collect();
        f.write_str(&entries.join(","))
    }
}
