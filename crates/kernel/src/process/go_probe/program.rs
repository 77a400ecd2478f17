//! The BPF program of the probe.
//!
//! ```text
//! writeKeyLog(config, label string, clientRandom []byte, secret []byte)
//!
//! slot  = the one whose key is the first 8 bytes of clientRandom, or return
//! place = the secret of slot for this label, by its length and its first letter, or return
//! copy the secret to place, and then its length
//! ```

use super::{SECRET_WORDS, SLOT_WORDS, SLOTS};
use crate::bpf::code::Width::{U8, U64};
use crate::bpf::code::{
    ADD, Address, Code, IF_ABOVE, JUMP, Label, SET, STACK, UNLESS_EQUAL, UNLESS_SAME,
};
use raftq_core::wire::tls;
use std::os::fd::OwnedFd;

/// Where Go passes the label and its length, the random bytes, and the secret and its length: the
/// offsets of the registers in `struct pt_regs`.
#[cfg(not(target_arch = "aarch64"))]
const ARGUMENTS: [i16; 5] = [40, 88, 112, 64, 56];
#[cfg(target_arch = "aarch64")]
const ARGUMENTS: [i16; 5] = [8, 16, 24, 48, 56];

/// The same for older releases: the offsets from the stack pointer, and its own in `pt_regs`.
const ON_STACK: [i16; 5] = [16, 24, 32, 56, 64];
const STACK_POINTER: i16 = if cfg!(target_arch = "aarch64") { 248 } else { 152 };

const PROBE_READ_USER: i32 = 112;

/// The registers that calls leave unchanged.
const REGISTERS: u8 = 6;
const PLACE: u8 = 7;
const LENGTH: u8 = 8;

/// Adds this many words to `PLACE`, and goes on with the next step.
fn choose(code: &mut Code, words: usize, next: &mut Label) {
    code.apply(ADD, PLACE, i32::try_from(words * 8).expect("the map is small"));
    code.jump(JUMP, 0, 0, next);
}

/// Copies the bytes that an argument points to. Their number is in register 2.
fn read(code: &mut Code, argument: i16, to: Address, end: &mut Label) {
    code.address(1, to);
    code.load(U64, 3, (REGISTERS, argument));
    code.call(PROBE_READ_USER);
    code.jump(UNLESS_EQUAL, 0, 0, end);
}

pub(super) fn assemble(map: &OwnedFd, uses_stack: bool) -> Vec<u64> {
    let [label, label_len, random, secret, secret_len] =
        if uses_stack { ON_STACK } else { ARGUMENTS };
    let (mut code, [mut end, mut has_slot, mut has_place]) =
        (Code::default(), <[Label; 3]>::default());
    code.copy(REGISTERS, 1);
    if uses_stack {
        // A copy of the arguments takes the place of the registers.
        let copy = (STACK, -96);
        code.apply(SET, 2, i32::from(secret_len) + 8);
        read(&mut code, STACK_POINTER, copy, &mut end);
        code.address(REGISTERS, copy);
    }
    for (argument, offset) in [(random, -8), (label, -16)] {
        code.apply(SET, 2, 8);
        read(&mut code, argument, (STACK, offset), &mut end);
    }
    code.value_of(PLACE, map);
    code.load(U64, 1, (STACK, -8));
    code.copy(3, PLACE);
    for slot in 0..SLOTS {
        code.load(U64, 2, (3, 0));
        code.apply(ADD, 3, i32::try_from(SLOT_WORDS * 8).expect("a slot is small"));
        code.push(UNLESS_SAME, [1, 2], 2, 0);
        choose(&mut code, slot * SLOT_WORDS, &mut has_slot);
    }
    code.jump(JUMP, 0, 0, &mut end);
    code.place(has_slot);
    code.load(U64, 1, (REGISTERS, label_len));
    code.load(U8, 2, (STACK, -16));
    for (own, name) in tls::Label::ALL {
        code.push(UNLESS_EQUAL, [1, 0], 3, i32::try_from(name.len()).expect("a name is short"));
        code.push(UNLESS_EQUAL, [2, 0], 2, name.as_bytes()[0].into());
        choose(&mut code, 1 + own as usize * SECRET_WORDS, &mut has_place);
    }
    code.jump(JUMP, 0, 0, &mut end);
    code.place(has_place);
    code.load(U64, LENGTH, (REGISTERS, secret_len));
    code.jump(IF_ABOVE, LENGTH, 48, &mut end);
    code.copy(2, LENGTH);
    read(&mut code, secret, (PLACE, 8), &mut end);
    code.store(U64, (PLACE, 0), LENGTH);
    code.place(end);
    code.finish(0)
}
