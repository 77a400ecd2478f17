//! Conversions to narrower integer types. A number that does not fit becomes the maximum of the
//! target type, so that a large number never turns into a small one.

macro_rules! narrowed {
    ($($name:ident $to:ty),*) => {$(
        #[doc = concat!("The number as `", stringify!($to), "`, or the largest there is.")]
        #[must_use]
        pub fn $name(number: impl TryInto<$to>) -> $to {
            number.try_into().unwrap_or(<$to>::MAX)
        }
    )*};
}

narrowed!(to_u8 u8, to_u16 u16, to_u32 u32, to_u64 u64, to_usize usize);

/// Whether a value is its default; for serde's `skip_serializing_if`.
pub fn is_zero<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_does_not_fit_is_the_largest() {
        assert_eq!([to_u16(65_535_usize), to_u16(65_536_usize), to_u16(1_u64 << 32)], [65_535; 3]);
        assert_eq!([to_u32(7_u128), to_u32(u128::MAX)], [7, u32::MAX]);
    }
}
