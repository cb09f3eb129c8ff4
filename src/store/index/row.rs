//! The rows of an index: 72 bytes each, of eleven kinds.
//!
//! Each entry of the chain that opens an account or moves money has a row, which points to the previous entry of each
//! of its accounts. So a statement follows one account backwards through the file. Numbers are stored little endian, in
//! as few bytes as they need: `number::<5>` has five.

use std::io::Write as _;

use super::sums::SumsRow;
use crate::ledger::details::{NOTE_BYTES_MAX, REFERENCE_BYTES_MAX};
use crate::ledger::kind::{KindMarks, TransferKind};
use crate::ledger::metadata::STORED_METADATA_BYTES_MAX;
use crate::ledger::{DebtMark, Details, DueMark, End, Metadata, PackMark, Source};
use crate::types::{AccountId, Amount, Hash, Height, NodeId, PART_NAME_BYTES_MAX, Seq, TransferId};

pub(super) const ROW_BYTES: usize = 72;

/// Number of entries in the narrowest span, and of spans in the next wider one.
pub(super) const SPAN: u64 = 16;

/// An upper bound of the number of levels. A wider span would not fit into a file.
const LEVELS_MAX: usize = 10;

/// The largest number of rows for one transfer: its own, its details, and the spans that end with it on both accounts.
pub(super) const ENTRY_ROWS_MAX: usize = 1 + DETAILS_ROWS_MAX + 2 * LEVELS_MAX;

/// The largest number of rows for details. The first one has the beginning of the texts.
pub(super) const DETAILS_ROWS_MAX: usize = rows_for(REFERENCE_BYTES_MAX + NOTE_BYTES_MAX + STORED_METADATA_BYTES_MAX);

/// The largest number of rows for details without metadata.
pub(super) const USUAL_DETAILS_ROWS_MAX: usize = rows_for(REFERENCE_BYTES_MAX + NOTE_BYTES_MAX);

/// The longest name that fits into the row of its account.
const NAME_BYTES: usize = 32;

/// The place of the high byte of a node's number in a row with a name. It is 0 in the files of all earlier releases.
const NODE_HIGH_BYTE: usize = ROW_BYTES - 1;

const FIRST_TEXT_BYTES: usize = 29;
pub(super) const TEXT_BYTES: usize = ROW_BYTES - 1;

/// Returns the number of rows for details whose texts have this many bytes.
const fn rows_for(text_bytes: usize) -> usize {
    1 + text_bytes.saturating_sub(FIRST_TEXT_BYTES).div_ceil(TEXT_BYTES)
}

/// The version of the format. A file with another version is built again. Version 2 compared references as they were
/// written.
///
/// Until its index is built again, a node decides no payment with a reference. Also, a cursor of a list counts rows,
/// and must be valid at every node. So a new version is a last resort.
const FORMAT: u64 = 3;

/// A row of the file. A position is the number of a row. No row refers to the first one, so 0 means "none".
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Row {
    /// The first row, which names the bank.
    Head { bank: Hash },
    /// An account with its first entry. Accounts are numbered in the order of their rows, from 0 on. Accounts of the
    /// genesis have no id. `account` is `None` if the row before has the name.
    Account { account: Option<AccountId>, id: Option<TransferId>, height: Height, balance: Amount, time_ms: u64 },
    /// The name of the account in the next row, which has no room for it.
    Name(AccountId),
    /// A transfer, with its debit side and its credit side.
    Transfer { id: TransferId, height: Height, amount: Amount, sides: [TransferSide; 2], time_ms: u64 },
    /// New money for an account.
    Supply { id: TransferId, height: Height, amount: Amount, side: TransferSide, time_ms: u64 },
    /// The details of the transfer before it.
    Details(DetailsRow),
    /// The continuation of the reference, the note and the metadata in these details.
    Text([u8; TEXT_BYTES]),
    /// The use of a key, after all rows of its entry.
    Key(KeyRow),
    /// A span, which follows the last of its entries.
    Span(Span),
    /// A row of a summary, after the block of this height: see `sums`.
    Sums(Height, SumsRow),
    /// The end of a batch of blocks, up to this height. The checksum covers this row and all since the previous seal.
    Seal { height: Height, tip: Hash, checksum: u64 },
}

/// The debit side or the credit side of a transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TransferSide {
    pub(super) account: u32,
    /// The balance after the transfer.
    pub(super) balance: Amount,
    /// The position of the account's previous entry.
    pub(super) previous: u64,
}

/// A summary of consecutive entries of an account: 16 at level 1, 256 at level 2, and so on. A search that needs none
/// of them continues before the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Span {
    pub(super) account: u32,
    pub(super) level: u8,
    /// The position of the account's entry before the span.
    pub(super) before: u64,
    pub(super) earliest_ms: u64,
    pub(super) latest_ms: u64,
    /// The run that ends with the last entry. It is empty in the rows of releases up to 0.6.0.
    pub(super) run: PlainRun,
}

/// Consecutive entries of an account that a report counts as credits or debits, and in no other column. So the sum of
/// their debits follows from that of their credits, and from the balances before and after them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct PlainRun {
    /// Number of entries. It stays at its maximum in a longer run.
    pub(super) entries: u16,
    /// The sum of all credits in the run. It has 48 bits.
    pub(super) credits: u64,
}

impl Span {
    /// Returns the number of entries.
    pub(super) fn entries(&self) -> u64 {
        SPAN.saturating_pow(self.level.into())
    }
}

/// The use of a key by an entry: see `keys`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct KeyRow {
    /// The hash of the account and the key.
    pub(super) hash: u128,
    /// A short hash of the key alone, by which it is found without its account. It is 0 in the rows of releases up to
    /// 0.8.0.
    pub(super) tag: u16,
    pub(super) id: TransferId,
    pub(super) from: u32,
    pub(super) to: u32,
    pub(super) amount: Amount,
    pub(super) seq: Seq,
    pub(super) height: Height,
}

/// The first row of the details of a transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DetailsRow {
    /// The seq of the entry at its home.
    pub(super) seq: Seq,
    pub(super) refund_of: Option<TransferId>,
    /// The origin of the money. For a refund out of a hold it is unrecorded, because the row has room for only one id.
    pub(super) source: Source,
    pub(super) debt: Option<DebtMark>,
    /// The refund of a sweep has the mark of a sweep here, so that sums count it as negative breakage (E9).
    pub(super) due: Option<DueMark>,
    /// True if the payee takes the place of a frozen account (L18).
    pub(super) replaces: bool,
    pub(super) sale: SaleAccounts,
    /// The effect on packs, which a refund reverses (P5). Its date is rounded down to [`PACK_DATE_MS`].
    pub(super) pack_mark: Option<PackMark>,
    /// The lengths of reference and note in `text`.
    pub(super) lengths: [u8; 2],
    /// The length of the metadata, which follows the note. Releases up to 0.9.0 left these bytes 0.
    metadata_length: u16,
    text: [u8; FIRST_TEXT_BYTES],
}

impl DetailsRow {
    /// Returns the number of rows of these details, including this one.
    pub(super) fn rows(&self) -> usize {
        let [reference, note] = self.lengths.map(usize::from);
        rows_for(reference + note + usize::from(self.metadata_length))
    }

    pub(super) fn kind(&self) -> TransferKind {
        KindMarks { debt: self.debt, due: self.due, is_refund: self.is_refund(), replaces: self.replaces }.kind()
    }

    /// Like [`Details::is_refund`].
    pub(super) fn is_refund(&self) -> bool {
        self.refund_of.is_some()
    }

    /// Like [`Details::replaces_payer`].
    pub(super) fn replaces_payer(&self) -> bool {
        self.replaces && !self.is_refund()
    }

    /// Returns true for the refund of a sweep.
    pub(super) fn returns_sweep(&self) -> bool {
        self.is_refund() && self.due == Some(DueMark::Expired)
    }
}

/// The numbers of the accounts of a refunded payment, if they are not those of the refund (C5, C6).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct SaleAccounts {
    /// `None` in all rows of release 0.5.0.
    pub(super) payer: Option<u32>,
    pub(super) payee: Option<u32>,
}

/// Returns the rows of a new account. The last one is its first entry. `opening` is the id and the time of that entry.
pub(super) fn account_rows(
    name: AccountId,
    opening: Option<(TransferId, u64)>,
    height: Height,
    balance: Amount,
) -> (Option<Row>, Row) {
    let account = Some(name).filter(|name| name.name().len() <= NAME_BYTES);
    let id = opening.map(|(id, _)| id);
    let time_ms = opening.map_or(0, |(_, time_ms)| time_ms);
    (account.is_none().then_some(Row::Name(name)), Row::Account { account, id, height, balance, time_ms })
}

/// Returns the rows of the details of a transfer.
pub(super) fn details_rows(details: &Details, seq: Seq, sale: SaleAccounts) -> impl Iterator<Item = Row> {
    let [reference, note] = [&details.reference, &details.note].map(|text| text.as_deref().unwrap_or_default());
    let metadata = details.metadata.as_stored();
    let texts = [reference, note, metadata];
    let lengths = [reference, note].map(|text| u8::try_from(text.len()).unwrap_or(u8::MAX));
    let metadata_length = u16::try_from(metadata.len()).unwrap_or(u16::MAX);

    let Details { refund_of, from_hold, debt, due, .. } = *details;
    let source = match (from_hold, refund_of) {
        (None, _) => Source::Balance,
        (Some(hold), None) => Source::Hold(hold),
        (Some(_), Some(_)) => Source::Unrecorded,
    };
    let replaces = details.replaces.is_some();
    let head = move || DetailsRow {
        seq,
        refund_of,
        source,
        debt,
        due,
        replaces,
        sale,
        pack_mark: details.pack_mark(),
        lengths,
        metadata_length,
        text: chunk_of(texts, 0),
    };

    let text_bytes = reference.len() + note.len() + metadata.len();
    let more = (FIRST_TEXT_BYTES..text_bytes).step_by(TEXT_BYTES).take(DETAILS_ROWS_MAX - 1);
    std::iter::once_with(head).map(Row::Details).chain(more.map(move |start| Row::Text(chunk_of(texts, start))))
}

/// Returns the bytes of the joined texts from `start` on, padded with zeros.
fn chunk_of<const BYTES: usize>(texts: [&str; 3], mut start: usize) -> [u8; BYTES] {
    let mut chunk = [0; BYTES];
    let mut room = &mut chunk[..];
    for text in texts {
        // A slice takes what fits, and never fails.
        drop(room.write(text.as_bytes().get(start..).unwrap_or_default()));
        start = start.saturating_sub(text.len());
    }
    chunk
}

/// Reads the details of a transfer from the rows after its own.
pub(super) fn decode_details(rows: &[Row]) -> Option<(DetailsRow, Details)> {
    let Some(Row::Details(head)) = rows.first().copied() else { return None };
    let mut all = Vec::with_capacity(head.rows() * TEXT_BYTES);
    all.extend_from_slice(&head.text);
    for row in &rows[1..] {
        let Row::Text(text) = row else { break };
        all.extend_from_slice(text);
    }

    let (reference, rest) = all.split_at_checked(head.lengths[0].into())?;
    let (note, rest) = rest.split_at_checked(head.lengths[1].into())?;
    let text = |bytes| std::str::from_utf8(bytes).ok();
    let metadata = match usize::from(head.metadata_length) {
        0 => Metadata::default(),
        length => Metadata::from_stored(text(rest.get(..length)?)?)?,
    };

    let details = Details::as_stored(text(reference)?, text(note)?, head.refund_of).ok()?;
    let due = if head.returns_sweep() { None } else { head.due };
    Some((head, Details { debt: head.debt, due, metadata, ..details }))
}

// The first byte of each kind of row.
const HEAD: u64 = 1;
const ACCOUNT: u64 = 2;
const TRANSFER: u64 = 3;
const SPAN_KIND: u64 = 4;
const SEAL: u64 = 5;
const LINKED_DETAILS: u64 = 6;
const TEXT: u64 = 7;
const SUPPLY: u64 = 8;
const NAME: u64 = 9;
const KEY: u64 = 10;
const SUMS: u64 = 11;
const DETAILS: u64 = 12;

/// The room for [`SaleAccounts`], the length of the metadata and the [`PackMark`]. In [`LINKED_DETAILS`], releases up to
/// 0.5.0 have linked lists of references there. They cut off a file at the first row of an unknown kind, and so never
/// miss a reference.
const LINK_BYTES: usize = 15;

/// The place of the flags in a row of details: after its kind, its accounts and its seq.
const FLAGS_BYTE: usize = 1 + LINK_BYTES + 8;

// The flags in a row of details.
const IS_REFUND: u64 = 1;
const IS_ADVANCE: u64 = 2;
const IS_REPAYMENT: u64 = 4;
const REPLACES: u64 = 8;
// Releases up to 0.6.0 neither write nor read these.
const OUT_OF_BALANCE: u64 = 16;
const OUT_OF_HOLD: u64 = 32;
const IS_SWEEP: u64 = 64;
const IS_REFILL: u64 = 128;

/// The unit of a pack's date in a row. The day ends at a multiple of 15 minutes in every time zone.
const PACK_DATE_MS: u64 = 15 * 60_000;

/// The number of that date if the pack never expires. The number before it is in the year 2209.
const NEVER_EXPIRES: u64 = (1 << 23) - 1;

/// Returns the 24 bits of a mark: its date, and then a bit that is set for an unload. The result is never 0.
fn encode_pack_mark(mark: PackMark) -> u64 {
    let (PackMark::Load(date) | PackMark::Unload(date)) = mark;
    let date = date.ms().map_or(NEVER_EXPIRES, |ms| (ms / PACK_DATE_MS).clamp(1, NEVER_EXPIRES - 1));
    (date << 1) | u64::from(matches!(mark, PackMark::Unload(_)))
}

fn decode_pack_mark(bits: u64) -> Option<PackMark> {
    let date = match bits >> 1 {
        0 => return None,
        NEVER_EXPIRES => End::Never,
        date => End::At(date * PACK_DATE_MS),
    };
    Some(if bits & 1 == 0 { PackMark::Load(date) } else { PackMark::Unload(date) })
}

/// The marks in the details of a transfer by which sums tell it from a payment.
#[derive(Clone, Copy)]
pub(super) struct TransferMarks {
    pub(super) is_refund: bool,
    pub(super) debt: Option<DebtMark>,
    pub(super) due: Option<DueMark>,
}

impl TransferMarks {
    /// Reads the marks from the row after a transfer, without decoding the rest of it. Only details have marks.
    #[inline]
    pub(super) fn of_row(following: Option<&[u8; ROW_BYTES]>) -> Self {
        let details = following.filter(|bytes| matches!(u64::from(bytes[0]), DETAILS | LINKED_DETAILS));
        Self::of_flags(details.map_or(0, |bytes| bytes[FLAGS_BYTE].into()))
    }

    #[inline]
    fn of_flags(flags: u64) -> Self {
        let debt = match flags & (IS_ADVANCE | IS_REPAYMENT) {
            IS_ADVANCE => Some(DebtMark::Advance),
            IS_REPAYMENT => Some(DebtMark::Repayment),
            _ => None,
        };
        let due = match flags & (IS_SWEEP | IS_REFILL) {
            IS_SWEEP => Some(DueMark::Expired),
            IS_REFILL => Some(DueMark::Refill),
            _ => None,
        };
        Self { is_refund: flags & IS_REFUND != 0, debt, due }
    }
}

impl Row {
    /// Returns the height of an entry or a seal. Heights never fall from one row to the next.
    pub(super) fn height(&self) -> Option<Height> {
        match *self {
            Self::Account { height, .. }
            | Self::Transfer { height, .. }
            | Self::Supply { height, .. }
            | Self::Key(KeyRow { height, .. })
            | Self::Sums(height, _)
            | Self::Seal { height, .. } => Some(height),
            Self::Head { .. } | Self::Name(_) | Self::Details(_) | Self::Text(_) | Self::Span(_) => None,
        }
    }

    /// Encodes the row. `nodes` are the nodes of the bank, because rows have their numbers instead of their names.
    pub(super) fn encode(&self, nodes: &[NodeId]) -> [u8; ROW_BYTES] {
        let mut to = FieldWriter { bytes: [0; ROW_BYTES], at: 0 };
        match self {
            Self::Head { bank } => {
                to.number::<1>(HEAD);
                to.number::<8>(FORMAT);
                to.bytes(bank.as_bytes());
            }
            Self::Account { account, id, height, balance, time_ms } => {
                to.number::<1>(ACCOUNT);
                to.account::<NAME_BYTES>(*account, nodes);
                to.bytes(&id.unwrap_or(0.into()).to_bytes());
                to.number::<5>(height.0);
                to.number::<8>(balance.units());
                to.number::<6>(*time_ms);
            }
            Self::Name(account) => {
                to.number::<1>(NAME);
                to.account::<PART_NAME_BYTES_MAX>(Some(*account), nodes);
            }
            Self::Transfer { id, height, amount, sides, time_ms } => {
                return encode_transfer(*id, *time_ms, *height, *amount, sides);
            }
            // The row has the form of a transfer, with the same account twice.
            Self::Supply { id, height, amount, side, time_ms } => {
                let mut bytes = encode_transfer(*id, *time_ms, *height, *amount, &[*side, *side]);
                bytes[..1].copy_from_slice(&SUPPLY.to_le_bytes()[..1]);
                return bytes;
            }
            Self::Details(DetailsRow {
                seq,
                refund_of,
                source,
                debt,
                due,
                replaces,
                sale,
                pack_mark,
                lengths,
                metadata_length,
                text,
            }) => {
                to.number::<1>(DETAILS);
                for account in [sale.payer, sale.payee] {
                    to.number::<5>(account.map_or(0, |number| u64::from(number) + 1));
                }
                to.bytes(&metadata_length.to_le_bytes());
                to.number::<3>(pack_mark.map_or(0, encode_pack_mark));
                to.number::<8>(seq.0);
                let mark = debt.map_or(0, |mark| if mark == DebtMark::Advance { IS_ADVANCE } else { IS_REPAYMENT });
                let hold = if let Source::Hold(hold) = source { Some(*hold) } else { None };
                let flags = [
                    (refund_of.is_some(), IS_REFUND),
                    (*replaces, REPLACES),
                    (*source == Source::Balance, OUT_OF_BALANCE),
                    (hold.is_some(), OUT_OF_HOLD),
                    (*due == Some(DueMark::Expired), IS_SWEEP),
                    (*due == Some(DueMark::Refill), IS_REFILL),
                ];
                to.number::<1>(flags.iter().filter(|(is_set, _)| *is_set).fold(mark, |all, (_, flag)| all | flag));
                to.bytes(&refund_of.or(hold).unwrap_or(0.into()).to_bytes());
                to.bytes(lengths);
                to.bytes(text);
            }
            Self::Text(text) => {
                to.number::<1>(TEXT);
                to.bytes(text);
            }
            Self::Key(row) => {
                to.number::<1>(KEY);
                to.bytes(&row.hash.to_be_bytes());
                to.bytes(&row.id.to_bytes());
                to.number::<4>(row.from.into());
                to.number::<4>(row.to.into());
                to.number::<8>(row.amount.units());
                to.number::<8>(row.seq.0);
                to.number::<5>(row.height.0);
                to.bytes(&row.tag.to_le_bytes());
            }
            Self::Span(span) => {
                to.number::<1>(SPAN_KIND);
                to.number::<4>(span.account.into());
                to.number::<1>(span.level.into());
                to.number::<5>(span.before);
                to.number::<6>(span.earliest_ms);
                to.number::<6>(span.latest_ms);
                to.bytes(&span.run.entries.to_le_bytes());
                to.number::<6>(span.run.credits);
            }
            Self::Sums(height, row) => {
                to.number::<1>(SUMS);
                to.number::<5>(height.0);
                row.encode(&mut to);
            }
            Self::Seal { height, tip, checksum } => {
                to.number::<1>(SEAL);
                to.number::<5>(height.0);
                to.bytes(tip.as_bytes());
                to.at = CHECKED_BYTES;
                to.number::<8>(*checksum);
            }
        }
        to.bytes
    }

    /// Decodes a row. Returns `None` if the bytes are invalid.
    pub(super) fn decode(bytes: &[u8; ROW_BYTES], nodes: &[NodeId]) -> Option<Self> {
        let mut from = FieldReader { bytes, at: 0 };
        Some(match from.number::<1>() {
            HEAD => {
                let is_known = from.number::<8>() == FORMAT;
                let bank = Hash::from_bytes(from.bytes());
                is_known.then_some(Self::Head { bank })?
            }
            ACCOUNT => {
                let account = from.account::<NAME_BYTES>(nodes);
                let id = from.id();
                let height = Height(from.number::<5>());
                let id = (height > Height(0)).then_some(id);
                Self::Account { account, id, height, balance: from.amount(), time_ms: from.number::<6>() }
            }
            NAME => Self::Name(from.account::<PART_NAME_BYTES_MAX>(nodes)?),
            TRANSFER => decode_transfer(bytes)?,
            SUPPLY => {
                let id = from.id();
                let height = Height(from.number::<5>());
                let amount = from.amount();
                let [side, _] = [from.side()?, from.side()?];
                Self::Supply { id, height, amount, side, time_ms: from.number::<6>() }
            }
            kind @ (DETAILS | LINKED_DETAILS) => {
                // A number is stored plus 1, and 0 is `None`. The old kind of row has other data in these bytes.
                let mut account = || {
                    let number = from.number::<5>().checked_sub(1)?;
                    if kind == DETAILS { u32::try_from(number).ok() } else { None }
                };
                let sale = SaleAccounts { payer: account(), payee: account() };
                let metadata_length = if kind == DETAILS { u16::from_le_bytes(from.bytes()) } else { 0 };
                let pack_mark = if kind == DETAILS { decode_pack_mark(from.number::<3>()) } else { None };
                from.at = 1 + LINK_BYTES;
                let seq = Seq(from.number::<8>());
                let flags = from.number::<1>();
                let named = from.id();
                let refund_of = (flags & IS_REFUND != 0).then_some(named);
                let source = match flags & (OUT_OF_BALANCE | OUT_OF_HOLD) {
                    OUT_OF_BALANCE => Source::Balance,
                    OUT_OF_HOLD => Source::Hold(named),
                    _ => Source::Unrecorded,
                };
                let replaces = flags & REPLACES != 0;
                let TransferMarks { debt, due, .. } = TransferMarks::of_flags(flags);
                Self::Details(DetailsRow {
                    seq,
                    refund_of,
                    source,
                    debt,
                    due,
                    replaces,
                    sale,
                    pack_mark,
                    lengths: from.bytes(),
                    metadata_length,
                    text: from.bytes(),
                })
            }
            TEXT => Self::Text(from.bytes()),
            KEY => Self::Key(KeyRow {
                hash: u128::from_be_bytes(from.bytes()),
                id: from.id(),
                from: u32::try_from(from.number::<4>()).ok()?,
                to: u32::try_from(from.number::<4>()).ok()?,
                amount: from.amount(),
                seq: Seq(from.number::<8>()),
                height: Height(from.number::<5>()),
                tag: u16::from_le_bytes(from.bytes()),
            }),
            SPAN_KIND => Self::Span(Span {
                account: u32::try_from(from.number::<4>()).ok()?,
                level: u8::try_from(from.number::<1>()).ok()?,
                before: from.number::<5>(),
                earliest_ms: from.number::<6>(),
                latest_ms: from.number::<6>(),
                run: PlainRun { entries: u16::from_le_bytes(from.bytes()), credits: from.number::<6>() },
            }),
            SUMS => Self::Sums(Height(from.number::<5>()), SumsRow::decode(&mut from)?),
            SEAL => {
                let height = Height(from.number::<5>());
                let tip = Hash::from_bytes(from.bytes());
                from.at = CHECKED_BYTES;
                Self::Seal { height, tip, checksum: from.number::<8>() }
            }
            _ => return None,
        })
    }
}

/// Encodes a transfer. Separate from [`Row::encode`], because there are millions of them.
pub(super) fn encode_transfer(
    id: TransferId,
    time_ms: u64,
    height: Height,
    amount: Amount,
    sides: &[TransferSide; 2],
) -> [u8; ROW_BYTES] {
    let mut to = FieldWriter { bytes: [0; ROW_BYTES], at: 0 };
    to.number::<1>(TRANSFER);
    to.bytes(&id.to_bytes());
    to.number::<5>(height.0);
    to.number::<8>(amount.units());
    for side in sides {
        to.number::<4>(side.account.into());
        to.number::<8>(side.balance.units());
        to.number::<5>(side.previous);
    }
    to.number::<6>(time_ms);
    to.bytes
}

/// Decodes a row if it is a transfer. Sums use this to skip all other rows.
#[inline]
pub(super) fn decode_transfer(bytes: &[u8; ROW_BYTES]) -> Option<Row> {
    let mut from = FieldReader { bytes, at: 0 };
    if from.number::<1>() != TRANSFER {
        return None;
    }
    let id = from.id();
    let height = Height(from.number::<5>());
    let amount = from.amount();
    let sides = [from.side()?, from.side()?];
    Some(Row::Transfer { id, height, amount, sides, time_ms: from.number::<6>() })
}

/// Number of bytes of a seal before its checksum.
pub(super) const CHECKED_BYTES: usize = ROW_BYTES - 8;

pub(super) struct FieldWriter {
    bytes: [u8; ROW_BYTES],
    at: usize,
}

impl FieldWriter {
    #[inline]
    pub(super) fn bytes(&mut self, bytes: &[u8]) {
        self.bytes[self.at..self.at + bytes.len()].copy_from_slice(bytes);
        self.at += bytes.len();
    }

    /// Writes the number of an account's node and its name in `N` bytes, or zeros for `None`.
    fn account<const N: usize>(&mut self, account: Option<AccountId>, nodes: &[NodeId]) {
        let end = self.at + 1 + N;
        if let Some(account) = account {
            let [low, high, ..] =
                nodes.iter().position(|node| *node == account.home()).unwrap_or(usize::MAX).to_le_bytes();
            self.bytes[NODE_HIGH_BYTE] = high;
            self.bytes(&[low]);
            self.bytes(account.name().as_bytes());
        }
        self.at = end;
    }

    /// Writes the low `N` bytes of a number. Larger numbers would need 2^40 rows or blocks.
    pub(super) fn number<const N: usize>(&mut self, number: u64) {
        self.bytes(&number.to_le_bytes()[..N]);
    }
}

pub(super) struct FieldReader<'a> {
    bytes: &'a [u8; ROW_BYTES],
    at: usize,
}

impl FieldReader<'_> {
    #[inline]
    pub(super) fn bytes<const N: usize>(&mut self) -> [u8; N] {
        let mut bytes = [0; N];
        bytes.copy_from_slice(&self.bytes[self.at..self.at + N]);
        self.at += N;
        bytes
    }

    #[inline]
    pub(super) fn number<const N: usize>(&mut self) -> u64 {
        let mut number = [0; 8];
        number[..N].copy_from_slice(&self.bytes::<N>());
        u64::from_le_bytes(number)
    }

    fn account<const N: usize>(&mut self, nodes: &[NodeId]) -> Option<AccountId> {
        let [low] = self.bytes::<1>();
        let name = self.bytes::<N>();
        let node = u16::from_le_bytes([low, self.bytes[NODE_HIGH_BYTE]]);
        let length = name.iter().position(|byte| *byte == 0).unwrap_or(N);
        AccountId::new(std::str::from_utf8(&name[..length]).ok()?, *nodes.get(usize::from(node))?).ok()
    }

    #[inline]
    fn id(&mut self) -> TransferId {
        u128::from_be_bytes(self.bytes()).into()
    }

    #[inline]
    fn amount(&mut self) -> Amount {
        Amount::new(self.number::<8>())
    }

    #[inline]
    fn side(&mut self) -> Option<TransferSide> {
        let account = u32::try_from(self.number::<4>()).ok()?;
        Some(TransferSide { account, balance: self.amount(), previous: self.number::<5>() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_account_keeps_a_home_whose_number_needs_two_bytes() {
        let nodes: Vec<NodeId> = (0..300).map(|number| format!("S{number}").parse().unwrap()).collect();
        for name in ["a".repeat(NAME_BYTES), format!("{}..{}", "a".repeat(46), "h".repeat(16))] {
            let account = AccountId::new(&name, nodes[299]).unwrap();
            let (long, row) = account_rows(account, Some((7.into(), (1 << 48) - 1)), Height(1), Amount::ZERO);
            for row in long.into_iter().chain([row]) {
                assert_eq!(Row::decode(&row.encode(&nodes), &nodes), Some(row));
            }
        }
    }

    #[test]
    fn the_source_of_a_payment_is_stored_and_unrecorded_in_rows_of_earlier_releases() {
        let source_in = |bytes| match Row::decode(&bytes, &[]) {
            Some(Row::Details(row)) => (row.source, row.refund_of),
            other => panic!("{other:?}"),
        };
        let refund = Details { refund_of: Some(8.into()), ..Details::default() };
        for (details, source) in [
            (Details::default(), Source::Balance),
            (Details::default().out_of(7.into()), Source::Hold(7.into())),
            (refund.clone(), Source::Balance),
            (refund.out_of(7.into()), Source::Unrecorded),
        ] {
            let mut bytes = details_rows(&details, Seq(1), SaleAccounts::default()).next().unwrap().encode(&[]);
            assert_eq!(source_in(bytes), (source, details.refund_of));
            bytes[FLAGS_BYTE] &= 0x0f;
            assert_eq!(source_in(bytes), (Source::Unrecorded, details.refund_of));
        }
    }

    #[test]
    fn every_kind_of_row_is_decoded_as_encoded_even_with_the_largest_values() {
        let home: NodeId = "n".repeat(16).parse().unwrap();
        let nodes = ["A".parse().unwrap(), home];
        let account = AccountId::new(&"a".repeat(32), home).ok();
        let remote_part = AccountId::new(&"a".repeat(46), home).unwrap().at(nodes[0]).unwrap();
        let (id, height, amount) = (u128::MAX.into(), Height((1 << 40) - 1), Amount::new(u64::MAX));
        let side = TransferSide { account: u32::MAX, balance: amount, previous: (1 << 40) - 1 };
        let (latest_ms, tip) = ((1 << 48) - 1, Hash::from_bytes([7; 32]));
        let run = PlainRun { entries: u16::MAX, credits: (1 << 48) - 1 };
        let rows = [
            Row::Head { bank: tip },
            Row::Account { account, id: None, height: Height(0), balance: amount, time_ms: 0 },
            Row::Name(remote_part),
            Row::Account { account: None, id: Some(id), height, balance: Amount::ZERO, time_ms: latest_ms },
            Row::Transfer {
                id,
                height,
                amount,
                sides: [side, TransferSide { account: 0, ..side }],
                time_ms: latest_ms,
            },
            Row::Supply { id, height, amount, side, time_ms: latest_ms },
            Row::Span(Span { account: 7, level: 9, before: side.previous, earliest_ms: 1, latest_ms, run }),
            Row::Key(KeyRow {
                hash: u128::MAX,
                tag: 0x0102,
                id,
                from: u32::MAX,
                to: 1,
                amount,
                seq: Seq(u64::MAX),
                height,
            }),
            Row::Seal { height, tip, checksum: u64::MAX },
        ];
        for row in rows {
            assert_eq!(Row::decode(&row.encode(&nodes), &nodes), Some(row));
        }
        assert_eq!(Row::decode(&[0; ROW_BYTES], &nodes), None, "what a disk lost is no row");
        for (reference, note) in [("R-1042", ""), ("", "x"), (&"r".repeat(64), &"ü".repeat(70))] {
            for metadata in [Metadata::default(), Metadata::largest()] {
                let details = Details { metadata, ..Details::new(reference, note, Some(id)).unwrap() };
                let rows =
                    details_rows(&details, Seq(u64::MAX), SaleAccounts { payer: Some(0), payee: Some(u32::MAX) });
                let back: Vec<_> = rows.map(|row| Row::decode(&row.encode(&nodes), &nodes).unwrap()).collect();
                assert_eq!(decode_details(&back).unwrap().1, details);
            }
        }
    }
}
