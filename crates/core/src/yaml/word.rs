//! Types whose values are written as words, for the parser and for the schema.

/// A type whose values are written as words.
pub trait Word: Copy + 'static {
    /// The words and what each means.
    const WORDS: &'static [(&'static str, Self)];
}

/// Defines the words of a type.
macro_rules! words {
    ($type:ident: $($word:literal => $value:ident),+) => {
        impl $crate::yaml::word::Word for $type {
            const WORDS: &'static [(&'static str, Self)] = &[$(($word, $type::$value)),+];
        }

        impl schemars::JsonSchema for $type {
            fn schema_name() -> std::borrow::Cow<'static, str> {
                stringify!($type).into()
            }

            fn inline_schema() -> bool {
                true
            }

            fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
                schemars::json_schema!({ "enum": [$($word),+] })
            }
        }
    };
}

pub(crate) use words;

/// All words of a type.
pub fn all_words<T: Word>() -> Vec<&'static str> {
    T::WORDS.iter().map(|(word, _)| *word).collect()
}
