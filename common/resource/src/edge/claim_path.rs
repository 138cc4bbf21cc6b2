//! Reads the path of a claim: a list of names, or one name, which is not split at its dots.

use serde::{Deserialize, Deserializer};

#[derive(Deserialize)]
#[serde(
    untagged,
    expecting = "must be the name of a claim, or a list of names"
)]
enum Written {
    Name(String),
    Path(Vec<String>),
}

pub(super) fn optional<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Vec<String>>, D::Error> {
    Ok(
        Option::<Written>::deserialize(deserializer)?.map(|written| match written {
            Written::Name(name) => vec![name],
            Written::Path(path) => path,
        }),
    )
}

pub(super) fn required<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<String>, D::Error> {
    optional(deserializer).map(Option::unwrap_or_default)
}
