//! Judges the columns that say whether a card is alive.
//!
//! The title decides whether a column is judged. In a *state column*, only the values that are known to be good get
//! money, so a word that these lists lack never costs any. A *marker column*, such as `Disabled at`, marks single rows.
//! A *doubtful column*, such as `Wallet status`, may be about anything, so it can only stop the import.
//!
//! The words are in English, German, French, Spanish, Italian and Dutch. The lists are frozen, because none would ever
//! be complete. Instead, `--only` gives the good values of a *filtered column*, to which no list applies. Its other
//! rows are dead if its title is one of the above. Under any other title, such as `Store`, they are only *left out*.

use std::collections::BTreeMap;

use jiff::civil::Date;

use super::words::{WordList, words_of};
use crate::input::table::{DateOrder, WantedValues, is_between_1970_and};

/// Words for a card, which may stand beside a title or begin a compound.
const CARDS: WordList = WordList(
    "card giftcard gift voucher coupon certificate account karte karten geschenkkarte geschenkkarten gutschein \
     gutscheins konto kontos carte cadeau bon compte tarjeta regalo vale cupon cuenta carta buono conto kaart \
     cadeaukaart cadeaubon rekening geschenkgutschein wertgutschein cheque tessera waardebon tegoedbon",
);

/// Words that are part of a word for a card, as in `bon d'achat`, but mean a purchase without one.
const PURCHASES: WordList = WordList("achat compra acquisto");

/// Words in a title that do not change its meaning, as in `is_active` and `Estado de la tarjeta`.
const FILLERS: WordList = WordList(
    "is has current flag of the s ist der des aktueller est de du la d l actuel del actual della dell di attuale van \
     het huidige",
);

const STATUS_TITLES: WordList = WordList("status statut estatus zustand toestand");

/// Titles of states that may also be a part of an address.
const REGION_TITLES: WordList = WordList("state staat etat estado stato");

/// Words that turn a state into the title of its date.
const TIMES: WordList = WordList("at on date time since last utc am datum seit le el fecha en il data op");

/// Events that end a card. They are titles only together with one of [`TIMES`], or as a compound.
const ENDINGS: WordList = WordList(
    "cancellation deactivation sperrdatum stornodatum sperrung stornierung deaktivierung blocage annulation \
     desactivation bloqueo cancelacion anulacion desactivacion blocco annullamento disattivazione blokkeerdatum \
     annuleringsdatum",
);
const REDEMPTIONS: WordList =
    WordList("redemption einlosedatum einlosung utilisation canje riscatto utilizzo inwisseldatum");

/// Good values that are also the titles of flags.
const ACTIVE: WordList = WordList(
    "active activated enabled valid aktiv aktiviert gultig gueltig actif activee valide valable activo activa \
     habilitado habilitada valido valida attivo attiva abilitato abilitata actief ingeschakeld geldig",
);

const OTHER_GOOD: WordList = WordList(
    "open opened unused unredeemed unspent issued publish published available live ok inuse redeemable usable \
     offen geoffnet unbenutzt ungenutzt uneingelost ausgestellt ausgegeben veroffentlicht freigeschaltet \
     ouvert ouverte inutilise inutilisee emis emise publie publiee \
     abierto abierta emitido emitida publicado publicada activado activada vigente \
     aperto aperta inutilizzato inutilizzata emesso emessa pubblicato pubblicata attivato attivata \
     geopend ongebruikt uitgegeven gepubliceerd geactiveerd",
);

const DEAD: WordList = WordList(
    "disabled blocked frozen closed inactive deactivated suspended locked cancelled canceled void voided revoked \
     terminated deleted expired invalid lost stolen trash \
     gesperrt blockiert deaktiviert inaktiv storniert abgelaufen verfallen geschlossen ungultig ungueltig geloscht \
     verloren gestohlen \
     bloque bloquee desactive desactivee inactif annule annulee expire expiree perime perimee ferme fermee suspendu \
     suspendue invalide supprime supprimee perdu perdue volee \
     bloqueado bloqueada desactivado desactivada inactivo inactiva cancelado cancelada anulado anulada caducado \
     caducada vencido vencida expirado expirada cerrado cerrada suspendido suspendida invalido invalida robada \
     bloccato bloccata disattivato disattivata disabilitato disabilitata inattivo inattiva annullato annullata \
     scaduto scaduta chiuso chiusa sospeso sospesa rubata \
     geblokkeerd gedeactiveerd uitgeschakeld inactief geannuleerd verlopen vervallen gesloten ongeldig gestolen",
);

/// Dead states that, as titles, are more often those of a column of expiry dates.
const EXPIRY_TITLES: WordList = WordList("expire");

/// States of a card that has paid, whose meaning depends on the column of the amounts.
const SPENT: WordList = WordList(
    "redeemed used usedup spent depleted exhausted eingelost eingeloest teileingelost benutzt genutzt verwendet \
     verbraucht utilise utilisee consomme consommee canjeado canjeada usado usada usar utilizado utilizada riscattato \
     riscattata usato usata utilizzato utilizzata ingewisseld verzilverd gebruikt",
);

const DEGREES: WordList = WordList(
    "partially partly partial part fully teilweise vollstandig partiellement entierement parcialmente totalmente \
     parzialmente completamente gedeeltelijk deels volledig",
);

const NEGATIONS: WordList = WordList("not nicht non no sin niet");

const YES: WordList = WordList("yes y true on ja wahr oui vrai si verdadero vero waar");
const NO: WordList = WordList("no false off nein falsch non faux falso nee onwaar");

/// Letters that are a yes or a no only in a flag. As a status, `S` may mean suspended, and `N` new.
const YES_LETTERS: WordList = WordList("t x j o s");
const NO_LETTERS: WordList = WordList("f n");

/// Parts of the titles of amounts, in the order in which they decide: `Initial balance` is a face value, and
/// `Remaining amount` is none.
const ORIGINAL: WordList =
    WordList("opening initial origin issued face nominal start anfang ursprung begin oorspronkelijk inicial inizial");
const REMAINING: WordList = WordList(
    "balance remain current available left outstanding unused unspent unredeemed saldo guthaben rest solde disponib \
     residu tegoed",
);
const FACE_VALUE: WordList = WordList("amount value sum betrag wert montant valeur import valor bedrag waarde");

/// The meaning of a cell for the card in its row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Verdict {
    Good,
    Unknown,
    Dead,
    /// The row belongs to another part of the list, so this import says nothing about its card.
    LeftOut,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TitleKind {
    /// A title such as `Status`.
    Status,
    /// A title such as `State`, whose values show whether it is a status.
    StatusOrRegion,
    /// A title such as `Active`.
    Flag,
    /// The flag `Activated`, which may have a date for a yes.
    Activation,
    /// A title such as `Blocked` or `Last used`, with the verdict on the rows that it marks.
    Marker { verdict: Verdict, is_last: bool },
    /// A title such as `Wallet status`, or such as `Billing state`, which may be a part of an address.
    Doubtful { may_be_region: bool },
    /// Any other title, which only a filtered column can have.
    Other,
}

/// A column that may say whether a card is alive, with its values.
#[derive(Debug)]
pub(super) struct StateColumn {
    kind: TitleKind,
    /// The verdict on a card that has paid.
    spent: Verdict,
    /// The good values of a filtered column.
    wanted: Option<WantedValues>,
    lines_by_value: BTreeMap<String, Vec<u64>>,
}

impl StateColumn {
    /// Returns `None` if the column says nothing about the cards. `balance_title` is that of the amounts beside it.
    pub(super) fn new(title: &str, balance_title: &str, wanted: Option<WantedValues>) -> Option<Self> {
        let spent = verdict_on_spent(balance_title);
        let kind = kind_of(title, spent);
        let is_needed = kind != TitleKind::Other || wanted.is_some();
        is_needed.then(|| Self { kind, spent, wanted, lines_by_value: BTreeMap::new() })
    }

    pub(super) fn add(&mut self, line: u64, value: &str) -> Result<(), String> {
        if let Some(lines) = self.lines_by_value.get_mut(value) {
            lines.push(line);
            return Ok(());
        }

        if let Some(wanted) = &self.wanted {
            wanted.check(value)?;
        }
        self.lines_by_value.insert(value.to_owned(), vec![line]);
        Ok(())
    }

    /// Returns each value with its lines.
    pub(super) fn values(&self) -> impl Iterator<Item = (&str, &[u64])> {
        self.lines_by_value.iter().map(|(value, lines)| (value.as_str(), lines.as_slice()))
    }

    pub(super) fn wanted(&self) -> Option<&WantedValues> {
        self.wanted.as_ref()
    }

    pub(super) fn is_filtered(&self) -> bool {
        self.wanted.is_some()
    }

    /// Returns true if the rule for states explains the dates in this column.
    pub(super) fn is_marker(&self) -> bool {
        matches!(self.kind, TitleKind::Marker { .. })
    }

    /// Returns true if the column has the date of an event that a card survives, such as its last payment.
    pub(super) fn has_last_dates(&self) -> bool {
        matches!(self.kind, TitleKind::Marker { is_last: true, .. })
    }

    /// Returns true if the values of this column decide which rows get money.
    pub(super) fn is_judged(&self) -> bool {
        self.is_filtered() || self.has_states() || self.is_marker() || self.kind == TitleKind::Activation
    }

    /// Returns true if the column has the present state of each card. An activated card may have been blocked since.
    pub(super) fn has_states(&self) -> bool {
        match self.kind {
            TitleKind::Status | TitleKind::Flag => true,
            TitleKind::StatusOrRegion => self.has_known_word(),
            TitleKind::Activation | TitleKind::Marker { .. } | TitleKind::Doubtful { .. } | TitleKind::Other => false,
        }
    }

    fn has_known_word(&self) -> bool {
        self.values().any(|(value, _)| is_known_word(value))
    }

    /// Returns the values that are not good, each with its verdict and its lines.
    pub(super) fn findings(&self, today: Date, order: Option<DateOrder>) -> Vec<(&str, Verdict, &[u64])> {
        if !self.is_judged() {
            return Vec::new();
        }

        let judged = self.values().map(|(value, lines)| (value, self.judge(value, today, order), lines));
        judged.filter(|(_, verdict, _)| *verdict != Verdict::Good).collect()
    }

    /// Returns true if a value makes its row dead or left out, whatever the further rows have.
    pub(super) fn excludes(&self, value: &str, today: Date, order: Option<DateOrder>) -> bool {
        // A known word proves that its own column has states.
        let is_judged = || self.kind == TitleKind::StatusOrRegion && is_known_word(value) || self.is_judged();
        self.judge(value, today, order) >= Verdict::Dead && is_judged()
    }

    /// Returns the lines that `--only` excludes by this column.
    pub(super) fn unwanted_lines(&self) -> impl Iterator<Item = u64> {
        let is_unwanted = |value: &str| self.wanted.as_ref().is_some_and(|wanted| !wanted.contains(value));
        self.values().filter(move |(value, _)| is_unwanted(value)).flat_map(|(_, lines)| lines).copied()
    }

    /// Returns the lines that a doubtful column may show to be dead: those with a dead value, and those with an unknown
    /// one if another row with money has a good one.
    pub(super) fn doubtful_lines(&self, has_money: impl Fn(&u64) -> bool) -> Vec<u64> {
        let may_be_region = match self.kind {
            _ if self.is_filtered() => return Vec::new(),
            TitleKind::Doubtful { may_be_region } => may_be_region,
            // The values 1 and 0 may be a yes and a no, or the numbers of regions.
            TitleKind::StatusOrRegion if !self.has_states() => true,
            _ => return Vec::new(),
        };

        let has_regions = may_be_region && !self.has_known_word();
        let judge = |value: &str| match has_regions && value.chars().count() == 2 {
            true => Verdict::Unknown,
            false => state_in(value, self.spent).unwrap_or(Verdict::Unknown),
        };
        let judged: Vec<_> = self.values().map(|(value, lines)| (judge(value), lines)).collect();

        let has_good = judged.iter().any(|(verdict, lines)| *verdict == Verdict::Good && lines.iter().any(&has_money));
        let is_doubtful = |verdict: Verdict| verdict == Verdict::Dead || verdict == Verdict::Unknown && has_good;
        judged.into_iter().filter(|(verdict, _)| is_doubtful(*verdict)).flat_map(|(_, lines)| lines).copied().collect()
    }

    fn judge(&self, value: &str, today: Date, order: Option<DateOrder>) -> Verdict {
        let good_if = |is_good: bool| if is_good { Verdict::Good } else { Verdict::Dead };
        if let Some(wanted) = &self.wanted {
            let of_others = if self.kind == TitleKind::Other { Verdict::LeftOut } else { Verdict::Dead };
            return if wanted.contains(value) { Verdict::Good } else { of_others };
        }

        let is_past_date = || is_between_1970_and(today, value, order);
        match self.kind {
            TitleKind::Marker { verdict, .. } if is_mark(value) => verdict,
            TitleKind::Marker { verdict, is_last: false } if is_past_date() => verdict,
            // Beside a face value, nothing shows how much the card has left.
            TitleKind::Marker { .. } if self.spent == Verdict::Dead && is_past_date() => Verdict::Unknown,
            TitleKind::Marker { .. } => Verdict::Good,
            TitleKind::Activation if is_past_date() => Verdict::Good,
            TitleKind::Flag | TitleKind::Activation if let Some(is_set) = flag_in(value) => good_if(is_set),
            _ => state_in(value, self.spent).unwrap_or(Verdict::Unknown),
        }
    }
}

/// Returns true if a value is a state that cannot be the code of a region, as `OK` and `ON` can.
fn is_known_word(value: &str) -> bool {
    value.chars().count() > 2 && state_in(value, Verdict::Good).is_some()
}

/// Returns the verdict on a card that has paid. A balance is what the card has left, but a face value is not.
fn verdict_on_spent(balance_title: &str) -> Verdict {
    let title = words_of(balance_title).join(" ");
    let by_words = [(ORIGINAL, Verdict::Dead), (REMAINING, Verdict::Good), (FACE_VALUE, Verdict::Dead)];
    by_words.into_iter().find(|(words, _)| words.occurs_in(&title)).map_or(Verdict::Unknown, |(_, verdict)| verdict)
}

fn kind_of(title: &str, spent: Verdict) -> TitleKind {
    let mut words = words_of(title);
    let is_last = words.iter().any(|word| word == "last");
    // The title of a flag may end with its two values: `Active (Y/N)`.
    if let [.., one, other] = &words[..]
        && flag_in(one).zip(flag_in(other)).is_some_and(|(one, other)| one != other)
    {
        words.truncate(words.len() - 2);
    }

    FILLERS.remove_from(&mut words);
    let names_card = CARDS.remove_from(&mut words);
    if names_card {
        PURCHASES.remove_from(&mut words);
    }
    DEGREES.remove_from(&mut words);
    let names_time = TIMES.remove_from(&mut words);

    // Some titles have no break between their words: `Kartenstatus`, `ISACTIVE`.
    let name = words.concat();
    let rests: Vec<_> = CARDS.iter().chain(["is"]).filter_map(|first| name.strip_prefix(first)).collect();
    let is_in = |list: WordList| list.has(&name) || rests.iter().any(|rest| list.has(rest));
    let is_event = |list: WordList| is_in(list) && (names_time || name.ends_with("datum"));

    if (is_in(DEAD) && !is_in(EXPIRY_TITLES)) || is_event(ENDINGS) {
        TitleKind::Marker { verdict: Verdict::Dead, is_last }
    } else if is_in(SPENT) || is_event(REDEMPTIONS) {
        TitleKind::Marker { verdict: spent, is_last }
    } else if names_time {
        kind_of_other(&words)
    } else if REGION_TITLES.has(&name) && !names_card {
        TitleKind::StatusOrRegion
    } else if is_in(STATUS_TITLES) || is_in(REGION_TITLES) {
        TitleKind::Status
    } else if is_in(WordList("activated")) {
        TitleKind::Activation
    } else if is_in(ACTIVE) {
        TitleKind::Flag
    } else {
        kind_of_other(&words)
    }
}

/// Returns the kind of a title that is not known as a whole. Its words may be compounds, such as `WALLETSTATUS`.
fn kind_of_other(words: &[String]) -> TitleKind {
    let is_status = |word: &String| {
        STATUS_TITLES.has(word) || word.contains("status") || STATUS_TITLES.iter().any(|title| word.ends_with(title))
    };
    let is_state = |word: &String| REGION_TITLES.has(word) || word.ends_with("state") && !word.ends_with("estate");

    if words.iter().any(is_status) {
        TitleKind::Doubtful { may_be_region: false }
    } else if words.iter().any(is_state) {
        TitleKind::Doubtful { may_be_region: true }
    } else {
        TitleKind::Other
    }
}

/// Returns the verdict on a value in a state column, if the value is known.
fn state_in(value: &str, spent: Verdict) -> Option<Verdict> {
    if let Some(is_yes) = answer_in(value) {
        return Some(if is_yes { Verdict::Good } else { Verdict::Dead });
    }

    let mut words = words_of(value);
    let is_negated = NEGATIONS.remove_from(&mut words);
    let has_degree = DEGREES.remove_from(&mut words);
    let name = words.concat();
    let is_good = !has_degree && (ACTIVE.has(&name) || OTHER_GOOD.has(&name));

    match is_negated {
        true if ACTIVE.has(&name) => Some(Verdict::Dead),
        true => (SPENT.has(&name) && !has_degree).then_some(Verdict::Good),
        false if is_good => Some(Verdict::Good),
        false if SPENT.has(&name) => Some(spent),
        false => DEAD.has(&words_of(without_reason(value)).concat()).then_some(Verdict::Dead),
    }
}

/// Returns the state in a value such as `Blocked (fraud)`. A good state has no reason: `Active (on hold)` is unknown.
fn without_reason(value: &str) -> &str {
    let state = value.split(['(', ':', ',', ';']).next().unwrap_or_default();
    state.split(" - ").next().unwrap_or_default()
}

/// Returns true for a yes in a marker column. It may have a reason, be a tick, or repeat the state: `Blocked: blocked`.
fn is_mark(value: &str) -> bool {
    let word = words_of(without_reason(value)).concat();
    flag_in(value) == Some(true)
        || value.starts_with(['✓', '✔'])
        || [YES, DEAD, SPENT].iter().any(|list| list.has(&word))
}

/// Reads a yes or a no.
fn answer_in(value: &str) -> Option<bool> {
    match (value, words_of(value).concat()) {
        ("1" | "1.0", _) => Some(true),
        ("0" | "0.0", _) => Some(false),
        (_, word) if YES.has(&word) => Some(true),
        (_, word) => NO.has(&word).then_some(false),
    }
}

/// Like [`answer_in`], for a column that can only have a yes or a no.
fn flag_in(value: &str) -> Option<bool> {
    match words_of(value).concat() {
        // Microsoft Access writes -1 for true. `sí` has too few letters for a list if its accent is undecodable.
        word if YES_LETTERS.has(&word) || value == "-1" || word == "s?" => Some(true),
        word if NO_LETTERS.has(&word) => Some(false),
        _ => answer_in(value),
    }
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Dead, Good, Unknown};
    use super::*;

    /// Returns a column whose cells are separated by `|`.
    fn column(balance_title: &str, title: &str, cells: &str) -> Option<StateColumn> {
        let mut column = StateColumn::new(title, balance_title, None)?;
        for (line, cell) in (0..).zip(cells.split('|')) {
            column.add(line, cell).unwrap();
        }
        Some(column)
    }

    fn verdicts(balance_title: &str, title: &str, cells: &str) -> Vec<Verdict> {
        let mut verdicts = vec![Good; cells.split('|').count()];
        let Some(column) = column(balance_title, title, cells) else { return verdicts };

        for (_, verdict, lines) in column.findings(jiff::civil::date(2027, 1, 8), None) {
            for line in lines {
                verdicts[usize::try_from(*line).unwrap()] = verdict;
            }
        }
        verdicts
    }

    #[track_caller]
    fn assert_all(balance_title: &str, title: &str, cells: &str, expected: Verdict) {
        for (cell, verdict) in cells.split('|').zip(verdicts(balance_title, title, cells)) {
            assert_eq!(verdict, expected, "{cell:?} under {title:?} beside {balance_title:?}");
        }
    }

    #[test]
    fn only_the_title_of_a_state_makes_a_column_count() {
        let titles = "Status|STATE|Card status|gift_card_state|accountStatus|Kartenstatus|Gutschein-Status|Zustand|\
                      État de la carte|\u{fffd}tat|Estado de la tarjeta|Stato del buono|Kaartstatus|Active|is_active|\
                      ISACTIVE|Enabled?|Valid|Gültig|G\u{fffd}ltig|Actif|Activa|Attivo|Geldig";
        for title in titles.split('|') {
            assert_eq!(verdicts("Balance", title, "Active|Blocked|Review"), [Good, Dead, Unknown], "{title}");
        }
        for title in ["Email status", "Valid from", "Valid on", "Status date", "Design", "Reason", "Estate", "Used by"]
        {
            assert_all("Amount", title, "Frozen|cancelled|no|yes|2020-01-31", Good);
        }
    }

    #[test]
    fn a_title_may_have_articles_and_the_values_of_its_flag() {
        let titles = "Stato dell'account|Status van het account|Statut du bon d'achat|Statut du chèque cadeau|\
                      Waardebon status|Geschenkgutschein Status|Estado actual|Active (Y/N)|Aktiv (ja/nein)|Valid 0/1";
        for title in titles.split('|') {
            assert_eq!(verdicts("Balance", title, "yes|no"), [Good, Dead], "{title}");
        }
        for title in ["Blocked (Y/N)", "Fecha de bloqueo", "Date d'utilisation", "Data di blocco", "Blokkeerdatum"] {
            assert_eq!(verdicts("Amount", title, "|yes|2025-03-01"), [Good, Dead, Dead], "{title}");
        }
        assert_all("Balance", "Statut d'achat", "Terminé|no", Good);
        assert_all("Ursprungsguthaben", "Status", "eingelöst", Dead);
        assert_all("Solde d'origine", "Statut", "utilisé", Dead);
    }

    #[test]
    fn a_state_without_a_known_word_is_a_part_of_an_address() {
        assert_all("Balance", "State", "CA|OK|ON|NO|Maine|", Good);
        assert_all("Balance", "State code", "CA|NY", Good);
        assert_all("Balance", "Estado", "Jalisco|Sonora", Good);
        assert_all("Balance", "Card state", "CA|Maine", Unknown);
        assert_eq!(verdicts("Balance", "State", "CA|FROZEN"), [Unknown, Dead]);
    }

    #[test]
    fn only_known_good_values_get_money() {
        let good = "active|ENABLED|Valid|open|unused|issued|publish|yes|TRUE|1|gültig|g\u{fffd}ltig|Ja|émise|Sí|activa|\
                    attivo|actief|on|Available|Not redeemed|nicht eingelöst|sin usar|non utilisé";
        let dead =
            "Blocked (fraud)|lost - replaced|inactive|Not active|no|0|OFF|gesperrt|Bloqu\u{fffd}e|caducada|scaduto";
        let unknown =
            "|pending|Active (on hold)|partially active|not blocked|not issued|2|-1|X|S|✗|\u{fffd}\u{fffd}\u{fffd}";
        for (cells, expected) in [(good, Good), (dead, Dead), (unknown, Unknown)] {
            assert_all("Amount", "Status", cells, expected);
        }
        assert_eq!(verdicts("Amount", "Active", "x|t|-1|f|N|"), [Good, Good, Good, Dead, Dead, Unknown]);
    }

    #[test]
    fn a_yes_or_a_past_date_marks_its_row() {
        for title in ["Disabled at", "blocked", "is_redeemed", "usedAt", "Gesperrt am", "Cancellation date"] {
            let marks =
                "true|Y|1|x|oui|2025-11-02 10:15:00|2027-01-08|31.01.2020 10:00 Uhr|15-03-24|1700000000|31/03/2564";
            assert_all("Amount", title, marks, Dead);
            assert_all("Amount", title, "|false|0|NULL|\\N|1970-01-01|0000-00-00|0001-01-01|2099-01-31|12.50", Good);
        }
    }

    #[test]
    fn a_mark_may_be_a_tick_or_a_state_and_may_have_a_reason() {
        assert_all("Balance", "Blocked", "✓|blocked|gesperrt|Yes - fraud|yes (2025-01-01)", Dead);
        assert_all("Balance", "Blocked", "not blocked|No (checked)|active|1,50|-", Good);
    }

    #[test]
    fn a_stated_order_decides_whether_a_mark_is_in_the_past() {
        let column = column("Balance", "Cancelled at", "01/06/2027|15.03.28|06/01/2027|12/31/2025").unwrap();

        let findings = column.findings(jiff::civil::date(2027, 1, 8), Some(DateOrder::DayFirst));
        let marked: Vec<_> = findings.into_iter().map(|(value, ..)| value).collect();
        assert_eq!(marked, ["06/01/2027", "12/31/2025"]);
    }

    #[test]
    fn a_card_that_has_paid_keeps_its_balance_but_not_its_face_value() {
        for (titles, expected) in [
            ("Balance|Remaining amount|Current value (EUR)|Restguthaben|Solde", Good),
            ("Amount|value|Initial balance|Betrag|Startguthaben|Importe", Dead),
            ("Money", Unknown),
        ] {
            for balance_title in titles.split('|') {
                let cells = "Redeemed|USED|Partially redeemed|partly_used|teilweise eingelöst|utilisé partiellement";
                assert_all(balance_title, "Status", cells, expected);
                assert_all(balance_title, "redeemed_at", "2025-11-02", expected);
                assert_all(balance_title, "Partially used", "yes", expected);
            }
        }
    }
}
