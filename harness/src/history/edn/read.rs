//! Parses text into values one at a time, in linear time and with a limit on nesting.

use super::{CHARACTERS, Edn, json, number};

/// The limit of nested values. Histories nest only a few levels, and the limit protects the stack.
const DEPTH_MAX: usize = 200;

/// An error in a text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SyntaxError {
    /// The error, and how to correct it if that is known.
    pub(crate) what: String,
    /// The byte offset of the error.
    pub(crate) at: usize,
    /// Whether the text ends at the error, so that a value may be incomplete.
    pub(crate) is_cut: bool,
}

/// Reads values from a text.
#[derive(Debug, Clone)]
pub(crate) struct Reader<'t> {
    text: &'t str,
    at: usize,
}

type Read<T> = Result<T, SyntaxError>;

impl<'t> Reader<'t> {
    pub(crate) fn new(text: &'t str) -> Self {
        Self { text, at: 0 }
    }

    /// The offset of the next byte to read.
    pub(crate) fn at(&self) -> usize {
        self.at
    }

    /// The text that was not read yet.
    pub(crate) fn rest(&self) -> &'t str {
        &self.text[self.at..]
    }

    /// Returns the first byte of the next value or closing bracket, or `None` at the end.
    pub(crate) fn peek(&mut self) -> Read<Option<u8>> {
        self.skip(0)?;
        Ok(self.byte())
    }

    /// Skips the byte that [`peek`](Self::peek) returned.
    pub(crate) fn pass(&mut self) {
        self.at += 1;
    }

    /// Reads the next value. The end of the text is an error.
    pub(crate) fn value(&mut self) -> Read<Edn> {
        self.nested(0)
    }

    /// Reads the next value as JSON.
    pub(crate) fn json(&mut self) -> Read<Edn> {
        let (value, end) = json::value(self.text, self.at)?;
        self.at = end;
        Ok(value)
    }

    fn byte(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    fn wrong(&self, what: impl Into<String>) -> SyntaxError {
        SyntaxError { what: what.into(), at: self.at, is_cut: self.at >= self.text.len() }
    }

    fn cut(&self, what: &str) -> SyntaxError {
        self.wrong(format!("the text ends within {what}"))
    }

    /// Skips spaces, comments, and values removed by `#_`.
    fn skip(&mut self, depth: usize) -> Read<()> {
        loop {
            let rest =
                self.text[self.at..].trim_start_matches(|c: char| c == ',' || c.is_whitespace());
            self.at = self.text.len() - rest.len();
            if rest.starts_with(';') {
                self.at += rest.find('\n').unwrap_or(rest.len());
            } else if rest.starts_with("#_") {
                self.at += 2;
                self.nested(depth + 1)?;
            } else {
                return Ok(());
            }
        }
    }

    fn nested(&mut self, depth: usize) -> Read<Edn> {
        if depth > DEPTH_MAX {
            return Err(self.wrong(format!("values are nested more than {DEPTH_MAX} levels deep")));
        }
        self.skip(depth)?;
        let Some(byte) = self.byte() else { return Err(self.cut("a value")) };
        match byte {
            b'"' => self.text().map(|text| Edn::Text(text.into())),
            b'\\' => self.character().map(Edn::Char),
            b'[' => self.values(b']', depth).map(Edn::List),
            b'(' => self.values(b')', depth).map(Edn::List),
            b'{' => self.map(depth).map(Edn::Map),
            b'#' => self.dispatch(depth),
            b'^' => {
                // Skip metadata, which does not change the value.
                self.at += 1;
                self.nested(depth + 1)?;
                self.nested(depth + 1)
            }
            b']' | b')' | b'}' => {
                Err(self.wrong(format!("`{}` has no opening bracket", char::from(byte))))
            }
            _ => self.word(),
        }
    }

    /// Reads values up to a closing bracket. The opening bracket is the next byte.
    fn values(&mut self, close: u8, depth: usize) -> Read<Vec<Edn>> {
        self.at += 1;
        let mut values = Vec::new();
        loop {
            self.skip(depth)?;
            match self.byte() {
                None => {
                    return Err(self.cut(&format!("the value that `{}` ends", char::from(close))));
                }
                Some(byte) if byte == close => {
                    self.at += 1;
                    values.shrink_to_fit();
                    return Ok(values);
                }
                Some(_) => values.push(self.nested(depth + 1)?),
            }
        }
    }

    fn map(&mut self, depth: usize) -> Read<Vec<(Edn, Edn)>> {
        let begin = self.at;
        let mut values = self.values(b'}', depth)?.into_iter();
        let mut entries = Vec::with_capacity(values.len() / 2);
        while let Some(key) = values.next() {
            let Some(value) = values.next() else {
                let what = format!("the last key of this map, `{key}`, has no value");
                return Err(SyntaxError { at: begin, ..self.wrong(what) });
            };
            entries.push((key, value));
        }
        Ok(entries)
    }

    /// Reads a value that begins with `#`: a set, a tagged value, a map with a namespace, or
    /// `##Inf`.
    fn dispatch(&mut self, depth: usize) -> Read<Edn> {
        self.at += 1;
        match self.byte() {
            Some(b'{') => self.values(b'}', depth).map(Edn::Set),
            Some(b'"') => {
                // A regular expression. Its backslashes are not escapes of EDN.
                let text = self.raw_text()?;
                Ok(Edn::Tagged(Box::new(("regex".into(), Edn::Text(text.into())))))
            }
            Some(b'#') => {
                self.at += 1;
                let begin = self.at;
                match self.token() {
                    "Inf" => Ok(Edn::Float(f64::INFINITY)),
                    "-Inf" => Ok(Edn::Float(f64::NEG_INFINITY)),
                    "NaN" => Ok(Edn::Float(f64::NAN)),
                    other => {
                        let what =
                            format!("`##{other}` is not a number; there are ##Inf, ##-Inf, ##NaN");
                        Err(SyntaxError { at: begin, ..self.wrong(what) })
                    }
                }
            }
            Some(b':') => {
                self.at += 1;
                let namespace = self.token();
                self.skip(depth)?;
                if self.byte() != Some(b'{') || namespace.is_empty() {
                    return Err(self.wrong("`#:` and a namespace must be followed by a map"));
                }
                let entries = self.map(depth)?;
                Ok(Edn::Map(entries.into_iter().map(|(k, v)| (within(namespace, k), v)).collect()))
            }
            Some(_) => {
                let begin = self.at - 1;
                let tag = self.token();
                if !tag.starts_with(|c: char| c.is_alphabetic() || "_'*".contains(c)) {
                    let what = format!("`#{tag}` is not a tag");
                    return Err(SyntaxError { at: begin, ..self.wrong(what) });
                }
                let value = self.nested(depth + 1)?;
                Ok(Edn::Tagged(Box::new((tag.into(), value))))
            }
            None => Err(self.cut("a tag")),
        }
    }

    /// Reads characters up to the next space or bracket.
    fn token(&mut self) -> &'t str {
        let rest = &self.text[self.at..];
        let ends = |c: char| c.is_whitespace() || ",\"\\;^()[]{}".contains(c);
        let token = &rest[..rest.find(ends).unwrap_or(rest.len())];
        self.at += token.len();
        token
    }

    /// Reads a keyword, a symbol or a number.
    fn word(&mut self) -> Read<Edn> {
        let begin = self.at;
        let token = self.token();
        let wrong = |what: String| Err(SyntaxError { at: begin, ..self.wrong(what) });
        let unsigned = token.strip_prefix(['+', '-']).unwrap_or(token);
        match token {
            "nil" => Ok(Edn::Nil),
            "true" => Ok(Edn::Bool(true)),
            "false" => Ok(Edn::Bool(false)),
            ":" | "" => wrong(format!("`{token}` is not a value")),
            _ if unsigned.starts_with(|c: char| c.is_ascii_digit()) => number::number(token)
                .map_or_else(|| wrong(format!("`{token}` is not a number")), Ok),
            _ => Ok(match token.strip_prefix(':') {
                Some(name) => Edn::Keyword(name.into()),
                None => Edn::Symbol(token.into()),
            }),
        }
    }

    fn character(&mut self) -> Read<char> {
        let begin = self.at;
        self.at += 1;
        let Some(first) = self.text[self.at..].chars().next() else {
            return Err(self.cut("a character"));
        };
        // The first character is read separately, because it may be a bracket.
        self.at += first.len_utf8();
        self.token();
        let name = &self.text[begin + 1..self.at];
        if name.len() == first.len_utf8() {
            return Ok(first);
        }
        let named = CHARACTERS.iter().find(|(known, _)| *known == name).map(|(_, c)| *c);
        let by_code = || {
            let code = match name.strip_prefix('u').filter(|hex| hex.len() == 4) {
                Some(hex) => u32::from_str_radix(hex, 16),
                None => u32::from_str_radix(name.strip_prefix('o')?, 8),
            };
            char::from_u32(code.ok()?)
        };
        named.or_else(by_code).ok_or_else(|| SyntaxError {
            at: begin,
            ..self.wrong(format!("`\\{name}` is not a character"))
        })
    }

    /// Reads the text between two quotes, without decoding its escapes. The first quote is the next
    /// byte.
    fn raw_text(&mut self) -> Read<&'t str> {
        let begin = self.at + 1;
        let bytes = self.text.as_bytes();
        let mut at = begin;
        while let Some(byte) = bytes.get(at) {
            match byte {
                b'"' => {
                    self.at = at + 1;
                    return Ok(&self.text[begin..at]);
                }
                b'\\' => at += 2,
                _ => at += 1,
            }
        }
        self.at = self.text.len();
        Err(SyntaxError { at: begin - 1, ..self.cut("the text in quotes that begins here") })
    }

    fn text(&mut self) -> Read<String> {
        let begin = self.at + 1;
        let raw = self.raw_text()?;
        if !raw.contains('\\') {
            return Ok(raw.to_owned());
        }
        let mut text = String::with_capacity(raw.len());
        let mut rest = raw;
        while let Some(at) = rest.find('\\') {
            text.push_str(&rest[..at]);
            let Some((c, after)) = escape(&rest[at + 1..]) else {
                let at = begin + raw.len() - rest.len() + at;
                let escape: String = self.text[at..].chars().take(2).collect();
                let what =
                    format!("`{escape}` is not an escape sequence; write \\\\ for a backslash");
                return Err(SyntaxError { at, ..self.wrong(what) });
            };
            text.push(c);
            rest = after;
        }
        Ok(text + rest)
    }
}

/// Decodes an escape, and returns the rest of the text. The backslash was already read.
fn escape(rest: &str) -> Option<(char, &str)> {
    let first = rest.chars().next()?;
    let after = &rest[first.len_utf8()..];
    let plain = match first {
        't' => '\t',
        'r' => '\r',
        'n' => '\n',
        'b' => '\u{8}',
        'f' => '\u{c}',
        '"' | '\\' => first,
        'u' => return unicode(after),
        '0'..='7' => {
            let digits = rest.bytes().take(3).take_while(|b| (b'0'..=b'7').contains(b)).count();
            let code = u32::from_str_radix(&rest[..digits], 8).ok().filter(|code| *code < 256)?;
            return Some((char::from_u32(code)?, &rest[digits..]));
        }
        _ => return None,
    };
    Some((plain, after))
}

/// Decodes four hexadecimal digits, or a pair of surrogates in two escapes.
fn unicode(rest: &str) -> Option<(char, &str)> {
    let unit = |text: &str| {
        let digits = text.get(..4).filter(|d| d.bytes().all(|b| b.is_ascii_hexdigit()))?;
        u16::from_str_radix(digits, 16).ok()
    };
    let first = unit(rest)?;
    if let Some(c) = char::from_u32(first.into()) {
        return Some((c, &rest[4..]));
    }
    let second = unit(rest[4..].strip_prefix("\\u")?)?;
    let c = char::decode_utf16([first, second]).next()?.ok()?;
    Some((c, &rest[10..]))
}

/// Adds the namespace of a map to one of its keys.
fn within(namespace: &str, key: Edn) -> Edn {
    let name = |name: &str| match name.strip_prefix("_/") {
        Some(plain) => plain.into(),
        None if name.contains('/') => name.into(),
        None => format!("{namespace}/{name}").into(),
    };
    match key {
        Edn::Keyword(key) => Edn::Keyword(name(&key)),
        Edn::Symbol(key) => Edn::Symbol(name(&key)),
        other => other,
    }
}
