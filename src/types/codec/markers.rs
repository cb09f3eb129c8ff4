//! The markers of MessagePack, with the names of its specification. A *marker* is the first byte of a value.
//!
//! The low bits of the three `FIX` markers contain the length of the value.

pub(super) const FIXARRAY: u8 = 0x90;
pub(super) const FIXMAP: u8 = 0x80;
pub(super) const FIXSTR: u8 = 0xa0;
pub(super) const STR8: u8 = 0xd9;
pub(super) const BIN8: u8 = 0xc4;
pub(super) const NIL: u8 = 0xc0;
pub(super) const U8: u8 = 0xcc;
pub(super) const U16: u8 = 0xcd;
pub(super) const U32: u8 = 0xce;
pub(super) const U64: u8 = 0xcf;
