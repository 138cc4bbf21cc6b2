//! Tracks the field path during validation, and checks the single values of JSON kinds.
//!
//! A path is a chain of borrowed segments on the stack. It is formatted only for a violation, so a
//! valid spec costs no allocation here.

use std::fmt::{Display, Write as _};

use super::{MUST_BE_A_NUMBER, MUST_BE_POSITIVE, is_lower_header_name, port_in_range};
use crate::json_kind::{GoDuration, IntOrString};
use crate::violation::Violations;

const MUST_BE_POSITIVE_WHEN_DEFINED: &str = "must be greater than zero when defined";

/// Adds violations for the fields of one object. A field name may be a relative path, or empty for
/// the object itself.
///
/// The modules beside this one add the checks of ports, headers, tags and addresses, and
/// `targetref::validate` those of references and items.
pub(crate) struct FieldChecker<'a> {
    path: FieldPath<'a>,
    violations: &'a mut Violations,
}

struct FieldPath<'a> {
    parent: Option<&'a Self>,
    field: &'a str,
    subscript: Option<Subscript<'a>>,
}

enum Subscript<'a> {
    Index(usize),
    Key(&'a str),
}

impl FieldPath<'_> {
    fn format(&self) -> String {
        let mut text = self.parent.map(Self::format).unwrap_or_default();
        if !text.is_empty() && !self.field.is_empty() {
            text.push('.');
        }
        text.push_str(self.field);
        // Writing to a string cannot fail.
        let _ = match self.subscript {
            Some(Subscript::Index(index)) => write!(text, "[{index}]"),
            Some(Subscript::Key(key)) => write!(text, "[{key:?}]"),
            None => Ok(()),
        };
        text
    }
}

/// Runs `check` on the object at `path`, and returns its violations.
pub(crate) fn check_at(path: &str, check: impl FnOnce(&mut FieldChecker<'_>)) -> Violations {
    let mut violations = Violations::new();
    check(&mut FieldChecker {
        path: FieldPath {
            parent: None,
            field: path,
            subscript: None,
        },
        violations: &mut violations,
    });
    violations
}

/// Runs `check` on the object `spec`, where the paths of a JSON kind start.
pub(crate) fn check_spec(check: impl FnOnce(&mut FieldChecker<'_>)) -> Violations {
    check_at("spec", check)
}

/// Runs `check` on the whole document, where the paths of a protobuf kind start.
pub(crate) fn check_root(check: impl FnOnce(&mut FieldChecker<'_>)) -> Violations {
    check_at("", check)
}

impl FieldChecker<'_> {
    fn child<'b>(
        &'b mut self,
        field: &'b str,
        subscript: Option<Subscript<'b>>,
    ) -> FieldChecker<'b> {
        FieldChecker {
            path: FieldPath {
                parent: Some(&self.path),
                field,
                subscript,
            },
            violations: self.violations,
        }
    }

    /// Returns the checker of a nested object.
    pub(crate) fn at<'b>(&'b mut self, field: &'b str) -> FieldChecker<'b> {
        self.child(field, None)
    }

    /// Returns the checker of a list element, at `field[index]`.
    pub(crate) fn at_index<'b>(&'b mut self, field: &'b str, index: usize) -> FieldChecker<'b> {
        self.child(field, Some(Subscript::Index(index)))
    }

    /// Returns the checker of a map entry, at `field["key"]`.
    pub(crate) fn at_key<'b>(&'b mut self, field: &'b str, key: &'b str) -> FieldChecker<'b> {
        self.child(field, Some(Subscript::Key(key)))
    }

    /// Runs `check` on each element of a list.
    pub(crate) fn each<T>(
        &mut self,
        field: &str,
        items: impl IntoIterator<Item = T>,
        mut check: impl FnMut(T, &mut FieldChecker<'_>),
    ) {
        for (index, item) in items.into_iter().enumerate() {
            check(item, &mut self.at_index(field, index));
        }
    }

    /// Runs `check` on a field if it is set.
    pub(crate) fn optional<T>(
        &mut self,
        field: &str,
        value: Option<T>,
        check: impl FnOnce(T, &mut FieldChecker<'_>),
    ) {
        if let Some(value) = value {
            check(value, &mut self.at(field));
        }
    }

    /// Runs `check` on a field if it is set, and otherwise rejects it with `reason`.
    pub(crate) fn required<T>(
        &mut self,
        field: &str,
        value: Option<T>,
        reason: &str,
        check: impl FnOnce(T, &mut FieldChecker<'_>),
    ) {
        self.reject_if(value.is_none(), field, reason);
        self.optional(field, value, check);
    }

    /// Adds a violation.
    pub(crate) fn reject(&mut self, field: &str, reason: impl Display) {
        if self.violations.is_full() {
            // The violation is only counted.
            return self.violations.add("", "");
        }
        let path = self.at(field).path.format();
        self.violations.add(path, reason.to_string());
    }

    /// Adds a violation if `is_invalid`. Pass `format_args!` to format the reason only then.
    pub(crate) fn reject_if(&mut self, is_invalid: bool, field: &str, reason: impl Display) {
        if is_invalid {
            self.reject(field, reason);
        }
    }

    /// Adds a violation if there is a reason.
    pub(crate) fn reject_if_some(&mut self, field: &str, reason: Option<impl Display>) {
        if let Some(reason) = reason {
            self.reject(field, reason);
        }
    }

    /// Checks a port with the message of Kuma's JSON kinds.
    pub(crate) fn json_port(&mut self, field: &str, port: Option<u32>) {
        let is_invalid = port.is_some_and(|port| !port_in_range(port));
        self.reject_if(is_invalid, field, "port must be a valid (1-65535)");
    }

    pub(crate) fn positive_duration(&mut self, field: &str, value: Option<GoDuration>) {
        let is_invalid = value.is_some_and(|value| value.nanos <= 0);
        self.reject_if(is_invalid, field, MUST_BE_POSITIVE_WHEN_DEFINED);
    }

    pub(crate) fn non_negative_duration(&mut self, field: &str, value: Option<GoDuration>) {
        let is_invalid = value.is_some_and(|value| value.nanos < 0);
        self.reject_if(is_invalid, field, "must not be negative when defined");
    }

    pub(crate) fn positive_signed(&mut self, field: &str, value: Option<i32>) {
        let is_invalid = value.is_some_and(|value| value <= 0);
        self.reject_if(is_invalid, field, MUST_BE_POSITIVE_WHEN_DEFINED);
    }

    pub(crate) fn positive(&mut self, field: &str, value: Option<u32>) {
        self.reject_if(value == Some(0), field, MUST_BE_POSITIVE);
    }

    pub(crate) fn range(&mut self, field: &str, value: Option<impl Into<i64>>, min: i64, max: i64) {
        let is_invalid = value.is_some_and(|value| !(min..=max).contains(&value.into()));
        let reason = format_args!("must be in inclusive range [{min}, {max}]");
        self.reject_if(is_invalid, field, reason);
    }

    pub(crate) fn percentage(&mut self, field: &str, value: Option<&IntOrString>) {
        let number = value.map(IntOrString::to_f64);
        self.reject_if(number == Some(None), field, MUST_BE_A_NUMBER);
        let is_invalid = number
            .flatten()
            .is_some_and(|number| !(0.0..=100.0).contains(&number));
        self.reject_if(is_invalid, field, "must be in inclusive range [0.0, 100.0]");
    }

    /// Checks a header name against the pattern in Kuma's schema.
    pub(crate) fn header_name(&mut self, field: &str, name: &str) {
        let reason = "must be a header name in lowercase, of 1 to 256 characters";
        self.reject_if(!is_lower_header_name(name), field, reason);
    }

    /// Rejects the characters that Envoy does not allow in a header or path.
    pub(crate) fn header_text(&mut self, field: &str, text: &str) {
        let is_invalid = text.contains(|c: char| c.is_ascii_control() && c != '\t');
        self.reject_if(is_invalid, field, "must not contain control characters");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::violation::MAX_LISTED;

    #[test]
    fn path_joins_fields_indexes_and_keys() {
        let violations = check_at("", |checker| {
            checker.reject("", "document");
            checker.each("conf.rules", [(); 2], |(), checker| {
                checker.at("tags").at_key("", "a\"b").reject("", "key");
            });
            checker.at_index("to", 3).at("").reject("name", "field");
        });
        let expected = r#"document; conf.rules[0].tags["a\"b"]: key; conf.rules[1].tags["a\"b"]: key; to[3].name: field"#;
        assert_eq!(violations.to_string(), expected);
    }

    #[test]
    fn violations_beyond_limit_are_counted() {
        let violations = check_spec(|checker| {
            checker.each("to", 0..MAX_LISTED + 3, |_, checker| {
                checker.reject("", "wrong")
            });
        });
        let last = violations.into_iter().next_back().unwrap();
        assert_eq!(last.to_string(), "and 3 more: fix these first");
    }

    #[test]
    fn valid_fields_cost_no_allocation() {
        let allocations = allocation_counter::measure(|| {
            let violations = check_spec(|checker| {
                checker.each("to", 0..100, |number: u32, checker| {
                    checker
                        .at_key("tags", "a")
                        .range("weight", Some(number), 0, 100);
                });
            });
            assert!(violations.is_empty());
        });
        assert_eq!(allocations.count_total, 0);
    }
}
