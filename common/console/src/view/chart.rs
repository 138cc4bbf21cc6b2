//! Charts as inline SVG. Colors come from classes, because the security policy forbids inline styles.

use maud::{Html, html};

const WIDTH: f64 = 300.0;
const HEIGHT: f64 = 60.0;

/// Values at equal distances in time, oldest first.
pub(crate) struct ChartSeries {
    pub(crate) class: &'static str,
    pub(crate) unit: &'static str,
    /// Lowest value at the top of the chart, so that a tiny peak does not fill it. Above zero.
    pub(crate) min_top: f64,
    /// `None` leaves a gap.
    pub(crate) values: Vec<Option<f64>>,
}

/// A revision that the charts mark.
pub(crate) struct RevisionMark {
    pub(crate) revision: u64,
    pub(crate) age_seconds: u64,
}

/// Renders a series from zero to its peak, with a vertical line for each mark within its time.
pub(crate) fn area(
    title: &str,
    series: &ChartSeries,
    step_seconds: u64,
    marks: &[RevisionMark],
) -> Html {
    let values = &series.values;
    let peak = values.iter().flatten().copied().fold(0.0, f64::max);
    let step = WIDTH / values.len().max(1) as f64;
    let scale = (HEIGHT - 8.0) / peak.max(series.min_top);
    // Each value is drawn in the middle of its step.
    let points: Vec<_> = values
        .iter()
        .enumerate()
        .map(|(index, value)| {
            Some((
                (index as f64 + 0.5) * step,
                HEIGHT - 1.0 - (*value)? * scale,
            ))
        })
        .collect();
    let seconds = values.len() as u64 * step_seconds;
    let start = if seconds < 120 {
        format!("{seconds} s ago")
    } else {
        format!("{} min ago", seconds / 60)
    };
    // A line of zeros must not look like an alarm.
    let class = if peak > 0.0 { series.class } else { "unknown" };
    let peak = format!("peak {} {}", figure(peak), series.unit);
    html! {
        svg class={ "chart " (class) } viewBox={ "0 0 " (WIDTH) " " (HEIGHT) } preserveAspectRatio="none"
            role="img" aria-label={ (title) " since " (start) ", " (peak) } {
            line x2=(WIDTH) y1=(HEIGHT) y2=(HEIGHT) {}
            @for mark in marks.iter().filter(|mark| mark.age_seconds < seconds) {
                @let x = format!("{:.1}", WIDTH * (1.0 - mark.age_seconds as f64 / seconds as f64));
                line.revision x1=(x) x2=(x) y2=(HEIGHT) { title { "Revision " (mark.revision) } }
            }
            @for run in points.split(Option::is_none) {
                @if let (Some(Some(first)), Some(Some(last))) = (run.first(), run.last()) {
                    @let (left, right) = (first.0 - step / 2.0, last.0 + step / 2.0);
                    @let all = [(left, first.1)].into_iter().chain(run.iter().flatten().copied()).chain([(right, last.1)]);
                    @let line = String::from_iter(all.map(|(x, y)| format!("{x:.1},{y:.1} ")));
                    polygon points=(format!("{left:.1},{HEIGHT} {line}{right:.1},{HEIGHT}")) {}
                    polyline points=(line) {}
                }
            }
        }
        p.axis { span { (start) } span { (peak) } span { "now" } }
    }
}

/// Renders a stacked bar and its legend from the class, label and percentage of each part.
pub(crate) fn shares(title: &str, parts: &[(&str, &str, f64)]) -> Html {
    let starts = parts.iter().scan(0.0, |end, (.., share)| {
        Some(std::mem::replace(end, *end + share))
    });
    html! {
        section.card.shares {
            h2 { (title) }
            svg viewBox="0 0 100 1" preserveAspectRatio="none" aria-hidden="true" {
                @for ((class, _, share), start) in parts.iter().zip(starts) {
                    rect class=(class) x=(format!("{start:.2}")) width=(format!("{share:.2}")) height="1" {}
                }
            }
            ul { @for (class, label, share) in parts { li class=(class) { (label) " " strong { (figure(*share)) "%" } } } }
        }
    }
}

/// A box of a diagram.
pub(crate) struct DiagramNode {
    pub(crate) class: &'static str,
    pub(crate) title: String,
    pub(crate) detail: String,
    /// Short text at the right end of the first line.
    pub(crate) note: String,
    pub(crate) url: Option<String>,
}

impl DiagramNode {
    pub(crate) const HEIGHT: f64 = 48.0;

    /// Renders the box with its left edge at `x`, centered on `y`. Long text is shortened.
    pub(crate) fn draw(&self, x: f64, y: f64, width: f64) -> Html {
        let fit = |text: &str, reserved: usize, character_width: f64| {
            let characters = ((width - 24.0) / character_width) as usize;
            super::widgets::shorten(text, characters.saturating_sub(reserved).max(4))
        };
        let shape = html! {
            g class={ "node " (self.class) } transform=(format!("translate({x:.0} {:.0})", y - Self::HEIGHT / 2.0)) {
                title { (self.title) "\n" (self.detail) }
                rect width=(width) height=(Self::HEIGHT) rx="8" {}
                text.name x="12" y="20" { (fit(&self.title, self.note.len(), 7.2)) }
                text.detail x="12" y="37" { (fit(&self.detail, 0, 6.1)) }
                text.note x=(width - 12.0) y="20" { (self.note) }
            }
        };
        html! { @match &self.url { Some(url) => a href=(url) { (shape) }, None => (shape) } }
    }
}

/// Renders a curve between two boxes that are side by side.
pub(crate) fn edge(class: &str, (x1, y1): (f64, f64), (x2, y2): (f64, f64)) -> Html {
    let middle = f64::midpoint(x1, x2);
    let path = format!("M{x1:.0} {y1:.0}C{middle:.0} {y1:.0} {middle:.0} {y2:.0} {x2:.0} {y2:.0}");
    html! { path class={ "edge " (class) } d=(path) {} }
}

/// Formats a number with two or three significant digits.
pub(crate) fn figure(value: f64) -> String {
    match value {
        _ if value >= 1e6 => format!("{:.1}M", value / 1e6),
        _ if value >= 1e4 => format!("{:.0}k", value / 1e3),
        _ if value >= 100.0 || value == 0.0 => format!("{value:.0}"),
        _ if value >= 0.1 => format!("{value:.1}"),
        _ => "<0.1".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lone_value_spans_its_step_and_marks_are_at_their_age() {
        let series = ChartSeries {
            class: "accent",
            unit: "/s",
            min_top: 1.0,
            values: vec![None, Some(2.0)],
        };
        let marks = [(8, 2), (7, 11)].map(|(revision, age_seconds)| RevisionMark {
            revision,
            age_seconds,
        });
        let shown = area("Requests", &series, 5, &marks).into_string();
        assert!(
            shown.contains("x1=\"240.0\"") && !shown.contains("Revision 7"),
            "{shown}"
        );
        assert!(
            shown.contains("\"150.0,7.0 225.0,7.0 300.0,7.0 \""),
            "{shown}"
        );
    }
}
