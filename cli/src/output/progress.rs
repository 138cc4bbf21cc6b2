//! Progress on standard error: a spinner on a terminal, otherwise one line per step.

use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};

use super::error::print_stderr;
use super::terminal::TextStyle;
use super::{Terminal, sanitize};

/// Reports the progress of a sequence of steps.
#[derive(Debug)]
pub(crate) struct Progress {
    /// The spinner, from the first step until [`done`](Self::done).
    bar: Option<ProgressBar>,
    terminal: Terminal,
    started: Instant,
    step: String,
    step_started: Instant,
}

impl Progress {
    /// Creates a progress reporter.
    pub(crate) fn new(terminal: Terminal) -> Self {
        let now = Instant::now();
        Self {
            bar: None,
            terminal,
            started: now,
            step: String::new(),
            step_started: now,
        }
    }

    /// Marks the previous step as done and starts a new one.
    pub(crate) fn step(&mut self, description: &str) {
        self.finish_step();
        description.clone_into(&mut self.step);
        self.step_started = Instant::now();
        self.set_message(description);
    }

    /// Sets the spinner's message. Does nothing if standard error is not a terminal.
    pub(crate) fn set_message(&mut self, message: &str) {
        if self.terminal.progress {
            let bar = self.bar.get_or_insert_with(spinner);
            bar.set_message(sanitize::single_line(message).into_owned());
        }
    }

    /// Marks the current step as done and removes the spinner.
    pub(crate) fn done(&mut self) {
        self.finish_step();
        self.clear();
    }

    /// Marks the current step as failed. The caller prints the error.
    pub(crate) fn failed(&mut self) {
        if !self.step.is_empty() {
            let step = std::mem::take(&mut self.step);
            self.line(&format!(
                "{} {step}",
                TextStyle::Bad.apply("failed", self.terminal.color_stderr)
            ));
        }
        self.clear();
    }

    fn clear(&mut self) {
        if let Some(bar) = self.bar.take() {
            bar.finish_and_clear();
        }
    }

    /// Prints a line above the spinner.
    pub(crate) fn line(&self, text: &str) {
        match &self.bar {
            Some(bar) => bar.println(sanitize::lines(text)),
            None => print_stderr(text),
        }
    }

    fn finish_step(&mut self) {
        if self.step.is_empty() {
            return;
        }
        let step = std::mem::take(&mut self.step);
        let timing = format!(
            "{:.1}s, {:.1}s total",
            self.step_started.elapsed().as_secs_f64(),
            self.started.elapsed().as_secs_f64()
        );
        let timing = TextStyle::Faint.apply(&format!("({timing})"), self.terminal.color_stderr);
        self.line(&format!(
            "{} {step} {timing}",
            TextStyle::Good.apply("ok", self.terminal.color_stderr)
        ));
    }
}

fn spinner() -> ProgressBar {
    let bar = ProgressBar::new_spinner();
    if let Ok(style) = ProgressStyle::with_template("{spinner} {msg} {elapsed:.dim}") {
        bar.set_style(style);
    }
    bar.enable_steady_tick(Duration::from_millis(120));
    bar
}
