//! Converts the formats of a MeshAccessLog to Envoy's: substitutes the `KUMA_*` placeholders and
//! checks the other operators, because Envoy would reject the whole listener for an invalid one.

use serde_json::Value;

use torii_ir::LogValue;
use torii_ir::format::{self, Operator};
use torii_resource::kinds::mesh_access_log::{
    AccessLogEntryFormat, AccessLogField, AccessLogFormatType,
};

use crate::policy::access_log::legacy::format::placeholder;
use crate::policy::access_log::legacy::{DEFAULT_HTTP, DEFAULT_TCP, LogOrigin};
use crate::policy::telemetry::TelemetryProxy;

/// Further operators that Envoy accepts in a log, whose arguments are keywords.
const WITH_KEYWORD: [&str; 7] = [
    "%GRPC_STATUS(CAMEL_STRING)%",
    "%GRPC_STATUS(NUMBER)%",
    "%GRPC_STATUS(SNAKE_STRING)%",
    "%PATH(NQ)%",
    "%PATH(NQ:ORIG_OR_PATH)%",
    "%PATH(WQ)%",
    "%RESPONSE_CODE_DETAILS(ALLOW_WHITESPACES)%",
];

/// Translates the formats for one direction of a filter chain.
pub(super) struct LogTemplates<'a> {
    pub(super) proxy: &'a TelemetryProxy<'a>,
    pub(super) origin: LogOrigin<'a>,
    pub(super) is_http: bool,
}

impl LogTemplates<'_> {
    /// Translates the format of a file or TCP backend.
    pub(super) fn entry(&self, format: Option<&AccessLogEntryFormat>) -> Result<LogValue, String> {
        match format.map(|format| (format.format_type, &format.plain, &format.json)) {
            None => self.text(if self.is_http {
                DEFAULT_HTTP
            } else {
                DEFAULT_TCP
            }),
            Some((AccessLogFormatType::Plain, Some(text), _)) => self.text(text),
            Some((AccessLogFormatType::Json, _, Some(fields))) => {
                self.fields(fields).map(LogValue::Map)
            }
            Some(_) => Err("the format lacks the field of its type".to_owned()),
        }
    }

    pub(super) fn fields(
        &self,
        fields: &[AccessLogField],
    ) -> Result<Vec<(String, LogValue)>, String> {
        let field = |field: &AccessLogField| Ok((field.key.clone(), self.text(&field.value)?));
        fields.iter().map(field).collect()
    }

    /// Translates the body of a log record: a format string, or an OTLP `AnyValue` in JSON.
    pub(super) fn body(&self, body: Option<&Value>) -> Result<LogValue, String> {
        let Some(body) = body else {
            return self.entry(None);
        };
        let field = |camel: &str, snake: &str| body.get(camel).or_else(|| body.get(snake));
        if let Some(text) = field("stringValue", "string_value")
            .unwrap_or(body)
            .as_str()
        {
            self.text(text)
        } else if let Some(list) = field("arrayValue", "array_value") {
            let items = values(list).map(|item| self.body(Some(item)));
            items.collect::<Result<_, _>>().map(LogValue::List)
        } else if let Some(list) = field("kvlistValue", "kvlist_value") {
            let entries = values(list).map(|entry| {
                let key = entry["key"].as_str().unwrap_or_default().to_owned();
                Ok((key, self.body(Some(&entry["value"]))?))
            });
            entries.collect::<Result<_, _>>().map(LogValue::Map)
        } else {
            Err("body must consist of text, stringValue, arrayValue and kvlistValue".to_owned())
        }
    }

    fn text(&self, text: &str) -> Result<LogValue, String> {
        let mut out = String::with_capacity(text.len());
        let mut rest = text;
        while let Some(at) = rest.find('%') {
            out.push_str(&rest[..at]);
            rest = &rest[at..];
            if let Some(after) = rest.strip_prefix("%%") {
                out.push_str("%%");
                rest = after;
                continue;
            }
            let operator = Operator::parse(rest).ok_or_else(|| {
                let excerpt: String = rest.chars().take(32).collect();
                format!("expected an operator such as %RESPONSE_CODE% at '{excerpt}': write %% for a percent sign")
            })?;
            out.push_str(&self.operator(&operator)?);
            rest = &rest[operator.text.len()..];
        }
        Ok(LogValue::Text(out + rest))
    }

    fn operator(&self, operator: &Operator<'_>) -> Result<String, String> {
        let value = match operator.name {
            "KUMA_ZONE" => Some(self.proxy.zone.to_owned()),
            "KUMA_WORKLOAD" => Some(self.proxy.workload_id()),
            name => placeholder(name, &self.origin),
        };
        match (value, operator.check()) {
            (Some(value), _) if operator.is_bare() => Ok(format::escape_literal(&value)),
            (_, Err(reason))
                if !format::is_valid(operator) && !WITH_KEYWORD.contains(&operator.text) =>
            {
                Err(format!("{}: {reason}", operator.text))
            }
            _ => Ok(operator.text.to_owned()),
        }
    }
}

/// Returns the items of an OTLP `ArrayValue` or `KeyValueList`.
fn values(list: &Value) -> impl Iterator<Item = &Value> {
    list["values"].as_array().into_iter().flatten()
}
