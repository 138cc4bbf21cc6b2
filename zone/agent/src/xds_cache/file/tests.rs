use redb::ReadableTable;

use super::*;
use crate::{EnvoyVersion, ProxyRequest, StartingProxy};

struct Fixture {
    dir: tempfile::TempDir,
    state_dir: StateDir,
    cipher: TokenCipher,
    writer: ConfigWriter,
}

impl Fixture {
    /// Saves the resources `a` and `b`.
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut fixture = Self {
            state_dir: StateDir::new(Some(&dir.path().join("state")), &StartingProxy::default()),
            dir,
            cipher: TokenCipher::new("a.b.c"),
            writer: ConfigWriter::default(),
        };
        fixture.write("a", Some("a1")).unwrap();
        fixture.write("b", Some("b1")).unwrap();
        fixture
    }

    fn path(&self) -> std::path::PathBuf {
        self.state_dir.path(StateFile::Config).unwrap()
    }

    fn write(&mut self, name: &str, version: Option<&str>) -> Result<(), redb::Error> {
        let change = version.map(|version| SavedResource {
            resource: Arc::new(Resource {
                name: name.to_owned(),
                version: version.to_owned(),
                ..Resource::default()
            }),
            is_superseded: false,
        });
        let changes = Changes::from([(("type".to_owned(), name.to_owned()), change)]);
        self.writer.write(
            &self.state_dir,
            &self.cipher,
            SavedConfig::default(),
            changes,
        )
    }

    fn versions(&self) -> Option<Vec<String>> {
        let (_, resources) = read_config(&self.state_dir, &self.cipher)?;
        let mut versions: Vec<_> = resources
            .iter()
            .map(|saved| saved.resource.version.clone())
            .collect();
        versions.sort();
        Some(versions)
    }
}

#[test]
fn changes_update_private_file_in_place() {
    let mut fixture = Fixture::new();
    let before = fs::metadata(fixture.path()).unwrap();
    fixture.write("shop.example", Some("c1")).unwrap();
    assert_eq!(fs::metadata(fixture.path()).unwrap().ino(), before.ino());
    fixture.write("a", Some("a2")).unwrap();
    fixture.write("b", None).unwrap();
    assert_eq!(fixture.versions().unwrap(), ["a2", "c1"]);
    assert_eq!(before.mode() & 0o077, 0);
    let bytes = fs::read(fixture.path()).unwrap();
    assert_eq!(memchr::memmem::find(&bytes, b"shop.example"), None);
}

#[test]
fn file_of_killed_process_is_read_unless_truncated() {
    let fixture = Fixture::new();
    let bytes = fs::read(fixture.path()).unwrap();
    fs::remove_file(fixture.path()).unwrap();
    fs::write(fixture.path(), &bytes).unwrap();
    assert_eq!(fixture.versions().unwrap(), ["a1", "b1"]);
    for length in [0, 100, 4096] {
        fs::write(fixture.path(), &bytes[..length]).unwrap();
        assert_eq!(fixture.versions(), None);
    }
}

#[test]
fn file_is_complete_again_after_failure_and_new_token() {
    let mut fixture = Fixture::new();
    let dir = fixture.dir.path().join("state");
    fs::remove_dir_all(&dir).unwrap();
    fs::write(&dir, "").unwrap();
    fixture.write("a", None).unwrap_err();
    fs::remove_file(&dir).unwrap();
    fixture.write("c", Some("c1")).unwrap();
    assert_eq!(fixture.versions().unwrap(), ["b1", "c1"]);

    fixture.cipher = TokenCipher::new("d.e.f");
    assert_eq!(fixture.versions(), None);
    fixture.write("c", Some("c2")).unwrap();
    assert_eq!(fixture.versions().unwrap(), ["b1", "c2"]);
}

#[test]
fn two_processes_do_not_mix_their_resources() {
    let mut fixture = Fixture::new();
    let first = std::mem::take(&mut fixture.writer);
    fixture.write("c", Some("c1")).unwrap();
    assert_eq!(fixture.versions().unwrap(), ["c1"]);
    fixture.writer = first;
    fixture.write("b", Some("b2")).unwrap();
    assert_eq!(fixture.versions().unwrap(), ["a1", "b2"]);
}

#[test]
fn file_with_missing_or_earlier_record_is_ignored() {
    for is_missing in [true, false] {
        let mut fixture = Fixture::new();
        let file = fixture.writer.file.as_ref().unwrap();
        let key = file.digest.record_key("type", "a");
        let snapshot = file.writer.begin_read().unwrap();
        let earlier = snapshot.open_table(RECORDS).unwrap();
        fixture.write("a", Some("a2")).unwrap();

        let file = fixture.writer.file.as_ref().unwrap();
        let transaction = file.writer.begin_write().unwrap();
        let mut table = transaction.open_table(RECORDS).unwrap();
        table.remove(&key[..]).unwrap();
        if !is_missing {
            let record = ReadableTable::get(&earlier, &key[..]).unwrap().unwrap();
            table.insert(&key[..], record.value()).unwrap();
        }
        drop(table);
        transaction.commit().unwrap();
        assert_eq!(fixture.versions(), None);
    }
}

fn gzip(flags: &str, path: &Path) -> Vec<u8> {
    let output = std::process::Command::new("gzip")
        .arg(flags)
        .arg(path)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    output.stdout
}

#[test]
fn stable_format_of_earlier_versions_is_usable() {
    let envoy = EnvoyVersion {
        version: "1.40.0".to_owned(),
        build: String::new(),
    };
    let request = ProxyRequest::new("default", "gw-1", &envoy);
    let record = || {
        let mut fixture = Fixture::new();
        let mut config = SavedConfig::new(&request);
        config.set_bootstrap(r#"{"node":{"metadata":{}}}"#.to_owned(), &request);
        config.saved_at = 7;
        let superseded = SavedResource {
            resource: Arc::new(Resource {
                version: "c1".to_owned(),
                ..Resource::default()
            }),
            is_superseded: true,
        };
        let changes = Changes::from([(("type".to_owned(), "c".to_owned()), Some(superseded))]);
        fixture
            .writer
            .write(&fixture.state_dir, &fixture.cipher, config, changes)
            .unwrap();
        gzip("-cn", &fixture.path())
    };
    for path in torii_testing::stable::fixtures("saved-configuration", "gz", record) {
        let fixture = Fixture::new();
        fs::remove_file(fixture.path()).unwrap();
        fs::write(fixture.path(), gzip("-cd", &path)).unwrap();
        assert_eq!(fixture.versions().unwrap(), ["a1", "b1", "c1"]);
        let (mut config, mut resources) = read_config(&fixture.state_dir, &fixture.cipher).unwrap();
        config.adapt(&mut resources, &request).unwrap();
        assert_eq!(config.saved_at, 7);
        for saved in resources {
            assert_eq!(saved.is_superseded, saved.resource.version == "c1");
        }
    }
}

#[test]
fn full_write_deletes_temporary_file_once_its_writer_is_gone() {
    let mut fixture = Fixture::new();
    let dir = fixture.dir.path().join("state");
    let other_writer = lock_for_full_write(&dir).unwrap();
    let temporary = dir.join(format!("{TEMPORARY_PREFIX}other"));
    fs::write(&temporary, "").unwrap();
    fs::remove_file(fixture.path()).unwrap();
    fixture.write("a", Some("a2")).unwrap();
    assert!(temporary.exists());

    drop(other_writer);
    fs::remove_file(fixture.path()).unwrap();
    fixture.write("a", Some("a3")).unwrap();
    assert!(!temporary.exists());
    assert_eq!(fixture.versions().unwrap(), ["a3", "b1"]);
}
