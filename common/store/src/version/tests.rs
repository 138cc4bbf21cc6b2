//! Compares every positional type, on disk and between peers, with the list in `formats/`.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest, VoteResponse};
use serde::de::DeserializeOwned;
use serde_reflection::{Format, Samples, Tracer, TracerConfig};

use super::ClusterVersion;
use crate::cluster::leader::ProposeResult;
use crate::cluster::rollback_check::{RollbackCheckRequest, RollbackCheckResponse};
use crate::disk::{DiskWrite, Slot};
use crate::open::Owner;
use crate::raft::snapshot::format::{SnapshotHeader, TableOfContents};
use crate::raft::snapshot::{Chunk, ChunkAck};
use crate::raft::stored::{AppendResultForm, PayloadForm, Stored};
use crate::raft::types::{Entry, Types};
use crate::state::audit::AuditRecord;
use crate::state::command::{LogCommand, RestoreStep, Task};
use crate::state::idempotency::CachedResult;
use crate::{
    Batch, Committed, Error, KeyPrecondition, KeyRotationError, Op, Outcome, PeerRpc,
    UnreachableVoter,
};

const CRATE_DIR: &str = env!("CARGO_MANIFEST_DIR");
/// Types that are encoded as JSON.
const SELF_DESCRIBING: [&str; 4] = ["DiskState", "Header", "JsonResource", "Member"];

fn trace<T: DeserializeOwned>(tracer: &mut Tracer) -> Format {
    tracer.trace_type::<T>(&Samples::new()).unwrap().0
}

/// Returns one line per type, with its fields or variants in order.
fn describe_formats() -> String {
    // Timestamps are parsed from strings.
    let config = TracerConfig::default().default_borrowed_str_value("1970-01-01T00:00:00Z");
    let mut tracer = Tracer::new(config);
    // Fields are found by themselves, but every enum must be listed.
    let named = [
        trace::<ClusterVersion>,
        trace::<Slot>,
        trace::<DiskWrite>,
        trace::<Owner>,
        trace::<PayloadForm>,
        trace::<KeyPrecondition>,
        trace::<Op>,
        trace::<Outcome>,
        trace::<RestoreStep>,
        trace::<Task>,
        trace::<LogCommand>,
        trace::<SnapshotHeader>,
        trace::<TableOfContents>,
        trace::<CachedResult>,
        trace::<AuditRecord>,
        trace::<Batch>,
        trace::<PeerRpc>,
        trace::<Error>,
        trace::<Result<Committed, Error>>,
        trace::<ProposeResult>,
        trace::<AppendResultForm>,
        trace::<Chunk>,
        trace::<ChunkAck>,
        trace::<RollbackCheckRequest>,
        trace::<RollbackCheckResponse>,
        trace::<KeyRotationError>,
        trace::<UnreachableVoter>,
    ];
    for trace in named {
        trace(&mut tracer);
    }
    let tuples = [
        ("Entry", trace::<Stored<Entry>>(&mut tracer)),
        (
            "AppendEntriesRequest",
            trace::<Stored<AppendEntriesRequest<Types>>>(&mut tracer),
        ),
        (
            "VoteRequest",
            trace::<Stored<VoteRequest<Types>>>(&mut tracer),
        ),
        (
            "VoteResponse",
            trace::<Stored<VoteResponse<Types>>>(&mut tracer),
        ),
        (
            "TransferLeaderRequest",
            trace::<Stored<TransferLeaderRequest<Types>>>(&mut tracer),
        ),
    ];
    let mut text = String::new();
    for (name, format) in tuples {
        writeln!(text, "{name} {}", serde_json::json!(format)).unwrap();
    }
    for (name, format) in tracer.registry().unwrap() {
        writeln!(text, "{name} {}", serde_json::json!(format)).unwrap();
    }
    text
}

#[test]
fn positional_types_change_only_with_cluster_version() {
    let version = ClusterVersion::supported();
    let path = Path::new(CRATE_DIR).join(format!("formats/v{version}.txt"));
    let actual = describe_formats();
    let Ok(recorded) = fs::read_to_string(&path) else {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, actual).unwrap();
        panic!("created {}: review and commit it", path.display());
    };
    let [recorded, actual] = [&recorded, &actual].map(|text| text.lines().collect::<BTreeSet<_>>());
    let changed: Vec<&str> = recorded.symmetric_difference(&actual).copied().collect();
    assert!(
        changed.is_empty(),
        "the formats of cluster version {version} are frozen: add a version, as described in docs/decisions/022-upgrades.md\n{}",
        changed.join("\n")
    );
}

/// Returns the types under `dir` that derive `Deserialize`.
fn deserializable_types(dir: &Path) -> Vec<String> {
    let mut names = Vec::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            names.extend(deserializable_types(&path));
        } else if !path.ends_with("tests.rs") {
            let source = fs::read_to_string(path).unwrap();
            names.extend(source.split("#[derive(").skip(1).filter_map(|item| {
                let (derives, item) = item.split_once(")]")?;
                let mut words = item.split(|c: char| !c.is_alphanumeric());
                words.find(|word| ["struct", "enum"].contains(word))?;
                let name = words.next().filter(|_| derives.contains("Deserialize"));
                name.map(str::to_owned)
            }));
        }
    }
    names
}

#[test]
fn every_positional_type_is_compared() {
    let formats = describe_formats();
    let mut compared = BTreeSet::from(SELF_DESCRIBING);
    compared.extend(formats.lines().filter_map(|line| line.split(' ').next()));
    let mut names = deserializable_types(&Path::new(CRATE_DIR).join("src"));
    assert!(names.iter().any(|name| name == "Task"));
    names.retain(|name| !compared.contains(name.as_str()));
    assert!(names.is_empty(), "add {names:?} to `describe_formats`");
}
