//! The results of route tests, as text and as JUnit XML.

use std::fmt;

use maud::{Html, html};
use serde::Serialize;
use torii_explain::RuleId;

use super::check::Mismatch;
use crate::output::sanitize;
use crate::output::terminal::TextStyle;

/// The output of `-o json`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Report {
    passed: usize,
    failed: usize,
    tests: Vec<TestResult>,
    untested_rules: Vec<UntestedRule>,
}

#[derive(Debug, Serialize)]
pub(super) struct TestResult {
    name: String,
    file: String,
    line: u64,
    passed: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    mismatches: Vec<Mismatch>,
}

impl TestResult {
    pub(super) fn new(name: String, file: String, line: u64, mismatches: Vec<Mismatch>) -> Self {
        Self {
            name,
            file,
            line,
            passed: mismatches.is_empty(),
            mismatches,
        }
    }

    fn reasons(&self) -> impl Iterator<Item = String> {
        self.mismatches.iter().map(|mismatch| {
            let field = &mismatch.field;
            let expected = &mismatch.expected;
            let actual = &mismatch.actual;
            format!("{field}: expected {expected}, got {actual}")
        })
    }
}

/// A rule that no request of a test matches.
#[derive(Debug, Serialize)]
pub(super) struct UntestedRule {
    route: String,
    rule: usize,
    condition: String,
}

impl UntestedRule {
    pub(super) fn new((id, condition): (RuleId, String)) -> Self {
        Self {
            route: id.resource.to_string(),
            rule: id.rule,
            condition,
        }
    }
}

impl fmt::Display for UntestedRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, rule {} ({})", self.route, self.rule, self.condition)
    }
}

impl Report {
    pub(super) fn new(
        tests: Vec<TestResult>,
        untested: impl Iterator<Item = UntestedRule>,
    ) -> Self {
        let passed = tests.iter().filter(|test| test.passed).count();
        Self {
            passed,
            failed: tests.len() - passed,
            tests,
            untested_rules: untested.collect(),
        }
    }

    /// Counts the failed tests, and the untested rules if all are required.
    pub(super) fn failures(&self, require_all_rules: bool) -> usize {
        self.failed + usize::from(require_all_rules) * self.untested_rules.len()
    }

    pub(super) fn text(&self, color: bool) -> String {
        let mut lines = Vec::new();
        for test in self.tests.iter().filter(|test| !test.passed) {
            let mark = TextStyle::Bad.apply("FAIL", color);
            lines.push(format!("{mark} {}:{}: {}", test.file, test.line, test.name));
            lines.extend(test.reasons().map(|reason| format!("  {reason}")));
        }
        if !self.untested_rules.is_empty() {
            lines.push("Rules that no test reaches:".to_owned());
            lines.extend(self.untested_rules.iter().map(|rule| format!("  {rule}")));
        }
        lines.push(format!("{} passed, {} failed", self.passed, self.failed));
        lines.join("\n")
    }

    /// Returns one suite with a case for each test. An untested rule is a case that is skipped, or
    /// that fails if all are required.
    pub(super) fn junit(&self, require_all_rules: bool) -> String {
        const UNTESTED: &str = "no test reaches this rule";
        let total = self.tests.len() + self.untested_rules.len();
        let failures = self.failures(require_all_rules);
        let skipped = total - self.passed - failures;
        let document = html! {
            (Html::from_already_escaped_const("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n"))
            testsuites {
                testsuite name="torii test" tests=(total) failures=(failures) errors="0" skipped=(skipped) {
                    @for test in &self.tests {
                        testcase name=(test.name) classname=(test.file) file=(test.file) line=(test.line) {
                            @if let Some(first) = test.reasons().next() {
                                failure message=(first) { (Vec::from_iter(test.reasons()).join("\n")) }
                            }
                        }
                    }
                    @for rule in &self.untested_rules {
                        testcase name=(rule) classname="untested rules" {
                            @if require_all_rules {
                                failure message=(UNTESTED) {}
                            } @else {
                                skipped message=(UNTESTED) {}
                            }
                        }
                    }
                }
            }
            "\n"
        };
        // XML cannot represent control characters.
        sanitize::lines(&document.into_string()).into_owned()
    }
}
