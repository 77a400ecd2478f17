//! Short names that are values: of workloads, of their operations and checks, and of calls.

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::borrow::Cow;
use std::fmt;

/// A name of up to 24 lower-case letters, digits, `_`, `-` and spaces. It can be a constant, and
/// be read from a file without an allocation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Keyword([u8; 24]);

impl Keyword {
    /// A keyword that is written in the code. Panics if it is none.
    #[must_use]
    pub const fn new(text: &str) -> Self {
        Self::parse(text).expect("a keyword")
    }

    /// `None` if the text is too long, or has other characters.
    #[must_use]
    pub const fn parse(text: &str) -> Option<Self> {
        let (text, mut bytes, mut i) = (text.as_bytes(), [0; 24], 0);
        while i < text.len() {
            if i == bytes.len()
                || !matches!(text[i], b'a'..=b'z' | b'0'..=b'9' | b'_' | b'-' | b' ')
            {
                return None;
            }
            bytes[i] = text[i];
            i += 1;
        }
        Some(Self(bytes))
    }

    /// The keyword as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        let text = self.0.split(|byte| *byte == 0).next().unwrap_or_default();
        str::from_utf8(text).expect("it is ASCII")
    }
}

impl fmt::Display for Keyword {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl fmt::Debug for Keyword {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl Serialize for Keyword {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de> Deserialize<'de> for Keyword {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Text;
        impl de::Visitor<'_> for Text {
            type Value = Keyword;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a name of up to 24 lower-case letters")
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Keyword, E> {
                Keyword::parse(text)
                    .ok_or_else(|| E::invalid_value(de::Unexpected::Str(text), &self))
            }
        }
        deserializer.deserialize_str(Text)
    }
}

impl JsonSchema for Keyword {
    fn schema_name() -> Cow<'static, str> {
        "Keyword".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({ "type": "string", "pattern": "^[a-z0-9_ -]{0,24}$" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_short_plain_names_are_read() {
        let read = |text: &str| serde_json::from_value::<Keyword>(text.into()).ok();
        for text in ["", "stale reads", &"x".repeat(24)] {
            assert_eq!(read(text).expect("a keyword").as_str(), text);
        }
        for text in ["Read", "a\u{1b}[2J", "a\0b", "ü", &"x".repeat(25)] {
            assert_eq!(read(text), None);
        }
    }
}
