//! Lines that come again and again: a few of each are written, the others are counted.
//!
//! Much of what makes a process write a line is not its own doing: callers, other nodes, a slow machine. None of it may fill a disk.
//! Lines that an operator has asked for (`debug`, `trace`) are all written.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tracing::callsite::Identifier;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;

/// Lines of one place in the code that may follow each other at once.
const BURST: u32 = 32;
/// Time after which one more line may come.
const EACH: Duration = Duration::from_secs(1);
/// Time between two reports of what was left out.
const TOLD: Duration = Duration::from_secs(10);
/// Characters of a line by which it is known.
const LIKE: usize = 80;

/// Leaves out what there is too much of.
#[derive(Debug, Default)]
pub(crate) struct LogThrottle(Mutex<Lines>);

/// PURE: what was written lately, by place in the code.
#[derive(Debug, Default)]
struct Lines {
    places: HashMap<Identifier, Place>,
    told: Option<Instant>,
}

#[derive(Debug)]
struct Place {
    /// Time at which everything that was written is forgotten.
    clear: Instant,
    left_out: u64,
    /// Text of one that was left out.
    like: String,
}

/// Lines that were left out since it was told last.
#[derive(Debug, PartialEq, Eq)]
struct LeftOut {
    lines: u64,
    like: String,
}

/// Fate of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Written,
    /// The first one since it was told: [`Lines::like`] wants its text.
    FirstLeftOut,
    LeftOut,
}

impl Lines {
    fn take(&mut self, of: Identifier, now: Instant) -> Fate {
        let place = self.places.entry(of).or_insert_with(|| Place {
            clear: now,
            left_out: 0,
            like: String::new(),
        });
        let clear = place.clear.max(now) + EACH;
        if clear.duration_since(now) <= EACH * BURST {
            place.clear = clear;
            return Fate::Written;
        }
        place.left_out += 1;
        match place.left_out {
            1 => Fate::FirstLeftOut,
            _ => Fate::LeftOut,
        }
    }

    fn like(&mut self, of: &Identifier, text: String) {
        if let Some(place) = self.places.get_mut(of) {
            place.like = text;
        }
    }

    /// Takes what is to be reported now; nothing before its time.
    fn due(&mut self, now: Instant) -> Vec<LeftOut> {
        let told = *self.told.get_or_insert(now);
        if now.duration_since(told) < TOLD {
            return Vec::new();
        }
        self.told = Some(now);
        let places = self.places.values_mut();
        let left_out = places.filter(|place| place.left_out > 0);
        let left_out = left_out.map(|place| LeftOut {
            lines: std::mem::take(&mut place.left_out),
            like: std::mem::take(&mut place.like),
        });
        left_out.collect()
    }
}

impl<S: Subscriber> Layer<S> for LogThrottle {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        let about = event.metadata();
        if *about.level() > Level::INFO {
            return true;
        }
        let now = Instant::now();
        let fate = self.lock().take(about.callsite(), now);
        if fate == Fate::FirstLeftOut {
            // Not under the lock: what writes a text may have something to log.
            let text = Message::of(event);
            self.lock().like(&about.callsite(), text);
        }
        let due = self.lock().due(now);
        // Lines themselves, which come by here.
        for LeftOut { lines, like } in due {
            tracing::warn!(
                lines,
                like,
                "lines were left out: there were too many of the kind"
            );
        }
        fate == Fate::Written
    }
}

impl LogThrottle {
    fn lock(&self) -> MutexGuard<'_, Lines> {
        // Whole after every statement.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The text of a line, without its fields.
struct Message(String);

impl Message {
    fn of(event: &Event<'_>) -> String {
        let mut message = Self(String::new());
        event.record(&mut message);
        message.0
    }
}

impl Visit for Message {
    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        if field.name() == "message" {
            self.0 = format!("{value:?}").chars().take(LIKE).collect();
        }
    }
}

#[cfg(test)]
mod tests {
    use tracing::Metadata;
    use tracing::callsite::Callsite;
    use tracing::subscriber::Interest;

    use super::*;

    struct Here;

    impl Callsite for Here {
        fn set_interest(&self, _: Interest) {}

        fn metadata(&self) -> &Metadata<'_> {
            unreachable!("nobody asks")
        }
    }

    #[test]
    fn a_flood_of_lines_of_one_kind_is_counted_and_told() {
        let (of, start) = (Identifier(&Here), Instant::now());
        let mut lines = Lines::default();
        assert_eq!(lines.due(start), []);
        let written = |lines: &mut Lines, now| {
            let fates = (0..1000).map(|_| lines.take(of.clone(), now));
            fates.filter(|fate| *fate == Fate::Written).count()
        };
        assert_eq!(written(&mut lines, start), 32);
        lines.like(&of, "a caller".to_owned());
        assert_eq!(lines.due(start + EACH), [], "it is told in its time");

        let later = start + TOLD;
        assert_eq!(written(&mut lines, later), 10, "one a second");
        let told = LeftOut {
            lines: 968 + 990,
            like: "a caller".to_owned(),
        };
        assert_eq!(lines.due(later), [told]);
        assert_eq!(lines.due(later + TOLD), []);
        let after = later + EACH * BURST;
        assert_eq!(written(&mut lines, after), 32, "all is forgotten");
    }
}
