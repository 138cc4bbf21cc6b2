//! The name, type and help text of a metric.

use std::fmt;

/// Type of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Type {
    /// Monotonically increasing. Its name ends in `_total`.
    Counter,
    /// A current value.
    Gauge,
    /// A distribution. Its name ends in its unit, `_seconds` or `_bytes`.
    Histogram,
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Counter => "counter",
            Self::Gauge => "gauge",
            Self::Histogram => "histogram",
        })
    }
}

/// Name, type and help text of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Description {
    /// Snake case with the unit last, such as `torii_store_commit_duration_seconds`.
    pub name: &'static str,
    /// Type of the metric.
    pub kind: Type,
    /// Text for `# HELP`.
    pub help: &'static str,
}

impl Description {
    /// Creates a description.
    pub const fn new(name: &'static str, kind: Type, help: &'static str) -> Self {
        Self { name, kind, help }
    }
}

/// Writes the `# HELP` and `# TYPE` lines, without the last newline.
impl fmt::Display for Description {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, kind, help } = self;
        write!(f, "# HELP {name} {help}\n# TYPE {name} {kind}")
    }
}
