//! Rewrites an RE2 pattern so that `regex-syntax` parses it the same way. Handles `\Q..\E`, octal
//! escapes, literal braces, `[` inside a class, and RE2's lack of set operations.

use std::iter::Peekable;
use std::str::Chars;

/// Valid names in `[:...:]`.
const ASCII_CLASSES: [&str; 14] = [
    "alnum", "alpha", "ascii", "blank", "cntrl", "digit", "graph", "lower", "print", "punct",
    "space", "upper", "word", "xdigit",
];

/// Returns the rewritten pattern.
pub(super) fn rewrite(pattern: &str) -> Result<String, String> {
    let mut rewriter = Rewriter {
        chars: pattern.chars().peekable(),
    };
    let mut out = String::with_capacity(pattern.len() + 8);
    while let Some(c) = rewriter.chars.next() {
        match c {
            '\\' => rewriter.rewrite_escape(&mut out)?,
            '[' => rewriter.rewrite_class(&mut out)?,
            '{' => match rewriter.parse_repetition() {
                Some(repetition) => out.push_str(&repetition),
                None => out.push_str("\\{"),
            },
            '}' => out.push_str("\\}"),
            ']' => out.push_str("\\]"),
            other => out.push(other),
        }
    }
    Ok(out)
}

struct Rewriter<'a> {
    chars: Peekable<Chars<'a>>,
}

/// A parsed escape sequence.
enum Escape {
    /// A single character.
    Char(char),
    /// A class or assertion, in `regex-syntax` syntax.
    Other(String),
}

impl Rewriter<'_> {
    /// Parses an escape outside a class. The backslash is already consumed.
    fn rewrite_escape(&mut self, out: &mut String) -> Result<(), String> {
        match self.chars.peek() {
            Some('Q') => {
                self.chars.next();
                self.rewrite_quoted(out);
                return Ok(());
            }
            Some('C') => {
                self.chars.next();
                out.push('.');
                return Ok(());
            }
            _ => {}
        }
        match self.parse_escape()? {
            Escape::Char(c) => push_literal(out, c),
            Escape::Other(text) => out.push_str(&text),
        }
        Ok(())
    }

    /// Parses literal text from `\Q` up to `\E` or the end.
    fn rewrite_quoted(&mut self, out: &mut String) {
        while let Some(c) = self.chars.next() {
            if c == '\\' && self.chars.peek() == Some(&'E') {
                self.chars.next();
                return;
            }
            push_literal(out, c);
        }
    }

    /// Parses the character or class of an escape. The backslash is already consumed.
    fn parse_escape(&mut self) -> Result<Escape, String> {
        let Some(c) = self.chars.next() else {
            return Err("trailing backslash".to_owned());
        };
        match c {
            '0'..='7' => self.parse_octal(c).map(Escape::Char),
            'x' => self.parse_hex().map(Escape::Char),
            'a' => Ok(Escape::Char('\u{7}')),
            'f' => Ok(Escape::Char('\u{c}')),
            'n' => Ok(Escape::Char('\n')),
            'r' => Ok(Escape::Char('\r')),
            't' => Ok(Escape::Char('\t')),
            'v' => Ok(Escape::Char('\u{b}')),
            'd' | 'D' | 's' | 'S' | 'w' | 'W' | 'A' | 'z' | 'b' | 'B' => {
                Ok(Escape::Other(format!("\\{c}")))
            }
            'p' | 'P' => self.parse_unicode_class(c).map(Escape::Other),
            c if c.is_ascii() && !c.is_ascii_alphanumeric() => Ok(Escape::Char(c)),
            '8' | '9' => Err(format!("backreferences such as \\{c} are not supported")),
            c => Err(format!("unsupported escape \\{c}")),
        }
    }

    /// Parses up to three octal digits. A single nonzero digit would be a backreference.
    fn parse_octal(&mut self, first: char) -> Result<char, String> {
        let mut value = first.to_digit(8).unwrap_or_default();
        let mut digits = 1;
        while digits < 3
            && let Some(digit) = self.chars.peek().and_then(|c| c.to_digit(8))
        {
            self.chars.next();
            value = value * 8 + digit;
            digits += 1;
        }
        if digits == 1 && first != '0' {
            return Err(format!(
                "backreferences such as \\{first} are not supported"
            ));
        }
        latin1(value).ok_or_else(|| {
            "an octal escape must be at most \\377, because Envoy matches bytes".to_owned()
        })
    }

    /// Parses the digits of `\xFF` or `\x{FF}`.
    fn parse_hex(&mut self) -> Result<char, String> {
        const INVALID_HEX: &str =
            "\\x requires two hex digits or {...} up to FF, because Envoy matches bytes";
        let mut digits = String::new();
        if self.chars.peek() == Some(&'{') {
            self.chars.next();
            loop {
                match self.chars.next() {
                    Some('}') => break,
                    Some(c) if c.is_ascii_hexdigit() && digits.len() < 8 => digits.push(c),
                    _ => return Err(INVALID_HEX.to_owned()),
                }
            }
        } else {
            for _ in 0..2 {
                digits.extend(self.chars.next().filter(char::is_ascii_hexdigit));
            }
            if digits.len() != 2 {
                return Err(INVALID_HEX.to_owned());
            }
        }
        u32::from_str_radix(&digits, 16)
            .ok()
            .and_then(latin1)
            .ok_or_else(|| INVALID_HEX.to_owned())
    }

    /// Parses the name in `\pL`, `\p{Greek}` or `\p{^Greek}`. `kind` is the `p` or `P`.
    fn parse_unicode_class(&mut self, kind: char) -> Result<String, String> {
        let mut name = String::new();
        match self.chars.next() {
            Some('{') => loop {
                match self.chars.next() {
                    Some('}') => break,
                    Some(c) => name.push(c),
                    None => return Err(format!("\\{kind}{{ without }}")),
                }
            },
            Some(letter) => name.push(letter),
            None => return Err(format!("\\{kind} needs a category or script")),
        }
        let (kind, name) = match (name.strip_prefix('^'), kind) {
            (Some(name), 'p') => ('P', name),
            (Some(name), _) => ('p', name),
            (None, kind) => (kind, name.as_str()),
        };
        Ok(format!("\\{kind}{{{name}}}"))
    }

    /// Parses `{n}`, `{n,}` or `{n,m}` after the opening brace. RE2 treats anything else as literal
    /// text.
    fn parse_repetition(&mut self) -> Option<String> {
        let mut ahead = self.chars.clone();
        let mut inside = String::new();
        loop {
            match ahead.next()? {
                '}' => break,
                c if c.is_ascii_digit() || c == ',' => inside.push(c),
                _ => return None,
            }
        }
        let (min, max) = inside.split_once(',').unwrap_or((&inside, ""));
        let is_number = |text: &str| {
            !text.is_empty() && text.len() < 8 && (text == "0" || !text.starts_with('0'))
        };
        let valid = is_number(min) && (max.is_empty() || is_number(max)) && !max.contains(',');
        valid.then(|| {
            self.chars = ahead;
            format!("{{{inside}}}")
        })
    }

    /// Parses a class after its `[`.
    fn rewrite_class(&mut self, out: &mut String) -> Result<(), String> {
        out.push('[');
        if self.chars.peek() == Some(&'^') {
            self.chars.next();
            out.push('^');
        }
        let mut first = true;
        loop {
            let Some(c) = self.chars.next() else {
                return Err("missing closing ]".to_owned());
            };
            match c {
                ']' if !first => break,
                '[' if self.chars.peek() == Some(&':') => self.rewrite_ascii_class(out)?,
                c => self.rewrite_class_member(c, out)?,
            }
            first = false;
        }
        out.push(']');
        Ok(())
    }

    /// Parses `[:alpha:]` after its `[`. Without a closing `:]`, the bracket is a literal.
    fn rewrite_ascii_class(&mut self, out: &mut String) -> Result<(), String> {
        let rest: String = self.chars.clone().skip(1).collect();
        let Some((name, _)) = rest.split_once(":]") else {
            return self.rewrite_class_member('[', out);
        };
        if !ASCII_CLASSES.contains(&name.strip_prefix('^').unwrap_or(name)) {
            return Err(format!("unknown character class [:{name}:]"));
        }
        out.push_str(&format!("[:{name}:]"));
        for _ in 0..name.chars().count() + 3 {
            self.chars.next();
        }
        Ok(())
    }

    /// Parses a character, escape or range in a class. `first` is already consumed.
    fn rewrite_class_member(&mut self, first: char, out: &mut String) -> Result<(), String> {
        let low = match first {
            '\\' => match self.parse_escape()? {
                Escape::Char(c) => c,
                Escape::Other(text) if text.starts_with("\\A") || text.starts_with("\\z") => {
                    return Err(format!("{text} is not allowed in a character class"));
                }
                Escape::Other(text) if text.eq_ignore_ascii_case("\\b") => {
                    return Err(format!("{text} is not allowed in a character class"));
                }
                Escape::Other(text) => {
                    out.push_str(&text);
                    return Ok(());
                }
            },
            c => c,
        };
        let mut ahead = self.chars.clone();
        let range = ahead.next() == Some('-') && ahead.peek().is_some_and(|c| *c != ']');
        if !range {
            push_literal(out, low);
            return Ok(());
        }
        self.chars = ahead;
        let high = match self.chars.next() {
            Some('\\') => match self.parse_escape()? {
                Escape::Char(c) => c,
                Escape::Other(text) => return Err(format!("a range cannot end with {text}")),
            },
            Some(c) => c,
            None => return Err("missing closing ]".to_owned()),
        };
        if low > high {
            return Err(format!("the range {low}-{high} is empty"));
        }
        push_literal(out, low);
        out.push('-');
        // Envoy has only 256 characters, and each member can cost the parser time.
        push_literal(out, (low..=high).nth(255).unwrap_or(high));
        Ok(())
    }
}

/// Converts a byte value to its Latin-1 character.
fn latin1(value: u32) -> Option<char> {
    u8::try_from(value).ok().map(char::from)
}

/// Appends a literal character in a form that is valid both inside and outside classes.
pub(super) fn push_literal(out: &mut String, c: char) {
    if c.is_ascii_alphanumeric() || !c.is_ascii() || c == '_' {
        out.push(c);
    } else {
        out.push_str(&format!("\\x{{{:X}}}", u32::from(c)));
    }
}
