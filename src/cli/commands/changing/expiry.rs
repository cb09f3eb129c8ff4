//! `paxbank expiry`: shows the bank's rules of expiry, sets one, or repairs the harm of a wrong clock.

pub(in crate::cli::commands) mod findings;
mod repair;

use std::time::Duration;

use clap::{ArgGroup, Args};
use serde_json::json;

use super::schedule::rule_of;
use crate::cli::commands::{DeadlineArgs, NodesArgs};
use crate::cli::consent::Consent;
use crate::cli::moment::OtherZone;
use crate::cli::signals::unless_interrupted;
use crate::cli::{CommandFailure, Finished, Output, Report, remark};
use crate::client::{AccountsQuery, Client, RuleResets, RuleSetting, millis};
use crate::ledger::{ExpiryRule, Term, ZoneName};
use crate::output::json::RuleJson;
use crate::output::render::rule_text;
use crate::types::AccountId;
use crate::types::shell::option;
use crate::types::time::{duration_text, parse_duration};

const EXAMPLES: &str = "Examples:
  paxbank expiry                                            shows the rules
  paxbank expiry --for 'gift-*' --rest-to breakage@A --after 3y --zone Europe/Berlin
  paxbank expiry --for 'card-*' --rest-to breakage@A --after 5y --renew
  paxbank expiry --for 'packs-*' --rest-to breakage@A --after 1y --packs
  paxbank expiry --for 'promo-*' --rest-to A                no default term: set each date with paxbank expire
  paxbank expiry --repair                                   fixes the accounts that paxbank doctor reports";

const NOTES: &str = "\
When an account has expired, a sweep moves its remaining funds to the account in --rest-to. A rule covers only
accounts in the unit of that account. If several rules cover an account, the one with the longest prefix applies. A
new rule with the same --for replaces the old one, but existing accounts keep their expiry dates. A change without
--grace keeps the grace period, but one that adds --packs must state it. Before it resets any other omitted setting,
or shortens the term of packs, the command asks, and a script needs --yes.

With --renew, a site extends a card with each top-up, even while it is offline. The sweep of such a card therefore
waits until every site has been online since the card expired.

With --packs, new accounts do not expire as a whole. Instead, each payment into them expires on its own date, the
earliest credits are spent first, and only expired credits are swept. Accounts that exist already get no packs.

--repair undoes the damage of a wrong clock: it refunds early sweeps, corrects expiry dates and refills, loads wrongly
dated packs again, and repays the advances of swept accounts from their sweeps. Correct the clocks first. The command
shows its plan, asks for confirmation, and is safe to repeat.

Exit status: 0 success, 1 a repair failed, 2 usage error or a node is too old, 3 timed out, 130 interrupted.";

/// The usual names of a site's own accounts, which must not expire.
const SITE_ACCOUNTS: [&str; 3] = ["float", "cash", "sales"];

/// Shows or sets the rules for which accounts can expire.
#[derive(Args)]
#[command(before_long_help = EXAMPLES, after_long_help = NOTES)]
#[command(group = ArgGroup::new("change").args(["accounts", "repair"]))]
pub(in crate::cli) struct SetRule {
    /// The accounts that can expire, as a prefix followed by a star, such as 'gift-*'.
    #[arg(long = "for", value_name = "NAME*", requires = "rest_to")]
    accounts: Option<String>,
    /// The account that receives the remaining funds of expired accounts.
    #[arg(long, value_name = "ACCOUNT", requires = "accounts")]
    rest_to: Option<AccountId>,
    /// The term of accounts that are opened from now on, such as 90d, 2w, 18mo or 3y. They expire at the end of that
    /// day.
    #[arg(long, value_name = "TERM", requires = "accounts")]
    after: Option<Term>,
    /// Count the term again from each top-up. No date becomes earlier, and an account without a date gets none.
    #[arg(long, requires = "after")]
    renew: bool,
    /// Give each load of a new account its own expiry date, and spend the earliest credits first.
    #[arg(long, requires = "after", conflicts_with = "renew")]
    packs: bool,
    /// The grace period between an account's expiry and the sweep of its funds, such as 0s or 12h [default: that of
    /// the present rule, or else 30d, or 1d with --packs].
    #[arg(long, value_name = "TIME", requires = "accounts", value_parser = parse_duration)]
    grace: Option<Duration>,
    /// Correct the sweeps, expiry dates and refills that a wrong clock or a long outage has affected.
    #[arg(long, conflicts_with = "accounts")]
    repair: bool,
    /// Repair, reset the settings that a changed rule omits, shorten the term of packs, or cover a site's own accounts,
    /// without being asked.
    #[arg(long, requires = "change")]
    yes: bool,
    #[command(flatten)]
    zone: OtherZone,
    #[command(flatten)]
    deadline: DeadlineArgs,
    #[command(flatten)]
    nodes: NodesArgs,
}

impl SetRule {
    pub(in crate::cli::commands) fn is_read_only(&self) -> bool {
        self.accounts.is_none() && !self.repair
    }

    pub(in crate::cli::commands) async fn run(self, output: Output) -> Result<Finished, CommandFailure> {
        let client = self.nodes.client()?;
        let within = self.deadline.deadline;
        let consent = Consent::new(self.yes, output);
        if self.repair {
            return repair::run(&client, consent, within).await;
        }
        let Some((accounts, rest_to)) = self.accounts.as_deref().zip(self.rest_to) else {
            let rules = client.expiry_rules(within).await?;
            return Ok(report(&rules).with_gaps(client.chain_gaps(None).await).into());
        };
        let mut rule = ExpiryRule::for_pattern(accounts, rest_to).map_err(CommandFailure::usage)?;
        rule.after = self.after;
        rule.renew = self.renew;
        rule.packs = self.packs;
        rule.zone = self.zone.or(&ZoneName::default()).bank_name()?;
        rule.grace_ms = self.grace.map_or(rule.grace_ms, millis);

        let mut left = self.deadline.start();
        let old_rules = unless_interrupted(client.expiry_rules(left()), "Nothing was changed.").await?;
        let rule = rule.completed(&old_rules, &client.known_units());
        let rule = rule.map_err(|error| CommandFailure::usage(format!("{error} Add --grace, such as --grace 1d.")))?;
        let is_given = |setting| self.is_given(setting);
        if let Some(resets) = client.rule_resets(&old_rules, &rule, is_given, left() / 2).await? {
            confirm_resets(&resets, consent)?;
            // The time that a person takes to answer does not count.
            left = self.deadline.start();
        }

        if let Some(cause) = client.shortened_term(&old_rules, &rule, left() / 2).await? {
            consent.confirm(&cause, "Shorten the term anyway?")?;
            left = self.deadline.start();
        }

        if let Some(name) = newly_dated_site_account(&rule, &old_rules) {
            let cause = format!(
                "This rule also covers the name {name}, so the money in each such account that a site opens would \
                 expire. Give card accounts a prefix of their own, such as 'gift-*'."
            );
            consent.confirm(&cause, "Set the rule anyway?")?;
            left = self.deadline.start();
        }

        let consequence = "The rule may still be set. Check with paxbank expiry.";
        unless_interrupted(client.set_expiry_rule(rule.clone(), left()), consequence).await?;

        if let Some(old) = old_rules.iter().find(|old| old.prefix == rule.prefix && **old != rule) {
            remark(format_args!("The previous rule was: {}.", rule_text(old)));
        }
        if let Some(&ExpiryRule { after: Some(term), grace_ms, .. }) =
            rule.overridden_packs(&old_rules, &client.known_units())
        {
            remark(format_args!(
                "This rule has no term, so new loads into {}* will never expire, and new accounts will get no packs. \
                 To keep packs expiring, repeat the command now with --after '{term}' --packs {}.",
                rule.prefix,
                option("grace", duration_text(Duration::from_millis(grace_ms)))
            ));
        }

        if rule.after.is_some() {
            remark(format_args!(
                "Every new account {}* gets {}, even a float or a sales account. Open those with paxbank open \
                 ACCOUNT --never-expires.",
                rule.prefix,
                if rule.packs { "packs" } else { "this term" }
            ));
        }
        if rule.packs
            && let Some(older) = first_account_without_packs(&client, &rule, left()).await
        {
            remark(format_args!(
                "Accounts that exist already, such as {older}, get no packs, because their money has no dates. To give \
                 these customers packs, set the rule for a new prefix, open a second account for each, and pay from \
                 both accounts, as in paxbank transfer OLD,NEW PAYEE AMOUNT."
            ));
        }
        Ok(report(&[rule]).into())
    }

    fn is_given(&self, setting: RuleSetting) -> bool {
        match setting {
            RuleSetting::After => self.after.is_some(),
            RuleSetting::Zone => self.zone.is_given(),
            RuleSetting::Renew => self.renew,
            RuleSetting::Packs => self.packs,
        }
    }
}

/// Returns the first of the [`SITE_ACCOUNTS`] that gets a term from this rule, and has had none before.
fn newly_dated_site_account(rule: &ExpiryRule, old_rules: &[ExpiryRule]) -> Option<&'static str> {
    let is_newly_dated = |account: AccountId| {
        let is_covered = rule_of(std::slice::from_ref(rule), account).is_some();
        let is_unaffected =
            rule_of(old_rules, account).is_some_and(|old| old.after.is_some() || old.prefix.len() > rule.prefix.len());
        rule.after.is_some() && is_covered && !is_unaffected
    };
    SITE_ACCOUNTS.into_iter().find(|name| AccountId::new(name, rule.rest_to.home()).is_ok_and(is_newly_dated))
}

/// Asks before a change resets settings that its flags omit.
fn confirm_resets(resets: &RuleResets<'_>, consent: Consent) -> Result<(), CommandFailure> {
    let old = resets.old;
    let flag = |setting: &RuleSetting| match setting {
        RuleSetting::After => old.after.map_or_default(|term| option("after", term)),
        RuleSetting::Zone => option("zone", &old.zone),
        RuleSetting::Renew => "--renew".to_owned(),
        RuleSetting::Packs => "--packs".to_owned(),
    };
    let flags: Vec<_> = resets.settings.iter().map(flag).collect();

    let cause = format!(
        "This command omits settings of the rule for {}*, which would return to their defaults.{} To keep them, add {}.",
        old.prefix,
        resets.effect_on_packs(),
        flags.join(" ")
    );
    consent.confirm(&cause, "Reset them?")
}

/// Returns an account that a rule covers, and that has no packs. The result is only for a remark, so errors are ignored.
async fn first_account_without_packs(client: &Client, rule: &ExpiryRule, within: Duration) -> Option<AccountId> {
    // The list has only settled accounts.
    drop(client.settle(None, within / 2).await);

    let rules = client.expiry_rules(within / 4).await.ok()?;
    let page = client.list_accounts(&AccountsQuery::with_prefix(&rule.prefix).ok()?, within / 4).await.ok()?.told;
    let without_packs = page.accounts.into_iter().filter(|listed| listed.packs.is_none());
    without_packs.map(|listed| listed.account).find(|account| rule_of(&rules, *account) == Some(rule))
}

fn report(rules: &[ExpiryRule]) -> Report {
    let lines: Vec<_> = rules.iter().map(rule_text).collect();
    let human = if rules.is_empty() { "No account can expire: the bank has no rule.".into() } else { lines.join("\n") };
    Report { human, json: json!({ "rules": rules.iter().map(RuleJson::from).collect::<Vec<_>>() }) }
}
