//! Output formats for results that have no table form.

use clap::ValueEnum;

use super::OutputFormat;

/// Output format of a document.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum DataFormat {
    /// YAML
    #[default]
    Yaml,
    /// JSON
    Json,
}

impl From<DataFormat> for OutputFormat {
    fn from(format: DataFormat) -> Self {
        match format {
            DataFormat::Yaml => Self::Yaml,
            DataFormat::Json => Self::Json,
        }
    }
}

/// Output format of a result that has a text form.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum TextFormat {
    /// Human-readable text
    #[default]
    Text,
    /// JSON
    Json,
    /// YAML
    Yaml,
}
