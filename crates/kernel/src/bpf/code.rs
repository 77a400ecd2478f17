//! Assembles BPF programs, so that building raftq needs no second compiler. The numbers are those
//! of `linux/bpf.h`.

use std::os::fd::{AsRawFd as _, OwnedFd};

pub(crate) const MOVE: u8 = 0xbf;
pub(crate) const SET: u8 = 0xb7;
pub(crate) const ADD: u8 = 0x07;
pub(crate) const ADD_REGISTER: u8 = 0x0f;
pub(crate) const OR: u8 = 0x47;
pub(crate) const AND: u8 = 0x57;
pub(crate) const SHIFT_LEFT: u8 = 0x67;

pub(crate) const JUMP: u8 = 0x05;
pub(crate) const IF_EQUAL: u8 = 0x15;
pub(crate) const IF_ABOVE: u8 = 0x25;
pub(crate) const IF_ANY: u8 = 0x45;
pub(crate) const UNLESS_EQUAL: u8 = 0x55;
pub(crate) const UNLESS_ABOVE: u8 = 0xb5;
/// These compare two registers.
pub(crate) const IF_BEYOND: u8 = 0x2d;
pub(crate) const UNLESS_SAME: u8 = 0x5d;

/// The register that points behind the stack.
pub(crate) const STACK: u8 = 10;

/// The width of a value in memory.
#[derive(Clone, Copy)]
pub(crate) enum Width {
    U8 = 0x10,
    U16 = 0x08,
    U32 = 0x00,
    U64 = 0x18,
}

/// A register, and an offset from the address in it.
pub(crate) type Address = (u8, i16);

/// The jumps to an instruction that is not written yet.
#[derive(Default)]
pub(crate) struct Label(Vec<usize>);

/// A program that is being written.
#[derive(Default)]
pub(crate) struct Code(Vec<u64>);

impl Code {
    /// Any instruction.
    pub(crate) fn push(&mut self, operation: u8, [to, from]: [u8; 2], offset: i16, value: i32) {
        let fields =
            u64::from(offset.cast_unsigned()) << 16 | u64::from(value.cast_unsigned()) << 32;
        self.0.push(u64::from(operation) | u64::from(to | from << 4) << 8 | fields);
    }

    /// Changes a register with a constant.
    pub(crate) fn apply(&mut self, operation: u8, register: u8, value: i32) {
        self.push(operation, [register, 0], 0, value);
    }

    pub(crate) fn copy(&mut self, to: u8, from: u8) {
        self.push(MOVE, [to, from], 0, 0);
    }

    pub(crate) fn address(&mut self, to: u8, (base, offset): Address) {
        self.copy(to, base);
        self.apply(ADD, to, offset.into());
    }

    pub(crate) fn load(&mut self, width: Width, to: u8, (base, offset): Address) {
        self.push(0x61 | width as u8, [to, base], offset, 0);
    }

    pub(crate) fn store(&mut self, width: Width, (base, offset): Address, from: u8) {
        self.push(0x63 | width as u8, [base, from], offset, 0);
    }

    /// Writes zeroes to this many words of 64 bits.
    pub(crate) fn clear(&mut self, (base, offset): Address, words: i16) {
        (0..words).for_each(|word| self.push(0x7a, [base, 0], offset + 8 * word, 0));
    }

    /// Adds a register to 64 bits of memory, atomically.
    pub(crate) fn count(&mut self, (base, offset): Address, from: u8) {
        self.push(0xdb, [base, from], offset, 0);
    }

    /// Loads a map, as the argument of a call.
    pub(crate) fn map(&mut self, to: u8, map: &OwnedFd) {
        self.wide(to, 1, map);
    }

    /// Loads the address of the only value of an array.
    pub(crate) fn value_of(&mut self, to: u8, array: &OwnedFd) {
        self.wide(to, 2, array);
    }

    fn wide(&mut self, to: u8, kind: u8, map: &OwnedFd) {
        self.push(0x18, [to, kind], 0, map.as_raw_fd());
        self.push(0, [0, 0], 0, 0);
    }

    /// Calls a function of the kernel. Its arguments are in the registers 1 to 5, which it changes,
    /// and its result is in 0.
    pub(crate) fn call(&mut self, function: i32) {
        self.apply(0x85, 0, function);
    }

    /// Jumps if a register compares with a constant like this.
    pub(crate) fn jump(&mut self, condition: u8, register: u8, value: i32, to: &mut Label) {
        to.0.push(self.0.len());
        self.apply(condition, register, value);
    }

    /// Jumps if a register compares with another one like this.
    pub(crate) fn compare(&mut self, condition: u8, registers: [u8; 2], to: &mut Label) {
        to.0.push(self.0.len());
        self.push(condition, registers, 0, 0);
    }

    /// Makes the jumps to a label lead to the next instruction.
    pub(crate) fn place(&mut self, label: Label) {
        let here = self.0.len();
        for at in label.0 {
            self.0[at] |= ((here - at - 1) as u64) << 16;
        }
    }

    /// Ends the program with this result.
    pub(crate) fn finish(mut self, result: i32) -> Vec<u64> {
        self.apply(SET, 0, result);
        self.apply(0x95, 0, 0);
        self.0
    }
}
