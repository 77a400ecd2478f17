//! Code that replaces the clock functions in the vDSO of another process (`vdso(7)`).
//!
//! It asks the kernel for the time `t`, and returns `t + offset + (t - base) * rate / 2^32`.
//!
//! ```text
//!   0   one byte: where the settings in use begin, 8 or 80
//!   4   a number that marks the code as that of one helper
//!   8   settings: base, rate and offset of the wall clock, the monotonic one, and the raw one
//!  80   other settings; the unused ones can be written while the process runs
//! 152   clock_gettime      320   gettimeofday      384   time
//! ```

#![expect(unsafe_code, reason = "machine code, which this process only reads")]

/// The size of the code with its data.
pub const SIZE: usize = 448;

/// Where the two sets of settings begin.
pub const SETTINGS: [u8; 2] = [8, 80];

/// Where the mark is.
pub const MARK: u64 = 4;

/// The functions that are replaced, and where their replacements begin.
pub const FUNCTIONS: [(&str, u64); 5] = [
    ("__vdso_clock_gettime", 152),
    ("__kernel_clock_gettime", 152),
    ("__vdso_gettimeofday", 320),
    ("__kernel_gettimeofday", 320),
    ("__vdso_time", 384),
];

#[cfg(target_arch = "x86_64")]
std::arch::global_asm!(include_str!("x86_64.s"));
#[cfg(target_arch = "aarch64")]
std::arch::global_asm!(include_str!("aarch64.s"));

/// The code, if there is any for this CPU.
#[must_use]
pub fn code() -> Option<&'static [u8; SIZE]> {
    #[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
    {
        // SAFETY: the assembler's file defines it as constant data of this size.
        unsafe extern "C" {
            safe static raftq_clock: [u8; SIZE];
        }
        Some(&raftq_clock)
    }
    #[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
    None
}

/// Instructions that jump forward by this many bytes, counted from their own beginning.
#[must_use]
pub fn jump(by: u32, former: &[u8]) -> Vec<u8> {
    // Where calls through pointers are checked, the first instruction has to allow them.
    const ENDBR64: [u8; 4] = [0xf3, 0x0f, 0x1e, 0xfa];
    const BTI_C: u32 = 0xd503_245f;
    const PACIASP: u32 = 0xd503_233f;
    const B: u32 = 0x1400_0000;
    if cfg!(target_arch = "aarch64") {
        let is_checked = [BTI_C, PACIASP].iter().any(|it| former.starts_with(&it.to_le_bytes()));
        let words = if is_checked { vec![BTI_C, B | (by / 4 - 1)] } else { vec![B | (by / 4)] };
        words.into_iter().flat_map(u32::to_le_bytes).collect()
    } else if former.starts_with(&ENDBR64) {
        [&ENDBR64[..], &[0xe9], &(by - 9).to_le_bytes()].concat()
    } else {
        [&[0xe9][..], &(by - 5).to_le_bytes()].concat()
    }
}
