//! Writes errors, warnings and notes to standard error.

use std::io::{self, Write as _};

use crate::error::Failure;
use torii_client::ClientError;

use super::terminal::TextStyle;
use super::{Terminal, sanitize};

/// Writes a line to standard error, ignoring write failures.
pub(crate) fn print_stderr(text: &str) {
    let _ = writeln!(io::stderr().lock(), "{}", sanitize::lines(text));
}

/// Prints a command's failure, with one line per invalid field.
pub(crate) fn report(failure: &Failure, terminal: Terminal) {
    if !failure.is_silent() {
        print_stderr(render(failure, terminal.color_stderr).trim_end());
    }
}

/// Prints an informational message.
pub(crate) fn note(text: &str, terminal: Terminal) {
    print_stderr(&TextStyle::Good.apply(text, terminal.color_stderr));
}

/// Prints a warning.
pub(crate) fn warn(text: &str, terminal: Terminal) {
    print_stderr(&format!(
        "{} {text}",
        TextStyle::Warning.apply("warning:", terminal.color_stderr)
    ));
}

fn render(failure: &Failure, color: bool) -> String {
    let mut text = format!("{} {failure}\n", TextStyle::Bad.apply("error:", color));
    if let Failure::Client(ClientError::Rejected(problem)) = failure {
        for line in problem.lines() {
            text.push_str(&format!("  {line}\n"));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use torii_client::{InvalidParameter, ProblemDetails};

    #[test]
    fn each_invalid_field_is_on_its_own_line() {
        let failure = Failure::from(ClientError::Rejected(Box::new(ProblemDetails {
            status: 400,
            title: "Could not process a resource".to_owned(),
            detail: "Resource is not valid".to_owned(),
            parameters: vec![
                InvalidParameter {
                    field: "conf.listeners[0].port".to_owned(),
                    reason: "must be between 1 and 65535".to_owned(),
                    location: "routes.yaml, document 2: MeshGateway default/edge-gateway"
                        .to_owned(),
                },
                InvalidParameter {
                    field: String::new(),
                    reason: "cannot be empty".to_owned(),
                    location: String::new(),
                },
            ],
            confirmation: None,
        })));
        insta::assert_snapshot!(render(&failure, false), @r"
        error: Could not process a resource: Resource is not valid
          routes.yaml, document 2: MeshGateway default/edge-gateway: conf.listeners[0].port: must be between 1 and 65535
          cannot be empty
        ");
    }
}
