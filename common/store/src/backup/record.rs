//! The JSON values in a backup of format 2.
//!
//! Every later version must read these field names. New fields need a default, and readers ignore
//! fields that they do not know. A field that is unsafe to ignore needs a new format.

use std::borrow::Cow;
use std::io::{self, Read, Write};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use torii_core::{CompactMap, Resource, ResourceKey, Revision, Stamp};

use crate::raft::snapshot::framing::{invalid_data, read_frame, write_frame};

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct JsonResource<'a> {
    kind: Cow<'a, str>,
    mesh: Cow<'a, str>,
    name: Cow<'a, str>,
    labels: Cow<'a, CompactMap>,
    /// The spec's protobuf encoding in base64.
    spec: String,
    creation_revision: Revision,
    creation_time: Timestamp,
    modification_revision: Revision,
    modification_time: Timestamp,
}

/// Writes a resource as length-prefixed JSON.
pub(super) fn write(output: &mut impl Write, resource: &Resource) -> io::Result<()> {
    let record = JsonResource {
        kind: resource.key.kind.as_str().into(),
        mesh: resource.key.mesh.as_str().into(),
        name: resource.key.name.as_str().into(),
        labels: Cow::Borrowed(&resource.labels),
        spec: STANDARD.encode(&resource.spec),
        creation_revision: resource.created.revision,
        creation_time: resource.created.time,
        modification_revision: resource.modified.revision,
        modification_time: resource.modified.time,
    };
    write_frame(output, &serde_json::to_vec(&record)?)
}

/// Reads the output of [`write()`]. Errors omit the cause, which could quote a secret.
pub(super) fn read(input: &mut impl Read) -> io::Result<Resource> {
    let invalid = || invalid_data("the backup is corrupt: it contains an invalid resource");
    let record: JsonResource<'_> =
        serde_json::from_slice(&read_frame(input)?).map_err(|_| invalid())?;
    Ok(Resource {
        key: ResourceKey::new(&record.kind, &record.mesh, &record.name),
        labels: record.labels.into_owned(),
        spec: STANDARD.decode(record.spec).map_err(|_| invalid())?.into(),
        created: Stamp {
            revision: record.creation_revision,
            time: record.creation_time,
        },
        modified: Stamp {
            revision: record.modification_revision,
            time: record.modification_time,
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_of_later_version_is_read_without_its_new_fields() {
        let known = r#""kind":"Secret","mesh":"default","name":"a","labels":{"team":"shop"},"spec":"CgF4","creationRevision":3,"creationTime":"2026-01-01T00:00:00.000000001Z","modificationRevision":4,"modificationTime":"2026-01-02T00:00:00Z"}"#;
        let mut bytes = Vec::new();
        write_frame(&mut bytes, format!(r#"{{"new":[1],{known}"#).as_bytes()).unwrap();
        let resource = read(&mut &*bytes).unwrap();
        assert_eq!(resource.spec.as_ref(), b"\n\x01x");
        let mut written = Vec::new();
        write(&mut written, &resource).unwrap();
        assert_eq!(str::from_utf8(&written[4..]).unwrap(), format!("{{{known}"));
    }
}
