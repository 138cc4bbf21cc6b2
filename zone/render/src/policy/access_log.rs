//! Renders access logs (gateway-xds §8.2).

use torii_ir as ir;
use torii_proto::envoy::config::accesslog::v3::AccessLog;
use torii_proto::envoy::config::accesslog::v3::access_log::ConfigType;
use torii_proto::envoy::config::core::v3::data_source::Specifier;
use torii_proto::envoy::config::core::v3::substitution_format_string::Format;
use torii_proto::envoy::config::core::v3::{DataSource, SubstitutionFormatString};
use torii_proto::envoy::extensions::access_loggers::file::v3::FileAccessLog;
use torii_proto::envoy::extensions::access_loggers::file::v3::file_access_log::AccessLogFormat;

use crate::wire;

/// Builds a logger that writes newline-terminated entries to a file or pipe, which Envoy opens.
pub(crate) fn logger(log: &ir::AccessLog) -> AccessLog {
    let text = format!("{}\n", log.format);
    let format = SubstitutionFormatString {
        format: Some(Format::TextFormatSource(DataSource {
            specifier: Some(Specifier::InlineString(text)),
            ..DataSource::default()
        })),
        ..SubstitutionFormatString::default()
    };
    let config = FileAccessLog {
        path: log.path.clone(),
        access_log_format: Some(AccessLogFormat::LogFormat(format)),
    };
    AccessLog {
        name: "envoy.access_loggers.file".to_owned(),
        config_type: Some(ConfigType::TypedConfig(wire::any(&config))),
        ..AccessLog::default()
    }
}

#[cfg(test)]
mod tests;
