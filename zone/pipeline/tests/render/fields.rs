//! Tests that every field of every kind has an effect, causes a warning, or is rejected
//! (decision 033).
//!
//! The fields come from the schemas in the registry. The fixtures in `tests/fields` set each one. The
//! test changes or removes it, and requires that the Envoy configuration of some proxy, or another
//! [output](zone::Output), differs. Diagnostics do not count, because a field that is only reported
//! has no effect. `tests/fields/exceptions.yaml` lists the fields that this cannot show.

mod document;
mod fixture;
mod required;
mod zone;

use std::collections::BTreeSet;
use std::{fs, thread};

use serde_json::Value;

use torii_resource::ignored_fields::{self, IGNORED_FIELDS};
use torii_resource::{Access, KindEntry, registry, schema};
use torii_testing::reference_page::{check_file, code, root, table};

use document::{Leaf, covers, without_indexes};
use fixture::{Case, Exception};
use zone::{Output, admit};

/// What the fixtures show about the fields of one kind. Paths have `[]` in place of indexes.
#[derive(Default)]
struct Evidence {
    /// Set in an accepted document.
    accepted: BTreeSet<String>,
    /// Named by the violation of a rejected document.
    rejected: BTreeSet<String>,
    /// Had another accepted value, or could be removed.
    changed: BTreeSet<String>,
    /// Changed an output.
    effective: BTreeSet<String>,
    /// Caused the warning of an ignored field.
    warned: BTreeSet<String>,
    problems: Vec<String>,
}

impl Evidence {
    /// Tries the fields that still lack evidence in each variant of the case.
    fn collect(&mut self, kind: &KindEntry, schema: &Value, case: &Case) {
        let mut outputs = Output::all(case);
        for (index, variant) in case.variants.iter().enumerate() {
            let resource = match admit(variant) {
                Ok(resource) => resource,
                Err(violations) if index == 0 => {
                    self.problems.push(format!("{variant}: {violations}"));
                    continue;
                }
                Err(violations) => {
                    let fields = violations.iter().map(|violation| &violation.field);
                    self.rejected
                        .extend(fields.map(|field| without_indexes(field)));
                    continue;
                }
            };
            let warnings = kind.warnings(&resource.spec).unwrap();
            let is_warned = |leaf: &Leaf<'_>| {
                let mut declared = ignored_fields::of_kind(kind.descriptor.name);
                declared.any(|field| {
                    covers(field.path, &leaf.path)
                        && warnings.iter().any(|found| found.reason == field.reason)
                })
            };
            let mut baseline = zone::Baseline::new(case, resource.clone());
            for leaf in document::leaves(schema, variant) {
                self.accepted.insert(leaf.path.clone());
                if self.effective.contains(&leaf.path) || self.warned.contains(&leaf.path) {
                    continue;
                }
                let mut edits = leaf
                    .edits(variant, &case.variants)
                    .filter_map(|edited| admit(&edited).ok())
                    .filter(|edited| edited.spec != resource.spec);
                if is_warned(&leaf) {
                    // One edit suffices to notice that an ignored field has been implemented.
                    let edited = edits.next();
                    if edited.is_some_and(|edited| baseline.differs(edited, &mut outputs)) {
                        let problem = "has an effect: remove it from IGNORED_FIELDS";
                        self.problems.push(format!("{}: {problem}", leaf.path));
                    }
                    self.warned.insert(leaf.path.clone());
                    continue;
                }
                for edited in edits {
                    self.changed.insert(leaf.path.clone());
                    if baseline.differs(edited, &mut outputs) {
                        self.effective.insert(leaf.path.clone());
                        break;
                    }
                }
            }
        }
    }

    /// Returns what is missing for the field, if anything.
    fn missing(&self, path: &str, is_discriminator: bool) -> Option<&'static str> {
        let is_never_accepted = |rejected: &String| {
            covers(rejected, path) && !self.accepted.iter().any(|field| covers(rejected, field))
        };
        if self.effective.contains(path) || self.warned.contains(path) {
            None
        } else if self.changed.contains(path) {
            Some("has no effect: implement it, reject it, or add it to IGNORED_FIELDS")
        } else if self.accepted.contains(path) {
            // Validation ties a discriminator to the fields next to it.
            (!is_discriminator).then_some("no edit is accepted: use another value in tests/fields")
        } else if self.rejected.iter().any(is_never_accepted) {
            None
        } else {
            Some("is not tested: set it in tests/fields")
        }
    }
}

/// Returns a line for each field of the kind that lacks evidence, and for each stale declaration.
fn check_kind(kind: &KindEntry, cases: &[Case], exceptions: &[Exception]) -> Vec<String> {
    let name = kind.descriptor.name;
    let schema = document::without_metadata(schema::universal(kind));
    let mut evidence = Evidence::default();
    for case in cases.iter().filter(|case| case.kind() == name) {
        evidence.collect(kind, &schema, case);
    }
    let mut fields = document::fields(&schema);
    // The keys of a free-form object are known only from the fixtures.
    for path in &evidence.accepted {
        fields.retain(|parent, _| parent == path || !covers(parent, path));
        fields.entry(path.clone()).or_default();
    }
    let excepted: Vec<_> = exceptions
        .iter()
        .filter(|exception| exception.kinds.iter().any(|kind| kind == name))
        .flat_map(|exception| &exception.fields)
        .collect();
    let mut unused: BTreeSet<_> = excepted.iter().collect();
    let mut problems = evidence.problems.clone();
    for (path, is_discriminator) in &fields {
        let Some(missing) = evidence.missing(path, *is_discriminator) else {
            continue;
        };
        match excepted.iter().find(|field| covers(field, path)) {
            Some(field) => drop(unused.remove(field)),
            None => problems.push(format!("{path}: {missing}")),
        }
    }
    for path in unused {
        problems.push(format!("{path}: remove it from exceptions.yaml"));
    }
    for field in ignored_fields::of_kind(name) {
        if !evidence.warned.iter().any(|path| covers(field.path, path)) {
            let problem = "is in IGNORED_FIELDS, but no fixture causes its warning";
            problems.push(format!("{}: {problem}", field.path));
        }
    }
    let problems = problems.iter();
    problems.map(|line| format!("{name} {line}")).collect()
}

#[test]
fn every_field_has_effect_or_warning() {
    let cases = fixture::cases();
    let exceptions = fixture::exceptions();
    // Users cannot write internal kinds, and writing a stored-only kind causes a warning.
    let kinds = registry::KINDS
        .iter()
        .filter(|kind| kind.descriptor.access != Access::Internal && !kind.is_stored_only());
    let problems: Vec<String> = thread::scope(|scope| {
        let cases = &cases;
        let exceptions = &exceptions;
        let checks: Vec<_> = kinds
            .map(|kind| scope.spawn(move || check_kind(kind, cases, exceptions)))
            .collect();
        let results = checks.into_iter().map(|check| check.join().unwrap());
        results.flatten().collect()
    });
    assert!(problems.is_empty(), "\n{}\n", problems.join("\n"));
}

#[test]
fn readers_of_excepted_fields_exist() {
    for exception in fixture::exceptions() {
        let fields = &exception.fields;
        assert_ne!(
            exception.read_by.is_empty(),
            exception.describes.is_empty(),
            "{fields:?} needs either read_by or describes"
        );
        for (file, expression) in &exception.read_by {
            let source = fs::read_to_string(root().join(file)).unwrap();
            assert!(
                source.contains(expression),
                "{file} no longer reads {fields:?} with `{expression}`"
            );
        }
    }
}

#[test]
fn list_of_ignored_fields_is_up_to_date() {
    const PAGE: &str = "differences-from-kuma.md";
    const START: &str = "<!-- Generated by `make docs` from IGNORED_FIELDS. Do not edit. -->";
    const END: &str = "<!-- End of the generated table. -->";
    let page = fs::read_to_string(root().join("docs/reference").join(PAGE)).unwrap();
    let (before, _) = page.split_once(START).unwrap();
    let (_, after) = page.split_once(END).unwrap();
    let rows = IGNORED_FIELDS.iter().map(|field| {
        let warning = field.reason.replace('*', "\\*");
        [field.kinds.join(", "), code([field.path]), warning]
    });
    let table = table(["Kind", "Field", "Warning"], rows);
    check_file(PAGE, &format!("{before}{START}\n\n{table}\n\n{END}{after}"));
}
