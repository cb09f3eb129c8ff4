//! The first bytes of MessagePack values. Those of small structs, rows and texts also contain the length.

pub(super) const ROW: u8 = 0x90;
pub(super) const STRUCT: u8 = 0x80;
pub(super) const SHORT_TEXT: u8 = 0xa0;
pub(super) const TEXT: u8 = 0xd9;
pub(super) const BYTES: u8 = 0xc4;
pub(super) const NOTHING: u8 = 0xc0;
pub(super) const U8: u8 = 0xcc;
pub(super) const U16: u8 = 0xcd;
pub(super) const U32: u8 = 0xce;
pub(super) const U64: u8 = 0xcf;
