//! Renders the states of resources, as the control plane has decided them.

use torii_api_types::status::{ResourceStatus, ServedReason, ServedState, original_key};

use super::table::TextTable;
use super::terminal::TextStyle;

/// Returns the name of a state and its color.
fn styled(state: ServedState) -> (&'static str, Option<TextStyle>) {
    let style = match state {
        ServedState::Served => TextStyle::Good,
        ServedState::Pending | ServedState::Unknown => TextStyle::Warning,
        ServedState::NotServed => TextStyle::Bad,
    };
    (state.as_str(), Some(style))
}

/// Renders the state of one resource, and below it that of each zone.
pub(crate) fn render(status: &ResourceStatus, color: bool) -> String {
    let describe = |state: ServedState, reason: ServedReason| {
        let (name, style) = styled(state);
        let text = style.map_or_else(String::new, |style| style.apply(name, color));
        match reason {
            ServedReason::Served | ServedReason::Pending => text,
            _ => format!("{text} ({})", reason.as_str()),
        }
    };
    let mut text = format!("State: {}\n", describe(status.state, status.reason));
    if let Some(effect) = status.effect {
        text += &format!("  changes {effect}\n");
    }
    for zone in &status.zones {
        text += &format!(
            "  zone {}: {}, acknowledged by {} of {} proxies\n",
            zone.zone,
            describe(zone.state, zone.reason),
            zone.acknowledged,
            zone.expected
        );
    }
    text
}

/// Renders one row for each resource.
pub(crate) fn render_table(statuses: &[ResourceStatus], color: bool) -> String {
    let mut table = TextTable::new(
        &["RESOURCE", "STATE", "REASON", "ACKNOWLEDGED", "CHANGES"],
        color,
    );
    for status in statuses {
        let reason = match status.reason {
            ServedReason::Served | ServedReason::Pending => "-",
            reason => reason.as_str(),
        };
        table.row([
            (original_key(&status.resource).to_string().as_str(), None),
            styled(status.state),
            (reason, None),
            (
                &format!("{}/{}", status.acknowledged, status.expected),
                None,
            ),
            (
                &status
                    .effect
                    .map_or_else(|| "-".to_owned(), |effect| effect.to_string()),
                None,
            ),
        ]);
    }
    table.render()
}
