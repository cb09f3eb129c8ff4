//! A lost card changes nothing but its number.
//!
//! Two customers, the *twins*, send the same orders at the same sites, while days pass and sites fail. The first twin
//! keeps her card, and the second loses hers again and again. Both must get the same answers, and after each step they
//! must have the same money, holds, debts, expiry date, packs and refills.
//!
//! - `pair`: the twins, and their comparison.
//! - `steps`: the orders that both send.
//! - `losses`: replacements, outages, and the orders of a thief who shows an old card.
//! - `races`: retries that overlap a replacement.
//! - `scenes`: scripted cases that have no twin, or that are rare.
//!
//! Only these differences are allowed:
//!
//! | Difference | Check |
//! |---|---|
//! | An old card cannot pay, raise its hold, refund its load, or change its date. | The thief is refused, and changes nothing. |
//! | An offline or limited site does not shorten the new card's date. | The card has the later date, and is then given the twin's. |
//! | No site knows which packs its money belongs to, nor which packs a hold has. | No credit expires earlier, and none gets a new term. The run ends. |
//! | The refund of an old card's sale gets that card's last date. | No credit gets a new term. The run ends. |
//! | The twins' money is at different sites. | Before an outage, all free money moves to one site. |
//! | A site that has not received the freeze accepts the old card. | The second twin shows her old card there. |
//! | A site lends a new card nothing against the old card's money. | A site without that money serves neither twin during the rest of the outage. |
//! | A site cannot know a reference that another has not settled. | Orders are retried only while all sites are connected. |
//! | Refills do not follow to another home site. | Only twins whose new cards keep their home get refills. |
//! | References and a shorter date do not follow into a card that is in use. | All new cards are blank. A merged card has only money, and no date. |
//! | The statement is not rewritten. | Statements are not compared. |

mod losses;
mod pair;
mod races;
mod scenes;
mod steps;

use paxos_banking::ledger::{ExpiryRule, Period, Term};

use super::failover::{Regions, at, campaign_with, roomy_plan, with_regions};
use super::sites;
use crate::seeds::Seeds;
use crate::summary::Counts;
use crate::world::simulate;
use pair::Pair;

const STEPS_BEFORE_THE_LOSS: usize = 10;
const STEPS_AFTER_THE_LOSS: usize = 30;

/// The variants of `Schedule`. Each must be in an entry of a replacement card.
const SCHEDULES: [&str; 8] = ["End", "Refill", "StopRefill", "NextRefill", "Renewal", "Packs", "Load", "Unload"];

/// The ways in which a card can expire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Expiry {
    Never,
    AsAWhole,
    UnlessRenewed,
    InPacks,
}

impl Expiry {
    fn rule(self, prefix: &str, days: u16) -> Option<ExpiryRule> {
        let mut rule = ExpiryRule::new(prefix, at("rest", sites()[0]));
        rule.after = Some(Term::new(days, Period::Day));
        rule.grace_ms = 1_500;
        rule.renew = self == Self::UnlessRenewed;
        rule.packs = self == Self::InPacks;
        (self != Self::Never).then_some(rule)
    }

    fn has_date(self) -> bool {
        matches!(self, Self::AsAWhole | Self::UnlessRenewed)
    }
}

async fn live(regions: Regions, expiry: Expiry) -> Counts {
    let mut pair = Pair::start(regions, expiry).await;
    let steps = pair.choose_steps();

    for number in 0..STEPS_BEFORE_THE_LOSS + STEPS_AFTER_THE_LOSS {
        let is_lost = number == STEPS_BEFORE_THE_LOSS || number > STEPS_BEFORE_THE_LOSS && pair.dice().one_in(14);
        if is_lost {
            pair.lose_the_card().await;
        } else {
            pair.take_one_of(&steps).await;
        }

        pair.compare().await;
        if pair.inexact_packs.is_some() {
            break;
        }
    }
    pair.into_counts()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow; tests/all.sh runs all tests")]
fn a_replaced_card_behaves_like_its_twin() {
    let run = |seed: u64| {
        let expiries = [Expiry::Never, Expiry::AsAWhole, Expiry::UnlessRenewed, Expiry::InPacks];
        let expiry = expiries[usize::try_from(seed % 4).unwrap()];
        simulate(with_regions(seed, roomy_plan(seed), async |regions| Box::pin(live(regions, expiry)).await))
    };
    let cases = [&SCHEDULES[..], &steps::COUNTED, &losses::COUNTED].concat();
    campaign_with(&cases, "like_its_twin", Seeds::choose(64), run);
}

/// The source of the files that send the twins' orders and compare their cards.
const SOURCE: &str = concat!(
    include_str!("twins.rs"),
    include_str!("twins/pair.rs"),
    include_str!("twins/steps.rs"),
    include_str!("twins/losses.rs")
);

/// Returns the names of the fields or the variants of a type.
fn members_of<'a>(source: &'a str, heading: &str) -> Vec<&'a str> {
    let (_, rest) = source.split_once(heading).unwrap_or_else(|| panic!("{heading} has moved"));
    let lines = rest.lines().take_while(|line| *line != "}").map(|line| line.trim().trim_start_matches("pub "));
    lines
        .filter(|line| line.starts_with(char::is_alphabetic))
        .filter_map(|line| line.split([':', '(', ',']).next())
        .collect()
}

#[test]
fn the_twins_use_every_function_of_the_builder() {
    let builder = include_str!("../../../src/client/paying/order.rs");
    for name in builder.split("pub fn ").skip(1).filter_map(|rest| rest.split('(').next()) {
        let uses = [format!(".{name}("), format!("Order::{name}(")];
        assert!(uses.iter().any(|text| SOURCE.contains(text)), "add a step with Order::{name} to twins/steps.rs");
    }
}

#[test]
fn the_twins_use_every_schedule() {
    let source = include_str!("../../../src/ledger/entries/schedule.rs");
    assert_eq!(members_of(source, "pub enum Schedule {"), SCHEDULES, "add a step with the new schedule");

    // The constructors take these fields, the home sets `is_stopped`, and a rule's zone only moves its midnight.
    let rule = ("pub struct ExpiryRule {", "rule", &["prefix", "rest_to", "zone"][..]);
    let refill = ("pub struct Refill {", "refill", &["is_stopped"][..]);
    for (heading, variable, exempt) in [rule, refill] {
        for field in members_of(source, heading).into_iter().filter(|field| !exempt.contains(field)) {
            assert!(SOURCE.contains(&format!("{variable}.{field}")), "add a step that sets {field} of a {variable}");
        }
    }
}

#[test]
fn the_twins_compare_every_field_of_a_balance() {
    let about_the_read = ["account", "height", "not_heard"];
    let about_the_loss =
        ["replaced_by", "has_hidden_successor", "earlier_parts", "refill_moved_to", "affected_refills"];
    let exempt = [&about_the_read[..], &about_the_loss].concat();
    let source = include_str!("../../../src/ledger/requests/whole_balance.rs");
    for field in members_of(source, "pub struct WholeBalance {").into_iter().filter(|field| !exempt.contains(field)) {
        assert!(SOURCE.contains(&format!("balance.{field}")), "add {field} to the View in twins/pair.rs");
    }
}
